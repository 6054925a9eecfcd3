/// Finds staging tables whose statement has ended without dropping them, as when its node has failed.
struct AbandonedStagingTables {
    /// A staging table that nobody has written for so long is abandoned.
    static let idleTimeMax = Duration.seconds(3600)

    /// By name: the index of each table's last change, and when that index was first seen.
    private var seen: [String: (changedIndex: UInt64, since: ContinuousClock.Instant)] = [:]

    /// Returns the names of the abandoned tables.
    ///
    /// - Parameter tables: all staging tables, each with the index of its last change.
    mutating func update(
        _ tables: [(name: String, changedIndex: UInt64)], now: ContinuousClock.Instant
    ) -> [String] {
        let before = seen
        seen = [:]
        for (name, changedIndex) in tables {
            seen[name] =
                before[name].flatMap { $0.changedIndex == changedIndex ? $0 : nil } ?? (
                    changedIndex, now
                )
        }
        return seen.filter { now - $0.value.since >= Self.idleTimeMax }.keys.sorted()
    }
}
