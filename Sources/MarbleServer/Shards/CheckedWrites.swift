internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import NIOConcurrencyHelpers
internal import NIOCore
internal import NIOPosix

/// Proposes the writes whose outcome depends on the rows of distributed tables, on the root's leader.
///
/// It works in rounds. A round reserves the tables in the write gate, collects the shards' verdicts on all writes that wait, and
/// proposes them with those. The gate refuses the proposals if a table has changed meanwhile, so a verdict in the log is exact.
final class CheckedWrites: Sendable {
    /// Consecutive proposals of one owner. They reach the log in order, in one round or in several.
    struct Request: Sendable {
        var payloads: ArraySlice<ByteBuffer>
        var haveLinks = false
        /// Of a commit, which has one payload.
        var reads: ReadSet?
        /// Its tokens are the positions of the payloads.
        var owner: any RaftProposalOwner
        var sequence: RaftProposalSequence
        let began = ContinuousClock.now

        fileprivate func fail(_ error: RaftError) {
            owner.proposalsFailed(payloads.indices.map { UInt64($0) }, error)
        }

        /// The owner finds the conflict as the error's cause.
        fileprivate func fail(conflict: DatabaseError) {
            fail(RaftError(.malformed, conflict.message, cause: conflict))
        }

        fileprivate func question(at position: Int) -> VerdictCollector.Question {
            VerdictCollector.Question(
                payload: payloads[position], hasLinks: haveLinks, reads: reads)
        }
    }

    /// One payload in a round.
    private struct Item {
        var request: Int
        var question: VerdictCollector.Question
        var scope: WriteChecker.Scope
    }

    let collector: VerdictCollector
    private let database: Database
    private let gate: WriteGate
    private let router: LeaderRouter
    /// The waiting requests by their tables. A key exists while a task runs its rounds.
    private let lanes = NIOLockedValueBox<[[String]: [Request]]>([:])

    private static let itemCountMax = 4096
    private static let retryPause = Duration.milliseconds(50)

    init(_ database: Database, gate: WriteGate, router: LeaderRouter) {
        self.database = database
        self.gate = gate
        self.router = router
        collector = VerdictCollector(database: database, router: router)
    }

    /// Takes a request if it needs a verdict, and answers its owner later. The caller holds the `LayoutLatch` until then.
    ///
    /// - Parameter reservation: the commit's own, which keeps its turn, and which the caller releases.
    /// - Returns: false if the request needs none.
    func submit(
        _ request: Request, reservation: WriteGate.ReservationID? = nil, to raft: RaftServer
    ) -> Bool {
        guard database.isDistributed,
            request.reads != nil
                || !request.payloads.allSatisfy(WriteChecker(database).isPlainUpsert)
        else { return false }
        let scopes = request.payloads.indices.map { scope(of: request.question(at: $0)) }
        guard scopes.contains(where: \.needsVerdict) else { return false }
        // Other rounds may be waiting for that reservation.
        if reservation != nil || scopes.contains(where: \.isExclusive) {
            Task { await runAlone(request, reservation: reservation, raft) }
        } else {
            enqueue(request, in: Set(scopes.flatMap(\.tables.tableNames)).sorted(), raft)
        }
        return true
    }

    private func scope(of question: VerdictCollector.Question) -> WriteChecker.Scope {
        WriteChecker(database).scope(of: question.planned.write)
    }

    private func runAlone(
        _ request: Request, reservation: WriteGate.ReservationID?, _ raft: RaftServer
    ) async {
        var next: Request? = request
        while let request = next {
            let (ready, blocked) = await round([request], reservation: reservation, raft)
            if !blocked.isEmpty { try? await Task.sleep(for: Self.retryPause) }
            next = ready.first ?? blocked.first
        }
    }

    private func enqueue(_ request: Request, in lane: [String], _ raft: RaftServer) {
        let isIdle = lanes.withLockedValue { lanes in
            defer { lanes[lane, default: []].append(request) }
            return lanes[lane] == nil
        }
        if isIdle { Task { await run(lane, raft) } }
    }

    private func run(_ lane: [String], _ raft: RaftServer) async {
        var left: [Request] = []
        while true {
            let waiting = lanes.withLockedValue { lanes in
                let waiting = left + (lanes[lane] ?? [])
                lanes[lane] = waiting.isEmpty ? nil : []
                return waiting
            }
            guard !waiting.isEmpty else { return }
            let (ready, blocked) = await round(waiting, reservation: nil, raft)
            left = ready
            for request in blocked {
                Task {
                    try? await Task.sleep(for: Self.retryPause)
                    enqueue(request, in: lane, raft)
                }
            }
        }
    }

    // MARK: Rounds

