internal import MarbleArrow
internal import MarbleFlight
internal import MarbleSQLSyntax
internal import Synchronization

/// What a scan in a statement's plan reads.
final class SQLScanBinding: Sendable {
    let source: any SQLTableSource
    let database: SQLDatabase
    /// The table's name, terminated for C.
    let name: ArrowBuffer
    private let partials = Mutex<BlockingCall<HolderPartials>?>(nil)

    init(_ source: any SQLTableSource, _ database: SQLDatabase) {
        (self.source, self.database) = (source, database)
        name = ArrowBuffer(Array(SystemTableName.shown(source.name).utf8) + [0])
        (source as? TableSlot)?.noteBinding()
    }

    /// What a scan that starts now reads.
    var table: any SQLTableSource { (source as? TableSlot)?.table ?? source }

    deinit { partials.withLock { $0 }?.cancel() }

    /// The scan of the rows and that of the partial aggregates share one call, which the first of them starts.
    func partials(for plan: ScanPlan) -> BlockingCall<HolderPartials>? {
        partials.withLock { call in
            call = call ?? (table as? NodeTable)?.partials(for: plan)
            return call
        }
    }
}

/// One scan of a running statement, in which several threads may take part.
final class SQLScan: Sendable {
    let database: SQLDatabase
    /// For each of the plan's columns, its type and its position in the batches; nil for those that aren't the table's.
    let columns: [(type: SQLColumnType, position: Int)?]
    /// Nil where rows are only counted.
    let batches: (any SQLBatchSource)?
    /// Rows that are yet to be counted.
    private let countedRowCount: Mutex<Int>

    init(_ binding: SQLScanBinding, plan: ScanPlan) throws(FlightError) {
        let source: any SQLTableSource = binding.table
        database = binding.database
        let partials: BlockingCall<HolderPartials>? = binding.partials(for: plan)
        guard !plan.isPartials else {
            columns = []
            countedRowCount = Mutex(0)
            batches = partials.map(PartialBatches.init)
            return
        }
        var read: [Int] = plan.columns.compactMap(\.self)
        if read.isEmpty, source.isCountedByScan || partials != nil { read = [0] }
        var found: [(type: SQLColumnType, position: Int)?] = []
        let positions: [Int: Int] = Dictionary(zip(read, 0...), uniquingKeysWith: min)
        for column in plan.columns {
            guard let column, let position = positions[column] else {
                found.append(nil)
                continue
            }
            found.append(
                (try database.columnType(source.schema.fields[column]), position))
        }
        columns = found
        countedRowCount = Mutex(read.isEmpty ? source.rowCount : 0)
        batches =
            read.isEmpty
            ? nil
            : (source as? NodeTable)?.read(read, plan: plan, partials: partials)
                ?? source.read(read)
    }

    deinit { batches?.cancel() }

    /// Ends the scan because stored rows can't be decoded.
    func fail(_ error: FlightError) { batches?.fail(error) }

    /// Takes some of the rows that are only counted.
    func count(atMost rowCountMax: Int) -> Int {
        countedRowCount.withLock { left in
            let rowCount = min(left, rowCountMax)
            left -= rowCount
            return rowCount
        }
    }
}

private final class PartialBatches: SQLBatchSource {
    private let call: BlockingCall<HolderPartials>
    private let position: Atomic<Int> = Atomic(0)

    init(_ call: BlockingCall<HolderPartials>) { self.call = call }

    func next() throws(FlightError) -> SQLBatch? {
        try call.wait().batches.dropFirst(position.add(1, ordering: .relaxed).oldValue).first
            .map(SQLBatch.rows)
    }

    func cancel() {}
}
