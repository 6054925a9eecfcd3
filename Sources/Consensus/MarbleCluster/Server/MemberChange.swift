internal import MarbleRaft
internal import NIOCore

/// Changes a group's members on the node that leads it, after checking that the group stays able to work.
struct MemberChange: Sendable {
    let group: RaftGroup
    let peers: RaftPeers

    /// A member that lacks more entries than this has to catch up before it votes.
    private static let lagMax: RaftIndex = 5000
    private static let pollInterval = Duration.milliseconds(5)

    /// Adds a learner, or returns the one that was added for this endpoint and has never come.
    ///
    /// - Parameters:
    ///   - isWitness: whether it keeps no state; one that was added as a witness is one in any case.
    ///   - onlyChecks: returns or throws as the addition would, and changes nothing.
    func add(_ endpoint: String, isWitness: Bool, onlyChecks: Bool = false) async throws -> (
        RaftMembers, RaftNodeID
    ) {
        guard !isWitness || peers.memberFeatures.contains(.witnesses) else {
            throw RaftError(
                .unavailable,
                """
                not all nodes are known to support witnesses; run the same version on all \
                nodes, and let each connect at least once
                """
            )
        }
        let known = try await group.eventLoop.submit { [group] in
            group.driver?.members.members.map(\.endpoint) ?? []
        }.get()
        let aliases = await EndpointAddresses.aliases(
            of: endpoint, among: known, resolves: peers.transport.usesSockets)
        let assumedIndex = try await lastAssumedIndex()
        let members = try await change(onlyChecks: onlyChecks) { driver throws(RaftError) in
            guard assumedIndex == 0 || driver.core.firstIndex > assumedIndex else {
                throw RaftError(
                    .unavailable,
                    """
                    no node can be added, because node \(driver.core.nodeID) applied its log while a \
                    table was unavailable, and a replay could give other rows; drop or repair the \
                    tables that marble doctor names, and then run marble store discard-log
                    """)
            }
            let there = driver.members.members.filter {
                $0.endpoint == endpoint || aliases.contains($0.endpoint)
            }
            if there.contains(where: {
                $0.endpoint == endpoint && $0.kind == .learner && !peers.hasHeard(of: $0.nodeID)
                    && ($0.isWitness || !isWitness)
            }) {
                return driver.members
            }
            if let running = there.first(where: {
                driver.core.hears($0.nodeID, now: RaftGroup.now())
            }) {
                throw RaftError(
                    .unavailable,
                    "node \(running.nodeID) runs at \(running.endpoint) and is a member already")
            }
            if let other = there.first(where: { $0.endpoint != endpoint }) {
                throw RaftError(
                    .unavailable,
                    "\(endpoint) is the same address as \(other.endpoint), the endpoint of node \(other.nodeID); use that spelling to replace the node, or remove the node first"
                )
            }
            // A learner that has lost its disk comes back as another one.
            let former = there.filter { $0.kind == .learner }.map(\.nodeID)
            let remaining = former.reduce(driver.members) { $0.removing($1) }
            try Self.checkShardsSurvive(without: former, in: remaining)
            return remaining.adding(endpoint, isWitness: isWitness)
        }
        let added = members.members.last { $0.endpoint == endpoint && $0.kind == .learner }
        return (members, added?.nodeID ?? members.lastNodeID)
    }

    private func lastAssumedIndex() async throws -> RaftIndex {
        guard let state = group.fileStateMachine as? any RaftRepairableStateMachine else {
            return 0
        }
        return try await group.transferThread.run { state.lastAssumedIndex }
    }

