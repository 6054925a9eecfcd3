/// How the refreshes of a plan read tables: the indexes that they need, and a description for `EXPLAIN`.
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
        /// The time column whose range selects the rows, so that no index is needed.
        package var range: String?
    }

    private let plan: ViewPlan

    package init(_ plan: ViewPlan) { self.plan = plan }

    package var reads: [Read] { plan.operators.indices.flatMap(reads(of:)) }

    /// The kinds of operators that store or look up rows.
    package var strategy: String {
        let names: [String] = plan.operators.compactMap { method(of: $0)?.name }.distinct
        return names.isEmpty ? "projection" : names.list
    }

    /// A paragraph for each source, join and stage.
    package var description: String {
        var lines: [String] = plan.sources.sorted { $0.key < $1.key }.map {
            "Source \($0.quotedName): reads the changes of "
                + ($1.isEmpty ? "its row count" : $1.map(\.quotedName).list)
        }
        for node in plan.operators.indices {
            guard let (name, text) = method(of: plan[node]) else { continue }
            lines.append(
                (plan.stages.firstIndex(of: node).map { "Stage \($0 + 1)" } ?? "Step")
                    + ", \(name): \(text)")
            lines +=
                reads(of: node).map { read in
                    let table: String =
                        switch read.table {
                        case .source(let name): name.quotedName
                        case .stage(let number): "stage \(number + 1)"
                        }
                    if let range = read.range {
                        return "  Reads \(table) by ranges of \(range.quotedName)"
                    }
                    guard !read.columns.isEmpty else { return "  Scans all of \(table)" }
                    return "  Looks up \(table) by "
                        + (read.columns[0].isColumn
                            ? "an index" : read.columns.map(\.quotedName).list)
                }.distinct
        }
        return (lines + ["Result: filters and projects the changed rows"]).joined(separator: "\n")
    }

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
            case .constant: return false
            case .project(let input, let definitions, _):
                let sql: String = definitions.byColumn[column] ?? column
                return sql.isColumn ? isKey(sql, of: input) : false
            case .union(let inputs): return isKey(column, of: inputs[0])
            case .join(let join):
                if plan[join.left].columns.contains(column) { return isKey(column, of: join.left) }
                return join.isOuter ? nil : isKey(column, of: join.right)
            case .aggregate(_, let keys, _): return keys.contains(column)
            case .window(let window):
                return plan[window.input].columns.contains(column)
                    ? isKey(column, of: window.input).map { $0 || window.keys.contains(column) }
                    : false
            }
        }
        let kinds: [Bool?] = plan[plan.root].columns.map { isKey($0, of: plan.root) }
        return Array(kinds.indices.filter { kinds[$0] == kinds.contains(true) }.prefix(4))
    }

    private func method(of own: Operator) -> (name: String, text: String)? {
        switch own.kind {
        case .join(let join):
            return (
                join.isOuter ? "outer join" : "join",
                "joins the changes of each side with the matching rows of the other"
            )
        case .aggregate(_, _, let states):
            if states.contains(where: { $0.merge == nil }) {
                return ("group recomputation", "recomputes each group that changes")
            }
            let causes: [String] = states.filter { $0.merge != .exactSum }.map {
                $0.merge == .floatSum ? "a term of a floating-point sum" : "its minimum or maximum"
            }.distinct
            return (
                "aggregate",
                "merges the changes into the stored groups"
                    + (causes.isEmpty
                        ? ""
                        : ", and recomputes a group that loses " + causes.joined(separator: " or "))
            )
        case .window(let window):
            return window.limit.map {
                (
                    "top-n",
                    "ranks new rows with the stored top \($0), and recomputes a partition that loses one of those"
                )
            }
                ?? ("window", "recomputes each partition that changes")
        default: return nil
        }
    }

    private func reads(of node: Node) -> [Read] {
        switch plan[node].kind {
        case .join(let join):
            (scans(join.right).isEmpty ? [] : reads(by: Lookup(leftOf: join, in: plan)))
                + (scans(join.left).isEmpty && !join.isOuter
                    ? [] : reads(by: Lookup(rightOf: join, in: plan)))
        case .aggregate(_, _, let states) where states.allSatisfy { $0.merge == .exactSum }: []
        case .aggregate, .window: reads(by: Lookup(inputOf: node, in: plan))
        default: []
        }
    }

    private func reads(by lookup: Lookup) -> [Read] {
        switch lookup.withNulls(in: []).route {
        case .nothing: return []
        case .inputs(let inputs): return inputs.flatMap(reads(by:))
        case .join(_, let first, let second): return reads(by: first) + reads(by: second)
        case .filter:
            guard let node = lookup.table, var read = scans(node).first else {
                return scans(lookup.node)
            }
            func name(_ key: Lookup.Key) -> String {
                let column: Column = key.expression.columns[0]
                guard case .source(_, let names) = plan[node].kind else { return column }
                return names[column] ?? column
            }
            let keys: [Lookup.Key] = lookup.keys.compactMap(lookup.stored)
            read.columns = keys.filter(\.expression.isColumn).map(name).distinct.sorted()
            read.range = keys.first(where: lookup.isBucket).map(name)
            return [read]
        }
    }

    private func scans(_ node: Node) -> [Read] {
        if case .source(let table, _) = plan[node].kind { return [Read(table: .source(table))] }
        return plan.stages.firstIndex(of: node).map { [Read(table: .stage($0))] }
            ?? plan[node].inputs.flatMap(scans)
    }
}
