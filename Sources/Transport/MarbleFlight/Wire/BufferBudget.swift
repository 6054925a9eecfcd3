import NIOConcurrencyHelpers

/// How much memory all streams of a server or client together may hold for messages in transit: those that
/// have only arrived in part, decompressed ones that haven't been taken, and the bodies of plain HTTP requests.
/// On a server with a ``MemoryAccount``, clients use the account instead, and this is the reserve of replication.
package final class BufferBudget: Sendable {
    let byteCountMax: Int
    private let used = NIOLockedValueBox(0)

    init(byteCountMax: Int) {
        self.byteCountMax = byteCountMax
    }

    var usedByteCount: Int { used.withLockedValue { $0 } }

    package func reserve(_ byteCount: Int) -> Bool {
        used.withLockedValue { used in
            guard byteCount <= byteCountMax - used else { return false }
            used += byteCount
            return true
        }
    }

    package func release(_ byteCount: Int) {
        used.withLockedValue { $0 -= byteCount }
    }
}
