internal import MarbleJSON

/// Plans the incremental maintenance of a query. It evaluates no expression itself.
package struct ViewPlanner {
    /// An ordinary view that the query reads.
    package typealias View = (name: String, aliases: [String], query: String)

    private let binder: Binder
    private var functions: FunctionCatalog
    private let isUTC: Bool

    /// - Parameters:
    ///   - timeZone: that of the view; nil for UTC.
    ///   - versionMax: the highest `ViewPlan.version` that all nodes can run.
    ///   - run: sees the query's tables.
    package init(
        functions: FunctionCatalog, timeZone: String?, versionMax: Int, run: @escaping TextQuery
    ) {
        (binder, self.functions, isUTC) = (Binder(run: run), functions, timeZone ?? "UTC" == "UTC")
        self.functions.usesVersion2 = versionMax >= 2
        self.functions.usesVersion3 = versionMax >= 3
    }

    /// A planner whose plans are never run, and only yield keys. It accepts some queries that require a full refresh.
    package var forKeys: ViewPlanner {
        var planner = self
        (planner.functions.isIncremental, planner.functions.usesVersion2) = (false, false)
        return planner
    }

    /// - Parameters:
    ///   - sql: a query that DuckDB accepts, with stored names.
    ///   - types: those of its columns.
    ///   - views: each follows the views that it reads.
    ///   - tableName: returns the stored name of a table.
    /// - Throws: `UnsupportedConstruct`.
    package func plan(
        _ sql: String, types: [String], views: [View], tableName: @escaping (String) -> String?
    ) async throws -> ViewPlan {
        if let name = ([sql] + views.map(\.query)).flatMap({
            $0.lowercased().replacing("\"", with: " ").columns
        }).first {
            throw UnsupportedConstruct("the reserved name \(name)")
        }
        let builder: PlanBuilder = PlanBuilder(binder, isUTC: isUTC)
        var planner: QueryPlanner = QueryPlanner(
            builder: builder, functions: functions, tableName: tableName)
        for view in views {
            planner.views[view.name.folded] = try await planner.plan(binder.parse(view.query))
                .aliased(view.aliases)
        }
        let result: Relation = try await planner.plan(binder.parse(sql))
        guard
            result.columns.map(builder.plan.type).elementsEqual(
                types, by: { $0 == $1 || $0 == "\"NULL\"" })
        else {
            throw UnsupportedConstruct(
                "a column whose type depends on its context, and has no explicit cast")
        }
        _ = try builder.select(
            result.columns, as: types.map { builder.newColumn($0 == "\"NULL\"" ? "INTEGER" : $0) },
            from: result.node)
        let plan = try PlanPruner.pruned(builder.plan)
        if functions.isIncremental { try PlanPruner.check(plan) }
        return plan
    }

    /// Whether the result of some queries can change while their tables don't.
    package func isVolatile(_ queries: [String]) async throws -> Bool {
        var isVolatile: Bool = false
        for query in queries {
            do {
                try await binder.parse(query).forEachNode {
                    if functions.isVolatile($0) || $0.function.hasPrefix("query") {
                        isVolatile = true
                    }
                }
            } catch is UnsupportedConstruct { return true }
        }
        return isVolatile
    }

    /// The plan with the option `freeze_after`; nil unless it groups one table by a time bucket, and returns that.
    package func freezing(_ plan: ViewPlan, afterMicroseconds microseconds: Int64) async throws
        -> ViewPlan?
    {
        /// In terms of the source's columns.
        func trace(_ expression: String, of node: Node) -> String? {
            switch plan[node].kind {
            case .source: return expression
            case .project(let input, let definitions, _):
                return Lookup.trace(expression, through: definitions).flatMap {
                    trace($0, of: input)
                }
            case .aggregate, .window:
                return plan[node].stageKeys?.contains(expression) == true
                    && plan[node].session == nil
                    ? trace(expression, of: plan[node].inputs[0]) : nil
            case .union(let inputs):
                let traced: Set<String?> = Set(inputs.map { trace(expression, of: $0) })
                return traced.count == 1 ? traced.first ?? nil : nil
            case .constant, .clock, .join: return nil
            }
        }
        guard case .source(_, let names) = plan[0].kind else { return nil }
        for (position, output) in plan[plan.root].columns.enumerated() where plan.isTime(output) {
            guard let bucket = trace(output, of: plan.root), let column = bucket.columns.first,
                plan.isTime(column), let name = names[column],
                let seconds = try await BucketWidth(binder: binder).seconds(
                    ofBucket: bucket, type: plan.type(of: output))
            else { continue }
            var frozen: ViewPlan = plan
            frozen.freeze = Freeze(
                timeColumn: name, column: column, bucket: bucket, outputPosition: position,
                microseconds: microseconds, bucketSeconds: seconds)
            return frozen
        }
        return nil
    }

    /// The plan with windows that watermarks close.
    ///
    /// - Parameters:
    ///   - timeColumns: by table, the columns that have a watermark.
    ///   - microseconds: how long after its end a window closes.
    /// - Throws: `UnclosableQuery`.
    package func closing(
        _ plan: ViewPlan, by timeColumns: [String: String], afterMicroseconds microseconds: Int64,
        isFinal: Bool
    ) async throws -> WindowedPlan {
        var planner = try await ClosingPlanner(plan, timeColumns: timeColumns, binder: binder)
        return try await planner.closed(afterMicroseconds: microseconds, isFinal: isFinal)
    }
}
