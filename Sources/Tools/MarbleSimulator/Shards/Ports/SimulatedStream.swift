internal import MarbleDB
internal import MarbleEngine
internal import MarbleRaft

/// Feeds a node's `WriteStream`, as the server does for a `do_put` call.
final class SimulatedStream: StreamClient, @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    let queue: any SerialQueue
    private let process: ShardProcess
    private let onReceipt: (WriteReceipt) -> Void
    private let onEnd: (EngineError?, _ tableID: UInt64?) -> Void
    /// Nil once either side has ended the call.
    private var stream: WriteStream?
    private var unread: [StreamMessage] = []
    private var isEndUnread: Bool = false
    private var isReading: Bool = true

    init(
        _ request: StreamRequest, on process: ShardProcess,
        onReceipt: @escaping (WriteReceipt) -> Void,
        onEnd: @escaping (EngineError?, _ tableID: UInt64?) -> Void
    ) {
        (self.process, self.onReceipt, self.onEnd) = (process, onReceipt, onEnd)
        queue = process.runtime.makeQueue()
        stream = process.engine?.streams.open(request, for: self)
        if stream != nil { process.streams.append(self) }
    }

    var isOpen: Bool { stream != nil && process.isAlive }

    func write(_ messages: [StreamMessage]) {
        unread += messages
        deliver()
    }

    func endInput() {
        isEndUnread = true
        deliver()
    }

    func close() {
        guard let stream = stream.take() else { return }
        queue.execute { stream.close() }
        process.streams.removeAll { $0 === self }
    }

    private func deliver() {
        queue.execute { [self] in
            guard isOpen, isReading else { return }
            if !unread.isEmpty { stream?.receive(exchange(&unread, with: [])) }
            if exchange(&isEndUnread, with: false) { stream?.endInput() }
        }
    }

    // MARK: StreamClient

    var unreadByteCount: Int { 0 }

    func send(_ receipt: WriteReceipt) { if isOpen { onReceipt(receipt) } }

    func setReading(_ isReading: Bool) {
        if isReading, !self.isReading { deliver() }
        self.isReading = isReading
    }

    func finish(_ error: EngineError?, tableID: UInt64?) {
        if isOpen { onEnd(error, tableID) }
        close()
    }

    var reservation: (any WriteReservation)? { nil }
}

/// A write stream that one node forwards to another.
final class SimulatedPeerStream: PeerStream, @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    private let queue: any SerialQueue
    private var delegate: (any PeerStreamDelegate)?
    private var connection: PeerConnection?
    private weak var served: SimulatedStream?

    init(
        _ request: StreamRequest, from caller: ShardProcess, to node: RaftNodeID,
        queue: any SerialQueue, delegate: any PeerStreamDelegate
    ) {
        (self.queue, self.delegate) = (queue, delegate)
        let connection = PeerConnection(from: caller, to: node) { self.end($0, tableID: nil) }
        self.connection = connection
        connection.request { server in
            let stream = SimulatedStream(request, on: server) { receipt in
                connection.reply { queue.execute { self.delegate?.received([receipt]) } }
            } onEnd: { error, tableID in
                connection.reply {
                    self.end(error?.received(ifDeclined: .declined), tableID: tableID)
                }
            }
            (self.served, connection.onCancel) = (stream, stream.close)
        }
    }

    var pendingByteCount: Int { 0 }
    var isWritable: Bool { true }

    func send(_ messages: [StreamMessage]) {
        connection?.request { _ in self.served?.write(messages) }
    }

    func endInput() { connection?.request { _ in self.served?.endInput() } }

    func cancel() { end(EngineError(.cancelled, "the call was cancelled"), tableID: nil) }

    private func end(_ error: EngineError?, tableID: UInt64?) {
        connection.take()?.close()
        queue.execute { self.delegate.take()?.closed(error, tableID: tableID) }
    }
}
