internal import MarbleEnvironment
internal import MarbleRaft

/// Which faults a run has, and how many, drawn from its seed. Runs differ in what goes wrong rather than
/// all having a little of everything, so that rare combinations come up ("swarm testing", Groce and others,
/// ISSTA 2012).
struct FaultProfile {
    var delayMin: VirtualNanoseconds
    var delayMax: VirtualNanoseconds
    var dropPerMille: UInt64
    var duplicatePerMille: UInt64
    /// Messages that are held up for longer than an election takes.
    var strayPerMille: UInt64
    /// Messages of which only a beginning arrives, as the connection breaks.
    var cutPerMille: UInt64
    /// Parts of snapshots that arrive with a flipped bit.
    var damagePerMille: UInt64
    var diskDelayMax: VirtualNanoseconds
    var applyDelayMax: VirtualNanoseconds
    /// Node clocks run up to this much faster than virtual time.
    var clockSkewPerMilleMax: UInt64
    var faultIntervalMax: VirtualNanoseconds
    /// How often a leader crashes or is cut off just when it was elected, and just when it has committed.
    var troubleAtElectionPerMille: UInt64
    var troubleAtCommitPerMille: UInt64
    /// How frequent each kind of fault is, relative to the others.
    var weights: [(kind: FaultKind, weight: UInt64)]
    var weightSum: UInt64

    // The shape of the cluster's configuration.
    var snapshotDistance: UInt64
    /// The bytes after which a node that applies nothing makes a snapshot.
    var quietSnapshotByteDistance: UInt64
    var trailingEntryCount: UInt64
    var entriesPerSendMax: Int
    var commitNoticeDelay: Duration
    var inFlightMessagesMax: Int
    var sendByteCountMax: Int
    var tailByteCountMax: Int
    var unpersistedByteCountMax: Int
    var segmentByteCount: Int
    var payloadByteCountMax: UInt64
    var preVote: Bool
    var checkQuorum: Bool
    var leaseReads: Bool
    /// Whether one node is a witness, where there are three or more.
    var hasWitness: Bool
    /// Whether a majority of the founders begins without the others.
    var isNewCluster: Bool

    /// After so many changed rows tables are sealed; nil for a run without a database.
    var sealedRowCount: Int?

    /// Whether nodes keep their state on their disks by themselves; never beside a database.
    var isStateDurable: Bool

    // Clients.
    var clientCount: Int
    var thinkTimeMax: VirtualNanoseconds
    var readPerMille: UInt64

