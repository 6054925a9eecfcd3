internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleFlight
internal import MarbleSQLSyntax
internal import NIOCore

/// Runs the queries that arrive with their rows (`docs/internals/small-queries.md`).
///
/// It declines a query that fails or has a large result. The node then sends the client's own text as an ordinary statement, which
/// reports errors at their places, and waits for memory.
struct SmallQueryService: Sendable {
    private let parser: SQLParser
    private let resultByteCountMax: Int
    private let plans: KeptQueries = KeptQueries()

    /// Takes the table's place while a query is checked.
    private static let placeholder: String = "marble_rows"

    init(parser: SQLParser, resultByteCountMax: Int) {
        (self.parser, self.resultByteCountMax) = (parser, resultByteCountMax)
    }

    func serve(_ query: SQLSmallQuery, of request: SQLRequest, to writer: FlightWriter<FlightData>)
        async throws
    {
        guard let (schema, batches) = try? await result(of: query, request) else {
            return try Task.checkCancellation()
        }
        var output = ResultWriter(writer)
        try await output.begin(schema)
        try await output.write(batches, isFollowed: true)
        // The protocols that ask for stored types have no use for the summary.
        guard request.isStored != true else { return }
        try await output.finish(index: query.index, tables: [query.table])
    }

    private func result(of query: SQLSmallQuery, _ request: SQLRequest) async throws
        -> KeptQuery.Result?
    {
        let rows = try ArrowRecordBatch(stream: ByteBuffer(bytes: query.rows))
        let key = KeptQuery.Key(
            head: query.head.exact, tail: query.tail.exact, fields: rows.schema.fields,
            timeZone: request.timeZone, isStored: request.isStored == true)
        let now = ContinuousClock.now
        var known = plans.take(key, at: now)
        if known == nil, try await isPermitted(query) {
            known = try await parser.threads.run {
                KeptQueries.Entry(try KeptQuery(key, in: parser.database), at: now)
            }
        }
        guard let entry = known else { return nil }
        return try await parser.threads.run {
            let result = try entry.query.result(
                of: query, over: rows, byteCountMax: resultByteCountMax)
            // Another call may take the plan at once, and a late interrupt then only makes that one decline.
            if entry.query.isReusable { plans.keep(entry) }
            return result
        } interrupt: {
            entry.query.interrupt()
        }
    }

    /// Whether DuckDB's parser confirms that the query reads only its rows, and does no unbounded work.
    private func isPermitted(_ query: SQLSmallQuery) async throws -> Bool {
        guard let tree = try await parser.tree(ofQuery: query.text(reading: Self.placeholder))
        else { return false }
        try SQLAllowList.checkFunctions(in: [tree])
        let syntax = SQLSyntax([tree], parameters: [])
        return tree.tables == [Self.placeholder] && tree.tableFunctions.isEmpty
            && !syntax.catalogUse.listsObjects && !syntax.isUnbounded && !syntax.generatesRows
    }
}
