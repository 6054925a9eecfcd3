/// Decodes the rows of record batches as `Decodable` values; the inverse of `ArrowRowEncoder`.
public struct ArrowRowDecoder: Sendable {
    /// Creates a decoder.
    public init() {}

    /// Decodes the rows of a batch. Each property is read from the column named by its coding key,
    /// and other columns are ignored.
    ///
    /// An integer property can also be read from any other integer, date, time, timestamp, duration
    /// or month column, if the value fits. A floating-point property can be read from integers that
    /// it represents exactly. A union is decoded as its selected value. Intervals other than
    /// year-month cannot be decoded; read them with `ArrowColumn`.
    ///
    /// Throws `invalidArgument`, naming the row and column, if a column is missing or a value does
    /// not fit its property.
    public func decode<Row: Decodable>(
        _ type: Row.Type = Row.self, from batch: ArrowRecordBatch
    ) throws(ArrowError) -> [Row] {
        var rows: [Row] = []
        rows.reserveCapacity(batch.rowCount)
        let type = ArrowType.struct(batch.schema.fields)
        for row in 0..<batch.rowCount {
            let value = ArrowValue.structure(batch.columns.map { $0.value(at: row) })
            do {
                rows.append(try RowValueDecoder.decode(Row.self, value, type, []))
            } catch {
                throw RowCodingError.arrowError(error, row: row)
            }
        }
        return rows
    }
}
