internal import MarbleConnector

/// The slot that retains PostgreSQL's log for a source.
struct ReplicationSlot {
    private struct State: Decodable {
        var confirmed: LSN?
        var isLost: Bool
        var isActive: Bool
        /// Whether it is a standby's copy of a failover slot.
        var awaitsPromotion: Bool
    }

    let name: String
    let control: PostgresConnection

    private var hasFailover: Bool { control.version >= 170_000 }

    /// Sources of different clusters may have the same name.
    static func newName(for source: String) -> String {
        let plain: String = String(
            source.lowercased().prefix(32).map {
                $0.isASCII && ($0.isLetter || $0.isNumber) ? $0 : "_"
            })
        return "marble_\(plain)_\(String(UInt64.random(in: 1 << 44..<1 << 48), radix: 16))"
    }

    /// Returns false while another copy of the command has the slot. The lock lasts as long as the control connection.
    func lock() async throws -> Bool {
        for _ in 0..<5 {
            if try await control.run(
                "SELECT pg_try_advisory_lock(hashtextextended(\(name.literal), 0))") == [["t"]]
            {
                return true
            }
            try await Task.sleep(for: .milliseconds(200))
        }
        return false
    }

    /// Lets `evictHolder` find another session of this command.
    func mark(_ connection: PostgresConnection) async throws {
        try await connection.run(
            "SELECT pg_advisory_lock_shared(hashtextextended(\(name.literal), 1))")
    }

    /// Ends the sessions of the command that has the lock.
    func evictHolder() async throws {
        try await control.run(
            """
            SELECT pg_terminate_backend(pid) FROM (
              SELECT active_pid FROM pg_replication_slots WHERE slot_name = \(name.literal)
              UNION ALL SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND granted AND objsubid = 1
                AND (classid::int8 << 32) | objid::int8
                  IN (hashtextextended(\(name.literal), 0), hashtextextended(\(name.literal), 1))) AS holders (pid)
            """)
    }

    /// Throws unless the slot has all changes after a position. PostgreSQL would silently start at a later one.
    func check(reaches position: LSN) async throws {
        guard let state = try await state() else {
            throw Self.gap(
                "the replication slot \(name) is lost: it was dropped, or the server has failed over"
            )
        }
        guard !state.awaitsPromotion else {
            throw ConnectorError(
                "the server is a standby, whose copy of the slot \(name) is usable only after a promotion",
                isTransient: true)
        }
        guard !state.isLost, let confirmed = state.confirmed else {
            throw Self.gap(
                "the replication slot \(name) is lost: PostgreSQL has invalidated it, usually because of max_slot_wal_keep_size"
            )
        }
        guard confirmed <= position else {
            throw Self.gap(
                "the replication slot \(name) is at \(confirmed), ahead of the stored position \(position): MarbleDB was restored to an earlier state, or another client has read the slot"
            )
        }
    }

    func create(copying temporary: String) async throws {
        try await control.run(
            "SELECT pg_copy_logical_replication_slot(\(temporary.literal), \(name.literal), false)")
    }

    /// Lets standbys synchronize the slot, which must be idle. A copied slot doesn't inherit this property.
    func enableFailover(on replication: PostgresConnection) async throws {
        guard hasFailover,
            try await control.run(
                "SELECT failover OR pg_is_in_recovery() FROM pg_replication_slots WHERE slot_name = \(name.literal)"
            ) == [["f"]]
        else { return }
        try await replication.run("ALTER_REPLICATION_SLOT \(name.identifier) (FAILOVER true)")
    }

    func isActive() async throws -> Bool {
        try await control.run(
            "SELECT active FROM pg_replication_slots WHERE slot_name = \(name.literal)") == [["t"]]
    }

    func drop() async throws {
        guard try await state() != nil else { return }
        try await control.run("SELECT pg_drop_replication_slot(\(name.literal))")
    }

    /// Gives the server process of a closed connection time to exit.
    private func state() async throws -> State? {
        for _ in 0..<40 {
            let states: [State] = try await control.rows(
                of: """
                    SELECT confirmed_flush_lsn AS confirmed, (wal_status = 'lost') IS TRUE AS "isLost", active AS "isActive",
                      \(hasFailover ? "synced" : "false") AND pg_is_in_recovery() AS "awaitsPromotion"
                    FROM pg_replication_slots WHERE slot_name = \(name.literal)
                    """
            )
            guard states.first?.isActive == true else { return states.first }
            try await Task.sleep(for: .milliseconds(50))
        }
        // The caller has the lock, so the process belongs to a command that is gone.
        _ = try? await control.run(
            "SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = \(name.literal)"
        )
        throw ConnectorError(
            "another client uses the replication slot \(name); pg_replication_slots shows its process",
            isTransient: true)
    }

    static func gap(_ cause: String) -> ConnectorError {
        ConnectorError(
            "\(cause). Changes may be missing, so run the command once with --recopy, which replaces the tables' rows"
        )
    }
}
