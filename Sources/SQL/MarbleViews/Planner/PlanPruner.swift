/// Removes the operators and columns that a plan's result doesn't need, and checks what remains.
struct PlanPruner {
    private var plan: ViewPlan
    /// By operator; nil for one that isn't read.
    private var needed: [Set<Column>?]

    static let stageCountMax: Int = 64
    /// Bounds the size and the depth of the SQL for one operator, which repeats shared inputs.
    private static let expandedCountMax: Int = 200

    static func pruned(_ plan: ViewPlan) throws -> ViewPlan {
        var pruner: PlanPruner = PlanPruner(plan: plan, needed: plan.operators.map { _ in nil })
        pruner.needed[plan.root] = Set(plan[plan.root].columns)
        for node in plan.operators.indices.reversed() { try pruner.prune(node) }
        return pruner.compacted()
    }

    private mutating func prune(_ node: Node) throws {
        guard var kept = needed[node] else { return }
        var read: Set<Column> = kept
        switch plan[node].kind {
        case .source(let table, let names):
            plan.operators[node].kind = .source(
                table: table, names: names.filter { kept.contains($0.key) })
        case .constant, .clock, .union: break
        case .project(let input, let all, let filter):
            let definitions: [Definition] = all.filter { $0.expands || kept.contains($0.column) }
            kept.formUnion(definitions.map(\.column))
            read = kept.subtracting(definitions.map(\.column)).union(
                definitions.flatMap(\.sql.columns) + (filter?.columns ?? []))
            plan.operators[node].kind = .project(
                input: input, definitions: definitions, filter: filter)
        case .join(let join):
            read.formUnion(
                join.keys.flatMap { [$0.left, $0.right] } + join.conditions.flatMap(\.columns))
            if let asOf = join.asOf { read.formUnion([asOf.left, asOf.right]) }
            if let result = join.threshold?.result {
                read = read.subtracting([result.column]).union(result.sql.columns)
            }
        case .aggregate(let input, let keys, let all):
            kept.formUnion(
                keys + [all[0].column] + (plan[node].session.map { [$0.start, $0.end] } ?? [])
                    + all.filter { kept.contains($0.column) }.flatMap(\.dependencies))
            let states: [AggregateState] = all.filter { kept.contains($0.column) }
            read = Set(keys + states.flatMap(\.inputs))
            plan.operators[node].kind = .aggregate(input: input, keys: keys, states: states)
        case .window(let window):
            read = kept.subtracting(window.definitions.map(\.column)).union(
                window.keys + window.order.flatMap(\.columns)
                    + window.definitions.flatMap(\.sql.columns))
            kept = read.union(window.definitions.map(\.column))
        }
        plan.operators[node].columns.removeAll { !kept.contains($0) }
        let inputs: [Node] = plan[node].inputs
        guard inputs.isEmpty || read.isSubset(of: inputs.flatMap { plan[$0].columns }) else {
            if let clock = read.sorted().compactMap(Clock.init(rawValue:)).first {
                throw UnsupportedConstruct(
                    "\(clock.function) outside a comparison of the form time > now() - INTERVAL 1 HOUR"
                )
            }
            throw UnsupportedConstruct(
                "an outer column in an outer join or after grouping, or ORDER BY a column that DISTINCT omits"
            )
        }
        for input in inputs {
            needed[input] = (needed[input] ?? []).union(read.intersection(plan[input].columns))
        }
    }

    private func compacted() -> ViewPlan {
        var (result, places): (ViewPlan, [Node]) = (ViewPlan(), [])
        for (node, own) in plan.operators.enumerated() {
            places.append(result.operators.count)
            guard needed[node] != nil else { continue }
            if case .project(let input, let definitions, nil) = own.kind, definitions.isEmpty,
                own.columns == plan[input].columns
            {
                places[node] = places[input]
                continue
            }
            result.operators.append(own.reading { places[$0] })
            for column in own.columns { result.types[column] = plan.types[column] }
        }
        return result
    }

    /// Throws if a pruned plan can't be maintained incrementally.
    static func check(_ plan: ViewPlan) throws {
        guard plan.stages.count <= stageCountMax else {
            throw UnsupportedConstruct("more than \(stageCountMax) groupings and windows")
        }
        var sizes: [Int] = []
        for own in plan.operators {
            let size: Int = own.inputs.reduce(1) { $0 + sizes[$1] }
            guard size <= expandedCountMax else { throw UnsupportedConstruct.tooLarge }
            sizes.append(own.stageKeys == nil ? size : 1)
            if let key = own.stageKeys?.first(where: { !plan.isGroupable($0) }) {
                throw UnsupportedConstruct("a group or partition of the type \(plan.type(of: key))")
            }
        }
    }
}
