internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Writes the batches of a partitioned table through the shards, on any node. It runs a `LinkedWriteQueue`: it sends what the queue
/// decides, retries what had no effect, and gives up after a while.
final class ShardSink: BatchSink, @unchecked Sendable {
    // Sendable because results travel back to the stream's queue; the state is only touched there.

    private let stream: WriteStream
    private let validator: BatchValidator
    private let node: NodeContext
    private let router: ShardRouter
    private let seed: UInt64
    /// Whether all members know records that carry their piece.
    private let isInliningKnown: Bool
    private var writes = LinkedWriteQueue()
    /// The rest of each write's `StreamDivider.Group`.
    private var groups = CircularBuffer<(rowCounts: [Int], keyHashes: [UInt64]?)>()
    /// Whether batches should wait for others while earlier ones are in flight.
    private var isGrouping: Bool = false
    private var gatherer: BatchGatherer = BatchGatherer()
    private var lingerTimer: Task<Void, Never>?
    private var hasLingered: Bool = false
    /// Since when parking, or committing, has only failed.
    private var parkingFailsSince: Instant?
    private var commitsFailSince: Instant?
    /// Why the writes after the outstanding commit request will not be committed.
    private var abandonment: SinkOutcome?
    private var isPausing: Bool = false
    private var isRedividing: Bool = false
    private var holdTimer: Task<Void, Never>?
    private var answeredCount: Int = 0
    private var knownLayout: ShardLayout?

    private static let retryPause = Duration.milliseconds(10)
    /// A stream with more bytes in flight parks its pieces.
    private static let inlinedByteCountMax: Int = 16 << 10

    init(_ validator: BatchValidator, router: ShardRouter) {
        (self.validator, stream, node) = (validator, validator.stream, validator.stream.node)
        (self.router, seed) = (router, stream.request.seed ?? 0)
        isInliningKnown = node.database.membersHave(.sharedCommits)
    }

    var load: SinkLoad {
        SinkLoad(byteCount: writes.byteCount, count: writes.count, isBlocked: abandonment != nil)
    }

    func advance() -> SinkOutcome? {
        while abandonment == nil, validator.canStep, stream.mayTake(inFlight: writes.byteCount),
            !isGathering, !waitsForBatches()
        { divide() }
        if abandonment == nil, !isPausing, !isRedividing, writes.count > 0 { send() }
        guard !writes.isCommitting else { return nil }
        return abandonment ?? (writes.count == 0 ? validator.outcome : nil)
    }

    func stop() {
        validator.stop()
        holdTimer?.cancel()
        lingerTimer?.cancel()
    }

    /// One group is parked while another is committed, and the next one gathers.
    private var isGathering: Bool {
        isGrouping && writes.count >= 2 && !stream.hasInputEnded
            && stream.buffer.waitingByteCount < validator.stepByteCountMax
    }

    private func waitsForBatches() -> Bool {
        let buffer: StreamBuffer = stream.buffer
        guard gatherer.holds(count: buffer.waitingCount, byteCount: buffer.waitingByteCount),
            !stream.hasInputEnded, !hasLingered
        else { return false }
        guard writes.count == 0, lingerTimer == nil else { return true }
        // A timer would cost more than such a wait saves.
        guard let end = gatherer.lingerEnd, case let linger = end - node.runtime.now,
            linger >= .milliseconds(1)
        else { return false }
        lingerTimer = node.runtime.after(linger) { [self] in
            stream.enqueue { self.hasLingered = self.lingerTimer != nil }
        }
        return true
    }

    private func divide() {
        lingerTimer.take()?.cancel()
        hasLingered = false
        gatherer.sent(isIdle: writes.count == 0, now: node.runtime.now)
        // This saves parking pieces in vain, and a leader of an earlier release wouldn't refuse them.
        guard !validator.isOutdated else { return abandonment = .outdated }
        validator.step { [self] in
            StreamDivider(
                $0, by: validator.writer, streamID: validator.streamID, seed: seed,
                hashesKeys: node.database.isDistributed)
        } accept: { [self] divided in
            if let error = divided.failure { validator.failure = EngineError(error) }
            isGrouping = divided.isGrouping
            let isInlining: Bool = mayInline(divided.groups)
            for group in divided.groups {
                groups.append((group.rowCounts, group.keyHashes))
                writes.append(group.write, isInlined: isInlining)
            }
        }
    }

    /// While every node has every shard, parking only spreads the leader's work. For a few bytes, its round costs more than that.
    private func mayInline(_ groups: [StreamDivider.Group]) -> Bool {
        isInliningKnown && !node.database.isDistributed
            && groups.reduce(writes.byteCount) { $0 + $1.write.byteCount }
                <= Self.inlinedByteCountMax
    }

    private func send() {
        precondition(groups.count == writes.count, "every queued write has its row counts")
        guard let shards = node.raft.shards,
            shards.count >= node.database.shardLayout?.shardCount ?? 1, let term = shards.rootTerm
        else { return retry(since: &parkingFailsSince, "this node knows no leader") }
        let parcels: [LinkedWriteQueue.Parcel] = writes.takeParcels(rootTerm: term)
        if !parcels.isEmpty {
            let submission = PieceSender.Submission(parcels: parcels, shards: shards) {
                [self] parcels, results in
                stream.enqueue { self.parked(parcels, results, shardCount: shards.count) }
            }
            router.park(submission, on: stream.queue)
        }
        let commits: [ByteBuffer] = writes.takeCommits(
            keepsFlights: gatherer.isActive && parkingFailsSince == nil
                && writes.byteCount <= 2 * BatchGatherer.byteCountMax)
        if !commits.isEmpty {
            let records = StreamRecords(
                payloads: commits, preparedAt: validator.preparedAt,
                keyHashes: keyHashes(ofFirst: commits.count))
            let submission = RecordSender.Submission(records: records) { [self] results in
                stream.enqueue { self.committed(results) }
            }
            router.commit(submission, table: validator.writer.writeID, on: stream.queue)
        }
        if holdTimer == nil { scheduleHold(in: shards) }
    }

