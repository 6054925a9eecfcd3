internal import MarbleFlight
internal import NIOCore

/// A `do_put` stream on a node that doesn't lead: its messages go on to the leader as they came, the
/// leader's PutResults and status come back the same way. Both streams share one event loop, and each
/// pauses the other when its own peer is slow.
final class ForwardedPut: FlightStreamDelegate, @unchecked Sendable {
    // Sendable because the client hands it to the loop that both streams live on; the state is only
    // touched there.

    /// Reading from the leader pauses when more than this waits for the client.
    private static let waitingByteCountMax = 1 << 20

    /// Takes over the stream when the leader has refused it, or wasn't reached. No batch after the last answered one has had an
    /// effect. The table's write ID is known if the leader had accepted the stream.
    private let handOver: (FlightError, _ tableID: UInt64?) -> Void
    private let replay: PutReplay
    private let client: FlightStream
    private let table: String
    private let leader: String
    private let origin: UInt64
    private var upstream: FlightStream?
    private(set) var isClientPaused = false
    private var isLeaderPaused = false
    private var isClientClosed = false
    private var hasInputEnded = false
    private var inputRefusal: FlightError?
    /// Why this node takes no more of the stream.
    private var ending: FlightError?
    /// The memory that large messages take on this node until they have been sent.
    private var memoryByteCount = 0

    init(
        client: FlightStream, table: String, leader: String, origin: UInt64, replay: PutReplay,
        handOver: @escaping (FlightError, _ tableID: UInt64?) -> Void
    ) {
        self.client = client
        self.table = table
        self.leader = leader
        self.origin = origin
        self.replay = replay
        self.handOver = handOver
    }

    private var resultCount: UInt64 { replay.answeredCount }

    /// Opens the stream to the leader.
    func open(_ leaderClient: FlightClient, resuming resumption: PutResumption?, seed: UInt64) {
        var options = FlightCallOptions()
        options.metadata.add(Forwarding.seedHeader, String(seed))
        if let resumption { options.metadata.add(Forwarding.resumptionHeader, resumption.header) }
        for entry in client.metadata.entries where !Self.isHopByHop(entry.name) {
            options.metadata.add(entry.name, entry.value)
        }
        options.metadata.add(Forwarding.header, String(origin))
        if let deadline = client.deadline {
            options.timeout = .nanoseconds((deadline - .now()).nanoseconds)
        }
        upstream = leaderClient.openStream(
            .doPut, options: options, on: client.eventLoop, delegate: self)
    }

    /// Headers that are about the connection they came on, and the client's credentials: this node has
    /// checked them, and calls the leader by its own.
    private static func isHopByHop(_ name: String) -> Bool {
        switch name {
        case "user-agent", "host", "connection", "authorization", "auth-token-bin": true
        case Forwarding.resumptionHeader, Forwarding.seedHeader: true
        default: false
        }
    }

    func received(_ messages: inout [FlightData]) {
        guard let upstream, ending == nil else { return }
        upstream.send(contentsOf: messages)
        let waitingByteCount = upstream.pendingByteCount
        if waitingByteCount > LargePut.byteCountMin, memoryByteCount == 0 {
            guard client.keepMemory(waitingByteCount) else {
                clientClosed()
                return client.finish(LargePut.noMemory)
            }
            memoryByteCount = waitingByteCount
        }
        guard !upstream.isWritable, !isClientPaused else { return }
        isClientPaused = true
        client.pauseReading()
    }

    /// - Parameter refusal: the error of the batch after the last one that it has received.
    func inputEnded(refusal: FlightError?) {
        (hasInputEnded, inputRefusal) = (true, refusal)
        guard ending == nil, let upstream else { return }
        if let refusal, replay.isAnswered, !isClientClosed {
            // If a stream without batches ended normally, the leader would create its table.
            clientClosed()
            return client.finish(refusal.inBatch(resultCount))
        }
        upstream.endInput()
        // The leader's status can only be OK now, and waiting for it would cost a round trip.
        guard resultCount > 0, replay.isAnswered, !isClientClosed, !isLeaderPaused else { return }
        isClientClosed = true
        client.finish(nil)
    }

    /// Passes nothing more on, and ends the stream with the error once the leader has answered what it was
    /// sent.
    func end(_ error: FlightError) {
        guard !hasInputEnded, ending == nil, let upstream else { return }
        ending = error
        upstream.endInput()
    }

    func clientWritabilityChanged() {
        guard client.isWritable, isLeaderPaused else { return }
        isLeaderPaused = false
        upstream?.resumeReading()
    }

    func clientClosed() {
        // After a complete stream, the leader's call ends by itself.
        guard !isClientClosed else { return }
        isClientClosed = true
        upstream?.cancel()
    }

    func flightStream(_ stream: FlightStream, received messages: inout [FlightData]) {
        guard !isClientClosed else { return }
        replay.answered(messages.count)
        client.send(contentsOf: messages)
        guard client.pendingByteCount > Self.waitingByteCountMax, !isLeaderPaused else { return }
        isLeaderPaused = true
        stream.pauseReading()
    }

    func flightStreamInputEnded(_ stream: FlightStream) {}

    private func giveMemoryBack() {
        if memoryByteCount > 0 { client.giveMemoryBack(memoryByteCount) }
        memoryByteCount = 0
    }

    func flightStreamWritabilityChanged(_ stream: FlightStream) {
        guard stream.isWritable else { return }
        giveMemoryBack()
        guard isClientPaused else { return }
        isClientPaused = false
        client.resumeReading()
    }

    func flightStream(_ stream: FlightStream, closed error: FlightError?) {
        upstream = nil
        giveMemoryBack()
        guard !isClientClosed else { return }
        guard let error else {
            return client.finish((ending ?? inputRefusal)?.inBatch(resultCount))
        }
        // After any other error, the leader may have taken something already: sent again, its rows would be
        // there twice.
        let isRefused = stream.trailingMetadata.first(Forwarding.refusedTrailer) != nil
        if isRefused || error.isUnprocessed {
            if let ending { return client.finish(ending.inBatch(resultCount)) }
            let tableID = stream.trailingMetadata.first(Forwarding.tableTrailer).flatMap {
                UInt64($0)
            }
            return handOver(
                isRefused || resultCount == 0 ? error : error.inBatch(resultCount), tableID)
        }
        // A status that the leader gave names the batch itself.
        guard stream.trailingMetadata.first("grpc-status") == nil else {
            return client.finish(error.ofLeader)
        }
        client.finish(
            FlightError(
                .unavailable,
                "the connection to the leader \(leader) broke (\(error.message)): for table"
                    + " \"\(table)\", the batches before batch \(resultCount) (counted from 0) are"
                    + " committed, and for the remaining batches the outcome is unknown; write them again"
                    + " with a session and the same sequence numbers, which makes the retry idempotent",
                reason: .outcomeUnknown, cause: error))
    }
}
