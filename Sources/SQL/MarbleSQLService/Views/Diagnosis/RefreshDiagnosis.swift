internal import MarbleDB
internal import MarbleFlight

/// Adds the bad row and the remedies to the error of a refresh, within a limited time.
struct RefreshDiagnosis: Sendable {
    let refresh: ViewRefresh
    let sql: SQLService
    /// How long the refresh ran before it failed.
    let duration: Duration

    private static let timeLimits: ClosedRange<Duration> = .seconds(5) ... .seconds(60)
    private static let causeLengthMax: Int = 650

    /// A search reads the same rows as the refresh, but more slowly.
    private var timeLimit: Duration {
        min(Self.timeLimits.lowerBound + duration * 3, Self.timeLimits.upperBound)
    }

    /// The result fits into a view's report, however long the values are.
    func explaining(_ error: FlightError, readChanges: @escaping SourceChangeReader) async throws
        -> String
    {
        let tables = try refresh.view.sources.map {
            try SuspectTable($0, in: refresh.state, catalog: sql.host.database.catalog)
        }
        guard !tables.isEmpty else { return error.message }
        let found = await withTaskGroup(of: BadRowSearch?.self) { group in
            group.addTask {
                var search = BadRowSearch(for: error, of: refresh, in: tables, sql: sql)
                // The refresh's own error matters more than one of the search.
                try? await search.run(readChanges: readChanges)
                return search
            }
            group.addTask {
                try? await Task.sleep(for: timeLimit)
                return nil
            }
            var result: BadRowSearch?
            while let ended = await group.next() {
                group.cancelAll()
                result = ended ?? result
            }
            return result
        }
        let rows = found?.rows ?? []
        let cause =
            rows.isEmpty
            ? "no single row of \(tables.map(\.title).joined(separator: " or ")) was identified as the cause"
            : "the \(found?.isCertain == true ? "" : "likely ")cause is \(rows.joined(separator: ", combined with "))"
        let ending =
            "; \(cause.abridged(to: Self.causeLengthMax)). Correct or delete the bad data, or define the view with TRY(…) around the failing expression, which then returns null"
        let room = ViewProgress.Report.errorLengthMax - ending.unicodeScalars.count
        return (found?.message ?? error.message).abridged(to: room) + ending
    }
}
