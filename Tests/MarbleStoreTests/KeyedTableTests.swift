import MarbleArrow
import MarbleEnvironment
import MarbleStore
import TestTier
import Testing

@Suite struct KeyedTableTests {
    typealias Row = StoreFixtures.Row

    /// Keys that come again, and now and then new ones that come behind all others.
    private struct RandomKeys {
        private let space: Int
        private var ascendingCount = 0

        init(using random: inout SeededGenerator) {
            space = [8, 100, 2000].randomElement(using: &random) ?? 8
        }

        func next(using random: inout SeededGenerator) -> String {
            if ascendingCount > 0, Int.random(in: 0..<4, using: &random) == 0 {
                return Self.ascending(Int.random(in: 0..<ascendingCount, using: &random))
            }
            return "k\(Int.random(in: 0..<space, using: &random))"
        }

        mutating func ascending(_ count: Int) -> [String] {
            defer { ascendingCount += count }
            return (ascendingCount..<ascendingCount + count).map(Self.ascending)
        }

        private static func ascending(_ number: Int) -> String { "t\(100_000 + number)" }
    }

    @Test(arguments: seeds(20))
    func `random changes give what a dictionary gives`(seed: UInt64) throws {
        try change(StoreFixtures.keyedTable(), seed: seed)
    }

    @Test(arguments: seeds(40))
    func `so do those of a table whose rows lie in files`(seed: UInt64) throws {
        try change(filedTable(seed: seed), seed: seed)
    }

    /// Whose jobs are done at once, later, or never.
    private func filedTable(seed: UInt64) -> FiledTable {
        FiledTable(
            configuration: StoreFixtures.filedConfiguration(VirtualFileSystem()), seed: seed)
    }

