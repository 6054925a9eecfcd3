import Foundation

/// A hidden table that is filled and then published under its final name in one log entry. This makes creating or replacing a
/// table with any number of rows atomic.
package enum StagingTable {
    private static let prefix = "marble.staging."

    /// The name of the staging table with an ID.
    package static func name(_ id: String) -> String { prefix + id }

    /// Whether a name is a staging table's: the prefix and a UUID.
    package static func isName(_ name: String) -> Bool {
        name.utf8.starts(with: prefix.utf8)
            && UUID(uuidString: String(name.dropFirst(prefix.count))) != nil
    }

    /// The error for a statement whose staging table has been dropped.
    static func gone(_ name: String) -> DatabaseError {
        DatabaseError(
            .notFound,
            "table \"\(name)\" wasn't created or replaced, because its staged rows were discarded after an hour without a write; run the statement again"
        )
    }
}
