/// When this node last applied the writes that can take rows from a table. Nothing replicated depends on it.
struct RemovalTimes: Sendable {
    /// The time of the last delete, truncation, replacement or change of columns.
    var removal: CommitTime = CommitTime(microseconds: 0)
    /// An upsert can overwrite rows only if the table has a key.
    var upsert: CommitTime = CommitTime(microseconds: 0)
    var expiry: CommitTime = CommitTime(microseconds: 0)

    /// Reads the clock only if the operation can take rows.
    mutating func note(_ operation: TableChange.Operation, at now: () -> CommitTime) {
        switch operation {
        case .insert, .watermark: break
        case .upsert: upsert = max(upsert, now())
        case .expire, .expired: expiry = max(expiry, now())
        case .delete, .truncate, .gap, .former, .current: removal = max(removal, now())
        }
    }
}
