/// Removes the operators and columns that a plan's result doesn't need, and checks what remains.
struct PlanPruner {
    private var plan: ViewPlan
    /// By operator; nil for one that isn't read.
    private var needed: [Set<Column>?]

    private static let stageCountMax: Int = 64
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
        case .constant, .union: break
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
        case .aggregate(let input, let keys, let all):
            kept.formUnion(
                keys + [all[0].column]
                    + all.filter { kept.contains($0.column) }.compactMap(\.extreme))
            let states: [AggregateState] = all.filter { kept.contains($0.column) }
            read = Set(keys + states.flatMap(\.call.columns))
            plan.operators[node].kind = .aggregate(input: input, keys: keys, states: states)
        case .window(let window):
            read = kept.subtracting(window.definitions.map(\.column)).union(
                window.keys + window.definitions.flatMap(\.sql.columns))
            kept = read.union(window.definitions.map(\.column))
        }
        plan.operators[node].columns.removeAll { !kept.contains($0) }
        let inputs: [Node] = plan[node].inputs
        guard inputs.isEmpty || read.isSubset(of: inputs.flatMap { plan[$0].columns }) else {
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
        for (node, var own) in plan.operators.enumerated() {
            places.append(result.operators.count)
            guard needed[node] != nil else { continue }
            switch own.kind {
            case .source, .constant: break
            case .project(let input, let definitions, let filter):
                guard !definitions.isEmpty || filter != nil || own.columns != plan[input].columns
                else {
                    places[node] = places[input]
                    continue
                }
                own.kind = .project(input: places[input], definitions: definitions, filter: filter)
            case .union(let inputs): own.kind = .union(inputs: inputs.map { places[$0] })
            case .aggregate(let input, let keys, let states):
                own.kind = .aggregate(input: places[input], keys: keys, states: states)
            case .join(var join):
                (join.left, join.right) = (places[join.left], places[join.right])
                own.kind = .join(join: join)
            case .window(var window):
                window.input = places[window.input]
                own.kind = .window(window: window)
            }
            result.operators.append(own)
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
            if case .window(let window) = own.kind, window.keys.isEmpty, window.limit == nil {
                throw UnsupportedConstruct("a window function without PARTITION BY")
            }
            // Their equal values have different sort keys.
            for type in (own.stageKeys ?? []).map(plan.type)
            where type != "INTERVAL" && !type.hasPrefix("ENUM")
                && (type.contains("INTERVAL") || type.contains("VARIANT"))
            {
                throw UnsupportedConstruct("a group or partition of the type \(type)")
            }
        }
    }
}
