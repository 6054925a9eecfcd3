/// A lock that a transaction holds or awaits in order to change a table.
struct TableLock: Decodable, Sendable {
    var relation: UInt32
    var mode: String
    /// Nil for a prepared transaction.
    var process: Int32?
    /// Nil if it has written nothing yet. Each subtransaction has an entry of its own.
    var transaction: UInt32?

    var isWrite: Bool { mode == "RowExclusiveLock" }
    var blocksReads: Bool { mode == "AccessExclusiveLock" }

    static func holder(_ process: Int32?) -> String {
        guard let process, process != 0 else {
            return "a client that has prepared it (see pg_prepared_xacts)"
        }
        return "PostgreSQL's process \(process) (see pg_stat_activity)"
    }

    static func all(on connection: PostgresConnection) async throws -> [TableLock] {
        try await connection.rows(
            of: """
                WITH locks AS MATERIALIZED (TABLE pg_locks)
                SELECT l.relation::int8, l.mode, l.pid AS process, x.transactionid::text::int8 AS transaction
                FROM locks l LEFT JOIN locks x ON x.virtualtransaction = l.virtualtransaction
                  AND x.locktype = 'transactionid' AND x.mode = 'ExclusiveLock'
                WHERE l.locktype = 'relation' AND l.mode IN ('RowExclusiveLock', 'ShareUpdateExclusiveLock', 'AccessExclusiveLock')
                  AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
                ORDER BY l.granted DESC, l.pid
                """)
    }

    static func blocksReads(of table: PublishedTable, on connection: PostgresConnection)
        async throws -> Bool
    {
        try await all(on: connection).contains {
            $0.blocksReads && table.tree.contains($0.relation)
        }
    }

    /// Whether a statement waits for a process's lock on a table.
    static func isAnyBlocked(by process: Int32, on connection: PostgresConnection) async throws
        -> Bool
    {
        try await !connection.run(
            "SELECT 1 FROM pg_locks WHERE CASE WHEN locktype = 'relation' AND NOT granted THEN \(process) = ANY (pg_blocking_pids(pid)) END"
        ).isEmpty
    }

    /// The locks of unfinished transactions that may have changed a table's definition.
    static func migrations(on connection: PostgresConnection) async throws -> [TableLock] {
        try await all(on: connection).filter { !$0.isWrite && $0.transaction != nil }
    }

    /// Waits until the migrations among some committed transactions are visible, and returns whether they are. The time limit
    /// prevents a deadlock if the source itself is the synchronous standby.
    @discardableResult
    static func awaitMigrations(among transactions: [UInt32], on connection: PostgresConnection)
        async throws -> Bool
    {
        let deadline = ContinuousClock.now + .seconds(5)
        while try await migrations(on: connection).contains(where: { $0.belongs(to: transactions) })
        {
            guard .now < deadline else { return false }
            try await Task.sleep(for: .milliseconds(10))
        }
        return true
    }

    func belongs(to transactions: [UInt32]) -> Bool {
        transaction.map(transactions.contains) == true
    }
}
