internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// The cluster, the workload and the faults of a run with shards, drawn from its seed.
struct ShardProfile {
    static let electionTimeout: Duration = .milliseconds(150)
    static let heartbeatInterval: VirtualNanoseconds = .milliseconds(30)
    /// The most machines in a run, including those that join.
    static let machineCountMax = 7

    /// The network, the disks and the limits of replication.
    let base: FaultProfile
    let founderCount: Int
    let shardCount: Int
    let snapshotDistance: UInt64
    /// Tables are sealed after this many changed rows; nil if they stay in memory.
    let sealedRowCount: Int?
    let clientCount: Int
    let thinkTimeMax: VirtualNanoseconds
    /// How often a commit request is delayed past the grace period.
    let lateCommitPerMille: UInt64
    /// Whether slow streams ask the root's leader to hold their pieces.
    let holdsPieces: Bool
    /// How often a node fails immediately after a step of the commit protocol.
    let faultAtStepPerMille: UInt64
    /// The kinds of fault in this run; frequent kinds are repeated.
    let faults: [ShardFaults.Kind]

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
            + ShardFaults.Kind.allCases.flatMap {
                repeatElement($0, count: random.pick([0, 1, 2]))
            }
    }

    /// The last founder is the witness, if there is one.
    var founders: RaftMembers {
        let voters = (1...founderCount).map { RaftNodeID($0) }
        return RaftMembers(
            RaftMembership(voters: voters, witnesses: base.hasWitness ? voters.suffix(1) : []))
    }

    func rootConfiguration(
        of node: RaftNodeID, members: RaftMembers, seed: UInt64
    ) -> RaftDriver.Configuration {
        var core = RaftCoreConfiguration(
            nodeID: node, voters: members.membership.voters, electionTimeout: Self.electionTimeout,
            heartbeatInterval: .nanoseconds(Self.heartbeatInterval),
            inFlightMessagesMax: base.inFlightMessagesMax,
            entriesPerSendMax: base.entriesPerSendMax, commitNoticeDelay: base.commitNoticeDelay,
            seed: seed)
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
