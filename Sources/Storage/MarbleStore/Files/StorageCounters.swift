import Synchronization

/// What was written to tables' files, and looked for in them, since the process started.
package final class StorageCounters: Sendable {
    package struct Values: Sendable {
        package var writtenByteCount = 0
        package var fileCount = 0
        package var indexFileCount = 0
        /// How often a file was asked for a key; how often its filter let the key pass; how often the file had it.
        package var keyCount = 0
        package var passedKeyCount = 0
        package var foundKeyCount = 0
        package var indexSkippedBatchCount = 0

        package init() {}
    }

    private let values = Mutex(Values())

    package var current: Values { values.withLock { $0 } }

    /// Counts what a secondary index has saved a scan.
    package func note(_ extent: ScanExtent) {
        guard extent.indexSkippedBatchCount > 0 else { return }
        add { $0.indexSkippedBatchCount += extent.indexSkippedBatchCount }
    }

    func add(_ change: (inout Values) -> Void) { values.withLock { change(&$0) } }
}
