internal import MarbleArrow
internal import MarbleDB
internal import MarbleSQLSyntax

/// A source of a failed refresh, with the columns by which a message identifies its rows.
struct SuspectTable: Sendable {
    let name: String
    /// What a message calls it.
    let title: String
    /// The identifying columns, and those that the view uses.
    let schema: ArrowSchema
    /// The key. Without one, they include all used columns, so that every row with the same values is bad too.
    private let identifying: [ArrowField]

    /// Unused columns are added up to this number, because they may help to recognize a row.
    private static let keylessColumnCount: Int = JournalSelection.keylessColumnCount
    private static let identityLengthMax: Int = 400
    private static let valueLengthMin: Int = 40

    init(_ source: ViewSource, in state: DatabaseState, catalog: SharedCatalog) throws {
        let table = try state.outline(of: source.table)
        let view = catalog.views.owner(of: source.table)
        let key = view.flatMap { ViewKeys.key(of: $0, in: catalog) } ?? table.primaryKey
        let used = source.columns.compactMap(table.schema.index(of:))
        let unused = table.schema.fields.indices.filter { !used.contains($0) }
        let shown =
            key.isEmpty
            ? (used + unused.prefix(max(Self.keylessColumnCount - used.count, 0))).sorted()
            : key.compactMap(table.schema.index(of:))
        name = source.table
        title = "\(view == nil ? "table" : "materialized view") \"\(source.table)\""
        identifying = table.schema.select(shown).fields
        schema = table.schema.select(
            Set(shown + used).sorted())
    }

    var columns: [String] { schema.fields.map(\.name) }

    /// Identifies each row by a condition in SQL. Long values are shortened.
    func descriptions(of rows: ArrowRecordBatch, by process: SQLProcessClient) async throws
        -> [String]
    {
        let sample = "marble:sample"
        let items = identifying.enumerated().map { "CAST(\($1.name.sqlName) AS VARCHAR) AS c\($0)" }
        return try await process.texts(
            of: "SELECT \(items.joined(separator: ", ")) FROM \(sample.sqlName)",
            from: .refresh(DatabaseState(rows: rows, named: sample))
        ).map { values in
            "the row with \(zip(identifying, values).map(condition).joined(separator: " AND ")) in \(title)"
        }
    }

    private func condition(on field: ArrowField, value: String?) -> String {
        guard let value else { return "\(field.name.sqlName) IS NULL" }
        let literal =
            switch field.type {
            case .int8, .int16, .int32, .int64, .uint8, .uint16, .uint32, .uint64: value
            default:
                value.abridged(
                    to: max(Self.identityLengthMax / identifying.count, Self.valueLengthMin)
                ).sqlText
            }
        return "\(field.name.sqlName) = \(literal)"
    }
}

extension String {
    /// The text with an ellipsis in place of its middle, if it has more than a number of Unicode scalars.
    func abridged(to lengthMax: Int) -> String {
        guard unicodeScalars.count > lengthMax else { return self }
        let half = (lengthMax - 1) / 2
        return "\(String(unicodeScalars.prefix(half)))…\(String(unicodeScalars.suffix(half)))"
    }
}
