internal import CMarbleDuckDB
internal import MarbleViews

/// The values of one argument in a call from DuckDB.
struct FunctionArgument {
    /// The raw values are those of `duckdb_type`.
    enum Kind: Int32 {
        case boolean = 1, int8, int16, int32, int64, uint8, uint16, uint32, uint64, float, double
        case timestamp, date
        case int128 = 16, text, blob, decimal, seconds, milliseconds, nanoseconds
        case zonedTimestamp = 31, any = 34

        func withLogicalType(_ body: (duckdb_logical_type?) -> Void) {
            var type = duckdb.create_logical_type(rawValue)
            body(type)
            duckdb.destroy_logical_type(&type)
        }
    }

    let encoding: ReserveValue
    private let width: Int
    private let data: UnsafeRawPointer
    private let validity: UnsafeMutablePointer<UInt64>?

    /// DuckDB stores a longer string outside its vector.
    private static let inlineByteCountMax: Int = 12

    /// Nil if an argument has a type that no state holds.
    static func all(_ count: Int, of chunk: duckdb_data_chunk?) -> [FunctionArgument]? {
        let all = (0..<count).compactMap { Self(duckdb.data_chunk_get_vector(chunk, idx_t($0))) }
        return all.count == count ? all : nil
    }

    private init?(_ vector: duckdb_vector?) {
        var type = duckdb.vector_get_column_type(vector)
        defer { duckdb.destroy_logical_type(&type) }
        let kind = Kind(rawValue: duckdb.get_type_id(type))
        switch kind == .decimal ? Kind(rawValue: duckdb.decimal_internal_type(type)) : kind {
        case .int8: (encoding, width) = (.signed, 1)
        case .int16: (encoding, width) = (.signed, 2)
        case .int32, .date: (encoding, width) = (.signed, 4)
        case .int64, .timestamp, .seconds, .milliseconds, .nanoseconds, .zonedTimestamp:
            (encoding, width) = (.signed, 8)
        case .int128: (encoding, width) = (.signed, 16)
        case .boolean, .uint8: (encoding, width) = (.unsigned, 1)
        case .uint16: (encoding, width) = (.unsigned, 2)
        case .uint32: (encoding, width) = (.unsigned, 4)
        case .uint64: (encoding, width) = (.unsigned, 8)
        case .float: (encoding, width) = (.float, 4)
        case .double: (encoding, width) = (.float, 8)
        case .text, .blob: (encoding, width) = (.string, 16)
        case .decimal, .any, nil: return nil
        }
        guard let values = duckdb.vector_get_data(vector) else { return nil }
        (data, validity) = (UnsafeRawPointer(values), duckdb.vector_get_validity(vector))
    }

    func has(_ row: Int) -> Bool {
        guard let validity else { return true }
        return validity[row >> 6] &>> UInt64(row & 63) & 1 == 1
    }

    /// A null has no bytes.
    subscript(row: Int) -> UnsafeRawBufferPointer {
        guard has(row) else { return .init(start: nil, count: 0) }
        let value = data + row * width
        guard encoding == .string else { return .init(start: value, count: width) }
        let count = Int(value.loadUnaligned(as: UInt32.self))
        return .init(
            start: count <= Self.inlineByteCountMax
                ? value + 4 : value.loadUnaligned(fromByteOffset: 8, as: UnsafeRawPointer.self),
            count: count)
    }

    func double(at row: Int) -> Double {
        data.loadUnaligned(fromByteOffset: 8 * row, as: Double.self)
    }

    /// It is 0 for null.
    func int64(at row: Int) -> Int64 {
        has(row) ? data.loadUnaligned(fromByteOffset: 8 * row, as: Int64.self) : 0
    }
}