    /// Lets a learner vote.
    ///
    /// - Parameter onlyChecks: throws as the promotion would, and changes nothing.
    func promote(_ nodeID: RaftNodeID, onlyChecks: Bool = false) async throws -> RaftMembers {
        try await waitUntilCounted(nodeID)
        let members = try await change(onlyChecks: onlyChecks) { driver throws(RaftError) in
            let member = try Self.member(nodeID, driver)
            if nodeID != driver.core.nodeID {
                try Self.checkCaughtUp(nodeID, driver, now: RaftGroup.now())
            }
            guard member.kind != .voter else { return driver.members }
            return driver.members.changing(nodeID, to: .voter)
        }
        if let pool = members.shardPool, pool.placements == nil, !onlyChecks {
            try await waitForShards(toPromote: nodeID)
        }
        return members
    }

    /// Removes a member for good.
    ///
    /// - Parameter onlyChecks: throws as the removal would, and changes nothing.
    @discardableResult
    func remove(_ nodeID: RaftNodeID, onlyChecks: Bool = false) async throws -> RaftMembers {
        try await change(removing: nodeID, onlyChecks: onlyChecks) { driver throws(RaftError) in
            _ = try Self.member(nodeID, driver)
            return driver.members
        }
    }

    /// Lets a learner vote in the place of another member, which is removed.
    ///
    /// - Parameter onlyChecks: throws as the replacement would, and changes nothing.
    @discardableResult
    func replace(
        _ nodeID: RaftNodeID, by successor: RaftNodeID, onlyChecks: Bool = false
    ) async throws -> RaftMembers {
        try await waitUntilCounted(successor)
        return try await change(removing: nodeID, onlyChecks: onlyChecks) {
            driver throws(RaftError) in
            let members = driver.members
            let isHalfDone =
                members.shardPool != nil && members[nodeID]?.kind == .learner
                && members[successor]?.kind == .voter
            if !isHalfDone { try Self.checkReplacement(of: nodeID, by: successor, driver) }
            return members.changing(successor, to: .voter)
        }
    }

    /// Records a pool of shards, unless there is one.
    ///
    /// - Parameter placements: gives the nodes of each shard; nil if every shard is to be on every node.
    func addShards(count: Int, placements: @escaping @Sendable (RaftMembers) -> [ShardPlacement]?)
        async throws
    {
        _ = try await change { driver throws(RaftError) in
            var members = driver.members
            guard driver.areMembersSettled else {
                throw RaftError(.superseded, "a membership change is in progress; try again later")
            }
            members.shardPool =
                members.shardPool ?? placements(members).map {
                    ShardPool($0, root: members.membership)
                }
                ?? ShardPool(count: count, founders: members.membership)
            return members
        }
    }

    /// Changes the pool of shards.
    func changePool(_ edit: @escaping @Sendable (inout ShardPool) throws(RaftError) -> Void)
        async throws
    {
        let isPlaced = peers.shards?.pool?.placements != nil
        guard isPlaced || peers.memberFeatures.contains(.placement) else {
            throw RaftError(
                .unavailable,
                "not all nodes are known to support the placement of shards; run the same version on all nodes, and let each connect at least once"
            )
        }
        _ = try await change(checksFeatures: false) { driver throws(RaftError) in
            var members = driver.members
            guard var pool = members.shardPool else {
                throw RaftError(
                    .unavailable, "the cluster has no shards; create a partitioned table first")
            }
            try edit(&pool)
            members.shardPool = pool
            return members
        }
    }

    /// Removes members whose disks are lost, without draining them.
    func removeLost(_ nodeIDs: [RaftNodeID]) async throws {
        _ = try await change { driver throws(RaftError) in
            nodeIDs.reduce(driver.members) { $0.removing($1) }
        }
    }

