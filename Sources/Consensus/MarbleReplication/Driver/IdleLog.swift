internal import MarbleRaft

/// Decides when a node discards the log of a burst of writes that has ended.
///
/// While writes continue, the entries before a snapshot are kept for members that lag. Afterward they only occupy the disk.
struct IdleLog {
    /// A node is idle if it has applied at most `byteCountMax` in so many steps. Expiry and a trickle of writes don't count.
    static let stepCount: Int = 20
    private static let byteCountMax: UInt64 = 1 << 20
    /// For how many steps a release is pursued: members, shards and the copying of live entries all take their time.
    private static let releaseStepCount: Int = 60

    /// The entries through this one needn't be kept for members that don't respond.
    private(set) var releasedIndex: RaftIndex = 0
    private var releasedByteCount: UInt64 = 0
    private var quiet: (byteCount: UInt64, stepCount: Int) = (0, 0)
    private var stepsLeft: Int = 0

    var isReleasing: Bool { stepsLeft > 0 }

    /// Releases entries although the node isn't idle.
    mutating func release(through index: RaftIndex) { releasedIndex = max(releasedIndex, index) }

    /// Called once a second.
    ///
    /// - Parameters:
    ///   - appliedByteCount: the sum since the node started.
    ///   - burstByteCount: a smaller burst isn't worth a snapshot.
    mutating func step(appliedIndex: RaftIndex, appliedByteCount: UInt64, burstByteCount: UInt64) {
        stepsLeft = max(stepsLeft - 1, 0)
        guard appliedByteCount - quiet.byteCount <= Self.byteCountMax else {
            return quiet = (appliedByteCount, 0)
        }
        quiet.stepCount += 1
        guard quiet.stepCount >= Self.stepCount else { return }
        quiet = (appliedByteCount, 0)
        guard appliedByteCount - releasedByteCount >= burstByteCount else { return }
        (releasedIndex, releasedByteCount) = (appliedIndex, appliedByteCount)
        stepsLeft = Self.releaseStepCount
    }
}