    /// - Parameter hasDatabase: whether there must be a database; else there is one in some runs.
    init(random: inout SplitMix64, hasDatabase: Bool = false) {
        func pick<Value>(_ choices: [Value]) -> Value {
            choices[Int(random.next(below: UInt64(choices.count)))]
        }
        delayMin = pick([.microseconds(50), .microseconds(500), .milliseconds(1)])
        delayMax = delayMin + pick([.milliseconds(1), .milliseconds(5), .milliseconds(40)])
        dropPerMille = pick([0, 0, 5, 50, 150])
        duplicatePerMille = pick([0, 10, 100])
        strayPerMille = pick([0, 0, 5, 30])
        diskDelayMax = pick([.microseconds(100), .milliseconds(2), .milliseconds(15)])
        applyDelayMax = pick([.microseconds(50), .milliseconds(1), .milliseconds(20)])
        clockSkewPerMilleMax = pick([0, 1, 100])
        faultIntervalMax = pick([.milliseconds(150), .milliseconds(500), .milliseconds(1500)])
        troubleAtElectionPerMille = pick([0, 0, 200, 500])
        troubleAtCommitPerMille = pick([0, 0, 10, 100])
        weights = FaultKind.allCases.map { kind in
            let isAbsent = kind != .healNetwork && random.chance(1, in: 4)
            return (kind, isAbsent ? 0 : kind.weight * (1 + random.next(below: 3)))
        }
        weightSum = weights.reduce(0) { $0 + $1.weight }
        snapshotDistance = pick([15, 40, 150, 10_000])
        trailingEntryCount = pick([0, 5, 20])
        entriesPerSendMax = pick([1, 2, 8, 4096])
        inFlightMessagesMax = pick([1, 4, 256])
        sendByteCountMax = pick([64, 1 << 20])
        tailByteCountMax = pick([0, 1500, 64 << 20])
        segmentByteCount = pick([4096, 4096, 16_384])
        payloadByteCountMax = pick([0, 32, 400])
        // A node that was removed and doesn't know it would depose leaders for ever.
        let changesMembers = weights.contains { $0.kind == .changeMembers && $0.weight > 0 }
        preVote = random.chance(3, in: 4) || changesMembers
        checkQuorum = random.chance(3, in: 4)
        leaseReads = preVote && checkQuorum && random.chance(1, in: 2)
        clientCount = Int(pick([2, 4, 6]))
        thinkTimeMax = pick([.milliseconds(2), .milliseconds(20), .milliseconds(80)])
        readPerMille = pick([50, 300, 600])
        commitNoticeDelay = pick([.zero, .milliseconds(1), .milliseconds(40)])
        unpersistedByteCountMax = pick([500, 5000, 64 << 20])
        let isRare = random.chance(7, in: 8) && !hasDatabase
        let count = pick([60, 200, 1000])
        sealedRowCount = isRare ? nil : count
        cutPerMille = pick([0, 0, 5, 50])
        damagePerMille = pick([0, 0, 50, 200])
        hasWitness = random.chance(1, in: 3)
        quietSnapshotByteDistance = pick([.max, .max, 1000, 1])
        isStateDurable = random.chance(1, in: 4) && sealedRowCount == nil
        isNewCluster = random.chance(1, in: 3)
    }

    /// Simulated clients are rarely fast enough for a server's limits, so a ninth of the runs is thrifty from the first proposal on.
    var thrift: RaftThrift.Limits? {
        guard clientCount == 6, payloadByteCountMax == 32 else { return nil }
        var limits: RaftThrift.Limits = RaftThrift.Limits()
        (limits.streakMin, limits.intervalMin) = (0, .milliseconds(40))
        return limits
    }
}

/// The faults, other than those of single messages.
enum FaultKind: CaseIterable {
    /// A node's process ends between two events.
    case crash
    case crashLeader
    /// A node's process ends within one of its next disk operations.
    case crashWithinDiskOperation
    /// The power fails for several nodes, or all, at once.
    case powerFailure
    /// The nodes fall into two parts that don't hear each other.
    case partition
    /// One node, often the leader, is cut off.
    case isolate
    /// Some links carry messages one way only.
    case oneWay
    case healNetwork
    /// A process stands still for a while, then goes on as if no time had passed.
    case pause
    /// A disk operation fails, and the node starts again; or one finds no space.
    case diskError
    /// A disk has no space for a while.
    case fullDisk
    /// A disk answers nothing for a while.
    case hangDisk
    case transferLeadership
    /// A node notices that a connection broke.
    case connectionBreak
    /// A node loses its whole disk, and may never vote again.
    case wipeDisk
    /// A node loses its log alone.
    case loseLog
    /// A node's disk is copied while it is stopped, or such a copy is put back.
    case oldCopy
    /// A disk changes a bit of the log, or of the newest snapshot.
    case flipBit
    /// Members are added, removed, promoted and demoted, several at once.
    case changeMembers

    var weight: UInt64 {
        switch self {
        case .crash: 6
        case .crashLeader: 6
        case .crashWithinDiskOperation: 8
        case .powerFailure: 4
        case .partition: 6
        case .isolate: 6
        case .oneWay: 5
        case .healNetwork: 14
        case .pause: 4
        case .diskError: 3
        case .fullDisk: 6
        case .hangDisk: 4
        case .transferLeadership: 4
        case .connectionBreak: 4
        case .wipeDisk: 1
        case .loseLog: 1
        case .oldCopy: 10
        case .flipBit: 6
        case .changeMembers: 14
        }
    }
}