    /// Makes a change that also removes a member.
    ///
    /// A removed node stops at once, but shards need its vote until they have copied the change. So where there are shards, a voter
    /// becomes a learner first. Where the shards are placed, the node is drained instead.
    private func change(
        removing nodeID: RaftNodeID, onlyChecks: Bool,
        _ target: @escaping @Sendable (RaftDriver) throws(RaftError) -> RaftMembers
    ) async throws -> RaftMembers {
        while true {
            if !onlyChecks, peers.shards?.pool?.placements != nil {
                _ = try await change(removing: nodeID, onlyChecks: true, target)
                try await ShardDrain(change: self, nodeID: nodeID).run()
            }
            let members = try await change(onlyChecks: onlyChecks) { driver throws(RaftError) in
                let next = try target(driver)
                if let pool = next.shardPool, pool.placements != nil {
                    return onlyChecks || pool.shards(of: nodeID).isEmpty
                        ? next.removing(nodeID) : driver.members
                }
                return next.shardPool != nil && next[nodeID]?.kind == .voter && !onlyChecks
                    ? next.changing(nodeID, to: .learner) : next.removing(nodeID)
            }
            if members[nodeID] == nil { return members }
        }
    }

    private static func checkReplacement(
        of nodeID: RaftNodeID, by successor: RaftNodeID, _ driver: RaftDriver
    ) throws(RaftError) {
        _ = try member(nodeID, driver)
        guard try member(successor, driver).kind == .learner, nodeID != successor else {
            let isRemovable = (try? checkQuorum(of: driver.members.removing(nodeID), driver)) != nil
            throw RaftError(
                .unavailable,
                """
                node \(successor) is already a voter, so it can't replace node \(nodeID): \
                \(isRemovable ? "just remove node \(nodeID)" : "only a new node can")
                """
            )
        }
        try checkCaughtUp(successor, driver, now: RaftGroup.now())
    }

    // MARK: Steps

