internal import MarbleArrow
internal import NIOCore

/// A client's batch. All its rows have the same value, which no other batch has.
struct SimulatedBatch {
    enum Operation: String { case upsert, insert, delete }

    /// Keys that are closer may share a shard.
    static let keyDistance: Int64 = 8
    /// The keys of each register. A register is written as a whole, so it has one value unless a batch is partly visible.
    static let registers: [[Int64]] = [0..<1, 1..<4, 4..<16].map { $0.map { $0 * keyDistance } }

    var value: Int64
    var table = SimulatedTables.Table.keyed
    var operation = Operation.upsert
    var keys: [Int64]
    var session: (name: String, sequence: Int)?

    var rows: ArrowRecordBatch {
        var rows = ArrowRecordBatchBuilder(schema: table.schema)
        for key in keys {
            rows.columns[0].append(key)
            rows.columns[1].append(value)
        }
        return rows.finish()
    }

    /// The batch as a Flight message.
    var message: (header: ByteBuffer, body: ByteBuffer, appMetadata: ByteBuffer) {
        let encoded = ArrowIPC.encodeRecordBatch(rows)
        var body = ByteBuffer()
        for segment in encoded.segments { segment.withUnsafeBytes { _ = body.writeBytes($0) } }
        let sessionFields = session.map {
            #", "session": "\#($0.name)", "sequence": \#($0.sequence)"#
        }
        return (
            ByteBuffer(bytes: encoded.header), body,
            ByteBuffer(string: #"{"operation": "\#(operation.rawValue)"\#(sessionFields ?? "")}"#)
        )
    }
}
