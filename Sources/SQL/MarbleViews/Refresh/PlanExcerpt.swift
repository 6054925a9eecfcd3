/// An operator with everything that it reads, as one query that needs no stored stage. It serves to reproduce an error.
package struct PlanExcerpt: Sendable {
    private let plan: ViewPlan
    /// In the order of the plan, so the excerpt's own operator is the last.
    private let nodes: [Node]

    private init(_ node: Node, of plan: ViewPlan) {
        var reached: Set<Node> = [node]
        for own in (0...node).reversed() where reached.contains(own) {
            reached.formUnion(plan[own].inputs)
        }
        self.plan = plan
        nodes = reached.sorted()
    }

    /// The excerpts that a refresh evaluates before it joins or groups their rows, and then the whole plan.
    package static func all(of plan: ViewPlan) -> [PlanExcerpt] {
        let ends = plan.operators.flatMap { own -> [Node] in
            if case .project = own.kind { [] } else { own.inputs }
        }
        return Set(ends).sorted().map { PlanExcerpt($0, of: plan) }.filter {
            !$0.groupsRows && $0.canFail
        }
            + [PlanExcerpt(plan.root, of: plan)]
    }

    /// The sources that it reads.
    package var tables: [String] {
        nodes.compactMap { node -> String? in
            if case .source(let table, _) = plan[node].kind { table } else { nil }
        }.distinct
    }

    /// Whether it has an aggregate or a window. A part of the rows can then cause an error that all rows don't.
    package var groupsRows: Bool { nodes.contains { plan[$0].stageKeys != nil } }

    private var canFail: Bool {
        nodes.contains { node in
            switch plan[node].kind {
            case .source, .clock, .union: false
            case .project(_, let definitions, let filter):
                filter != nil || !definitions.allSatisfy(\.sql.isColumn)
            case .constant, .join, .aggregate, .window: true
            }
        }
    }

    /// - Parameters:
    ///   - relations: the items of `FROM` that replace some sources.
    ///   - microseconds: the value of `now()`.
    package func query(reading relations: [String: String], at microseconds: Int64) -> String {
        var sql = OperatorSQL(
            plan, view: ("", []), stageTables: plan.stages.map { "marble:stage \($0)" },
            relations: relations)
        sql.clock =
            "(\(OperatorSQL.select(["CAST(\(microseconds) AS BIGINT) AS marble_microseconds"], weight: "1", from: Operator.singleRow)))"
        let stages = nodes.filter { plan[$0].hasStage }.map { node in
            let rows = StageSQL(plan: plan, node: node).computing(
                from: sql.rows(of: plan[node].inputs[0]))
            return "\(sql.table(of: node).quotedName) AS MATERIALIZED (\(rows))"
        }
        return "\(stages.clause("WITH")) \(sql.rows(of: nodes[nodes.count - 1]))"
    }
}
