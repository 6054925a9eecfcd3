internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// One stream on the node that a client has called. It sends what the production `LinkedWriteQueue` decides.
final class GatewayStream {
    private static let holdInterval: VirtualNanoseconds = .milliseconds(75)
    private static let commitTimeout: VirtualNanoseconds = .milliseconds(600)
    private static let pollInterval: VirtualNanoseconds = .milliseconds(20)

    let process: ShardProcess
    /// Receives the outcome of each batch, in order.
    private var onOutcome: ((WriteOutcome) -> Void)?
    private let id: UInt64
    private let writer: TableWriter
    private var queue = LinkedWriteQueue()
    /// The writes in `queue`.
    private var writes: [LinkedBatch] = []
    private var writeCount = 0
    private var isPolling = false
    private var isRedividing = false
    /// Doubles with each timeout, so that retries don't overload a slow shard.
    private var parkTimeout: VirtualNanoseconds = .milliseconds(250)
    /// When a slow stream next asks for its pieces to be held.
    private var holdDue: VirtualNanoseconds = 0
    /// A batch was refused, its outcome is unknown, or the client has left.
    private var hasFailed = false
    private var world: ShardWorld { process.world }

    init(on process: ShardProcess, writer: TableWriter, onOutcome: @escaping (WriteOutcome) -> Void)
    {
        (self.process, self.writer, self.onOutcome) = (process, writer, onOutcome)
        id = process.world.random.next()
    }

    var isOpen: Bool { process.isRunning && !hasFailed }

    /// The client leaves. The gateway notices that late, and may still commit what it has.
    func abandon() {
        onOutcome = nil
        world.within(.seconds(1), in: process) { self.hasFailed = true }
    }

    func send(_ batch: SimulatedBatch) {
        world.after(0, in: process) { [self] in
            let (header, body, appMetadata) = batch.message
            do {
                guard
                    let write = try writer.pieces(
                        dataHeader: header, dataBody: body, appMetadata: appMetadata, streamID: id,
                        seed: id)
                else { throw DatabaseError(.internalError, "the batch has no pieces") }
                if queue.count == 0 { holdDue = world.now + Self.holdInterval }
                queue.append(write)
                writes.append(
                    LinkedBatch(
                        batch: batch, stream: id, position: writeCount,
                        pieces: write.pieces.map(\.payload)))
                writeCount += 1
            } catch {
                return world.fail(.progress, "batch \(batch.value) can't be encoded: \(error)")
            }
            advance()
        }
    }

    private func advance() {
        guard isOpen, !isRedividing, queue.count > 0 else { return }
        let root = process.root.driver.core
        if let leader = root.leader {
            // Either order must be safe. Committing first sends links of an earlier term to a new leader.
            if world.random.chance(1, in: 2) { commit(at: leader) }
            let parcels = queue.takeParcels(rootTerm: root.term)
            if world.traffic != nil { countTraffic(of: parcels) }
            for parcel in parcels { park(parcel) }
            commit(at: leader)
            if holdDue <= world.now { hold(at: leader) }
        }
        guard !isPolling else { return }
        isPolling = true
        world.after(Self.pollInterval, in: process) { [self] in
            isPolling = false
            advance()
        }
    }

    // MARK: Parking

    private func target(for shard: Int) -> RaftNodeID? {
        process.placement(of: shard).flatMap { process.agent?.target(for: shard, $0) }
            ?? process.replica(of: shard)?.driver.core.leader
    }

    /// The server sends all pieces for one node in one request, with 16 bytes of framing each. Each result has 32 bytes.
    private func countTraffic(of parcels: [LinkedWriteQueue.Parcel]) {
        for case (let leader?, let request) in Dictionary(
            grouping: parcels, by: { target(for: $0.shard) })
        {
            let byteCount = request.reduce(0) { $0 + $1.payload.readableBytes + 16 }
            world.traffic?.count(.shards, from: process.id, to: leader, byteCount: byteCount)
            world.traffic?.count(
                .shards, from: leader, to: process.id, byteCount: 32 * request.count)
        }
    }

    private func park(_ parcel: LinkedWriteQueue.Parcel) {
        guard let leader = target(for: parcel.shard) else {
            return queue.parkingFailed(parcel)
        }
        let (start, timeout) = (world.now, parkTimeout)
        RemoteCall<RaftLink>.make(from: process, to: leader, timeout: timeout) {
            server, reply in
            guard server.tables != nil, let shard = server.replica(of: parcel.shard) else {
                return reply(nil)
            }
            ProposalResults.propose([parcel.payload], to: shard) { results in
                reply(
                    (try? results[0].get()).map {
                        RaftLink(shard: parcel.shard, index: $0.index, term: $0.term)
                    })
                server.world.didStep(server.machine)
            }
            server.flush(shard)
            server.world.didStep(server.machine)
        } completion: { [self] link in
            guard let link else {
                world.meet(.parkingFailed)
                process.agent?.noteFailure(for: parcel.shard)
                if world.now - start >= timeout { parkTimeout = 2 * timeout }
                return queue.parkingFailed(parcel)
            }
            parkTimeout = max(2 * (world.now - start), .milliseconds(250))
            queue.parked(parcel, at: link)
            advance()
            world.didStep(process.machine)
        }
    }

