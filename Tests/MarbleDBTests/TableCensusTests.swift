import MarbleArrow
import MarbleStore
import Synchronization
import Testing

@testable import MarbleDB

@Suite struct TableCensusTests {
    @Test func `periodic work examines no table that is unchanged`() throws {
        let busy = try TimedTable(.partitionedKeyed, options: [:])
        let (database, model): (Database, Table) = (busy.database, try busy.table)
        let store = CountingStore()
        let definition = try TableDefinition(
            name: "idle",
            schemaMessage: DatabaseFixtures.schemaMessage(ArrowSchema(model.schema.fields)),
            primaryKey: [],
            partitioning: nil, options: TableOptions())
        let idle = Table(
            id: 1 << 40, definition: definition, writeID: 1 << 40, formerColumns: [],
            evolution: nil, store: store)
        database.catalog.withLock { $0.add(idle) }
        var (planner, retired) = (UpkeepPlanner(database), RetiredFiles())
        for second in Int64(0)..<70 {
            if second == 5 { store.count.store(0, ordering: .relaxed) }
            if second.isMultiple(of: 7) {
                try busy.write(TimedTable.ascending(second..<second + 60))
            }
            busy.settle()
            _ = database.localShards.inventory
            _ = database.measure(&retired, uptime: .seconds(second))
            _ = planner.commands(
                at: TimedTable.time(second), uptime: .seconds(second), isLeader: true)
        }
        let count: Int = store.count.load(ordering: .relaxed)
        #expect(count == 0)
        #expect(database.catalog.changes.take(for: .copies, in: database.catalog).isEmpty)
    }

    @Test(arguments: TimedTable.Kind.allCases)
    func `the totals follow every kind of change`(kind: TimedTable.Kind) throws {
        let table = try TimedTable(kind)
        let catalog: SharedCatalog = table.database.catalog
        let steps: [() throws -> Void] = [
            { try table.write(TimedTable.ascending(0..<10)) },
            { try table.write(TimedTable.ascending(10..<300)) }, table.settle,
            { try table.set(["retention": "50 seconds"]) },
            { try table.write(TimedTable.ascending(300..<600)) }, table.settle,
            { try table.expire(at: 400) }, table.settle,
            { try table.log.commit(table.database.dropTableCommand(name: "t")) },
        ]
        for step in steps {
            try step()
            let rows: TableCapture? = try? table.table.store.capture()
            let shards: [TableCapture] = rows?.shards?.captures ?? []
            let names = Set((rows?.files ?? []).map(\.name))
            #expect(catalog.shardSizes.map(\.rowCount) == shards.map(\.rowCount))
            #expect(catalog.shardSizes.map(\.byteCount) == shards.map(\.byteCount))
            #expect(catalog.census { $0.fileNames } == names)
        }
    }
}

/// An empty table that counts how often it is examined.
private final class CountingStore: TableStore {
    let count = Atomic<Int>(0)

    private func counted<Value>(_ value: Value) -> Value {
        count.add(1, ordering: .relaxed)
        return value
    }

    func capture() -> TableCapture { counted(.empty) }
    var changes: UnsealedChanges { counted(UnsealedChanges(rowCount: 0, byteCount: 0)) }
    var holdsDeadRows: Bool { counted(false) }
    var hasOpenJobs: Bool { counted(false) }
    var failure: StoreError? { nil }
    func upsert(_ batch: ArrowRecordBatch, version: UInt64) {}
    func insert(_ batch: ArrowRecordBatch, version: UInt64) {}
    func checkInsert(_ batch: ArrowRecordBatch) {}
    func delete(_ batch: ArrowRecordBatch, keyColumns: [Int], version: UInt64) -> Int { 0 }
    func expire(_ expiry: RowExpiry, version: UInt64) -> Int { 0 }
    func stage(_ batch: ArrowRecordBatch, for change: StagedChange) {}
    func finishStaged(version: UInt64) -> Int { 0 }
    func discardStaged() {}
    func takesPromptly(batchCount: Int, rowCount: Int, byteCount: Int) -> Bool { true }
    func seal() {}
    func compact() {}
    func rewrite(_ runs: [RunAddress]) {}
    func releaseDeadRows() {}
    func placeFiles() {}
    func takeJobs() -> [RunJob] { [] }
}
