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
        /// Whether it is known that none of its rows cancel each other.
        var isNet: Bool = false

        init(sql: String, hasRemovals: Bool) { (self.sql, self.hasRemovals) = (sql, hasRemovals) }

        init(_ selection: ScratchUnion.Part, as columns: [Column]) {
            (sql, hasRemovals, self.selection) = (
                selection.sql(as: columns), selection.table.removedCount > 0, selection
            )
        }

        init?(_ stored: ScratchTable) {
            guard stored.rowCount > 0 else { return nil }
            (sql, hasRemovals, self.stored) = (stored.sql, stored.removedCount > 0, stored)
            (selection, isNet) = (.init(table: stored), true)
        }
    }

    /// Where the changes of a view that closes windows begin.
    enum Input {
        /// By table. With `endsAtStages`, the operators after the last stages don't run.
        case changes([String: ScratchTable], endsAtStages: Bool)
        /// Rows that stages already have, and that only the operators after the last stages receive.
        case groups([Node: ScratchTable])
    }

    /// Nil for the changes that the workspace has.
    private var input: Input?
    private let sql: OperatorSQL
    private let workspace: any Workspace
    private let expiry: UpstreamExpiry?
    private let share: PlanShare?
    /// By operator; nil for one that is unchanged.
    private var changes: [Change?] = []
    /// The changes of frozen buckets.
    private(set) var ignoredCount: Int = 0

    private var plan: ViewPlan { sql.plan }
    private var union: ScratchUnion { ScratchUnion(sql: sql, workspace: workspace) }

    init(
        _ sql: OperatorSQL, in workspace: any Workspace, expiry: UpstreamExpiry?,
        share: PlanShare? = nil
    ) {
        (self.sql, self.workspace, self.expiry, self.share) = (sql, workspace, expiry, share)
    }

    init(_ sql: OperatorSQL, in workspace: any Workspace, input: Input) {
        self.init(sql, in: workspace, expiry: nil)
        self.input = input
    }

    /// The operators that `input` leaves out.
    private var skipped: Set<Node> {
        var reached: Set<Node> = []
        switch input {
        case nil, .changes(_, endsAtStages: false): return []
        case .changes: reached = Set(plan.stages).subtracting(plan.deferredOperators)
        case .groups: reached = [plan.root]
        }
        for node in plan.operators.indices.reversed() where reached.contains(node) {
            if case .groups = input, plan[node].hasStage { continue }
            reached.formUnion(plan[node].dependencies)
        }
        return Set(plan.operators.indices).subtracting(reached)
    }

    mutating func run() async throws {
        let skipped = skipped
        for node in plan.operators.indices {
            let change: Change? =
                if share?.skipped.contains(node) == true || skipped.contains(node) {
                    nil
                } else if case .groups(let groups) = input,
                    plan[node].hasStage || plan[node].inputs.isEmpty
                {
                    groups[node].map { Change(.init(table: $0), as: plan[node].columns) }
                } else if share?.boundary == node {
                    try await share?.combines == true ? combine(at: node) : reduce(at: node)
                } else {
                    try await change(of: node)
                }
            changes.append(change)
        }
    }

    /// Passes the partial result of some shards to the workspace.
    private mutating func reduce(at node: Node) async throws -> Change? {
        guard case .aggregate(let input, _, let states) = plan[node].kind else {
            if let own = try await change(of: node) {
                try await workspace.insert(own.sql, into: PlanShare.partials)
            }
            return nil
        }
        guard let rows = changes[input] else { return nil }
        let query = StageSQL(plan: plan, node: node).partial(
            rows.sql, states: states, hasRemovals: rows.hasRemovals)
        // The key would be a third of the bytes that cross the network, and the other columns determine it.
        try await workspace.insert(
            "SELECT * EXCLUDE (marble_key) FROM (\(query))", into: PlanShare.partials)
        return nil
    }

    private func combine(at node: Node) async throws -> Change? {
        guard let rows = workspace.changes(of: PlanShare.partials) else { return nil }
        guard case .aggregate(_, _, let states) = plan[node].kind else {
            return Change(.init(table: rows), as: plan[node].columns)
        }
        let stage = StageRun(sql: sql, node: node, workspace: workspace)
        let partial = try await workspace.store(stage.stage.combining(rows.name, states: states))
        return try await write(stage.merging(partial, of: nil, states: states), to: node)
    }

    /// After `run`: the query of the view's change, if that only adds rows and isn't stored yet.
    var insertions: String? {
        changes[plan.root].flatMap {
            $0.hasRemovals || $0.stored != nil || $0.selection?.table.rows != nil ? nil : $0.sql
        }
    }

    /// After `run`: the change of the view; nil if there is none.
    mutating func storedChange() async throws -> ScratchTable? { try await stored(plan.root) }

    /// After `run`: the query of an operator's change; nil if it has none.
    func query(of node: Node) -> String? { changes[node]?.sql }

    /// The change of an operator that has run; nil if it has none.
    mutating func stored(_ node: Node) async throws -> ScratchTable? {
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
        return Change(
            try await union.of([part], as: columns, cancels: change.hasRemovals && !change.isNet))
    }

    private mutating func change(of node: Node) async throws -> Change? {
        let inputs: [Change] = plan[node].inputs.compactMap { changes[$0] }
        let stage = StageRun(sql: sql, node: node, workspace: workspace)
        switch plan[node].kind {
        case .source(let table, let names): return try await change(of: node, table: table, names)
        case .constant: return nil
        case .clock: return Change(sql: sql.times(of: node), hasRemovals: true)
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
            var renamed = Change(part, as: plan[node].columns)
            renamed.isNet = inputs[0].isNet && Set(part.names ?? []).isSuperset(of: names.values)
            return renamed
        case .project, .union:
            return Change(
                sql: sql.applying(node, to: inputs.map(\.sql)),
                hasRemovals: inputs.contains(where: \.hasRemovals))
        case .join(let join): return try await change(of: node, join: join)
        case .aggregate where plan[node].session != nil:
            guard let sessions = SessionSQL(node, in: plan) else { return nil }
            return try await write(
                SessionRun(sessions: sessions, sql: sql, workspace: workspace).change(
                    for: inputs[0].sql, hasRemovals: inputs[0].hasRemovals), to: node)
        case .aggregate(_, _, let states) where !states.areRecomputed:
            return try await write(
                stage.merging(inputs[0].sql, states: states, hasRemovals: inputs[0].hasRemovals),
                to: node)
        case .aggregate, .window:
            guard let input = try await stored(plan[node].inputs[0]) else { return nil }
            if let ordered = OrderedSQL(node, in: plan) {
                return try await write(
                    OrderedRun(ordered: ordered, sql: sql, workspace: workspace).change(for: input),
                    to: node)
            }
            return try await write(stage.recomputing(for: input), to: node)
        }
    }

    private mutating func change(of node: Node, table: String, _ names: [Column: String])
        async throws -> Change?
    {
        let given =
            if case .changes(let all, _) = input { all[table] } else {
                workspace.changes(of: table)
            }
        guard let rows = given else { return nil }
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
            if ignoredCount > 0, let expiry {
                // If expiry can replace rows, only a bucket's additional rows are surely late.
                let late =
                    expiry.addsRows
                    ? #"greatest(sum("marble:weight"), 0)"# : #"sum(greatest("marble:weight", 0))"#
                let horizon = freeze.firstOpenBucket(at: "\(expiry.horizon)", in: plan)
                let expired =
                    "SELECT count(*) - \(late) AS marble_n FROM \(frozen) AND (\(bucket)) < (\(horizon)) GROUP BY (\(bucket)), \"marble:time\""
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

    private mutating func change(of node: Node, join: Join) async throws -> Change? {
        let (right, left) = try await (stored(join.right), stored(join.left))
        let counts: ScratchTable? =
            if let stage = join.counts { try await stored(stage) } else { nil }
        let (terms, hasRemovals) = try await JoinRun(
            sql: sql, workspace: workspace, node: node, join: join, left: left
        ).terms(right: right, counts: counts)
        guard !terms.isEmpty else { return nil }
        let change = Change(sql: terms.unionAll, hasRemovals: hasRemovals)
        // An old left row and a new right row may never have existed together.
        return (terms.count > 1 || join.threshold != nil) && hasRemovals
            ? try await net(change, of: node) : change
    }

    private func write(_ rows: ScratchTable, to node: Node) async throws -> Change? {
        guard rows.rowCount > 0 else { return nil }
        if plan[node].hasStage { try await workspace.apply(rows, to: sql.table(of: node)) }
        return Change(.init(table: rows), as: plan[node].columns)
    }
}
