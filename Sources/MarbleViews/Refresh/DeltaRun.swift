/// Derives the change of each operator from those of its inputs, and updates the stages (`docs/internals/views.md`).
///
/// Every row of a change existed before it or exists after it. An expression therefore never fails for a row that has been corrected.
struct DeltaRun {
    private struct Change {
        var sql: String
        var hasRemovals: Bool
        /// Its rows, without those that cancel each other.
        var stored: ScratchTable?
        /// Set if it only selects and renames the columns of a scratch table.
        var selection: ScratchUnion.Part?

        init(sql: String, hasRemovals: Bool) { (self.sql, self.hasRemovals) = (sql, hasRemovals) }

        init(_ selection: ScratchUnion.Part, as columns: [Column]) {
            (sql, hasRemovals, self.selection) = (
                selection.sql(as: columns), selection.table.removedCount > 0, selection
            )
        }

        init?(_ stored: ScratchTable) {
            guard stored.rowCount > 0 else { return nil }
            (sql, hasRemovals, self.stored) = (stored.sql, stored.removedCount > 0, stored)
            selection = .init(table: stored)
        }
    }

    private let sql: OperatorSQL
    private let workspace: any Workspace
    private let expiryMicroseconds: Int64?
    /// By operator; nil for one that is unchanged.
    private var changes: [Change?] = []
    /// The changes of frozen buckets.
    private(set) var ignoredCount: Int = 0

    private var plan: ViewPlan { sql.plan }
    private var finder: RowFinder { RowFinder(sql: sql, workspace: workspace) }
    private var union: ScratchUnion { ScratchUnion(sql: sql, workspace: workspace) }

    init(_ sql: OperatorSQL, in workspace: any Workspace, expiryMicroseconds: Int64?) {
        (self.sql, self.workspace, self.expiryMicroseconds) = (sql, workspace, expiryMicroseconds)
    }

    mutating func run() async throws {
        for node in plan.operators.indices {
            let change: Change? = try await change(of: node)
            changes.append(change)
        }
    }

    /// After `run`: the query of the view's change, if that only adds rows and isn't stored yet.
    var insertions: String? {
        changes[plan.root].flatMap {
            $0.hasRemovals || $0.stored != nil || $0.selection?.table.rows != nil ? nil : $0.sql
        }
    }

    /// After `run`: the change of the view; nil if there is none.
    mutating func storedChange() async throws -> ScratchTable? { try await stored(plan.root) }

    private mutating func stored(_ node: Node) async throws -> ScratchTable? {
        if let change = changes[node], change.stored == nil {
            changes[node] = try await net(change, of: node)
        }
        return changes[node]?.stored
    }

    private func net(_ change: Change, of node: Node) async throws -> Change? {
        let columns = plan[node].columns
        guard let part = change.selection else {
            return Change(try await union.net(change.sql, columns: columns))
        }
        return Change(try await union.of([part], as: columns, cancels: change.hasRemovals))
    }

    private mutating func change(of node: Node) async throws -> Change? {
        let inputs: [Change] = plan[node].inputs.compactMap { changes[$0] }
        let stage = StageRun(sql: sql, node: node, workspace: workspace)
        switch plan[node].kind {
        case .source(let table, let names): return try await change(of: node, table: table, names)
        case .constant: return nil
        case _ where inputs.isEmpty: return nil
        case .project(let input, let definitions, nil) where definitions.allSatisfy(\.sql.isColumn):
            guard var part = inputs[0].selection else { fallthrough }
            let names = Dictionary(zip(plan[input].columns, part.names ?? plan[input].columns)) {
                first, _ in first
            }
            let defined = definitions.byColumn
            part.names = plan[node].columns.compactMap { names[defined[$0] ?? $0] }
            precondition(
                part.names?.count == plan[node].columns.count, "a projection reads only its input")
            return Change(part, as: plan[node].columns)
        case .project, .union:
            return Change(
                sql: sql.applying(node, to: inputs.map(\.sql)),
                hasRemovals: inputs.contains(where: \.hasRemovals))
        case .join(let join): return try await change(of: node, join: join)
        case .aggregate(_, _, let states) where states.allSatisfy { $0.merge != nil }:
            return try await write(
                stage.merging(inputs[0].sql, states: states, hasRemovals: inputs[0].hasRemovals),
                to: node)
        case .aggregate, .window:
            guard let input = try await stored(plan[node].inputs[0]) else { return nil }
            return try await write(stage.recomputing(for: input), to: node)
        }
    }

