internal import CMarbleDuckDB
internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery

/// How DuckDB takes columns of a type of Arrow's; the same for all connections.
///
/// Values of a type that DuckDB doesn't have are texts there. Each column is handed over as a struct of its own: of a
/// struct with several, DuckDB keeps only the first one's memory.
final class SQLColumnType: @unchecked Sendable {
    // Sendable: DuckDB only reads what is made here.

    let arrowType: ArrowType
    private let schema: ArrowSchema
    private let conversions: SQLConnection
    private let isText: Bool
    /// To a type of DuckDB's that has all values.
    private let widening: ArrowConversion?
    /// To the layout of DuckDB's declared types.
    private let declaration: LeafConversion<FlightError>?
    private var converted: duckdb_arrow_converted_schema?
    /// DuckDB's type.
    private(set) var logicalType: duckdb_logical_type?

    /// - Parameters:
    ///   - field: its metadata counts only if it declares types.
    ///   - conversions: the connection that converts arrays; nil for the same one.
    init(
        _ field: ArrowField, on connection: SQLConnection,
        convertingOn conversions: SQLConnection? = nil
    ) throws(FlightError) {
        self.conversions = conversions ?? connection
        let type: ArrowType = field.type
        arrowType = type
        let declared: SQLScanType? = field.hasDeclaredTypes ? SQLScanType(field) : nil
        declaration = declared?.conversion
        let wider = Self.wider(type)
        widening = wider.flatMap { ArrowConversion(from: type, to: $0) }
        let native = ArrowSchema([ArrowField("", declaration?.field.type ?? wider ?? type)])
        if let declared {
            // DuckDB looks up a geometry's coordinate system in its catalog, which needs a transaction.
            try connection.beginReadOnly()
            defer { try? connection.run("ROLLBACK") }
            let found = try Self.convert(ArrowSchema([declared.field]), on: connection)
            (schema, isText, converted) = (native, false, found)
        } else if let found = try? Self.convert(native, on: connection) {
            (schema, isText, converted) = (native, false, found)
        } else {
            schema = ArrowSchema([ArrowField("", .utf8)])
            isText = true
            converted = try Self.convert(schema, on: connection)
        }
        var chunk = try convert(ArrowRecordBatch.empty(schema).columns[0])
        defer { duckdb.destroy_data_chunk(&chunk) }
        logicalType = duckdb.vector_get_column_type(duckdb.data_chunk_get_vector(chunk, 0))
    }

    deinit {
        duckdb.destroy_logical_type(&logicalType)
        duckdb.destroy_arrow_converted_schema(&converted)
    }

    /// The size of a value in DuckDB's vectors, if those hold the same numbers as Arrow's arrays; nil for other types.
    var numberWidth: Int? {
        guard !isText else { return nil }
        switch arrowType {
        case .int8, .int16, .int32, .int64, .uint8, .uint16, .uint32, .uint64, .float32, .float64,
            .date32, .timestamp(_, timezone: nil), .timestamp(.microsecond, _):
            return arrowType.byteWidth
        case .decimal32(let precision, _), .decimal64(let precision, _),
            .decimal128(let precision, _):
            return precision <= 4 ? 2 : precision <= 9 ? 4 : precision <= 18 ? 8 : 16
        default: return nil
        }
    }

    private static func wider(_ type: ArrowType) -> ArrowType? {
        switch type {
        case .float16: .float32
        case .decimal256(let precision, let scale) where precision <= 38:
            .decimal128(precision: precision, scale: scale)
        default: nil
        }
    }

    private static func convert(
        _ schema: ArrowSchema, on connection: SQLConnection
    ) throws(FlightError) -> duckdb_arrow_converted_schema? {
        let exported = CArrowSchema()
        ArrowCData.export(schema, to: exported.address)
        var converted: duckdb_arrow_converted_schema?
        try SQLFailure.check(
            duckdb.schema_from_arrow(connection.handle, exported.address, &converted))
        return converted
    }

    private static func texts(_ array: ArrowArray) -> ArrowArray {
        let texts = ArrowColumnBuilder(.utf8, expectedCount: array.length)
        for row in 0..<array.length {
            let value = array.value(at: row)
            texts.append(value == .null ? value : .text(ArrowValueText.text(value, array.type)))
        }
        return texts.finish()
    }

    /// Has a vector use the values of an array, which it keeps alive.
    func reference(_ array: ArrowArray, from vector: duckdb_vector?) throws(FlightError) {
        var chunk = try chunk(array)
        defer { duckdb.destroy_data_chunk(&chunk) }
        duckdb.vector_reference_vector(vector, duckdb.data_chunk_get_vector(chunk, 0))
    }

    /// The values of an array as the only column of a chunk, which the caller destroys.
    func chunk(_ array: ArrowArray) throws(FlightError) -> duckdb_data_chunk? {
        try convert(isText ? Self.texts(array) : widened(array))
    }

    private func widened(_ array: ArrowArray) throws(FlightError) -> ArrowArray {
        if let declaration { return try declaration.convert(array) }
        guard let widening else { return array }
        var byteCountMax = Int.max
        return try trusting(widening.convert(array, name: "", byteCountMax: &byteCountMax))
    }

    private func convert(_ array: ArrowArray) throws(FlightError) -> duckdb_data_chunk? {
        let exported = CArrowArray(try trusting(ArrowRecordBatch(schema: schema, columns: [array])))
        var chunk: duckdb_data_chunk?
        try SQLFailure.check(
            duckdb.data_chunk_from_arrow(conversions.handle, exported.address, converted, &chunk))
        return chunk
    }
}
