import MarbleArrow
import MarbleStore

/// How many rows of a table a retention would remove.
package enum ExpiryForecast: Sendable {
    case rowCount(Int)
    /// Some shards are on other nodes. This scan returns the rows.
    case scan(ScanRequest)
}

extension SharedCatalog {
    /// The rows that have expired at a time under new options; none unless those shorten the period or change the column.
    ///
    /// It reads the retention column where statistics are inconclusive, and may block.
    package func forecastExpiry(
        of name: String, under options: TableOptions, at time: CommitTime
    ) throws(DatabaseError) -> ExpiryForecast {
        let table: Table = try find(name)
        guard let retention = options.retention,
            let expiry = retention.expiry(at: time, in: table.schema)
        else { return .rowCount(0) }
        if let old = table.options.retention, old.column == retention.column,
            old.period <= retention.period
        {
            return .rowCount(0)
        }
        let rows: TableCapture = table.store.capture()
        guard !rows.missingShards.isEmpty else {
            return try withTableErrors(name) { .rowCount(try rows.count(expiry)) }
        }
        return .scan(ScanRequest(expiry, of: table))
    }
}

extension ScanRequest {
    /// Reads the retention column of the rows that an expiry selects.
    init(_ expiry: RowExpiry, of table: Table) {
        self.init(table: table.name)
        let column = table.schema.fields[expiry.column].name
        columns = [column]
        isUnordered = true
        condition = "\"\(column.replacing("\"", with: "\"\""))\" < ?"
        parameters = [.text(ArrowValueText.text(.int(expiry.cutoff), expiry.type))]
    }
}