    private mutating func change(of node: Node, table: String, _ names: [Column: String])
        async throws -> Change?
    {
        guard let rows = workspace.changes(of: table) else { return nil }
        var source: String = rows.name
        if let freeze = plan.freeze {
            let bucket: String = freeze.bucket.substituting([
                freeze.column: freeze.timeColumn.quotedName
            ])
            let isFrozen: String =
                "(\(bucket)) < (\(freeze.firstOpenBucket(at: "epoch_us(\"marble:time\")", in: plan)))"
            let frozen = "\(source) WHERE \(isFrozen)"
            ignoredCount = try await number("count(*)", from: frozen)
            if ignoredCount > 0 { source += " WHERE (\(isFrozen)) IS NOT TRUE" }
            if ignoredCount > 0, let expiryMicroseconds {
                // Expiry removes rows, or replaces those of an aggregate. Only a bucket's additional rows are surely late.
                let horizon = freeze.firstOpenBucket(at: "\(expiryMicroseconds)", in: plan)
                let expired =
                    "SELECT count(*) - greatest(sum(\"marble:weight\"), 0) AS marble_n FROM \(frozen) AND (\(bucket)) < (\(horizon)) GROUP BY (\(bucket)), \"marble:time\""
                let expiredCount = try await number("sum(marble_n)", from: "(\(expired))")
                ignoredCount -= expiredCount
            }
        }
        var change: Change = Change(
            sql: OperatorSQL.select(
                sql.storedColumns(of: node), weight: "\"marble:weight\"", from: source),
            hasRemovals: rows.removedCount > 0)
        if source == rows.name {
            change.selection = .init(
                table: rows, names: plan[node].columns.map { names[$0] ?? "" },
                weightName: "\"marble:weight\"")
        }
        return change.hasRemovals && rows.insertedCount > 0
            ? try await net(change, of: node) : change
    }

    /// The integer that an aggregate returns; 0 for null.
    private func number(_ aggregate: String, from rows: String) async throws -> Int {
        try await workspace.texts(of: "SELECT CAST(\(aggregate) AS VARCHAR) FROM \(rows)")
            .joined().compactMap { Int($0 ?? "") }.reduce(0, +)
    }

    // MARK: Joins

    /// The left change with the new right rows, and the old left rows with the right change.
    private mutating func change(of node: Node, join: Join) async throws -> Change? {
        let right: ScratchTable? = try await stored(join.right)
        let left: ScratchTable? = try await stored(join.left)
        let (lefts, rights): (Lookup, Lookup) = (
            Lookup(leftOf: join, in: plan), Lookup(rightOf: join, in: plan)
        )
        var terms: [String] = []
        if let left {
            terms.append(
                sql.joining(left.sql, try await finder.rows(rights, keys: left), by: join, as: node)
            )
        }
        if let right {
            var old: String = try await finder.rows(lefts, keys: right, isExact: true)
            if let left {
                old = sql.undoing(
                    OperatorSQL.matching(left.sql, lefts.keys, in: right.sql), in: old,
                    of: join.left)
            }
            if !join.isOuter {
                terms.append(sql.joining(old, right.sql, by: join, as: node))
            } else if case let affected = try await workspace.store(old), affected.rowCount > 0 {
                let new: ScratchTable = try await workspace.store(
                    finder.rows(rights, keys: affected))
                terms.append(sql.joining(affected.sql, new.sql, by: join, as: node))
                terms.append(
                    sql.joining(
                        affected.sql, sql.undoing(right.sql, in: new.sql, of: join.right), by: join,
                        as: node, isNegated: true))
            }
        }
        guard !terms.isEmpty else { return nil }
        let hasRemovals: Bool =
            [left, right].contains { $0?.removedCount ?? 0 > 0 } || join.isOuter && terms.count > 1
        let change: Change = Change(sql: terms.unionAll, hasRemovals: hasRemovals)
        // An old left row and a new right row may never have existed together.
        return terms.count > 1 && hasRemovals ? try await net(change, of: node) : change
    }

    // MARK: Stages

    private func write(_ rows: ScratchTable, to node: Node) async throws -> Change? {
        guard rows.rowCount > 0 else { return nil }
        if plan[node].hasStage { try await workspace.apply(rows, to: sql.table(of: node)) }
        return Change(.init(table: rows), as: plan[node].columns)
    }
}

extension Freeze {
    /// The earliest bucket that isn't frozen at a time, in microseconds since 1970.
    func firstOpenBucket(at time: String, in plan: ViewPlan) -> String {
        let type: String = plan.type(of: column)
        let function: String =
            type.contains("ZONE") || type.contains("TZ") ? "make_timestamptz" : "make_timestamp"
        return bucket.substituting([
            column: "CAST(\(function)(\(time) - \(microseconds)) AS \(type))"
        ])
    }
}
