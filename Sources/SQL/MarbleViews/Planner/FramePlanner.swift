internal import MarbleJSON

/// Plans the functions of an ordered window, and derives their `Reach` from their frames.
struct FramePlanner {
    private(set) var window: Window
    private let builder: PlanBuilder
    /// The terms of `ORDER BY`, which are columns.
    private let order: [Syntax]
    private var reach: Reach = Reach()

    private static let dispersions: Set<String> = [
        "stddev", "stddev_pop", "stddev_samp", "var_pop", "var_samp", "variance",
    ]

    init(_ builder: PlanBuilder, input: Node, keys: [Column], order: [Syntax]) {
        (self.builder, self.order) = (builder, order)
        window = Window(
            input: input, keys: keys,
            order: order.map { ($0["expression"]?.name ?? "") + $0.direction }, definitions: [],
            isRanking: false)
    }

    /// Returns an expression for each call; nil if one of them can need its whole partition.
    mutating func add(_ calls: [Syntax]) async throws -> [String]? {
        var values: [String] = []
        for call in calls {
            guard call.list("arg_orders").isEmpty || call.type == "WINDOW_AGGREGATE",
                let value = try await add(call)
            else { return nil }
            values.append(value)
        }
        window.reach = reach
        window.isRanking = calls.count == 1 && FunctionCatalog.rankings.contains(calls[0].function)
        return values
    }

    private mutating func add(_ call: Syntax) async throws -> String? {
        switch call.function {
        case "lag", "lead":
            let offset = call.child("offset_expr") ?? call.arguments.dropFirst().first
            guard !call.flag("ignore_nulls"), let count = offset.map(\.integer) ?? 1, count > .min,
                call.list("arguments").allSatisfy({ $0.text("name").isEmpty })
            else { return nil }
            include(abs(count), isPreceding: (call.function == "lag") == (count >= 0))
            return try await define(texts(of: call, countsRows: true, isRunning: false))
        case "row_number", "rank", "dense_rank":
            return try await run(
                texts(of: call, countsRows: call.function == "row_number", isRunning: true)
            ) {
                "\($0) + coalesce(\($1)\(call.function == "rank" ? " + " + Reach.carried("marble_row") : ""), 0)"
            }
        default: break
        }
        guard
            ["WINDOW_AGGREGATE", "WINDOW_FIRST_VALUE", "WINDOW_LAST_VALUE", "WINDOW_NTH_VALUE"]
                .contains(call.type)
        else { return nil }
        let countsRows = ["start", "end"].contains { call.text($0).hasSuffix("_ROWS") }
        // The term that breaks ties would change which rows a frame excludes as peers.
        guard !countsRows || !["GROUP", "TIES"].contains(call.text("exclude_clause")) else {
            return nil
        }
        guard call.text("start") != "UNBOUNDED_PRECEDING" else {
            return try await addRunning(call, countsRows: countsRows)
        }
        for side in ["start", "end"] where !call.text(side).hasPrefix("CURRENT_ROW") {
            guard call.text(side).hasPrefix("EXPR"), let offset = call.child(side + "_expr") else {
                return nil
            }
            let isPreceding = call.text(side).contains("PRECEDING")
            if call.text(side).hasSuffix("_RANGE") {
                guard try await include(offset, isPreceding: isPreceding) else { return nil }
            } else {
                guard let count = offset.integer, count >= 0 else { return nil }
                include(count, isPreceding: isPreceding)
            }
        }
        return try await define(texts(of: call, countsRows: countsRows, isRunning: false))
    }

    // MARK: Moving frames

    private mutating func include(_ count: Int, isPreceding: Bool) {
        if isPreceding {
            (reach.reads.before, reach.affects.after) = (
                max(reach.reads.before, count), max(reach.affects.after, count)
            )
        } else {
            (reach.reads.after, reach.affects.before) = (
                max(reach.reads.after, count), max(reach.affects.before, count)
            )
        }
    }

    /// Returns false unless the offset of a `RANGE` is a suitable constant.
    private mutating func include(_ expression: Syntax, isPreceding: Bool) async throws -> Bool {
        guard let term = OrderTerm(parsing: window.order[0]),
            let offset = try await Offset(expression, for: term.sql, by: builder)
        else { return false }
        let start = offset.bound(term.sql, adding: term.isDescending, isUpper: term.isDescending)
        let end = offset.bound(term.sql, adding: !term.isDescending, isUpper: !term.isDescending)
        if isPreceding {
            (reach.reads.starts, reach.affects.ends) = (
                (reach.reads.starts + [start]).distinct, (reach.affects.ends + [end]).distinct
            )
        } else {
            (reach.reads.ends, reach.affects.starts) = (
                (reach.reads.ends + [end]).distinct, (reach.affects.starts + [start]).distinct
            )
        }
        return true
    }

