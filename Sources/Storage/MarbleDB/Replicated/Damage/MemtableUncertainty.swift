import MarbleArrow
import MarbleStore

/// Bounds how much larger the memtables of failed tables may be on a node that has their rows.
///
/// The size of all memtables together decides when a table is sealed, and replicas must seal at the same entries. A node
/// with peers therefore can't continue once the bound reaches the limit.
struct MemtableUncertainty: Sendable {
    let catalog: SharedCatalog
    let storage: TableStorage

    /// The leader rejects writes this far below the limit, which leaves room for those that it has already proposed.
    private static let marginByteCount: Int = 32 << 20

    /// - Parameter isUnknown: whether the write may have had another outcome on other nodes.
    func note(_ write: WriteCommand, to table: Table, isUnknown: Bool) {
        guard let failure = table.failure else { return }
        // A delete counts the rows that it finds, and a journal those that a write replaces.
        let isExact: Bool =
            !isUnknown && write.operation != .delete && !catalog.hasJournal(table.name)
        // Other nodes may not have sealed the table at this entry.
        let isJustSealed: Bool = table.store.hasOpenJobs && table.store.changes.rowCount == 0
        let byteCount: Int? =
            write.pieces == nil
            ? (try? table.batch(write))?.byteCount : BatchPieces.Summary(write.header)?.byteCount
        guard let byteCount, !write.needsResolver(in: table), write.part == nil,
            isExact || !isJustSealed
        else { return noteUnknownSize(failure) }
        // A copy of the rows may be padded differently.
        let size = UnsealedChanges(rowCount: write.rowCount, byteCount: 2 * byteCount)
        failure.change { doubts in
            doubts.addToMemtable(size.memoryByteCount)
            doubts.noteRow(byteCount: size.byteCount / max(size.rowCount, 1) + 1)
            if !isExact { doubts.isSizeExact = false }
        }
    }

    /// Notes a change that may have filled the table's memtable on other nodes.
    func noteUnknownSize(_ failure: TableFailure) {
        failure.change {
            ($0.isSizeExact, $0.memtableByteCountMax, $0.rowByteCountMax) = (false, nil, nil)
        }
    }

    /// Stops the node if its peers may have sealed another table than it has.
    ///
    /// - Parameter hasReachedLimit: whether this node has just sealed a table because of the limit.
    func check(hasReachedLimit: Bool = false) {
        let margin: Int = hasReachedLimit ? TableStorage.unsealedByteCountMax : 0
        guard let failure = cause(withinByteCount: margin) else { return }
        storage.stop("when to flush the other tables", failure)
    }

    /// Why the leader must not propose a write of some size, because `check` could then stop the nodes.
    func refusal(ofByteCount byteCount: Int) -> DatabaseError? {
        cause(withinByteCount: Self.marginByteCount + byteCount).map { _ in
            DatabaseError(
                .dataLoss,
                "this node accepts no more writes until its unavailable tables are dropped or repaired; marble doctor names them",
                reason: .tableDamaged)
        }
    }

    /// A failure that makes the size uncertain, if the size may be within some bytes of the limit.
    private func cause(withinByteCount margin: Int) -> TableFailure? {
        guard !storage.failedTables.isEmpty, storage.hasPeers else { return nil }
        let current: Catalog = catalog.current
        var byteCount: Int = storage.memtableByteCount + margin
        var cause: TableFailure?
        for (id, failure) in current.failures {
            guard let table = current.byID[id], table.writeID == id else { continue }
            let doubts: TableFailure.Doubts = failure.doubts
            guard !doubts.isSizeExact, !table.isJournalSegment else { continue }
            cause = failure
            byteCount += storage.memtableRoom(of: table, upTo: doubts.memtableByteCountMax)
            let segmentID: UInt64? = current.journals[table.name]?.openSegment.tableID
            if let segment = segmentID.flatMap({ current.byID[$0] }) {
                byteCount += storage.memtableRoom(of: segment, upTo: nil)
            }
        }
        return byteCount > TableStorage.unsealedByteCountMax ? cause : nil
    }
}
