internal import MarbleArrow
internal import MarbleFlight

/// Rows are encoded in small slices, but a single row can't be divided, and nested values can grow by any factor.
enum WideRow {
    private static let byteCountMin: Int = 512 << 10
    /// A slice of ordinary arrays stays below this size.
    private static let structureByteCountMin: Int = 4 << 20

    /// Reserves the encoded form of a slice that is one very wide row, or has that much nesting; nil for any other slice.
    static func reserve(_ rows: ArrowRecordBatch, from memory: @autoclosure () -> CallerMemory)
        throws -> MemoryReservation?
    {
        let own = rows.rowCount == 1 ? rows.byteCount : 0
        let added = rows.columns.reduce(0) { $0 + $1.structureByteCount }
        guard own >= byteCountMin || added >= structureByteCountMin else { return nil }
        let byteCount = own + added
        let memory = memory()
        // Binary values double as text. Their source holds as much, so a retry couldn't help beyond this size.
        guard 4 * byteCount <= memory.account.requestByteCountMax else {
            throw memory.account.refusal(of: 4 * byteCount, for: .result)
        }
        return try memory.reserve(2 * byteCount, for: .result)
    }
}
