import Synchronization

/// The parts of files in which writes have looked for their keys.
///
/// A write verifies the blocks that it needs, and then reads them from the mapping. Damage between those steps would leave this node
/// with other rows than the others. So the parts are checked again before a snapshot keeps the outcome, and before a damaged file
/// is replaced.
package final class KeyLookups: Sendable {
    private typealias Parts = (file: TableFile, batches: Set<Int>)

    private let unconfirmed = Mutex<[ObjectIdentifier: Parts]>([:])
    /// The columns whose values writes have copied, by chunk.
    private let copied = Mutex<[ObjectIdentifier: (rows: ChunkRows, columns: Set<Int>)]>([:])
    /// Whoever finds nothing left to confirm waits for the one who is at it.
    private let confirming = Mutex(())
    private let damage = Mutex<StoreError?>(nil)

    /// Why writes since the last snapshot may have gone wrong, so that they must be applied again; nil if they haven't.
    package var failure: StoreError? { damage.withLock { $0 } }

    /// Whether there is nothing to confirm.
    package var isEmpty: Bool {
        unconfirmed.withLock { $0.isEmpty } && copied.withLock { $0.isEmpty }
    }

    /// A write has read a file's index, and the keys of some batches.
    func note(_ file: TableFile, batches: [Int]) {
        unconfirmed.withLock {
            $0[ObjectIdentifier(file), default: (file, [])].batches.formUnion(batches)
        }
    }

    /// A write has copied values from a batch of a file.
    func note(values columns: [Int], of rows: ChunkRows) {
        copied.withLock {
            $0[ObjectIdentifier(rows), default: (rows, [])].columns.formUnion(columns)
        }
    }

    /// Checks what was noted, and throws `failure`. Blocks while it reads.
    package func confirm() throws(StoreError) {
        confirming.withLock { _ in
            do throws(StoreError) {
                for parts in unconfirmed.withLock({ exchange(&$0, with: [:]) }).values {
                    try parts.file.checkKeys(of: parts.batches)
                }
                for (rows, columns) in copied.withLock({ exchange(&$0, with: [:]) }).values {
                    try rows.check(columns: columns.sorted())
                }
            } catch {
                damage.withLock { $0 = error }
            }
        }
        if let failure { throw failure }
    }
}
