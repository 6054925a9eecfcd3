/// A literal or a numbered parameter, with the cast that directly applies to it.
package struct ValueSite {
    package enum Value: Equatable {
        case string(String), number(String), parameter(Int)
        /// The strings and numbers of an `ARRAY[…]` that has no other items but nulls. Only its cast can be edited.
        case list([String])
    }

    package struct Cast {
        /// In lowercase, without modifiers and brackets. It has any schema other than `pg_catalog`.
        package var name: String
        /// The parts of the name as it is written.
        package var parts: [String]
        package var hasModifier: Bool = false
        package var dimensionCount: Int = 0
        var nameTokens: Range<Int>
        /// The cast together with its value.
        var tokens: Range<Int>
    }

    package let value: Value
    let tokens: Range<Int>
    package var cast: Cast?
    /// Nil for a literal.
    package var use: ParameterSite?
    /// The column of the result that is nothing but this parameter and its cast.
    package var column: Int?

    package var isParameter: Bool { if case .parameter = value { true } else { false } }
}

/// Finds the values in a statement, so that those in PostgreSQL's spellings can be replaced.
package struct ValueSites {
    package enum Edit {
        case value(String), typeName(String)
        /// Replaces the value together with its cast.
        case cast(String)
    }

    private var text: SQLTokens
    /// The result for a statement without sites, whose tokens are then released.
    private var unedited: String?
    package let notices: DialectNotices
    private let remainder: SQLTranslation.Remainder
    /// The selected sites.
    package private(set) var all: [ValueSite] = []

    /// - Parameter selects: is called for each parameter, string, and value with a cast, and returns whether to keep its site.
    ///   A site takes far more memory than its text.
    package init(_ translation: SQLTranslation, selects: (ValueSite) throws -> Bool) rethrows {
        try self.init(
            translation.tokens, translation.notices, translation.remainder, selects: selects)
    }

    private init(
        _ tokens: SQLTokens, _ notices: DialectNotices, _ remainder: SQLTranslation.Remainder,
        selects: (ValueSite) throws -> Bool
    ) rethrows {
        (text, self.notices, self.remainder) = (tokens, notices, remainder)
        guard !text.isUnbalanced else { return }
        var position = 0
        while position < text.tokens.count {
            if let (value, range) = value(at: position) {
                let site = ValueSite(value: value, tokens: range, cast: cast(of: range))
                if site.cast != nil || text.isText(position), try selects(site) { all.append(site) }
                position = range.upperBound
            } else {
                if let list = list(at: position), try selects(list) { all.append(list) }
                position += 1
            }
        }
        if all.isEmpty {
            unedited = statement { _ in nil }
            text = SQLTokens(text, text.tokens.indices.prefix(1))
        }
        guard all.contains(where: \.isParameter) else {
            return
        }
        let uses = Dictionary(
            uniqueKeysWithValues: ParameterSites(SQLText(text)).all.map { ($0.tokens, $0) })
        let items = selectItems
        for (index, site) in all.enumerated() {
            (all[index].use, all[index].column) = (
                uses[site.tokens], items[site.cast?.tokens ?? site.tokens]
            )
        }
    }

    /// The position of each item of a plain select list, up to the first that may expand to several columns.
    private var selectItems: [Range<Int>: Int] {
        guard text.isWord(0, "SELECT"), text.first(["UNION", "EXCEPT", "INTERSECT"]) == nil else {
            return [:]
        }
        let end = text.first(["FROM", "WHERE", "LIMIT"]) ?? text.tokens.count
        let items = text.items(1..<end).prefix { item in
            !item.contains { text.isSymbol($0, "*") || text.isWord($0, "COLUMNS", "UNNEST") }
        }
        let expressions = items.map { text.isWord($0.upperBound - 2, "AS") ? $0.dropLast(2) : $0 }
        return Dictionary(zip(expressions, 0...)) { first, _ in first }
    }

    package var isUpdate: Bool { text.isWord(0, "UPDATE") }

    /// The statement for DuckDB, with edits of its sites, given by their indices.
    package func statement(editing edit: (Int) -> Edit?) -> String {
        unedited ?? remainder.applied(to: edited(by: edit))
    }

    /// The sites of the parameters after some edits, with the client's names of types.
    package func editing(_ edits: [Int: Edit]) -> ValueSites {
        edits.isEmpty
            ? self
            : ValueSites(SQLTokens(edited { edits[$0] }), notices, remainder) { $0.isParameter }
    }

    /// A statement that has parameters in place of the constructs in which some literals stand alone; see `LiteralSurroundings`.
    /// The client's parameters become nulls.
    ///
    /// - Returns: the statement, and for each of its parameters the indices of its sites; nil if no literal stands alone.
    package func statement(surrounding literals: [Int], editing edits: [Int: Edit]) -> (
        sql: String, groups: [[Int]]
    )? {
        let surroundings = LiteralSurroundings(
            text, literals: Set(literals.map { all[$0].tokens.lowerBound }))
        var (replacements, groups) = ([SQLTokens.Replacement](), [[Int]]())
        var numbers: [Range<Int>: Int] = [:]
        for index in literals {
            guard let standIn = surroundings.standIn(for: all[index].tokens.lowerBound) else {
                continue
            }
            if let number = numbers[standIn.range] {
                groups[number - 1].append(index)
                continue
            }
            groups.append([index])
            numbers[standIn.range] = groups.count
            replacements.append(
                (standIn.range, "\(standIn.before)$\(groups.count)\(standIn.after)"))
            if let omitted = standIn.omitted { replacements.append((omitted, "")) }
        }
        guard !groups.isEmpty else { return nil }
        let sql = edited(replacing: replacements) {
            all[$0].isParameter ? .value("NULL") : edits[$0]
        }
        return (remainder.applied(to: sql), groups)
    }

    private func edited(replacing others: [SQLTokens.Replacement] = [], by edit: (Int) -> Edit?)
        -> String
    {
        var replacements = others
        for (index, site) in all.enumerated() {
            switch (edit(index), site.cast) {
            case (.value(let new)?, _): replacements.append((site.tokens, new))
            case (.typeName(let new)?, let cast?): replacements.append((cast.nameTokens, new))
            case (.cast(let new)?, let cast?): replacements.append((cast.tokens, new))
            default: break
            }
        }
        // Of two edits that overlap, the outer one applies.
        var end = 0
        let separate = replacements.sorted { $0.range.lowerBound < $1.range.lowerBound }.filter {
            guard $0.range.lowerBound >= end else { return false }
            end = $0.range.upperBound
            return true
        }
        return text.text(replacing: separate.map { ($0.range, text.spaced($0.text, at: $0.range)) })
    }

    /// A site's text with the operator and the operand beside it, which equal expressions share.
    package func operation(of site: ValueSite) -> String {
        let (start, end) = (site.tokens.lowerBound, site.tokens.upperBound)
        func isOperator(_ position: Int) -> Bool {
            "=<>!@&|~+-".contains { text.isSymbol(position, $0) }
        }
        var range = max(start - 2, 0)..<end
        if isOperator(start - 1) {
            while range.lowerBound > 0, isOperator(range.lowerBound) {
                range = range.lowerBound - 1..<end
            }
        } else if isOperator(end) {
            let operand = (end..<text.tokens.count).first { !isOperator($0) } ?? end
            range = start..<operand + 1
        }
        return range.map { text.word($0) ?? text.text($0..<$0 + 1) }.joined(separator: " ")
    }

    /// Whether a site is the value of an option in a definition's `WITH (…)` or `SET (…)`, which is no expression.
    package func isOption(_ site: ValueSite) -> Bool {
        let start = site.tokens.lowerBound
        guard text.isWord(0, "CREATE", "ALTER", "EXPLAIN"), text.tokens[start].depth == 1,
            text.isSymbol(start - 1, "="),
            text.isSymbol(start - 3, "(") || text.isSymbol(start - 3, ",")
        else { return false }
        // A list has few options.
        let open = (max(start - 100, 0)..<start).last { text.tokens[$0].depth == 0 }
        return open.map { text.isWord($0 - 1, "WITH", "SET") } == true
    }

    /// The type of the column whose definition has a site as its whole default.
    package func columnType(ofDefault site: ValueSite) -> ValueSite.Cast? {
        var start = site.tokens.lowerBound - 1
        let end = site.tokens.upperBound
        guard text.isWord(start, "DEFAULT"), !text.isWord(start - 1, "SET"),
            end == text.tokens.count || text.isSymbol(end, ",") || text.isSymbol(end, ")")
                || text.isIdentifier(end)
        else { return nil }
        let depth = text.tokens[start].depth
        while start > 0, text.tokens[start].depth >= depth,
            text.tokens[start].depth > depth || !text.isSymbol(start, ","),
            !text.isWord(start, "ADD", "COLUMN", "EXISTS")
        {
            start -= 1
        }
        return type(at: start + 2)
    }

    private func value(at start: Int) -> (ValueSite.Value, Range<Int>)? {
        if text.isText(start) {
            let range = start..<start + 1
            if let name = text.parameter(start) { return Int(name).map { (.parameter($0), range) } }
            return text.anyString(range).map { (.string($0), range) }
        }
        func isDigits(_ position: Int) -> Bool {
            text.word(position)?.utf8.first.map { $0 &- 0x30 < 10 } == true
        }
        guard isDigits(start) || text.isSymbol(start, ".") && isDigits(start + 1) else {
            return nil
        }
        var end = start + 1
        while text.isAdjacent(end),
            isDigits(end) || text.isSymbol(end, ".")
                || text.word(end - 1)?.last == "E"
                    && (text.isSymbol(end, "-") || text.isSymbol(end, "+"))
        {
            end += 1
        }
        return (.number(text.text(start..<end)), start..<end)
    }

    private func list(at start: Int) -> ValueSite? {
        guard text.isWord(start, "ARRAY"), text.isSymbol(start + 1, "["),
            let close = text.closing(start + 1), let cast = cast(of: start..<close + 1)
        else { return nil }
        var (items, position) = ([String](), start)
        while position < close {
            let found = value(at: position)
            switch found?.0 {
            case .string(let item)?, .number(let item)?: items.append(item)
            default:
                guard
                    text.isWord(position, "ARRAY", "NULL") || text.isSymbol(position - 1, ":")
                        || "[],-:".contains(where: { text.isSymbol(position, $0) })
                else { return nil }
            }
            position = found?.1.upperBound ?? position + 1
        }
        return ValueSite(value: .list(items), tokens: start..<close + 1, cast: cast)
    }

    private func cast(of value: Range<Int>) -> ValueSite.Cast? {
        var (start, end) = (value.lowerBound, value.upperBound)
        if text.string(start) != nil,
            text.isWord(
                start - 1, "BYTEA", "NUMERIC", "DECIMAL", "DOUBLE", "DATE", "TIMESTAMP",
                "TIMESTAMPTZ", "TIMETZ", "INTERVAL")
        {
            return type(at: start - 1)
        }
        if text.string(start) != nil, text.isWord(start - 1, "ZONE"),
            text.isWord(start - 3, "WITH", "WITHOUT")
        {
            return type(at: start - 4)
        }
        if text.word(start) != nil, text.isSymbol(start - 1, "-") { start -= 1 }
        while text.isSymbol(start - 1, "("), text.isSymbol(end, ")"),
            text.name(start - 2) == nil
                || text.isWord(start - 2, "SELECT", "WHERE", "AND", "OR", "THEN", "ELSE")
        {
            (start, end) = (start - 1, end + 1)
        }
        if text.isSymbol(end, ":"), text.isSymbol(end + 1, ":"), var cast = type(at: end + 2) {
            cast.tokens = start..<cast.tokens.upperBound
            return cast
        }
        guard text.isWord(end, "AS"), text.isWord(start - 2, "CAST"), var cast = type(at: end + 1),
            text.closing(start - 1) == cast.tokens.upperBound
        else { return nil }
        cast.tokens = start - 2..<cast.tokens.upperBound + 1
        return cast
    }

    private func type(at start: Int) -> ValueSite.Cast? {
        guard case (let parts, var end)? = text.dottedName(at: start) else { return nil }
        let own =
            parts.count == 2 && text.isWord(start, "PG_CATALOG") ? parts.suffix(1) : parts[...]
        var cast = ValueSite.Cast(
            name: own.joined(separator: ".").lowercased(), parts: parts, nameTokens: start..<end,
            tokens: start..<end)
        while true {
            if text.isSymbol(end, "(") || text.isSymbol(end, "["), let close = text.closing(end) {
                if text.isSymbol(end, "(") {
                    cast.hasModifier = true
                } else {
                    cast.dimensionCount += 1
                }
                end = close + 1
            } else if let words = Self.suffixes.first(where: { text.areWords(end, $0) }) {
                cast.name += " " + words.joined(separator: " ").lowercased()
                end += words.count
            } else {
                cast.tokens = start..<end
                return cast
            }
        }
    }

    private static let suffixes: [[String]] = [
        ["PRECISION"], ["VARYING"], ["WITH", "TIME", "ZONE"], ["WITHOUT", "TIME", "ZONE"],
    ]
}
