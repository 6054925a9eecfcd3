internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Proposes the writes whose outcome depends on the rows of distributed tables, on the root's leader.
///
/// It works in rounds. A round reserves the keys of all writes that wait, or else their tables, in the write gate. It collects the
/// shards' verdicts, and proposes the writes with those. The reserved rows can't have changed meanwhile, so a logged verdict is exact.
///
/// Writes whose keys are free never wait in the gate. The others go to a lane, whose rounds do.
final class VerdictRounds: Sendable {
    /// What is left of a proposal. Its payloads reach the log in order, in one round or in several.
    private struct Request: Sendable {
        var proposal: Proposal
        let proposer: Proposer
        let began: Instant
        /// All rows of its distributed tables.
        var tables: ReadSet = ReadSet(index: 0)
        /// Nil if it needs the whole tables.
        var keyHashes: [UInt64]?

        var payloads: [ByteBuffer] { proposal.payloads }
        var reads: ReadSet? { proposal.reads }

        func fail(_ error: RaftError) { proposer.refuse(proposal.tokens, error) }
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
    private let node: NodeContext
    /// The waiting requests by their tables. A key exists while a task runs its rounds.
    private let lanes = NIOLockedValueBox<[[String]: [Request]]>([:])

    /// Gathers the requests whose keys may be free.
    private let outbox: Outbox<(rounds: VerdictRounds, request: Request)>

    private static let itemCountMax = 4096
    private static let retryPause = Duration.milliseconds(50)

    init(_ node: NodeContext, gate: WriteGate) {
        (self.node, self.gate, database) = (node, gate, node.database)
        collector = VerdictCollector(node)
        outbox = Outbox(node) { items, end in
            node.runtime.spawn {
                await items.first?.rounds.runWithoutWaiting(items.map(\.request))
                end()
            }
        }
    }

    /// What each payload involves; nil if none needs a verdict.
    func scopes(of proposal: Proposal) -> [WriteChecker.Scope]? {
        guard database.isDistributed,
            proposal.reads != nil
                || !proposal.payloads.allSatisfy(WriteChecker(database).needsNoVerdict)
        else { return nil }
        let scopes: [WriteChecker.Scope] = proposal.payloads.indices.map {
            scope(of: proposal.question(at: $0))
        }
        return scopes.contains(where: \.needsVerdict) ? scopes : nil
    }

    /// Accepts a proposal that needs a verdict and that the `LayoutLatch` has admitted.
    func submit(_ proposal: Proposal, scopes: [WriteChecker.Scope], of proposer: Proposer) {
        var request = Request(proposal: proposal, proposer: proposer, began: node.runtime.now)
        for scope in scopes { request.tables.formUnion(scope.tables) }
        // Other rounds may be waiting for that reservation.
        guard proposal.reservation == nil, !scopes.contains(where: \.isExclusive) else {
            node.runtime.spawn { [request] in await self.runAlone(request) }
            return
        }
        // Hashes depend on the tables' definitions.
        if proposal.preparedAt != 0 {
            request.keyHashes =
                proposal.haveLinks
                ? proposal.keyHashes
                : WriteChecker(database).keyHashes(of: proposal.payloads, reads: proposal.reads)
        }
        schedule(request)
    }

    private func schedule(_ request: Request) {
        guard let hashes = request.keyHashes else { return enqueue(request) }
        // Hashes aren't sent to the holders. At one byte each, only very many of them start a round early.
        outbox.add((self, request), byteCount: hashes.count, lane: request.tables.tablesHash)
    }

    private func scheduleAfterPause(_ request: Request) {
        // The request needs an answer even if the pause is cancelled.
        node.runtime.spawn { [self] in
            try? await node.runtime.sleep(for: Self.retryPause)
            schedule(request)
        }
    }

