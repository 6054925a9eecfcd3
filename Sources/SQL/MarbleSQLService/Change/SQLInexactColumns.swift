internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// The stored rows that some rows replace, and the ascending positions of those that replace one.
typealias ReplacedRows = (rows: ArrowRecordBatch, found: [Int])

/// Columns whose values DuckDB may round, reject, or return as another type. A change passes them to DuckDB only if it reads
/// them, and copies them from the stored rows unless it assigns them.
extension DatabaseState.TableOutline {
    /// Without the key's columns, which identify the stored rows.
    var inexactColumns: [String] {
        schema.fields.filter { !$0.type.isExactInSQL && !primaryKey.contains($0.name) }.map(\.name)
    }

    /// A query of the table's columns, with nulls in the inexact columns that are neither read nor in `needed`.
    ///
    /// - Parameters:
    ///   - others: the columns that the query has after the table's own.
    ///   - isInserted: whether the rows go into columns of the table's types.
    func pruned(
        _ query: String, for use: SQLColumnUse, needed: [String] = [], others: [String] = [],
        isInserted: Bool = false
    ) -> String {
        let unused = Set<ExactText>(
            inexactColumns(except: needed + schema.generationColumns).filter { !use.mayRead($0) }
                .map(\.exact))
        guard !unused.isEmpty else { return query }
        let list: String = ArrowSchema(schema.fields + others.map { ArrowField($0, .null) })
            .selectList { field in
                guard unused.contains(field.name.exact) else { return nil }
                return isInserted && field.type.needsTypedNull
                    ? "CASE WHEN false THEN \(field.name.sqlName) END" : "NULL"
            }
        return "SELECT \(list) FROM (\(query))"
    }

    private func inexactColumns(except names: [String]) -> [String] {
        let keys = Set<[UInt8]>(names.map(\.sqlKey))
        return inexactColumns.filter { !keys.contains($0.sqlKey) }
    }

    /// DuckDB's rows, with types that a write accepts.
    func storedForm(of rows: ArrowRecordBatch, replacing stored: ReplacedRows? = nil) throws
        -> ArrowRecordBatch
    {
        try mapping(rows) { column, own in
            guard !own.type.isExactInSQL else { return column }
            let before: (Int) -> ArrowValue? = values(of: own, in: stored)
            if (0..<column.length).allSatisfy({ column.value(at: $0).isNullInSQL }) {
                // DuckDB's type may have no conversion to the column's.
                let nulls = ArrowColumnBuilder(own.type, expectedCount: column.length)
                for _ in 0..<column.length { nulls.appendNull() }
                return nulls.finish()
            }
            let values: ArrowArray = try own.valuesOfTexts(own.durations(column), before: before)
            return stored == nil ? values : try own.restoringNanoseconds(values, before: before)
        }
    }

    /// The same for whole rows, which keep the stored values of the columns that aren't assigned.
    func storedForm(of rows: ArrowRecordBatch, replacing stored: ReplacedRows, assigned: [String])
        throws -> ArrowRecordBatch
    {
        let kept = Set<String>(inexactColumns(except: assigned))
        let added: [Int] = Set(0..<rows.rowCount).subtracting(stored.found).sorted()
        let order: [Int] =
            added.isEmpty ? [] : zip(stored.found + added, 0...).sorted { $0.0 < $1.0 }.map(\.1)
        return try mapping(rows) { column, own in
            let alone = try ArrowRecordBatch(
                schema: ArrowSchema([ArrowField(own.name, column.type)]), columns: [column])
            guard kept.contains(own.name), let position = schema.index(of: own.name) else {
                return try storedForm(of: alone, replacing: stored).columns[0]
            }
            guard !added.isEmpty else { return stored.rows.columns[position] }
            let new: ArrowArray = try own.converted(
                storedForm(of: alone.take(rows: added)).columns[0])
            return try ArrowArray.concatenate([stored.rows.columns[position], new]).take(
                rows: order)
        }
    }

    /// By row, the value that a column had; nil for a new row.
    private func values(of field: ArrowField, in stored: ReplacedRows?) -> (Int) -> ArrowValue? {
        guard let stored, let column = schema.index(of: field.name) else { return { _ in nil } }
        let positions = [Int: Int](uniqueKeysWithValues: zip(stored.found, 0...))
        return { row in positions[row].map { stored.rows.columns[column].value(at: $0) } }
    }

