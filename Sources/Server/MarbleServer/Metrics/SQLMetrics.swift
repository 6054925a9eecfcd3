internal import CoreMetrics
internal import MarbleSQLService

/// Counts and times the SQL statements that have ended.
struct SQLMetrics: Sendable {
    private let counters: [RunningStatements.Outcome: Counter]
    private let durations: CoreMetrics.Timer

    init(factory: any MetricsFactory) {
        counters = RunningStatements.Outcome.allCases.reduce(into: [:]) { counters, outcome in
            counters[outcome] = Counter(
                label: "sql_statements", dimensions: [("outcome", outcome.rawValue)],
                factory: factory)
        }
        durations = CoreMetrics.Timer(label: "sql_statement_duration", factory: factory)
    }

    func record(_ outcome: RunningStatements.Outcome, _ duration: Duration) {
        counters[outcome]?.increment()
        durations.recordNanoseconds(Int64(duration / .nanoseconds(1)))
    }
}
