internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQL

/// One run of a `SQLEdit`: deletes the rows that it updates or deletes, and inserts the new ones.
///
/// The values that the statement doesn't assign are copied from the stored rows, and never pass through DuckDB.
struct RowEditRun {
    let sql: SQLService
    let edit: SQLEdit
    let table: DatabaseState.TableOutline
    /// One row at most.
    let parameters: ArrowRecordBatch?
    let scope: StatementScope

    /// What the changes remove.
    private struct Removal {
        /// The keys, or else the whole rows.
        var deleted: ArrowRecordBatch
        /// The stored rows, or at least those that are updated.
        var rows: ArrowRecordBatch
        /// For each of these, the position of its change.
        var changes: [Int]
        /// Rows that must be deleted too, and then written again.
        var duplicates: ArrowRecordBatch?
    }

    /// The changes are one entry of the log.
    private var byteCountMax: Int {
        min(sql.host.statementByteCountMax, sql.host.database.commitByteCountMax)
    }

    func perform() async throws -> SQLChangeResult {
        if table.primaryKey.isEmpty, edit.clauses.contains(where: \.action.removesRow) {
            try sql.host.database.requireDeletesByValue()
        }
        let search = try await SQLEditSearch(edit, of: table, sourceColumns: sourceColumns())
        let rowCountMax: Int = min(sql.host.statementRowCountMax, byteCountMax / rowByteCountMin)
        let request: SQLRowSearch = search.search(rowCountMax: rowCountMax)
        let found: ArrowRecordBatch = try await find(request, parameters)
        guard found.rowCount <= rowCountMax else {
            throw FlightError.statementTooLarge(limit: "\(rowCountMax) rows")
        }
        if found.rowCount > 0 { try await write(found, of: search) }
        return SQLChangeResult(
            rowCount: Int64(found.rowCount),
            rows: edit.returning.map { _ in
                found.select(Array(search.identityColumns.upperBound..<found.columns.count))
            })
    }

    /// The search for the changes, to be explained.
    func request() async throws -> SQLRowSearch {
        try await SQLEditSearch(edit, of: table, sourceColumns: sourceColumns())
            .search(rowCountMax: sql.host.statementRowCountMax)
    }

    private func find(_ search: SQLRowSearch, _ parameters: ArrowRecordBatch?) async throws
        -> ArrowRecordBatch
    {
        do {
            return try await sql.engine.findRows(search.text, search.change, parameters, in: scope)
        } catch var error as FlightError {
            // DuckDB suggests the column with the rows' numbers for a name that it doesn't find.
            error.message.replace(
                #/"[^"\n]*marble:row", |(?:, |\nCandidate bindings: )"[^"\n]*marble:row"/#, with: ""
            )
            throw error
        }
    }

    /// How many bytes of the commit a change takes at least.
    private var rowByteCountMin: Int {
        let isKeyOnly: Bool =
            !table.primaryKey.isEmpty && edit.clauses.contains { $0.action == .delete }
        return table.byteCountMin(of: isKeyOnly ? table.primaryKey : nil)
    }

    /// Nil unless a clause copies the columns of the source.
    private func sourceColumns() async throws -> [String]? {
        guard case .merge(let source) = edit.selection,
            edit.clauses.contains(where: {
                $0.action.values == .byName || $0.action.values == .byPosition
            })
        else { return nil }
        let request: SQLRowSearch = try SQLEditSearch(edit, of: table).search(forColumnsOf: source)
        let used: ArrowRecordBatch? =
            source.parameterCount == 0
            ? nil
            : parameters.map { $0.select(Array($0.columns.indices.prefix(source.parameterCount))) }
        return try await find(request, used).schema.fields.map(\.name)
    }

