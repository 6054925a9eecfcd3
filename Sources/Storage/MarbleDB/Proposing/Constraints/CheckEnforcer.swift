import MarbleArrow
import MarbleQuery

/// Tests batches against the `CHECK` constraints of a table, as far as that needs no DuckDB.
struct CheckEnforcer: Sendable {
    struct Check: Sendable {
        var definition: TableCheck
        /// Its columns, all nullable.
        var schema: ArrowSchema
        /// What the violating rows meet; nil if DuckDB has to find them.
        var violation: RowCondition?
    }

    let checks: [Check]
    private let table: String
    private let schema: ArrowSchema

    /// Nil if there is no check.
    init?(_ checks: [TableCheck], schema: ArrowSchema, table: String) {
        guard !checks.isEmpty else { return nil }
        self.table = table
        self.schema = schema
        self.checks = checks.map { check in
            let own: ArrowSchema = schema.select(check.columns.compactMap { schema.index(of: $0) })
                .allowingNulls
            return Check(
                definition: check, schema: own,
                violation: SimpleCheck.violation(of: check, schema: own))
        }
    }

    /// The checks that need DuckDB.
    var evaluated: [TableCheck] { checks.filter { $0.violation == nil }.map(\.definition) }

    /// Throws for the first violation that is found without DuckDB.
    ///
    /// - Returns: the checks that DuckDB still has to evaluate.
    func test(_ batch: ArrowRecordBatch, layout: BatchLayout) throws(DatabaseError) -> [TableCheck]
    {
        var remaining: [TableCheck] = []
        for check in checks where try applies(check.definition, to: layout) && batch.rowCount > 0 {
            guard let violation = check.violation else {
                remaining.append(check.definition)
                continue
            }
            let rows: ArrowRecordBatch = try columns(check.schema, of: batch)
            let words: [UInt64] = violation.select(in: rows).words
            guard let word = words.firstIndex(where: { $0 != 0 }) else { continue }
            let row: Int = word * 64 + words[word].trailingZeroBitCount
            throw refusal(
                CheckViolation(check: check.definition, row: rows.slice(offset: row, length: 1)),
                layout: layout)
        }
        return remaining
    }

    /// The columns of a batch that some checks need.
    func columns(for checks: [TableCheck], of batch: ArrowRecordBatch) throws(DatabaseError)
        -> ArrowRecordBatch
    {
        let positions = Set(checks.flatMap(\.columns).compactMap { schema.index(of: $0) })
        let wanted: ArrowSchema =
            positions.isEmpty
            ? ArrowSchema([ArrowField("marble_row", .bool)])
            : schema.select(positions.sorted()).allowingNulls
        return try columns(wanted, of: batch)
    }

    /// A column that a merge omits is null, as it is in a new row.
    private func columns(_ wanted: ArrowSchema, of batch: ArrowRecordBatch) throws(DatabaseError)
        -> ArrowRecordBatch
    {
        var byteCountMax: Int = Table.batchByteCountMax
        return try withTableErrors(table) {
            try ArrowBatchConversion(from: batch.schema, to: wanted)
                .convert(batch, byteCountMax: &byteCountMax)
        }
    }

    /// A merge is tested before the rows that it updates are known. A check of only unwritten columns holds for those rows, and
    /// is tested for new ones.
    private func applies(_ check: TableCheck, to layout: BatchLayout) throws(DatabaseError) -> Bool
    {
        guard case .someColumns(let given, _) = layout else { return true }
        let unwritten: [String] = unwrittenColumns(of: check, in: layout)
        guard let first = unwritten.first else { return true }
        guard unwritten.count == check.columns.count else {
            throw DatabaseError(
                .failedPrecondition,
                "table \"\(table)\": the operation merge can't enforce the CHECK constraint \"\(check.name)\", which depends on both written and omitted columns; include column \"\(first)\" in the stream, or use UPDATE",
                reason: .schemaMismatch)
        }
        // Without a required column, the merge can't insert rows.
        return schema.fields.indices.allSatisfy { schema.fields[$0].nullable || given.contains($0) }
    }

    private func unwrittenColumns(of check: TableCheck, in layout: BatchLayout) -> [String] {
        guard case .someColumns(let given, let initial) = layout else { return [] }
        return check.columns.filter { column in
            schema.index(of: column).map { !given.contains($0) || initial.contains($0) } ?? true
        }
    }

    func refusal(_ violation: CheckViolation, layout: BatchLayout) -> DatabaseError {
        let check: TableCheck = violation.check
        let values: [String] = check.columns.prefix(8).compactMap { name in
            guard let column = violation.row.column(name) else { return nil }
            let value: ArrowValue = column.value(at: 0)
            let text: String = value == .null ? "NULL" : ArrowValueText.text(value, column.type)
            return "\(name) = \(String(text.unicodeScalars.prefix(64)))"
        }
        let row: String = values.isEmpty ? "a row" : "a row with \(values.joined(separator: ", "))"
        let remedy: String =
            unwrittenColumns(of: check, in: layout).isEmpty
            ? "correct the row"
            : "a merge would give these values to new rows, so include the columns in the stream"
        return DatabaseError(
            .invalidArgument,
            "table \"\(table)\": \(row) violates the CHECK constraint \"\(check.name)\", \(String(check.expression.unicodeScalars.prefix(256))); \(remedy)",
            reason: .checkViolation)
    }
}
