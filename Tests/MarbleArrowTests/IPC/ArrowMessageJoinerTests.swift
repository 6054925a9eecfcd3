import Testing

@testable import MarbleArrow

@Suite struct ArrowMessageJoinerTests {
    private static let schema = ArrowSchema([
        ArrowField("id", .int32), ArrowField("name", .utf8), ArrowField("blob", .largeBinary),
        ArrowField("flag", .bool),
    ])

    private static func batch(_ ids: Range<Int32>, nullEvery: Int32 = .max) -> ArrowRecordBatch {
        var builder = ArrowRecordBatchBuilder(schema: schema)
        for id in ids {
            if (id + 1).isMultiple(of: nullEvery) {
                for column in 0..<4 { builder.columns[column].appendNull() }
                continue
            }
            builder.columns[0].append(id)
            builder.columns[1].append(String(repeating: "ä", count: Int(id % 4)))
            builder.columns[2].append([UInt8](repeating: UInt8(id), count: Int(id % 3)))
            builder.columns[3].append(id % 3 == 1)
        }
        return builder.finish()
    }

    private static func message(
        _ batch: ArrowRecordBatch, compression: ArrowCompression = .none
    ) -> (header: [UInt8], body: [UInt8]) {
        let encoded = ArrowIPC.encodeRecordBatch(batch, compression: compression)
        return (encoded.header, encoded.segments.flatMap(\.bytes))
    }

    private func add(
        _ message: (header: [UInt8], body: [UInt8]), to joiner: inout ArrowMessageJoiner,
        accepts: Bool = true
    ) -> ArrowMessageJoiner.Size? {
        let (bytes, split) = (ArrowBuffer(message.header + message.body), message.header.count)
        return joiner.add(bytes, header: 0..<split, body: split..<bytes.count) { _ in accepts }
    }

    private func joiner(keyColumns: [Int] = []) -> ArrowMessageJoiner {
        ArrowMessageJoiner(schema: Self.schema, keyColumns: keyColumns, expectedMessageCount: 2)!
    }

    @Test func `messages with and without nulls become one batch`() throws {
        let batches = [
            Self.batch(0..<1), Self.batch(1..<8, nullEvery: 3), Self.batch(8..<25),
            Self.batch(25..<26, nullEvery: 1), Self.batch(26..<70, nullEvery: 7),
        ]
        var joiner = joiner()
        for batch in batches {
            #expect(
                add(Self.message(batch), to: &joiner)
                    == .init(rowCount: batch.rowCount, byteCount: batch.byteCount))
        }
        #expect(try joiner.joined() == .concatenate(batches))
    }

    @Test func `a message that is not added leaves nothing behind`() {
        var joiner = joiner(keyColumns: [1])
        let good = Self.batch(0..<9)
        #expect(add(Self.message(good), to: &joiner) != nil)
        #expect(add(Self.message(good), to: &joiner, accepts: false) == nil)
        #expect(add(Self.message(Self.batch(0..<0)), to: &joiner) == nil)
        #expect(add(Self.message(Self.batch(0..<9, nullEvery: 4)), to: &joiner) == nil)
        #expect(add(Self.message(good, compression: .lz4), to: &joiner) == nil)
        #expect(joiner.joined() == good)
    }

    @Test func `a damaged message is joined only if it can be decoded`() {
        let (header, body) = Self.message(Self.batch(0..<11, nullEvery: 5))
        var refusedCount = 0
        for position in 0..<header.count + body.count {
            for flip: UInt8 in [1, 0x10, 0x80] {
                var bytes = header + body
                bytes[position] ^= flip
                let damaged = (Array(bytes[..<header.count]), Array(bytes[header.count...]))
                let decoded = try? ArrowIPC.decodeRecordBatch(
                    header: ArrowBuffer(damaged.0), body: ArrowBuffer(damaged.1),
                    schema: Self.schema)
                var joiner = joiner()
                let size = add(damaged, to: &joiner)
                #expect(size?.byteCount == decoded?.byteCount, "byte \(position)")
                if size == nil { refusedCount += 1 } else { #expect(joiner.joined() == decoded) }
            }
        }
        #expect(refusedCount > 100)
    }

    @Test func `nested columns are not joined`() {
        let schema = ArrowSchema([ArrowField("views", .utf8View)])
        #expect(ArrowMessageJoiner(schema: schema, keyColumns: [], expectedMessageCount: 2) == nil)
    }
}
