internal import MarbleEnvironment
internal import MarbleFlight

/// Reserves the buffers of a `BulkInsert`'s input, together with the rows that it writes.
///
/// The input's size is unknown. If many statements grew step by step, they would fill the account before any could finish. So
/// once its caller holds a good part of the account, a statement waits for all the memory that it can need.
package struct BulkMemory {
    /// The text, the growing columns, and the batch with its omitted columns exist at the same time.
    private static let copyCount: Int = 4
    /// Up to this size of its input, a statement is a small request.
    private static let smallByteCountMax: Int = 128 << 10

    private let caller: CallerMemory
    private let rows: ChangeMemory?
    private let batchByteCount: Int
    private var receivedByteCount: Int = 0
    private var bufferedByteCount: Int = 0
    private var hasWaitedForAll: Bool = false
    private var heldByteCount: Int = StatementMemory.freeByteCount

    init(_ caller: CallerMemory, rows: ChangeMemory?, batchByteCount: Int) {
        (self.caller, self.rows, self.batchByteCount) = (caller, rows, batchByteCount)
    }

    /// Counts a part of the input, and returns whether `reserve` must precede its decoding.
    ///
    /// - Parameter buffered: the size of the rows that are decoded or incomplete, but not yet written.
    package mutating func receive(_ byteCount: Int, buffered: Int) -> Bool {
        receivedByteCount += byteCount
        bufferedByteCount = buffered
        return need(forInput: receivedByteCount) > heldByteCount
    }

    package mutating func reserve() async throws {
        if receivedByteCount > Self.smallByteCountMax, !hasWaitedForAll,
            caller.byteCount - heldByteCount > caller.account.limitByteCount / 16
        {
            hasWaitedForAll = true
            do {
                return try await hold(need(forInput: 1 << 40), patience: UploadReservation.patience)
            } catch let error as FlightError where error.code == .resourceExhausted {
                // The input may be small enough for the memory that is left.
            }
        }
        try await hold(
            need(forInput: receivedByteCount) + (64 << 10), patience: MemoryAccount.patience)
    }

    private func need(forInput byteCount: Int) -> Int {
        Self.copyCount * max(min(byteCount, batchByteCount), bufferedByteCount)
            + (rows?.byteCount(forWeight: byteCount / batchByteCount * batchByteCount) ?? 0)
    }

    private mutating func hold(_ byteCount: Int, patience: Duration) async throws {
        try await rows?.memory.hold(byteCount, for: \.rows, patience: patience)
        heldByteCount = byteCount
    }
}