    /// A node that has just started finds out first whether it may vote. Returns also if it doesn't in time.
    private func waitUntilCounted(_ nodeID: RaftNodeID) async throws {
        let deadline = ContinuousClock.now + group.changeTimeout / 4
        while ContinuousClock.now < deadline {
            let isCounted = try await group.eventLoop.submit { [group] in
                group.driver?.core.progress(of: nodeID)?.countsForQuorum ?? true
            }.get()
            if isCounted { return }
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    /// The cluster tolerates no additional failure before every shard has the new voter too.
    private func waitForShards(toPromote nodeID: RaftNodeID) async throws {
        let deadline = ContinuousClock.now + group.changeTimeout
        while try await !group.eventLoop.submit({ [peers] in
            peers.shards?.coordinator?.haveRootVoters == true
        }).get() {
            guard ContinuousClock.now < deadline else {
                throw RaftError(
                    .outcomeUnknown,
                    "node \(nodeID) is a voter, but not yet in all shards, which promote it once it has caught up; repeat the promotion until it succeeds"
                )
            }
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    /// Puts the change into the log, and returns once it is complete.
    ///
    /// - Parameter onlyChecks: returns as soon as the change could begin, and leaves the log alone.
    private func change(
        onlyChecks: Bool = false, checksFeatures: Bool = true,
        _ target: @escaping @Sendable (RaftDriver) throws(RaftError) -> RaftMembers
    ) async throws -> RaftMembers {
        guard !checksFeatures || peers.memberFeatures.contains(.members) else {
            throw RaftError(
                .unavailable,
                """
                not all nodes are known to support membership changes; run the same version \
                on all nodes, and let each connect at least once
                """
            )
        }
        let deadline = ContinuousClock.now + group.changeTimeout
        let silenceDeadline: ContinuousClock.Instant = .now + group.changeTimeout / 4
        var wanted: Begun?
        var obstacle = "another membership change is in progress; try again later"
        while true {
            let isWanted = wanted
            let step: Step = try await group.eventLoop.submit { [group] in
                guard let driver = group.driver, !group.isStopped else {
                    throw RaftGroup.notRunning
                }
                do throws(RaftError) {
                    return try self.step(driver, isWanted, onlyChecks: onlyChecks, target)
                } catch {
                    guard error.cause is SilentMember, .now < silenceDeadline else { throw error }
                    return .waiting
                }
            }.get()
            switch step {
            case .done(let members): return members
            case .begun(let begun): wanted = begun
            case .waiting: break
            case .lacking: obstacle = Self.lacking
            case .shardsLag: obstacle = Self.shardsLag
            }
            guard ContinuousClock.now < deadline else {
                throw RaftError(
                    wanted == nil ? .unavailable : .outcomeUnknown,
                    wanted == nil
                        ? obstacle
                        : """
                        the membership change is in the log but isn't committed yet; it takes \
                        effect once a majority of the members responds
                        """
                )
            }
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    private static let lacking =
        """
        the nodes with tables lack entries that the witness may already have \
        discarded; start the nodes that are down, and try again when marble status \
        shows that all have caught up
        """

    private static let shardsLag =
        """
        the shards haven't completed the previous step of a membership change; try again \
        when marble status shows that all shards have leaders and all nodes have caught up
        """

    /// The cause of a refusal that is final only after an election timeout: a new leader has not heard from all members yet.
    private struct SilentMember: Error {}

    /// A change that is in the log.
    private struct Begun: Sendable {
        var members: RaftMembers
        var index: RaftIndex
        var term: RaftTerm

        /// The planner may have changed the pool again right afterward.
        func isComplete(in driver: RaftDriver) -> Bool {
            if driver.areMembersSettled, driver.members == members { return true }
            let committed = driver.committedMembers
            return driver.core.term == term && driver.core.commitIndex >= index
                && committed.outgoingVoters.isEmpty && committed.members == members.members
        }
    }

    private enum Step: Sendable {
        case shardsLag
        case waiting
        /// The voters that there would be lack entries.
        case lacking
        case begun(Begun)
        case done(RaftMembers)
    }

    private func step(
        _ driver: RaftDriver, _ wanted: Begun?, onlyChecks: Bool,
        _ target: (RaftDriver) throws(RaftError) -> RaftMembers
    ) throws(RaftError) -> Step {
        if let wanted {
            if wanted.isComplete(in: driver) { return .done(wanted.members) }
            guard driver.core.role == .leader else {
                throw RaftError(
                    .outcomeUnknown,
                    "this node lost leadership before the membership change completed; check the current members"
                )
            }
            return .waiting
        }
        guard driver.core.role == .leader else {
            throw RaftError(
                .notLeader, "this node is not the leader; send the request to the leader")
        }
        let next = try target(driver)
        if next == driver.members, driver.areMembersSettled { return .done(next) }
        try Self.checkQuorum(of: next, driver)
        guard driver.core.canSpareWitnessLogs(in: next.membership) else { return .lacking }
        if onlyChecks { return driver.areMembersSettled ? .done(next) : .waiting }
        let affectsQuorums =
            Set(next.membership.voters) != Set(driver.members.membership.voters)
            || driver.members.members.contains { next[$0.nodeID] == nil }
        if affectsQuorums, next.shardPool != nil, driver.areMembersSettled,
            peers.shards?.coordinator?.haveRootVoters != true
        {
            return .shardsLag
        }
        let rejection = driver.changeMembers(to: peers.identifying(next), now: RaftGroup.now())
        group.flush()
        switch rejection {
        case nil:
            return .begun(
                Begun(members: next, index: driver.core.membershipIndex, term: driver.core.term))
        case .changing, .notReady: return .waiting
        case .notLeader, .malformed:
            throw RaftError(.unavailable, rejection?.description ?? "")
        }
    }

    // MARK: Checks

    private static func member(
        _ nodeID: RaftNodeID, _ driver: RaftDriver
    ) throws(RaftError) -> RaftMembers.Member {
        guard let member = driver.members[nodeID] else {
            let known = driver.members.members.map { String($0.nodeID) }.joined(separator: ", ")
            throw RaftError(
                .unavailable, "there is no node \(nodeID); the members are \(known)")
        }
        return member
    }

    /// A shard that loses a majority is recovered from whatever is left, which only an operator may ask for.
    private static func checkShardsSurvive(without removed: [RaftNodeID], in remaining: RaftMembers)
        throws(RaftError)
    {
        let placements = remaining.shardPool?.placements ?? []
        let lost = ShardSet(
            shards: placements.indices.filter { shard in
                placements[shard].replicas.contains(where: removed.contains)
                    && remaining.hasLost(placements[shard])
            })
        guard !lost.isEmpty else { return }
        throw RaftError(
            .invalidConfiguration,
            "node \(list(removed)) had this endpoint, and \(lost) can't have a majority without it; start it with its data directory, or if that is lost, run marble recover --endpoint … --lost \(list(removed)) first"
        )
    }

    /// Throws if a group would wait for a member before it could commit anything with its vote.
    static func checkCaughtUp(
        _ nodeID: RaftNodeID, _ driver: RaftDriver, now: RaftInstant
    ) throws(RaftError) {
        let core = driver.core
        guard let progress = core.progress(of: nodeID), core.hears(nodeID, now: now)
        else {
            throw RaftError(
                .unavailable,
                "node \(nodeID) doesn't respond; start it, and check that it is reachable",
                cause: SilentMember())
        }
        guard progress.countsForQuorum else {
            throw RaftError(
                .unavailable,
                """
                node \(nodeID) can't vote because it has lost part of its data; give it an \
                empty data directory, and let it join again
                """
            )
        }
        // However few entries it lacks: what is before them may be gigabytes.
        guard progress.state != .snapshot, progress.matchIndex + 1 >= core.firstIndex else {
            throw RaftError(
                .unavailable,
                "node \(nodeID) is still receiving its initial data; try again when marble status shows it as ready"
            )
        }
        let lag = core.commitIndex - min(progress.matchIndex, core.commitIndex)
        guard lag <= lagMax else {
            throw RaftError(
                .unavailable,
                "node \(nodeID) lacks \(lag) entries; try again when it has caught up")
        }
    }

    /// A change must leave a majority that answers, or nothing would be committed any more.
    private static func checkQuorum(
        of next: RaftMembers, _ driver: RaftDriver
    ) throws(RaftError) {
        let voters = next.membership.voters
        guard !voters.isEmpty else {
            throw RaftError(
                .unavailable, "the last voter can't be removed; replace it with a new node instead")
        }
        let witnesses = voters.filter(next.membership.witnesses.contains)
        guard witnesses.count < voters.count else {
            throw RaftError(
                .unavailable,
                """
                the last voter that has tables can't be removed: node \(voters[0]) is a \
                witness and stores no tables, so all data would be lost; replace the voter \
                with a new node that has tables instead
                """
            )
        }
        guard witnesses.count <= 1 else {
            let (old, new) = (
                witnesses.filter { driver.members[$0]?.kind == .voter },
                witnesses.filter { driver.members[$0]?.kind != .voter }
            )
            throw RaftError(
                .unavailable,
                """
                a cluster can have only one voting witness, currently node \(list(old)); \
                node \(list(new)) can only replace it
                """
            )
        }
        let now = RaftGroup.now()
        let missing = voters.filter { id in
            guard id != driver.core.nodeID else { return !driver.core.mayVote }
            return driver.core.progress(of: id)?.countsForQuorum != true
                || !driver.core.hears(id, now: now)
        }
        let neededCount = voters.count / 2 + 1
        guard voters.count - missing.count >= neededCount else {
            throw RaftError(
                .unavailable,
                """
                the cluster would have \(voters.count) voters and need \(neededCount) of \
                them, but \
                \(missing.count == 1 ? "node \(list(missing)) doesn't" : "nodes \(list(missing)) don't") \
                respond or can't vote, so it would stop accepting writes; start or replace \
                the unavailable nodes first
                """,
                cause: SilentMember()
            )
        }
    }

    private static func list(_ nodeIDs: [RaftNodeID]) -> String {
        nodeIDs.map(String.init).joined(separator: ", ")
    }
}
