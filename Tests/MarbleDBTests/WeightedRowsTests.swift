import MarbleArrow
import Testing

@testable import MarbleDB

@Suite struct WeightedRowsTests {
    private let database = Database(configuration: DatabaseConfiguration())
    private let schema = ArrowSchema([
        ArrowField("id", .int64), ArrowField("text", .utf8),
        ArrowField(WeightedRows.weightColumn, .int8),
    ])

    private func batch(weights: [Int8], textLength: Int) throws -> ArrowRecordBatch {
        let text = String(repeating: "x", count: textLength)
        return try ArrowRecordBatch(
            schema: schema,
            columns: [
                ArrowArray(weights.indices.map { Int64($0) }),
                ArrowArray(weights.map { _ in text }), ArrowArray(weights),
            ])
    }

    @Test func `a batch that is a little larger than a part is not copied`() async throws {
        let given: ArrowRecordBatch = try batch(
            weights: Array(repeating: 1, count: 100),
            textLength: database.drafting.partByteCount / 90)
        var rows = try WeightedRows(schema: schema, in: database)
        try rows.append(given)
        func address(_ batch: ArrowRecordBatch) -> UInt {
            batch.columns[1].values.withUnsafeBytes { UInt(bitPattern: $0.baseAddress) }
        }
        var addresses: [UInt] = []
        try await rows.forEach(isRemoved: false) { addresses.append(address($0)) }
        #expect(addresses == [address(given)])
    }

    @Test func `only the needed columns of removed rows are read`() async throws {
        var rows = try WeightedRows(schema: schema, in: database)
        try rows.append(batch(weights: [1, -1, 0, -1], textLength: 3))
        var removed: [[ArrowArray]] = []
        try await rows.forEach(isRemoved: true, columnCount: 1) { removed.append($0.columns) }
        let ids = try ArrowArray([Int64(1), 3])
        #expect(removed == [[ids]])
    }
}
