/// Builds a record batch row by row. For each row, append one value to each column.
///
/// The builder has value semantics: a copy starts with the same rows, and is independent.
public struct ArrowRecordBatchBuilder {
    /// What no two builders share once one of them is written to.
    private final class Identity {}

    /// The columns' names and types.
    public let schema: ArrowSchema
    private var identity = Identity()
    private var builders: [ArrowColumnBuilder]

    /// Creates a builder with capacity for `expectedRowCount` rows.
    public init(schema: ArrowSchema, expectedRowCount: Int = 0) {
        self.schema = schema
        builders = schema.fields.map {
            ArrowColumnBuilder($0.type, expectedCount: expectedRowCount)
        }
    }

    /// One builder per column, in the order of the schema's fields. Copying this builder
    /// invalidates the column builders that you obtained earlier; read the property again.
    public var columns: [ArrowColumnBuilder] {
        mutating get {
            if !isKnownUniquelyReferenced(&identity) {
                identity = Identity()
                builders = builders.map { $0.copy() }
            }
            return builders
        }
    }

    /// The number of appended rows.
    public var rowCount: Int {
        builders.first?.count ?? 0
    }

    /// Appends a row of a batch whose columns have the same types.
    public mutating func append(from batch: ArrowRecordBatch, row: Int) {
        let columns = self.columns
        guard batch.columns.count == columns.count else {
            let flaw =
                "a row of \(batch.columns.count) columns can't be appended to \(columns.count)"
            return columns.forEach { $0.refuse(flaw) }
        }
        for (builder, column) in zip(columns, batch.columns) {
            builder.append(from: column, row: row)
        }
    }

    /// Returns the appended rows as a batch, and resets the builder.
    ///
    /// Throws `invalidArgument`, naming the column and row, if a value was rejected, if a
    /// non-nullable column contains a null, or if the columns differ in length.
    public mutating func makeBatch() throws(ArrowError) -> ArrowRecordBatch {
        let columns = self.columns
        let rowCount = self.rowCount
        let mistakes = zip(schema.fields, columns).compactMap { field, column in
            column.close().map { (field, $0) }
        }
        if let (field, mistake) = mistakes.min(by: { $0.1.row < $1.1.row }) {
            columns.forEach { $0.discard() }
            throw Self.invalid(field, mistake.row, mistake.flaw)
        }
        for (field, column) in zip(schema.fields, columns) where column.count != rowCount {
            let count = column.count
            columns.forEach { $0.discard() }
            throw ArrowError(
                .invalidArgument,
                "column \"\(field.name)\" has \(count) values, but \"\(schema.fields[0].name)\" has "
                    + "\(rowCount): append one to each column, row by row")
        }
        let arrays = columns.map { $0.takeArray() }
        for (field, array) in zip(schema.fields, arrays)
        where !field.nullable && array.markedNullCount > 0 {
            let row = (0..<rowCount).first { array.isNull($0) } ?? 0
            throw Self.invalid(field, row, "is null, but the column is not nullable")
        }
        return ArrowRecordBatch(checked: schema, rowCount: rowCount, columns: arrays)
    }

    /// Returns the appended rows as a batch, like `makeBatch`, but traps instead of throwing. Use
    /// it for rows that are known to be valid.
    public mutating func finish() -> ArrowRecordBatch {
        do throws(ArrowError) {
            return try makeBatch()
        } catch {
            fatalError(error.message)
        }
    }

    private static func invalid(_ field: ArrowField, _ row: Int, _ flaw: String) -> ArrowError {
        ArrowError(.invalidArgument, "column \"\(field.name)\" in row \(row): \(flaw)")
    }
}
