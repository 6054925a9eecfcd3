/// Tracks the event time up to which a source has read every partition. It does no I/O, and times are microseconds since 1970.
///
/// A partition with a backlog has reached the highest time of its own messages. A partition that the broker has reported as read to its
/// end has reached the highest time of any message that was read before the broker was asked.
struct PartitionTimes {
    private var reached: [Int64?]
    /// When messages were read, and the highest event time by then. The oldest entry precedes the current survey, if any does.
    private var readings: [(at: Int64, highest: Int64?)] = []
    /// When the source last found that it had read all messages.
    private var completeTime: Int64?

    init(partitionCount: Int) { reached = Array(repeating: nil, count: partitionCount) }

    /// - Parameter highest: by partition, the highest event time of some messages.
    mutating func add(_ highest: [Int: Int64], at now: Int64) {
        for (partition, time) in highest {
            reached[partition] = max(reached[partition] ?? time, time)
        }
        readings.append(
            (now, (Array(highest.values) + [readings.last?.highest].compactMap(\.self)).max()))
        completeTime = nil
    }

    /// - Parameter offsets: the first ones that have not been read.
    mutating func note(offsets: [Int64], _ survey: TopicMonitor.Survey) {
        let asked = survey.time * 1000
        readings.removeFirst(readings.lastIndex { $0.at <= asked } ?? 0)
        let areRead = zip(offsets, survey.ends).map { $0 >= $1 }
        if let first = readings.first, first.at <= asked, let time = first.highest {
            for partition in areRead.indices where areRead[partition] {
                reached[partition] = max(reached[partition] ?? time, time)
            }
        }
        if !areRead.contains(false), readings.last?.at ?? .min <= asked { completeTime = asked }
    }

    /// The time is nil while a partition may have messages of any time.
    var bound: (time: Int64?, detail: String) {
        guard let slowest = reached.indices.min(by: { reached[$0] ?? .min < reached[$1] ?? .min })
        else { return (nil, "") }
        guard let completeTime else { return (reached[slowest], "partition \(slowest)") }
        return (max(completeTime, reached[slowest] ?? completeTime), "last seen caught up")
    }
}
