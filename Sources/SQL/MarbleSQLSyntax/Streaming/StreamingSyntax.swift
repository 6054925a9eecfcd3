/// Refuses the constructs of other streaming databases, and names their replacements. DuckDB accepts none of them.
enum StreamingSyntax {
    static let windowsPage: String = "docs/usage/windows.md"
    static let watermarksPage: String = "docs/usage/watermarks.md"
    private static let timePage: String = "docs/usage/views-over-time.md"

    private static let windowBounds: String =
        "select window_start and window_end FROM TUMBLE(table, column, size), HOP(…) or SESSION(…); see \(windowsPage)"
    private static let finalResults: String =
        "end the query of CREATE MATERIALIZED VIEW with EMIT ON WINDOW CLOSE, and give its table a watermark; see \(watermarksPage)"

    /// By the name of a function, in capitals.
    private static let functions: [String: String] = [
        "MZ_NOW": "use now(); see \(timePage)",
        "PROCTIME": "store the time of arrival in a column with DEFAULT now(); see \(timePage)",
        "LATEST_BY_OFFSET": "write last(value ORDER BY time)",
        "EARLIEST_BY_OFFSET": "write first(value ORDER BY time)",
        "COLLECT_LIST": "use array_agg(value)",
        "COLLECT_SET": "use array_agg(DISTINCT value)",
        "CREATE_HYPERTABLE":
            "omit it, because every table can store a time series; see docs/usage/retention.md",
        "ADD_RETENTION_POLICY":
            "use ALTER TABLE … SET (retention = '30 days', retention_column = '…'); see docs/usage/retention.md",
        "ADD_CONTINUOUS_AGGREGATE_POLICY":
            "omit it, because a materialized view refreshes itself; see docs/usage/materialized-views.md",
        "TIME_BUCKET_GAPFILL":
            "join time_bucket() with generate_series() when you read the result; see \(timePage)",
    ].merging(
        ["TUMBLE", "HOP", "SESSION"].flatMap { name in
            ["START", "END", "ROWTIME"].map { ("\(name)_\($0)", windowBounds) }
        }
    ) { $1 }

    private static let clauses: [(words: [String], remedy: String)] = [
        (
            ["FOR", "SYSTEM_TIME", "AS", "OF"],
            "use ASOF JOIN for a version at the event's time, and an ordinary join for the current one; see \(timePage)"
        ),
        (
            ["SAMPLE", "BY"],
            "group by time_bucket(INTERVAL '1 minute', column), or use TUMBLE(); see \(windowsPage)"
        ),
        (["EMIT", "ON", "WINDOW", "CLOSE"], finalResults),
        (["EMIT", "AFTER", "WATERMARK"], finalResults),
        (["WINDOW", "TUMBLING"], windowBounds), (["WINDOW", "HOPPING"], windowBounds),
    ]

    private static let streams: String =
        "use CREATE TABLE with CREATE SOURCE for a topic, and CREATE MATERIALIZED VIEW for a query; see docs/usage/connectors.md"

    /// These words begin a statement.
    private static let statements: [(words: [String], remedy: String)] = [
        (["CREATE", "STREAM"], streams), (["CREATE", "OR", "REPLACE", "STREAM"], streams),
        (["SHOW", "MATERIALIZED", "VIEWS"], "use SELECT * FROM marble.materialized_views"),
    ]

    static func check(_ tokens: SQLTokens) throws(SQLError) {
        for (words, remedy) in statements where tokens.areWords(0, words) {
            throw .unsupported(words.joined(separator: " "), remedy)
        }
        let end = tokens.tokens.count
        let isMaterialized =
            tokens.isWord(0, "CREATE")
            && (1...3).contains { tokens.areWords($0, ["MATERIALIZED", "VIEW"]) }
        for position in tokens.tokens.indices where tokens.isIdentifier(position) {
            if tokens.isSymbol(position + 1, "(") { try checkCall(at: position, in: tokens) }
            guard tokens.isWord(position, "FOR", "SAMPLE", "EMIT", "WINDOW"),
                !tokens.isLabel(position)
            else { continue }
            for (words, remedy) in clauses where tokens.areWords(position, words) {
                // A window or a column may have such a name.
                guard !tokens.isWord(position + words.count, "AS"),
                    !(isMaterialized && words.last == "CLOSE" && tokens.tokens[position].depth == 0)
                else { continue }
                throw .unsupported(words.joined(separator: " "), remedy)
            }
            // In `FROM emit changes`, these words are a table and its alias.
            if position == end - 2, tokens.isWord(position, "EMIT"),
                tokens.isWord(end - 1, "CHANGES", "FINAL"),
                !tokens.isWord(position - 1, "FROM", "JOIN", "SELECT"),
                !tokens.isSymbol(position - 1, ",")
            {
                throw tokens.isWord(end - 1, "FINAL")
                    ? .unsupported("EMIT FINAL", finalResults)
                    : .unsupported(
                        "EMIT CHANGES",
                        "omit it, and follow a materialized view with SUBSCRIBE; see docs/usage/subscribe.md"
                    )
            }
        }
    }

    private static func checkCall(at position: Int, in tokens: SQLTokens) throws(SQLError) {
        // Elsewhere, a name before parentheses may be that of a table, or an alias with its columns.
        guard let name = tokens.word(position), let close = tokens.closing(position + 1),
            !tokens.isWord(close + 1, "AS")
                || !tokens.isSymbol(close + 2, "(")
                    && !tokens.isWord(close + 2, "NOT", "MATERIALIZED"),
            !tokens.isIdentifier(position - 1) && !tokens.isSymbol(position - 1, ")")
                && !tokens.isSymbol(position - 1, ".")
                || tokens.isWord(
                    position - 1, "SELECT", "WHERE", "AND", "OR", "BY", "FROM", "THEN", "ELSE",
                    "DISTINCT")
        else { return }
        if let remedy = functions[name] { throw .unsupported("\(name.lowercased())()", remedy) }
        guard ["FIRST", "LAST", "TUMBLE", "HOP", "SESSION"].contains(name),
            case let arguments = tokens.outermostItems(in: position + 2..<close),
            arguments.count > 1,
            !tokens.outermost(in: position + 2..<close).contains(where: {
                tokens.isWord($0, "ORDER")
            })
        else { return }
        if name == "FIRST" || name == "LAST" {
            throw .unsupported(
                "\(name.lowercased())(value, time)",
                "write \(name.lowercased())(value ORDER BY time)")
        }
        guard tokens.isWord(arguments[1].lowerBound, "INTERVAL"),
            let kind = WindowCall.Kind(rawValue: name)
        else { return }
        throw .unsupported(
            "\(name)() in GROUP BY",
            "select FROM \(kind.synopsis), and group by window_start and window_end; see \(windowsPage)"
        )
    }
}
