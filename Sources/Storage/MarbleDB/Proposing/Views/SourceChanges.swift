package import MarbleArrow
package import MarbleRaft
package import MarbleReplication
import MarbleStore

/// Turns a range of a source's journal into weighted rows: the columns that a view uses, then the time.
///
/// That is the commit time, unless a `FreezeClock` determines it.
package struct SourceChanges: Sendable {
    package static let timeColumn: String = "marble:time"
    /// Under a watermark, the log index precedes the time.
    private static let indexField: ArrowField = ArrowField("marble:index", .uint64)

    /// What to read and pass to `add`, one for each segment.
    package private(set) var merges: [JournalMerge] = []
    package private(set) var rows: WeightedRows
    /// False after a truncation or a gap. The view must then be built again.
    package private(set) var isComplete: Bool = false
    /// The commit time of the first change; nil if none has been added.
    package private(set) var firstTime: CommitTime?
    /// The first change's time in `rows`.
    package private(set) var firstRowTime: CommitTime?
    /// It has advanced to the last change that was added.
    package private(set) var clock: FreezeClock?
    /// For a rollup: the latest cutoff of the source's expiries.
    package private(set) var cutoff: CommitTime?
    /// The last change's time in `rows`.
    package private(set) var lastRowTime: CommitTime?
    /// The commit time of the journal's last change that deletes or overwrites a row, which excludes expiry.
    package private(set) var lastRemovalTime: CommitTime?
    /// The entry of the last truncation or gap that has been added.
    package private(set) var breakIndex: RaftIndex?
    /// Nil unless the view is a rollup with a clock.
    private var loose: LooseChanges?
    /// For a `RollupBacklog`: a truncation becomes a row with the weight 0, and only a gap makes the changes incomplete.
    package var listsTruncations: Bool = false
    /// Those of the source's watermark.
    package private(set) var advances: [WatermarkTimeline.Advance] = []
    private var readsOnlyAdvances: Bool = false
    private let columnCount: Int
    private let isKeyed: Bool
    /// For each column, the position of a replaced row's value among those of a merge. A journal may lack the previous key, which
    /// equals the new one.
    private let previousColumns: [Int]
    private let followsExpiry: Bool
    private let isForBuild: Bool

    /// See `LooseChanges.rows`.
    package var looseRows: WeightedRows? { loose?.rows }

    /// The changes after an entry, and up to a snapshot of the source.
    ///
    /// - Parameters:
    ///   - shards: those whose changes are needed if the source is partitioned; nil for all.
    ///   - isForBuild: whether it reads across changes of the columns, and converts the values of their former types.
    ///   - end: the last entry, if that precedes the snapshot.
    package init(
        of source: MaterializedView.Source, for view: MaterializedView, after start: RaftIndex,
        through snapshot: DatabaseState, in database: Database, clock: FreezeClock?,
        shards: ShardSet? = nil, isForBuild: Bool = false, end: RaftIndex = .max
    ) throws(DatabaseError) {
        try self.init(
            of: source, for: view, through: snapshot, in: database, clock: clock,
            isForBuild: isForBuild)
        try select(source, after: start, through: end, of: snapshot, in: database, shards: shards)
    }

    private init(
        of source: MaterializedView.Source, for view: MaterializedView,
        through snapshot: DatabaseState,
        in database: Database, clock: FreezeClock?, isForBuild: Bool
    ) throws(DatabaseError) {
        (self.clock, self.isForBuild) = (clock, isForBuild)
        let table: Table = try snapshot.captured(source.table).table
        let fields: [ArrowField] = table.typedSchema.select(
            source.columns.compactMap(table.schema.index(of:))
        ).forChanges.fields
        rows = try WeightedRows(
            schema: ArrowSchema(
                fields + (clock?.timeline == nil ? [] : [Self.indexField]) + [
                    ArrowField(Self.timeColumn, JournalColumns.timeType),
                    ArrowField(WeightedRows.weightColumn, .int8),
                ]), in: database)
        (columnCount, isKeyed, followsExpiry) = (
            source.columns.count, table.isKeyed, view.followsExpiry
        )
        previousColumns = source.columns.enumerated().map { position, name in
            JournalColumns.fixedFields.count + position
                + (table.primaryKey.contains(name) ? 0 : source.columns.count)
        }
        if clock != nil, !view.followsWatermarks,
            let column = fields.firstIndex(where: { $0.name == view.freeze?.timeColumn })
        {
            loose = try LooseChanges(of: fields[column], at: column, in: database)
        }
    }

    /// Finds the `merges`.
    private mutating func select(
        _ source: MaterializedView.Source, after position: RaftIndex, through limit: RaftIndex,
        of snapshot: DatabaseState, in database: Database, shards: ShardSet?
    ) throws(DatabaseError) {
        let table: Table = try snapshot.captured(source.table).table
        let catalog: Catalog = database.catalog.current
        guard position > 0, let journal = catalog.journal(of: source.table, asOf: snapshot.index)
        else { return }
        // The advances continue across a replacement of the table, whose entry records the watermark.
        let start = readsOnlyAdvances ? max(position, journal.begin - 1) : position
        isComplete =
            max(start, journal.begin) <= snapshot.index
            && (readsOnlyAdvances
                ? start >= journal.expiredIndex : journal.reachesBack(toView: start))
        guard isComplete else { return }
        var index: RaftIndex = start
        // The snapshot's index may be that of an entry without a command, which other nodes' databases never reach.
        while case let last = min(snapshot.index, journal.lastIndex, limit), index < last {
            let (current, next) = journal.segment(after: max(index, journal.begin))
            guard let segment = catalog.byID[current.tableID],
                case let stored = JournalColumns(ofSegment: segment.schema),
                case let positions = source.columns(after: index).compactMap(
                    stored.table.index(of:)),
                positions.count == columnCount, stored.keyPositions.isEmpty != isKeyed,
                shards == nil || (segment.partitioned == nil) == (table.partitioned == nil),
                zip(positions, rows.schema.fields).allSatisfy({ [isForBuild] in
                    let type = stored.table.fields[$0].type
                    return type.matches($1.type)
                        || isForBuild && ArrowConversion(from: type, to: $1.type) != nil
                })
            else {
                isComplete = false
                return
            }
            let columns: [Int] = stored.positions(of: positions, withPrevious: isKeyed)
            let end: RaftIndex = min(next?.begin ?? last, last)
            merges.append(
                JournalMerge(
                    JournalRange(segmentID: segment.id, end: end, columns: columns), after: index,
                    schema: segment.schema.select(columns),
                    shardCount: segment.partitioning?.shardCount ?? 1))
            if let shards, table.partitioned != nil { merges[merges.count - 1].keep(only: shards) }
            index = end
        }
    }

    /// Only the `advances` after an entry, and up to a snapshot of a table.
    package init(
        watermarksOf table: String, for view: MaterializedView, after start: RaftIndex,
        through snapshot: DatabaseState, in database: Database
    ) throws(DatabaseError) {
        try self.init(
            of: MaterializedView.Source(table: table, columns: []), for: view,
            through: snapshot, in: database, clock: nil, isForBuild: false)
        readsOnlyAdvances = true
        try select(
            MaterializedView.Source(table: table, columns: []), after: start, through: .max,
            of: snapshot, in: database, shards: nil)
        // The first shard has all advances.
        for number in merges.indices { merges[number].keep(only: ShardSet(shards: [0])) }
    }

    /// Takes the next rows of a merge.
    package mutating func add(_ merged: ArrowRecordBatch) throws {
        let runs = try JournalColumns.runs(in: merged)
        let isMarked = runs.contains { $0.operation == .watermark }
        guard !readsOnlyAdvances else {
            for row in runs.filter({ $0.operation == .watermark }).flatMap(\.rows) {
                advances.append(
                    (
                        merged.columns[JournalColumns.index].uint64(at: row),
                        Self.time(at: row, in: merged)
                    ))
            }
            return
        }
        // The time of an advance is no commit time, so none may come first or last.
        guard isMarked else { return try add(changes: merged) }
        let others = runs.filter { $0.operation != .watermark }
        guard let first = others.first?.rows.lowerBound, let end = others.last?.rows.upperBound
        else { return }
        try add(
            changes: clock == nil || clock?.timeline != nil
                ? merged.slice(offset: first, length: end - first)
                : merged.take(rows: others.flatMap(\.rows)))
    }

    private mutating func add(changes committed: ArrowRecordBatch) throws {
        let stored: ArrowRecordBatch = try clock?.retiming(committed) ?? committed
        firstTime = firstTime ?? Self.time(at: 0, in: committed)
        firstRowTime = firstRowTime ?? Self.time(at: 0, in: stored)
        lastRowTime = Self.time(at: stored.rowCount - 1, in: stored)
        var (inserted, removed): ([Range<Int>], [Range<Int>]) = ([], [])
        for (operation, run) in try JournalColumns.runs(in: stored) {
            switch operation {
            case .upsert, .insert: inserted.append(run)
            case .delete:
                if !isKeyed { removed.append(run) }
                noteRemoval(at: run.upperBound - 1, in: committed)
            case .expired: if followsExpiry { removed.append(run) }
            case .expire:
                if !followsExpiry || clock?.timeline != nil { noteCutoffs(in: run, of: stored) }
            case .watermark: break
            case .truncate:
                breakIndex = stored.columns[JournalColumns.index].uint64(at: run.upperBound - 1)
                for row in run {
                    try addTruncation(
                        at: Self.time(at: row, in: stored),
                        committed: Self.time(at: row, in: committed))
                }
            case .former, .current: if !listsTruncations, !isForBuild { isComplete = false }
            case .gap:
                isComplete = false
                breakIndex = stored.columns[JournalColumns.index].uint64(at: run.upperBound - 1)
            }
        }
        let written = (0..<columnCount).map { JournalColumns.fixedFields.count + $0 }
        try append(inserted, of: stored, committed, columns: written, weight: 1)
        try append(removed, of: stored, committed, columns: written, weight: -1)
        guard isKeyed else { return }
        let existed: ArrowArray = stored.columns[JournalColumns.hasPrevious]
        let replaced: [Int] = (0..<stored.rowCount).filter { existed.bool(at: $0) }
        if let row = replaced.last { noteRemoval(at: row, in: committed) }
        try append(
            replaced.map { $0..<$0 + 1 }, of: stored, committed, columns: previousColumns,
            weight: -1)
    }

    /// Takes the changes that the source, a view, has yet to commit. They follow those of the journal.
    package mutating func add(_ output: ViewOutput, at time: CommitTime) throws {
        guard isComplete, output.hasChanges else { return }
        let judged = clock?.advance(toChangeAt: .max, committed: output.origin) ?? time
        (firstTime, firstRowTime) = (firstTime ?? time, firstRowTime ?? judged)
        lastRowTime = judged
        guard let changes = output.changes else {
            return try addTruncation(at: judged, committed: time)
        }
        let columns = rows.schema.fields.prefix(columnCount).compactMap {
            changes.schema.index(of: $0.name)
        }
        try changes.forEach(columns: columns + [changes.schema.fields.count - 1]) { batch in
            var columns = batch.columns
            columns.insert(
                try .repeating(judged.microseconds, batch.rowCount, as: JournalColumns.timeType),
                at: columnCount)
            if clock?.timeline != nil {
                columns.insert(
                    try .repeating(UInt64(Int64.max), batch.rowCount, as: .uint64), at: columnCount)
            }
            let timed = try ArrowRecordBatch(schema: rows.schema, columns: columns)
            try rows.append(timed)
            guard LooseChanges.isLoose(origin: judged, committed: time) else { return }
            try loose?.add(
                timed,
                committed: .repeating(
                    time.microseconds, batch.rowCount, as: JournalColumns.timeType))
        }
    }

    /// Keeps only some of the source's columns, after the last `add`. It may block.
    package mutating func narrow(to names: [String], in database: Database) throws {
        let all = rows
        let columns = names.compactMap(all.schema.index(of:)) + [columnCount, columnCount + 1]
        guard isComplete, columns != Array(all.schema.fields.indices) else { return }
        rows = try WeightedRows(schema: all.schema.select(columns), in: database)
        try all.forEach(columns: columns) { try rows.append($0) }
        try rows.finish()
    }

    /// Called after the last `add`. It may block.
    package mutating func finish() throws {
        try rows.finish()
        try loose?.finish()
    }

    private mutating func addTruncation(at time: CommitTime, committed: CommitTime) throws {
        try loose?.addTruncation(at: time, committed: committed)
        guard listsTruncations else {
            isComplete = false
            return
        }
        let values = try ArrowRecordBatch.empty(ArrowSchema([])).changeColumns(
            rows.schema.select(Array(0..<columnCount)), rowCount: 1)
        try rows.append(
            ArrowRecordBatch(
                schema: rows.schema,
                columns: values + [
                    .repeating(time.microseconds, 1, as: JournalColumns.timeType),
                    .repeating(Int8(0), 1, as: .int8),
                ]))
    }

    private mutating func noteRemoval(at row: Int, in committed: ArrowRecordBatch) {
        let time: CommitTime = Self.time(at: row, in: committed)
        lastRemovalTime = max(time, lastRemovalTime ?? time)
    }

    /// The row of an expiry has a value only in the retention column.
    private mutating func noteCutoffs(in run: Range<Int>, of stored: ArrowRecordBatch) {
        for column in stored.columns.dropFirst(JournalColumns.fixedFields.count).prefix(columnCount)
        {
            for time in run.compactMap({ CommitTime(in: column, at: $0) }) {
                cutoff = max(cutoff ?? time, time)
            }
        }
    }

    private static func time(at row: Int, in stored: ArrowRecordBatch) -> CommitTime {
        CommitTime(microseconds: stored.columns[JournalColumns.time].int64(at: row))
    }

    private func converted(_ columns: [ArrowArray]) throws -> [ArrowArray] {
        try zip(columns, rows.schema.fields).map { column, field in
            guard !column.type.matches(field.type),
                let conversion = ArrowConversion(from: column.type, to: field.type)
            else { return column }
            var byteCountMax = 1 << 30
            return try conversion.convert(column, name: field.name, byteCountMax: &byteCountMax)
        }
    }

    private mutating func append(
        _ selected: [Range<Int>], of stored: ArrowRecordBatch, _ committed: ArrowRecordBatch,
        columns: [Int], weight: Int8
    ) throws {
        guard !selected.isEmpty else { return }
        var values: ArrowRecordBatch = stored.select(
            columns + (clock?.timeline == nil ? [] : [JournalColumns.index]) + [JournalColumns.time]
        )
        if selected != [0..<values.rowCount] {
            values = try values.take(rows: Array(selected.joined()))
        }
        let weighted = try ArrowRecordBatch(
            schema: rows.schema,
            columns: (isForBuild ? converted(values.columns) : values.columns) + [
                .repeating(weight, values.rowCount, as: .int8)
            ])
        try rows.append(weighted)
        guard loose != nil,
            LooseChanges.isLoose(
                origin: Self.time(at: 0, in: stored),
                committed: Self.time(at: committed.rowCount - 1, in: committed))
        else { return }
        let times = try committed.select([JournalColumns.time]).take(rows: Array(selected.joined()))
        try loose?.add(weighted, committed: times.columns[0])
    }
}
