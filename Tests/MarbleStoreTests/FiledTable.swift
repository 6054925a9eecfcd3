import MarbleArrow
import MarbleStore

/// A table with a key whose jobs are done by the test, in turns that a seed decides: between any two changes some are
/// run, and some of those that have ended are put in place.
final class FiledTable: TableStore, @unchecked Sendable {
    // Unchecked: a test uses it from one thread.
    let table: KeyedTable
    private var random: SeededGenerator
    private var jobs: [RunJob] = []
    private(set) var jobCount = 0

    init(configuration: StoreConfiguration, seed: UInt64) {
        table = KeyedTable(
            schema: StoreFixtures.schema, keyColumns: [0], configuration: configuration)
        random = SeededGenerator(seed: seed &+ 1000)
    }

    private func turn() {
        jobs += table.takeJobs()
        while !jobs.isEmpty, Int.random(in: 0..<3, using: &random) > 0 {
            do { try jobs.removeFirst().run() } catch { fatalError("\(error)") }
            jobCount += 1
        }
        if Bool.random(using: &random) { table.placeFiles() }
        if let failure = table.failure { fatalError("\(failure)") }
    }

    /// Runs all jobs, and reads rows from their files.
    func settle() throws {
        jobs += table.takeJobs()
        while !jobs.isEmpty {
            try jobs.removeFirst().run()
            jobCount += 1
        }
        table.placeFiles()
    }

    func upsert(_ batch: ArrowRecordBatch, version: UInt64) {
        turn()
        table.upsert(batch, version: version)
    }

    func checkInsert(_ batch: ArrowRecordBatch) throws(StoreError) {
        try table.checkInsert(batch)
    }

    func insert(_ batch: ArrowRecordBatch, version: UInt64) throws(StoreError) {
        turn()
        try table.insert(batch, version: version)
    }

    func delete(
        _ batch: ArrowRecordBatch, keyColumns: [Int], version: UInt64
    ) throws(StoreError) -> Int {
        turn()
        return try table.delete(batch, keyColumns: keyColumns, version: version)
    }

    func stage(_ batch: ArrowRecordBatch, for change: StagedChange) {
        turn()
        table.stage(batch, for: change)
    }

    func finishStaged(version: UInt64) throws(StoreError) -> Int {
        turn()
        return try table.finishStaged(version: version)
    }

    func expire(_ expiry: RowExpiry, version: UInt64) throws(StoreError) -> Int {
        turn()
        return try table.expire(expiry, version: version)
    }

    func discardStaged() { table.discardStaged() }

    func takesPromptly(batchCount: Int, rowCount: Int, byteCount: Int) -> Bool {
        table.takesPromptly(batchCount: batchCount, rowCount: rowCount, byteCount: byteCount)
    }

    func capture() -> TableCapture { table.capture() }
    var changes: UnsealedChanges { table.changes }
    func seal() { table.seal() }
    func compact() { table.compact() }
    func rewrite(_ runs: [RunAddress]) { table.rewrite(runs) }
    var holdsDeadRows: Bool { table.holdsDeadRows }
    func releaseDeadRows() { table.releaseDeadRows() }
    func takeJobs() -> [RunJob] { table.takeJobs() }
    var hasOpenJobs: Bool { table.hasOpenJobs }
    func placeFiles() { table.placeFiles() }
    var failure: StoreError? { table.failure }
    func restore(_ batch: ArrowRecordBatch, version: UInt64) throws(StoreError) {
        try table.restore(batch, version: version)
    }
    func restore(_ run: StoredRun) throws(StoreError) { try table.restore(run) }
    func restore(_ changes: UnsealedChanges) { table.restore(changes) }
}
