import MarbleArrow
import MarbleEnvironment
import Testing

@testable import MarbleStore

@Suite struct StoredRowSizesTests {
    private let wide: String = String(repeating: "w", count: 1000)

    private func capture(isSealed: Bool) throws -> TableCapture {
        let table = KeyedTable(
            schema: StoreFixtures.schema, keyColumns: [0],
            configuration: StoreFixtures.filedConfiguration(
                VirtualFileSystem(), sealedRowCount: 1 << 20))
        let keys: [String] = (1000..<2000).map { "\($0)" } + [wide]
        table.upsert(StoreFixtures.batch(keys.map { .init(key: $0, value: 1) }), version: 1)
        if isSealed {
            table.seal()
            for job in table.takeJobs() { try job.run() }
            table.placeFiles()
        }
        return table.capture()
    }

    @Test(arguments: [false, true])
    func `the size is exact unless it is known to be small`(isSealed: Bool) throws {
        let sizes = StoredRowSizes(try capture(isSealed: isSealed), schema: StoreFixtures.schema)
        var credit: Int = 0
        func size(of keys: [String], tolerated: Int) throws -> StoredRowSizes.Size {
            try sizes.size(
                ofRowsWith: StoreFixtures.keys(keys), keyColumns: [0], columns: [0, 1],
                tolerated: tolerated, credit: &credit)
        }
        #expect((sizes.rowByteCountMax(wanted: 0) > 1012) == isSealed)
        #expect(try size(of: [wide, "none", wide, "1500"], tolerated: 100) == .exactly(2040))
        #expect(try size(of: Array(repeating: wide, count: 50), tolerated: 100) == .exactly(50_600))
        #expect(try size(of: ["none"], tolerated: 100) == .atMost(0))
        #expect(try size(of: ["1500", "1501"], tolerated: 3000) == .atMost(2024))
        #expect(sizes.rowByteCountMax(wanted: 0) == 1012)
    }

    @Test func `a dictionary bounds the values of its column in a file`() throws {
        struct Row: Codable {
            var id: Int64
            var group: String
            var note: String
        }
        let rows = try ArrowRowEncoder().encode(
            (0..<2000).map { Row(id: $0, group: wide + "\($0 % 3)", note: wide + wide + "\($0)") })
        var writer = try TableFileWriter(
            TableDirectory(fileSystem: VirtualFileSystem(), path: "/tables"), name: "t",
            schema: rows.schema, keyColumns: [0])
        try writer.append(rows)
        let chunk = RowChunk(try writer.finish().chunks[0], level: .sealed)
        func bound(of columns: [Int]) -> Int {
            StoredRowSizes(
                TableCapture(chunks: [chunk], runs: [], rowCount: 2000), schema: rows.schema,
                columns: columns
            ).rowByteCountMax(wanted: 0)
        }
        #expect(bound(of: [0]) == 8)
        #expect((1001..<1100).contains(bound(of: [0, 1])))
        #expect(bound(of: [1, 2]) > 3000)
    }
}
