internal import MarbleArrow
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleStore

/// Writes the changes of a `SQLEditSearch`: deletes the rows that they update or delete, and inserts the new ones.
///
/// The values that the statement doesn't assign are copied from the stored rows, and never pass through DuckDB.
final class RowEditWriter {
    /// Nothing was written, and the search must be repeated, because the table's rows have other numbers now.
    struct Renumbered: Error {}

    /// The rows that one clause removes and adds.
    private struct Group {
        let clause: Int
        /// The search's rows. Without a key, in the order of the rows that they remove.
        var found: ArrowRecordBatch
    }

    let search: SQLEditSearch
    private let edit: SQLEdit
    private let table: DatabaseState.TableOutline
    private let scope: StatementScope
    private let host: any SQLHost
    private var areKeysChecked: Bool = false
    private var numbering: RowNumbering?
    /// New rows whose keys a later part may free.
    private var deferred: [SpillingRows] = []
    private var deferredByteCount: Int = 0
    /// Shrinks until the stored rows of so many changes fit into memory.
    private var stepRowCount: Int = 1 << 16

    init(
        _ edit: SQLEdit, _ search: SQLEditSearch, table: DatabaseState.TableOutline,
        scope: StatementScope, host: any SQLHost
    ) {
        (self.edit, self.search, self.table) = (edit, search, table)
        (self.scope, self.host) = (scope, host)
    }

    private var drafting: DraftStorage { host.database.drafting }
    private var isKeyed: Bool { !table.primaryKey.isEmpty }

    /// Of the old and new rows that are in memory together.
    private var byteCountMax: Int {
        drafting.thresholdByteCount
            ?? min(host.statementByteCountMax, host.database.commitByteCountMax)
    }

    /// - Parameter isWhole: whether these are all changes.
    func write(_ found: ArrowRecordBatch, isWhole: Bool) async throws {
        guard found.rowCount > 0 else { return }
        let groups: [Group] = try groups(of: found)
        if isWhole, !scope.isDrafted(table), try await writeAtOnce(groups) { return }
        guard drafting.thresholdByteCount != nil else {
            throw FlightError.statementTooLarge(
                limit: "\(byteText(byteCountMax)) of old and new rows")
        }
        try await BlockingExecutor.run {
            try await scope.beginDraft(of: table)
            if edit.clauses.contains(where: \.action.removesRow),
                try await scope.modify({ try await $0.fetchShards(of: table.name) })
            {
                throw Renumbered()
            }
            for group in groups {
                var start: Int = 0
                while case let count = min(stepRowCount, group.found.rowCount - start), count > 0 {
                    let step: Group = Group(
                        clause: group.clause, found: group.found.slice(offset: start, length: count)
                    )
                    if try await writeToDraft(step) {
                        start += count
                    } else {
                        stepRowCount = count / 2
                    }
                }
            }
        }
    }

    /// Ends the statement.
    func finish() async throws {
        while !deferred.isEmpty {
            var scan: StoreScan = try deferred.removeFirst().scan(
                batchByteCountMax: drafting.partByteCount)
            while let rows = try scan.next() { _ = try await scope.write(rows, .insert, to: table) }
        }
    }

    private func groups(of found: ArrowRecordBatch) throws -> [Group] {
        var changes: [[Int]] = edit.clauses.map { _ in [] }
        for (row, clause) in try [Int32](found.columns[search.clauseColumn]).enumerated() {
            changes[Int(clause)].append(row)
        }
        return try changes.enumerated().filter { !$0.element.isEmpty }.map { clause, rows in
            var group: Group = Group(
                clause: clause,
                found: rows.count == found.rowCount ? found : try found.take(rows: rows))
            guard !isKeyed, action(of: group).removesRow else { return group }
            let numbers: [Int] = try numbers(of: group)
            group.found = try group.found.take(
                rows: numbers.indices.sorted { numbers[$0] < numbers[$1] })
            return group
        }
    }

    private func action(of group: Group) -> SQLEdit.Action { edit.clauses[group.clause].action }

    // MARK: Small changes

    /// Returns false, and writes nothing, if the rows are too large.
    private func writeAtOnce(_ groups: [Group]) async throws -> Bool {
        let removing: [Group] = groups.filter { action(of: $0).removesRow }
        var (deleted, inserted): ([ArrowRecordBatch], [ArrowRecordBatch]) = ([], [])
        var stored: [Int: ArrowRecordBatch] = [:]
        if isKeyed {
            for group in removing {
                deleted.append(try await keys(of: group))
                guard needsStoredRows(group) else { continue }
                stored[group.clause] = try await rows(
                    withKeys: deleted[deleted.count - 1], byteCountMax: byteCountMax)
                guard stored[group.clause] != nil else { return false }
            }
        } else if !removing.isEmpty {
            let all: [Int] = try removing.flatMap(numbers(of:)).sorted()
            guard let rows = try await numberedRows().rows(all, byteCountMax: byteCountMax) else {
                return false
            }
            let positions: [Int: Int] = Dictionary(zip(all, 0...), uniquingKeysWith: min)
            for group in removing where needsStoredRows(group) {
                stored[group.clause] = try rows.take(
                    rows: numbers(of: group).compactMap { positions[$0] })
            }
            // These must be deleted too, and then written again.
            inserted = [try await numberedRows().duplicates(of: rows)]
            deleted = [rows] + inserted
        }
        inserted += try groups.compactMap { try newRows(of: $0, replacing: stored[$0.clause]) }
        guard (deleted + inserted).reduce(0, { $0 + $1.byteCount }) <= byteCountMax else {
            return false
        }
        scope.bufferWrites(byteCountMax: byteCountMax)
        for rows in deleted { try await delete(rows) }
        for rows in inserted { _ = try await scope.write(rows, .insert, to: table) }
        return true
    }

