import NIOCore
import NIOEmbedded

@testable import MarbleNetwork

/// A peer's RDMA greeting, and the messages that follow it.
///
/// The greeting takes 12 bytes. The rest is a sequence of steps, each an operation byte and one byte of argument.
enum RDMATarget {
    static func run(_ bytes: UnsafeRawBufferPointer) -> FuzzTarget.Outcome {
        var input = FuzzInput(bytes)
        let greetingBytes = Array(input.take(12))
        switch RDMAGreeting(greetingBytes) {
        case .stream(let window), .probe(let window):
            precondition(RDMAGreeting(greetingBytes)?.encoded == greetingBytes)
            return run(&input, peerWindow: window)
        case .notUnderstood, .exhausted, nil:
            return .refused
        }
    }

    private static func run(
        _ input: inout FuzzInput, peerWindow: RDMAGreeting.Window
    ) -> FuzzTarget.Outcome {
        let loop = EmbeddedEventLoop()
        let device = Device(peerWindow: peerWindow)
        var outcome = FuzzTarget.Outcome.accepted
        let stream = RDMAStream(
            device, window: Device.window, peerWindow: peerWindow, eventLoop: loop
        ) { _ in outcome = .refused }
        let user = User(stream)
        stream.start(user)
        var isClosed = false
        while !input.isEmpty, !device.isReleased {
            let (operation, argument) = (input.byte(), Int(input.byte()))
            switch operation & 7 {
            case 0: device.arrive(input.take(argument))
            case 1: user.write(argument)
            case 2: device.completeSends(argument)
            case 3: stream.poll()
            case 4: user.isReading.toggle()
            case 5: loop.advanceTime(by: .seconds(Int64(argument)))
            case 6 where !isClosed:
                isClosed = true
                stream.close()
            case 7 where argument == 0: stream.disconnected(nil)
            case 7: device.completions.append(argument & 1 == 1 ? .flushed : .failed(.deviceLost))
            default: break
            }
            loop.run()
            precondition(
                isClosed
                    || device.accepted.count - user.received.count
                        <= Device.window.messageCount * Device.window.messageByteCount,
                "more than a window waits for the reader")
        }
        stream.disconnected(nil)
        loop.run()
        precondition(device.isReleased && user.endCount == (isClosed ? 0 : 1))
        precondition(user.written.starts(with: device.sent))
        precondition(
            isClosed
                ? device.accepted.starts(with: user.received) : device.accepted == user.received)
        return outcome
    }
}

/// A queue pair that traps on whatever a device, or a correct peer, would treat as an error.
private final class Device: RDMAQueuePair {
    static let window = RDMAGreeting.Window(messageCount: 4, messageByteCount: 32)
    private static let receiveCount = window.messageCount + RDMACredits.spareBufferCount
    private static let headerByteCount = 4

    let sendBufferCount = 3
    var completions: [RDMACompletion] = []
    private(set) var isReleased = false
    /// The payloads of the messages that were sent, and of those whose receive buffers were posted again.
    private(set) var sent: [UInt8] = []
    private(set) var accepted: [UInt8] = []

    private let peerWindow: RDMAGreeting.Window
    /// Each buffer is an allocation of its own, so that AddressSanitizer detects an overrun.
    private let buffers: [UnsafeMutableRawBufferPointer]
    private var postedReceives = Array(0..<receiveCount)
    private var arrived: [Int: [UInt8]] = [:]
    private var postedSends: [Int] = []
    /// The credits that each end has used and not got back.
    private var usedCredits = 0
    private var peerUsedCredits = 0

    init(peerWindow: RDMAGreeting.Window) {
        self.peerWindow = peerWindow
        buffers = (0..<sendBufferCount + Self.receiveCount).map { _ in
            .allocate(byteCount: Self.window.messageByteCount, alignment: 8)
        }
    }

    deinit { for buffer in buffers { buffer.deallocate() } }

    /// A message that finds no buffer stays with the peer's device. One that is too long fails the connection.
    func arrive(_ message: UnsafeRawBufferPointer) {
        guard !postedReceives.isEmpty else { return }
        guard message.count <= Self.window.messageByteCount else {
            return completions.append(.failed(.unreachable("local length error")))
        }
        let buffer = postedReceives.removeFirst()
        buffers[sendBufferCount + buffer].copyBytes(from: message)
        arrived[buffer] = Array(message)
        completions.append(.received(buffer: buffer, byteCount: message.count))
    }

    func completeSends(_ count: Int) {
        completions += postedSends.prefix(count).map { .sent(buffer: $0) }
        postedSends = Array(postedSends.dropFirst(count))
    }

    func sendBuffer(_ buffer: Int) -> UnsafeMutableRawBufferPointer {
        precondition(!isReleased && buffer < sendBufferCount && !postedSends.contains(buffer))
        return buffers[buffer]
    }

    func receiveBuffer(_ buffer: Int) -> UnsafeRawBufferPointer {
        precondition(!isReleased && arrived[buffer] != nil)
        return UnsafeRawBufferPointer(buffers[sendBufferCount + buffer])
    }

    func postSend(_ buffer: Int, byteCount: Int) {
        precondition(byteCount <= peerWindow.messageByteCount)
        let (returned, payload) = Self.parse(Array(sendBuffer(buffer)[..<byteCount]))
        precondition(!payload.isEmpty || returned * 2 >= Self.window.messageCount)
        peerUsedCredits -= returned
        usedCredits += payload.isEmpty ? 0 : 1
        precondition(peerUsedCredits >= 0 && usedCredits <= peerWindow.messageCount)
        sent += payload
        postedSends.append(buffer)
    }

    func postKeepalive(_ buffer: Int) {
        _ = sendBuffer(buffer)
        postedSends.append(buffer)
    }

    func postReceive(_ buffer: Int) {
        guard !isReleased, let message = arrived.removeValue(forKey: buffer) else {
            fatalError("receive buffer \(buffer) can't be posted")
        }
        let (returned, payload) = Self.parse(message)
        usedCredits -= returned
        peerUsedCredits += payload.isEmpty ? 0 : 1
        precondition(usedCredits >= 0 && peerUsedCredits <= Self.window.messageCount)
        accepted += payload
        postedReceives.append(buffer)
    }

    func poll(into polled: inout [RDMACompletion]) {
        precondition(!isReleased)
        polled += completions
        completions = []
    }

    func release() {
        precondition(!isReleased)
        isReleased = true
    }

    private static func parse(_ message: [UInt8]) -> (credits: Int, payload: ArraySlice<UInt8>) {
        let credits = message[..<headerByteCount].reversed().reduce(0) { $0 << 8 | Int($1) }
        return (credits, message[headerByteCount...])
    }
}

/// The reader and writer of a stream.
private final class User: ByteStreamDelegate {
    var isReading = true { didSet { stream.setReading(isReading) } }
    private(set) var written: [UInt8] = []
    private(set) var received: [UInt8] = []
    private(set) var endCount = 0
    private let stream: any ByteStream
    private var unwritten = ByteBuffer()

    init(_ stream: any ByteStream) { self.stream = stream }

    func write(_ byteCount: Int) {
        let bytes = (written.count..<written.count + byteCount).map { UInt8($0 % 251) }
        written += bytes
        unwritten.writeBytes(bytes)
        streamIsWritable()
    }

    func streamIsWritable() {
        stream.write(&unwritten)
        stream.flush()
    }

    func streamReceived(_ bytes: ByteBuffer) {
        precondition(endCount == 0, "data came after the end")
        received += bytes.readableBytesView
    }

    func streamReadComplete() {}

    func streamEnded(_ error: (any Error)?) { endCount += 1 }
}
