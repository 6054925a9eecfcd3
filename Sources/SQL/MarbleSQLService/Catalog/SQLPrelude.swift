internal import MarbleDB
package import MarbleSQLProcess

/// The macros that a protocol adds to its clients' statements, such as the relations of its own catalog.
package protocol SQLPrelude: Sendable {
    /// The statements that define what some texts use. They run unchecked on the texts' connection.
    ///
    /// - Parameter catalog: returns what the caller may see, with or without the row counts of other nodes.
    func statements(
        for texts: [String], host: any SQLHost,
        catalog: (_ countsRemoteRows: Bool) async throws -> SQLCatalog
    ) async throws -> [String]
}

extension SQLPrelude {
    func statements(for request: SQLRequest, from source: StatementSource, of sql: SQLService)
        async throws -> [String]
    {
        let further = request.change.map { $0.preparations + $0.steps + [$0.result] } ?? []
        return try await statements(for: [request.sql] + further, host: sql.host) { counts in
            let builder = CatalogBuilder(sql: sql, countsRemoteRows: counts)
            return switch source {
            case .scope(let scope): try await builder.catalog(of: scope.snapshot(of: nil))
            case .current: try await builder.catalog(of: sql.host.state(of: nil))
            case .definitions, .endpoint, .refresh: SQLCatalog()
            }
        }
    }
}
