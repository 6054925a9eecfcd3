internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import MarbleRaft
internal import NIOCore
internal import Synchronization

/// Takes the pieces of writes to their shards' leaders, and their commits to the root's: by a function call if this node leads,
/// else by an action between peers.
struct ShardRouter: Sendable {
    let router: LeaderRouter
    let database: Database
    let gate: WriteGate
    let latch: LayoutLatch
    let checks: CheckedWrites
    let sender: ShardSender
    let reports: ReportExchange

    init(_ database: Database, router: LeaderRouter, gate: WriteGate, barrier: ReadBarrier) {
        self.database = database
        self.router = router
        self.gate = gate
        latch = LayoutLatch(barrier)
        checks = CheckedWrites(database, gate: gate, router: router)
        sender = ShardSender(
            database, barrier: barrier,
            messageByteCountMax: router.configuration.messageByteCountMax)
        reports = ReportExchange(router)
    }

    private enum Action: String {
        /// Pieces, each numbered with its shard → their results.
        case park = "marble.park"
        /// Root entries with links → their results.
        case commit = "marble.commit_pieces"
        /// Links that a slow write still needs → nothing.
        case hold = "marble.hold_pieces"

        /// Why an item must not reach a log, where it would stop the replicas.
        func flaw(of item: ByteBuffer) -> String? {
            switch self {
            case .park: CommandValidator.flaw(ofPiece: item)
            case .commit: CommandValidator.flaw(ofRecord: item)
            case .hold: nil
            }
        }
    }

    typealias Completion = @Sendable (ProposalResults.Results) -> Void

    /// A request that takes pieces to another node.
    final class ParkCall: Sendable {
        private let leader: RaftNodeID
        private let shards: [Int]
        /// Nil once the call has ended.
        fileprivate let task = Mutex<Task<Void, Never>?>(nil)

        fileprivate init(leader: RaftNodeID, shards: [Int]) {
            self.leader = leader
            self.shards = shards
        }

        var hasEnded: Bool { task.withLock { $0 == nil } }

        /// Fails the call if one of its shards has another leader, because a node that hangs would answer only after a timeout.
        func cancelIfOutdated(leaders: [RaftNodeID?]) {
            guard shards.contains(where: { leaders[$0] ?? leader != leader }) else { return }
            task.withLock { $0 }?.cancel()
        }
    }

    private static let requestByteCountMax = 4 << 20

    // MARK: The gateway

    /// Sends pieces to their shards. `completion` is called once for each request, on any thread but never within this call.
    ///
    /// - Returns: the requests to other nodes.
    func park(
        _ parcels: [LinkedWriteQueue.Parcel], in shards: RaftShards,
        completion: @escaping @Sendable ([LinkedWriteQueue.Parcel], ProposalResults.Results) -> Void
    ) -> [ParkCall] {
        let leaders = shards.targets
        var calls: [ParkCall] = []
        let byteCountMax = min(
            Self.requestByteCountMax, router.configuration.messageByteCountMax / 2)
        func send(_ request: [LinkedWriteQueue.Parcel], to leader: RaftNodeID) {
            let pieces = request.map { (shard: $0.shard % leaders.count, payload: $0.payload) }
            @Sendable func complete(_ results: ProposalResults.Results) {
                var failed: ShardSet = []
                for case (let piece, .failure) in zip(pieces, results) {
                    failed[piece.shard] = true
                }
                for shard in failed.shards { shards.noteFailure(of: leader, for: shard) }
                completion(request, results)
            }
            guard leader != router.nodeID else {
                return shards.propose(
                    pieces, owner: ProposalResults(count: pieces.count, completion: complete))
            }
            let items = pieces.map { (number: UInt64($0.shard), bytes: $0.payload) }
            let parkCall = ParkCall(leader: leader, shards: pieces.map(\.shard))
            calls.append(parkCall)
            parkCall.task.withLock { task in
                task = call(.park, items, at: shards.endpoint(of: leader)) { results in
                    parkCall.task.withLock { $0 = nil }
                    complete(results)
                }
            }
        }
        // A shard without a leader refuses its pieces here, like any shard that this node doesn't lead.
        let byLeader = Dictionary(grouping: parcels) {
            leaders[$0.shard % leaders.count] ?? router.nodeID
        }
        for (leader, parcels) in byLeader {
            var request: [LinkedWriteQueue.Parcel] = []
            var byteCount = 0
            for parcel in parcels {
                if !request.isEmpty, byteCount + parcel.payload.readableBytes > byteCountMax {
                    send(request, to: leader)
                    (request, byteCount) = ([], 0)
                }
                request.append(parcel)
                byteCount += parcel.payload.readableBytes + 24
            }
            send(request, to: leader)
        }
        return calls
    }

    /// Proposes entries with links to the root, all or none. `completion` is called on any thread, but never within this call.
    func commit(_ payloads: [ByteBuffer], to raft: RaftServer, completion: @escaping Completion) {
        guard let leader = raft.leader, leader.nodeID != router.nodeID else {
            return commitHere(payloads, raft, completion: completion)
        }
        call(.commit, payloads.map { (0, $0) }, at: leader.endpoint, completion: completion)
    }

