package import MarbleArrow
import MarbleEnvironment
import MarbleQuery

/// What a column gets in a write that omits it.
package struct ColumnDefault: Sendable {
    let field: ArrowField
    /// A generated column gets its value even if a write has one.
    let generation: ColumnGeneration?
    /// One row with the value; nil if DuckDB has to evaluate the expression.
    private let constant: ArrowRecordBatch?

    static let metadataKey: String = "marble.default"

    /// Nil for a column whose default is null.
    package init?(_ field: ArrowField) {
        (self.field, generation) = (field, field.generation)
        let text: String = field.defaultExpression ?? "null"
        guard generation != nil || text.lowercased() != "null" else { return nil }
        constant = generation == nil ? Self.constant(text, for: field) : nil
    }

    /// The defaults of a table's columns that a stream lacks.
    ///
    /// - Parameter generates: whether to add the generated columns that the stream has.
    static func omitted(by stream: ArrowSchema, in table: ArrowSchema, generates: Bool = true)
        -> [ColumnDefault]
    {
        table.fields.compactMap {
            stream.index(of: $0.name) == nil || generates && $0.generation != nil
                ? ColumnDefault($0) : nil
        }
    }

    var needsDuckDB: Bool { constant == nil }

    /// Nil if DuckDB has to evaluate the expression.
    package var value: ArrowValue? { constant?.columns[0].value(at: 0) }

    private static func constant(_ text: String, for field: ArrowField) -> ArrowRecordBatch? {
        var position: Int = 0
        guard field.isPlain, let expression = try? RowExpression(text),
            let literal = PlainLiteral(expression, at: &position, for: field.type),
            expression.token(position) == nil
        else { return nil }
        var rows = ArrowRecordBatchBuilder(schema: ArrowSchema([field]))
        switch (literal, field.type) {
        case (.string(let value), _): rows.columns[0].append(.text(value))
        case (.bool(let value), _): rows.columns[0].append(.bool(value))
        case (.number(let digits), .float64):
            guard let value = Double(digits) else { return nil }
            rows.columns[0].append(.double(value))
        case (.number(let digits), .decimal128(let precision, let scale)):
            guard let number = ExactNumber(digits),
                case .at(let value) = number.place(scale: Int(scale)),
                number.digits.isEmpty
                    || number.digits.count + number.exponent + Int(scale) <= Int(precision)
            else { return nil }
            rows.columns[0].append(.decimal(value))
        case (.number(let digits), _):
            guard let value = Int64(digits) else { return nil }
            rows.columns[0].append(.int(value))
        }
        // DuckDB reports a value that doesn't fit.
        return try? rows.makeBatch()
    }

    /// A batch followed by the columns of some defaults.
    ///
    /// - Parameter evaluated: the values of those that need DuckDB, with the columns' names and types.
    static func adding(
        _ defaults: [ColumnDefault], to batch: ArrowRecordBatch, evaluated: ArrowRecordBatch?,
        byteCountMax: Int
    ) throws(ArrowError) -> ArrowRecordBatch {
        guard !defaults.isEmpty else { return batch }
        try checkSize(of: defaults, rowCount: batch.rowCount, byteCountMax: byteCountMax)
        var (fields, columns) = (batch.schema.fields, batch.columns)
        for omitted in defaults {
            let repeated: ArrowRecordBatch? = try omitted.constant?.take(
                rows: repeatElement(0, count: batch.rowCount))
            guard let column = repeated?.columns[0] ?? evaluated?.column(omitted.field.name) else {
                preconditionFailure("the default of \(omitted.field.name) wasn't evaluated")
            }
            if omitted.generation != nil,
                let given = fields.firstIndex(where: { $0.name == omitted.field.name })
            {
                fields.remove(at: given)
                columns.remove(at: given)
            }
            fields.append(omitted.field)
            columns.append(column)
        }
        // Nulls are checked against the table's columns afterwards.
        return try ArrowRecordBatch(schema: ArrowSchema(fields).allowingNulls, columns: columns)
    }

    /// Throws if the defaults of so many rows certainly exceed a size.
    static func checkSize(of defaults: [ColumnDefault], rowCount: Int, byteCountMax: Int)
        throws(ArrowError)
    {
        let rowByteCount: Int = defaults.reduce(0) { sum, omitted in
            guard case .text(let text)? = omitted.value else {
                return sum + (omitted.field.type.byteWidth ?? 4)
            }
            return sum + 4 + text.utf8.count
        }
        guard rowCount > byteCountMax / max(rowByteCount, 4) else { return }
        throw ArrowError(
            .limitExceeded,
            "with the defaults of its omitted columns, the batch exceeds \(byteText(byteCountMax)); send smaller batches"
        )
    }
}

extension ArrowSchema {
    /// The same columns, all nullable, without the schema's metadata.
    var allowingNulls: ArrowSchema {
        ArrowSchema(
            fields.map { ArrowField($0.name, $0.type, nullable: true, metadata: $0.metadata) })
    }
}
