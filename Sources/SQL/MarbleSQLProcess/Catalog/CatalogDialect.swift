internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLSyntax
internal import Synchronization

/// The parts of the catalog's contents that depend on DuckDB's version. Each is looked up once.
final class CatalogDialect: Sendable {
    private typealias DataType = CatalogColumn.DataType

    private let fieldTypes = Memo<ArrowField, DataType>()
    private let namedTypes = Memo<ExactText, DataType>()
    private let lists = Memo<String, [String]>()

    /// The columns of tables, as scans present them.
    func columns(of tables: [SQLCatalog.Table], in database: SQLDatabase) throws(FlightError)
        -> [[CatalogColumn]]
    {
        let schemas = try tables.map { table throws(FlightError) in try table.typedSchema() }
        let keys = schemas.map { $0.fields.map(Self.typeKey) }
        let types = try fieldTypes.values(for: keys) { fields throws(FlightError) in
            let schema = ArrowSchema(
                fields.enumerated().map { ArrowField("c\($0)", $1.type, metadata: $1.metadata) })
            let source = database.add(CatalogSource(schema))
            defer { database.remove(source) }
            return try Self.types(of: SQLScanFunction.query(source, schema), in: database)
        }
        return zip(schemas, types).map { schema, types in
            let names = HiddenNames.columnNames(of: schema)
            return schema.fields.enumerated().map { position, field in
                CatalogColumn(
                    name: names[position], type: types[position], isNullable: field.nullable,
                    defaultValue: field.hasGeneratedValues ? nil : field.sqlDefault,
                    identity: field.identity, generation: field.generation?.expression)
            }
        }
    }

    /// A field with only what can determine its type in SQL.
    private static func typeKey(_ field: ArrowField) -> ArrowField {
        var key = ArrowField("c", field.type, metadata: field.metadata)
        (key.sqlDefault, key.identity, key.generation) = (nil, nil, nil)
        return key
    }

    /// The columns of views.
    func columns(of views: [SQLCatalog.View], in database: SQLDatabase) throws(FlightError)
        -> [[CatalogColumn]]
    {
        func describe(_ names: [ExactText]) -> [DataType]? {
            let values = names.enumerated().map { "CAST(NULL AS \($1.text)) AS c\($0)" }
            let types = try? Self.types(
                of: "SELECT \(values.joined(separator: ", "))", in: database)
            return types?.count == names.count ? types : nil
        }
        let types = try namedTypes.values(for: views.map { $0.columns.map(\.type.exact) }) {
            // Another version of DuckDB may have written a name, and one that this version lacks fails the whole list.
            describe($0) ?? $0.map { describe([$0])?.first ?? DataType(name: $0.text) }
        }
        return zip(views, types).map {
            zip($0.columns, $1).map { CatalogColumn(name: $0.name, type: $1) }
        }
    }

    private static func types(of query: String, in database: SQLDatabase) throws(FlightError)
        -> [DataType]
    {
        let connection = try database.connect()
        try connection.run("CREATE TEMP VIEW types AS \(query)")
        return try connection.rows(
            """
            SELECT data_type, data_type_id, numeric_precision, numeric_precision_radix, numeric_scale \
            FROM system.main.duckdb_columns() WHERE database_name = 'temp' AND table_name = 'types' ORDER BY column_index
            """
        ).map {
            DataType(name: $0[0].sqlString, id: $0[1], precision: $0[2], radix: $0[3], scale: $0[4])
        }
    }

    /// The first column of a query whose result never changes.
    func names(_ query: String, in database: SQLDatabase) throws(FlightError) -> [String] {
        try lists.values(for: [[query]]) { _ throws(FlightError) in
            [try database.connect().rows(query).map { $0[0].sqlString }]
        }[0][0]
    }
}

/// Caches a limited number of values that are cheaper to compute together.
private final class Memo<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    private let countMax: Int = 10_000
    private let cache = Mutex<[Key: Value]>([:])

    /// - Parameter compute: returns a value for each of the keys that have none yet.
    func values(for keys: [[Key]], compute: ([Key]) throws(FlightError) -> [Value])
        throws(FlightError) -> [[Value]]
    {
        var known = cache.withLock { $0 }
        let missing = Array(Set(keys.joined().filter { known[$0] == nil }))
        if !missing.isEmpty {
            let values = try compute(missing)
            precondition(values.count == missing.count, "each key needs a value")
            known.merge(zip(missing, values)) { $1 }
            cache.withLock { [known] in $0 = known.count <= countMax ? known : [:] }
        }
        return keys.map { $0.compactMap { known[$0] } }
    }
}