    private func mapping(
        _ rows: ArrowRecordBatch, _ change: (ArrowArray, _ own: ArrowField) throws -> ArrowArray
    ) throws -> ArrowRecordBatch {
        var (fields, columns): ([ArrowField], [ArrowArray]) = (rows.schema.fields, rows.columns)
        for position in fields.indices {
            guard let own = schema.index(of: fields[position].name) else { continue }
            columns[position] = try change(columns[position], schema.fields[own])
            fields[position].type = columns[position].type
        }
        return try ArrowRecordBatch(schema: ArrowSchema(fields), columns: columns)
    }

    /// The key columns of rows, in key order and with the table's types.
    func keys(of rows: ArrowRecordBatch) throws -> ArrowRecordBatch {
        var byteCountMax = Int.max
        let keySchema = schema.select(primaryKey.compactMap { schema.index(of: $0) })
        let keys = try ArrowBatchConversion(from: rows.schema, to: keySchema)
            .convert(rows, byteCountMax: &byteCountMax)
        guard keys.columns.allSatisfy({ $0.nullCount == 0 }) else {
            throw FlightError(
                .invalidArgument, "the primary key of table \"\(name)\" can't be null")
        }
        return keys
    }

    /// Looks keys up in steps, so that a statement fails before the rows exceed its limit by far. Nil if they exceed it.
    func rows(withKeys keys: ArrowRecordBatch, in scope: StatementScope, byteCountMax: Int)
        async throws -> ReplacedRows?
    {
        // The first steps are short, because the size of the rows is unknown.
        var stepRowCount: Int = 128
        var start: Int = 0
        var (batches, found, byteCount): ([ArrowRecordBatch], [Int], Int) = ([], [], 0)
        while start < keys.rowCount {
            let step: ReplacedRows = try await scope.rows(
                withKeys: keys.take(rows: start..<min(start + stepRowCount, keys.rowCount)),
                of: self)
            batches.append(step.rows)
            found += step.found.map { start + $0 }
            byteCount += step.rows.byteCount
            guard byteCount <= byteCountMax else { return nil }
            try await scope.memory(forWeight: byteCount)?.hold(
                batchOf: byteCount, weight: byteCount)
            start += stepRowCount
            let rowByteCount = step.rows.byteCount / max(step.rows.rowCount, 1) + 1
            stepRowCount = min(8 * stepRowCount, 4096, (4 << 20) / rowByteCount + 1)
        }
        return (batches.isEmpty ? .empty(schema) : try .concatenate(batches), found)
    }

    var inexactKeys: FlightError {
        FlightError(
            .unimplemented,
            "SQL can't represent some keys of table \"\(name)\" exactly; update or delete these rows with do_put"
        )
    }
}

extension ArrowField {
    /// The same values with this field's type.
    func converted(_ values: ArrowArray, byteCountMax: Int = .max) throws -> ArrowArray {
        var byteCountMax: Int = byteCountMax
        let source = ArrowSchema([ArrowField(name, values.type)])
        return try ArrowBatchConversion(from: source, to: ArrowSchema([ArrowField(name, type)]))
            .convert(
                ArrowRecordBatch(schema: source, columns: [values]), byteCountMax: &byteCountMax
            ).columns[0]
    }
}

extension ArrowType {
    /// DuckDB 1.5 treats a query's plain `NULL` as an integer, and refuses to insert that into a union.
    var needsTypedNull: Bool {
        if case .union = self { true } else { false }
    }

    var isExactInSQL: Bool {
        switch self {
        case .bool, .int8, .int16, .int32, .int64, .uint8, .uint16, .uint32, .uint64, .float32,
            .float64, .utf8, .largeUtf8, .binary, .largeBinary, .date32, .time64(.microsecond),
            .timestamp(_, timezone: nil), .timestamp(.microsecond, _):
            true
        case .decimal128(let precision, let scale): scale >= 0 && scale <= precision
        case .list(let item): item.extensionName == nil && item.type.isExactInSQL
        default: false
        }
    }
}

extension ArrowValue {
    /// A union has no nulls but those of its members.
    fileprivate var isNullInSQL: Bool {
        if case .union(_, let member) = self { member.isNullInSQL } else { self == .null }
    }
}
