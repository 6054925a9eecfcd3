/// Encodes `Encodable` values as a record batch, with one row per value and one column per
/// property.
///
/// Every value passes through `Codable`, so the encoder suits small numbers of rows, such as
/// settings, results and tests. For bulk data, use `ArrowRecordBatchBuilder`.
/// `ArrowSchema.init(inferredFrom:)` lists the mapping of Swift types to Arrow types.
public struct ArrowRowEncoder: Sendable {
    private let schema: ArrowSchema?

    /// Creates an encoder that infers the schema from the row type.
    public init() {
        schema = nil
    }

    /// Creates an encoder with an explicit schema. Each property is written to the column named by
    /// its coding key, and columns without a property are null.
    ///
    /// Integers can also be written to floating-point columns that represent them exactly and, in
    /// the column's unit, to date, time, timestamp, duration and month columns. An enum with
    /// associated values is written to a struct with one nullable field per case.
    ///
    /// Union columns, and interval columns other than year-month, accept only nulls. Use
    /// `ArrowRecordBatchBuilder` to fill them.
    public init(schema: ArrowSchema) {
        self.schema = schema
    }

    /// Encodes rows as a batch. Throws `invalidArgument`, naming the row and column, if a value has
    /// no column or does not fit it, and `unsupportedType` if no schema can be inferred.
    public func encode<Row: Codable>(_ rows: [Row]) throws(ArrowError) -> ArrowRecordBatch {
        if let schema { return try encode(rows, as: schema) }
        return try encode(rows, as: ArrowSchema(inferredFrom: Row.self))
    }

    /// Encodes rows of a type that is not decodable, which requires an explicit schema. Throws the
    /// same errors as the other overload, and `invalidArgument` if the encoder has no schema.
    @_disfavoredOverload
    public func encode<Row: Encodable>(_ rows: [Row]) throws(ArrowError) -> ArrowRecordBatch {
        guard let schema else {
            throw ArrowError(
                .invalidArgument,
                "a schema can only be inferred from a type that is also Decodable; pass a schema to "
                    + "ArrowRowEncoder(schema:)")
        }
        return try encode(rows, as: schema)
    }

    private func encode<Row: Encodable>(
        _ rows: [Row], as schema: ArrowSchema
    ) throws(ArrowError) -> ArrowRecordBatch {
        var builder = ArrowRecordBatchBuilder(schema: schema, expectedRowCount: rows.count)
        let type = ArrowType.struct(schema.fields)
        for (number, row) in rows.enumerated() {
            do {
                guard case .structure(let values) = try RowValueEncoder.value(row, type, []) else {
                    throw RowCodingError("is not a struct with properties")
                }
                for (column, value) in zip(builder.columns, values) { column.append(value) }
            } catch {
                throw RowCodingError.arrowError(error, row: number)
            }
        }
        return try builder.makeBatch()
    }
}
