/// The rows that the open transaction has written to a table, by the server's statistics.
///
/// They include the rows of triggers and of foreign keys' actions, which return nothing to the sink, and rows that were rolled back
/// to a savepoint.
struct WriteCounts {
    var inserted: Int
    var updated: Int
    var deleted: Int

    /// The inserted and updated rows.
    var written: Int { inserted + updated }
    /// The updated and deleted rows.
    var changed: Int { updated + deleted }
    /// The inserted rows minus the deleted ones.
    var growth: Int { inserted - deleted }

    /// Nil if the server keeps no statistics.
    static func read(of target: RelationName, on connection: PostgresConnection) async throws
        -> WriteCounts?
    {
        let rows = try await connection.run(ExistingTable.writeCounts(of: target))
        let values: [Int] = rows.joined().compactMap { Int($0) }
        guard values.count == 3 else { return nil }
        return WriteCounts(inserted: values[0], updated: values[1], deleted: values[2])
    }
}
