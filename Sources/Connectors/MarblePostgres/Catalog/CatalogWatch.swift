/// Detects the schema changes that leave no message in the stream. It is cheap enough to precede every commit.
struct CatalogWatch {
    private let connection: PostgresConnection
    private var fingerprint: String?

    init(_ tables: [PublishedTable], on connection: PostgresConnection) async throws {
        self.connection = connection
        let relations = tables.flatMap(\.tree).oidArray
        let enums = Set(tables.flatMap(\.columns).filter { !$0.labels.isEmpty }.map(\.baseType))
            .oidArray
        let catalogs =
            [
                "pg_class WHERE oid = ANY (\(relations))",
                "pg_attribute WHERE attrelid = ANY (\(tables.map(\.oid).oidArray)) AND attnum > 0",
                "pg_index WHERE indrelid = ANY (\(relations))",
                "pg_inherits WHERE inhparent = ANY (\(relations))",
                "pg_enum WHERE enumtypid = ANY (\(enums))",
                "pg_publication", "pg_publication_rel",
            ] + (connection.version >= 150_000 ? ["pg_publication_namespace"] : [])
        try await connection.run(
            """
            DEALLOCATE ALL; PREPARE watch AS
            SELECT pg_current_snapshot(), concat(sum(hashtextextended(version::text, 0)), pg_is_in_recovery())
            FROM (\(catalogs.map { "SELECT xmin FROM " + $0 }.joined(separator: " UNION ALL "))) AS own (version)
            """)
    }

    /// Whether the catalog may have changed since the last call, including by transactions that the stream has delivered.
    mutating func hasChanged(after transactions: [UInt32]) async throws -> Bool {
        var (visible, current) = try await read()
        // A commit is in the log before it becomes visible, especially with a synchronous standby.
        if !transactions.allSatisfy(visible.contains) {
            try await TableLock.awaitMigrations(among: transactions, on: connection)
            (visible, current) = try await read()
        }
        return exchange(&fingerprint, with: current) != current
    }

    private func read() async throws -> (Visibility, String) {
        guard let row = try await connection.run("EXECUTE watch").first, row.count == 2 else {
            throw ReplicationMessage.malformed
        }
        return (try Visibility(row[0]), row[1])
    }
}
