internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLSyntax

/// The options of a materialized view.
struct ViewOptions {
    var isIncremental: Bool = true
    var intervalMilliseconds: UInt32 = 1000
    var freezeAfter: Duration?
    /// True for `EMIT ON WINDOW CLOSE`.
    var isFinal: Bool = false
    /// Nil for a view that every node stores.
    var layout: ViewLayout.Request?
    /// The changes of the options that belong to its table.
    var ofTable: [SQLTableOption] = []

    private static let intervals: ClosedRange<Duration> =
        .milliseconds(20) ... .seconds(30 * 86_400)

    /// Sets the options that have a value, and resets the others.
    mutating func apply(_ options: [SQLTableOption]) throws(FlightError) {
        for option in options {
            let duration = option.value.flatMap { OptionQuantity.duration($0) }
            switch option.name {
            case "refresh":
                let mode = option.value?.lowercased() ?? "incremental"
                guard mode == "incremental" || mode == "full" else {
                    throw Self.refusal(option.name, option.value, "'incremental' or 'full'")
                }
                isIncremental = mode == "incremental"
            case "refresh_interval":
                guard let interval = option.value == nil ? .seconds(1) : duration,
                    Self.intervals.contains(interval)
                else {
                    throw Self.refusal(
                        option.name, option.value, "an interval from '20 milliseconds' to '30 days'"
                    )
                }
                intervalMilliseconds = UInt32((interval / .milliseconds(1)).rounded())
            case "freeze_after":
                guard option.value == nil || duration != nil else {
                    throw Self.refusal(option.name, option.value, "an interval such as '7 days'")
                }
                freezeAfter = duration
            default: ofTable.append(option)
            }
        }
        guard isIncremental || !isFinal else {
            throw Self.refusal(
                "refresh", "full", "'incremental', which EMIT ON WINDOW CLOSE requires")
        }
        guard isIncremental || freezeAfter == nil else {
            throw Self.refusal("refresh", "full", "'incremental', which freeze_after requires")
        }
    }

    private static func refusal(_ name: String, _ value: String?, _ expected: String) -> FlightError
    {
        FlightError(
            .invalidArgument,
            "the option \(name) is \(String((value ?? "").prefix(64)).sqlText); specify \(expected)"
        )
    }
}
