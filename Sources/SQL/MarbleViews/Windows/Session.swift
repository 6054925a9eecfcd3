/// Makes an aggregate group its rows by sessions: each group has the rows of a key that are at most a gap apart.
///
/// Its stage is ordered by the sessions' starts. The raw values of the coding keys are the stored format.
struct Session: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case time = "time"
        case gapMicroseconds = "gapMicroseconds"
        case start = "start"
        case end = "end"
    }

    /// A column of the input, without nulls and infinities.
    var time: Column
    var gapMicroseconds: Int64
    /// The state with the first time.
    var start: Column
    /// The state with the last time plus the gap.
    var end: Column

    var gap: String { "to_microseconds(\(gapMicroseconds))" }

    var states: [AggregateState] {
        [
            AggregateState(column: start, call: "min(\(time))", merge: .min),
            AggregateState(column: end, call: "max(\(time)) + \(gap)", merge: .max),
        ]
    }

    /// The number of a row's period of one gap. Rows with the same number are always in one session.
    var cell: String {
        "(epoch_us(\(time)) - CAST(epoch_us(\(time)) < 0 AS BIGINT) * \(gapMicroseconds - 1)) // \(gapMicroseconds)"
    }

    /// The input rows of some sessions.
    func lookup(inputOf node: Node, in plan: ViewPlan) -> Lookup {
        var lookup = Lookup(inputOf: node, in: plan)
        lookup.bounds = Bounds(column: time, low: start, high: end)
        return lookup
    }
}
