internal import MarbleArrow
internal import MarbleConnector
internal import MarbleFiles
internal import MarbleQuery

/// The columns and the key of the table that receives the messages.
struct TableDefinition: Sendable, Equatable {
    typealias Write = (rows: ArrowRecordBatch, operation: SourceCommit.Operation)

    /// What the rows of one write have in common.
    private enum Shape: Hashable {
        case upsert(omitting: [Int])
        case delete
    }

    static let addColumnsOption: String = "marble.add_columns"
    static let sqlTypesOption: String = "marble.sql_types"
    /// Narrower items take little more memory than their text.
    private static let narrowFieldCountMax: Int = 3

    let schema: ArrowSchema
    let keyNames: [String]
    let key: [Int]

    init(_ schema: ArrowSchema, keyNames: [String]) {
        (self.schema, self.keyNames) = (schema, keyNames)
        key = keyNames.compactMap { schema.index(of: $0) }
    }

    var addsColumns: Bool { schema.metadata[Self.addColumnsOption] == "true" }
    var hasSQLTypes: Bool { schema.metadata[Self.sqlTypesOption] == "true" }
    var watermarkColumn: Int? {
        schema.metadata["marble.watermark_column"].flatMap(schema.index(of:))
    }
    var metadataColumns: [MetadataColumn] {
        MetadataColumn.allCases.filter { schema.index(of: $0.name) != nil }
    }

    /// An upper bound for the fields of structs in lists and maps, where even `{}` and `null` take the space of all fields.
    func repeatedFieldCount(in text: [UInt8]) -> Int {
        func width(_ type: ArrowType) -> Int {
            if case .struct(let fields) = type { return fields.map { width($0.type) }.max() ?? 0 }
            return ArrowSchema(type.children).nestedColumnCount
        }
        let widest: Int = width(.struct(schema.fields))
        guard widest > Self.narrowFieldCountMax else { return 0 }
        return widest
            * text.indices.count {
                text[$0] == UInt8(ascii: "{")
                    || text[$0] == UInt8(ascii: "n") && text[$0...].starts(with: "null".utf8)
            }
    }

    /// Groups the changes into few writes, and preserves the order of each key's changes.
    func writes(_ changes: [ChangeSet.Change], _ converted: JSONRowConverter.Conversion) throws
        -> [Write]
    {
        let fields: [ArrowField] = schema.fields.map {
            ArrowField($0.name, $0.type.valueType, metadata: $0.metadata)
        }
        let all: ArrowRecordBatch = try ArrowRecordBatch(
            schema: ArrowSchema(fields), columns: converted.columns)
        guard !converted.omitted.isEmpty || changes.contains(where: \.isDelete) else {
            return [(all, .upsert)]
        }
        var groups: [(shape: Shape, rows: [Int])] = []
        var (groupOfShape, groupOfKey): ([Shape: Int], [[UInt8]: Int]) = ([:], [:])
        // A column that the cluster completes or normalizes can't prove that two keys differ.
        let distinctive: [ArrowArray] = key.filter {
            all.columns[$0].nullCount == 0 && (fields[$0].declaredType ?? .uuid) == .uuid
        }.map { all.columns[$0] }
        for (row, change) in changes.enumerated() {
            let shape: Shape =
                change.isDelete ? .delete : .upsert(omitting: converted.omitted[row] ?? [])
            let identity: [UInt8] = Self.identity(of: row, distinctive)
            var group: Int = groupOfShape[shape] ?? -1
            if group < groupOfKey[identity] ?? 0 {
                (group, groupOfShape[shape]) = (groups.count, groups.count)
                groups.append((shape, []))
            }
            groups[group].rows.append(row)
            if !key.isEmpty { groupOfKey[identity] = group }
        }
        return try groups.map { shape, rows in
            guard case .upsert(let omitted) = shape else {
                return (try all.select(key).take(rows: rows), .delete)
            }
            return (
                try all.select(fields.indices.filter { !omitted.contains($0) }).take(rows: rows),
                .upsert
            )
        }
    }

    /// The same for equal keys, and for all spellings of a UUID.
    static func identity(of row: Int, _ columns: [ArrowArray]) -> [UInt8] {
        var bytes: [UInt8] = []
        for column in columns {
            if case .text(let text) = column.value(at: row), let uuid = UUIDText.canonical(text) {
                bytes += uuid.utf8
            } else {
                column.appendKeyBytes(row, to: &bytes)
            }
        }
        return bytes
    }
}
