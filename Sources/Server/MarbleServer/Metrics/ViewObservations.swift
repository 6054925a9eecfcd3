internal import MarbleDB
internal import MarbleEngine
internal import MarbleMetrics

/// The metrics of materialized views.
package enum ViewObservations {
    private static let observedCountMax: Int = 100
    /// For so long, rows may arrive without advancing a view's watermark. The alert `MarbleWatermarkStalled` has the same limit.
    package static let stallSecondsMax: Double = 300

    /// Whether a view's lag is far beyond its interval. The alert `MarbleViewLagging` has the same limit.
    ///
    /// - Parameter intervalSeconds: includes the intervals of the upstream views.
    package static func isOverdue(lagSeconds: Double, intervalSeconds: Double) -> Bool {
        lagSeconds > 2 * intervalSeconds + 60
    }

    /// - Parameter statuses: by name, with a published view before its replacement, which gets no series.
    static func of(_ statuses: [ViewStatus]) -> [MetricObservation] {
        var names: Set<String> = []
        let views: [ViewStatus] = statuses.filter { names.insert($0.view.name).inserted }
        var observations: [MetricObservation] = []
        for state in ViewStatus.State.allCases {
            observations.add(
                "views", views.count { $0.state == state }, by: ("state", state.rawValue))
        }
        // Ordering by the lag itself would select other views in each scrape.
        return observations
            + views.sorted { $0.urgency > $1.urgency }.prefix(observedCountMax).flatMap(series)
    }

    static func of(shardCounts counts: (parts: Int, fallbacks: Int, turns: Int))
        -> [MetricObservation]
    {
        [
            MetricObservation("view_shard_refreshes", Double(counts.parts), isCounter: true),
            MetricObservation("view_shard_fallbacks", Double(counts.fallbacks), isCounter: true),
            MetricObservation("view_shard_turns", Double(counts.turns), isCounter: true),
        ]
    }

    private static func series(of status: ViewStatus) -> [MetricObservation] {
        let position: ViewProgress.Position = status.progress.position
        let labels: [(String, String)] = [("view", status.view.name)]
        let gauges: [(String, Double)] =
            [
                ("view_position", Double(position.baseIndex)),
                ("view_lag_seconds", status.lagSeconds),
                ("view_refresh_interval_seconds", status.intervalSeconds),
                ("view_upstream_interval_seconds", status.upstreamIntervalSeconds),
                ("view_failed", status.state == .failed ? 1 : 0),
                ("view_upstream_failed", status.hasFailedUpstream ? 1 : 0),
                ("view_paused", status.state == .paused ? 1 : 0),
                ("view_upstream_paused", status.hasPausedUpstream ? 1 : 0),
                ("view_expiry_overdue_seconds", status.expiryOverdueSeconds),
                ("view_retention_conflict", status.conflictsWithRetention ? 1 : 0),
                ("view_late_rows", status.lateRows == nil ? 0 : 1),
                ("view_rows_examined", Double(status.examinedRowCount)),
            ]
            + (status.streams.map {
                [
                    ("view_watermark_stall_seconds", $0.stall / .seconds(1)),
                    ("view_rows_ahead", status.hasRowsAhead ? 1 : 0),
                ]
            } ?? [])
        let counters: [(String, UInt64)] = [
            ("view_refreshes", position.refreshCount), ("view_builds", position.buildCount),
            ("view_ignored_changes", position.ignoredChangeCount),
        ]
        return gauges.map { MetricObservation($0, $1, dimensions: labels) }
            + counters.map {
                MetricObservation($0, Double($1), dimensions: labels, isCounter: true)
            }
    }
}

extension ViewStatus {
    var lagSeconds: Double { (lag ?? .zero) / .seconds(1) }
    var intervalSeconds: Double { view.interval / .seconds(1) }
    var upstreamIntervalSeconds: Double { upstreamInterval / .seconds(1) }
    var expiryOverdueSeconds: Double { expiryOverdueTime / .seconds(1) }

    var lateRows: RollupProgress.LateRows? { progress.position.rollup?.lateRows(at: .now) }

    /// Whether a stream has had a row from too far in the future in the last day.
    var hasRowsAhead: Bool {
        streams?.aheadAt.map { $0 > CommitTime.now.rewound(by: .seconds(86_400)) } == true
    }

    /// Of a long or failed refresh, otherwise of the last one.
    var examinedRowCount: UInt64 {
        progress.report?.examinedRowCount ?? progress.position.examinedRowCount
    }

    var isOverdue: Bool {
        ViewObservations.isOverdue(
            lagSeconds: lagSeconds, intervalSeconds: intervalSeconds + upstreamIntervalSeconds)
    }

    fileprivate var urgency: Int {
        if state == .failed { return 3 }
        if state == .paused { return 2 }
        if hasFailedUpstream || conflictsWithRetention || expiryOverdueSeconds > 0 { return 1 }
        if hasRowsAhead || streams?.stall ?? .zero > .seconds(ViewObservations.stallSecondsMax) {
            return 1
        }
        return isOverdue || hasPausedUpstream || lateRows != nil ? 1 : 0
    }
}
