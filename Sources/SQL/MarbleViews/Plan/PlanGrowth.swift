/// Finds the constructs of a plan for which even the refresh of a few new or expired rows grows with the tables.
package struct PlanGrowth {
    private let plan: ViewPlan
    private let sources: [String: SourceTraits]
    private let keys: KeyDerivation
    private let binder: Binder

    private var access: PlanAccess { PlanAccess(plan) }

    package init(_ plan: ViewPlan, sources: [String: SourceTraits], run: @escaping TextQuery) {
        (self.plan, self.sources, binder) = (plan, sources, Binder(run: run))
        keys = KeyDerivation(plan, sourceKeys: sources.compactMapValues(\.key))
    }

    /// A clause for each construct.
    package func causes() async -> [String] {
        var causes: [String] = []
        for node in plan.operators.indices where !isRecent(node) {
            guard let cause = await cause(of: node),
                await !ShortBucket.isAmong(plan[node].stageKeys ?? [], in: plan, binder: binder)
            else { continue }
            causes.append(cause)
        }
        return causes.distinct
    }

    private func cause(of node: Node) async -> String? {
        switch plan[node].kind {
        case .join(let join) where !join.checksThreshold: return await cause(of: join, at: node)
        case .aggregate(_, _, let states) where states.areRecomputed && plan[node].session == nil:
            return "\(states.recomputedFunctions.list) reads all rows of each changed group"
        case .window(let window) where window.limit == nil && !window.isArrangement:
            let functions = window.definitions.map { "\($0.sql.prefix { $0 != "(" })()" }.distinct
                .list
            return work(of: window).map { "the window function \(functions) \($0)" }
        default: return nil
        }
    }

    private func cause(of join: Join, at node: Node) async -> String? {
        if let scan = access.reads(of: node).first(where: \.isScan) {
            let cause = join.keys.isEmpty ? "without an equality or a range" : "by a computed key"
            return
                "a join or subquery \(cause) scans all of \(PlanDescription.name(of: scan.table))"
        }
        guard join.threshold == nil, join.counts == nil, !join.conditions.isEmpty,
            await !ShortBucket.isAmong(join.keys.map(\.left), in: plan, binder: binder)
        else { return nil }
        let sides = [
            (join.left, join.keys.map(\.left), join.leftBounds),
            (join.right, join.keys.map(\.right), join.rightBounds),
        ]
        let areLong = sides.map {
            !keys.isUnique($0, by: $1) && $2?.isNarrow != true && !isRecent($0)
        }
        // The side that is unique by a key usually changes before its matches arrive.
        let grows =
            join.keys.isEmpty
            ? areLong[0] && access.changes(join.right) || areLong[1] && access.changes(join.left)
            : areLong[1] && (areLong[0] || join.isOuter)
        return grows
            ? "a join or subquery whose condition has no range with two ends reads the history of each changed key"
            : nil
    }

    private func work(of window: Window) -> String? {
        guard let reach = window.reach, let term = OrderTerm(parsing: window.order[0]) else {
            return "reads all rows of each changed partition"
        }
        guard !reach.carries.isEmpty else { return nil }
        if term.isDescending
            || !plan.isTime(term.sql) && !keys.isUnique(window.input, by: window.keys + [term.sql])
        {
            return "recomputes all rows that follow a new row in its order"
        }
        return sources.values.contains(where: \.hasRetention)
            ? "recomputes a partition whenever its first rows expire" : nil
    }

    /// Whether an operator has only a fixed number of rows, or those since a moving time.
    private func isRecent(_ node: Node) -> Bool {
        var recent: [Bool] = []
        for own in plan.operators[...node] {
            switch own.kind {
            case .source: recent.append(false)
            case .join(let join)
            where join.passedBounds.map { $0.low != nil && plan.isTime($0.column) } == true:
                recent.append(true)
            default: recent.append(own.inputs.allSatisfy { recent[$0] || access.scans($0).isEmpty })
            }
        }
        return recent[node]
    }
}