    private func hold(at leader: RaftNodeID) {
        holdDue = world.now + Self.holdInterval
        let links = queue.earliestLinks
        guard world.profile.holdsPieces || world.isHealed, !links.isEmpty else { return }
        world.send(from: process, to: leader) { $0.coordinator?.hold(links) }
    }

    // MARK: Committing

    private func commit(at leader: RaftNodeID) {
        let payloads = queue.takeCommits()
        guard !payloads.isEmpty else { return }
        let batches = Array(writes.prefix(payloads.count))
        world.traffic?.count(
            .root, from: process.id, to: leader,
            byteCount: payloads.reduce(0) { $0 + $1.readableBytes + 16 })
        let isLate =
            !world.isHealed && world.random.chance(world.profile.lateCommitPerMille, in: 1000)
        let delay = isLate ? world.random.next(below: .milliseconds(1500)) : 0
        RemoteCall<ProposalResults.Results>.make(
            from: process, to: leader,
            timeout: Self.commitTimeout + world.random.pick([0, delay]), extraDelay: delay
        ) { server, reply in
            // A late request may be forwarded to a later leader.
            guard isLate, let current = server.root.driver.core.leader else {
                return Self.serveCommit(payloads, of: batches, on: server, reply: reply)
            }
            server.world.send(from: server, to: current) {
                Self.serveCommit(payloads, of: batches, on: $0, reply: reply)
            }
        } completion: { [self] results in
            let outcomes = (results ?? []).compactMap { try? $0.get().outcome }
            world.traffic?.count(
                .root, from: leader, to: process.id,
                byteCount: outcomes.reduce(0) { $0 + $1.readableBytes + 32 })
            commitEnded(results)
        }
    }

    private static func serveCommit(
        _ records: [ByteBuffer], of batches: [LinkedBatch], on server: ShardProcess,
        reply: @escaping (ProposalResults.Results) -> Void
    ) {
        guard server.tables != nil else {
            return reply([.failure(RaftError(.notLeader, "a witness accepts no writes"))])
        }
        let (world, root) = (server.world, server.root)
        let payloads: [ByteBuffer]
        do {
            payloads =
                server.agent == nil ? records : try server.admission.admit(records, of: batches)
        } catch {
            return reply([.failure(error)])
        }
        let (first, term) = (root.driver.core.lastIndex + 1, root.driver.core.term)
        var isRefused = false
        ProposalResults.propose(payloads, to: root, haveLinks: true) { results in
            if case .failure(let error) = results[0] { isRefused = error.code == .superseded }
            reply(results)
            world.didStep(server.machine)
        }
        if root.driver.core.lastIndex >= first {
            server.admission.didPropose()
            world.checker.log.record(Array(batches.prefix(payloads.count)), from: first, term: term)
        } else if isRefused {
            let isSameTerm = RaftLinks.split(payloads[0])?.trailer.rootTerm == term
            world.meet(isSameTerm ? .lateForFloor : .otherTerm)
        }
        server.flush(root)
        world.didStep(server.machine)
    }

    /// - Parameter results: nil if there was no reply.
    private func commitEnded(_ results: ProposalResults.Results?) {
        var appliedCount = 0
        var failure: RaftError.Code? = results == nil ? .outcomeUnknown : nil
        for result in results ?? [] where !hasFailed && failure == nil {
            switch result {
            case .success(let applied):
                guard let outcome = try? WriteOutcome(decoding: applied.outcome) else {
                    return world.fail(.exactlyOnce, "entry \(applied.index) has no valid outcome")
                }
                appliedCount += 1
                world.checker.checkAnswer(outcome, to: writes.removeFirst().batch)
                if case .failed = outcome { hasFailed = true }
                onOutcome?(outcome)
            case .failure(let error): failure = error.code
            }
        }
        if failure == .outcomeUnknown {
            world.meet(.outcomeUnknown)
            hasFailed = true
        }
        queue.commitEnded(appliedCount: appliedCount, parksAgain: failure == .superseded)
        if failure == .superseded, process.pool?.placements != nil { followSplit() }
    }

    /// The shards may have been split. This node knows once it has applied what the leader has.
    private func followSplit() {
        isRedividing = true
        process.catchUp { [self] _ in
            isRedividing = false
            guard isOpen else { return }
            var position = 0
            do {
                try queue.rewrite { write in
                    let divided = try writer.redivide(write, seed: id)
                    writes[position].pieces = divided.pieces.map(\.payload)
                    position += 1
                    return divided
                }
            } catch {
                return world.fail(.progress, "a batch can't be divided again: \(error)")
            }
            advance()
        }
    }
}
