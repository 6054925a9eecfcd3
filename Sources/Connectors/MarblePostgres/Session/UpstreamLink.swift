internal import MarbleConnector

/// The connections to one server on one timeline.
struct UpstreamLink {
    let address: PostgresAddress
    let slot: ReplicationSlot
    let catalog: PublicationCatalog
    let history: TimelineHistory
    let isStandby: Bool
    private let system: String

    var control: PostgresConnection { slot.control }

    private static let failover: ConnectorError = ConnectorError(
        "PostgreSQL has failed over", isTransient: true)

    init(
        address: PostgresAddress, slot: ReplicationSlot, checkpoint: Checkpoint, upstream: Upstream
    ) async throws {
        (self.address, self.slot, isStandby) = (address, slot, upstream.isStandby)
        catalog = PublicationCatalog(publication: checkpoint.publication, connection: slot.control)
        _ = try await Self.tables(in: catalog, of: upstream)
        (system, history) = try await Self.identify(
            PostgresConnection(to: address, isReplication: true))
    }

    /// Compares the catalog with a source's records, and also returns how far the server has written its log.
    func survey(_ records: [TableRecord], schema: String?) async throws -> (
        plan: TablePlan, end: LSN
    ) {
        let upstream = try await Upstream(control, publication: catalog.publication)
        guard upstream.isStandby == isStandby else { throw Self.failover }
        let plan = try await TablePlan(
            Self.tables(in: catalog, of: upstream), records: records, schema: schema,
            obstacle: Prerequisites(upstream: upstream, publication: catalog.publication).obstacle)
        return (plan, upstream.end)
    }

    func replicationConnection() async throws -> PostgresConnection {
        let connection = try await PostgresConnection(to: address, isReplication: true)
        guard try await Self.identify(connection) == (system, history) else { throw Self.failover }
        return connection
    }

    func stream(
        from start: LSN, _ selection: ChangeStream.Selection, sink: @escaping ChangeStream.Sink
    ) async throws -> ChangeStream {
        let connection = try await replicationConnection()
        try await slot.check(reaches: start)
        try await slot.enableFailover(on: connection)
        return try await ChangeStream(
            slot: slot.name, publication: catalog.publication, from: start, selection,
            on: connection, sink: sink)
    }

    /// A position after all visible transactions, which the stream will reach.
    func endOfLog() async throws -> LSN {
        struct Row: Decodable { var lsn: LSN }
        // The stream has only the flushed log. Assigning a transaction ID causes an empty commit, which the server soon flushes.
        let row: Row = try await control.row(
            of: isStandby
                ? "SELECT pg_last_wal_replay_lsn() AS lsn"
                : "SELECT lsn, CASE WHEN lsn > pg_current_wal_flush_lsn() THEN pg_current_xact_id() END FROM pg_current_wal_insert_lsn() AS lsn"
        )
        return row.lsn
    }

    /// The same, once that position survives a crash of the server.
    func flushedEnd() async throws -> LSN {
        let end = try await endOfLog()
        while !isStandby,
            try await control.run("SELECT pg_current_wal_flush_lsn() < '\(end)'") == [["t"]]
        {
            try await Task.sleep(for: .milliseconds(20))
        }
        return end
    }

    /// A migration may be recreating the publication, so its absence is transient.
    private static func tables(in catalog: PublicationCatalog, of upstream: Upstream) async throws
        -> [PublishedTable]
    {
        let tables =
            try await upstream.publishesAll == nil ? catalog.candidates() : catalog.tables()
        if let report = Prerequisites(upstream: upstream, publication: catalog.publication).report(
            for: tables, isNew: false)
        {
            throw ConnectorError(report, isTransient: upstream.publishesAll != true)
        }
        return tables
    }

    private static func identify(_ connection: PostgresConnection) async throws -> (
        String, TimelineHistory
    ) {
        guard let row = try await connection.run("IDENTIFY_SYSTEM").first, row.count >= 2,
            let number = UInt32(row[1])
        else {
            throw ReplicationMessage.malformed
        }
        var file = ""
        do {
            if number > 1 {
                file = try await connection.run("TIMELINE_HISTORY \(number)").first?.last ?? ""
            }
        } catch let error as PostgresError where error.isUndefinedFile {
            // A server that was restored without its history file has no known ancestors.
        }
        return (row[0], TimelineHistory(number: number, file: file))
    }
}
