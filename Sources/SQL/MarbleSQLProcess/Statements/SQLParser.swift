internal import MarbleArrow
internal import MarbleFlight
internal import MarbleSQLSyntax

/// A request's statement, and for a change the one that reads its rows.
typealias CheckedTexts = (statement: SQLText, result: SQLText?)

/// Parses what clients send and checks it against the allow list, before DuckDB binds any of it.
struct SQLParser: Sendable {
    let database: SQLDatabase
    let threads: StatementThreads
    /// The checked trees of recent queries: programs repeat them with other parameters.
    let cache: BoundedCache<ExactText, [SQLSyntaxTree]>

    /// The texts to run for a request, which are tokenized only here, and the tables that it reads.
    ///
    /// - Parameter parameters: the values that conditions may use.
    func check(
        _ request: SQLRequest, parameters: [SQLConstant?]
    ) async throws -> (texts: CheckedTexts, syntax: SQLSyntax) {
        var views: [[SQLSyntaxTree]] = []
        for view in request.names?.views ?? [] {
            views.append(try await requiredTrees(of: view.query))
        }
        try SQLAllowList.checkFunctions(in: views.joined())
        let further = request.change.map { $0.preparations + $0.steps + [$0.result] } ?? []
        let texts = ([request.sql] + further).map { SQLText($0) }
        guard let change = request.change else {
            let reading = try parsing { () throws(SQLError) in
                try ReadingStatement(texts[0], pragmas: SQLAllowList.pragmas)
            }
            guard let query = reading.query else { return ((reading.text, nil), .pragma) }
            guard let trees = try await trees(of: query) else {
                throw UnsupportedStatement.error(reading.text).status
            }
            // Nodes write these requests. The query of a materialized view is first checked as a view.
            if request.isRefresh != true, request.holderQuery == nil {
                try SQLAllowList.checkFunctions(in: trees)
            }
            return ((reading.text, nil), SQLSyntax(trees, views: views, parameters: parameters))
        }
        // DuckDB serializes only queries. Outside the main one, a client's SQL can read only in subqueries, as of RETURNING.
        let unparsed = texts.dropFirst(change.reads == nil ? 0 : 1)
        for text in unparsed { try SQLAllowList.checkFunctions(in: text) }
        let subqueries = unparsed.flatMap(\.subqueries).map(\.description)
        var main: [SQLSyntaxTree] = []
        if let reads = change.reads { main = try await requiredTrees(of: reads) }
        var others: [SQLSyntaxTree] = []
        for query in subqueries { others += try await requiredTrees(of: query) }
        try SQLAllowList.checkFunctions(in: main + others)
        return (
            (texts[0], texts.last),
            SQLSyntax(main, others: others, views: views, parameters: parameters)
        )
    }

    /// The checked tree of a query; nil for any other statement, such as `EXPLAIN`.
    func tree(ofQuery sql: String) async throws -> SQLSyntaxTree? {
        try await trees(of: sql)?.first
    }

    private func requiredTrees(of query: String) async throws -> [SQLSyntaxTree] {
        guard let trees = try await trees(of: query) else {
            throw UnsupportedStatement.error(SQLText(query)).status
        }
        return trees
    }

    /// The tree of a query, followed by those of the strings that it passes to `query()`; nil if it is no query.
    private func trees(of query: String) async throws -> [SQLSyntaxTree]? {
        if let known = cache[query.exact] { return known }
        let parsed = try await threads.run { [database] in
            try SQLSyntaxTree.parse(query, in: database)
        }
        guard let tree = parsed else { return nil }
        try SQLAllowList.check(tree)
        try GroupWidth.check(tree)
        var trees = [tree]
        let callCount = tree.tableFunctions.count { $0 == "query" }
        let nested = callCount == 0 ? [] : tree.stringArguments(of: "query")
        guard nested.count == callCount else {
            throw FlightError.unsupported(
                "query() with a computed argument or in a deeply nested query",
                "write its query as a subquery")
        }
        for text in nested { trees += try await requiredTrees(of: text) }
        cache.insert(trees, of: query)
        return trees
    }
}
