import MarbleArrow
import MarbleEnvironment
import MarbleStore
import TestTier
import Testing

@Suite struct StoreScanTests {
    typealias Row = StoreFixtures.Row

    private func table(_ count: Int, shuffled: Bool) -> KeyedTable {
        var random = SeededGenerator(seed: 1)
        var numbers = Array(0..<count)
        if shuffled { numbers.shuffle(using: &random) }
        let table = KeyedTable(
            schema: StoreFixtures.schema, keyColumns: [0],
            configuration: StoreConfiguration(hashSeed: 1))
        table.upsert(
            StoreFixtures.batch(numbers.map { Row(key: "k\($0 + 100_000)", value: Int64($0)) }),
            version: 1)
        return table
    }

    @Test(arguments: [false, true])
    func `offset and limit cut the rows out of the middle`(shuffled: Bool) throws {
        let capture = table(20_000, shuffled: shuffled).capture()
        for (offset, limit) in [(0, 0), (0, 1), (3, 5), (4000, 9000), (19_990, 100), (30_000, 1)] {
            let rows = try StoreFixtures.rows(
                capture, order: .keyAscending, offset: offset, rowCountMax: limit)
            let expected = (0..<20_000).dropFirst(offset).prefix(limit).map { Int64($0) }
            #expect(rows.map(\.value) == expected)
            let descending = try StoreFixtures.rows(
                capture, order: .keyDescending, offset: offset, rowCountMax: limit)
            let reversed = (0..<20_000).reversed().dropFirst(offset).prefix(limit).map { Int64($0) }
            #expect(descending.map(\.value) == reversed)
        }
    }

    @Test(arguments: [false, true])
    func `no batch exceeds the limits`(shuffled: Bool) throws {
        let capture = table(20_000, shuffled: shuffled).capture()
        for limit in [
            ScanBatchLimit(rowCount: 777, byteCount: 1 << 20),
            ScanBatchLimit(rowCount: 65536, byteCount: 5000),
        ] {
            var scan = try StoreScan(
                capture, schema: StoreFixtures.schema, columns: [1, 0], order: .keyAscending,
                offset: 0, rowCountMax: nil, limit: limit)
            var count = 0
            while let batch = try scan.next() {
                #expect(batch.rowCount <= limit.rowCount)
                #expect(batch.byteCount <= limit.byteCount)
                #expect(batch.schema.fields.map(\.name) == ["value", "key"])
                count += batch.rowCount
            }
            #expect(count == 20_000)
            #expect(scan.rowsReturned == 20_000)
        }
    }

    @Test func `a single row above the limit goes alone`() throws {
        let table = AppendTable(
            schema: StoreFixtures.schema, configuration: StoreFixtures.configuration)
        let big = String(repeating: "x", count: 50_000)
        for version in 1...3 as ClosedRange<UInt64> {
            table.upsert(StoreFixtures.batch([Row(key: big, value: 1)]), version: version)
        }
        var scan = try StoreScan(
            table.capture(), schema: StoreFixtures.schema, columns: nil, order: .stored, offset: 0,
            rowCountMax: nil, limit: StoreFixtures.limit)
        var counts: [Int] = []
        while let batch = try scan.next() { counts.append(batch.rowCount) }
        #expect(counts == [1, 1, 1])
    }

