internal import MarbleRaft

/// Decides when a node with a full disk spends its `DiskReserve` on the snapshot that frees space.
///
/// The reserve is released only once a command has made space reclaimable. Released earlier, it would be lost to whatever
/// filled the disk.
struct SpaceRecovery {
    enum Step: Equatable {
        case releaseReserve
        case makeSnapshot
        case restoreReserve
    }

    /// The last entry that frees space.
    private var freeingIndex: RaftIndex = 0
    /// The steps since the release; `nil` while the reserve is held.
    private var releasedStepCount: Int?
    /// Whether the last snapshot failed for lack of space. The log may still have room then, because its segments are preallocated.
    private var lacksSnapshotSpace: Bool = false

    /// File jobs that failed for lack of space are retried once a second.
    private static let retryStepCount = 2

    var isActive: Bool { releasedStepCount != nil }

    mutating func noteFreeing(at index: RaftIndex) { freeingIndex = max(freeingIndex, index) }

    mutating func noteSnapshot(lackedSpace: Bool) { lacksSnapshotSpace = lackedSpace }

    /// What to do next. Called once a second.
    ///
    /// - Parameter isWritingFiles: the snapshot waits for that, because it would keep the input files of a compaction.
    mutating func step(
        isSpaceLow: Bool, isWritingFiles: Bool, lastIndex: RaftIndex, appliedIndex: RaftIndex,
        snapshotIndex: RaftIndex
    ) -> Step? {
        // Another leader may have overwritten the entry.
        freeingIndex = min(freeingIndex, lastIndex)
        let isPending = freeingIndex > snapshotIndex
        guard let count = releasedStepCount else {
            guard isSpaceLow || lacksSnapshotSpace, isPending else { return nil }
            releasedStepCount = 0
            return .releaseReserve
        }
        guard isPending else {
            releasedStepCount = nil
            return .restoreReserve
        }
        releasedStepCount = count + 1
        let isDue =
            count + 1 >= Self.retryStepCount && !isWritingFiles && appliedIndex >= freeingIndex
        return isDue ? .makeSnapshot : nil
    }
}
