import MarbleStore
import NIOCore

/// Finds the distributed tables whose memtables on this node are far larger than the replicated count that seals them.
///
/// No node has all rows of such a table, so that count only estimates the values that merges and journals copy.
struct SealPlanner {
    /// All tables together may exceed their counts by so much.
    private static let toleratedByteCount: Int = 32 << 20

    private let database: Database

    init(_ database: Database) { self.database = database }

    /// The requests that bring this node back within the tolerance. It may block.
    func commands() -> [ByteBuffer] {
        guard database.isDistributed, database.storage.files != nil,
            database.catalog.census(\.unsealedByteCount)
                > database.storage.memtableByteCount + Self.toleratedByteCount
        else { return [] }
        let excesses = database.progress.betweenEntries {
            database.catalog.current.sortedByID.filter(\.isDistributed).map { table in
                let byteCount = table.store.capture().unsealed.byteCount
                return (
                    id: table.writeID, byteCount: max(byteCount - table.store.changes.byteCount, 0)
                )
            }
        }
        var remaining = excesses.reduce(0) { $0 + $1.byteCount }
        var ids: [UInt64] = []
        for excess in excesses.sorted(by: { $0.byteCount > $1.byteCount })
        where remaining > Self.toleratedByteCount {
            ids.append(excess.id)
            remaining -= excess.byteCount
        }
        return ids.compactMap { try? database.commands.sealTableCommand(writeID: $0) }
    }
}