    // MARK: Large changes

    /// Returns false, and writes nothing, if the stored rows of several changes are too large.
    private func writeToDraft(_ group: Group) async throws -> Bool {
        try Task.checkCancellation()
        var (stored, keys): (ArrowRecordBatch?, ArrowRecordBatch?) = (nil, nil)
        if action(of: group).removesRow, isKeyed {
            let own: ArrowRecordBatch = try await self.keys(of: group)
            if let rows = try rowsKeepingOnly(own, of: group) {
                _ = try await scope.write(rows, .upsert, to: table)
                return true
            }
            if needsStoredRows(group) {
                stored = try await rows(
                    withKeys: own, byteCountMax: own.rowCount == 1 ? .max : byteCountMax)
                guard stored != nil else { return false }
            }
            keys = own
        } else if action(of: group).removesRow {
            let (numbering, numbers): (RowNumbering, [Int]) = try (
                numbering ?? numberedRows().numbering(), numbers(of: group)
            )
            self.numbering = numbering
            if needsStoredRows(group) {
                stored = try numbering.rows(numbers, byteCountMax: byteCountMax)
                guard stored != nil else { return false }
            }
            try await scope.modify {
                $0.remove(at: numbering.positions(of: numbers), from: table.name)
            }
        }
        let rows: ArrowRecordBatch? = try newRows(of: group, replacing: stored)
        if let keys, let rows, (try? table.keys(of: rows))?.hasSameKeys(as: keys) == true {
            _ = try await scope.write(rows, .upsert, to: table)
            return true
        }
        if let keys { try await delete(keys) }
        if let rows, mayFreeKeys {
            deferredByteCount += rows.byteCount
            try drafting.check(byteCount: deferredByteCount)
            deferred.append(try drafting.spilled(rows, of: table.name))
        } else if let rows {
            _ = try await scope.write(rows, .insert, to: table)
        }
        return true
    }

    /// The new rows of a clause that assigns exactly the columns outside the key; nil if they depend on the stored rows.
    private func rowsKeepingOnly(_ keys: ArrowRecordBatch, of group: Group) throws
        -> ArrowRecordBatch?
    {
        let assigned: [Int] = search.assignments[group.clause].map(\.column)
        let positions: [Int] = table.primaryKey.compactMap(table.schema.index(of:)) + assigned
        guard !assigned.isEmpty, positions.sorted().elementsEqual(table.schema.fields.indices),
            table.schema.fields.allSatisfy(\.type.isExactInSQL),
            // DuckDB's sort normalizes negative zeros and NaNs.
            !keys.columns.contains(where: { $0.type == .float32 || $0.type == .float64 })
        else { return nil }
        let values: ArrowRecordBatch = try rows(
            with: group.found.select(assigned), at: assigned, replacing: nil)
        return try ArrowRecordBatch(
            schema: ArrowSchema(keys.schema.fields + values.schema.fields),
            columns: keys.columns + values.columns
        ).select(positions.indices.sorted { positions[$0] < positions[$1] })
    }

    /// Whether a clause deletes rows with a key, or assigns a column of the key.
    private var mayFreeKeys: Bool {
        isKeyed
            && zip(edit.clauses, search.assignments).contains { clause, assignments in
                clause.action == .delete
                    || clause.action.removesRow
                        && assignments.contains {
                            table.primaryKey.contains(table.schema.fields[$0.column].name)
                        }
            }
    }

    // MARK: Rows

    private func numberedRows() throws(FlightError) -> NumberedRows {
        guard let numbered = scope.numberedRows else {
            throw FlightError(.internal, "the SQL process returned rows that it hasn't read")
        }
        return numbered
    }

    private func numbers(of group: Group) throws -> [Int] {
        try [Int](group.found.columns[search.identityColumns.lowerBound])
    }

    private func keys(of group: Group) async throws -> ArrowRecordBatch {
        let found: ArrowRecordBatch = try group.found.select(Array(search.identityColumns)).named(
            table.primaryKey)
        if table.losesKeyNanoseconds(in: found.schema), !exchange(&areKeysChecked, with: true) {
            try await scope.scanKeys(of: table, table.checkKeysAreMicroseconds)
        }
        return try table.keys(of: table.storedForm(of: found))
    }

    private func needsStoredRows(_ group: Group) -> Bool {
        action(of: group) != .delete
            && (search.assignments[group.clause].count < table.schema.fields.count
                || !table.inexactColumns.isEmpty)
    }

    private func rows(withKeys keys: ArrowRecordBatch, byteCountMax: Int) async throws
        -> ArrowRecordBatch?
    {
        guard
            let stored = try await table.rows(withKeys: keys, in: scope, byteCountMax: byteCountMax)
        else { return nil }
        guard stored.found.count == keys.rowCount else { throw table.inexactKeys }
        return stored.rows
    }

    private func delete(_ rows: ArrowRecordBatch) async throws {
        guard try await scope.write(rows, .delete, to: table) == rows.rowCount else {
            throw table.inexactKeys
        }
    }

    /// Nil for a clause that deletes.
    private func newRows(of group: Group, replacing stored: ArrowRecordBatch?) throws
        -> ArrowRecordBatch?
    {
        guard action(of: group).values != nil else { return nil }
        let columns: [Int] = search.assignments[group.clause].map(\.column)
        return try rows(with: group.found.select(columns), at: columns, replacing: stored)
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
