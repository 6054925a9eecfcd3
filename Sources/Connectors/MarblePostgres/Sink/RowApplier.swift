internal import MarbleArrow
internal import MarbleConnector
internal import MarbleSink
internal import NIOCore

/// Writes the changes of one transaction to the target. They are either a few MiB, or all belong to one commit.
final class RowApplier {
    /// New rows that go straight to the target.
    private struct Insertion {
        let copy: BinaryCopy
        /// They remain until the end of the `COPY`, which is when it reports an error.
        var batches: [ArrowRecordBatch] = []
        var byteCount: Int = 0
    }

    private let plan: SinkPlan
    private let connection: PostgresConnection
    private let encoder: TargetEncoder
    private let statement: ChangeStatement
    private let merges: Bool
    private var pending: NetChanges = NetChanges()
    private var insertion: Insertion?
    /// The earlier changes of a large commit, if they must be applied together.
    private var stage: ChangeStage
    private var indexes: ClosedRange<UInt64>?
    /// Whether the sink has yet to create the index by which it finds rows.
    private(set) var lacksIndex: Bool
    /// By how many rows the target has grown, or all rows of a snapshot.
    private(set) var growth: Int = 0
    private(set) var triggerWrites: TriggerWrites = TriggerWrites()

    private static let partByteCountMax: Int = 256 << 10
    private static let pendingByteCountMax: Int = 8 << 20
    /// The number of attempts can grow with the square of the rows.
    private static let reorderedRowCountMax: Int = 1000

    private var table: SinkTable { plan.table }
    private var isOneCommit: Bool { indexes?.lowerBound == indexes?.upperBound }
    /// A trigger can replace values, so the rows are compared afterward, which requires a stage. Without an index, which an inheriting
    /// table may lack too, each comparison would read the whole target.
    var verifies: Bool {
        plan.rules.hasWriteTriggers && !plan.rules.redirectsRows && (plan.isOwned || !lacksIndex)
    }
    private var isOneStatement: Bool { plan.rules.linksRows || merges || verifies }
    private var runner: ChangeRunner {
        ChangeRunner(rules: plan.rules, connection: connection, isOneCommit: isOneCommit)
    }

    /// - Parameter isFirst: whether it is the first transaction of the plan's stream.
    init(_ plan: SinkPlan, isFirst: Bool, lacksIndex: Bool, connection: PostgresConnection) {
        (self.plan, self.lacksIndex, self.connection) = (plan, lacksIndex, connection)
        merges = isFirst && plan.merge != nil
        statement = ChangeStatement(
            table: plan.table, resetsOwnColumns: isFirst && plan.merge == .resettingOwnColumns)
        (encoder, stage) = (TargetEncoder(plan.table), ChangeStage(plan.table, on: connection))
    }

    func write(_ changes: SinkRows) async throws {
        guard changes.count > 0 else { return }
        let first = indexes?.lowerBound ?? changes.indexes.uint64(at: 0)
        indexes = first...max(first, changes.indexes.uint64(at: changes.count - 1))
        precondition(isOneCommit || stage.count == 0, "a large commit has its own transaction")
        var rest = changes.operations[...]
        for rows in changes.rows.parts(byteCountMax: Self.partByteCountMax) {
            let operations = rest.prefix(rows.rowCount)
            rest = rest.dropFirst(rows.rowCount)
            if !isOneStatement, pending.isEmpty,
                !operations.contains(where: { $0.isRemoval || $0 == .update })
            {
                try await insert(rows)
                continue
            }
            try pending.add(
                operations, of: rows, values: encoder.values(of: rows), keys: encoder.keys(of: rows)
            )
            guard pending.byteCount >= Self.pendingByteCountMax else { continue }
            if !isOneStatement {
                try await applyPending()
            } else if isOneCommit {
                try await stagePending()
            }
        }
    }

