import MarbleArrow
import Testing

@testable import MarbleStore

@Suite struct RowMergeTests {
    @Test func `an accepted merge drops its overwritten rows only above the limit`() throws {
        let table = KeyedTable(
            schema: StoreFixtures.schema, keyColumns: [0], configuration: StoreConfiguration())
        table.upsert(
            StoreFixtures.batch([.init(key: "a", value: 1), .init(key: "b", value: 2)]), version: 1)
        let merge = RowMerge([0], of: StoreFixtures.schema, keyColumns: [0])
        func values(limit: Int) throws -> [Int64] {
            try merge.rows(
                forAccepted: StoreFixtures.keys(["a", "b", "a", "a"]), in: table,
                byteCountMax: limit
            ).flatMap { part in (0..<part.rows.rowCount).map { part.rows.columns[1].int64(at: $0) }
            }
        }
        #expect(try values(limit: 1000) == [1, 2, 1, 1])
        #expect(try values(limit: 1) == [2, 1])
    }
}
