internal import MarbleQuery

/// A call of the table function `TUMBLE`, `HOP` or `SESSION`, and the subquery that stands for it.
struct WindowCall {
    enum Kind: String, CaseIterable {
        case tumble = "TUMBLE", hop = "HOP", session = "SESSION"

        /// The names of the intervals, as in Flink.
        fileprivate var intervals: [String] {
            switch self {
            case .tumble: ["SIZE", "OFFSET"]
            case .hop: ["SLIDE", "SIZE", "OFFSET"]
            case .session: ["GAP"]
            }
        }

        var synopsis: String {
            switch self {
            case .tumble: "TUMBLE(table, column, size)"
            case .hop: "HOP(table, column, slide, size)"
            case .session: "SESSION(table PARTITION BY key, column, gap)"
            }
        }
    }

    private let kind: Kind
    private let tokens: SQLTokens
    /// A table's name, or a subquery in its parentheses.
    let source: Range<Int>
    private var partition: [String] = []
    private let time: String
    /// In microseconds, by the names in `Kind.intervals`.
    private var intervals: [String: Int64] = [:]

    /// So many windows can have one row.
    private static let overlapMax: Int64 = 10_000
    /// DuckDB's buckets begin at 2000-01-03, so many microseconds after those of stream processors.
    private static let bucketOrigin: Int64 = 946_857_600_000_000

    /// - Parameter open: the position of the call's parenthesis.
    init(_ kind: Kind, at open: Int, in tokens: SQLTokens) throws(SQLError) {
        (self.kind, self.tokens) = (kind, tokens)
        let malformed = SQLError.syntax(
            "expected \(kind.synopsis); see \(StreamingSyntax.windowsPage)")
        var items = tokens.outermostItems(in: open + 1..<(tokens.closing(open) ?? open + 1))
        let names = ["DATA", "TIMECOL"] + kind.intervals
        if kind == .session,
            tokens.outermost(in: items[0]).contains(where: {
                tokens.areWords($0, ["PARTITION", "BY"])
            }),
            items.count > names.count
        {
            // The columns of the partition need no parentheses.
            items.replaceSubrange(
                0...items.count - names.count,
                with: [items[0].lowerBound..<items[items.count - names.count].upperBound])
        }
        var arguments: [String: Range<Int>] = [:]
        guard items.count <= names.count else { throw malformed }
        for (item, own) in zip(items, names) {
            let isNamed =
                tokens.isSymbol(item.lowerBound + 1, "=")
                && tokens.isSymbol(item.lowerBound + 2, ">")
            let name = isNamed ? tokens.name(item.lowerBound)?.uppercased() ?? "" : own
            guard names.contains(name),
                arguments.updateValue(item.dropFirst(isNamed ? 3 : 0), forKey: name) == nil
            else { throw malformed }
        }
        guard var data = arguments["DATA"], var column = arguments["TIMECOL"] else {
            throw malformed
        }
        if tokens.isWord(data.lowerBound, "TABLE") { data = data.dropFirst() }
        if kind == .session,
            let start = tokens.outermost(in: data).first(where: {
                tokens.areWords($0, ["PARTITION", "BY"])
            })
        {
            var list = start + 2..<data.upperBound
            if tokens.isParenthesized(list) { list = list.dropFirst().dropLast() }
            for item in tokens.outermostItems(in: list) {
                guard item.count == 1, tokens.isIdentifier(item.lowerBound),
                    let name = tokens.name(item.lowerBound)
                else { throw malformed }
                partition.append(name.sqlName)
            }
            data = data.lowerBound..<start
        }
        if tokens.isWord(column.lowerBound, "DESCRIPTOR"),
            tokens.isParenthesized(column.dropFirst())
        {
            column = column.dropFirst(2).dropLast()
        }
        guard
            tokens.isParenthesized(data)
                || !data.isEmpty && tokens.dottedName(at: data.lowerBound)?.end == data.upperBound,
            !column.isEmpty, tokens.isIdentifier(column.lowerBound),
            let (parts, end) = tokens.dottedName(at: column.lowerBound), end == column.upperBound
        else { throw malformed }
        (source, time) = (data, (parts.last ?? "").sqlName)
        for name in kind.intervals {
            guard let range = arguments[name] else {
                if name == "OFFSET" { continue }
                throw malformed
            }
            guard let value = IntervalLiteral.microseconds(range, in: tokens),
                value > 0 || name == "OFFSET"
            else {
                throw SQLError(
                    .invalid,
                    "the \(name.lowercased()) of \(kind.rawValue)() must be a positive interval literal of a fixed length, such as INTERVAL '1' MINUTE; for months, group by date_trunc()"
                )
            }
            intervals[name] = value
        }
        if let slide = intervals["SLIDE"], let size = intervals["SIZE"],
            !size.isMultiple(of: slide) || size / slide > Self.overlapMax
        {
            throw SQLError(
                .invalid,
                "the size of HOP() must be a multiple of its slide, and at most \(Self.overlapMax) times as long; the slide comes first"
            )
        }
    }

