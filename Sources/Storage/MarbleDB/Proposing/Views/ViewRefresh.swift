package import MarbleArrow
import MarbleStore
import Synchronization

/// Reads the changes of a refresh's source again, with other columns. Returns nil if the journal lacks them.
package typealias SourceChangeReader = @Sendable (ViewSource) async throws -> WeightedRows?

/// Describes a materialized view that rows may leave as time passes.
package struct ViewAging: Sendable {
    /// Whether an incremental refresh finds every row that it skips.
    package let isChecked: Bool
    /// The sources whose changes it searches for rows that have come and gone, with the columns that identify a row.
    package let sources: [String: [String]]
    package let hasKey: Bool
    /// Whether time may also add rows, so that an outage without writes can skip some.
    package let admitsRows: Bool

    package init(isChecked: Bool, sources: [String: [String]], hasKey: Bool, admitsRows: Bool) {
        (self.isChecked, self.sources, self.hasKey) = (isChecked, sources, hasKey)
        self.admitsRows = admitsRows
    }
}

/// Computes the rows of materialized views. The server has DuckDB do that.
package protocol ViewEvaluator: Sendable {
    /// Changes if the same query may give other keys or values. Throws if this node can't evaluate views.
    func version() async throws -> String

    /// Writes what makes the view equal its query on the refresh's snapshot.
    func evaluate(_ refresh: ViewRefresh) async throws

    /// An error that `evaluate` has thrown after some time, with the source rows that cause it, if they can be found.
    ///
    /// - Parameter isRetry: whether the view had already failed, and no client waits for the refresh.
    func explaining(
        _ error: any Error, of refresh: ViewRefresh, after duration: Duration, isRetry: Bool,
        readChanges: @escaping SourceChangeReader
    ) async -> any Error

    /// A time after all rows that some changes of a rollup's source take from its frozen buckets; nil if they take none.
    func cutoff(after changes: WeightedRows, of table: String, for view: MaterializedView)
        async throws -> CommitTime?
    /// The event times, in microseconds since 1970, of a stream's changes that may be late; nil if there are none.
    ///
    /// - Parameter watermark: removals count only in the windows that were open at it.
    func lateTimes(
        among changes: WeightedRows, of table: String, for view: MaterializedView,
        since watermark: CommitTime
    )
        async throws -> ClosedRange<Int64>?
    /// The record of the removals that were late for the buckets of their rows; nil if none was.
    func lateRemovals(among removals: TableRemovals) async throws -> RemovalRecord?
    /// Nil unless rows may leave a view, or one of its upstream views, as time passes.
    func aging(of view: MaterializedView) -> ViewAging?
    /// Plans an outdated view again, and either amends its definition or defines its replacement.
    func replan(_ view: MaterializedView) async throws
    /// Where a view's plan, and the partitioning of its tables in a state, allow it to be refreshed.
    ///
    /// - Parameter hasReaders: whether one node needs all changes of the view, for other views.
    func placement(of view: MaterializedView, in state: DatabaseState, hasReaders: Bool)
        -> RefreshPlacement

    /// Runs a task that may block.
    func blocking(_ body: () async throws -> Void) async throws
}

extension ViewEvaluator {
    package func explaining(
        _ error: any Error, of refresh: ViewRefresh, after duration: Duration, isRetry: Bool,
        readChanges: @escaping SourceChangeReader
    ) async -> any Error { error }

    package func lateRemovals(among removals: TableRemovals) async throws -> RemovalRecord? {
        .unconfined(removals.last)
    }

    package func aging(of view: MaterializedView) -> ViewAging? { nil }

    package func placement(of view: MaterializedView, in state: DatabaseState, hasReaders: Bool)
        -> RefreshPlacement
    { .oneNode(reason: "its evaluator can't divide it") }
}

