internal import MarbleRaft

/// Notices a disk that is far slower than its peers': entries take much longer to become durable here than to be committed.
///
/// If all disks are slow, or the quorum needs this one, commits are slow too, and it finds nothing.
struct SlowDiskDetector: Sendable {
    /// A write that takes less time is never slow.
    let limit: Duration
    /// The write that is being timed. Indexes can't identify it, because a snapshot or a truncation moves them without a write.
    private var persisting: (write: UInt64, wait: Duration)?
    private var commits: CommitTimer = CommitTimer()
    private var startedWrite: UInt64 = 0
    /// The consecutive slow writes.
    private var slowCount: Int = 0
    private var idleTime: Duration = .zero

    private static let slowCountMin: Int = 6
    private static let ratioMin: Int = 8
    /// A backlog excuses the time that it takes at this rate.
    private static let bytesPerMillisecond: Int = 2000

    init(limit: Duration) { self.limit = limit }

    var isSlow: Bool { slowCount >= Self.slowCountMin }

    /// Whether samples should be frequent.
    var isSuspicious: Bool { slowCount > 0 }

    mutating func observe(_ sample: StallDetector.Sample, after elapsed: Duration) {
        commits.observe(sample, after: elapsed)
        // A write that began and ended between two samples was fast.
        if sample.completedWrite > startedWrite { (slowCount, persisting) = (0, nil) }
        startedWrite = sample.startedWrite
        if let probe = persisting, !sample.isSpaceLow {
            persisting?.wait += elapsed
            guard sample.completedWrite >= probe.write else { return }
            commits.writeCompleted()
            let isSlow: Bool = probe.wait >= max(limit, commits.longestWait * Self.ratioMin)
            (slowCount, idleTime) = (isSlow ? slowCount + 1 : 0, .zero)
        }
        if !sample.isInstalling { idleTime += elapsed }
        // Without writes, nothing would show that the disk has recovered.
        if idleTime > limit * 20 { slowCount = 0 }
        if slowCount % Self.slowCountMin == 0 { commits.resetLongestWait() }
        let excused: Duration = .milliseconds(
            sample.unpersistedByteCount / Self.bytesPerMillisecond)
        // A vote alone has no commit to be compared with.
        let isWritingEntries: Bool =
            sample.persistedIndex < sample.lastIndex && sample.completedWrite < startedWrite
        persisting = isWritingEntries ? (startedWrite, .zero - excused) : nil
    }
}
