/// What a target's triggers have written to the target itself, beyond the rows of the sink's statements.
///
/// A trigger's statements return nothing to the sink, so only the server's statistics include their rows.
struct TriggerWrites {
    /// Whether triggers have written further rows, or may have.
    private(set) var exist: Bool = false
    /// Whether they may have changed the number of rows. Only a count can tell, because a trigger may have undone its writes.
    private(set) var mayChangeRowCount: Bool = false

    /// Compares the statistics around a statement with the rows that the statement itself has changed.
    mutating func note(from before: WriteCounts?, to after: WriteCounts?, written: Int, growth: Int)
    {
        guard let before, let after else {
            exist = true
            return
        }
        if after.written - before.written > written { exist = true }
        if after.growth - before.growth != growth { mayChangeRowCount = true }
    }
}