/// The inputs and the writes of one refresh. One task at a time writes.
package final class ViewRefresh: Sendable {
    /// The view lacks a row that the refresh removes, so it must be built again.
    package struct Divergence: Error {}

    /// Which part of a refresh with the placement `combined` is evaluated.
    package enum Step: Sendable {
        /// Reduces the changes of some shards. The evaluator passes the result to `addPartial`, and writes no table.
        case reduce
        /// Continues with the results of all shards, if they have rows. `changes` lacks the partitioned sources.
        case combine(WeightedRows?)
    }

    /// Nil if it evaluates the whole plan.
    package let step: Step?
    /// Whether its state and its changes have only the rows of some shards.
    package let isOfShards: Bool
    package let view: MaterializedView
    /// By the names of the sources; nil if the view is computed from all rows.
    package var changes: [String: WeightedRows]? { sourceChanges.withLock { $0 } }
    /// `changes`, or those that a build replays.
    package var appliedChanges: [String: WeightedRows]? {
        changes ?? windows?.continuation.replayed
    }
    /// The changes of the sources that `changes` lacks.
    package let appended: [String: AppendedRows]
    /// For a build with `freeze_after`: the table whose buckets stay, as far as they were frozen at a time.
    package let history: (table: String, time: CommitTime)?
    /// Nil unless this is a build, and `history` was computed from the same source.
    package let backlog: RollupBacklog?
    /// The source passes on the expiry of the buckets that were frozen at this time.
    package let expiryHorizon: CommitTime?
    /// The values of `now()` at the view's position, and at the one that this refresh commits.
    package let times: (old: CommitTime, new: CommitTime)
    /// Nil unless the view has `freeze_after`.
    package let rollup: RollupWork?
    /// Nil unless the view follows watermarks.
    package let windows: WindowWork?
    /// Nil unless a cleanup may count as punctual for a rollup, although it was late.
    package let doubts: RollupDoubts?
    /// Nil unless a sink must learn of the rows that the refresh skips. The view last had the rows of its query at that time.
    package let watch: (aging: ViewAging, since: CommitTime)?
    private let hasSkippedRows: Atomic<Bool> = Atomic(false)
    private let sourceChanges: Mutex<[String: WeightedRows]?>
    private let recordsChanges: Atomic<Bool> = Atomic(false)
    private let lateRange: Mutex<ClosedRange<Int64>?> = Mutex(nil)
    private let censusRanges: Mutex<[[Int64]]?> = Mutex(nil)
    private let ignoredChanges: Atomic<Int> = Atomic(0)
    private let scannedRows: Mutex<[@Sendable () -> Int]> = Mutex([])
    private let transaction: Mutex<DatabaseTransaction>
    /// The changes of the view's table; nil unless another view needs them, and once the table is emptied.
    private let recorded: Mutex<WeightedRows?> = Mutex(nil)
    private let partialRows: Mutex<WeightedRows?> = Mutex(nil)
    private let partByteCount: Int

    package init(
        _ view: MaterializedView, changes: [String: WeightedRows]?,
        appended: [String: AppendedRows],
        history: (table: String, time: CommitTime)?, expiryHorizon: CommitTime?,
        times: (old: CommitTime, new: CommitTime), rollup: RollupWork?, backlog: RollupBacklog?,
        doubts: RollupDoubts?, watch: (aging: ViewAging, since: CommitTime)?,
        transaction: DatabaseTransaction, step: Step? = nil, isOfShards: Bool = false,
        windows: WindowWork? = nil
    ) {
        self.windows = windows
        (self.step, self.isOfShards) = (step, isOfShards)
        (self.times, self.rollup, self.doubts) = (times, rollup, doubts)
        (self.view, self.history) = (view, history)
        (self.backlog, self.watch) = (backlog, watch)
        sourceChanges = Mutex(changes)
        (self.appended, self.expiryHorizon) = (appended, expiryHorizon)
        var transaction: DatabaseTransaction = transaction
        transaction.isOnlyWriter = true
        self.transaction = Mutex(transaction)
        partByteCount = 2 * transaction.database.drafting.partByteCount
    }

    /// The part of a refresh or a build that the holder of some shards computes.
    package convenience init(
        _ view: MaterializedView, changes: [String: WeightedRows]?, ofShards state: DatabaseState,
        in database: Database, step: Step?
    ) {
        precondition(view.freeze == nil && !view.isVolatile, "such a view depends on no time")
        let time = CommitTime(microseconds: 0)
        self.init(
            view, changes: changes, appended: [:], history: nil, expiryHorizon: nil,
            times: (time, time), rollup: nil, backlog: nil, doubts: nil, watch: nil,
            transaction: DatabaseTransaction(database, snapshot: state), step: step,
            isOfShards: true)
    }

    /// Takes further results of the step `reduce`. Their last column is a weight. It may block.
    package func addPartial(_ rows: ArrowRecordBatch) throws {
        let database = transaction.withLock { $0.database }
        try partialRows.withLock { partial in
            if partial == nil { partial = try WeightedRows(schema: rows.schema, in: database) }
            try partial?.append(rows)
        }
    }

    /// The results of the step `reduce`; nil if there are none.
    package var partials: WeightedRows? { partialRows.withLock { $0 } }

    /// The sources and the view's own tables, with the writes so far.
    package var state: DatabaseState { transaction.withLock { $0.state } }

    /// The changes, and the rows that scans and deletes have examined so far.
    package var examinedRowCount: Int {
        let changed = appliedChanges?.values.reduce(0) { $0 + $1.rowCount } ?? 0
        let missed = transaction.withLock { $0.missedRowCount }
        return scannedRows.withLock { $0 }.reduce(changed + missed) { $0 + $1() }
    }

    /// The changes of frozen buckets. The evaluator sets it.
    package var ignoredChangeCount: Int {
        get { ignoredChanges.load(ordering: .relaxed) }
        set { ignoredChanges.store(newValue, ordering: .relaxed) }
    }

    /// Whether the `watch` has found rows. The evaluator sets it.
    package var skipsRows: Bool {
        get { hasSkippedRows.load(ordering: .relaxed) }
        set { hasSkippedRows.store(newValue, ordering: .relaxed) }
    }

    /// The times of the rows that a rollup reports as late, in microseconds since 1970. The evaluator sets it.
    package var lateTimes: ClosedRange<Int64>? {
        get { lateRange.withLock { $0 } }
        set { lateRange.withLock { $0 = newValue } }
    }

    /// Widens `lateTimes` to include a range.
    package func addLateTimes(_ times: ClosedRange<Int64>) {
        let known: ClosedRange<Int64> = lateTimes ?? times
        lateTimes =
            min(known.lowerBound, times.lowerBound)...max(known.upperBound, times.upperBound)
    }

    /// The next `RollupProgress.census`. The evaluator sets it in a build.
    package var census: [[Int64]]? {
        get { censusRanges.withLock { $0 } }
        set { censusRanges.withLock { $0 = newValue } }
    }

    package func countScannedRows(by count: @escaping @Sendable () -> Int) {
        scannedRows.withLock { $0.append(count) }
    }

    /// Returns a function that discards the writes that follow this call.
    package func savepoint() -> @Sendable () -> Void {
        let (own, changes) = (transaction.withLock { $0 }, recorded.withLock { $0 })
        return { [self] in
            transaction.withLock { $0 = own }
            recorded.withLock { $0 = changes }
        }
    }

    /// Discards all writes, so that the evaluator can apply other changes to the same snapshot.
    package func restart(with changes: [String: WeightedRows]) throws {
        precondition(self.changes != nil, "a build has no changes")
        sourceChanges.withLock { $0 = changes }
        transaction.withLock {
            $0 = DatabaseTransaction($0.database, snapshot: $0.snapshot)
            $0.isOnlyWriter = true
        }
        if recordsChanges.load(ordering: .relaxed) { try recordChanges() }
    }

    package func empty(_ table: String) throws {
        let (own, capture): DatabaseState.Captured = try state.captured(table)
        guard capture.rowCount > 0 || own.partitioned != nil else { return }
        try transaction.withLock { try $0.empty(table) }
        if table == view.table { recorded.withLock { $0 = nil } }
    }

    /// Removes and adds rows. For a table that `scattersIdenticalRows`, the removed ones must include all that are identical to them.
    package func apply(_ rows: WeightedRows, to table: String) async throws {
        let key: [Int] = try state.captured(table).table.keyPositions
        // A delete needs only the key.
        let width: Int = key.max().map { $0 + 1 } ?? .max
        try await rows.forEach(isRemoved: true, columnCount: width) {
            try await write($0, .delete, to: table)
        }
        try await rows.forEach(isRemoved: false) { try await write($0, .upsert, to: table) }
    }

    /// - Parameter rows: have the table's columns in order, with any names. A delete may omit those after the key.
    package func write(_ rows: ArrowRecordBatch, _ operation: RowOperation, to name: String)
        async throws
    {
        for part in rows.parts(byteCountMax: partByteCount) {
            try await write(part: part, operation, to: name)
        }
    }

    private func write(part rows: ArrowRecordBatch, _ operation: RowOperation, to name: String)
        async throws
    {
        guard rows.rowCount > 0 else { return }
        try Task.checkCancellation()
        var own: DatabaseTransaction = transaction.withLock { $0 }
        let (table, before): DatabaseState.Captured = try own.state.captured(name)
        let fields: [ArrowField] = zip(table.schema.fields, rows.schema.fields).map {
            ArrowField($0.name, $1.type, metadata: $1.metadata)
        }
        var named: ArrowRecordBatch = try ArrowRecordBatch(
            schema: ArrowSchema(fields), columns: rows.columns)
        if operation == .delete, table.isKeyed { named = named.select(table.keyPositions) }
        _ = try own.apply(
            await own.prepare(TableWrite(table: name, operation: operation, rows: named)))
        if operation == .delete, own.state.remote(of: table) == nil,
            try before.rowCount - own.state.captured(name).capture.rowCount != rows.rowCount
        {
            throw Divergence()
        }
        transaction.withLock { [own] in $0 = own }
        if name == view.table {
            try record(named, weight: operation == .delete ? -1 : 1, of: table)
        }
    }

    /// Has `finish` return the changes of all of the view's tables as drafts, however small they are.
    package func draftTables() throws {
        try transaction.withLock { own in
            for name in view.ownTables { try own.beginDraft(of: name) }
        }
    }

    /// The written rows of each of the view's `ownTables`.
    package func writtenRows() async throws -> [DraftChanges.Source] {
        try draftTables()
        let own = transaction.withLock { $0 }
        let drafts = try await own.commit().drafts
        return try view.ownTables.compactMap { name in
            try drafts.first { $0.name == name }?.writtenRows(
                batchByteCountMax: own.database.drafting.partByteCount / 2)
        }
    }

    /// Keeps the changes of the view's table for `output`. Call it before the first write.
    package func recordChanges() throws {
        let fields = try state.captured(view.table).table.typedSchema.forChanges.fields
        let rows = try WeightedRows(
            schema: ArrowSchema(fields + [ArrowField(WeightedRows.weightColumn, .int8)]),
            in: transaction.withLock { $0.database })
        recorded.withLock { $0 = rows }
        recordsChanges.store(true, ordering: .relaxed)
    }

    private func record(_ rows: ArrowRecordBatch, weight: Int8, of table: Table) throws {
        // Rows that the table converts or overwrites aren't its changes, so the view's readers are then built again.
        guard var changes = recorded.withLock({ $0.take() }), !table.isKeyed, table.fits(rows: rows)
        else { return }
        let values = try rows.with(schema: ArrowSchema(Array(changes.schema.fields.dropLast())))
        try changes.append(
            ArrowRecordBatch(
                schema: changes.schema,
                columns: values.columns + [.repeating(weight, rows.rowCount, as: .int8)]))
        recorded.withLock { [changes] in $0 = changes }
    }

    /// What the view's readers need of the finished refresh. It may block.
    package func output(
        of part: SharedCommitBudget.Part, origin: CommitTime, lastRemoval: CommitTime,
        cleanups: [DelayedCleanup]
    ) throws -> ViewOutput {
        var changes = recorded.withLock { $0.take() }
        try changes?.finish()
        return ViewOutput(
            table: view.table, state: try part.state.only([view.table]), changes: changes,
            origin: origin, lastRemoval: lastRemoval, cleanups: cleanups
        )
    }

    /// The writes, which need a position. Only refreshes write these tables, so no rows have to be validated.
    package func finish(within budget: SharedCommitBudget) async throws -> SharedCommitBudget.Part {
        var own: DatabaseTransaction = transaction.withLock { $0 }
        own.reads.tables = own.reads.tables.mapValues { ReadSet.TableReads(id: $0.id) }
        if view.freeze?.bucketColumn != nil,
            rollup?.recomputation != nil
                || !own.database.catalog.views.readers(of: view.table).isEmpty
        {
            // A reader that shares this refresh would skip an expiry between the snapshot and the commit, and any reader would
            // remove a row twice if it both expired and was recomputed. The refresh is repeated instead.
            let id = try own.snapshot.captured(view.table).table.writeID
            own.reads.tables[view.table, default: ReadSet.TableReads(id: id)].usesRanks = true
        }
        var part = try await budget.part(of: own)
        // Only reads of the view's own tables can need a read refresh.
        part.commit.snapshot = try part.commit.snapshot?.only(view.ownTables)
        return part
    }
}