    /// Writes the changes that a search has found.
    func write(_ found: ArrowRecordBatch, of search: SQLEditSearch) async throws {
        let clauses = try [Int](found.columns[search.clauseColumn])
        let removing: [Int] = clauses.indices.filter { edit.clauses[clauses[$0]].action.removesRow }
        let identities: ArrowRecordBatch = try found.select(Array(search.identityColumns))
            .take(rows: removing)
        var removal = Removal(deleted: identities, rows: .empty(table.schema), changes: [])
        if !removing.isEmpty {
            removal =
                table.primaryKey.isEmpty
                ? try await self.removal(numbered: identities, removing)
                : try await self.removal(keyed: identities, removing) {
                    edit.clauses[clauses[$0]].action != .delete
                }
        }
        var deleted: [ArrowRecordBatch] = [removal.deleted]
        var inserted: [ArrowRecordBatch] = []
        if let duplicates = removal.duplicates, duplicates.rowCount > 0 {
            deleted.append(duplicates)
            inserted.append(duplicates)
        }
        for (position, clause) in edit.clauses.enumerated() where clause.action.values != nil {
            let updated: [Int] = removal.changes.indices.filter {
                clauses[removal.changes[$0]] == position
            }
            let changes: [Int] =
                clause.action.removesRow
                ? updated.map { removal.changes[$0] }
                : clauses.indices.filter { clauses[$0] == position }
            guard !changes.isEmpty else { continue }
            let columns: [Int] = search.assignments[position].map(\.column)
            inserted.append(
                try rows(
                    with: found.select(columns).take(rows: changes), at: columns,
                    replacing: clause.action.removesRow ? removal.rows.take(rows: updated) : nil))
        }
        guard (deleted + inserted).reduce(0, { $0 + $1.byteCount }) <= byteCountMax else {
            throw tooLarge
        }
        scope.bufferWrites(byteCountMax: byteCountMax)
        for rows in deleted {
            guard try await scope.write(rows, .delete, to: table) == rows.rowCount else {
                throw table.inexactKeys
            }
        }
        for rows in inserted { _ = try await scope.write(rows, .insert, to: table) }
    }

    private var tooLarge: FlightError {
        FlightError.statementTooLarge(limit: "\(byteCountMax) bytes of old and new rows")
    }

    /// - Parameter changes: the position of each row's change.
    private func removal(numbered identities: ArrowRecordBatch, _ changes: [Int]) async throws
        -> Removal
    {
        let ordered: [(number: Int, change: Int)] = zip(try [Int](identities.columns[0]), changes)
            .sorted { $0.0 < $1.0 }
        guard let numbered = scope.numberedRows else {
            throw FlightError(.internal, "the SQL process returned rows that it hasn't read")
        }
        guard let rows = try await numbered.rows(ordered.map(\.number), byteCountMax: byteCountMax)
        else { throw tooLarge }
        return Removal(
            deleted: rows, rows: rows, changes: ordered.map(\.change),
            duplicates: try await numbered.duplicates(of: rows))
    }

    private func removal(
        keyed identities: ArrowRecordBatch, _ changes: [Int], isUpdate: (_ change: Int) -> Bool
    ) async throws -> Removal {
        let found: ArrowRecordBatch = try identities.named(table.primaryKey)
        if table.losesKeyNanoseconds(in: found.schema) {
            try await scope.scanKeys(of: table, table.checkKeysAreMicroseconds)
        }
        let keys: ArrowRecordBatch = try table.keys(of: table.storedForm(of: found))
        let updated: [Int] = changes.indices.filter { isUpdate(changes[$0]) }
        let stored: ReplacedRows? = try await table.rows(
            withKeys: keys.take(rows: updated), in: scope, byteCountMax: byteCountMax)
        guard let stored else { throw tooLarge }
        guard stored.found.count == updated.count else { throw table.inexactKeys }
        return Removal(deleted: keys, rows: stored.rows, changes: updated.map { changes[$0] })
    }

    /// Whole rows, of DuckDB's values for the columns at some positions, and the stored values of the other columns.
    ///
    /// - Parameter stored: nil for new rows, which have values for all columns.
    private func rows(
        with values: ArrowRecordBatch, at positions: [Int], replacing stored: ArrowRecordBatch?
    ) throws -> ArrowRecordBatch {
        let values: ArrowRecordBatch = try table.storedForm(
            of: values.named(positions.map { table.schema.fields[$0].name }),
            replacing: stored.map { ($0, [Int](0..<$0.rowCount)) })
        guard let stored else { return values }
        var (fields, columns) = (stored.schema.fields, stored.columns)
        for (source, position) in positions.enumerated() {
            (fields[position], columns[position]) = (
                values.schema.fields[source], values.columns[source]
            )
        }
        return try ArrowRecordBatch(schema: ArrowSchema(fields), columns: columns)
    }
}

extension ArrowRecordBatch {
    fileprivate func named(_ names: [String]) throws(ArrowError) -> ArrowRecordBatch {
        let fields: [ArrowField] = zip(schema.fields, names).map {
            ArrowField($1, $0.type, nullable: $0.nullable, metadata: $0.metadata)
        }
        return try ArrowRecordBatch(schema: ArrowSchema(fields), columns: columns)
    }
}
