/// How views, sinks and retention use a table, including the views and sinks that the caller may not read.
package struct TargetUsage: Decodable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case viewColumns = "view_columns"
        case readerNames = "reader_names"
        case swappedColumns = "swapped_columns"
        case holds
        case isArchived = "archived"
        case expiryCutoffMicroseconds = "expiry_cutoff_us"
        case horizonMicroseconds = "expired_before_us"
    }

    /// The columns that materialized views use.
    package var viewColumns: Set<String> = []
    /// The renamed columns that views read, and whose names in those views' definitions now belong to other columns.
    package var swappedColumns: [String] = []
    /// The names that the table had when its direct views and sinks were defined.
    package var readerNames: Set<String> = []
    /// The IDs of the holds on the table, and on its views at any depth.
    package var holds: Set<String> = []
    /// Whether the sink of one of those holds may append.
    package var isArchived: Bool = false
    /// The rows before this time are due to expire; nil without retention.
    package var expiryCutoffMicroseconds: Int64?
    /// By column: sinks may have received rows before this time, which then expired under an earlier retention.
    package var horizonMicroseconds: [String: Int64] = [:]

    /// Whether the table has retention, or lacks rows because of an earlier one.
    package var hasExpiry: Bool { expiryCutoffMicroseconds != nil || !horizonMicroseconds.isEmpty }
}

extension [TableDefinition] {
    /// Whether a table has options, indexes or partitions, which a source never gives to a table that it creates.
    package func isCustomized(_ table: String) -> Bool {
        guard let found = first(where: { $0.name.utf8.elementsEqual(table.utf8) }) else {
            return false
        }
        return found.partitionKey != nil
            || found.options?.keys.contains { $0 != "sql_types" } == true
    }

    /// Nil if the table has no retention.
    package func retentionColumn(of table: String) -> String? {
        first { $0.name.utf8.elementsEqual(table.utf8) }?.options?["retention_column"]
    }

    /// Empty if the table doesn't exist, or if the node runs a release before 0.6.0.
    package func usage(of table: String) -> TargetUsage {
        first { $0.name.utf8.elementsEqual(table.utf8) }?.usage ?? TargetUsage()
    }
}
