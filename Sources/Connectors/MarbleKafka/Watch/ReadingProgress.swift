/// Tracks how far in time a source has read, and what holds it back. It does no I/O, and times are milliseconds since 1970.
struct ReadingProgress {
    /// A partition whose later messages wait for a producer's open transaction.
    struct Blockage: Equatable {
        var partition: Int
        var offset: Int64
        var since: Int64
    }

    /// See `TopicNotes.completeTime`.
    private(set) var completeTime: Int64
    private var hasCaughtUp: Bool = false
    private var goal: TopicMonitor.Survey?
    private var blockages: [Blockage] = []

    /// A source that keeps up can't date its progress more exactly.
    private static let resolution: Int64 = 10_000

    init(completeTime: Int64) { self.completeTime = completeTime }

    var oldestBlockage: Blockage? { blockages.min { $0.since < $1.since } }

    /// - Parameter offsets: the first ones that the source has not committed.
    mutating func note(
        offsets: [Int64], _ survey: TopicMonitor.Survey, highWatermarks: [Int64], at now: Int64
    ) {
        let goal = goal ?? survey
        let isReached = zip(offsets, goal.ends).allSatisfy { $0 >= $1 }
        if isReached { (completeTime, hasCaughtUp) = (goal.time, true) }
        self.goal = isReached ? nil : goal
        let known = Dictionary(blockages.map { ($0.partition, $0) }) { $1 }
        blockages = zip(offsets, zip(survey.ends, highWatermarks)).enumerated().compactMap {
            let (partition, (offset, (end, highWatermark))) = ($0, $1)
            guard offset == end, end < highWatermark else { return nil }
            return known[partition].flatMap { $0.offset == end ? $0 : nil }
                ?? Blockage(partition: partition, offset: end, since: now)
        }
    }

    /// Whether a tombstone that the source has not read can have been removed.
    ///
    /// Compaction removes a key's values before the tombstone's time begins. That time thus begins after `completeTime`, whether
    /// the source has read the value before or since.
    func mayHaveMissed(tombstonesKeptFor milliseconds: Int64, at now: Int64) -> Bool {
        now &- completeTime > max(milliseconds, hasCaughtUp ? Self.resolution : 0)
    }
}
