internal import Foundation
internal import MarbleJSON
package import NIOCore

/// The changes of one `write_tables` action.
package struct WriteTablesMessage {
    var writes: [MarbleWrite] = []
    var truncated: [String] = []
    var positions: [MarblePositionChange] = []

    /// An estimate of the IPC metadata of a column.
    private static let columnByteCount: Int = 256

    /// Divides the changes into messages of about a size. The first one truncates, because that must precede all writes.
    func split(byteCount: Int) -> [WriteTablesMessage] {
        // Base64 turns three bytes into four.
        let limit: Int = byteCount / 4 * 3
        var messages: [WriteTablesMessage] = [Self(truncated: truncated, positions: positions)]
        var used: Int = 0
        for write in writes {
            for rows in Self.slices(of: write.rows, limit: limit) {
                let size: Int = rows.byteCount + rows.columns.count * Self.columnByteCount
                if used > 0, used + size > limit {
                    messages.append(Self())
                    used = 0
                }
                messages[messages.count - 1].writes.append(
                    MarbleWrite(rows, to: write.table, operation: write.operation))
                used += size
            }
        }
        return messages
    }

    /// Halves a batch until each slice fits, or consists mostly of what all slices share, such as a dictionary.
    private static func slices(of rows: ArrowRecordBatch, limit: Int) -> [ArrowRecordBatch] {
        let byteCount: Int = rows.byteCount
        guard byteCount > limit, rows.rowCount > 1 else { return [rows] }
        let middle: Int = rows.rowCount / 2
        let halves: [ArrowRecordBatch] = [
            rows.slice(offset: 0, length: middle),
            rows.slice(offset: middle, length: rows.rowCount - middle),
        ]
        guard halves.contains(where: { $0.byteCount < byteCount / 4 * 3 }) else { return [rows] }
        return halves.flatMap { slices(of: $0, limit: limit) }
    }

    func body(transaction: String?) throws(MarbleDatabaseError) -> String {
        var encoded: [EncodedWrite] = []
        for write in writes {
            try MarbleDatabase.naming(write.table) { () throws(ArrowError) in
                encoded.append(
                    try EncodedWrite(write.rows, write.operation.rawValue, to: write.table))
            }
        }
        return String(
            buffer: Self.body(
                encoded, truncated: truncated, positions: positions, transaction: transaction))
    }

    /// The action's JSON.
    package static func body(
        _ writes: [EncodedWrite], truncated: [String], positions: [MarblePositionChange],
        transaction: String?
    ) -> ByteBuffer {
        JSONWriter.object { writer in
            if let transaction { writer.member("transaction", transaction) }
            if !truncated.isEmpty {
                writer.key("truncate")
                writer.array(truncated) { $0.value($1) }
            }
            if !positions.isEmpty {
                writer.key("positions")
                writer.array(positions) { writer, change in
                    writer.object {
                        $0.member("name", change.name)
                        if let expected = change.expected { $0.member("expected", expected) }
                        if let value = change.value {
                            $0.member("value", value)
                        } else {
                            $0.member("remove", true)
                        }
                    }
                }
            }
            writer.key("writes")
            writer.array(writes) { writer, write in
                writer.object {
                    $0.member("table", write.table)
                    $0.member("operation", write.operation)
                    $0.key("rows")
                    $0.json(write.rows)
                }
            }
        }
    }
}

/// A write whose rows are a JSON string: an IPC stream in base64.
package struct EncodedWrite {
    let table: String
    let operation: String
    private(set) var rows: ByteBuffer

    package init(_ batch: ArrowRecordBatch, _ operation: String, to table: String)
        throws(ArrowError)
    {
        var writer: ArrowStreamWriter = ArrowStreamWriter(schema: batch.schema)
        try writer.write(batch)
        writer.finish()
        let encoded: Data = writer.takeBytes().withUnsafeBytes { Data($0).base64EncodedData() }
        (self.table, self.operation) = (table, operation)
        rows = ByteBufferAllocator().buffer(capacity: encoded.count + 2)
        rows.writeString("\"")
        encoded.withUnsafeBytes { _ = rows.writeBytes($0) }
        rows.writeString("\"")
    }
}
