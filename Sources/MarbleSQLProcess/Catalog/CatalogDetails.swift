internal import MarbleArrow
internal import MarbleFlight
internal import NIOConcurrencyHelpers

/// A statement's catalog, with what only DuckDB can add to it. Each detail is computed when it is first needed, as most
/// statements need only names.
final class CatalogDetails: Sendable {
    let catalog: SQLCatalog
    let statements: CatalogStatements
    let database: SQLDatabase
    /// The columns of all tables, followed by those of all views.
    private let allColumns = NIOLockedValueBox<[[CatalogColumn]]?>(nil)

    init(_ catalog: SQLCatalog, database: SQLDatabase) throws(FlightError) {
        self.catalog = catalog
        self.database = database
        statements = CatalogStatements(keywords: try database.dialect.keywords(in: database))
    }

    /// The columns of a relation, for a statement that goes through all relations.
    func listedColumns(of relation: SQLCatalog.Relation) throws -> [CatalogColumn] {
        let all: [[CatalogColumn]] = try allColumns.withLockedValue { known in
            if let known { return known }
            let schemas: [ArrowSchema] = try catalog.tables.map { try $0.typedSchema() }
            let all: [[CatalogColumn]] =
                try database.dialect.columns(of: schemas, in: database)
                + database.dialect.columns(of: catalog.views, in: database)
            known = all
            return all
        }
        return switch relation {
        case .table(let position): all[position]
        case .view(let position): all[catalog.tables.count + position]
        }
    }

    /// The columns of a relation, for a statement about it alone.
    func columns(of relation: SQLCatalog.Relation) throws(FlightError) -> [CatalogColumn] {
        switch relation {
        case .table(let position):
            try database.dialect.columns(
                of: [catalog.tables[position].typedSchema()], in: database)[0]
        case .view(let position):
            try database.dialect.columns(of: [catalog.views[position]], in: database)[0]
        }
    }

    /// The size, logical type, category and labels of each named type, as `duckdb_types()` has them.
    func typeProperties() throws(FlightError) -> [[ArrowValue]] {
        guard !catalog.types.isEmpty else { return [] }
        let connection: SQLConnection = try database.connect()
        for (position, type) in catalog.types.enumerated() {
            // Another version of DuckDB may have written the definition.
            try? connection.run("CREATE TEMP TYPE \"\(position)\" AS \(type.definition)")
        }
        return try connection.rows(
            """
            SELECT type_size, logical_type, type_category, labels FROM range(\(catalog.types.count)) \
            LEFT JOIN duckdb_types() ON NOT internal AND type_name = range::VARCHAR ORDER BY range
            """)
    }
}
