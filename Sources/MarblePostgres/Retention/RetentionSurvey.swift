internal import MarbleIngest

/// Keeps the `RetentionHistory` of a source's targets current.
struct RetentionSurvey {
    let ledger: SourceLedger

    /// It commits only if a retention has changed, and must run between the stream's commits.
    func run(with definitions: [TableDefinition]) async throws {
        let byName = Dictionary(definitions.map { ($0.name, $0) }) { first, _ in first }
        var records = ledger.records
        for place in records.indices {
            guard let table = byName[records[place].name.stored] else { continue }
            var period: RetentionHistory.Limit?
            if table.options?["retention"] != nil {
                // A node of 0.5.0 doesn't report the period.
                guard let column = table.options?["retention_column"],
                    let microseconds = table.usage?.retentionMicroseconds
                else { continue }
                period = .init(column: column, microseconds: microseconds)
            }
            var history = records[place].retention ?? RetentionHistory()
            guard history.period != period else { continue }
            try await history.change(
                to: period, atMicroseconds: ledger.cluster.integer("SELECT epoch_us(now())"))
            if table.usage?.isArchived != true { history.horizon = nil }
            records[place].retention = history
        }
        try await ledger.store(records)
    }
}
