internal import MarbleEnvironment
internal import MarbleRaft

/// The bandwidth and the parallel paths of a run's links, drawn from its seed.
///
/// A simulated millisecond stands for ten real ones, and a payload byte for a thousand.
struct LinkProfile {
    /// The bytes per simulated second of the slowest path; nil for no limit.
    var bytesPerSecond: UInt64?
    /// `RaftCoreConfiguration.controlByteCountMax`.
    var controlByteCountMax: Int
    /// How often one of a link's two paths goes silent; nil for links with a single path.
    var outagePeriod: VirtualNanoseconds?
    /// What the nodes measure; nil as with peers of older releases.
    var estimate: RaftLinkEstimate?
    /// Whether the run has large entries instead of faults. It must not have a second election then.
    var isLoadOnly: Bool
    /// Whether an early leader is cut off together with one follower, from which a client then reads.
    var cutsOffPairs: Bool

    static let payloadScale: UInt64 = 1000
    /// 10 Mbit/s.
    private static let bytesPerSecondMin: UInt64 = 12_500_000
    /// 15 MiB.
    static let largePayloadByteCount: UInt64 = 15 << 10

    /// Draws the links, and removes the faults of a load-only run from `faults`.
    init(
        random: inout SplitMix64, configuration: SimulationConfiguration, faults: inout FaultProfile
    ) {
        func pick<Value>(_ choices: [Value]) -> Value {
            choices[Int(random.next(below: UInt64(choices.count)))]
        }
        let isPlain =
            configuration.plantedBug == nil && !configuration.hasDatabase
            && !configuration.readsStale
        isLoadOnly = configuration.isLoadOnly || configuration.plantedBug == .singleLane
        outagePeriod = pick([nil, .milliseconds(700), .milliseconds(1900)])
        let isMeasured = pick([false, true, true])
        if pick(Array(0..<16)) == 0, isPlain { isLoadOnly = true }
        if isLoadOnly {
            bytesPerSecond = Self.bytesPerSecondMin * pick([1, 1, 10])
            controlByteCountMax = configuration.plantedBug == .singleLane ? .max : 200
            faults.removeFaults(
                delay: pick([.microseconds(50), .milliseconds(4), .milliseconds(15)]))
        } else {
            bytesPerSecond = pick([nil, nil, Self.bytesPerSecondMin * 10])
            controlByteCountMax = pick([100, 1000, 128 << 10])
        }
        // Without check-quorum, a deposed leader lasts long enough to be asked.
        cutsOffPairs = !isLoadOnly && (pick(Array(0..<8)) == 0 || !faults.checkQuorum)
        guard isMeasured else { return }
        estimate = RaftLinkEstimate(
            roundTrip: .nanoseconds(faults.delayMin + faults.delayMax),
            bytesPerSecond: bytesPerSecond.map { Int($0 / Self.payloadScale) })
    }
}

extension FaultProfile {
    /// Leaves constant delays, healthy disks and the default settings.
    fileprivate mutating func removeFaults(delay: VirtualNanoseconds) {
        (delayMin, delayMax) = (delay, delay)
        (dropPerMille, duplicatePerMille, strayPerMille) = (0, 0, 0)
        (cutPerMille, damagePerMille, clockSkewPerMilleMax) = (0, 0, 1)
        (troubleAtElectionPerMille, troubleAtCommitPerMille) = (0, 0)
        (diskDelayMax, applyDelayMax) = (.milliseconds(1), .milliseconds(1))
        (preVote, checkQuorum, isNewCluster, sealedRowCount) = (true, true, false, nil)
        (snapshotDistance, quietSnapshotByteDistance) = (10_000, .max)
        (entriesPerSendMax, inFlightMessagesMax, sendByteCountMax) = (4096, 256, 1 << 10)
        (tailByteCountMax, unpersistedByteCountMax) = (64 << 20, 64 << 20)
        (segmentByteCount, payloadByteCountMax, thinkTimeMax) = (1 << 20, 32, .milliseconds(80))
    }
}