    /// The name by which the query refers to the call if it has no alias.
    var name: String? { tokens.isParenthesized(source) ? nil : tokens.name(source.upperBound - 1) }

    /// The text before and after the source.
    ///
    /// - Parameter mayClash: whether the source may have the columns that the call adds. Those then come first, and so keep their names.
    func subquery(mayClash: Bool) -> (before: String, after: String) {
        func select(_ start: String, _ end: String, omitting omitted: [String]) -> String {
            let items = [
                "* EXCLUDE (\(omitted.joined(separator: ", ")))",
                "\(start) AS window_start, \(end) AS window_end",
            ]
            return "SELECT \((mayClash ? items.reversed() : items).joined(separator: ", ")) FROM"
        }
        guard let size = intervals["SIZE"] else {
            let gap = intervals["GAP"] ?? 1
            let (time, keys) = (
                WindowMarks.sessionTime, partition.indices.map { "marble_key_\($0)" }
            )
            let ordered =
                "\(keys.isEmpty ? "" : "PARTITION BY ")\(keys.joined(separator: ", ")) ORDER BY \(time)"
            let own = "OVER (PARTITION BY \((keys + ["marble_number"]).joined(separator: ", ")))"
            let copies = zip([self.time] + partition, [time] + keys).map { "\($0) AS \($1)" }
                .joined(separator: ", ")
            let outer = select(
                "min(\(time)) \(own)", "max(\(time)) \(own) + to_microseconds(\(gap))",
                omitting: [time, "marble_begins", "marble_number"] + keys)
            return (
                """
                (\(outer) (SELECT *, count(CASE WHEN marble_begins THEN 1 END) OVER (\(ordered)) AS marble_number FROM \
                (SELECT *, \(time) > lag(\(time)) OVER (\(ordered)) + to_microseconds(\(gap)) AS marble_begins FROM (SELECT *, \(copies) FROM 
                """, " WHERE isfinite(\(self.time))))) AS \(WindowMarks.sessionAlias)\(gap))"
            )
        }
        let slide = intervals["SLIDE"] ?? size
        let shift = (((intervals["OFFSET"] ?? 0) - Self.bucketOrigin) % slide + slide) % slide
        let bucket =
            "time_bucket(to_microseconds(\(slide)), \(time)\(shift == 0 ? "" : ", to_microseconds(\(shift))"))"
        let outer = select(
            "marble_start", "marble_start + to_microseconds(\(size))", omitting: ["marble_start"])
        guard slide < size else {
            return ("(\(outer) (SELECT *, \(bucket) AS marble_start FROM ", "))")
        }
        // The limit changes no value, but shows the planner of views which rows a window can have.
        let start =
            "marble_last - to_microseconds(least(abs(marble_hop * \(slide)), \(size - slide)))"
        return (
            "(\(outer) (SELECT * EXCLUDE (marble_last, marble_hop), \(start) AS marble_start FROM (SELECT *, \(bucket) AS marble_last FROM ",
            "), range(\(size / slide)) AS marble_hops(marble_hop)))"
        )
    }
}
