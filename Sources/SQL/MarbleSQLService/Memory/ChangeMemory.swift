internal import MarbleArrow
internal import MarbleDB

/// Reserves the buffers with which a client's statement finds, writes and commits rows.
struct ChangeMemory: Sendable {
    /// Rows exist as they were found, as the table stores them, and as a command.
    private static let copyCount: Int = 3

    let memory: StatementMemory
    /// Larger changes are processed in parts, and spill to the disk.
    private let streamingByteCount: Int

    /// Nil for the node's own statements.
    init?(_ host: any SQLHost, in transaction: SQLTransaction?) {
        guard let memory = host.caller?.memory else { return nil }
        let drafting = host.database.drafting
        self.memory = memory
        // The transaction's reservation already covers its drafts.
        streamingByteCount =
            Self.copyCount * (drafting.thresholdByteCount ?? DatabaseTransaction.byteCountMax)
            + max(drafting.memoryByteCountMax - (transaction?.memoryByteCount ?? 0), 0)
    }

    /// The size of some rows together with an index of their keys.
    static func weight(of rows: ArrowRecordBatch) -> Int { rows.byteCount + 16 * rows.rowCount }

    static func isFree(weight: Int) -> Bool { copyCount * weight <= StatementMemory.freeByteCount }

    func byteCount(forWeight weight: Int) -> Int {
        min(Self.copyCount * weight, streamingByteCount)
    }

    /// - Parameters:
    ///   - byteCount: the size of the rows that are in memory as one batch.
    ///   - weight: that of all rows so far.
    func hold(batchOf byteCount: Int, weight: Int) async throws {
        try await memory.hold(
            max(2 * byteCount, self.byteCount(forWeight: weight)), for: \.rows)
    }
}
