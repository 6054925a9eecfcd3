package import MarbleRaft

/// Decides from regular samples whether a node makes progress.
///
/// It counts the scheduled intervals between samples instead of reading a clock, so a process that was suspended or starved of CPU
/// doesn't blame its disk.
package struct StallDetector: Sendable {
    struct Sample: Sendable {
        /// Of the root.
        var lastIndex: RaftIndex = 0
        var commitIndex: RaftIndex = 0
        var persistedIndex: RaftIndex = 0
        var appliedIndex: RaftIndex = 0
        /// The root's last write to the log, and its last completed one.
        var startedWrite: UInt64 = 0
        var completedWrite: UInt64 = 0
        var isInstalling: Bool = false
        /// Of all groups: changes whenever the log completes a write.
        var persistedSequence: UInt64 = 0
        var isLogWaiting: Bool = false
        var unpersistedByteCount: Int = 0
        /// Whether a snapshot or a piece is in transit, which may take any time.
        var isReceiving: Bool = false
        var isLogUnreadable: Bool = false
        var isSpaceLow: Bool = false
        /// Whether the root stands still, because the leader's snapshot doesn't fit. The log may still have room.
        var isSnapshotOversized: Bool = false
        /// `DiskWatch.isWaiting()`.
        var isFileWaiting: Bool = false
        /// `DiskWatch.takeFailedWrite()`.
        var hasWriteFailed: Bool = false
    }

    /// Failed writes without a long pause between them. Successes prove nothing, because they may concern other files.
    private struct FailureSeries: Sendable {
        var count: Int = 1
        /// From the first failure to the last.
        var span: Duration = .zero
        var pause: Duration = .zero
    }

    package private(set) var stall: NodeCondition.Stall?
    /// `NodeCondition.diskWait`.
    package private(set) var diskWait: Duration = .zero

    /// How long the log may complete no write before the node should lead no group.
    private let limit: Duration
    /// The same before clients are turned away. One write can need several syncs, each of which can take seconds on a busy disk.
    private let hangLimit: Duration
    private var pace: SlowDiskDetector
    private var previous: Sample = Sample()
    private var logWait: Duration = .zero
    private var fileWait: Duration = .zero
    private var applyWait: Duration = .zero
    private var diskWaitAge: Duration = .zero
    private var failures: FailureSeries?
    /// How much longer the disk must keep up before it is trusted again.
    private var probation: Duration = .zero

    package init(electionTimeout: Duration) {
        limit = max(electionTimeout * 2, .seconds(3))
        hangLimit = max(limit, .seconds(8))
        pace = SlowDiskDetector(limit: max(electionTimeout / 2, .milliseconds(500)))
    }

    /// The time until the next sample.
    package var interval: Duration { pace.limit / (pace.isSuspicious ? 10 : 2) }

    /// Whether a disk operation is overdue right now.
    package var isHung: Bool {
        // An operation on a table file or snapshot can be much larger than a write to the log.
        logWait >= hangLimit || fileWait >= hangLimit * 2
    }

    /// Whether the log is idle or has recently completed a write. A group's write may then only be queued behind other groups'.
    var isLogProgressing: Bool { logWait < limit * 3 / 4 }

    /// Whether other nodes are better leaders. The log itself reports to the drivers when it has no room.
    ///
    /// A node without the root's snapshot knows only an old placement, so it would never carry out a move in a shard that it leads.
    var isImpaired: Bool {
        probation > .zero || previous.isSnapshotOversized
            || stall != nil && stall?.cause != .fullDisk
    }

    /// Samples a node's drivers, and tells them the result. To be called after each `interval`.
    package mutating func step(
        _ root: RaftDriver, isFileWaiting: Bool, hasWriteFailed: Bool = false, now: RaftInstant
    ) {
        var sample: Sample = Sample(root)
        sample.isFileWaiting = isFileWaiting
        // A sole node serves from memory and its log, because no other node could take over.
        sample.hasWriteFailed = hasWriteFailed && root.core.membership.members.count > 1
        observe(sample)
        root.setNodeStalled(by: self, now: now)
        for shard in root.shards { shard.setNodeStalled(by: self, now: now) }
    }

    mutating func observe(_ sample: Sample) {
        let elapsed: Duration = interval
        measure(sample, after: elapsed)
        countFailures(sample, after: elapsed)
        stall?.duration += elapsed
        let isLate: Bool = logWait >= limit || isHung || probation > .zero && fileWait >= limit
        // Long enough to notice that the next operation is late too.
        probation = isLate ? limit + pace.limit * 2 : max(probation - elapsed, .zero)
        if let cause = cause(in: sample) {
            stall = NodeCondition.Stall(cause, for: stall?.duration ?? .zero)
        } else if stall?.cause != .hungDisk || probation == .zero {
            stall = nil
        }
    }

    private mutating func measure(_ sample: Sample, after elapsed: Duration) {
        let isLogStuck: Bool =
            previous.isLogWaiting && sample.persistedSequence == previous.persistedSequence
        let isApplyStuck: Bool =
            previous.commitIndex > sample.appliedIndex
            && sample.appliedIndex == previous.appliedIndex
        logWait = isLogStuck && !sample.isSpaceLow ? logWait + elapsed : .zero
        fileWait = sample.isFileWaiting ? fileWait + elapsed : .zero
        applyWait = isApplyStuck && !sample.isReceiving ? applyWait + elapsed : .zero
        pace.observe(sample, after: elapsed)
        previous = sample
        diskWaitAge += elapsed
        if max(logWait, fileWait) >= diskWait || diskWaitAge > limit * 4 {
            (diskWait, diskWaitAge) = (max(logWait, fileWait), .zero)
        }
    }

    private mutating func countFailures(_ sample: Sample, after elapsed: Duration) {
        failures?.pause += elapsed
        if sample.hasWriteFailed {
            failures =
                failures.map { FailureSeries(count: $0.count + 1, span: $0.span + $0.pause) }
                ?? FailureSeries()
        } else if let pause = failures?.pause, pause >= limit * 5 {
            // Snapshots are retried after four election timeouts, and table files sooner.
            failures = nil
        }
    }

    private func cause(in sample: Sample) -> NodeCondition.Stall.Cause? {
        if isHung { return .hungDisk }
        if sample.isSpaceLow { return .fullDisk }
        if let failures, failures.count >= 3, failures.span >= hangLimit { return .unwritableDisk }
        if applyWait >= (sample.isLogUnreadable ? limit : limit * 10) { return .notApplying }
        return pace.isSlow ? .slowDisk : nil
    }
}

extension StallDetector.Sample {
    fileprivate init(_ root: RaftDriver) {
        self.init()
        (lastIndex, commitIndex) = (root.core.lastIndex, root.core.commitIndex)
        (persistedIndex, appliedIndex) = (root.core.persistedIndex, root.appliedIndex)
        (startedWrite, completedWrite) = (root.lastWriteSequence, root.persistedSequence)
        isInstalling = root.installing != nil
        isReceiving = isInstalling || root.isReceivingLinkedEntry
        isLogUnreadable = root.isLogUnreadable
        isSnapshotOversized = root.appliedIndex < root.oversizedSnapshotIndex
        isSpaceLow = isSnapshotOversized
        add(root)
        for shard in root.shards { add(shard) }
    }

    private mutating func add(_ driver: RaftDriver) {
        persistedSequence &+= driver.persistedSequence
        isSpaceLow = isSpaceLow || driver.isSpaceLow
        guard driver.persistedSequence < driver.lastWriteSequence else { return }
        isLogWaiting = true
        unpersistedByteCount += driver.tail.byteCount(after: driver.core.persistedIndex)
    }
}
