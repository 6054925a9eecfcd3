internal import CMarbleDuckDB
internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery
internal import NIOConcurrencyHelpers

/// Turns the chunks of a result into batches of a form.
struct SQLResultColumns {
    let schema: ArrowSchema
    private let exported: ArrowSchema
    private let types: [SQLResultType]
    private let form: SQLResultForm
    /// Whether batches stay as DuckDB exports them.
    private let isAsExported: Bool

    /// - Parameter exported: the schema that DuckDB has made of the types.
    init(_ types: [duckdb_logical_type?], exported: ArrowSchema, form: SQLResultForm) {
        let exported: ArrowSchema =
            form.isStored ? SQLTimeZone.applying(SQLTimeZone.utc, to: exported) : exported
        self.types = zip(types, exported.fields).map { SQLResultType($0, exported: $1, form: form) }
        schema = ArrowSchema(self.types.map(\.field))
        (self.exported, self.form) = (exported, form)
        isAsExported = schema.fields == exported.fields
    }

    func batch(of chunk: duckdb_data_chunk?, options: duckdb_arrow_options?) throws(FlightError)
        -> ArrowRecordBatch
    {
        let array = CArrowArray()
        try SQLFailure.check(duckdb.data_chunk_to_arrow(options, chunk, array.address))
        var batch = try trusting(array.batch(as: exported))
        if form.hasEnumStrings { batch = try trusting(batch.decodingDictionaries()) }
        var columns: [ArrowArray] = batch.columns
        for (position, type) in types.enumerated() where type.isLossy {
            var times: [ZonedTime] = []
            try SQLVectorReader(
                duckdb.data_chunk_get_vector(chunk, idx_t(position)), type, column: type.field.name,
                isStored: form.isStored
            ).read(0..<batch.rowCount, times: &times)
            guard let conversion = Self.completion(of: type.field, times: times) else { continue }
            columns[position] = try conversion.convert(columns[position])
        }
        return isAsExported
            ? batch : try trusting(ArrowRecordBatch(schema: schema, columns: columns))
    }

    /// Makes stored values of exported ones.
    private static func completion(of field: ArrowField, times: [ZonedTime])
        -> LeafConversion<FlightError>?
    {
        let remaining = NIOLockedValueBox<ArraySlice<ZonedTime>>(times[...])
        return LeafConversion<FlightError>(field) { leaf in
            switch leaf.declaredType {
            case .timeWithZone:
                return { _ in
                    remaining.withLockedValue { $0.popFirst() }.map { .text($0.text) } ?? .null
                }
            case .unsignedHugeint:
                return { value in
                    guard case .decimal(let number) = value else { return value }
                    return .decimal(ArrowInt256(high: 0, low: number.low))
                }
            default: return nil
            }
        }
    }
}
