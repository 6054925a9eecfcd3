import MarbleArrow
import MarbleStore
import Testing

@Suite struct AppendTableTests {
    typealias Row = StoreFixtures.Row

    @Test(arguments: 0..<10 as Range<UInt64>)
    func `rows stay in log order, each exactly once`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let table = AppendTable(
            schema: StoreFixtures.schema, configuration: StoreFixtures.configuration)
        var model: [Row] = []
        for version in 1...300 as ClosedRange<UInt64> {
            let count = [0, 1, 1, 2, 10, 40, 70, 300].randomElement(using: &random) ?? 1
            let rows = (0..<count).map { _ in
                Row(key: "same", value: Int64.random(in: 0..<1000, using: &random))
            }
            table.upsert(StoreFixtures.batch(rows), version: version)
            model += rows
        }
        let capture = table.capture()
        #expect(capture.rowCount == model.count)
        #expect(capture.version == 300)
        #expect(try StoreFixtures.rows(capture, order: .stored) == model)
    }

    @Test func `staged rows come behind those that were written meanwhile, all at once`() throws {
        let table = AppendTable(
            schema: StoreFixtures.schema, configuration: StoreFixtures.configuration)
        func rows(_ range: Range<Int64>) -> [Row] { range.map { Row(key: "", value: $0) } }
        table.upsert(StoreFixtures.batch(rows(0..<5)), version: 1)
        table.stage(StoreFixtures.batch(rows(100..<120)), for: .upsert)
        table.upsert(StoreFixtures.batch(rows(5..<9)), version: 2)
        table.stage(StoreFixtures.batch(rows(120..<300)), for: .upsert)
        #expect(try StoreFixtures.rows(table.capture(), order: .stored) == rows(0..<9))
        #expect(table.finishStaged(version: 3) == 200)
        table.upsert(StoreFixtures.batch(rows(300..<310)), version: 4)
        table.stage(StoreFixtures.batch(rows(0..<10)), for: .upsert)
        table.discardStaged()
        #expect(table.finishStaged(version: 5) == 0)
        #expect(
            try StoreFixtures.rows(table.capture(), order: .stored) == rows(0..<9) + rows(100..<310)
        )
    }

    @Test(arguments: 0..<10 as Range<UInt64>)
    func `a delete removes the first identical row for each of its rows`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let table = AppendTable(
            schema: StoreFixtures.schema, configuration: StoreFixtures.configuration)
        var model: [Row] = []
        for version in 1...200 as ClosedRange<UInt64> {
            let count: Int = [1, 1, 2, 10, 70].randomElement(using: &random) ?? 1
            let rows: [Row] = (0..<count).map { _ in
                Row(
                    key: Bool.random(using: &random) ? "a" : "b",
                    value: Int64.random(in: 0..<20, using: &random))
            }
            if Bool.random(using: &random) {
                table.upsert(StoreFixtures.batch(rows), version: version)
                model += rows
                continue
            }
            let countBefore: Int = model.count
            for row in rows {
                if let position = model.firstIndex(of: row) { model.remove(at: position) }
            }
            let removedCount: Int = try table.delete(
                StoreFixtures.batch(rows), keyColumns: [], version: version)
            #expect(removedCount == countBefore - model.count)
            #expect(try StoreFixtures.rows(table.capture(), order: .stored) == model)
        }
    }
}
