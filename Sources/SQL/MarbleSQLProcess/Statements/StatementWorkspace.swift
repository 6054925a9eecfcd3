internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLSyntax

/// The connection of one statement, with the temporary views, macros, types and tables that its names refer to.
///
/// The connection is never reused, so nothing that a statement leaves on it can reach another one.
final class StatementWorkspace {
    let connection: SQLConnection
    private let request: SQLRequest
    private let inputs: StatementInputs
    private let database: SQLDatabase
    private var sources: [Int64] = []
    private var macros: CatalogMacros?

    init(for request: SQLRequest, reading inputs: StatementInputs, in database: SQLDatabase)
        throws(FlightError)
    {
        connection = try database.connect(timeZone: request.timeZone)
        (self.request, self.inputs, self.database) = (request, inputs, database)
    }

    deinit { for source in sources { database.remove(source) } }

    /// The original error of a callback, of which DuckDB keeps only the message.
    var callbackFailure: FlightError? {
        inputs.scanned.lazy.compactMap(\.failure).first ?? macros?.failure
            ?? inputs.sequences?.failure
    }

    /// Stops the running statement and its scans. Any thread may call it.
    func interrupt() {
        connection.interrupt()
        for table in inputs.scanned { table.cancel() }
    }

    /// Creates the temporary objects, and returns the statement with the results of its nested `DESCRIBE`s.
    func defineNames(for sql: SQLText) throws(FlightError) -> SQLText {
        for statement in request.prelude ?? [] { try connection.run(statement) }
        for type in request.types ?? [] { try connection.run(type.creation) }
        try defineSequences()
        for table in inputs.tables { try checkNames(sql, table) }
        let emptyTables = try defineTables()
        if let catalog = inputs.catalog {
            macros = try CatalogMacros(
                catalog, in: database,
                hidesShow: inputs.catalogText?.mayShowSetting != true, on: connection)
        }
        try request.names?.defineCurrentSchema(for: sql, on: connection)
        try request.names?.defineViews(catalog: inputs.catalog, on: connection)
        let evaluated =
            inputs.readsRows && !emptyTables.isEmpty
            ? NestedDescriptions.evaluate(in: sql, by: { (try? connection.run($0)) != nil }) : sql
        let changed = request.change?.tables.map(\.sqlKey) ?? []
        for table in emptyTables where inputs.readsRows || changed.contains(table.name.sqlKey) {
            try connection.run("DROP TABLE temp.main.\(table.name.sqlName)")
            try show(table, as: table.name)
        }
        for preparation in request.change?.preparations ?? [] { try connection.run(preparation) }
        return evaluated
    }

    private func defineSequences() throws(FlightError) {
        if let sequences = inputs.sequences {
            try connection.run(sequences.macro(source: add(.sequences(sequences))))
        } else if inputs.tables.contains(where: { $0.definition != nil }) {
            // `DESCRIBE` binds the defaults of tables, and doesn't evaluate them.
            try connection.run(
                "CREATE TEMP MACRO nextval(marble_name) AS error(\(SequenceReferences.needsLiteral.message.sqlText))::BIGINT"
            )
        }
    }

    /// Returns the tables that it has created without rows, for a `DESCRIBE`.
    private func defineTables() throws(FlightError) -> [NodeTable] {
        var emptyTables: [NodeTable] = []
        for table in inputs.tables {
            do throws(FlightError) {
                if try table.definition?.createEmpty(as: table.name, on: connection, in: database)
                    != nil
                {
                    emptyTables.append(table)
                    continue
                }
            } catch {
                // DuckDB may refuse a key that a table has; the view then still has the names and types.
                guard error.reason != .outOfMemory else { throw error }
            }
            do throws(FlightError) { try show(table, as: table.name) } catch {
                // If the statement needs the table, DuckDB reports it as missing.
                guard inputs.tables.count > 1, error.reason != .outOfMemory else { throw error }
            }
        }
        for (rows, table) in inputs.existing { try show(table, as: rows.view) }
        if let numbered = inputs.numbered { try show(numbered, as: numbered.name) }
        return emptyTables
    }

    private func show(_ table: NodeTable, as name: String) throws(FlightError) {
        // Another node writes its query for the types of `marble_scan`, instead of the declared ones.
        let declared = request.holderQuery == nil ? table.schema : ArrowSchema([])
        try SQLScanFunction.createView(name, of: add(.table(table)), declared, on: connection)
    }

    private func add(_ source: SQLDatabase.Source) -> Int64 {
        let number = database.add(source: source)
        sources.append(number)
        return number
    }

    /// DuckDB doesn't tell names apart by their case, and would take a column for another one.
    private func checkNames(_ sql: SQLText, _ table: NodeTable) throws(FlightError) {
        guard let hidden = HiddenNames(in: table.schema, table: table.name) else { return }
        let steps = request.change.map { $0.steps + [$0.result] } ?? []
        for text in [sql] + steps.map({ SQLText($0) }) + (request.names?.views.map(\.text) ?? []) {
            if let refusal = hidden.refusal(of: text) {
                throw FlightError(.invalidArgument, refusal)
            }
        }
    }
}
