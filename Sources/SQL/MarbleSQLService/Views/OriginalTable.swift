internal import MarbleArrow
internal import MarbleDB
internal import MarbleQuery
internal import MarbleSQLSyntax

/// Presents a source with the name and the columns that a view's query was written for.
struct OriginalTable {
    struct Column {
        var name: String
        /// In SQL.
        var type: String
        /// Nil for an unused column that the table no longer has in this form. A null takes its place.
        var current: ArrowField?
        var isUsed: Bool

        var expression: String {
            guard let current else {
                return "CAST(NULL AS \(type.isEmpty ? "VARCHAR" : type)) AS \(name.sqlName)"
            }
            return current.name == name
                ? name.sqlName : "\(current.name.sqlName) AS \(name.sqlName)"
        }
    }

    let name: String
    let currentName: String
    let currentSchema: ArrowSchema
    var columns: [Column]

    init(_ source: ViewSource, of view: MaterializedView, schema: ArrowSchema) throws {
        let original = source.original(in: schema, isIncremental: view.isIncremental)
        let used = Dictionary(zip(original.columns, source.columns)) { first, _ in first }
        guard source.columns.allSatisfy({ schema.index(of: $0) != nil }) else {
            throw StatementScope.altered(source.table)
        }
        (name, currentName, currentSchema) = (original.table, source.table, schema)
        columns = zip(original.names, original.types).map { name, type in
            let field = schema.index(of: used[name] ?? name).map { schema.fields[$0] }
            let isUsed = used[name] != nil
            return Column(
                name: name, type: type,
                current: isUsed || field?.sqlTypeName ?? "" == type ? field : nil, isUsed: isUsed)
        }
    }

    /// Whether the table has exactly the original columns.
    var hasSameColumns: Bool {
        columns.map(\.name) == currentSchema.fields.map(\.name)
            && columns.allSatisfy { $0.current?.name == $0.name }
    }

    /// An item of `FROM` with the original columns.
    func subquery(of table: String) -> String {
        "(SELECT \(columns.map(\.expression).joined(separator: ", ")) FROM \(table))"
    }

    /// The source, with the current types of its used columns.
    var source: ViewSource {
        let used = columns.filter(\.isUsed)
        var original = ViewSource.Original(table: name, columns: used.map(\.name), among: [])
        (original.names, original.types) = (
            columns.map(\.name), columns.map { $0.current?.sqlTypeName ?? $0.type }
        )
        return ViewSource(
            table: currentName, columns: used.compactMap(\.current?.name), original: original)
    }

    /// An empty table with the original name and columns.
    func standIn(by process: SQLProcessClient) async throws -> DatabaseState {
        let gone = columns.filter { $0.current == nil }.map(\.expression)
        var nulls =
            gone.isEmpty
            ? []
            : try await process.storedSchema(of: "SELECT \(gone.joined(separator: ", ")) LIMIT 0")
                .fields[...]
        let fields = columns.compactMap { column in
            var field = column.current ?? nulls.popFirst()
            field?.name = column.name
            return field
        }
        return try DatabaseState(rows: .empty(ArrowSchema(fields)), named: name)
    }
}
