/// What one refresh of a rollup does about its frozen buckets (`docs/internals/views.md`).
package struct RollupWork: Sendable {
    /// No later refresh changes the buckets that were frozen at this time.
    package let frozenTime: CommitTime
    /// The stages lose the groups that were frozen at this time; nil if they keep all.
    package let pruningTime: CommitTime?
    package let recomputation: BucketRecomputation?
    /// The current retention removes the source's rows with an earlier time.
    package let cutoff: CommitTime?
    /// The same for any retention that the rollup has seen in effect.
    package let formerCutoff: CommitTime?

    /// A stage keeps a frozen group this long, because a leader with a slower clock would find its bucket open.
    private static let pruningDelay: Duration = .seconds(3600)
    private static let pruningInterval: Duration = .seconds(600)

    /// The work of a view that follows watermarks, which prunes its stages as its windows close.
    package init(
        recomputing recomputation: BucketRecomputation, closedAt watermark: CommitTime,
        cutoff: CommitTime?, after next: ViewProgress.Position
    ) {
        (frozenTime, pruningTime, self.recomputation, self.cutoff) = (
            watermark, nil, recomputation, cutoff
        )
        formerCutoff = next.rollup?.cutoffMicroseconds.map(CommitTime.init(microseconds:))
    }

    /// Plans the work, and records its effects in the refresh's position.
    ///
    /// - Parameters:
    ///   - watermark: after the refresh, the rollup lacks no earlier write.
    ///   - origin: that of an incremental refresh; nil for a build.
    package init(
        advancing next: inout ViewProgress.Position, watermark: CommitTime, origin: CommitTime?,
        cutoff: CommitTime?, recomputation: BucketRecomputation?
    ) {
        var progress = next.rollup ?? RollupProgress()
        let settled = min(origin ?? watermark, watermark).rewound(by: Self.pruningDelay)
        let isDue =
            progress.prunedMicroseconds ?? .min
            <= settled.rewound(by: Self.pruningInterval).microseconds
        pruningTime = isDue || origin == nil || recomputation != nil ? settled : nil
        frozenTime = max(watermark, CommitTime(microseconds: next.frozenMicroseconds ?? .min))
        formerCutoff = progress.cutoffMicroseconds.map(CommitTime.init(microseconds:))
        (self.cutoff, self.recomputation) = (cutoff, recomputation)
        guard pruningTime != nil else { return }
        progress.prunedMicroseconds = settled.microseconds
        next.rollup = progress
        // The origin of an upstream refresh can be far too early, and must not reopen these buckets.
        let floor = recomputation == nil ? settled : frozenTime
        next.frozenMicroseconds = next.frozenMicroseconds.map { max($0, floor.microseconds) }
    }
}