    /// Completes the transaction's writes. An index is built faster after the rows, and without a key only deletes need one.
    func finish() async throws {
        if merges || stage.count > 0 { try await applyStaged() } else { try await applyPending() }
        try await finishInsertion()
        if table.key != nil { try await requireIndex() }
    }

    // MARK: Changes in memory

    private func insert(_ rows: ArrowRecordBatch) async throws {
        let values = try encoder.values(of: rows)
        if insertion == nil {
            insertion = Insertion(copy: try await BinaryCopy(table.copy, on: connection))
        }
        try await insertion?.copy.write(dataRows: values)
        insertion?.batches.append(rows)
        insertion?.byteCount += values.readableBytes
        if insertion?.byteCount ?? 0 >= Self.pendingByteCountMax { try await finishInsertion() }
    }

    private func finishInsertion() async throws {
        guard let insertion = insertion.take() else { return }
        let count = insertion.batches.reduce(0) { $0 + $1.rowCount }
        do { growth += try checked(insertion: await insertion.copy.finish(), of: count) } catch let
            error as PostgresError where error.concernsRow
        {
            var changes = NetChanges()
            for rows in insertion.batches {
                try changes.add(
                    Array(repeating: .insert, count: rows.rowCount)[...], of: rows,
                    values: encoder.values(of: rows), keys: nil)
            }
            throw try await runner.rejection(of: work(changes.changes[...], copy), after: error)
        }
    }

    private func applyPending() async throws {
        let changes = exchange(&pending, with: NetChanges()).changes[...]
        guard let first = changes.first else { return }
        try await finishInsertion()
        if verifies || first.part.kind != .insert { try await requireIndex() }
        let (others, insertions) = (
            changes.prefix { isOneStatement || $0.part.kind != .insert },
            changes.drop { isOneStatement || $0.part.kind != .insert }
        )
        if !others.isEmpty {
            let work = work(others) { [self] part, reinserts in
                try await apply(ChangeStage(part, of: table, on: connection), reinserts: reinserts)
            }
            growth += try await runner.run(
                work, mayReorder: others.count <= Self.reorderedRowCountMax)
        }
        if !insertions.isEmpty {
            growth += try await runner.run(work(insertions, copy), mayReorder: false)
        }
    }

    private func copy(_ changes: ArraySlice<RowChange>, reinserts: Bool) async throws -> Int {
        let copy = try await BinaryCopy(table.copy, on: connection)
        try await copy.write(changes, columnCount: table.columns.count)
        return try checked(insertion: await copy.finish(), of: changes.count)
    }

    private func work(
        _ changes: ArraySlice<RowChange>,
        _ apply: @escaping (ArraySlice<RowChange>, Bool) async throws -> Int
    ) -> ChangeRunner.Work {
        ChangeRunner.Work(count: changes.count) { range, reinserts in
            try await apply(changes.dropFirst(range.lowerBound).prefix(range.count), reinserts)
        } name: { [encoder] number in
            let origin = changes[changes.startIndex + number].origin
            return encoder.name(ofRow: origin.row, in: origin.rows)
        }
    }

    // MARK: Changes in a temporary table

    private func stagePending() async throws {
        let changes = exchange(&pending, with: NetChanges()).changes[...]
        do { try await stage.append(changes) } catch let error as PostgresError
            where error.concernsRow
        {
            let work = work(changes) { [self] part, _ in
                var trial = ChangeStage(table, on: connection)
                try await trial.append(part)
                return 0
            }
            throw try await runner.rejection(of: work, after: error)
        }
    }

