/// Turns batches of one schema into batches of another: columns are found by name, and those that are
/// missing hold nulls.
package struct ArrowBatchConversion: Sendable {
    private enum Column: Sendable {
        case converted(position: Int, ArrowConversion)
        case nulls
    }

    private let target: ArrowSchema
    private let columns: [Column]

    /// Columns that only the source has are left out.
    ///
    /// Throws `invalidArgument`, naming the column, if one is missing that may hold no nulls, or if its
    /// type can't be converted.
    package init(from source: ArrowSchema, to target: ArrowSchema) throws(ArrowError) {
        self.target = target
        var columns: [Column] = []
        for field in target.fields {
            guard let position = source.index(of: field.name) else {
                guard field.nullable else {
                    throw ArrowError(
                        .invalidArgument,
                        "column \"\(field.name)\" is missing and is not nullable")
                }
                columns.append(.nulls)
                continue
            }
            let type = source.fields[position].type
            guard let conversion = ArrowConversion(from: type, to: field.type) else {
                throw ArrowError(
                    .invalidArgument,
                    "column \"\(field.name)\" is \(type), which can't be converted to \(field.type)"
                )
            }
            columns.append(.converted(position: position, conversion))
        }
        self.columns = columns
    }

    /// The rows as a batch of the other schema; `byteCountMax` is that of `ArrowConversion.convert`.
    ///
    /// Throws `invalidArgument`, naming the first row of a column whose value doesn't fit, and
    /// `limitExceeded`. Nulls where the schema allows none are not looked for.
    package func convert(
        _ batch: ArrowRecordBatch, byteCountMax: inout Int
    ) throws(ArrowError) -> ArrowRecordBatch {
        var converted: [ArrowArray] = []
        for (field, column) in zip(target.fields, columns) {
            switch column {
            case .converted(let position, let conversion):
                converted.append(
                    try conversion.convert(
                        batch.columns[position], name: field.name, byteCountMax: &byteCountMax))
            case .nulls:
                converted.append(
                    try ArrowConversion.nulls(
                        batch.rowCount, of: field.type, name: field.name,
                        byteCountMax: &byteCountMax))
            }
        }
        return ArrowRecordBatch(checked: target, rowCount: batch.rowCount, columns: converted)
    }
}
