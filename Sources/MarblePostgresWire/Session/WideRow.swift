internal import MarbleArrow
internal import MarbleFlight

/// Rows are encoded in small slices, but a single row can't be divided.
enum WideRow {
    private static let byteCountMin: Int = 512 << 10

    /// Reserves the encoded form of a slice that is one very wide row; nil for any other slice.
    static func reserve(_ rows: ArrowRecordBatch, from memory: @autoclosure () -> CallerMemory)
        throws -> MemoryReservation?
    {
        guard rows.rowCount == 1, case let byteCount = rows.byteCount, byteCount >= byteCountMin
        else { return nil }
        let memory = memory()
        // Binary values double as text. Their source holds as much, so a retry couldn't help beyond this size.
        guard 4 * byteCount <= memory.account.requestByteCountMax else {
            throw memory.account.refusal(of: 4 * byteCount, for: .result)
        }
        return try memory.reserve(2 * byteCount, for: .result)
    }
}
