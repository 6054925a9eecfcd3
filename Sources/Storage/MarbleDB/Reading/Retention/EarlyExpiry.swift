import MarbleStore

/// Rows that are due to expire, although a rollup hasn't frozen their bucket.
///
/// That can happen if the rollup reads the table through a view, and the retention is on another column than the rollup's
/// time. Only the rows show whether it does.
package struct EarlyExpiry: Sendable, Hashable {
    package let table: String
    package let view: String
    /// How much longer the table keeps its rows for that reason.
    package let delay: Duration
}

extension Catalog {
    /// Examines the rows that an expiry at a time would remove. It may block.
    func earlyExpiries(of table: Table, in rows: TableCapture, at time: CommitTime)
        throws(StoreError) -> [EarlyExpiry]
    {
        guard let retention = table.options.retention,
            let expiry = retention.expiry(at: time, in: table.schema)
        else { return [] }
        var found: [EarlyExpiry] = []
        for rollup in rollups(of: table.name, under: retention) where !rollup.isOnTimeColumn {
            guard let column = rollup.rule.column else { continue }
            let slack = rollup.slackMin(at: time)
            let needed: TableOptions.Retention = TableOptions.Retention(
                period: retention.period - slack, column: column)
            guard let frozen = needed.expiry(at: time, in: table.schema) else { continue }
            let due: TableCapture = try rows.rows(selectedBy: expiry)
            // A null has no bucket that could ever be frozen.
            let timed: RowExpiry = RowExpiry(column: frozen.column, type: frozen.type, cutoff: .max)
            guard try due.count(timed) > due.count(frozen) else { continue }
            let delay: Duration = rollup.yields ? .zero : max(.zero - slack, .zero)
            found.append(EarlyExpiry(table: table.name, view: rollup.view.name, delay: delay))
        }
        return found
    }
}
