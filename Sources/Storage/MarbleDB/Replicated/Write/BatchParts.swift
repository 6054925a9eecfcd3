import MarbleArrow
import MarbleEnvironment
package import NIOCore

/// The commands for one batch that may be too large for one, made one by one: each copies its rows.
package struct BatchParts: Sendable {
    /// What a part has at most, where a single row doesn't need more: small enough for other writes to pass
    /// between two parts, and as large as a table's chunks like to be.
    static let byteCountMax = (2 << 20) - (64 << 10)

    private let batch: ArrowRecordBatch
    private let layout: BatchLayout
    private let table: Table
    private let options: WriteOptions
    private let entryByteCountMax: Int
    /// How many rows the next part may have.
    private var rowCountMax: Int
    private var nextRow = 0
    private var number: UInt32 = 0
    /// Whether all commands have been made.
    package private(set) var isComplete = false

    init(
        of batch: ArrowRecordBatch, layout: BatchLayout, table: Table, options: WriteOptions,
        entryByteCountMax: Int
    ) {
        self.batch = batch
        self.layout = layout
        self.table = table
        self.options = options
        self.entryByteCountMax = entryByteCountMax
        let partCount = batch.byteCount / Self.byteCountMax + 1
        rowCountMax = max(batch.rowCount / partCount, 1)
    }

    /// The next command; not to be called once all are there.
    ///
    /// - Throws: `resourceExhausted` if a single row is too large for an entry.
    package mutating func next() throws(DatabaseError) -> ByteBuffer {
        var rowCount = min(rowCountMax, batch.rowCount - nextRow)
        var encoded = encode(rowCount)
        let byteCountMax: Int = min(Self.byteCountMax, entryByteCountMax)
        // Rows differ in length.
        while encoded.bodyByteCount > byteCountMax, rowCount > 1 {
            let fewer = max(rowCount * byteCountMax / encoded.bodyByteCount / 2, 1)
            let smaller = encode(fewer)
            // If the rows share their values, each smaller part would repeat them.
            if encoded.bodyByteCount <= entryByteCountMax,
                smaller.bodyByteCount + encode(rowCount - fewer, skipping: fewer).bodyByteCount
                    > encoded.bodyByteCount / 4 * 5
            {
                break
            }
            (rowCount, encoded) = (fewer, smaller)
        }
        guard encoded.bodyByteCount <= entryByteCountMax else {
            throw DatabaseError(
                .resourceExhausted,
                "table \"\(table.name)\": row \(nextRow) of the batch exceeds \(byteText(entryByteCountMax)), "
                    + "the limit for one row; nothing of the batch was written"
            )
        }
        nextRow += rowCount
        isComplete = nextRow >= batch.rowCount
        var options = options
        if !isComplete || number > 0 {
            options.part = BatchPart(role: isComplete ? .last : .goesOn, number: number)
        }
        // What holds for the last part holds for all of it.
        if !isComplete { options.condition = nil }
        number += 1
        let (header, body) = encoded.buffers
        return CommandEncoder.write(
            operation: options.operation, layout: layout, tableID: table.writeID, options: options,
            rowCount: rowCount, header: header, body: body)
    }

    private func encode(_ rowCount: Int, skipping skipped: Int = 0) -> ArrowEncodedRecordBatch {
        ArrowIPC.encodeRecordBatch(batch.slice(offset: nextRow + skipped, length: rowCount))
    }
}

extension ArrowEncodedRecordBatch {
    /// The metadata and the body, each in one buffer.
    var buffers: (header: ByteBuffer, body: ByteBuffer) {
        var body = ByteBufferAllocator().buffer(capacity: bodyByteCount)
        for segment in segments { segment.withUnsafeBytes { _ = body.writeBytes($0) } }
        return (ByteBuffer(bytes: header), body)
    }
}
