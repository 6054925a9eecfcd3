/// Determines the stages whose groups watermarks close, and the `Freeze` of their plan (`docs/internals/event-time.md`).
struct ClosingPlanner {
    private typealias Trace = WindowLineage.Trace

    private var plan: ViewPlan
    private let traces: [[Column: Trace]]
    private let binder: Binder
    private let timeColumns: [String: String]
    /// The window of the stages that close.
    private var window: Trace?
    /// The operators whose rows can affect any window.
    private var unconfined: Set<Node> = []
    /// For each join with another stream: the range of that stream's times, in terms of the columns of the windows' side.
    private var ranges: [(bounds: Bounds, side: Node)] = []

    /// - Parameter timeColumns: by table, the columns that have a watermark.
    init(_ plan: ViewPlan, timeColumns: [String: String], binder: Binder) async throws {
        (self.plan, self.binder, self.timeColumns) = (plan, binder, timeColumns)
        traces = try await WindowLineage(plan, timeColumns: timeColumns, binder: binder).traces
    }

    /// - Parameter microseconds: how long after its end a window closes.
    /// - Throws: `UnclosableQuery`.
    mutating func closed(afterMicroseconds microseconds: Int64, isFinal: Bool) async throws
        -> WindowedPlan
    {
        guard !plan.readsClock else { throw UnclosableQuery("reads the clock") }
        guard isWindowed(plan.root) else {
            throw UnclosableQuery(
                plan.operators.contains { $0.session != nil }
                    ? "must group directly by the sessions of the column with the watermark: by window_start or window_end, and exactly the columns of PARTITION BY; put any WHERE in a subquery inside SESSION()"
                    : "must group or rank all its rows by a window of the column with the watermark, such as window_start of TUMBLE(); combine different windows in a second view"
            )
        }
        try seek(plan.root)
        guard let window, let bucket = window.bucket else {
            preconditionFailure("a windowed plan has a stage that closes")
        }
        guard unconfined.isDisjoint(with: plan.closingStages) else {
            throw UnclosableQuery(
                "combines the results of different windows; do that in a second view")
        }
        let columns = plan[plan.root].columns
        let output = columns.firstIndex {
            traces[plan.root][$0].map { $0.isGrouped && $0.closes(with: window) } == true
        }
        let (holdback, lookback) = try await reach(of: window)
        var eventTime = EventTime(
            isFinal: isFinal, streams: streams, spreadMicroseconds: window.spreadMicroseconds,
            holdbackMicroseconds: holdback)
        if let sessions = plan.closingSessions {
            guard isFinal else {
                throw UnclosableQuery("has sessions, which need EMIT ON WINDOW CLOSE")
            }
            guard plan.closingStages.count == 1,
                let table = Lookup(inputOf: sessions.stage.node, in: plan).table,
                case .source(let name, _) = plan[table].kind,
                !unconfined.contains(where: {
                    if case .source(name, _) = plan[$0].kind { true } else { false }
                })
            else {
                throw UnclosableQuery(
                    "must compute its sessions from one table, and group directly by them; put any WHERE in a subquery inside SESSION(), and join other tables after the grouping"
                )
            }
            eventTime.startPosition = columns.firstIndex {
                origin(of: $0, in: plan.root) == sessions.session.start
            }
        }
        let own = [WindowLineage.placeholder: window.origin]
        for stage in plan.closingStages {
            plan.operators[stage].closing = plan[stage].closing.map {
                Closing(column: $0.column, bucket: $0.bucket.substituting(own))
            }
        }
        plan.freeze = Freeze(
            timeColumn: plan.origin(of: window.origin)?.name ?? "", column: window.origin,
            bucket: (output.flatMap { traces[plan.root][columns[$0]] } ?? window).first
                .substituting(own),
            outputPosition: output ?? Freeze.noOutput, microseconds: microseconds + holdback,
            bucketSeconds: bucket.seconds + Double(window.spreadMicroseconds + lookback) / 1e6,
            eventTime: eventTime)
        let followsExpiry = unconfined.contains {
            if case .source = plan[$0].kind { true } else { false }
        }
        return WindowedPlan(plan: plan, followsExpiry: followsExpiry)
    }

