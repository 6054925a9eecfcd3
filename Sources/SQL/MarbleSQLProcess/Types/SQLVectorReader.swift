internal import CMarbleDuckDB
internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery

/// Reads in a result's vector what DuckDB's export to Arrow silently loses.
struct SQLVectorReader {
    private let type: SQLResultType
    private let column: String
    private let isStored: Bool
    private let data: UnsafeMutableRawPointer?
    private let validity: UnsafeMutablePointer<UInt64>?
    private let children: [SQLVectorReader]
    /// A union's member of each row.
    private let tags: UnsafeMutableRawPointer?

    /// - Parameter vector: a flat one, which must outlive the reader.
    init(_ vector: duckdb_vector?, _ type: SQLResultType, column: String, isStored: Bool) {
        (self.type, self.column, self.isStored) = (type, column, isStored)
        let hasData: Bool = type.isLossy && ![.structure, .union, .array].contains(type.kind)
        data = hasData ? duckdb.vector_get_data(vector) : nil
        validity = duckdb.vector_get_validity(vector)
        tags =
            type.kind == .union
            ? duckdb.vector_get_data(duckdb.struct_vector_get_child(vector, 0)) : nil
        children = (type.isLossy ? type.children : []).enumerated().map { position, child in
            let values: duckdb_vector? =
                switch type.kind {
                case .structure: duckdb.struct_vector_get_child(vector, idx_t(position))
                case .union: duckdb.struct_vector_get_child(vector, idx_t(position + 1))
                case .array: duckdb.array_vector_get_child(vector)
                default: duckdb.list_vector_get_child(vector)
                }
            return SQLVectorReader(values, child, column: column, isStored: isStored)
        }
    }

    /// Refuses values that the column's Arrow type can't hold.
    ///
    /// - Parameter times: gets the values of `TIME WITH TIME ZONE`, depth first.
    func read(_ rows: Range<Int>, times: inout [ZonedTime]) throws(FlightError) {
        guard type.isLossy else { return }
        for row in rows where isValid(row) {
            switch (type.kind, type.field.type) {
            case (.interval, _):
                guard !word(2 * row + 1).multipliedReportingOverflow(by: 1000).overflow else {
                    throw FlightError(
                        .invalidArgument,
                        "column \"\(column)\" has an INTERVAL whose hours, minutes and seconds exceed 292 years, which Arrow can't hold; express it in days or months, or cast it to VARCHAR"
                    )
                }
            case (.unsignedHugeint, _):
                guard isStored || word(2 * row + 1) >= 0 else {
                    throw .largeUnsignedHugeint(in: column)
                }
            case (.timeWithZone, _):
                times.append(
                    ZonedTime(
                        microseconds: word(row) >> 24,
                        offsetSeconds: ZonedTime.offsetMax - (word(row) & 0xFF_FFFF)))
            case (.list, _), (.map, _):
                let start: Int = word(2 * row)
                try children[0].read(start..<start + word(2 * row + 1), times: &times)
            case (.array, .fixedSizeList(_, let size)):
                try children[0].read(row * size..<(row + 1) * size, times: &times)
            case (.union, _):
                let member: SQLVectorReader =
                    children[Int(tags?.load(fromByteOffset: row, as: UInt8.self) ?? 0)]
                guard !isStored || member.isValid(row) else {
                    throw .unsupported(
                        "a UNION value whose member is NULL, in column \"\(column)\",",
                        "a table would return it as NULL, without its tag. Store NULL instead")
                }
                try member.read(row..<row + 1, times: &times)
            default:
                for child in children { try child.read(row..<row + 1, times: &times) }
            }
        }
    }

    private func isValid(_ row: Int) -> Bool {
        validity.map { $0[row / 64] >> UInt64(row % 64) & 1 == 1 } ?? true
    }

    private func word(_ position: Int) -> Int {
        data?.loadUnaligned(fromByteOffset: position * 8, as: Int.self) ?? 0
    }
}
