import MarbleArrow
import MarbleEnvironment
import Testing

@testable import MarbleStore

@Suite struct ChunkKeysTests {
    @Test(arguments: [[0], [0, 1], [2, 1, 0], [1, 3], [4, 0]])
    func `a composite key is the concatenation of its columns' encodings`(positions: [Int]) throws {
        var random = SeededGenerator(seed: 1)
        let types: [ArrowType] = [.int64, .int32, .int16, .utf8, .bool]
        var rows = ArrowRecordBatchBuilder(
            schema: ArrowSchema(types.map { ArrowField("\($0)", $0) }))
        for _ in 0..<100 {
            for column in 0..<3 {
                rows.columns[column].append(.int(.random(in: -30000...30000, using: &random)))
            }
            rows.columns[3].append(.text("\(Int.random(in: 0...1000, using: &random))"))
            rows.columns[4].append(.bool(.random(using: &random)))
        }
        let batch = try rows.makeBatch().slice(offset: 3, length: 90)
        let keys = ChunkKeys(of: batch, columns: positions)
        #expect(keys.count == 90)
        for row in 0..<90 {
            var expected: [UInt8] = []
            for position in positions { batch.columns[position].appendKeyBytes(row, to: &expected) }
            #expect(keys.withKey(row) { Array($0) } == expected)
        }
    }
}
