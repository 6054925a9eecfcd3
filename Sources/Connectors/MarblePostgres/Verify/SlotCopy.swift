/// A temporary copy of a replication slot, whose changes can be read once without affecting the original.
struct SlotCopy {
    private let name: String = ReplicationSlot.newName(for: "verify")
    private let publication: String
    private let connection: PostgresConnection

    init(of original: String, through link: UpstreamLink) async throws {
        publication = link.catalog.publication
        connection = try await link.replicationConnection()
        try await connection.run(
            "SELECT pg_copy_logical_replication_slot(\(original.literal), \(name.literal), true)")
    }

    /// Returns the comparisons with the changes between two positions, and drops the copy.
    func readingChanges(
        of tables: [PublishedTable], from start: LSN, to end: LSN,
        into empty: [UInt32: TableComparison]
    )
        async throws -> [UInt32: TableComparison]
    {
        var comparisons = empty
        var selection = ChangeStream.Selection(end: end)
        for table in tables {
            selection.tables[table.oid] = comparisons[table.oid].map {
                TableChanges(table, in: $0.target)
            }
        }
        var stream = try await ChangeStream(
            slot: name, publication: publication, from: start, selection, on: connection
        ) {
            try comparisons[$0]?.apply($2)
        }
        while stream.position < end {
            try await stream.confirm(start)
            _ = try await stream.advance()
        }
        try await connection.close()
        return comparisons
    }
}
