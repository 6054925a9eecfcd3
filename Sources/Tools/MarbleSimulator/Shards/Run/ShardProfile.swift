internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// The cluster, the workload and the faults of a run with shards, drawn from its seed.
struct ShardProfile {
    private(set) var electionTimeout: Duration = .milliseconds(150)
    private(set) var heartbeatInterval: VirtualNanoseconds = .milliseconds(30)
    /// The most machines in a run, including those that join.
    private(set) var machineCountMax = 7
    /// Nil if every shard stays on every node.
    private(set) var placement: PlacementProfile?

    /// The network, the disks and the limits of replication.
    private(set) var base: FaultProfile
    private(set) var founderCount: Int
    private(set) var shardCount: Int
    private(set) var snapshotDistance: UInt64
    /// Tables are sealed after this many changed rows; nil if they stay in memory.
    private(set) var sealedRowCount: Int?
    let clientCount: Int
    private(set) var thinkTimeMax: VirtualNanoseconds
    /// How often a commit request is delayed past the grace period.
    private(set) var lateCommitPerMille: UInt64
    /// Whether slow streams ask the root's leader to hold their pieces.
    let holdsPieces: Bool
    /// How often a node fails immediately after a step of the commit protocol.
    private(set) var faultAtStepPerMille: UInt64
    /// The kinds of fault in this run; frequent kinds are repeated.
    private(set) var faults: [ShardFaults.Kind]
    /// False as during an upgrade: every piece is then parked, and each stream commits by itself.
    var sharesCommits: Bool = true
    /// Nil unless the run has partial failures.
    private(set) var ending: LivenessCheck.Ending?

    init(random: inout SplitMix64) {
        base = FaultProfile(random: &random)
        founderCount = random.pick([3, 3, 5])
        shardCount = random.pick([2, 3, 3, 4, 5, 12])
        snapshotDistance = random.pick([5, 5, 15, 40])
        sealedRowCount = random.pick([nil, nil, 20, 100])
        clientCount = random.pick([2, 3, 4])
        thinkTimeMax = random.pick([.milliseconds(20), .milliseconds(60), .milliseconds(200)])
        lateCommitPerMille = random.pick([0, 30, 150])
        holdsPieces = random.chance(1, in: 2)
        faultAtStepPerMille = random.pick([0, 2, 5, 10])
        faults =
            [.healNetwork, .healNetwork]
            + ShardFaults.Kind.allCases.filter {
                !(ShardFaults.Kind.ofPlacement + ShardFaults.Kind.ofPartialFailures).contains($0)
            }
            .flatMap {
                repeatElement($0, count: random.pick([0, 1, 2]))
            }
    }

    /// A cluster that grows and shrinks. It begins with few shards, so that it has to split them.
    init(distributed random: inout SplitMix64, plantedBug: PlantedPlacementBug?) {
        self.init(random: &random)
        placement = PlacementProfile(random: &random, plantedBug: plantedBug)
        machineCountMax = 12
        shardCount = random.pick([2, 3, 4, 6])
        faults += repeatElement(.changeMembers, count: 3)
        for kind in ShardFaults.Kind.ofPlacement + [.loseMachine] {
            faults += repeatElement(kind, count: random.pick([0, 2, 4]))
        }
        // Moves take several seconds, and most of them should finish.
        base.faultIntervalMax = .milliseconds(random.pick([300, 1000, 2000]))
    }

    /// A cluster for a `ClusterWorkload`. Its requests take many round trips, so the network is mostly good between the faults.
    init(workload random: inout SplitMix64) {
        let isDistributed: Bool = random.chance(2, in: 3)
        if isDistributed {
            self.init(distributed: &random, plantedBug: nil)
        } else {
            self.init(random: &random)
        }
        founderCount = random.pick([3, 3, 3, 4, 5, isDistributed ? 7 : 5])
        shardCount = random.pick([2, 3, 4])
        snapshotDistance = random.pick([15, 40, 150])
        sealedRowCount = random.pick([8, 20, 100])
        (lateCommitPerMille, faultAtStepPerMille) = (
            lateCommitPerMille / 5, faultAtStepPerMille / 2
        )
        base.delayMax = base.delayMin + .milliseconds(random.pick([1, 1, 5]))
        (base.dropPerMille, base.strayPerMille) = (base.dropPerMille / 5, base.strayPerMille / 5)
        base.faultIntervalMax = .milliseconds(random.pick([300, 1000, 2000]))
    }

