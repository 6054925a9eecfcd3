import MarbleArrow
import MarbleArrowNIO
package import MarbleReplication
import MarbleStore
package import NIOCore
import Synchronization

extension Database: RaftEvolvingStateMachine {
    package static var features: RaftFeatures { .database }

    package static func isIncompatible(_ command: ByteBuffer) -> Bool {
        CommandFormat.isIncompatible(command)
    }

    package static func isExtended(_ command: ByteBuffer) -> Bool {
        CommandFormat.isExtended(command)
    }
}

extension Database: RaftPromptStateMachine {
    private static let promptByteCountMax = 64 << 10

    /// A few small batches for tables that needn't merge for them.
    package func isPrompt(_ entries: [RaftEntry]) -> Bool {
        // To give up a large batch takes a while.
        if let term = stagedBatch.withLock({ $0?.term }),
            entries.contains(where: { $0.term != term })
        {
            return false
        }
        guard files?.jobs.isKeepingUp ?? true else { return false }
        var byteCount = 0
        var (batchCount, rowCount) = (0, 0)
        var tableIDs: [UInt64] = []
        func count(_ batchRowCount: Int, for tableID: UInt64) {
            batchCount += 1
            rowCount += batchRowCount
            if !tableIDs.contains(tableID) { tableIDs.append(tableID) }
        }
        for entry in entries {
            byteCount += entry.payload.readableBytes
            guard byteCount <= Self.promptByteCountMax,
                let prefix = try? CommandDecoder.prefix(of: ArrowBuffer(entry.payload))
            else { return false }
            if prefix.operation.isWrite, prefix.part == nil {
                count(prefix.rowCount, for: prefix.tableID)
                continue
            }
            guard prefix.operation == .transaction,
                case .transaction(let transaction)? = try? CommandDecoder.decode(entry.payload),
                transaction.truncations.isEmpty
            else { return false }
            for write in transaction.writes { count(write.rowCount, for: write.tableID) }
        }
        return tableIDs.allSatisfy { id in
            catalog.withLock { $0.byID[id] }?.store.takesPromptly(
                batchCount: batchCount, rowCount: rowCount, byteCount: byteCount) ?? true
        }
    }
}