    /// Nil if some are missing, or the leader couldn't take them.
    private func keyHashes(ofFirst count: Int) -> [UInt64]? {
        var hashes: [UInt64] = []
        for group in groups.prefix(count) {
            guard let own = group.keyHashes,
                8 * (hashes.count + own.count) <= min(node.messageByteCountMax / 4, 8 << 20)
            else { return nil }
            hashes += own
        }
        return node.database.membersHave(.largeCommits) ? hashes : nil
    }

    private func parked(
        _ parcels: [LinkedWriteQueue.Parcel], _ results: ProposalResults.Results, shardCount: Int
    ) {
        var failed: ShardSet = []
        for (parcel, result) in zip(parcels, results) {
            let shard: Int = parcel.shard % shardCount
            switch result {
            case .success(let entry):
                writes.parked(
                    parcel, at: RaftLink(shard: shard, index: entry.index, term: entry.term))
                parkingFailsSince = nil
            case .failure(let error):
                writes.parkingFailed(parcel)
                failed[shard] = true
                if error.isForLackOfSpace || error.code == .tooLarge { abandon(error) }
            }
        }
        guard !failed.isEmpty, let shard = failed.shards.max() else { return }
        retry(since: &parkingFailsSince, "shard \(shard) has no working leader", in: failed)
    }

    private func committed(_ results: ProposalResults.Results) {
        precondition(writes.isCommitting, "results belong to the outstanding commit request")
        var appliedCount: Int = 0
        var refusal: RaftError?
        do {
            for result in results {
                if case .failure(let error) = result { throw error }
                answer(try result.receipt())
                appliedCount += 1
            }
        } catch let error as RaftError where error.isOutdatedDefinition {
            abandonment = .outdated
        } catch let error as RaftError
            where [.notLeader, .superseded, .unavailable, .stopped].contains(error.code)
        {
            refusal = error
        } catch {
            abandonment = .failed(EngineError(answering: error))
        }
        gatherer.answered(
            window: writes.count + stream.buffer.waitingCount, isDistant: node.hasDistantMembers,
            now: node.runtime.now)
        let byteCount: Int = writes.byteCount
        writes.commitEnded(appliedCount: appliedCount, parksAgain: refusal?.code == .superseded)
        stream.window.committed(byteCount - writes.byteCount, on: node)
        answeredCount += appliedCount
        if appliedCount > 0 { commitsFailSince = nil }
        guard let refusal else { return }
        if refusal.code == .superseded, isPlaced { followSplit() }
        retry(since: &commitsFailSince, "the leader didn't accept the write")
    }

    private func answer(_ receipt: WriteReceipt) {
        let rowCounts: [Int] = groups.removeFirst().rowCounts
        if rowCounts.isEmpty { stream.answer(receipt) }
        for count in rowCounts {
            stream.answer(WriteReceipt(index: receipt.index, term: receipt.term, rowCount: count))
        }
    }

    private var isPlaced: Bool { node.raft.shards?.pool?.placements != nil }

    /// The shards may have been split. This node knows once it has applied what the leader has.
    private func followSplit() {
        isRedividing = true
        node.runtime.spawn { [self] in
            _ = try? await node.raft.readIndex()
            stream.enqueue { [self] in
                isRedividing = false
                // Waiting for the split isn't the leader's failure.
                if node.database.shardLayout != knownLayout { commitsFailSince = nil }
                knownLayout = node.database.shardLayout
                guard !validator.isOutdated else { return abandonment = abandonment ?? .outdated }
                do { try writes.rewrite { try validator.writer.redivide($0, seed: seed) } } catch {
                    abandon(error)
                }
            }
        }
    }

    private func abandon(_ error: any Error) {
        abandonment = abandonment ?? .failed(EngineError(answering: error))
    }

    /// Sends again after a pause, unless the attempts have failed for longer than two elections take.
    private func retry(since: inout Instant?, _ cause: String, in shards: ShardSet = []) {
        let start: Instant = since ?? node.runtime.now
        since = start
        guard node.runtime.now < start + max(node.electionTimeout * 4, .seconds(3)) else {
            guard shards.isEmpty || !isPlaced else {
                return abandon(node.directory.unavailable(shards))
            }
            let message: String =
                "\(cause), so the batch was not written; a majority of the nodes must run and reach each other; check them with marble status, and try again"
            return abandon(EngineError(.unavailable, message, reason: .noLeader))
        }
        guard !exchange(&isPausing, with: true) else { return }
        node.runtime.after(Self.retryPause) { self.stream.enqueue { self.isPausing = false } }
    }

    /// While a write takes long, keeps its parked pieces from being released, and stops waiting for former leaders.
    private func scheduleHold(in shards: any ShardsPort) {
        let appendedCount: Int = answeredCount + writes.count
        holdTimer = node.runtime.after(node.electionTimeout / 2) { [self] in
            stream.enqueue { [self] in
                holdTimer = nil
                if writes.count > 0 {
                    router.pieceSender.cancelOutdatedCalls(leaders: shards.targets)
                }
                guard answeredCount < appendedCount else { return }
                router.hold(writes.earliestLinks)
                // A shard that hangs must not hold back the earlier batches of its flight.
                gatherer = BatchGatherer()
            }
        }
    }
}
