internal import MarbleJSON

/// Plans window functions, with one operator for those that have the same partitions.
struct WindowPlanner {
    let query: QueryPlanner

    private var builder: PlanBuilder { query.builder }

    /// Returns a column for each resolved call.
    func plan(_ resolved: [Syntax], on node: inout Node, _ expressions: ExpressionPlanner)
        async throws -> [Column]
    {
        let calls: [Syntax] = try await expressions.lift(resolved, on: &node)
        var columns: [Column?] = calls.map { _ in nil }
        if query.functions.usesVersion2 {
            try await planOrdered(calls, as: &columns, on: &node, expressions)
        }
        while let first = columns.firstIndex(of: nil).map({ calls[$0] }) {
            let positions: [Int] = calls.indices.filter {
                columns[$0] == nil && calls[$0]["partitions"] == first["partitions"]
            }
            let keys = try await keys(of: first, on: &node, expressions)
            let texts: [String] = try await builder.binder.text(
                of: positions.map {
                    calls[$0].setting("partitions", .array(keys.map { Syntax(column: $0) }))
                })
            let order: [String] = try await zip(
                builder.binder.text(of: first.list("orders").compactMap { $0["expression"] }),
                first.list("orders")
            ).map { $0 + $1.direction }
            let added: [Column] = try await builder.newColumns(for: texts)
            let window: Window = Window(
                input: node, keys: keys, order: order,
                definitions: zip(added, texts).map { Definition(column: $0, sql: $1) },
                isRanking: positions.count == 1 && FunctionCatalog.rankings.contains(first.function)
                    && first.list("arg_orders").isEmpty)
            node = try builder.add(
                .window(window: window), columns: builder.plan[node].columns + added)
            for (position, column) in zip(positions, added) { columns[position] = column }
        }
        return columns.compactMap(\.self)
    }

    private func keys(of call: Syntax, on node: inout Node, _ expressions: ExpressionPlanner)
        async throws -> [Column]
    {
        try await
            (query.domain
            + expressions.define(
                call.list("partitions").filter { $0.contains("COLUMN_REF") }, on: &node)).distinct
    }

    /// Plans the calls that read only neighboring rows, with one operator for each order.
    private func planOrdered(
        _ calls: [Syntax], as columns: inout [Column?], on node: inout Node,
        _ expressions: ExpressionPlanner
    ) async throws {
        // A partition that one function recomputes anyway needs no second stage.
        var open = calls.indices.filter { own in
            !calls.contains {
                $0["partitions"] == calls[own]["partitions"] && $0.list("orders").isEmpty
            }
        }
        while let first = open.first.map({ calls[$0] }) {
            let positions = open.filter { own in
                ["partitions", "orders"].allSatisfy { calls[own][$0] == first[$0] }
            }
            open.removeAll(where: positions.contains)
            var input = node
            let keys = try await keys(of: first, on: &input, expressions)
            let order = try await expressions.define(
                first.list("orders").compactMap { $0["expression"] }, on: &input)
            guard order.allSatisfy(builder.plan.isPlainlyOrdered) else { continue }
            var planner = FramePlanner(
                builder, input: input, keys: keys,
                order: zip(first.list("orders"), order).map {
                    $0.setting("expression", Syntax(column: $1))
                })
            guard let values = try await planner.add(positions.map { calls[$0] }) else { continue }
            node = try builder.add(
                .window(window: planner.window),
                columns: builder.plan[input].columns + planner.window.definitions.map(\.column))
            for (position, column) in zip(positions, try await builder.define(values, on: &node)) {
                columns[position] = column
            }
        }
    }

    /// Keeps some rows of each partition.
    func keep(
        _ count: Int, after offset: Int, of node: inout Node, by own: [Column], order: [String]
    ) throws {
        let (keys, rank): ([Column], Column) = (
            (query.domain + own).distinct, builder.newColumn("BIGINT")
        )
        var window: Window = Window(
            input: node, keys: keys, order: order, definitions: [], isRanking: true,
            limit: offset + count)
        window.definitions = [Definition(column: rank, sql: window.rowNumber)]
        node = try builder.add(
            .window(window: window), columns: builder.plan[node].columns + [rank])
        if offset > 0 { try builder.filter(&node, by: [Conjunct(sql: "\(rank) > \(offset)")]) }
    }
}
