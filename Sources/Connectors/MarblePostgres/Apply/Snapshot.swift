internal import MarbleArrow
internal import MarbleConnector

/// A transaction in the upstream database that reads tables.
struct Snapshot {
    let connection: PostgresConnection
    /// All visible transactions have committed before it.
    let position: LSN
    /// Which of the transactions before the position it has.
    let visible: Visibility
    /// The temporary slot that continues from the position, if there is one.
    private(set) var slot: String?

    private static let begin: String = "BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ"

    /// Has exactly the transactions before its position, but waits for all open transactions that have written anything.
    init(creatingSlotOn connection: PostgresConnection) async throws {
        let slot = ReplicationSlot.newName(for: "copy")
        try await connection.run(Self.begin)
        let created = try await connection.run(
            "CREATE_REPLICATION_SLOT \(slot) TEMPORARY LOGICAL pgoutput USE_SNAPSHOT")
        guard let position = created.first?.dropFirst().first.flatMap(LSN.init(rawValue:)) else {
            throw ReplicationMessage.malformed
        }
        (self.connection, self.position, visible, self.slot) = (connection, position, .all, slot)
    }

    /// Waits for nothing. It requires a primary, because a standby doesn't list the running transactions.
    init(through link: UpstreamLink) async throws {
        connection = try await PostgresConnection(to: link.address, isReplication: false)
        visible = try await Visibility(
            connection.run(Self.begin + "; SELECT pg_current_snapshot()").joined().joined())
        position = try await link.endOfLog()
    }

    /// Prevents changes of a table's definition and files from now on. The caller must detect earlier ones.
    func lock(_ table: PublishedTable) async throws {
        try await connection.run(
            "SET LOCAL lock_timeout = '1s'; \(table.query(where: nil)) LIMIT 0")
    }

    func estimatedRowCount(of table: PublishedTable) async throws -> Int {
        try await connection.run(
            "SELECT sum(greatest(reltuples, 0))::int8 FROM pg_class WHERE oid = ANY (\(table.storage.map(\.oid).oidArray))"
        ).joined().compactMap { Int($0) }.first ?? 0
    }

    /// Whether some locked partitions have no pages. Unlike a query of their rows, this needs no privilege for them.
    func areEmpty(_ partitions: [UInt32]) async throws -> Bool {
        try await connection.run(
            "SELECT 1 FROM pg_class WHERE oid = ANY (\(partitions.oidArray)) AND pg_relation_size(oid) > 0"
        ).isEmpty
    }

    /// Passes on the published rows of a locked table in batches, with the target's types.
    func read(
        _ table: PublishedTable, where condition: String? = nil, as target: TargetTable,
        _ body: (ArrowRecordBatch) async throws -> Void
    ) async throws {
        let target = target.reading(TableShape(table))
        let columns = table.columns.compactMap { target.position(of: $0.name) }
        var filter = try await PublicationCatalog.filter(of: table, on: connection)
        if let condition { filter = "(\(filter ?? "true")) AND (\(condition))" }
        try await connection.run("COPY (\(table.query(where: filter))) TO STDOUT")
        var isAtEnd = false
        while !isAtEnd {
            let decoder = RowDecoder(target, columns: columns)
            var byteCount = 0
            while !isAtEnd, byteCount < SourceCommit.byteCountMax / 2 {
                let lines = try await connection.read(waiting: .milliseconds(200))
                try lines.bytes.withUnsafeBytes { try decoder.append(lines: lines.ranges, of: $0) }
                (byteCount, isAtEnd) = (byteCount + lines.bytes.count, lines.isAtEnd)
            }
            try await body(decoder.batch())
        }
    }
}
