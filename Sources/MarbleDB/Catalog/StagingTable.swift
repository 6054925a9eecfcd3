import Foundation
import MarbleArrow
import MarbleRaft
import MarbleReplication
import MarbleStore
package import NIOCore
import Synchronization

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
}

extension Database {
    /// A proposal that publishes a staging table.
    ///
    /// - Throws: `notFound` if the staging table is gone; `failedPrecondition` while a member doesn't know the command.
    package func publishTableCommand(
        _ publication: Commit.Publication
    ) throws(DatabaseError) -> ByteBuffer {
        try require(.tableReplacement, for: "replacing a table atomically")
        try TableDefinition.check(name: publication.name)
        _ = try catalog.withLock { $0 }.table(named: publication.name)
        guard StagingTable.isName(publication.stagingTable),
            let staged = catalog.withLock({ $0.byName[publication.stagingTable] })
        else { throw Self.stagingTableGone(publication.name) }
        return CommandEncoder.publishTable(
            PublishTableCommand(
                tableID: staged.writeID, name: publication.name,
                isReplacing: publication.isReplacing))
    }

    func publish(
        _ command: PublishTableCommand, _ entry: RaftEntry
    ) throws(DatabaseError) -> AppliedOutcome {
        guard let staged = catalog.withLock({ $0.byID[command.tableID] }),
            staged.name != command.name
        else { throw Self.stagingTableGone(command.name) }
        let published = try staged.renamed(command.name)
        let old = catalog.withLock { $0.byName[command.name] }
        guard old == nil || command.isReplacing else {
            throw DatabaseError(
                .alreadyExists,
                "table \"\(command.name)\" exists already; drop it first, or choose another name",
                reason: .tableExists)
        }
        published.markChanged(at: entry.index)
        // One step, because scans look tables up while entries are applied.
        catalog.withLock { catalog in
            if let old { catalog.remove(old) }
            catalog.remove(staged)
            catalog.add(published)
        }
        if let old {
            release(old)
            changeFeed.end(old.writeID, .dropped)
        }
        tablesWithJobs.withLock { if $0[staged.writeID] != nil { $0[staged.writeID] = published } }
        return AppliedOutcome(
            index: entry.index, term: entry.term, rowCount: published.store.capture().rowCount)
    }

    private static func stagingTableGone(_ name: String) -> DatabaseError {
        DatabaseError(
            .notFound,
            "table \"\(name)\" wasn't created or replaced, because its staged rows were discarded after an hour without a write; run the statement again"
        )
    }
}