    // MARK: Running frames

    private mutating func addRunning(_ call: Syntax, countsRows: Bool) async throws -> String? {
        guard call.text("end").hasPrefix("CURRENT_ROW"), call.text("exclude_clause") == "NO_OTHER",
            !call.flag("distinct"),
            call.list("arg_orders").isEmpty, call.arguments.count <= 1
        else { return nil }
        let texts = try await texts(of: call, countsRows: countsRows, isRunning: true)
        let result = try await builder.newColumns(for: [texts.plain])[0]
        let isDouble = builder.plan.type(of: result) == "DOUBLE"
        switch call.function {
        case "count", "count_if", "countif", "sum":
            return try await total(call.function, like: texts)
        case "min", "bool_and", "max", "bool_or":
            guard builder.plan.isPlainlyOrdered(result) else { return nil }
            return try await run(texts) {
                "\(["min", "bool_and"].contains(call.function) ? "least" : "greatest")(\($1), \($0))"
            }
        case "first", "first_value":
            return try await run(texts) {
                "CASE WHEN \(call.flag("ignore_nulls") ? $1 : Reach.carried("marble_row")) IS NULL THEN \($0) ELSE \($1) END"
            }
        case "last", "last_value":
            return try await run(texts) {
                call.flag("ignore_nulls") ? "coalesce(\($0), \($1))" : $0
            }
        case "avg" where isDouble, "mean" where isDouble:
            return try await
                "CAST(\(total("sum", like: texts)) AS DOUBLE) / \(total("count", like: texts))"
        case _ where Self.dispersions.contains(call.function):
            return try await dispersion(call.function, like: texts)
        default: return nil
        }
    }

    /// Merges variances as in Chan, Golub and LeVeque, "Updating Formulae and a Pairwise Algorithm for Computing Sample Variances", 1979.
    private mutating func dispersion(_ function: String, like texts: Texts) async throws -> String {
        let count = try await total("count", like: texts)
        let share = "(\(count) / (\(count) + \(Reach.carried(count))))"
        let mean = try await run(texts.calling("avg")) {
            "coalesce(\($1) + (\($0) - \($1)) * \(share), \($1), \($0))"
        }
        var variance = try await run(texts.calling("var_pop")) {
            "coalesce(\($0) * \(share) + (\($1) + pow(\(mean) - \(Reach.carried(mean)), 2) * \(share)) * (1 - \(share)), \($1), \($0))"
        }
        if !function.hasSuffix("_pop") {
            variance = "CASE WHEN \(count) > 1 THEN \(variance) * \(count) / (\(count) - 1) END"
        }
        return function.hasPrefix("stddev") ? "sqrt(\(variance))" : variance
    }

    private mutating func total(_ function: String, like texts: Texts) async throws -> Column {
        try await run(texts.calling(function)) { "coalesce(\($1) + \($0), \($1), \($0))" }
    }

    /// - Parameter carry: combines the result for the recomputed rows with the stored result before them.
    private mutating func run(_ texts: Texts, carry: (_ own: String, _ carried: String) -> String)
        async throws -> Column
    {
        let column = try await define(texts)
        reach.carries[column] = carry(column, Reach.carried(column))
        reach.reads.before = max(reach.reads.before, 1)
        return column
    }

    // MARK: Definitions

    /// A call as the query has it, and as the stage evaluates it.
    private struct Texts {
        let plain: String
        let staged: String

        func calling(_ function: String) -> Texts {
            Texts(
                plain: function + plain.drop { $0 != "(" },
                staged: function + staged.drop { $0 != "(" })
        }
    }

    private func texts(of call: Syntax, countsRows: Bool, isRunning: Bool) async throws -> Texts {
        let keys = window.keys + (isRunning ? [Reach.contextColumn] : [])
        let tie = order[0].setting("expression", Syntax(column: Reach.tieColumn)).setting(
            "type", .string("ORDER_DEFAULT")
        ).setting("null_order", .string("ORDER_DEFAULT"))
        let staged = call.setting("partitions", .array(keys.map { Syntax(column: $0) })).setting(
            "orders", .array(order + (countsRows ? [tie] : [])))
        let texts = try await builder.binder.text(of: [call, staged])
        return Texts(plain: texts[0], staged: texts[1])
    }

    private mutating func define(_ texts: Texts) async throws -> Column {
        if let known = window.definitions.first(where: {
            $0.sql.utf8.elementsEqual(texts.staged.utf8)
        }) {
            return known.column
        }
        let column = try await builder.newColumns(for: [texts.plain])[0]
        window.definitions.append(Definition(column: column, sql: texts.staged))
        return column
    }
}
