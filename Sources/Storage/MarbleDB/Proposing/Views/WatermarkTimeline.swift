package import MarbleRaft

/// The lowest watermark of a view's streams, for each entry of a refresh.
package struct WatermarkTimeline: Sendable {
    /// The watermark that a stream has after an entry.
    package typealias Advance = (index: RaftIndex, time: CommitTime)

    /// Before the first entry.
    package let start: CommitTime
    /// Those of the streams after the last entry.
    package private(set) var watermarks: [CommitTime]
    /// Both members ascend.
    private var advances: [Advance] = []

    /// - Parameters:
    ///   - floor: no time is earlier, because the view has already reached it.
    ///   - watermarks: those of the streams before the first entry.
    ///   - streams: the advances of each.
    package init(floor: CommitTime, watermarks: [CommitTime], streams: [[Advance]]) {
        precondition(watermarks.count == streams.count, "each stream has its advances")
        (start, self.watermarks) = (floor, watermarks)
        let all = streams.enumerated().flatMap { number, own in own.map { (number, $0) } }
        if let lowest = watermarks.min(), lowest > floor { advances.append((0, lowest)) }
        for (number, advance) in streams.count == 1
            ? all : all.sorted(by: { $0.1.index < $1.1.index })
        {
            self.watermarks[number] = max(self.watermarks[number], advance.time)
            if let lowest = self.watermarks.min(), lowest > end {
                advances.append((advance.index, lowest))
            }
        }
    }

    /// After the last entry.
    package var end: CommitTime { advances.last?.time ?? start }

    /// The watermark that precedes an entry.
    package func time(before index: RaftIndex) -> CommitTime {
        var (low, high) = (0, advances.count)
        while low < high {
            let middle = (low + high) / 2
            if advances[middle].index < index { low = middle + 1 } else { high = middle }
        }
        return low == 0 ? start : advances[low - 1].time
    }
}
