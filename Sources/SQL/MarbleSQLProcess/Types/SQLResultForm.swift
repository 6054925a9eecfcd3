package import MarbleArrow
package import MarbleFlight
internal import MarbleQuery

/// Which Arrow types the columns of a result have.
package struct SQLResultForm: Sendable {
    /// Whether they are as a table stores them: with declared types, and without any loss.
    var isStored: Bool = false
    /// Whether `ENUM` values are strings, as in tables, instead of dictionaries.
    var hasEnumStrings: Bool = false

    /// Rows in stored form, as a query would return them.
    package static func returned(_ rows: ArrowRecordBatch) throws(FlightError) -> ArrowRecordBatch {
        guard rows.schema.hasDeclaredTypes else { return rows }
        var (fields, columns): ([ArrowField], [ArrowArray]) = (rows.schema.fields, rows.columns)
        for (position, field) in rows.schema.fields.enumerated() {
            let conversion = LeafConversion<FlightError>(field) { leaf in
                switch leaf.declaredType {
                case .unsignedHugeint:
                    leaf.type = .decimal128(precision: 38, scale: 0)
                    return { (value) throws(FlightError) in
                        guard case .decimal(let number) = value, number.int128 == nil else {
                            return value
                        }
                        throw .largeUnsignedHugeint(in: field.name)
                    }
                case .timeWithZone:
                    leaf.type = .time64(.microsecond)
                    return { value in
                        guard case .text(let text) = value else { return value }
                        return ZonedTime(text).map { .int(Int64($0.microseconds)) } ?? .null
                    }
                default: return nil
                }
            }
            fields[position] = (conversion?.field ?? field).withoutDeclaredTypes
            if let conversion { columns[position] = try conversion.convert(columns[position]) }
        }
        return try trusting(ArrowRecordBatch(schema: ArrowSchema(fields), columns: columns))
    }
}

extension LeafConversion<FlightError> {
    /// Converts values that DuckDB or a table has checked.
    func convert(_ array: ArrowArray) throws(FlightError) -> ArrowArray {
        var row: Int = 0
        return try trusting(convert(array, row: &row).makeArray())
    }
}

extension FlightError {
    static func largeUnsignedHugeint(in column: String) -> FlightError {
        FlightError(
            .invalidArgument,
            "column \"\(column)\" has a UHUGEINT of 2^127 or more, which the result's decimal128 can't hold; cast it to VARCHAR"
        )
    }
}