    private func runWithoutWaiting(_ requests: [Request]) async {
        precondition(
            requests.allSatisfy { $0.keyHashes != nil },
            "the gate's positions must be those of the requests")
        var requests: [Request] = requests
        let reservation: WriteGate.ReservationID = node.runtime.newReservationID()
        while !requests.isEmpty, node.raft.isLeader,
            let waiting = try? gate.tryReserve(
                rows(of: requests), keyHashes: requests.compactMap(\.keyHashes), as: reservation)
        {
            if waiting.isEmpty {
                let (ready, blocked) = await decide(requests, reservation)
                gate.release(reservation)
                for request in blocked { scheduleAfterPause(request) }
                requests = ready
                break
            }
            for position in waiting.sorted() { enqueue(requests[position]) }
            requests = requests.indices.filter { !waiting.contains($0) }.map { requests[$0] }
        }
        for request in requests { enqueue(request) }
    }

    private func scope(of question: VerdictCollector.Question) -> WriteChecker.Scope {
        WriteChecker(database).scope(of: question.planned.write)
    }

    private func runAlone(_ request: Request) async {
        var next: Request? = request
        while let request = next {
            let (ready, blocked) = await round([request], reservation: request.proposal.reservation)
            precondition(ready.count + blocked.count <= 1, "a round never divides a request")
            if !blocked.isEmpty { try? await node.runtime.sleep(for: Self.retryPause) }
            next = ready.first ?? blocked.first
            next?.proposal.keptReads = nil
        }
    }

    private func enqueue(_ request: Request) {
        let lane: [String] = request.tables.tableNames
        let isIdle = lanes.withLockedValue { lanes in
            defer { lanes[lane, default: []].append(request) }
            return lanes[lane] == nil
        }
        if isIdle { node.runtime.spawn { await self.run(lane) } }
    }

    private func run(_ lane: [String]) async {
        var left: [Request] = []
        while true {
            let waiting = lanes.withLockedValue { lanes in
                precondition(lanes[lane] != nil, "a lane exists while its only task runs")
                let waiting = left + (lanes[lane] ?? [])
                lanes[lane] = waiting.isEmpty ? nil : []
                return waiting
            }
            guard !waiting.isEmpty else { return }
            let (ready, blocked) = await round(waiting, reservation: nil)
            left = ready
            for request in blocked { scheduleAfterPause(request) }
        }
    }

    // MARK: Rounds

    /// - Returns: what is left of the requests: those that can go on at once, and those that wait for a shard.
    private func round(
        _ requests: [Request], reservation own: WriteGate.ReservationID?
    )
        async -> (ready: [Request], blocked: [Request])
    {
        let reservation = own ?? node.runtime.newReservationID()
        var isKept = false
        defer { if !isKept { gate.release(reservation) } }
        do {
            guard node.raft.isLeader else { throw RaftError.notLeading }
            let hashes: [[UInt64]] = requests.compactMap(\.keyHashes)
            try await gate.reserve(
                rows(of: requests), keyHashes: hashes.count == requests.count ? hashes : nil,
                as: reservation)
        } catch {
            let refusal: RaftError? = (error as? DatabaseError).map { RaftError(refusal: $0) }
            for request in requests { request.fail(refusal ?? error as? RaftError ?? .notLeading) }
            return ([], [])
        }
        let left = await decide(requests, reservation)
        isKept =
            own != nil && left.ready.isEmpty && left.blocked.isEmpty
            && requests.allSatisfy { $0.proposal.keptReads != nil }
        return left
    }

    /// What a round reserves if it can't reserve keys.
    private func rows(of requests: [Request]) -> ReadSet {
        var reserved = ReadSet(index: 0)
        // A table may have been renamed or partitioned while a request waited. One with hashes is then outdated.
        for item in items(of: requests.filter { $0.keyHashes == nil }) {
            reserved.formUnion(item.scope.tables)
        }
        for request in requests {
            reserved.formUnion(request.tables)
            if let reads = request.reads { reserved.formUnion(reads) }
            if let reads = request.proposal.keptReads { reserved.formUnion(reads) }
        }
        return reserved
    }

