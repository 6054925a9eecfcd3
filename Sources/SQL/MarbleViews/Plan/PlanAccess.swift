/// How the refreshes of a plan read tables, and thus which indexes they need.
package struct PlanAccess {
    package enum Table: Hashable, Sendable {
        case source(String)
        /// By its position among the stages.
        case stage(Int)
    }

    /// One way in which a table is read. Without columns and a range, it is scanned.
    package struct Read: Hashable, Sendable {
        package var table: Table
        package var columns: [String] = []
        /// The column whose range selects the rows.
        var range: String?
        /// False if the range is a time bucket, or if the table is ordered by these columns.
        package var needsIndex: Bool = true
        /// Whether the rows are also sought by a computed key, which only filters those that are read.
        var lacksKey: Bool = false
        /// Whether the range is that of a function of its column.
        var isDerived: Bool = false

        var isScan: Bool { columns.isEmpty && range == nil }
    }

    private let plan: ViewPlan

    private let deferred: Set<Node>

    package init(_ plan: ViewPlan) { (self.plan, deferred) = (plan, plan.deferredOperators) }

    package var reads: [Read] { plan.operators.indices.flatMap(reads(of:)) }

    /// The positions of the view's columns by which its rows are best found: keys of sources and groups, or else the first few.
    package func identifyingPositions(primaryKeys: [String: [String]]) -> [Int] {
        if case .window(let window) = plan[plan.result.node].kind, window.isStoredInView == true {
            return window.keys.compactMap(plan.result.columns.firstIndex(of:))
        }
        /// Nil if an outer join can make it null.
        func isKey(_ column: Column, of node: Node) -> Bool? {
            switch plan[node].kind {
            case .source(let table, let names):
                return primaryKeys[table]?.contains(names[column] ?? "") == true
            case .constant, .clock: return false
            case .project(let input, let definitions, _):
                let sql: String = definitions.byColumn[column] ?? column
                return sql.isColumn ? isKey(sql, of: input) : false
            case .union(let inputs): return isKey(column, of: inputs[0])
            case .join(let join):
                if plan[join.left].columns.contains(column) { return isKey(column, of: join.left) }
                return join.isOuter ? nil : isKey(column, of: join.right)
            case .aggregate(_, let keys, _):
                return keys.contains(column) || plan[node].session?.start == column
            case .window(let window):
                return plan[window.input].columns.contains(column)
                    ? isKey(column, of: window.input).map { $0 || window.keys.contains(column) }
                    : false
            }
        }
        let kinds: [Bool?] = plan[plan.root].columns.map { isKey($0, of: plan.root) }
        return Array(kinds.indices.filter { kinds[$0] == kinds.contains(true) }.prefix(4))
    }

    /// What the refresh of an operator reads, apart from changes and its own stage.
    func reads(of node: Node) -> [Read] {
        switch plan[node].kind {
        case _ where deferred.contains(node): []
        case .join(let join):
            (changes(join.right) ? reads(by: Lookup(leftOf: join, in: plan)) : [])
                + (changes(join.left) || join.isOuter && join.counts == nil
                    ? reads(by: Lookup(rightOf: join, in: plan)) : [])
        case .aggregate(_, _, let states) where !states.readInput: []
        case .window(let window) where window.reach != nil: []
        // A range of times finds a session's rows, so it needs no index.
        case .aggregate where plan[node].session != nil:
            reads(
                by: Lookup(
                    plan: plan, node: plan[node].inputs[0], keys: [],
                    bounds: plan[node].session.map { Bounds(column: $0.time) }))
        case .aggregate, .window: reads(by: Lookup(inputOf: node, in: plan))
        default: []
        }
    }

    /// Whether an operator's rows can change.
    func changes(_ node: Node) -> Bool {
        switch plan[node].kind {
        case .source, .clock, .aggregate, .window: true
        default: plan[node].inputs.contains(where: changes)
        }
    }

    /// - Parameter followsJoins: whether to include the lookups of the rows that those with the keys are joined with.
    func reads(by given: Lookup, followsJoins: Bool = true) -> [Read] {
        if let (first, second) = given.mapped { return reads(by: first) + reads(by: second) }
        var lookup = given.withNulls(in: [])
        if let column = lookup.bounds?.column ?? lookup.asOf?.right {
            lookup.limits.append(.init(column))
        }
        switch lookup.route {
        case .nothing: return []
        case .inputs(let inputs):
            return inputs.flatMap { reads(by: $0, followsJoins: followsJoins) }
        case .join(let join, var first, let second):
            if followsJoins, let bounds = join.passedBounds {
                first.limits.append(.init(bounds.column))
            }
            return reads(by: first, followsJoins: followsJoins)
                + (followsJoins ? reads(by: second) : [])
        case .filter:
            guard let node = lookup.table, var read = scans(node).first else {
                return scans(lookup.node)
            }
            func name(_ key: Lookup.Key) -> String {
                let column = key.expression.columns[0]
                guard case .source(_, let names) = plan[node].kind else { return column }
                return names[column] ?? column
            }
            func usable(_ keys: [Lookup.Key]) -> [Lookup.Key] {
                keys.compactMap(lookup.stored).filter {
                    $0.expression.isColumn || lookup.isBucket($0)
                }
            }
            let keys = usable(lookup.keys)
            let bucket = keys.first(where: lookup.isBucket)
            read.columns = keys.filter(\.expression.isColumn).map(name).distinct.sorted()
            let range = bucket ?? usable(lookup.limits.map(\.key)).first
            (read.range, read.isDerived) = (range.map(name), range?.expression.isColumn == false)
            read.needsIndex = bucket == nil && !lookup.isOrdered
            read.lacksKey = keys.count < lookup.keys.count
            return [read]
        }
    }

    /// The reads of all rows of an operator. It omits the stages of a fixed size.
    func scans(_ node: Node) -> [Read] {
        switch plan[node].kind {
        case .source(let table, _): return [Read(table: .source(table))]
        case .aggregate(_, [], _) where plan[node].session == nil: return []
        case .window(let window) where window.keys.isEmpty && window.limit != nil: return []
        case .join(let join) where join.passedBounds != nil:
            return reads(by: Lookup(leftOf: join, in: plan))
        default:
            return plan.stages.firstIndex(of: node).map { [Read(table: .stage($0))] }
                ?? plan[node].inputs.flatMap(scans)
        }
    }
}
