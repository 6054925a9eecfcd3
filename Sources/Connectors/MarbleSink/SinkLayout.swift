package import MarbleArrow
internal import MarbleConnector

/// The columns and the key of one stream.
package struct SinkLayout: Sendable {
    /// The table's stored name.
    package let table: String
    /// The table's columns.
    package let schema: ArrowSchema
    /// Positions in `schema`. Nil without a key, and empty if the table has at most one row.
    package let key: [Int]?
    /// Whether the key is the primary key, and so has no nulls. All fields of a stream are nullable.
    package internal(set) var hasPrimaryKey: Bool = false
    /// Whether it is a view whose definition suggests updates.
    package internal(set) var expectsUpdates: Bool = false
    /// Whether it is a view that loses rows as they age.
    package internal(set) var expectsDeletes: Bool = false

    package init(table: String, schema: ArrowSchema, key: [Int]?) {
        (self.table, self.schema, self.key) = (table, schema, key)
    }

    init(table: String, stream: ArrowSchema, hasPrevious: Bool) throws {
        let positions = Array(stream.fields.indices.dropLast(hasPrevious ? 4 : 3))
        let key = try stream.metadata["marble.key"].map { text in
            guard let names: [String] = PositionJSON.value(of: text) else { throw Self.malformed }
            return try names.map { name in
                guard
                    let found = positions.first(where: {
                        stream.fields[$0].name.exact == name.exact
                    })
                else { throw Self.malformed }
                return found
            }
        }
        self.init(table: table, schema: stream.select(positions), key: key)
    }

    static let malformed: ConnectorError = ConnectorError(
        "the node's change stream has an unknown form; use the same release for the command and the nodes"
    )
}