    /// Asks the root's leader not to release parked pieces yet. If that fails, they may have to be parked again.
    func hold(_ links: [RaftLink], in raft: RaftServer) {
        guard !links.isEmpty, let leader = raft.leader else { return }
        guard leader.nodeID != router.nodeID else {
            raft.shards?.hold(links)
            return
        }
        let trailer = RaftLinks(rootTerm: 0, links: links).appended(to: ByteBuffer())
        call(.hold, [(0, trailer)], at: leader.endpoint) { _ in }
    }

    @discardableResult
    private func call(
        _ action: Action, _ items: [ShardMessages.Item], at endpoint: String,
        completion: @escaping Completion
    ) -> Task<Void, Never> {
        Task {
            let failure: RaftError
            do throws(FlightError) {
                let request = FlightAction(type: action.rawValue, body: ShardMessages.encode(items))
                let body = try await router.client(for: endpoint).doAction(request).first?.body
                return completion(
                    try ShardMessages.results(in: body ?? ByteBuffer(), count: items.count))
            } catch {
                failure =
                    error.isUnprocessed
                    ? RaftError(
                        .unavailable, "\(endpoint) can't be reached: \(error.reasonForNode)")
                    : RaftError(
                        .outcomeUnknown,
                        "the call to the leader \(endpoint) failed (\(error.reasonForNode)), so the outcome is unknown; write the batch again with a session and the same sequence number, which makes the retry idempotent"
                    )
            }
            completion(items.map { _ in .failure(failure) })
        }
    }

    // MARK: The leaders

    /// Answers another node's action; nil for an action that isn't one of these.
    func answer(_ request: FlightAction, _ context: FlightCallContext) async throws -> FlightResult?
    {
        guard let action = Action(rawValue: request.type) else {
            return try await answering { try await answerOther(request, context) }.map {
                FlightResult(body: $0)
            }
        }
        try context.require(.peer, for: "the action \(action.rawValue)")
        let items = try ShardMessages.items(in: request.body)
        if let flaw = items.lazy.compactMap({ action.flaw(of: $0.bytes) }).first {
            let refusal = RaftError(
                .malformed,
                "nothing was written, because \(flaw); run the same version on all nodes")
            let results: ProposalResults.Results = items.map { _ in .failure(refusal) }
            return FlightResult(body: ShardMessages.encode(results))
        }
        let raft = try router.raft()
        let results: ProposalResults.Results = await withCheckedContinuation { continuation in
            guard let shards = raft.shards else {
                return continuation.resume(returning: items.map { _ in .failure(Self.notLeader) })
            }
            switch action {
            case .park:
                shards.propose(
                    items.map { (Int(clamping: $0.number), $0.bytes) },
                    owner: ProposalResults(count: items.count) {
                        continuation.resume(returning: $0)
                    })
            case .commit:
                commitHere(items.map(\.bytes), raft) { continuation.resume(returning: $0) }
            case .hold:
                shards.hold(items.flatMap { RaftLinks.split($0.bytes)?.trailer.links ?? [] })
                continuation.resume(returning: [])
            }
        }
        return FlightResult(body: ShardMessages.encode(results))
    }

    /// The actions by which nodes report, check writes, and send shards.
    private func answerOther(_ request: FlightAction, _ context: FlightCallContext) async throws
        -> ByteBuffer?
    {
        let sending = ShardSender.Action(rawValue: request.type)
        guard
            sending != nil
                || [ReportExchange.action, VerdictCollector.action].contains(request.type)
        else { return nil }
        try context.require(.peer, for: "the action \(request.type)")
        if let sending {
            return ShardMessages.encode([
                try await sender.answer(sending, ShardMessages.items(in: request.body)[0])
            ])
        }
        return request.type == ReportExchange.action
            ? try reports.answer(request.body) : try await checks.collector.answer(request.body)
    }

    private static let notLeader = RaftError(.notLeader, "this node is not the leader")
    private static let outdated = RaftError(
        .superseded,
        "the shards were split before the write was committed; it had no effect, so it is safe to retry"
    )

    private func commitHere(
        _ payloads: [ByteBuffer], _ raft: RaftServer, completion: @escaping Completion
    ) {
        if let term = raft.leadingTerm, !raft.isWitness, latch.tryEnter(in: term) {
            return commitAdmitted(payloads, raft, term: term, completion: completion)
        }
        Task {
            guard !raft.isWitness, let term = try? await latch.enter(raft) else {
                return completion(payloads.map { _ in .failure(Self.notLeader) })
            }
            commitAdmitted(payloads, raft, term: term, completion: completion)
        }
    }

    private func commitAdmitted(
        _ payloads: [ByteBuffer], _ raft: RaftServer, term: UInt64, completion: @escaping Completion
    ) {
        let owner = ProposalResults(count: payloads.count, gate: gate) { results in
            latch.leave()
            completion(results)
        }
        guard !payloads.contains(where: WriteChecker(database).isOutdated) else {
            Task { owner.proposalsFailed(payloads.indices.map { UInt64($0) }, Self.outdated) }
            return
        }
        let sequence = RaftProposalSequence(term: term)
        let request = CheckedWrites.Request(
            payloads: payloads[...], haveLinks: true, owner: owner, sequence: sequence)
        guard !checks.submit(request, to: raft) else { return }
        gate.submit(
            WriteGate.Proposal(
                payloads, owner: ObjectIdentifier(owner), firstToken: 0,
                stream: ObjectIdentifier(owner)
            ) { raft.propose($0, owner: owner, firstToken: 0, in: sequence, haveLinks: true) }
        )
    }
}
