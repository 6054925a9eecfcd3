/// Lets a writer pause the expiry of a table for a short time, as a source does while it copies the table again.
///
/// The lease is the named position with the table's name, so the same grants apply to both. Only the leader consults it.
package enum ExpiryLease {
    /// It precedes the end of the lease, in microseconds since 1970.
    private static let prefix: String = "marble.expiry_paused_until="
    private static let microsecondsMax: Int128 = 300_000_000

    /// The value of the position for a lease that ends at a time.
    package static func value(until end: CommitTime) -> String { "\(prefix)\(end.microseconds)" }

    static func isHeld(on table: String, in positions: NamedPositions, at now: CommitTime) -> Bool {
        guard let value = positions[table]?.value, value.hasPrefix(prefix),
            let end = Int64(value.dropFirst(prefix.count))
        else { return false }
        return (0...microsecondsMax).contains(Int128(end) - Int128(now.microseconds))
    }
}
