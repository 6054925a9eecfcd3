import Foundation

/// A hidden table that is filled and then published under its final name in one log entry. This makes creating or replacing a
/// table with any number of rows atomic.
package enum StagingTable {
    private static let prefix = "marble.staging."
    private static let replacementMark: String = "-0001-8000-"

    /// The name of the staging table with an ID.
    package static func name(_ id: String) -> String { prefix + id }

    /// The name of a staging table with new contents for its target, as opposed to the copy that `ALTER TABLE` makes.
    ///
    /// - Parameter id: a random UUID, whose second and third groups are replaced.
    package static func name(ofReplacement id: String) -> String {
        "\(prefix)\(id.prefix(8))\(replacementMark)\(id.suffix(17))"
    }

    static func isReplacement(_ name: String) -> Bool {
        name.utf8.dropFirst(prefix.utf8.count + 8).starts(with: replacementMark.utf8)
    }

    /// Whether a name is a staging table's: the prefix and a UUID.
    package static func isName(_ name: String) -> Bool {
        name.utf8.starts(with: prefix.utf8)
            && UUID(uuidString: String(name.dropFirst(prefix.count))) != nil
    }

    /// The name of a table with parts of a commit. Its UUID has version 8, and shows which run of which node fills it.
    package static func name(node: UInt64, run: UInt32, number: UInt32) -> String {
        let run: String = hexadecimal(run)
        return "\(prefix(ofNode: node))\(run.prefix(4))-\(run.suffix(4))\(hexadecimal(number))"
    }

    /// Whether a name is one of `name(node:run:number:)`.
    static func isCommitPart(_ name: String) -> Bool {
        isName(name) && name.utf8.dropFirst(prefix.utf8.count + 8).starts(with: "-0000-8000-".utf8)
    }

    /// Whether a table has parts of a commit that a node began before its current run.
    package static func isAbandoned(_ name: String, node: UInt64, run: UInt32) -> Bool {
        isName(name) && name.hasPrefix(prefix(ofNode: node))
            && !name.hasPrefix(self.name(node: node, run: run, number: 0).dropLast(8))
    }

    private static func prefix(ofNode node: UInt64) -> String {
        "\(prefix)\(hexadecimal(UInt32(truncatingIfNeeded: node)))-0000-8000-"
    }

    private static func hexadecimal(_ number: UInt32) -> String { String(format: "%08x", number) }

    /// The error for a statement whose staging table has been dropped.
    static func gone(_ name: String) -> DatabaseError {
        DatabaseError(
            .notFound,
            "table \"\(name)\" wasn't created or replaced, because its staged rows were discarded after an hour without a write; run the statement again"
        )
    }
}

extension SharedCatalog {
    /// The names of some tables, including staging tables, in order.
    package func names(where isIncluded: (String) -> Bool) -> [String] {
        current.byName.keys.filter(isIncluded).sorted()
    }
}
