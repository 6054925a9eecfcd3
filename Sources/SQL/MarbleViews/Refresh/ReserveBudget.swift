/// Decides which reserves a query computes at `Reserve.refilledByteCountMax`, which DuckDB allocates for each of its groups.
enum ReserveBudget {
    /// A smaller group stores no more values than fit into a reserve of the usual size.
    static let rowCountMin: Int64 = 128
    /// 64 KiB. DuckDB crashes if the states of a group exceed its block of 256 KiB.
    private static let countPerGroupMax: Int = 16
    /// 16 MiB.
    private static let countPerQueryMax: Int = 4096

    /// - Parameter reserves: in the order of their need.
    static func granting(_ reserves: [Column], groupCount: Int) -> [Column] {
        Array(reserves.prefix(min(countPerGroupMax, countPerQueryMax / max(groupCount, 1))))
    }
}
