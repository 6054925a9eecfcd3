import MarbleServer

/// Reports the materialized views that fail, are paused or far behind, ignore late rows, or interfere with retention.
struct ViewExamination {
    /// Of the data node that has applied the most entries.
    let metrics: NodeMetrics

    private static let subject: String = "views"
    /// A shorter delay of expiry usually ends with the view's next refresh.
    private static let expiryOverdueSecondsMax: Double = 60

    var findings: [Finding] {
        guard let count = metrics.total("views"), count > 0 else { return [] }
        let lags: [String: Double] = values("view_lag_seconds")
        let intervals: [String: Double] = values("view_refresh_interval_seconds")
        let upstreamIntervals: [String: Double] = values("view_upstream_interval_seconds")
        let upstreamFailures: [String: Double] = values("view_upstream_failed")
        let conflicts: [String: Double] = values("view_retention_conflict")
        let overdue: [String: Double] = values("view_expiry_overdue_seconds")
        let late = values("view_late_rows")
        let pauses = values("view_paused")
        let upstreamPauses = values("view_upstream_paused")
        let (stalls, ahead) = (values("view_watermark_stall_seconds"), values("view_rows_ahead"))
        var found: [Finding] = []
        for (name, failed) in values("view_failed").sorted(by: <) {
            let interval: Double = intervals[name, default: 0] + upstreamIntervals[name, default: 0]
            if failed > 0 {
                found.append(Self.failure(of: name))
            } else if pauses[name, default: 0] > 0 {
                found.append(Self.pause(of: name, isUpstream: false))
            } else if upstreamFailures[name, default: 0] > 0 {
                found.append(Self.upstreamFailure(of: name))
            } else if upstreamPauses[name, default: 0] > 0 {
                found.append(Self.pause(of: name, isUpstream: true))
            } else if let lag = Self.lag(of: name, seconds: lags[name] ?? 0, interval: interval) {
                found.append(lag)
            }
            if late[name, default: 0] > 0 {
                found.append(Self.lateRows(of: name, hasWindows: stalls[name] != nil))
            }
            if let seconds = stalls[name], seconds > ViewObservations.stallSecondsMax {
                found.append(Self.stall(of: name, seconds: seconds))
            }
            if ahead[name, default: 0] > 0 { found.append(Self.rowsAhead(of: name)) }
            if conflicts[name, default: 0] > 0 { found.append(Self.conflict(of: name)) }
            if let seconds = overdue[name], seconds > Self.expiryOverdueSecondsMax {
                found.append(
                    Self.overdueExpiry(of: name, seconds: seconds, hasWindows: stalls[name] != nil))
            }
        }
        guard found.isEmpty else { return found }
        let total: String = "\(Int(exactly: count) ?? 0) materialized view\(count == 1 ? "" : "s")"
        return [.good(Self.subject, "\(total); none is failing or far behind")]
    }

    private func values(_ metric: String) -> [String: Double] {
        Dictionary(
            metrics[metric].map { ($0.labels["view"] ?? "", $0.value) }, uniquingKeysWith: max)
    }

    private static func failure(of name: String) -> Finding {
        .problem(
            subject, "materialized view \"\(name)\" can't be refreshed, so its rows are outdated",
            "read the error in the system flight materialized_views, or run REFRESH MATERIALIZED VIEW; correct or delete the source row that causes it, or replace the view"
        )
    }

    private static func upstreamFailure(of name: String) -> Finding {
        .warning(
            subject,
            "materialized view \"\(name)\" reads a view that can't be refreshed, so its rows are outdated",
            "repair the failed view; this one then catches up")
    }

    private static func pause(of name: String, isUpstream: Bool) -> Finding {
        .warning(
            subject,
            "materialized view \"\(name)\" \(isUpstream ? "reads a view that " : "")is paused, so its rows may be outdated",
            "run ALTER MATERIALIZED VIEW … RESUME for the paused view; until then, its sources retain their changes"
        )
    }

    private static func lateRows(of name: String, hasWindows: Bool) -> Finding {
        .warning(
            subject,
            "materialized view \"\(name)\" has ignored rows in the last 24 hours because their bucket was frozen, or could not verify a frozen bucket",
            "to include those in buckets that retention has not reached, run REFRESH MATERIALIZED VIEW … FROM '…' TO '…' with late_from and late_to of the system flight materialized_views; if rows of that range were deleted from the source, restore them first, or leave the range as it is"
                + (hasWindows
                    ? ". A view that doesn't return the bounds of its windows can't recompute a range, so look those rows up in its source"
                    : "")
        )
    }

    private static func stall(of name: String, seconds: Double) -> Finding {
        .warning(
            subject,
            "rows have arrived for \(text(seconds: seconds)) without advancing the watermark of materialized view \"\(name)\", so its windows stay open",
            "see held_by in the system flights materialized_views and watermarks; restart or remove a stopped source, or set idle_after for a quiet table"
        )
    }

    private static func rowsAhead(of name: String) -> Finding {
        .warning(
            subject,
            "a table of materialized view \"\(name)\" has received rows from the future in the last 24 hours, which did not advance its watermark",
            "see rows_ahead in the system flight watermarks; correct the producer's clock or time zone, or raise the table's watermark_max_ahead"
        )
    }

    private static func conflict(of name: String) -> Finding {
        .warning(
            subject,
            "the retention of a table behind materialized view \"\(name)\" can expire rows whose bucket isn't frozen yet",
            "set that retention on the bucket's column, to at least freeze_after plus the longest bucket, including an hour that a clock change repeats; or replace the view with a shorter freeze_after"
        )
    }

    private static func overdueExpiry(of name: String, seconds: Double, hasWindows: Bool) -> Finding
    {
        .warning(
            subject,
            "materialized view \"\(name)\" keeps rows \(text(seconds: seconds)) beyond their table's retention",
            hasWindows
                ? "its open windows need them; see held_by in the system flight watermarks, set idle_after for a quiet table, and resume or repair the view if it is not current"
                : "refresh or repair the view and those that it reads, or shorten their refresh_interval; if you remove its appending sinks or drop the view instead, the rows that it lacks expire undelivered"
        )
    }

    private static func text(seconds: Double) -> String {
        durationText(milliseconds: Int64(min(max(seconds, 0), 1e12) * 1000))
    }

    private static func lag(of name: String, seconds: Double, interval: Double) -> Finding? {
        guard ViewObservations.isOverdue(lagSeconds: seconds, intervalSeconds: interval) else {
            return nil
        }
        let time: String = text(seconds: seconds)
        return .warning(
            subject, "materialized view \"\(name)\" is \(time) behind its sources",
            "repair any problem of nodes or shards first; then check rows_examined in the system flight materialized_views, and look for scans in EXPLAIN REFRESH MATERIALIZED VIEW"
        )
    }
}
