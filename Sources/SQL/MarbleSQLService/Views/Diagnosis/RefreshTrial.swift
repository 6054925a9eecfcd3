internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleViews

/// Evaluates a view's query, or a part of it, on the snapshot of a failed refresh, with a few rows in place of some sources.
struct RefreshTrial: Sendable {
    /// The rows that replace sources, by the names of those.
    typealias Samples = [String: ArrowRecordBatch]

    let refresh: ViewRefresh
    let program: ViewProgram
    /// Nil for the whole query of a view that has no plan.
    let excerpt: PlanExcerpt?
    let sql: SQLService
    /// If it is set, errors of another kind don't count.
    let expectedError: FlightError?

    /// Whether the trial reads a source.
    func reads(_ table: String) -> Bool { excerpt?.tables.contains(table) ?? true }

    /// The message of the error that the rows cause; nil if they cause none.
    func failure(with samples: Samples) async throws -> String? {
        try Task.checkCancellation()
        var names: [String: String] = [:]
        var states: [DatabaseState] = []
        for (table, rows) in samples.sorted(by: { $0.key < $1.key }) {
            let name = "marble:sample \(states.count)"
            names[table] = name
            states.append(try DatabaseState(rows: rows, named: name))
        }
        let state = refresh.state.adding(states)
        let query =
            excerpt?.query(reading: names.mapValues(\.sqlName), at: refresh.times.new.microseconds)
            ?? "SELECT * FROM \(StoredQuery.name.sqlName)"
        let views = excerpt == nil ? try storedQueries(reading: names, in: state) : []
        do {
            // The hash makes DuckDB evaluate all columns of all rows.
            _ = try await sql.bound(to: StatementNames(views: views)).process.texts(
                of: "SELECT CAST(max(hash(marble_row)) AS VARCHAR) FROM (\(query)) AS marble_row",
                from: .refresh(state), timeZone: program.timeZone)
            return nil
        } catch let error as FlightError where error.isCausedByValues {
            guard expectedError?.isOfSameKind(as: error) != false else { return nil }
            return program.plan?.namingColumns(in: error.message) ?? error.message
        }
    }

    /// The view's queries, as if the replaced sources had been renamed to their samples.
    private func storedQueries(reading names: [String: String], in state: DatabaseState) throws
        -> [SQLView]
    {
        var view = refresh.view
        view.sources = try view.sources.map { source in
            ViewSource(
                table: names[source.table] ?? source.table, columns: source.columns,
                original: source.original(
                    in: try state.outline(of: source.table).schema, isIncremental: false))
        }
        return try StoredQuery(view, program, objects: state.objects) {
            try state.outline(of: $0).schema
        }.current
    }
}

extension FlightError {
    fileprivate func isOfSameKind(as other: FlightError) -> Bool {
        reason == other.reason
            && (cause as? SQLDiagnosis)?.condition == (other.cause as? SQLDiagnosis)?.condition
    }

    /// Whether DuckDB has failed on a value, and not on the statement or for lack of a resource.
    var isCausedByValues: Bool {
        reason == .invalidValue
            || [.invalidInput, .cardinality].contains((cause as? SQLDiagnosis)?.condition)
    }
}
