import NIOCore
import NIOEmbedded
import Testing

@testable import MarbleNetwork

/// One end of a reliable connection in memory. It records an issue for whatever a device would treat as an error.
final class SimulatedQueuePair: RDMAQueuePair {
    let sendBufferCount: Int
    private(set) var isReleased = false
    /// Whether a requested notification is due.
    var isNotified: Bool { isArmed && !completions.isEmpty && !isReleased }
    var hasMessageInFlight: Bool { !inFlight.isEmpty }
    var postFailure: RDMAError?

    private let byteCount: Int
    private let memory: UnsafeMutableRawBufferPointer
    private var postedReceives: [Int]
    private var inFlight: [(buffer: Int, byteCount: Int)] = []
    private var completions: [RDMACompletion] = []
    private var isArmed = false

    init(window: RDMAGreeting.Window, sendBufferCount: Int) {
        let receiveCount = window.messageCount + RDMACredits.spareBufferCount
        self.sendBufferCount = sendBufferCount
        byteCount = window.messageByteCount
        memory = .allocate(byteCount: (sendBufferCount + receiveCount) * byteCount, alignment: 16)
        postedReceives = Array(0..<receiveCount)
    }

    deinit { memory.deallocate() }

    /// Transfers the oldest posted message. Its bytes are read only now, as a device may do.
    func transmit(to peer: SimulatedQueuePair) {
        guard hasMessageInFlight else { return }
        let (buffer, count) = inFlight.removeFirst()
        if count > 0 { peer.arrive(Array(slot(buffer).prefix(count))) }
        completions.append(.sent(buffer: buffer))
    }

    func arrive(_ message: [UInt8]) {
        guard message.count <= byteCount, !postedReceives.isEmpty else {
            Issue.record("no receive buffer for a message of \(message.count) bytes")
            return
        }
        let buffer = postedReceives.removeFirst()
        slot(sendBufferCount + buffer).copyBytes(from: message)
        completions.append(.received(buffer: buffer, byteCount: message.count))
    }

    func complete(_ completion: RDMACompletion) { completions.append(completion) }

    private func slot(_ index: Int) -> UnsafeMutableRawBufferPointer {
        .init(rebasing: memory[(index * byteCount)...].prefix(byteCount))
    }

    func sendBuffer(_ buffer: Int) -> UnsafeMutableRawBufferPointer {
        #expect(!isReleased)
        return slot(buffer)
    }

    func receiveBuffer(_ buffer: Int) -> UnsafeRawBufferPointer {
        #expect(!isReleased)
        return UnsafeRawBufferPointer(slot(sendBufferCount + buffer))
    }

    func postSend(_ buffer: Int, byteCount: Int) throws(RDMAError) {
        if let postFailure { throw postFailure }
        #expect(!isReleased && !inFlight.contains { $0.buffer == buffer })
        inFlight.append((buffer, byteCount))
    }

    func postKeepalive(_ buffer: Int) throws(RDMAError) { try postSend(buffer, byteCount: 0) }

    func postReceive(_ buffer: Int) {
        #expect(!isReleased && !postedReceives.contains(buffer))
        postedReceives.append(buffer)
    }

    func poll(into polled: inout [RDMACompletion]) {
        #expect(!isReleased)
        isArmed = true
        polled += completions
        completions = []
    }

    func release() {
        #expect(!isReleased)
        isReleased = true
    }
}

/// A stream over a simulated queue pair, and its user.
final class SimulatedRDMAEnd: ByteStreamDelegate {
    let queue: SimulatedQueuePair
    private(set) var stream: RDMAStream<SimulatedQueuePair>!
    private(set) var unwritten = ByteBuffer()
    private(set) var received: [UInt8] = []
    /// The argument of each call of `streamEnded`.
    private(set) var endings: [RDMAError?] = []
    private(set) var failures: [RDMAError] = []

    init(
        on loop: EmbeddedEventLoop, window: RDMAGreeting.Window, peerWindow: RDMAGreeting.Window,
        sendBufferCount: Int = 4
    ) {
        queue = SimulatedQueuePair(window: window, sendBufferCount: sendBufferCount)
        stream = RDMAStream(queue, window: window, peerWindow: peerWindow, eventLoop: loop) {
            [unowned self] in failures.append($0)
        }
        stream.start(self)
        loop.run()
    }

    func write(_ bytes: [UInt8]) {
        let isWaiting = unwritten.readableBytes > 0
        unwritten.writeBytes(bytes)
        if !isWaiting { streamIsWritable() }
    }

    func streamReceived(_ bytes: ByteBuffer) { received += bytes.readableBytesView }
    func streamReadComplete() {}
    func streamEnded(_ error: (any Error)?) { endings.append(error as? RDMAError) }

    func streamIsWritable() {
        stream.write(&unwritten)
        stream.flush()
    }
}
