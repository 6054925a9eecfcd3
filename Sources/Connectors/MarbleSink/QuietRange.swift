/// Log indexes between which a sink had no rows to deliver.
///
/// An idle sink still advances its destination's index. A failover can lose those commits, and this record shows that no row is missing.
struct QuietRange: Codable, Equatable {
    /// The hold's ID.
    let id: String
    let after: UInt64
    let through: UInt64

    /// Follows the sink's name in the name of the position. The grant for the hold has the same name.
    static let suffix: String = ".sink"

    /// Whether a destination with this checkpoint has the same rows as at a later index.
    func spans(from stored: SinkCheckpoint, to index: UInt64) -> Bool {
        stored.id == id && after <= stored.index && index <= through
    }

    /// Includes an earlier range that reaches this one.
    func joined(to earlier: QuietRange?) -> QuietRange {
        guard let earlier, earlier.id == id, earlier.through >= after else { return self }
        return QuietRange(id: id, after: min(after, earlier.after), through: through)
    }
}
