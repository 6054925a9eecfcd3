internal import MarbleArrow
internal import MarbleDB

/// The definition that a statement gives a table, which needn't exist yet.
struct ProposedTable: Sendable {
    let name: String
    var schema: ArrowSchema
    let primaryKey: [String]
    /// Computes its rows from those of the table that it replaces; nil if their values stay.
    var conversion: (@Sendable (ArrowRecordBatch) async throws -> ArrowRecordBatch)?

    func creation(as stagingTable: String? = nil) -> CatalogChange {
        .create(table: stagingTable ?? name, schema: schema, primaryKey: primaryKey)
    }
}

extension ProposedTable {
    init(_ table: DatabaseState.TableOutline) {
        self.init(name: table.name, schema: table.schema, primaryKey: table.primaryKey)
    }

    /// A table with other columns or another primary key, and with its options and its partitioning.
    init(
        rebuilding table: DatabaseState.TableOutline, _ fields: [ArrowField],
        primaryKey: [String]? = nil
    ) throws {
        let key = primaryKey ?? table.primaryKey
        let schema = try withStatus { () throws(DatabaseError) in
            try table.successorSchema(fields: fields, primaryKey: key)
        }
        self.init(name: table.name, schema: schema, primaryKey: key)
    }
}
