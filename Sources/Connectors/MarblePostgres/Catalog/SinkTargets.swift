/// Reads which upstream tables the sinks write, from their records in PostgreSQL.
enum SinkTargets {
    struct Target: Decodable {
        var sink: String
        var hold: String
        var oid: UInt32
    }

    /// It omits the records that the role may not read.
    static func all(on connection: PostgresConnection) async throws -> [Target] {
        let ledgers = try await connection.run(
            """
            SELECT c.oid::regclass FROM pg_class c WHERE relname = '\(SinkLedger.tableName)' AND relkind = 'r'
              AND relpersistence = 'p' AND NOT relrowsecurity
              AND has_schema_privilege(relnamespace, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')
              AND 3 = (SELECT count(*) FROM pg_attribute WHERE attrelid = c.oid AND attnotnull AND (attname, atttypid) IN (
                ('sink', 'text'::regtype), ('hold_id', 'text'::regtype), ('relation', 'regclass'::regtype)))
            """
        ).joined()
        guard !ledgers.isEmpty else { return [] }
        return try await connection.rows(
            of: ledgers.map {
                "SELECT sink, hold_id AS hold, relation::oid::int8 AS oid FROM ONLY \($0)"
            }
            .joined(separator: " UNION ALL "))
    }
}
