internal import MarbleDB
internal import MarbleSQL

extension SQLCatalog {
    /// Describes everything in a state that a caller may read.
    init(_ state: DatabaseState, of database: Database, for access: TableAccess) throws {
        self.init()
        let rows = SnapshotRows(state, of: database)
        tables = try access.readableTables(of: state).map {
            Table($0, rowCount: try rows.knownRowCount(of: $0.askedName).count)
        }
    }
}

extension SQLCatalog.Table {
    init(_ table: DatabaseState.TableOutline, rowCount: Int) {
        self.init(
            name: SQLCatalog.Name(name: table.name), schema: table.schema,
            primaryKey: table.primaryKey, rowCount: rowCount)
    }
}
