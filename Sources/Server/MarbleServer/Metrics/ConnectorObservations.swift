internal import MarbleConnector
internal import MarbleMetrics

/// The metrics of sources and sinks.
package enum ConnectorObservations {
    /// The values of one source or sink. The names lack the role's prefix.
    private struct Subject {
        let name: String
        let state: SourceState
        let problemCounts: [(kind: String, count: Int)]
        let lagSeconds: Double?
        let counters: KeyValuePairs<String, UInt64?>
        let gauges: KeyValuePairs<String, UInt64?>

        var urgency: Int {
            switch state {
            case .failed, .silent, .retrying, .degraded, .rejecting: 2
            case .stopped, .paused, .dropping: 1
            case .copying, .following, .starting:
                problemCounts.contains { $0.count > 0 } || lagSeconds ?? 0 > lagSecondsMax ? 1 : 0
            }
        }
    }

    /// A source or sink with more lag is far behind. The alert `MarbleSourceLagging` has the same limit.
    package static let lagSecondsMax: Double = 60

    private static let observedCountMax: Int = 100

    /// - Parameter reports: by name.
    static func of(_ reports: [SourceReport]) -> [MetricObservation] {
        let subjects = reports.map { report in
            Subject(
                name: report.name, state: report.state,
                problemCounts: ConnectorStatus.Problem.Kind.allCases.map {
                    ($0.rawValue, report.problems.count(of: $0))
                },
                lagSeconds: report.status.lagSeconds,
                counters: [
                    "rows": report.status.rows, "rejected_rows": report.status.rejectedRows,
                ],
                gauges: ["backlog": report.status.backlog])
        }
        return of(subjects, .source)
    }

    /// - Parameter reports: by name.
    static func of(_ reports: [SinkReport]) -> [MetricObservation] {
        let subjects = reports.map { report in
            let kinds = report.problems.map(\.kind)
            return Subject(
                name: report.name, state: report.state,
                problemCounts: SinkReport.Problem.Kind.allCases.map {
                    ($0.rawValue, kinds.contains($0) ? 1 : 0)
                },
                lagSeconds: report.lagSeconds, counters: ["rows": report.command?.status.rows],
                gauges: [
                    "retained_bytes": report.retainedByteCount, "limit_bytes": report.byteCountMax,
                ])
        }
        return of(subjects, .sink)
    }

    private static func of(_ subjects: [Subject], _ role: ConnectorRole) -> [MetricObservation] {
        var observations: [MetricObservation] = []
        for state in SourceState.allCases where role == .source || state != .rejecting {
            observations.add(
                "\(role)s", subjects.count { $0.state == state }, by: ("state", state.rawValue))
        }
        let urgent = subjects.sorted { $0.urgency > $1.urgency }.prefix(observedCountMax)
        return observations + urgent.flatMap { series(of: $0, role) }
    }

    private static func series(of subject: Subject, _ role: ConnectorRole) -> [MetricObservation] {
        let label = (role.rawValue, subject.name)
        var series = subject.counters.compactMap { name, value in
            value.map {
                MetricObservation(
                    "\(role)_\(name)", Double($0), dimensions: [label], isCounter: true)
            }
        }
        series.add("\(role)_state", 1, by: label, ("state", subject.state.rawValue))
        for (name, value) in subject.gauges { series.add("\(role)_\(name)", value, by: label) }
        for (kind, count) in subject.problemCounts {
            series.add("\(role)_problems", count, by: label, ("kind", kind))
        }
        if let lag = subject.lagSeconds {
            series.append(MetricObservation("\(role)_lag_seconds", lag, dimensions: [label]))
        }
        return series
    }
}
