import CMarbleRDMA
import NIOCore

/// The result of a posted send or receive.
enum RDMACompletion: Equatable {
    case sent(buffer: Int)
    case received(buffer: Int, byteCount: Int)
    /// The request was discarded because the connection has ended.
    case flushed
    case failed(RDMAError)
}

/// The data path of an established reliable connection, with a fixed pool of buffers. Initially all receive buffers are
/// posted.
protocol RDMAQueuePair: SendableMetatype {
    /// The number of send buffers, at least 2.
    var sendBufferCount: Int { get }
    func sendBuffer(_ buffer: Int) -> UnsafeMutableRawBufferPointer
    func receiveBuffer(_ buffer: Int) -> UnsafeRawBufferPointer
    func postSend(_ buffer: Int, byteCount: Int) throws(RDMAError)
    /// Asks the peer's device for an acknowledgement. It occupies a send buffer, but no receive buffer of the peer.
    func postKeepalive(_ buffer: Int) throws(RDMAError)
    func postReceive(_ buffer: Int) throws(RDMAError)
    /// Appends the pending completions, and requests a notification of the next one.
    func poll(into completions: inout [RDMACompletion])
    /// Disconnects and frees the buffers. Nothing may be called afterwards.
    func release()
}

/// A queue pair of libibverbs.
struct VerbsQueuePair: RDMAQueuePair {
    /// The window of every connection. With the send buffers, a connection registers 544 KiB.
    static let window: RDMAGreeting.Window = .init(messageCount: 16, messageByteCount: 16 << 10)
    static let sendCount: Int = window.messageCount
    static let receiveCount: Int = window.messageCount + RDMACredits.spareBufferCount
    static let registeredByteCount: Int = (sendCount + receiveCount) * window.messageByteCount

    let endpoint: OpaquePointer
    let onRelease: () -> Void

    /// Creates the queue pair and the buffers of an endpoint that is about to connect or accept.
    static func prepare(_ endpoint: OpaquePointer) throws(RDMAError) {
        let code = marble_rdma_prepare(
            endpoint, UInt32(sendCount), UInt32(receiveCount), UInt32(window.messageByteCount))
        guard code == 0 else { throw .registering(byteCount: registeredByteCount, errno: code) }
    }

    var sendBufferCount: Int { Self.sendCount }

    func sendBuffer(_ buffer: Int) -> UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(
            start: marble_rdma_send_buffer(endpoint, UInt32(buffer)),
            count: Self.window.messageByteCount)
    }

    func receiveBuffer(_ buffer: Int) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(
            start: marble_rdma_receive_buffer(endpoint, UInt32(buffer)),
            count: Self.window.messageByteCount)
    }

    func postSend(_ buffer: Int, byteCount: Int) throws(RDMAError) {
        let code = marble_rdma_post_send(endpoint, UInt32(buffer), UInt32(byteCount))
        guard code == 0 else { throw .device(errno: code) }
    }

    func postKeepalive(_ buffer: Int) throws(RDMAError) { try postSend(buffer, byteCount: 0) }

    func postReceive(_ buffer: Int) throws(RDMAError) {
        let code = marble_rdma_post_receive(endpoint, UInt32(buffer))
        guard code == 0 else { throw .device(errno: code) }
    }

    func poll(into completions: inout [RDMACompletion]) {
        withUnsafeTemporaryAllocation(
            of: marble_rdma_completion.self, capacity: Self.sendCount + Self.receiveCount
        ) { polled in
            let count = Int(marble_rdma_arm_and_poll(endpoint, polled.baseAddress))
            guard count >= 0 else { return completions.append(.failed(.deviceLost)) }
            for completion in polled[..<count] { completions.append(RDMACompletion(completion)) }
        }
    }

    func release() { onRelease() }
}

extension RDMACompletion {
    fileprivate init(_ completion: marble_rdma_completion) {
        switch completion.kind {
        case .sent:
            self = .sent(buffer: Int(completion.buffer))
        case .received:
            self = .received(buffer: Int(completion.buffer), byteCount: Int(completion.byte_count))
        case .flushed:
            self = .flushed
        case .failed:
            let failure = String(cString: completion.failure)
            self = .failed(.unreachable("an RDMA connection failed (\(failure))"))
        }
    }
}
