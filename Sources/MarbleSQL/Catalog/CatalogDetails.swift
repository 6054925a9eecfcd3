internal import MarbleArrow
internal import MarbleFlight
internal import NIOConcurrencyHelpers

/// A statement's catalog, with what only DuckDB can add to it. Each detail is computed when it is first needed, as most
/// statements need only names.
final class CatalogDetails: Sendable {
    let catalog: SQLCatalog
    let statements: CatalogStatements
    let database: SQLDatabase
    private let tableColumns = NIOLockedValueBox<[[CatalogColumn]]?>(nil)

    init(_ catalog: SQLCatalog, database: SQLDatabase) throws(FlightError) {
        self.catalog = catalog
        self.database = database
        statements = CatalogStatements(keywords: try database.dialect.keywords(in: database))
    }

    /// The columns of a relation, for a statement that goes through all relations.
    func listedColumns(of relation: SQLCatalog.Relation) throws -> [CatalogColumn] {
        guard case .table(let position) = relation else { return try columns(of: relation) }
        return try tableColumns.withLockedValue { known in
            let all: [[CatalogColumn]] =
                try known
                ?? database.dialect.columns(
                    of: catalog.tables.map { try $0.schema() }, in: database)
            known = all
            return all[position]
        }
    }

    /// The columns of a relation, for a statement about it alone.
    func columns(of relation: SQLCatalog.Relation) throws(FlightError) -> [CatalogColumn] {
        switch relation {
        case .table(let position):
            try database.dialect.columns(of: [catalog.tables[position].schema()], in: database)
                .first ?? []
        case .view: []
        }
    }
}
