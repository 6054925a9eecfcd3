internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight

/// DuckDB sees a column of a type that it lacks, such as a decimal of more than 38 digits, as strings. This turns such strings in
/// the rows of a change back into the table's values.
extension DatabaseState.TableOutline {
    /// - Parameter find: returns the stored rows that some rows replace, and the positions of those that replace one. A string
    ///   that is the stored value's stands for that value. Nil if the rows aren't made of stored ones.
    func withValuesOfTexts(
        _ rows: ArrowRecordBatch,
        _ find: ((ArrowRecordBatch) async throws -> (rows: ArrowRecordBatch, found: [Int]))?
    ) async throws -> ArrowRecordBatch {
        let texts = rows.schema.fields.enumerated().compactMap { position, field -> (Int, Int)? in
            guard field.type == .utf8, let own = schema.index(of: field.name),
                ArrowConversion(from: .utf8, to: schema.fields[own].type) == nil,
                schema.fields[own].type != .null
            else { return nil }
            return (position, own)
        }
        guard !texts.isEmpty else { return rows }
        var (fields, columns) = (rows.schema.fields, rows.columns)
        func convert(_ position: Int, _ own: Int, stored: (rows: ArrowRecordBatch, found: [Int])?)
            throws
        {
            let field = schema.fields[own]
            let old = Dictionary(uniqueKeysWithValues: zip(stored?.found ?? [], 0...))
            let builder = ArrowColumnBuilder(field.type, expectedCount: rows.rowCount)
            for row in 0..<rows.rowCount {
                guard case .text(let text) = rows.columns[position].value(at: row) else {
                    builder.appendNull()
                    continue
                }
                let before = old[row].flatMap { stored?.rows.columns[own].value(at: $0) }
                if let before, before != .null,
                    ArrowValueText.text(before, field.type).exact == text.exact
                {
                    builder.append(before)
                } else {
                    builder.append(try Self.value(of: text, for: field))
                }
            }
            fields[position].type = field.type
            columns[position] = builder.finish()
        }
        // The stored rows are found by their keys, so those come first.
        let keyPositions = primaryKey.compactMap { schema.index(of: $0) }
        for (position, own) in texts where keyPositions.contains(own) {
            try convert(position, own, stored: nil)
        }
        let stored = try await find?(
            ArrowRecordBatch(schema: ArrowSchema(fields), columns: columns))
        for (position, own) in texts where !keyPositions.contains(own) {
            try convert(position, own, stored: stored)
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

    private static func value(of text: String, for field: ArrowField) throws(FlightError)
        -> ArrowValue
    {
        guard case .decimal256(let precision, let scale) = field.type else {
            throw FlightError(
                .unimplemented,
                "column \"\(field.name)\" is \(field.type), which SQL can read but can't set to a new value; write it with do_put"
            )
        }
        guard let number = ExactNumber(text), case .at(let value) = number.place(scale: Int(scale)),
            number.digits.isEmpty
                || number.digits.count + number.exponent + Int(scale) <= Int(precision)
        else {
            throw FlightError(
                .invalidArgument,
                "column \"\(field.name)\" is \(field.type), which can't hold '\(text.prefix(100))' without a loss"
            )
        }
        return .decimal(value)
    }
}
