package import MarbleArrow

/// What some rows contribute to a watermark.
package struct EventTimes: Sendable, Equatable {
    /// The highest time that isn't too far ahead; nil if there is none.
    package var highest: CommitTime?
    /// The number of the rows that are too far ahead.
    package var aheadCount: Int = 0

    package init(highest: CommitTime? = nil, aheadCount: Int = 0) {
        (self.highest, self.aheadCount) = (highest, aheadCount)
    }

    /// Includes the values of a column. Nulls, other types and times before the year 1 don't count.
    package mutating func add(_ column: ArrowArray, limit: CommitTime) {
        guard case .timestamp(let unit, _) = column.type else { return }
        let nanoseconds = Int128(unit.nanoseconds)
        let valueMax = Int64(clamping: Int128(limit.microseconds) * 1000 / nanoseconds)
        let (values, hasNulls) = (column.values, column.nullCount > 0)
        var best = Int64.min
        for row in 0..<column.length where !hasNulls || !column.isNull(row) {
            let value = values.load(Int64.self, at: column.offset + row)
            if value > valueMax { aheadCount += 1 } else { best = max(best, value) }
        }
        let microseconds = Int64(clamping: Int128(best) * nanoseconds / 1000)
        guard best > -.max, RollupProgress.times.contains(microseconds) else { return }
        add(EventTimes(highest: CommitTime(microseconds: microseconds)))
    }

    mutating func add(_ other: EventTimes) {
        highest = [highest, other.highest].compactMap(\.self).max()
        aheadCount += other.aheadCount
    }
}
