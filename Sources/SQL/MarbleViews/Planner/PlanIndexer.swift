/// Adds the stages that keep the lookups of a pruned plan from reading a key's history or a whole table. No result depends on them.
package struct PlanIndexer {
    private var plan: ViewPlan
    private let sources: [String: SourceTraits]
    /// How many stages can still be added.
    private var room: Int

    private var access: PlanAccess { PlanAccess(plan) }
    private var keys: KeyDerivation {
        KeyDerivation(plan, sourceKeys: sources.compactMapValues(\.key))
    }

    package static func indexed(_ given: ViewPlan, sources: [String: SourceTraits]) -> ViewPlan {
        // A rollup finds its rows by their bucket, and a stage would keep the expired ones.
        guard given.freeze == nil else { return given }
        var indexer = PlanIndexer(
            plan: given, sources: sources, room: PlanPruner.stageCountMax - given.stages.count)
        indexer.plan.operators = []
        var places: [Node] = []
        for own in given.operators {
            let indexed = indexer.indexed(
                own.reading { places[$0] },
                isLog: !given.readsClock && sources.values.allSatisfy(\.isLog))
            indexer.plan.operators.append(indexed)
            places.append(indexer.plan.root)
        }
        return indexer.plan
    }

    private mutating func indexed(_ own: Operator, isLog: Bool) -> Operator {
        let isRare: Bool
        switch own.kind {
        case .join(let join):
            return Operator(kind: .join(join: indexed(join)), columns: own.columns)
        case .aggregate where own.session != nil:
            let keys = (own.stageKeys ?? []).map {
                Lookup.Key(expression: $0, values: $0, matchesNulls: true)
            }
            let bounds = own.session.map { Bounds(column: $0.time, low: $0.start, high: $0.end) }
            let input = arranged(
                for: Lookup(plan: plan, node: own.inputs[0], keys: keys, bounds: bounds),
                isNarrow: true)
            return own.reading { _ in input }
        case .aggregate(_, _, let states) where states.readInput: isRare = !states.areRecomputed
        case .window(let window) where window.reach == nil: isRare = window.limit != nil
        default: return own
        }
        guard !isRare || !isLog else { return own }
        let keys = (own.stageKeys ?? []).map {
            Lookup.Key(expression: $0, values: $0, matchesNulls: true)
        }
        let input = arranged(
            for: Lookup(plan: plan, node: own.inputs[0], keys: keys), isNarrow: false,
            isRare: isRare)
        return own.reading { _ in input }
    }

    private mutating func indexed(_ given: Join) -> Join {
        var join = given
        let (lefts, rights) = (join.keys.map(\.left), join.keys.map(\.right))
        let isRightUnique = keys.isUnique(join.right, by: rights)
        if keys.isUnique(join.left, by: lefts) { join.leftBounds = nil }
        if isRightUnique { join.rightBounds = nil }

        if access.changes(join.right) {
            join.leftKeyMap = keyMap(for: Lookup(leftOf: join, in: plan))
            join.left = arranged(
                for: Lookup(leftOf: join, in: plan),
                isNarrow: join.leftBounds?.isNarrow == true || join.asOf != nil
                    || join.threshold != nil)
        }
        guard join.asOf == nil, join.threshold == nil else { return join }
        if access.changes(join.left) {
            join.rightKeyMap = keyMap(for: Lookup(rightOf: join, in: plan))

            join.right = arranged(
                for: Lookup(rightOf: join, in: plan), isNarrow: join.rightBounds?.isNarrow == true)
        }
        if join.isOuter, !isRightUnique, !rights.isEmpty, room > 0, access.changes(join.right),
            join.keys.allSatisfy({ plan.isExact($0.left, $0.right) && plan.isGroupable($0.right) }),
            join.conditions.flatMap(\.columns).allSatisfy(plan[join.left].columns.contains)
        {
            join.counts = count(join.right, by: rights.distinct)
        }
        return join
    }

    private mutating func count(_ input: Node, by keys: [Column]) -> Node {
        let count =
            (0...).lazy.map { "\(String.columnPrefix)\($0)" }.first { plan.types[$0] == nil } ?? ""
        plan.types[count] = "BIGINT"
        return add(
            .aggregate(
                input: input, keys: keys,
                states: [AggregateState(column: count, call: "count(*)", merge: .exactSum)]),
            columns: keys + [count])
    }

    /// Nil unless the only key is computed from an integer of a table, which the operator also returns. Such values tend to repeat, so
    /// their map is much smaller than an arrangement.
    private mutating func keyMap(for lookup: Lookup) -> Node? {
        guard room > 0, lookup.keys.count == 1, lookup.bounds == nil, lookup.table != nil,
            plan.isInteger(lookup.keys[0].expression),
            let key = lookup.stored(lookup.keys[0])?.expression, !key.isColumn,
            let column = plan[lookup.node].columns.first(where: {
                lookup.stored(.init(expression: $0, values: $0, matchesNulls: true))?.expression
                    == key.columns[0]
            }),
            plan.isInteger(column)
        else { return nil }
        return count(lookup.node, by: [lookup.keys[0].expression, column])
    }

    /// The operator of a lookup, or an arrangement of it if its tables can't find the rows.
    ///
    /// - Parameters:
    ///   - isNarrow: whether the bounds select few of a key's rows.
    ///   - isRare: whether only some removals need the lookup.
    private mutating func arranged(for lookup: Lookup, isNarrow: Bool, isRare: Bool = false) -> Node
    {
        let (columns, reads) = (
            lookup.keys.map(\.expression), access.reads(by: lookup, followsJoins: false)
        )
        guard room > 0, columns.allSatisfy(plan.isGroupable) else { return lookup.node }
        var order: [String] = []
        if isNarrow, let bounds = lookup.bounds,
            lookup.keys.allSatisfy({ plan.isExact($0.expression, $0.values) })
        {
            guard reads.contains(where: { !isClustered($0, isTime: plan.isTime(bounds.column)) })
            else { return lookup.node }
            order = [bounds.column]
        } else if columns.allSatisfy(plan.isNested)
            || !reads.contains(where: needsKeys) && (isRare || !readsBatchesOfStage(lookup))
        {
            return lookup.node
        }
        return add(
            .window(window: .arrangement(of: lookup.node, keys: columns, order: order)),
            columns: plan[lookup.node].columns)
    }

    /// Whether a read's range is stored in few batches. Times are assumed to grow with the writes.
    private func isClustered(_ read: PlanAccess.Read, isTime: Bool) -> Bool {
        guard let range = read.range else { return false }
        switch read.table {
        case .source(let name): return sources[name]?.firstKeyColumn.map { $0 == range } ?? isTime
        case .stage(let number):
            let lookup = Lookup(
                plan: plan, node: plan.stages[number], keys: [], bounds: Bounds(column: range))
            return lookup.isOrdered && read.columns.isEmpty && !read.isDerived
        }
    }

    /// Whether a lookup by keys reads a range of a stage, as behind a dynamic filter. It would examine whole batches of that.
    private func readsBatchesOfStage(_ lookup: Lookup) -> Bool {
        guard lookup.bounds == nil, let read = access.reads(by: lookup).first,
            case .stage = read.table
        else { return false }
        return read.range != nil
    }

    private func needsKeys(_ read: PlanAccess.Read) -> Bool {
        if case .source(let name) = read.table,
            sources[name]?.key?.allSatisfy(read.columns.contains) == true
        {
            return false
        }
        // A time among the indexed columns of a stage keeps the lookup from reading a history.
        return read.needsIndex
            && (read.columns.isEmpty || read.lacksKey && !read.columns.contains(where: plan.isTime))
    }

    private mutating func add(_ kind: Operator.Kind, columns: [Column]) -> Node {
        plan.operators.append(Operator(kind: kind, columns: columns))
        room -= 1
        return plan.root
    }
}
