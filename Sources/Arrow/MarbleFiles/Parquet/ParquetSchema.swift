internal import Foundation
internal import MarbleArrow

/// The columns that the footer of a Parquet file declares.
struct ParquetSchema {
    /// A field that has values instead of other fields.
    struct Leaf {
        /// The name and position of the top-level column that contains it.
        var name: String
        var column: Int
        var isColumn: Bool
        var isInt96: Bool
        var precision: Int
        var hasNanoseconds: Bool
        var isAdjustedToUTC: Bool
    }

    /// For a file that DuckDB can't read.
    static let remedy = "if the file is intact, convert it to Arrow, for example with pyarrow"

    private(set) var names: [String] = []
    private(set) var leaves: [Leaf] = []
    /// The types of the leaves in the Arrow schema that pyarrow, Polars and others store in the footer.
    private var storedTypes: [ArrowType] = []

    init(_ file: InputFile, _ readers: any TypedReaders) throws {
        let opened = try file.open()
        defer { withExtendedLifetime(opened) {} }
        let elements = try readers.strings(
            "SELECT name, num_children::VARCHAR, type, precision::VARCHAR, logical_type "
                + "FROM parquet_schema('\(opened.literalPath)')", name: file.name)
        // The elements are a tree in depth-first order, which begins with its root.
        var pendingCount = 0
        for element in elements.dropFirst() {
            let isColumn = pendingCount == 0
            if isColumn { names.append(element[0]) } else { pendingCount -= 1 }
            let childCount = max(Int(element[1]) ?? 0, 0)
            pendingCount += childCount
            guard childCount == 0, let name = names.last else { continue }
            leaves.append(
                Leaf(
                    name: name, column: names.count - 1, isColumn: isColumn,
                    isInt96: element[2] == "INT96", precision: Int(element[3]) ?? 0,
                    hasNanoseconds: element[4].contains("NANOS=NanoSeconds"),
                    isAdjustedToUTC: element[4].contains("isAdjustedToUTC=1")))
        }
        let stored = try? readers.strings(
            "SELECT decode(value) FROM parquet_kv_metadata('\(opened.literalPath)') "
                + "WHERE key = 'ARROW:schema'::BLOB", name: file.name)
        if let text = stored?.first?.first, let data = Data(base64Encoded: text) {
            var reader = ArrowStreamReader()
            reader.append(ArrowBuffer([UInt8](data)))
            _ = try? reader.next()
            storedTypes = reader.schema?.fields.flatMap(\.type.leaves) ?? []
        }
    }

    /// DuckDB's schema with what it loses: names that differ only in case, durations, and the UTC flag of nanoseconds.
    func restoring(_ schema: ArrowSchema) -> ArrowSchema {
        var fields = schema.fields
        if fields.count == names.count, Set(names).count == names.count, !names.contains("") {
            for position in fields.indices { fields[position].name = names[position] }
        }
        guard fields.flatMap(\.type.leaves).count == leaves.count else {
            return ArrowSchema(fields)
        }
        var position = -1
        for column in fields.indices {
            fields[column].type = fields[column].type.replacingLeaves { type in
                position += 1
                let stored = storedTypes.count == leaves.count ? storedTypes[position] : type
                if type == .int64, case .duration = stored { return stored }
                let isLocal = type == .timestamp(.nanosecond, timezone: nil)
                return isLocal && leaves[position].isAdjustedToUTC
                    ? .timestamp(.nanosecond, timezone: "UTC") : type
            }
        }
        return ArrowSchema(fields)
    }

    /// The first leaf whose nanoseconds DuckDB's schema lacks.
    func firstTruncatedLeaf(in schema: ArrowSchema) -> Leaf? {
        func count(_ column: Int) -> Int {
            guard column < schema.fields.count else { return 0 }
            return schema.fields[column].type.leaves.count {
                if case .timestamp(.nanosecond, _) = $0 { true } else { $0 == .time64(.nanosecond) }
            }
        }
        let fine = Dictionary(grouping: leaves.filter(\.hasNanoseconds), by: \.column)
        return fine.filter { count($0.key) < $0.value.count }.min { $0.key < $1.key }?.value.first
    }

    /// A copy of the file in which nanosecond times are marked as local; the file itself if they can't be found.
    ///
    /// DuckDB 1.5 truncates them to microseconds only if they are marked as UTC. `restoring` adds the mark again.
    func withLocalNanoseconds(_ file: InputFile) throws -> InputFile {
        // parquet.thrift in the compact protocol: TIME or TIMESTAMP { isAdjustedToUTC: true, unit: { NANOS: {} } }.
        let (kinds, fields): ([UInt8], [UInt8]) = ([0x7C, 0x8C], [0x11, 0x1C, 0x3C, 0, 0, 0])
        let end = try file.byteCount() - 8
        guard end > 0 else { return file }
        let length = try file.bytes(in: end..<end + 4).reversed().reduce(0) { $0 << 8 | Int($1) }
        guard length <= end else { return file }
        let footer = try file.bytes(in: end - length..<end)
        let offsets = footer.indices.dropFirst().filter {
            kinds.contains(footer[$0 - 1]) && footer[$0...].starts(with: fields)
        }
        guard offsets.count == leaves.count(where: { $0.hasNanoseconds && $0.isAdjustedToUTC })
        else {
            return file
        }
        return try file.patched(offsets.map { (end - length + $0, 0x12) })
    }
}

extension TypedReaders {
    /// The rows of a query that selects strings; null is the empty string.
    func strings(_ sql: String, name: String) throws -> [[String]] {
        let batches = try query(sql, name: name, remedy: ParquetSchema.remedy) { $0 }
        var rows: [[String]] = []
        while let batch = try batches.next() {
            rows += (0..<batch.rowCount).map { row in
                batch.columns.map {
                    if case .text(let text) = $0.value(at: row) { text } else { "" }
                }
            }
        }
        return rows
    }
}

extension ArrowType {
    fileprivate var leaves: [ArrowType] {
        children.isEmpty ? [self] : children.flatMap(\.type.leaves)
    }

    /// Visits the leaves in the order of `leaves`. Only the nested types that DuckDB returns for Parquet are rebuilt.
    fileprivate func replacingLeaves(_ replace: (ArrowType) -> ArrowType) -> ArrowType {
        guard !children.isEmpty else { return replace(self) }
        var fields = children
        for position in fields.indices {
            fields[position].type = fields[position].type.replacingLeaves(replace)
        }
        return switch self {
        case .list: .list(fields[0])
        case .struct: .struct(fields)
        case .map(_, let isSorted): .map(entries: fields[0], keysSorted: isSorted)
        default: self
        }
    }
}