    /// One for each table whose time column the plan reads.
    private var streams: [EventTime.Stream] {
        var found: [String: EventTime.Stream] = [:]
        var unconfinedTables: Set<String> = []
        for node in plan.operators.indices {
            guard case .source(let table, _) = plan[node].kind else { continue }
            if unconfined.contains(node) { unconfinedTables.insert(table) }
            if let column = traces[node].keys.first, found[table] == nil {
                found[table] = EventTime.Stream(column: column, isConfined: true)
            }
        }
        return found.sorted { $0.key < $1.key }.map {
            EventTime.Stream(column: $1.column, isConfined: !unconfinedTables.contains($0))
        }
    }

    /// The column of a stage that a later operator's column copies.
    private func origin(of column: Column, in node: Node) -> Column? {
        guard plan[node].stageKeys == nil else { return column }
        var own = column
        if case .project(_, let definitions, _) = plan[node].kind {
            own = definitions.byColumn[column] ?? column
        }
        return plan[node].inputs.first { plan[$0].columns.contains(own) }.flatMap {
            origin(of: own, in: $0)
        }
    }

    // MARK: Above the stages

    /// The key by which a stage's groups close; of several, the one with the shortest windows.
    private func windowKey(of stage: Node) -> Column? {
        let keys = plan[stage].session.map { [$0.end] } ?? plan[stage].stageKeys ?? []
        func seconds(_ key: Column) -> Double? { traces[stage][key]?.bucket?.seconds }
        return keys.filter { seconds($0) != nil }.min { seconds($0) ?? 0 < seconds($1) ?? 0 }
    }

    /// Whether each row of an operator comes from the group of one window.
    private func isWindowed(_ node: Node) -> Bool {
        switch plan[node].kind {
        case .source, .constant, .clock: false
        case .project, .union: plan[node].inputs.allSatisfy(isWindowed)
        case .join(let join): isWindowed(join.left) || join.isPlain && isWindowed(join.right)
        case .aggregate, .window: windowKey(of: node) != nil
        }
    }

    /// Descends from a windowed operator to its stages.
    private mutating func seek(_ node: Node) throws {
        if plan[node].stageKeys != nil, let key = windowKey(of: node), let trace = traces[node][key]
        {
            if window == nil { window = trace }
            guard window?.closes(with: trace) == true else {
                throw UnclosableQuery("has windows of different sizes")
            }
            return follow(node, by: [key])
        }
        guard case .join(let join) = plan[node].kind else {
            for input in plan[node].inputs { try seek(input) }
            return
        }
        let (left, right) = (isWindowed(join.left), isWindowed(join.right))
        guard left, right else {
            try seek(left ? join.left : join.right)
            return lookUp(join, isRight: left)
        }
        let matchesWindows = join.keys.contains { key in
            guard let own = traces[join.left][key.left], let other = traces[join.right][key.right]
            else { return false }
            return own.isGrouped && other.isGrouped && own.closes(with: other)
                && own.first == other.first
        }
        guard matchesWindows else {
            throw UnclosableQuery(
                "joins the results of windows without comparing their window_start or window_end")
        }
        try seek(join.left)
        try seek(join.right)
    }

    // MARK: Below the stages

