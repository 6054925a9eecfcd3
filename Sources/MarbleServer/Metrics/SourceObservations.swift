internal import MarbleIngest
internal import MarbleMetrics

/// The metrics of the sources that `marble ingest` follows.
package enum SourceObservations {
    /// A source with more lag is far behind. The alert `MarbleSourceLagging` has the same limit.
    package static let lagSecondsMax: Double = 60

    private static let observedCountMax: Int = 100

    /// - Parameter reports: by name.
    static func of(_ reports: [SourceReport]) -> [MetricObservation] {
        var observations: [MetricObservation] = []
        for state in SourceState.allCases {
            observations.add(
                "sources", reports.count { $0.state == state }, by: ("state", state.rawValue))
        }
        let urgent: [SourceReport] = reports.sorted { urgency(of: $0) > urgency(of: $1) }
        return observations + urgent.prefix(observedCountMax).flatMap(series)
    }

    private static func urgency(of report: SourceReport) -> Int {
        switch report.state {
        case .failed, .silent, .retrying, .degraded, .rejecting: 2
        case .stopped: 1
        case .copying, .following:
            !report.problems.listed.isEmpty || report.status.lagSeconds ?? 0 > lagSecondsMax ? 1 : 0
        }
    }

    private static func series(of report: SourceReport) -> [MetricObservation] {
        let status: SourceStatus = report.status
        let label: (String, String) = ("source", report.name)
        var series: [MetricObservation] = [
            ("source_rows", status.rows), ("source_rejected_rows", status.rejectedRows),
        ].map { MetricObservation($0, Double($1), dimensions: [label], isCounter: true) }
        series.add("source_state", 1, by: label, ("state", report.state.rawValue))
        series.add("source_backlog", status.backlog, by: label)
        for kind in SourceStatus.Problem.Kind.allCases {
            series.add(
                "source_problems", report.problems.count(of: kind), by: label,
                ("kind", kind.rawValue))
        }
        if let lag: Double = status.lagSeconds {
            series.append(MetricObservation("source_lag_seconds", lag, dimensions: [label]))
        }
        return series
    }
}