    private func applyStaged() async throws {
        try await stagePending()
        let all =
            merges
            ? try await stage.derived(from: statement.difference(to: "(\(stage.query))")) : stage
        if merges { growth = stage.count }
        guard all.count > 0 else { return }
        if verifies || all.parts.keys.contains(where: { $0.kind != .insert }) {
            try await requireIndex()
        }
        try await connection.run(ChangeRunner.savepoint)
        let work = ChangeRunner.Work(count: all.count) { [self] range, reinserts in
            try await apply(range.count == all.count ? all : all.rows(range), reinserts: reinserts)
        } name: { [self] number in
            let texts = encoder.namingColumns.map { "coalesce(c\($0)::text, 'null')" }
            let row = try await all.rows(number..<number + 1).query
            return encoder.name(
                ofRowWith: try await connection.run(
                    "SELECT \(texts.joined(separator: ", ")) FROM (\(row)) AS s"
                ).first ?? [])
        }
        let change = try await runner.run(work, mayReorder: all.count <= Self.reorderedRowCountMax)
        if !merges { growth = change }
    }

    // MARK: Statements

    private func apply(_ stage: ChangeStage, reinserts: Bool) async throws -> Int {
        var statement = statement
        statement.reinserts = reinserts
        let parts = stage.parts.sorted { $0.key < $1.key }
        let guardian = CascadeGuard(
            rules: plan.rules, target: table.name, connection: connection, isOneCommit: isOneCommit)
        // The stage has no statistics, and those of the target may be missing too.
        try await connection.run("SET LOCAL enable_seqscan = off")
        let before: WriteCounts? = try await triggerCounts()
        let counts = try await guardian.check(stage.parts) {
            try await connection.run(
                statement.text(parts: parts.map(\.key), stage: stage.query),
                parameters: stage.parameters)
        }.joined().flatMap { $0.split(separator: " ") }.compactMap { Int($0) }
        guard counts.count == parts.count else { throw ReplicationMessage.malformed }
        var growth = 0
        for ((part, expected), count) in zip(parts, counts) {
            if part.kind == .insert {
                growth += try checked(insertion: count, of: expected)
            } else if count != expected {
                throw ConnectorError(
                    "\(table.name.sql) doesn't have the rows that the sink delivered, so another writer or a trigger has changed it; \(SinkPlan.remedy)"
                )
            } else if part.kind == .delete {
                growth -= count
            }
        }
        if plan.rules.linksRows { try await connection.run("SET CONSTRAINTS ALL IMMEDIATE") }
        if verifies { try await verify(stage) }
        if plan.rules.hasTriggers {
            let written: Int = parts.filter { $0.key.kind != .delete }.reduce(0) { $0 + $1.value }
            let after: WriteCounts? = try await triggerCounts()
            triggerWrites.note(
                from: before, to: after, written: written, growth: growth)
        }
        return growth
    }

    private func triggerCounts() async throws -> WriteCounts? {
        plan.rules.hasTriggers ? try await .read(of: table.name, on: connection) : nil
    }

    private func verify(_ stage: ChangeStage) async throws {
        let rows = try await connection.run(
            statement.alteredRow(in: stage.query, naming: encoder.namingColumns),
            parameters: stage.parameters)
        guard let row = rows.first else { return }
        throw ConnectorError(
            "\(encoder.name(ofRowWith: row)): a trigger of \(table.name.sql) has changed or removed it, so the table would differ from its source; let triggers set only columns that the source lacks, or compute the value in a view"
        )
    }

    private func checked(insertion count: Int, of expected: Int) throws -> Int {
        guard count == expected || plan.rules.redirectsRows else {
            throw ConnectorError(
                "a trigger of \(table.name.sql) has skipped \(expected - count) of \(expected) new rows, so the table would differ from its source; remove the trigger, and filter the rows in a view"
            )
        }
        return expected
    }

    private func requireIndex() async throws {
        guard lacksIndex else { return }
        guard plan.isOwned else { throw table.missingIndex }
        let suffix = String(UInt32.random(in: 0 ... .max), radix: 36)
        let creation = table.indexCreation(
            suffix: suffix, isNew: plan.isNew, serverVersion: connection.version)
        try await connection.run("\(creation); \(ChangeRunner.savepoint)")
        lacksIndex = false
    }
}
