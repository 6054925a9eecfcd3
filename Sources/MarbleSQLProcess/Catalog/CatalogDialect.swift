internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLSyntax
internal import Synchronization

/// The parts of the catalog's contents that depend on DuckDB's version. Each is looked up once.
final class CatalogDialect: Sendable {
    private static let typeCountMax: Int = 10_000

    private let types = Mutex<[ArrowField: CatalogColumn.DataType]>([:])
    private let namedTypes = Mutex<[ExactText: CatalogColumn.DataType]>([:])
    private let keywords = Mutex<SQLKeywords?>(nil)
    private let functionColumns = Mutex<[String: [String]]>([:])

    /// The columns of tables with these schemas, as scans present them.
    func columns(
        of schemas: [ArrowSchema], in database: SQLDatabase
    ) throws(FlightError) -> [[CatalogColumn]] {
        let keys: [[ArrowField]] = schemas.map { $0.fields.map(Self.typeKey) }
        var known: [ArrowField: CatalogColumn.DataType] = types.withLock { $0 }
        let missing = [ArrowField](Set(keys.joined().filter { known[$0] == nil }))
        if !missing.isEmpty {
            for (key, type) in zip(missing, try Self.describe(missing, in: database)) {
                known[key] = type
            }
            let kept = known.count <= Self.typeCountMax ? known : [:]
            types.withLock { $0 = kept }
        }
        return zip(schemas, keys).map { schema, keys in
            let names: [String] = SQLScanFunction.columnNames(of: schema)
            return schema.fields.enumerated().compactMap { position, field in
                known[keys[position]].map {
                    CatalogColumn(
                        name: names[position], type: $0, isNullable: field.nullable,
                        defaultValue: field.hasGeneratedValues ? nil : field.sqlDefault,
                        identity: field.identity, generation: field.generation?.expression)
                }
            }
        }
    }

    /// A field with only what can determine its type in SQL.
    private static func typeKey(_ field: ArrowField) -> ArrowField {
        var key = ArrowField("c", field.type, metadata: field.metadata)
        (key.sqlDefault, key.identity, key.generation) = (nil, nil, nil)
        return key
    }

    private static func describe(
        _ fields: [ArrowField], in database: SQLDatabase
    ) throws(FlightError) -> [CatalogColumn.DataType] {
        let numbered: [ArrowField] = fields.enumerated().map {
            ArrowField("c\($0)", $1.type, metadata: $1.metadata)
        }
        let source: Int64 = database.add(CatalogSource(.empty(ArrowSchema(numbered))))
        defer { database.remove(source) }
        let connection: SQLConnection = try database.connect()
        try connection.run(
            "CREATE TEMP VIEW types AS \(SQLScanFunction.query(source, ArrowSchema(numbered)))")
        return try CatalogColumn.columns(ofView: "types", on: connection).map(\.type)
    }

    /// The columns of views.
    func columns(
        of views: [SQLCatalog.View], in database: SQLDatabase
    ) throws(FlightError) -> [[CatalogColumn]] {
        var known: [ExactText: CatalogColumn.DataType] = namedTypes.withLock { $0 }
        let missing = [ExactText](
            Set(views.lazy.flatMap(\.columns).map(\.type.exact).filter { known[$0] == nil }))
        if !missing.isEmpty {
            // Another version of DuckDB may have written a name, and one that this version lacks fails the whole list.
            let all: [CatalogColumn.DataType]? = try? Self.describe(names: missing, in: database)
            for (position, name) in missing.enumerated() {
                known[name] =
                    all?[position] ?? (try? Self.describe(names: [name], in: database))?.first
                    ?? CatalogColumn.DataType(name: name.text)
            }
            let kept = known.count <= Self.typeCountMax ? known : [:]
            namedTypes.withLock { $0 = kept }
        }
        return views.map { view in
            view.columns.compactMap { name, type in
                known[type.exact].map { CatalogColumn(name: name, type: $0) }
            }
        }
    }

    private static func describe(
        names: [ExactText], in database: SQLDatabase
    ) throws(FlightError) -> [CatalogColumn.DataType] {
        let values: [String] = names.enumerated().map { "CAST(NULL AS \($1.text)) AS c\($0)" }
        let connection: SQLConnection = try database.connect()
        try connection.run("CREATE TEMP VIEW types AS SELECT \(values.joined(separator: ", "))")
        let columns: [CatalogColumn] = try CatalogColumn.columns(ofView: "types", on: connection)
        guard columns.count == names.count else { throw .syntax("a type's name is invalid") }
        return columns.map(\.type)
    }

    func keywords(in database: SQLDatabase) throws(FlightError) -> SQLKeywords {
        if let known = keywords.withLock({ $0 }) { return known }
        let found = SQLKeywords(
            try database.connect().rows("SELECT keyword_name FROM duckdb_keywords()")
                .map { $0[0].sqlString })
        keywords.withLock { $0 = found }
        return found
    }

    /// The names of the columns that one of DuckDB's catalog functions returns.
    func columns(
        ofFunction name: String, on connection: SQLConnection
    ) throws(FlightError) -> [String] {
        if let known = functionColumns.withLock({ $0[name] }) { return known }
        let found: [String] = try connection.rows("DESCRIBE FROM system.main.\(name)()")
            .map { $0[0].sqlString }
        functionColumns.withLock { $0[name] = found }
        return found
    }
}

/// The words that must be quoted as names.
struct SQLKeywords: Sendable {
    private let words: Set<[UInt8]>

    init(_ words: [String]) { self.words = Set(words.map(\.sqlKey)) }

    /// A name as DuckDB prints it: in quotes only if it needs them.
    func identifier(_ name: String) -> String {
        let key: [UInt8] = name.sqlKey
        func isLetter(_ byte: UInt8) -> Bool {
            (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte) || byte == UInt8(ascii: "_")
        }
        let isPlain: Bool =
            key.first.map(isLetter) == true
            && key.allSatisfy {
                isLetter($0) || (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0)
            }
        return isPlain && !words.contains(key) ? name : name.sqlName
    }
}
