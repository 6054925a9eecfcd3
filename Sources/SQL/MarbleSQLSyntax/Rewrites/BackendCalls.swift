/// A request to stop the work of a pid.
package enum BackendSignal: String, Sendable, Codable, CaseIterable {
    /// Stops the current statement.
    case cancel
    /// Also ends the session and its transaction.
    case terminate

    package var function: String { "pg_\(rawValue)_backend" }

    package init?(function: String?) {
        guard let signal = Self.allCases.first(where: { $0.function == function }) else {
            return nil
        }
        self = signal
    }
}

/// A query's calls of `pg_cancel_backend`, `pg_terminate_backend` and `pg_backend_pid`.
///
/// DuckDB may evaluate an expression for rows that a later filter or `LIMIT` discards. It therefore only returns the arguments,
/// and the node sends the signals for the rows of the result. A call in any other place stays in the text, and is refused.
package struct BackendCalls: Sendable {
    package enum Aggregate: String, Sendable {
        case count
        case all = "bool_and"
        case any = "bool_or"
    }

    /// An item of the outermost select list that is a call, or an aggregate of one.
    package struct Column: Sendable {
        package let signal: BackendSignal
        package let aggregate: Aggregate?
        package let name: String
        fileprivate let item: Range<Int>
        /// The pid, and possibly a timeout.
        fileprivate let arguments: [Range<Int>]
    }

    private typealias Call = (name: String, arguments: Range<Int>, end: Int)

    private static let ownFunction: String = "pg_backend_pid"
    private static let listEnds: [String] = [
        "FROM", "WHERE", "GROUP", "HAVING", "WINDOW", "QUALIFY", "ORDER", "LIMIT", "OFFSET",
        "FETCH",
    ]

    package let columns: [Column]
    private let tokens: SQLTokens
    /// The calls of `pg_backend_pid`, and whether each is a whole item of the select list.
    private let ownCalls: [(range: Range<Int>, isItem: Bool)]

    /// Nil if the query has none.
    package init?(_ sql: SQLResolvedText) {
        let tokens = sql.tokens
        let names = tokens.tokens.indices.filter { position in
            guard tokens.isSymbol(position + 1, "("),
                let name = tokens.name(position)?.lowercased(),
                name.hasPrefix("pg_")
            else { return false }
            return name == Self.ownFunction || BackendSignal(function: name) != nil
        }
        guard !names.isEmpty, !tokens.isUnbalanced else { return nil }
        let items = Self.resultItems(of: tokens)
        let wholeItems = Set(items)
        self.tokens = tokens
        columns = items.compactMap { Self.column($0, in: tokens) }
        ownCalls = names.compactMap { position in
            let start = tokens.isSymbol(position - 1, ".") ? position - 2 : position
            guard let call = Self.call(at: start, in: tokens), call.name == Self.ownFunction,
                call.arguments.isEmpty
            else { return nil }
            return (start..<call.end, wholeItems.contains(start..<call.end))
        }
    }

    package var usesOwnPID: Bool { !ownCalls.isEmpty }

    /// A query with the same columns and parameters, for descriptions and plans.
    package var describedText: String {
        let suffixes = columns.map {
            "\($0.aggregate == .count ? "" : " = 0") AS \($0.name.sqlName)"
        }
        return text(ownPID: 0, wrapper: "length", suffixes: suffixes)
    }

    /// A query in which each of `columns` has its arguments as text: `pid timeout`, with commas between those of an aggregate.
    ///
    /// - Parameter labels: the names that those columns get.
    package func text(ownPID: Int32, labels: [String]) -> String {
        text(ownPID: ownPID, wrapper: "", suffixes: labels.map { " AS \($0.sqlName)" })
    }

    private func text(ownPID: Int32, wrapper: String, suffixes: [String]) -> String {
        var edits: [SQLTokens.Replacement] = ownCalls.map {
            ($0.range, " CAST(\(ownPID) AS INTEGER)\($0.isItem ? " AS \(Self.ownFunction)" : "") ")
        }
        for (column, suffix) in zip(columns, suffixes) {
            let pid = column.arguments[0]
            let timeout = column.arguments.dropFirst().first
            let opening = " \(wrapper)(\(column.aggregate == nil ? "" : "string_agg")(CAST("
            edits.append((column.item.lowerBound..<pid.lowerBound, opening))
            if let timeout {
                edits.append((pid.upperBound..<timeout.lowerBound, " AS INTEGER) || ' ' || CAST("))
            }
            let closing = timeout == nil ? " AS INTEGER) || ' 0'))" : " AS BIGINT)))"
            let rest = (timeout ?? pid).upperBound..<column.item.upperBound
            edits.append((rest, "\(closing)\(suffix) "))
        }
        return tokens.text(replacing: edits.sorted { $0.range.lowerBound < $1.range.lowerBound })
    }

    /// The items of the select list, unless the result's rows depend on their values.
    private static func resultItems(of tokens: SQLTokens) -> [Range<Int>] {
        guard tokens.isWord(0, "SELECT", "WITH", "FROM", "DESCRIBE"),
            let select = tokens.first(["SELECT"]), !tokens.isWord(select + 1, "DISTINCT"),
            tokens.first(["UNION", "INTERSECT", "EXCEPT"]) == nil
        else { return [] }
        let end = tokens.first(listEnds, from: select) ?? tokens.tokens.count
        return tokens.outermostItems(in: select + 1..<end)
    }

    private static func column(_ item: Range<Int>, in tokens: SQLTokens) -> Column? {
        guard let outer = call(at: item.lowerBound, in: tokens), outer.end <= item.upperBound
        else { return nil }
        let aggregate = Aggregate(rawValue: outer.name)
        guard
            let inner = aggregate == nil ? outer : call(at: outer.arguments.lowerBound, in: tokens),
            aggregate == nil || inner.end == outer.arguments.upperBound,
            let signal = BackendSignal(function: inner.name)
        else { return nil }
        let arguments = tokens.outermostItems(in: inner.arguments)
        let alias = outer.end + (tokens.isWord(outer.end, "AS") ? 1 : 0)
        let hasAlias =
            alias + 1 == item.upperBound && !tokens.isWord(outer.end, "ISNULL", "NOTNULL")
        guard arguments.count <= (signal == .terminate ? 2 : 1),
            !arguments.contains(where: \.isEmpty), hasAlias || outer.end == item.upperBound,
            let name = hasAlias ? tokens.name(alias) : outer.name
        else { return nil }
        return Column(
            signal: signal, aggregate: aggregate, name: name, item: item, arguments: arguments)
    }

    private static func call(at start: Int, in tokens: SQLTokens) -> Call? {
        let isQualified =
            tokens.name(start)?.lowercased() == "pg_catalog" && tokens.isSymbol(start + 1, ".")
        let position = start + (isQualified ? 2 : 0)
        guard let name = tokens.name(position), tokens.isSymbol(position + 1, "("),
            let close = tokens.closing(position + 1)
        else { return nil }
        return (name.lowercased(), position + 2..<close, close + 1)
    }
}

extension SQLResolvedText {
    /// Whether it reads nothing but the lists of running work, which don't depend on the log.
    ///
    /// - Parameter calls: those of this query. Without any, it must name one of the lists.
    package func readsOnlyActivity(with calls: BackendCalls?) -> Bool {
        func isList(_ stored: String) -> Bool {
            stored == SystemTableName.activity || stored == SystemTableName.statements
        }
        let sessions = "\(CatalogVocabulary.prefix)pg_stat_activity"
        let tokens = self.tokens
        guard relations.allSatisfy(isList),
            calls != nil || !relations.isEmpty
                || tokens.tokens.indices.contains(where: {
                    tokens.isSymbol($0 + 1, "(") && tokens.name($0) == sessions
                })
        else { return false }
        let found = TableReferences(tokens, from: 0)
        let tableCount = found.references.count {
            !found.isCommonTable($0.parts, at: $0.range.lowerBound)
        }
        return tableCount == relations.count && found.calls.allSatisfy { $0.function == sessions }
    }
}
