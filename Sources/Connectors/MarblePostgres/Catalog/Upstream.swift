internal import MarbleConnector

/// The state of the PostgreSQL server.
struct Upstream: Decodable, Sendable {
    /// The system identifier, and the database's OID.
    var identity: String
    var end: LSN
    var isStandby: Bool
    var user: String
    var isLogical: Bool
    var canReplicate: Bool
    var slotCount: Int
    var slotCountMax: Int
    var senderCountMax: Int
    /// Nil if the publication doesn't exist.
    var publishesAll: Bool?

    /// Selects `identity` from `pg_control_system()`.
    static let identityColumn: String =
        "concat(system_identifier, '/', (SELECT oid FROM pg_database WHERE datname = current_database())) AS identity"

    init(_ connection: PostgresConnection, publication: String) async throws {
        guard connection.version >= 130_000 else {
            throw ConnectorError(
                "the server runs PostgreSQL \(connection.version / 10_000); upgrade it to version 13 or later"
            )
        }
        self = try await connection.row(
            of: """
                SELECT \(Self.identityColumn),
                  CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END AS "end",
                  pg_is_in_recovery() AS "isStandby", current_user AS "user", current_setting('wal_level') = 'logical' AS "isLogical",
                  EXISTS (SELECT FROM pg_roles WHERE rolname = current_user AND (rolsuper OR rolreplication)
                    OR rolname = 'rds_replication' AND pg_has_role(oid, 'MEMBER')) AS "canReplicate",
                  (SELECT count(*) FROM pg_replication_slots WHERE NOT temporary) AS "slotCount",
                  current_setting('max_replication_slots')::int AS "slotCountMax", current_setting('max_wal_senders')::int AS "senderCountMax",
                  (SELECT pubinsert AND pubupdate AND pubdelete AND pubtruncate FROM pg_publication
                    WHERE pubname = \(publication.literal)) AS "publishesAll"
                FROM pg_control_system()
                """)
    }
}