    /// A new cluster with the server's default settings and a fast network.
    init(steady nodeCount: Int, random: inout SplitMix64) {
        self.init(random: &random)
        (electionTimeout, heartbeatInterval) = (.milliseconds(1500), .milliseconds(300))
        (founderCount, machineCountMax, placement) = (nodeCount, nodeCount, PlacementProfile())
        (snapshotDistance, sealedRowCount) = (1 << 40, nil)
        (base.hasWitness, base.clockSkewPerMilleMax, base.delayMin) = (false, 0, .microseconds(200))
        (base.diskDelayMax, base.applyDelayMax) = (.milliseconds(2), .milliseconds(1))
        (base.entriesPerSendMax, base.inFlightMessagesMax) = (4096, 256)
        (base.sendByteCountMax, base.tailByteCountMax) = (1 << 20, 64 << 20)
        (base.segmentByteCount, base.commitNoticeDelay) = (1 << 20, .milliseconds(2))
        shardCount = ShardPool.defaultCount(for: founders.membership)
    }

    /// Adds broken links, bad disks and damaged files to a cluster that can always do without one node.
    mutating func addPartialFailures(seed: UInt64, random: inout SplitMix64) {
        let endings: [LivenessCheck.Ending] = LivenessCheck.Ending.allCases
        ending = endings[Int(seed % UInt64(endings.count))]
        placement?.replicaCount = 3
        placement?.repairDelay = .seconds(3)
        base.faultIntervalMax = .milliseconds(random.pick([300, 600]))
        snapshotDistance = random.pick([15, 15, 40])
        // The ending takes the place of a lost machine.
        faults.removeAll { $0 == .loseMachine }
        for kind in ShardFaults.Kind.ofPartialFailures + [.oneWay] {
            faults += repeatElement(kind, count: random.pick([1, 2, 6]))
        }
        sealedRowCount = random.pick([8, 20])
        // Repairs take many seconds, so the cluster is small and the load light.
        (founderCount, machineCountMax, shardCount) = (min(founderCount, 5), 6, min(shardCount, 3))
        thinkTimeMax = .milliseconds(200)
    }

    var hasPartialFailures: Bool { ending != nil }

    var voterCountMin: Int { hasPartialFailures ? 3 : 2 }

    /// The fewest data nodes that a distributed cluster shrinks to. Repairs need a spare.
    var nodeCountMin: Int { hasPartialFailures ? 4 : 2 }

    /// Only nodes with identities need endpoints.
    func withEndpoints(_ members: RaftMembers) -> RaftMembers {
        guard hasPartialFailures else { return members }
        return members.members.map(\.nodeID).reduce(members) {
            $0.changing($1, endpoint: SimulatedNode.endpoint($1))
        }
    }

    /// The last founder is the witness, if there is one. At most five founders vote.
    var founders: RaftMembers {
        let nodes = (1...founderCount).map { RaftNodeID($0) }
        let (voters, learners) = (Array(nodes.prefix(5)), Array(nodes.dropFirst(5)))
        return withEndpoints(
            RaftMembers(
                RaftMembership(
                    voters: voters, learners: learners,
                    witnesses: base.hasWitness ? voters.suffix(1) : [])))
    }

    func rootConfiguration(
        of node: RaftNodeID, members: RaftMembers, seed: UInt64
    ) -> RaftDriver.Configuration {
        var core = RaftCoreConfiguration(
            nodeID: node, voters: members.membership.voters, electionTimeout: electionTimeout,
            heartbeatInterval: .nanoseconds(heartbeatInterval),
            inFlightMessagesMax: base.inFlightMessagesMax,
            entriesPerSendMax: base.entriesPerSendMax, commitNoticeDelay: base.commitNoticeDelay,
            seed: seed)
        core.thrift = base.thrift
        core.learners = members.membership.learners
        core.witnesses = members.membership.witnesses
        var driver = RaftDriver.Configuration(
            core: core, snapshotDistance: snapshotDistance,
            trailingEntryCount: base.trailingEntryCount)
        driver.members = members
        // A snapshot that was offered to a lost machine retains this much of the log.
        driver.offeredByteCountMax = 8192
        driver.tailByteCountMax = base.tailByteCountMax
        driver.applyByteCountMax = base.sendByteCountMax
        driver.readRetryInterval = core.heartbeatInterval
        return driver
    }
}

extension SplitMix64 {
    /// One of the choices, of which there is at least one.
    mutating func pick<Value>(_ choices: [Value]) -> Value {
        choices[Int(next(below: UInt64(choices.count)))]
    }
}
