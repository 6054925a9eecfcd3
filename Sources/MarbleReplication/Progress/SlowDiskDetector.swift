internal import MarbleRaft

/// Notices a disk that is far slower than its peers': entries take much longer to become durable here than to be committed.
///
/// If all disks are slow, or the quorum needs this one, commits are slow too, and it finds nothing.
struct SlowDiskDetector: Sendable {
    /// An entry that is being timed.
    private struct Probe {
        var index: RaftIndex
        var wait: Duration
    }

    /// A write that takes less time is never slow.
    let limit: Duration
    private var persisting: Probe?
    private var committing: Probe?
    private var persistedIndex: RaftIndex = 0
    /// The consecutive slow writes, and the longest wait for a commit among them.
    private var slowCount: Int = 0
    private var commitWait: Duration = .zero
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
        if let probe = committing, sample.commitIndex < min(probe.index, sample.lastIndex) {
            committing?.wait += elapsed
            commitWait = max(commitWait, probe.wait + elapsed)
        } else {
            committing = Probe(index: sample.lastIndex, wait: .zero)
        }
        // A write that began and ended between two samples was fast.
        if persisting == nil, sample.persistedIndex > persistedIndex { slowCount = 0 }
        persistedIndex = sample.persistedIndex
        if let probe = persisting, !sample.isSpaceLow {
            persisting?.wait += elapsed
            guard sample.persistedIndex >= min(probe.index, sample.lastIndex) else { return }
            let isSlow: Bool = probe.wait >= max(limit, commitWait * Self.ratioMin)
            (slowCount, idleTime) = (isSlow ? slowCount + 1 : 0, .zero)
        }
        idleTime += elapsed
        // Without writes, nothing would show that the disk has recovered.
        if idleTime > limit * 20 { slowCount = 0 }
        if slowCount % Self.slowCountMin == 0 { commitWait = .zero }
        let excused: Duration = .milliseconds(
            sample.unpersistedByteCount / Self.bytesPerMillisecond)
        persisting =
            sample.persistedIndex < sample.lastIndex
            ? Probe(index: sample.lastIndex, wait: .zero - excused) : nil
    }
}
