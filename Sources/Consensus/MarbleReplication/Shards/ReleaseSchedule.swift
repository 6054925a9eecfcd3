internal import MarbleRaft

/// Decides when the root's leader raises the floors: to the shards' commit indexes of one grace period earlier.
///
/// Safety doesn't depend on the period. A slow write asks for its pieces to be held. If it comes too late regardless, it is parked
/// again, which adds load to a cluster that is already slow, so the period doubles whenever that happens, and shrinks again once it doesn't.
struct ReleaseSchedule {
    private let graceMin: Duration
    private var grace: Duration
    private var sample: (takenAt: RaftInstant, commitIndexes: [RaftIndex])?
    private var knownLateCount = 0
    private var punctualCount = 0

    private static let growthMax = 64
    private static let punctualCountToShrink = 8

    init(grace: Duration) {
        graceMin = grace
        self.grace = grace
    }

    /// Keeps the next floors below some entries.
    mutating func hold(_ links: [RaftLink]) {
        guard var held = sample?.commitIndexes else { return }
        for link in links where held.indices.contains(link.shard) && link.index > 0 {
            held[link.shard] = min(held[link.shard], link.index - 1)
        }
        sample?.commitIndexes = held
    }

    /// Returns the floors that are due, if any are.
    ///
    /// - Parameter lateCount: `ShardFloors.lateCount`.
    mutating func dueFloors(
        commitIndexes: @autoclosure () -> [RaftIndex], lateCount: Int, now: RaftInstant
    ) -> [RaftIndex]? {
        if lateCount > knownLateCount {
            (knownLateCount, punctualCount) = (lateCount, 0)
            grace = min(grace * 2, graceMin * Self.growthMax)
        }
        let previous = sample
        guard previous.map({ $0.takenAt.advanced(by: grace) <= now }) ?? true else { return nil }
        sample = (now, commitIndexes())
        punctualCount += 1
        if punctualCount % Self.punctualCountToShrink == 0 { grace = max(grace / 2, graceMin) }
        return previous?.commitIndexes
    }
}
