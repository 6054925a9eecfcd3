import MarbleArrow
import MarbleRaft

/// Determines the time at which a rollup judges whether a change is late, where that isn't the change's commit time.
///
/// The clock never goes back. A bucket that has ignored an insertion would otherwise accept the deletion of that row.
package struct FreezeClock: Sendable {
    /// Those of the rollup's source; empty if that is a table.
    let origins: ChangeOrigins
    /// No further change gets an earlier time.
    package private(set) var time: CommitTime

    /// Set if each change is judged by the watermark that precedes it.
    let timeline: WatermarkTimeline?

    init(origins: ChangeOrigins, time: CommitTime) {
        (self.origins, self.time, timeline) = (origins, time, nil)
    }

    package init(_ timeline: WatermarkTimeline) {
        (origins, time, self.timeline) = (ChangeOrigins(), timeline.start, timeline)
    }

    /// The time of the source's next change.
    mutating func advance(toChangeAt index: RaftIndex, committed: CommitTime) -> CommitTime {
        time =
            timeline?.time(before: index)
            ?? max(time, min(committed, origins.time(from: index) ?? committed))
        return time
    }

    /// The next rows of the source's journal, with their times replaced.
    mutating func retiming(_ stored: ArrowRecordBatch) throws(ArrowError) -> ArrowRecordBatch {
        var columns: [ArrowArray] = stored.columns
        var times: [Int64] = []
        times.reserveCapacity(stored.rowCount)
        var previous: RaftIndex?
        for row in 0..<stored.rowCount {
            let index: RaftIndex = columns[JournalColumns.index].uint64(at: row)
            if index != previous {
                let committed: Int64 = columns[JournalColumns.time].int64(at: row)
                _ = advance(toChangeAt: index, committed: CommitTime(microseconds: committed))
                previous = index
            }
            times.append(time.microseconds)
        }
        let values: ArrowBuffer = times.withUnsafeBytes { ArrowBuffer(copying: $0) }
        columns[JournalColumns.time] = try ArrowArray(
            type: JournalColumns.timeType, length: times.count, validity: nil, buffers: [values])
        return try ArrowRecordBatch(schema: stored.schema, columns: columns)
    }
}

extension SharedCatalog {
    /// The time, by the clock or the watermark, at which the buckets that a rollup's build keeps were frozen.
    package func frozenTime(
        of view: MaterializedView, at position: ViewProgress.Position, now: CommitTime
    ) -> CommitTime {
        if let windows = position.windows {
            return CommitTime(microseconds: windows.closedMicroseconds).rewound(
                by: .zero - view.watermarkDelay)
        }
        let frozen = CommitTime(microseconds: position.frozenMicroseconds ?? 0)
        return position.index > 0 ? max(watermark(of: view) ?? now, frozen) : now
    }

    /// The clock for a view's next refresh; nil if commit times apply. Call it after taking the refresh's snapshot.
    ///
    /// - Parameter overtaken: the buckets that were frozen at this time may have lost rows that the view still lacks.
    package func freezeClock(
        of view: MaterializedView, at position: ViewProgress.Position, overtaken: CommitTime?
    ) -> FreezeClock? {
        guard let freeze = view.freeze, !view.followsWatermarks else { return nil }
        guard let source = views.sourceViews(of: view).first else {
            // A table's journal keeps the changes of expired rows, which is all that sums and counts need.
            guard let overtaken, freeze.isAdditive != true else { return nil }
            return FreezeClock(origins: ChangeOrigins(), time: overtaken)
        }
        // An earlier release has judged changes by their commit times, which precede its last snapshot.
        let reached: CommitTime = CommitTime(
            microseconds: position.frozenMicroseconds ?? position.microseconds)
        return FreezeClock(
            origins: progress(of: source)?.origins ?? ChangeOrigins(),
            time: max(reached, overtaken ?? reached))
    }
}
