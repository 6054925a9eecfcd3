/// What a target's triggers have written to the target itself, beyond the rows of the sink's statements.
///
/// A trigger's statements return nothing to the sink, so only the server's statistics include their rows.
struct TriggerWrites {
    /// The statistics of the target in the open transaction. They include rows that were rolled back to a savepoint.
    struct Counts {
        /// The inserted and updated rows.
        var written: Int
        /// The inserted rows minus the deleted ones.
        var growth: Int

        /// Nil if the server keeps no statistics.
        static func read(of target: RelationName, on connection: PostgresConnection) async throws
            -> Counts?
        {
            let rows = try await connection.run(ExistingTable.writeCounts(of: target))
            let values: [Int] = rows.joined().compactMap { Int($0) }
            return values.count == 2 ? Counts(written: values[0], growth: values[1]) : nil
        }
    }

    /// Whether triggers have written further rows, or may have.
    private(set) var exist: Bool = false
    /// Whether they may have changed the number of rows. Only a count can tell, because a trigger may have undone its writes.
    private(set) var mayChangeRowCount: Bool = false

    /// Compares the statistics around a statement with the rows that the statement itself has changed.
    mutating func note(from before: Counts?, to after: Counts?, expecting own: Counts) {
        guard let before, let after else {
            exist = true
            return
        }
        if after.written - before.written > own.written { exist = true }
        if after.growth - before.growth != own.growth { mayChangeRowCount = true }
    }
}