    private func change(_ table: some TableStore, seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var model: [String: Int64?] = [:]
        var keys = RandomKeys(using: &random)
        func key() -> String { keys.next(using: &random) }
        for version in 1...150 as ClosedRange<UInt64> {
            let count = [0, 1, 1, 1, 5, 40, 90].randomElement(using: &random) ?? 1
            let rows = (0..<count).map { _ in
                Row(key: key(), value: Bool.random(using: &random) ? Int64(version) : nil)
            }
            switch Int.random(in: 0..<10, using: &random) {
            case 0...1:
                let batch = StoreFixtures.keys(rows.map(\.key))
                let removed = try table.delete(batch, keyColumns: [0], version: version)
                let existing = Set(rows.map(\.key)).filter { model[$0] != nil }
                #expect(removed == existing.count)
                for key in existing { model.removeValue(forKey: key) }
            case 2:
                let isConflict =
                    Set(rows.map(\.key)).count < rows.count
                    || rows.contains { model[$0.key] != nil }
                do {
                    try table.insert(StoreFixtures.batch(rows), version: version)
                    #expect(!isConflict)
                    for row in rows { model[row.key] = .some(row.value) }
                } catch {
                    #expect(isConflict)
                }
            case 9:
                let rows = keys.ascending(count).map { Row(key: $0, value: Int64(version)) }
                table.upsert(StoreFixtures.batch(rows), version: version)
                for row in rows { model[row.key] = .some(row.value) }
            default:
                table.upsert(StoreFixtures.batch(rows), version: version)
                for row in rows { model[row.key] = .some(row.value) }
            }
            if version % 10 == 0 {
                let expected = model.keys.sorted().map { Row(key: $0, value: model[$0] ?? nil) }
                let capture = table.capture()
                #expect(capture.rowCount == expected.count)
                #expect(try StoreFixtures.rows(capture, order: .keyAscending) == expected)
                #expect(
                    try StoreFixtures.rows(capture, order: .keyDescending) == expected.reversed())
                let stored = try StoreFixtures.rows(capture, order: .stored)
                #expect(stored.sorted { $0.key < $1.key } == expected)
            }
        }
    }

    @Test(arguments: seeds(40))
    func `a staged change counts from its end on, whatever comes in between`(seed: UInt64) throws {
        try stage(StoreFixtures.keyedTable(), seed: seed)
    }

    @Test(arguments: seeds(60))
    func `so does one of a table whose rows lie in files`(seed: UInt64) throws {
        try stage(filedTable(seed: seed), seed: seed)
    }

    private func stage(_ table: some TableStore, seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var model: [String: Int64?] = [:]
        var staged: (change: StagedChange, rows: [Row])?
        var keys = RandomKeys(using: &random)
        func key() -> String { keys.next(using: &random) }
        for version in 1...300 as ClosedRange<UInt64> {
            let count = [0, 1, 1, 1, 5, 40, 90].randomElement(using: &random) ?? 1
            let rows = (0..<count).map { _ in Row(key: key(), value: Int64(version)) }
            switch Int.random(in: 0..<12, using: &random) {
            case 0...3:
                let changes: [StagedChange] = [.upsert, .insert, .delete(keyColumns: [0])]
                let change = staged?.change ?? changes.randomElement(using: &random) ?? .upsert
                let isDelete = change == .delete(keyColumns: [0])
                // Inserts have new keys more often than not.
                let new = change == .insert && Int.random(in: 0..<9, using: &random) > 0
                let part = new ? rows.indices.map { Row(key: "n\(version).\($0)", value: 1) } : rows
                table.stage(
                    isDelete ? StoreFixtures.keys(part.map(\.key)) : StoreFixtures.batch(part),
                    for: change)
                staged = (change, (staged?.rows ?? []) + part)
            case 4:
                guard let (change, rows) = staged else { continue }
                staged = nil
                let keys = Set(rows.map(\.key))
                let existing = keys.filter { model[$0] != nil }
                switch change {
                case .delete:
                    #expect(try table.finishStaged(version: version) == existing.count)
                    for key in keys { model.removeValue(forKey: key) }
                case .insert where keys.count < rows.count || !existing.isEmpty:
                    #expect(throws: StoreError.self) { try table.finishStaged(version: version) }
                default:
                    #expect(try table.finishStaged(version: version) == rows.count)
                    for row in rows { model[row.key] = .some(row.value) }
                }
            case 5:
                table.discardStaged()
                staged = nil
            case 6...7:
                let batch = StoreFixtures.keys(rows.map(\.key))
                let removed = try table.delete(batch, keyColumns: [0], version: version)
                let existing = Set(rows.map(\.key)).filter { model[$0] != nil }
                #expect(removed == existing.count)
                for key in existing { model.removeValue(forKey: key) }
            case 8:
                let isConflict =
                    Set(rows.map(\.key)).count < rows.count
                    || rows.contains { model[$0.key] != nil }
                let inserted: Void? = try? table.insert(
                    StoreFixtures.batch(rows), version: version)
                #expect((inserted == nil) == isConflict)
                guard !isConflict else { continue }
                for row in rows { model[row.key] = .some(row.value) }
            case 9:
                let rows = keys.ascending(count).map { Row(key: $0, value: Int64(version)) }
                table.upsert(StoreFixtures.batch(rows), version: version)
                for row in rows { model[row.key] = .some(row.value) }
            default:
                table.upsert(StoreFixtures.batch(rows), version: version)
                for row in rows { model[row.key] = .some(row.value) }
            }
            guard version % 5 == 0 else { continue }
            let expected = model.keys.sorted().map { Row(key: $0, value: model[$0] ?? nil) }
            let capture = table.capture()
            #expect(capture.rowCount == expected.count)
            #expect(try StoreFixtures.rows(capture, order: .keyAscending) == expected)
        }
    }

    @Test func `a capture doesn't change with the table`() throws {
        let table = StoreFixtures.keyedTable()
        table.upsert(
            StoreFixtures.batch((0..<200).map { Row(key: "k\($0)", value: Int64($0)) }), version: 1)
        let capture = table.capture()
        let before = try StoreFixtures.rows(capture, order: .keyAscending)
        for version in 2..<100 as Range<UInt64> {
            table.upsert(
                StoreFixtures.batch([Row(key: "k\(version)", value: -1)]), version: version)
        }
        _ = try table.delete(
            StoreFixtures.keys((0..<150).map { "k\($0)" }), keyColumns: [0], version: 100)
        #expect(try StoreFixtures.rows(capture, order: .keyAscending) == before)
        #expect(before.count == 200)
        #expect(table.capture().rowCount == 50)
    }

    @Test func `the last of equal keys in a batch wins`() throws {
        let table = StoreFixtures.keyedTable()
        let rows = [Row(key: "a", value: 1), Row(key: "b", value: 2), Row(key: "a", value: 3)]
        table.upsert(StoreFixtures.batch(rows), version: 1)
        #expect(
            try StoreFixtures.rows(table.capture(), order: .keyAscending)
                == [Row(key: "a", value: 3), Row(key: "b", value: 2)])
    }

    @Test func `a refused insert leaves nothing behind`() throws {
        let table = StoreFixtures.keyedTable()
        table.upsert(StoreFixtures.batch([Row(key: "b", value: 1)]), version: 1)
        let rows = [Row(key: "a", value: 2), Row(key: "b", value: 2)]
        #expect(throws: StoreError.self) {
            try table.insert(StoreFixtures.batch(rows), version: 2)
        }
        #expect(table.capture().version == 1)
        try table.insert(StoreFixtures.batch([Row(key: "a", value: 5)]), version: 3)
        #expect(
            try StoreFixtures.rows(table.capture(), order: .keyAscending)
                == [Row(key: "a", value: 5), Row(key: "b", value: 1)])
    }

    /// How a table refuses to insert rows, whole and in parts of two rows each.
    private func refusals(_ keys: [String]) -> [String] {
        let rows = keys.map { Row(key: $0, value: 1) }
        let (whole, staged) = (StoreFixtures.keyedTable(), StoreFixtures.keyedTable())
        for table in [whole, staged] {
            table.upsert(StoreFixtures.batch([Row(key: "old", value: 0)]), version: 1)
        }
        for start in stride(from: 0, to: rows.count, by: 2) {
            let part = rows[start..<min(start + 2, rows.count)]
            staged.stage(StoreFixtures.batch(Array(part)), for: .insert)
        }
        func message(_ body: () throws -> Void) -> String {
            do { try body() } catch { return (error as? StoreError)?.message ?? "\(error)" }
            return "inserted"
        }
        return [
            message { try whole.insert(StoreFixtures.batch(rows), version: 2) },
            message { _ = try staged.finishStaged(version: 2) },
        ]
    }

    @Test func `a refused insert names the row, its key, and whether that is in the batch`() {
        #expect(refusals(["a", "b", "c", "d", "e"]) == ["inserted", "inserted"])
        let twice = "row 4 of the batch has the key (\"b\") of row 1"
        #expect(refusals(["a", "b", "c", "d", "b", "a"]) == [twice, twice])
        let exists = "the key (\"old\") of the batch's row 3 exists already"
        #expect(refusals(["a", "b", "c", "old", "d"]) == [exists, exists])
        let long = String(repeating: "x", count: 1000)
        let longTwice = "row 1 of the batch has the key of row 0"
        #expect(refusals([long, long]) == [longTwice, longTwice])
    }

    @Test func `one row that is overwritten again and again doesn't pile up`() throws {
        let table = StoreFixtures.keyedTable()
        for version in 1...10_000 as ClosedRange<UInt64> {
            table.upsert(
                StoreFixtures.batch([Row(key: "hot", value: Int64(version))]), version: version)
        }
        let capture = table.capture()
        #expect(
            try StoreFixtures.rows(capture, order: .keyAscending)
                == [Row(key: "hot", value: 10_000)])
        #expect(capture.byteCount < 4096)
    }

    @Test func `content hashes don't depend on how rows were batched`() {
        let rows = (0..<300).map { Row(key: "k\($0)", value: Int64($0)) }
        let whole = StoreFixtures.keyedTable()
        whole.upsert(StoreFixtures.batch(rows), version: 1)
        let single = StoreFixtures.keyedTable()
        for row in rows.reversed() { single.upsert(StoreFixtures.batch([row]), version: 1) }
        let hash = whole.capture().contentHash(isKeyed: true)
        #expect(single.capture().contentHash(isKeyed: true) == hash)
        single.upsert(StoreFixtures.batch([Row(key: "k5", value: nil)]), version: 2)
        #expect(single.capture().contentHash(isKeyed: true) != hash)
    }

    @Test func `rows of equal length come back from files as they were`() throws {
        let schema = ArrowSchema([
            ArrowField("id", .int64, nullable: false), ArrowField("price", .float64),
            ArrowField("live", .bool),
        ])
        var configuration = StoreConfiguration(hashSeed: 7)
        configuration.files = TableFilesConfiguration(
            directory: TableDirectory(fileSystem: VirtualFileSystem(), path: "tables"), tableID: 1)
        configuration.sealedRowCount = 70_000
        let table = KeyedTable(schema: schema, keyColumns: [0], configuration: configuration)
        let rowCount = 200_000
        // In one batch that is longer than those of files, then some rows again, until runs are merged.
        for version in 0..<12 {
            let ids = stride(from: 0, to: rowCount, by: version == 0 ? 1 : 3)
            var builder = ArrowRecordBatchBuilder(schema: schema)
            for id in ids {
                builder.columns[0].append(Int64(id))
                if id % 7 == 0 {
                    builder.columns[1].appendNull()
                } else {
                    builder.columns[1].append(Double(id + version))
                }
                builder.columns[2].append(id % 2 == 0)
            }
            table.upsert(builder.finish(), version: UInt64(version + 1))
            for job in table.takeJobs() { try job.run() }
            table.placeFiles()
        }
        var scan = try StoreScan(
            table.capture(), schema: schema, columns: nil, order: .keyAscending, offset: 0,
            rowCountMax: nil, limit: ScanBatchLimit(rowCount: 65536, byteCount: 4 << 20))
        var id = 0
        while let batch = try scan.next() {
            for row in 0..<batch.rowCount {
                let version = id % 3 == 0 ? 11 : 0
                guard batch.columns[0].int64(at: row) == Int64(id),
                    batch.columns[1].isNull(row) == (id % 7 == 0),
                    id % 7 == 0 || batch.columns[1].double(at: row) == Double(id + version),
                    batch.columns[2].bool(at: row) == (id % 2 == 0)
                else {
                    Issue.record("row \(id) is another one")
                    return
                }
                id += 1
            }
        }
        #expect(id == rowCount)
        #expect(table.failure == nil)
    }

    /// How a key is made of a number, in the columns of its type.
    enum KeyKind: CaseIterable {
        case signed, unsigned, short, text, bytes, pair

        var types: [ArrowType] {
            switch self {
            case .signed: [.int64]
            case .unsigned: [.uint64]
            case .short: [.int32]
            case .text: [.utf8]
            case .bytes: [.fixedSizeBinary(byteWidth: 16)]
            case .pair: [.int64, .utf8]
            }
        }

        /// Hundreds of the longer ones begin with the same eight bytes.
        func append(_ number: Int, to columns: [ArrowColumnBuilder]) {
            switch self {
            case .signed, .short: columns[0].append(number - 5000)
            case .unsigned: columns[0].append(UInt64(number) << 40)
            case .text: columns[0].append("a long beginning \(number)")
            case .bytes:
                withUnsafeBytes(of: (UInt64(number / 300).bigEndian, UInt64(number).bigEndian)) {
                    columns[0].append(bytes: $0)
                }
            case .pair:
                columns[0].append(number / 300)
                columns[1].append("\(number)")
            }
        }
    }

    @Test(arguments: KeyKind.allCases)
    func `rows of files are found by keys of each type`(kind: KeyKind) throws {
        let keyFields = kind.types.enumerated().map {
            ArrowField("key\($0)", $1, nullable: false)
        }
        // So long that a file has several batches.
        let schema = ArrowSchema(
            keyFields + [
                ArrowField("version", .int64, nullable: false),
                ArrowField("filler", .fixedSizeBinary(byteWidth: 1000)),
            ])
        let keyColumns = Array(keyFields.indices)
        var configuration = StoreConfiguration(hashSeed: 7)
        configuration.files = TableFilesConfiguration(
            directory: TableDirectory(fileSystem: VirtualFileSystem(), path: "tables"), tableID: 1)
        let table = KeyedTable(schema: schema, keyColumns: keyColumns, configuration: configuration)
        // Odd numbers are missing.
        let count = 12_000
        for (version, step) in [(1, 2), (2, 6), (3, 10)] {
            var builder = ArrowRecordBatchBuilder(schema: schema)
            for number in stride(from: 0, to: count, by: step) {
                kind.append(number, to: builder.columns)
                builder.columns[keyFields.count].append(version)
                builder.columns[keyFields.count + 1].appendNull()
            }
            table.upsert(builder.finish(), version: UInt64(version))
            table.seal()
            for job in table.takeJobs() { try job.run() }
            table.placeFiles()
        }
        let capture = table.capture()
        #expect(capture.rowCount == count / 2)
        var wanted = ArrowRecordBatchBuilder(schema: schema.select(keyColumns))
        for number in 0..<count { kind.append(number, to: wanted.columns) }
        let (rows, found) = try capture.rows(withKeys: wanted.finish(), schema: schema)
        #expect(found == Array(stride(from: 0, to: count, by: 2)))
        let versions = rows.columns[keyFields.count]
        let isRight = found.indices.allSatisfy { row in
            let version = found[row] % 10 == 0 ? 3 : found[row] % 6 == 0 ? 2 : 1
            return versions.int64(at: row) == Int64(version)
        }
        #expect(isRight)
        #expect(table.failure == nil)
    }
}