    /// The part of a round after its reservation is granted.
    private func decide(_ requests: [Request], _ reservation: WriteGate.ReservationID) async -> (
        ready: [Request], blocked: [Request]
    ) {
        let index = database.lastApplied
        let current = requests.filter { request in
            do throws(DatabaseError) {
                if let reads = request.reads { try database.checkApplied(against: reads) }
                if gate.isOutdated(request.proposer.entry(request.proposal)) {
                    throw .outdatedDefinition
                }
                return true
            } catch {
                request.fail(RaftError(refusal: error))
                return false
            }
        }
        let items = items(of: current)
        precondition(items.isEmpty == current.isEmpty, "a round drops no request unanswered")
        guard !items.isEmpty else { return ([], []) }
        let (verdicts, unavailable) = await collector.collect(
            items.map(\.question), from: items.reduce([]) { $0.union($1.scope.shards) }, at: index)
        return propose(
            current, items, verdicts, unavailable: unavailable, at: index, reservation,
            hasOnlyKeys: requests.allSatisfy { $0.keyHashes != nil })
    }

    /// The first payloads, as many as fit into one message.
    private func items(of requests: [Request]) -> [Item] {
        var items: [Item] = []
        var byteCount = 0
        let byteCountMax = min(node.messageByteCountMax / 2, 4 << 20)
        for (number, request) in requests.enumerated() {
            for position in request.payloads.indices {
                byteCount += request.payloads[position].readableBytes + 64
                guard items.isEmpty || byteCount <= byteCountMax && items.count < Self.itemCountMax
                else { return items }
                var question = request.proposal.question(at: position)
                let scope = scope(of: question)
                question.reads = question.reads?.only(tablesOf: scope.tables)
                items.append(Item(request: number, question: question, scope: scope))
                if scope.isExclusive { return items }
            }
        }
        return items
    }

    private func propose(
        _ requests: [Request], _ items: [Item], _ verdicts: [Verdict?], unavailable: ShardSet,
        at index: UInt64, _ reservation: WriteGate.ReservationID, hasOnlyKeys: Bool
    ) -> (ready: [Request], blocked: [Request]) {
        precondition(verdicts.count == items.count, "the poll reports on every payload")
        var requests: [Request] = requests
        var decided = [[ByteBuffer]](repeating: [], count: requests.count)
        var (stopped, blocked, failed): (Set<Int>, Set<Int>, Set<Int>) = ([], [], [])
        var tables = ReadSet(index: index)
        var reads: [ReadSet] = []
        for (item, verdict) in zip(items, verdicts) where !stopped.contains(item.request) {
            let request = requests[item.request]
            let missing = item.scope.shards.intersection(unavailable)
            let verdict = missing.isEmpty ? verdict : refusal(of: request, for: missing)
            if case .refused(let error)? = verdict, request.reads != nil,
                error.isConflict || !item.scope.obeysVerdict
            {
                request.fail(RaftError(refusal: error))
                failed.insert(item.request)
                decided[item.request] = []
            } else if case .refused(let error)? = verdict, error.reason == .duplicateKey,
                hasOnlyKeys, item.scope.takesUniqueValues
            {
                // The row that has the value isn't reserved.
                requests[item.request].keyHashes = nil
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
        precondition(
            failed.allSatisfy { decided[$0].isEmpty }, "a refused request is never proposed")
        let proposals = zip(requests, decided).filter { !$1.isEmpty }.map { request, payloads in
            var proposal: Proposal = request.proposal
            proposal.payloads = payloads
            return request.proposer.entry(proposal)
        }
        // After an error, the next round finds the cause. Otherwise a write outside the reservation is in the way.
        let isProposed: Bool? = try? gate.commit(
            proposals, reads: [hasOnlyKeys ? tables.withoutRows(of: tables) : tables] + reads,
            reservation: reservation, needsReservation: hasOnlyKeys)
        if isProposed == false { blocked.formUnion(requests.indices) }
        var left: (ready: [Request], blocked: [Request]) = ([], [])
        for (number, var request) in requests.enumerated() where !failed.contains(number) {
            if isProposed == true {
                request.proposal.payloads.removeFirst(decided[number].count)
                request.proposal.firstToken += UInt64(decided[number].count)
            }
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
        guard node.runtime.now > request.began + max(node.electionTimeout * 4, .seconds(3))
        else { return nil }
        let message = node.directory.unavailable(shards).message
        return .refused(DatabaseError(.failedPrecondition, message, reason: .shardUnavailable))
    }
}

extension Proposal {
    fileprivate func question(at position: Int) -> VerdictCollector.Question {
        VerdictCollector.Question(payload: payloads[position], hasLinks: haveLinks, reads: reads)
    }
}
