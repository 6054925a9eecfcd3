internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft

/// Passes a stream's messages on to the leader unchanged, and the leader's receipts and status back.
final class ForwardingSink: BatchSink, PeerStreamDelegate, @unchecked Sendable {
    // Sendable because the port carries it; the state is only touched on the stream's queue.

    private let stream: WriteStream
    private let leader: RaftNodeID
    /// Nil once nothing more is expected of it.
    private var upstream: (any PeerStream)?
    /// Reused for every read.
    private var messages: [StreamMessage] = []
    private var hasEndedInput: Bool = false
    private var outcome: SinkOutcome?

    init(_ stream: WriteStream, to leader: RaftNodeID) throws(EngineError) {
        (self.stream, self.leader) = (stream, leader)
        var request: StreamRequest = stream.request
        request.isForwarded = true
        upstream = try stream.node.peers.openStream(
            request, at: leader, for: stream.client, delegate: self)
    }

    /// The leader's window applies, through the connection's flow control.
    var load: SinkLoad {
        SinkLoad(
            isBlocked: upstream?.isWritable != true, unsentByteCount: upstream?.pendingByteCount)
    }

    func advance() -> SinkOutcome? {
        guard outcome == nil, let upstream else { return outcome }
        let buffer: StreamBuffer = stream.buffer
        if buffer.waitingCount > 0 {
            buffer.release(keeping: StreamBuffer.byteCountMax)
            for offset in 0..<buffer.waitingCount { messages.append(buffer[waiting: offset]) }
            for message in messages { buffer.take(message) }
            upstream.send(messages)
            messages.removeAll(keepingCapacity: true)
        }
        guard stream.hasInputEnded, !exchange(&hasEndedInput, with: true) else { return nil }
        // If a stream without batches ended normally, the leader would create its table.
        if stream.refusal != nil, buffer.isAnswered { return .drained }
        upstream.endInput()
        // The leader's status can only be OK now, and waiting for it would cost a round trip.
        guard buffer.nextBatch > 0, buffer.isAnswered else { return nil }
        self.upstream = nil
        return .drained
    }

    func stop() { upstream.take()?.cancel() }

    func received(_ receipts: [WriteReceipt]) {
        for receipt in receipts { stream.answer(receipt) }
        if stream.refusal != nil { stream.proceed() } else { stream.chargeMemory(for: load) }
    }

    func writabilityChanged() { stream.proceed() }

    func closed(_ error: EngineError?, tableID: UInt64?) {
        // The port may report a failure from within `advance`.
        stream.enqueue { [self] in (upstream, outcome) = (nil, outcome(of: error, tableID: tableID))
        }
    }

    private func outcome(of error: EngineError?, tableID: UInt64?) -> SinkOutcome {
        let (batch, table): (UInt64, String) = (stream.buffer.nextBatch, stream.request.table)
        guard let error else { return .ended(stream.refusal?.inBatch(batch, of: table)) }
        switch error.delivery {
        // A status of the leader names the batch itself.
        case .answered: return .ended(error)
        case .declined: return .leaderLost(error, tableID: tableID)
        case .unprocessed:
            return .leaderLost(batch == 0 ? error : error.inBatch(batch, of: table), tableID: nil)
        case .unknown:
            let broken: EngineError = .brokenConnection(
                to: stream.node.raft.endpoint(of: leader), cause: error, inBatch: batch, of: table)
            return .ended(broken)
        }
    }
}