    @Test(arguments: seeds(20))
    func `sorted chunks that overlap are merged in order`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var chunks = [[Row]](repeating: [], count: 5)
        var chunk = 0
        for number in 0..<1000 {
            if Int.random(in: 0..<100, using: &random) == 0 {
                chunk = Int.random(in: 0..<5, using: &random)
            }
            chunks[chunk].append(Row(key: "k\(number + 1000)", value: Int64(number)))
        }
        let table = StoreFixtures.keyedTable()
        for (index, chunk) in chunks.enumerated() {
            table.upsert(StoreFixtures.batch(chunk), version: UInt64(index + 1))
        }
        let values = try StoreFixtures.rows(table.capture(), order: .keyAscending).map(\.value)
        #expect(values == (0..<1000).map { Int64($0) })
    }

    @Test(arguments: [false, true])
    func `changed rows come out amid a file of several batches`(areSealed: Bool) throws {
        var random = SeededGenerator(seed: 3)
        func row(_ number: Int, _ value: Int64) -> Row {
            Row(key: "\(number + 100_000)", value: value)
        }
        let table = FiledTable(
            configuration: StoreFixtures.filedConfiguration(
                VirtualFileSystem(), sealedRowCount: 1 << 20), seed: 3)
        var model: [Int64?] = (0..<420_000).map { $0 % 2 == 0 && $0 < 410_000 ? 0 : nil }
        func rows() -> [Row] { model.indices.compactMap { key in model[key].map { row(key, $0) } } }
        table.upsert(StoreFixtures.batch(rows()), version: 1)
        table.seal()
        for version in 2...4 as ClosedRange<Int64> {
            let atBatchEnds = (1...3).flatMap { ($0 << 17) - 3...($0 << 17) + 1 }
            let keys =
                atBatchEnds + (0..<3000).map { _ in Int.random(in: model.indices, using: &random) }
            table.upsert(
                StoreFixtures.batch(keys.map { row($0, version) }), version: UInt64(version))
            for key in keys { model[key] = version }
        }
        let gone = (0..<2000).map { _ in Int.random(in: model.indices, using: &random) }
        _ = try table.delete(
            StoreFixtures.keys(gone.map { row($0, 0).key }), keyColumns: [0], version: 5)
        for key in gone { model[key] = nil }
        if areSealed { table.seal() }
        try table.settle()
        let expected = rows()
        let limit = ScanBatchLimit(rowCount: 65536, byteCount: 1 << 20)
        for offset in [0, 100_000, 150_000, 205_000] {
            let found = try StoreFixtures.rows(
                table.capture(), order: .keyAscending, offset: offset, limit: limit)
            let isEqual = found[...] == expected[offset...]
            #expect(isEqual, "from row \(offset) on")
        }
    }

    /// Keys that differ in their first eight bytes, and keys that don't.
    @Test(arguments: ["", "all keys begin alike "], [0, 1, 2] as [UInt64])
    func `a few rows come out amid those of a much longer file`(start: String, seed: UInt64) throws
    {
        var random = SeededGenerator(seed: seed)
        func row(_ number: Int, _ value: Int) -> Row {
            Row(key: "\(start)\(number + 100_000)", value: Int64(value))
        }
        let table = FiledTable(
            configuration: StoreFixtures.filedConfiguration(
                VirtualFileSystem(), sealedRowCount: 5000), seed: seed)
        var model = Dictionary(uniqueKeysWithValues: (0..<4000).map { ($0 * 2, $0) })
        table.upsert(
            StoreFixtures.batch(model.sorted { $0.key < $1.key }.map { row($0.key, $0.value) }),
            version: 1)
        table.seal()
        try table.settle()
        var version: UInt64 = 1
        for _ in 0..<4 {
            var some: [Int: Int] = [:]
            for _ in 0..<100 { some[Int.random(in: 0..<8100, using: &random)] = -some.count }
            version += 1
            table.upsert(
                StoreFixtures.batch(some.shuffled(using: &random).map { row($0.key, $0.value) }),
                version: version)
            model.merge(some) { $1 }
            let gone = (0..<40).map { _ in Int.random(in: 0..<8100, using: &random) }
            version += 1
            _ = try table.delete(
                StoreFixtures.keys(gone.map { row($0, 0).key }), keyColumns: [0], version: version)
            for number in gone { model[number] = nil }
        }
        let expected = model.sorted { $0.key < $1.key }.map { row($0.key, $0.value) }
        let capture = table.capture()
        for limit in [StoreFixtures.limit, ScanBatchLimit(rowCount: 65536, byteCount: 1 << 20)] {
            #expect(
                try StoreFixtures.rows(capture, order: .keyAscending, limit: limit) == expected)
            #expect(
                try StoreFixtures.rows(capture, order: .keyDescending, limit: limit)
                    == expected.reversed())
            let part = try StoreFixtures.rows(
                capture, order: .keyAscending, offset: 1234, rowCountMax: 777, limit: limit)
            #expect(part == Array(expected[1234..<1234 + 777]))
        }
    }
}