    /// - Returns: what is left of the requests: those that can go on at once, and those that wait for a shard.
    private func round(
        _ requests: [Request], reservation own: WriteGate.ReservationID?, _ raft: RaftServer
    )
        async -> (ready: [Request], blocked: [Request])
    {
        let reservation = own ?? .random(in: 1 ... .max)
        defer { gate.release(reservation) }
        do {
            guard raft.isLeader else { throw RaftError(.notLeader, "this node is not the leader") }
            var reserved = ReadSet(index: 0)
            for item in items(of: requests) {
                reserved.formUnion(item.scope.tables)
                if let reads = requests[item.request].reads { reserved.formUnion(reads) }
            }
            let granted = MultiThreadedEventLoopGroup.singleton.any().makePromise(of: Void.self)
            do { try gate.reserve(reserved, as: reservation) { granted.succeed() } } catch {
                granted.fail(error)
            }
            try await granted.futureResult.get()
        } catch {
            for request in requests {
                request.fail(error as? RaftError ?? RaftError(.malformed, "\(error)", cause: error))
            }
            return ([], [])
        }
        let index = database.lastApplied
        let current = requests.filter { request in
            do throws(DatabaseError) {
                if let reads = request.reads { try database.checkApplied(against: reads) }
                return true
            } catch {
                request.fail(conflict: error)
                return false
            }
        }
        let items = items(of: current)
        guard !items.isEmpty else { return ([], []) }
        let (verdicts, unavailable) = await collector.collect(
            items.map(\.question), from: items.reduce([]) { $0.union($1.scope.shards) }, at: index)
        return propose(
            current, items, verdicts, unavailable: unavailable, at: index, reservation, raft)
    }

    /// The first payloads, as many as fit into one message.
    private func items(of requests: [Request]) -> [Item] {
        var items: [Item] = []
        var byteCount = 0
        let byteCountMax = min(router.configuration.messageByteCountMax / 2, 4 << 20)
        for (number, request) in requests.enumerated() {
            for position in request.payloads.indices {
                byteCount += request.payloads[position].readableBytes + 64
                guard items.isEmpty || byteCount <= byteCountMax && items.count < Self.itemCountMax
                else { return items }
                var question = request.question(at: position)
                let scope = scope(of: question)
                question.reads = question.reads?.only(tablesOf: scope.tables)
                items.append(Item(request: number, question: question, scope: scope))
            }
        }
        return items
    }

    private func propose(
        _ requests: [Request], _ items: [Item], _ verdicts: [Verdict?], unavailable: ShardSet,
        at index: UInt64, _ reservation: WriteGate.ReservationID, _ raft: RaftServer
    ) -> (ready: [Request], blocked: [Request]) {
        var decided = [[ByteBuffer]](repeating: [], count: requests.count)
        var (stopped, blocked, failed): (Set<Int>, Set<Int>, Set<Int>) = ([], [], [])
        var tables = ReadSet(index: index)
        var reads: [ReadSet] = []
        for (item, verdict) in zip(items, verdicts) where !stopped.contains(item.request) {
            let request = requests[item.request]
            let missing = item.scope.shards.intersection(unavailable)
            let verdict = missing.isEmpty ? verdict : refusal(of: request, for: missing)
            if case .refused(let error)? = verdict, error.isConflict {
                request.fail(conflict: error)
                failed.insert(item.request)
            } else if let verdict {
                let payload = item.question.payload
                decided[item.request].append(
                    item.scope.needsVerdict ? verdict.attached(to: payload) : payload)
                tables.formUnion(item.scope.tables)
                if let own = request.reads { reads.append(own.withoutRows(of: item.scope.tables)) }
                continue
            }
            stopped.insert(item.request)
            if !missing.isEmpty { blocked.insert(item.request) }
        }
        let proposals = zip(requests, decided).filter { !$1.isEmpty }.map { request, payloads in
            let token = UInt64(request.payloads.startIndex)
            return WriteGate.Proposal(
                payloads, owner: ObjectIdentifier(request.owner), firstToken: token,
                stream: ObjectIdentifier(request.sequence)
            ) {
                raft.propose(
                    $0, owner: request.owner, firstToken: token, in: request.sequence,
                    haveLinks: request.haveLinks)
            }
        }
        let isProposed =
            (try? gate.commit(proposals, reads: [tables] + reads, reservation: reservation)) == true
        var left: (ready: [Request], blocked: [Request]) = ([], [])
        for (number, var request) in requests.enumerated() where !failed.contains(number) {
            if isProposed { request.payloads.removeFirst(decided[number].count) }
            guard !request.payloads.isEmpty else { continue }
            if blocked.contains(number) {
                left.blocked.append(request)
            } else {
                left.ready.append(request)
            }
        }
        return left
    }

    /// Nil while the request should wait for the shards, which may be moving, or electing a leader.
    private func refusal(of request: Request, for shards: ShardSet) -> Verdict? {
        guard .now > request.began + max(router.configuration.electionTimeout * 4, .seconds(3))
        else { return nil }
        let message = router.directory.unavailable(shards).message
        return .refused(DatabaseError(.failedPrecondition, message, reason: .shardUnavailable))
    }
}