    /// Descends along the columns that determine the window of an operator's rows.
    private mutating func follow(_ node: Node, by given: Set<Column>) {
        let known = traces[node]
        let own = given.compactMap { known[$0] }
        let carriers = Set(
            known.filter { column, trace in
                given.contains(column)
                    || own.contains {
                        $0.closes(with: trace) && $0.origin == trace.origin && $0.path == trace.path
                    }
            }.keys)
        guard !carriers.isEmpty else { return release(node) }
        switch plan[node].kind {
        case .source, .constant, .clock: break
        case .project(let input, let definitions, _):
            follow(input, by: Set(carriers.flatMap { definitions.byColumn[$0]?.columns ?? [$0] }))
        case .union(let inputs): for input in inputs { follow(input, by: carriers) }
        case .join(let join):
            var sides = [join.left, join.right].map { carriers.intersection(plan[$0].columns) }
            for key in join.keys {
                guard let left = traces[join.left][key.left],
                    let right = traces[join.right][key.right], left.first == right.first,
                    left.spreadMicroseconds == right.spreadMicroseconds,
                    carriers.contains(key.left) || carriers.contains(key.right)
                else { continue }
                sides[0].insert(key.left)
                sides[1].insert(key.right)
            }
            for (side, isRight) in zip(sides, [false, true]) {
                if side.isEmpty {
                    lookUp(join, isRight: isRight)
                } else {
                    follow(isRight ? join.right : join.left, by: side)
                }
            }
        case .aggregate, .window:
            let keys = plan[node].session.map { [$0.end] } ?? plan[node].stageKeys ?? []
            guard let window,
                let key = keys.first(where: {
                    carriers.contains($0) && known[$0]?.closes(with: window) == true
                }),
                let trace = known[key]
            else { return release(node) }
            plan.operators[node].closing = Closing(column: key, bucket: trace.first)
            follow(plan[node].inputs[0], by: plan[node].session.map { [$0.time] } ?? [key])
        }
    }

    /// Notes that a join only looks up one of its sides.
    private mutating func lookUp(_ join: Join, isRight: Bool) {
        let (side, other) = isRight ? (join.right, join.left) : (join.left, join.right)
        release(side)
        if let bounds = isRight ? join.rightBounds : join.leftBounds,
            traces[side][bounds.column]?.first == WindowLineage.placeholder
        {
            ranges.append((bounds, other))
        }
    }

    /// Notes that an operator keeps the rows of all times, as in an ordinary view.
    private mutating func release(_ node: Node) {
        guard unconfined.insert(node).inserted else { return }
        for input in plan[node].inputs { release(input) }
        // A correlated subquery joins the other stream here.
        guard case .join(let join) = plan[node].kind else { return }
        func table(of column: Column, in side: Node) -> String? {
            traces[side][column].flatMap { plan.origin(of: $0.origin)?.table }
        }
        let own = window.flatMap { plan.origin(of: $0.origin)?.table }
        for case (let bounds?, let side, let other) in [
            (join.leftBounds, join.left, join.right), (join.rightBounds, join.right, join.left),
        ]
        where traces[side][bounds.column]?.first == WindowLineage.placeholder {
            let isReverse =
                table(of: bounds.column, in: side) == own
                && traces[other].keys.allSatisfy { table(of: $0, in: other) != own }
            if !isReverse { ranges.append((bounds, other)) }
        }
    }

    /// How far the rows that a window joins can be after its end, and before its start, in microseconds.
    private func reach(of window: Trace) async throws -> (after: Int64, before: Int64) {
        var total: (after: Int64, before: Int64) = (0, 0)
        let type = plan.type(of: window.origin)
        let sample = "CAST(TIMESTAMP '2001-01-10' AS \(type))"
        let start =
            plan.closingSessions == nil
            ? window.bucket?.sql.substituting([WindowLineage.placeholder: sample]) ?? sample
            : sample
        // The bounds are evaluated for the last instant of a window.
        let time = "(\(start) - to_microseconds(1))"
        for (bounds, side) in ranges {
            let values = traces[side].mapValues {
                $0.first.substituting([WindowLineage.placeholder: time])
            }
            func distance(_ bound: String?) async throws -> Int64 {
                guard let bound, bound.columns.allSatisfy({ values[$0] != nil }) else { return 0 }
                return try await binder.value(
                    of: "epoch_us(\(bound.substituting(values))) - epoch_us(\(time))"
                ).flatMap { Int64($0) } ?? 0
            }
            total.after += max(try await distance(bounds.high), 0)
            total.before -= min(try await distance(bounds.low), 0)
        }
        return total
    }
}

/// A plan whose windows watermarks close.
package struct WindowedPlan {
    package let plan: ViewPlan
    /// Whether it reads rows that aren't confined to windows.
    package let followsExpiry: Bool
}

/// The windows of a query can't be closed by watermarks.
package struct UnclosableQuery: Error {
    /// What the query does, or must do.
    package let flaw: String

    init(_ flaw: String) { self.flaw = flaw }
}
