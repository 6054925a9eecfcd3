internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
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
    /// Numbers the times that any batch is sent. It is stored in the upper half of the value, so that pieces reveal their origin.
    var transmission: Int = 0

    static func value(in rows: ArrowRecordBatch, at row: Int) -> Int64 {
        rows.columns[1].int64(at: row) & 0xFFFF_FFFF
    }

    /// A piece ends with its values and padding.
    static func transmission(of piece: ByteBuffer) -> Int? {
        stride(from: piece.writerIndex - 4, to: piece.readerIndex, by: -8).lazy
            .compactMap { piece.getInteger(at: $0, endianness: .little, as: UInt32.self) }.first {
                $0 != 0
            }.map { Int($0) }
    }

    var rows: ArrowRecordBatch {
        var rows = ArrowRecordBatchBuilder(schema: table.schema)
        for key in keys {
            rows.columns[0].append(key)
            rows.columns[1].append(value | Int64(transmission) << 32)
        }
        return rows.finish()
    }

    var message: StreamMessage {
        var message = StreamMessage(batch: rows)
        let sessionFields = session.map {
            #", "session": "\#($0.name)", "sequence": \#($0.sequence)"#
        }
        message.appMetadata =
            ByteBuffer(string: #"{"operation": "\#(operation.rawValue)"\#(sessionFields ?? "")}"#)
        return message
    }
}
