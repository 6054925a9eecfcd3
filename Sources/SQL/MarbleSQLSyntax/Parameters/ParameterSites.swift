/// One occurrence of a parameter in a statement.
package struct ParameterSite {
    package enum Role: Equatable {
        /// The value is cast, or stored in a column.
        case converted
        case compared
        /// The list in `= ANY(?)`.
        case comparedList
        /// An operand of `+` or `-`.
        case term
        /// An operand of `*`, `/`, `//` or `%`.
        case factor
        /// `? IS [NOT] NULL`
        case nullTest
        /// Such as an argument, or a branch of `CASE`.
        case other
    }

    /// The parameter's number, or its name in lowercase.
    package let identifier: String
    let tokens: Range<Int>
    /// Whether it is in a clause that only selects or orders rows.
    package let isInCondition: Bool
    package var role: Role = .other
    /// The tokens of the other operand, or of the expression whose type the value is cast to.
    var operand: Range<Int>?
    /// The position of the innermost parenthesis around it.
    var opening: Int?

    package var isArithmetic: Bool { role == .term || role == .factor }

    /// Whether the type of the value can change the type of a result column.
    package var mayShapeResult: Bool { !isInCondition && (isArithmetic || role == .other) }
}

/// Finds the parameters of a statement, and their roles. It reads tokens, because DuckDB returns syntax trees only for queries.
package struct ParameterSites {
    let text: SQLTokens
    package private(set) var all: [ParameterSite] = []
    /// By the positions of the closing parentheses.
    private(set) var openings: [Int: Int] = [:]

    /// The text between a pair of parentheses, or the whole statement.
    private struct Group {
        var opening: Int?
        var isInCondition: Bool = false
        var hasValues: Bool = false
    }

    package init(_ sql: SQLText) {
        text = sql.tokens
        var groups: [Group] = [Group()]
        var highestNumber: Int = 0
        for (position, token) in text.tokens.enumerated() {
            if openings[position] != nil { groups.removeLast() }
            let last: Int = groups.count - 1
            if let closing = token.closing {
                openings[closing] = position
                groups.append(Group(opening: position, isInCondition: groups[last].isInCondition))
            } else if beginsCondition(position) {
                groups[last].isInCondition = true
            } else if endsCondition(position) {
                groups[last].isInCondition = last > 0 && groups[last - 1].isInCondition
                if text.isWord(position, "VALUES") { groups[last].hasValues = true }
            } else if let (name, range) = parameter(at: position) {
                let identifier: String = name ?? "\(highestNumber + 1)"
                highestNumber = max(highestNumber, Int(UInt32(identifier) ?? 0))
                var site = ParameterSite(
                    identifier: identifier, tokens: range, isInCondition: groups[last].isInCondition
                )
                (site.role, site.operand) = role(
                    of: range, after: groups[last].opening,
                    isInRow: last == 1 && groups[0].hasValues && !text.isWord(0, "VALUES"))
                site.opening = groups[last].opening
                all.append(site)
            }
        }
    }

    /// The statement with an expression in place of each site, given by its index.
    package func statement(replacing expression: (Int) -> String) -> String {
        text.text(replacing: all.indices.map { (all[$0].tokens, " \(expression($0)) ") })
    }

    package var tokenCount: Int { text.tokens.count }

    /// A site's operand, with nulls for its parameters.
    package func operand(of site: ParameterSite) -> String? {
        site.operand.map(expression)
    }

    func expression(_ range: Range<Int>) -> String {
        // Of a cast, only the type is known as the operand.
        let isType =
            text.isSymbol(range.lowerBound - 1, ":") && text.isSymbol(range.lowerBound - 2, ":")
        return (isType ? "NULL::" : "") + ParameterSites(text[range]).statement { _ in "NULL" }
    }

    /// Whether a call of one of the functions and one operator precede a site.
    package func site(_ site: ParameterSite, followsCallOf functions: [String]) -> Bool {
        let start = site.tokens.lowerBound
        guard
            let opening = [start - 2, start - 3].first(where: { text.isSymbol($0, ")") }).flatMap({
                openings[$0]
            })
        else { return false }
        return functions.contains { text.isWord(opening - 1, $0) }
    }

    package func precedesInterval(_ site: ParameterSite) -> Bool {
        site.role == .term && text.isWord(site.tokens.upperBound + 1, "INTERVAL")
    }

    /// Whether a null test is the last of several alternatives.
    package func isLastAlternative(_ site: ParameterSite) -> Bool {
        text.isWord(site.tokens.lowerBound - 1, "OR")
            && !text.isWord(site.tokens.upperBound + 2, "OR")
    }

    /// The numbered parameters that occur only once, in the form `(?) AS column`.
    package var assigned: [(position: Int, column: String)] {
        let uses = Dictionary(grouping: all, by: \.identifier)
        return all.compactMap { site in
            guard uses[site.identifier]?.count == 1, let number = Int(site.identifier) else {
                return nil
            }
            return assignedColumn(of: site).map { (number - 1, $0) }
        }
    }

    /// For each site in that form, an insert into its column, as in `insertions`.
    package var assignments: [(sql: String, indices: [Int])] {
        all.indices.compactMap { index in
            assignedColumn(of: all[index]).map {
                ("INSERT INTO \(StatementTree.target) (\($0)) VALUES (?)", [index])
            }
        }
    }

    private func assignedColumn(of site: ParameterSite) -> String? {
        let (start, end) = (site.tokens.lowerBound, site.tokens.upperBound)
        guard text.isSymbol(start - 1, "("),
            text.isSymbol(end, ")"),
            text.name(start - 2) == nil || text.isWord(start - 2, "SELECT"),
            text.isWord(end + 1, "AS"), text.name(end + 2) != nil
        else { return nil }
        return text.text(end + 2..<end + 3)
    }

    /// Whether a site and its operand are the whole value that is assigned to the operand's column.
    package func incrementsColumn(_ site: ParameterSite) -> Bool {
        guard let operand = site.operand else { return false }
        let start: Int = min(operand.lowerBound, site.tokens.lowerBound)
        let end: Int = max(operand.upperBound, site.tokens.upperBound)
        guard !isSymbol(start - 1, in: "+-*/"), !isSymbol(end, in: "+-*/") else { return false }
        guard text.isSymbol(end, ")"), text.isWord(end + 1, "AS") else { return false }
        return operand.contains { text.name($0)?.sqlKey == text.name(end + 2)?.sqlKey }
    }

    /// For each select list of an `INSERT … SELECT` with parameters as items: the same insert with `VALUES`, for which DuckDB
    /// infers their types, and the indices of their sites.
    package var insertions: [(sql: String, indices: [Int])] {
        guard let insert = text.first(["INSERT"]) else { return [] }
        let plain = text.first(["SELECT", "FROM", "WITH"], from: insert)
        // The query, or each of its branches, may be in parentheses.
        let enclosed =
            plain != nil
            ? []
            : text.outermost(
                in:
                    insert..<(text.first(["VALUES", "ON", "RETURNING"], from: insert)
                    ?? text.tokens.count)
            )
            .filter { text.isSymbol($0, "(") && text.isWord($0 + 1, "SELECT") }
        guard let query = plain ?? enclosed.first else { return [] }
        let levels: [[Int]] =
            plain.map { [text.outermost(in: $0..<text.tokens.count) + [text.tokens.count]] }
            ?? enclosed.compactMap { open in
                text.closing(open).map { text.outermost(in: open + 1..<$0) + [$0] }
            }
        let starts = [Int: Int](uniqueKeysWithValues: zip(all.map(\.tokens.lowerBound), 0...))
        let ends: [String] = ["FROM", "WHERE", "UNION", "EXCEPT", "INTERSECT", "ORDER", "LIMIT"]
        let isByName: Bool = text.areWords(query - 2, ["BY", "NAME"])
        var found: [(sql: String, indices: [Int])] = []
        for (level, number) in levels.flatMap({ level in
            level.indices.dropLast().map { (level, $0) }
        })
        where text.isWord(level[number], "SELECT") && !text.isLabel(level[number]) {
            let select = level[number]
            let start: Int = select + (text.isWord(select + 1, "DISTINCT", "ALL") ? 2 : 1)
            let end =
                level[number...].first { position in
                    position == level.last
                        || ends.contains { text.isWord(position, $0) } && !text.isLabel(position)
                            && !text.isWord(position - 1, "DISTINCT")
                } ?? start
            var (indices, values, names): ([Int], [String], [String]) = ([], [], [])
            for item in text.items(start..<max(start, end), depth: text.tokens[select].depth) {
                if let index = starts[item.lowerBound],
                    case let next = all[index].tokens.upperBound,
                    next == item.upperBound || text.isWord(next, "AS")
                {
                    indices.append(index)
                    values.append("?")
                    names.append(text.text(item.suffix(1)))
                } else if !isByName {
                    values.append("NULL")
                }
            }
            guard !indices.isEmpty else { continue }
            let head: String =
                isByName
                ? "\(text.text(insert..<query - 2)) (\(names.joined(separator: ", ")))"
                : text.text(insert..<query)
            found.append(("\(head) VALUES (\(values.joined(separator: ", ")))", indices))
        }
        return found
    }

    /// The parameters that occur only in calls of functions that work in microseconds.
    package var calendarArguments: Set<String> {
        let others: [ParameterSite] = all.filter { site in
            site.role != .other
                || !text.isWord(
                    (site.opening ?? 0) - 1, "MILLENNIUM", "CENTURY", "DECADE", "YEAR", "ISOYEAR",
                    "QUARTER", "MONTH", "MONTHNAME", "WEEK", "WEEKOFYEAR", "YEARWEEK", "DAY",
                    "DAYNAME", "DAYOFMONTH", "DAYOFWEEK", "DAYOFYEAR", "WEEKDAY", "ISODOW",
                    "LAST_DAY", "HOUR", "MINUTE", "SECOND", "MILLISECOND", "MICROSECOND", "EXTRACT",
                    "DATE_PART", "DATEPART", "DATE_TRUNC", "DATETRUNC", "DATE_DIFF", "DATEDIFF",
                    "DATE_SUB", "DATESUB", "AGE", "TIME_BUCKET")
        }
        return Set(all.map(\.identifier)).subtracting(others.map(\.identifier))
    }

    private func beginsCondition(_ position: Int) -> Bool {
        text.isWord(position, "WHERE", "HAVING", "QUALIFY", "ON", "ORDER", "LIMIT", "OFFSET")
            && !text.isLabel(position) && !text.isWord(position - 1, "DISTINCT")
    }

    private func endsCondition(_ position: Int) -> Bool {
        text.isSymbol(position, ",")
            || text.isWord(
                position, "SELECT", "JOIN", "UNION", "EXCEPT", "INTERSECT", "USING", "VALUES",
                "SET",
                "RETURNING")
    }

    /// Reads `?`, `?1`, `$1` or `$name`.
    private func parameter(at position: Int) -> (name: String?, tokens: Range<Int>)? {
        if text.isSymbol(position, "?") {
            guard let number = text.name(position + 1).flatMap({ UInt32($0) }),
                text.kind(position + 1) == .word("\(number)")
            else { return (nil, position..<position + 1) }
            return ("\(number)", position..<position + 2)
        }
        return text.parameter(position).map {
            ($0.lowercased(), position..<position + 1)
        }
    }

    // MARK: Roles

    private func role(of range: Range<Int>, after opening: Int?, isInRow: Bool)
        -> (ParameterSite.Role, operand: Range<Int>?)
    {
        var (before, after): (Int, Int) = (range.lowerBound - 1, range.upperBound)
        if isSymbol(before, in: "(,"), isSymbol(after, in: ",)"), let opening {
            if isInRow { return (.converted, nil) }
            if text.isWord(opening - 1, "IN") { return (.compared, nil) }
            if text.isWord(opening - 1, "ANY", "ALL", "SOME") {
                var end: Int = opening - 2
                while isSymbol(end, in: "<>=!") { end -= 1 }
                if let operand = operand(endingAt: end) { return (.comparedList, operand) }
            }
        }
        while text.isSymbol(before, "("), text.isSymbol(after, ")"), !isName(before - 1) {
            (before, after) = (before - 1, after + 1)
        }
        if text.isWord(before - 1, "CAST_TO_TYPE"), text.isSymbol(after, ","),
            let closing = text.closing(before), closing > after
        {
            return (.converted, after + 1..<closing)
        }
        if text.isSymbol(after, ":") && text.isSymbol(after + 1, ":")
            || text.isWord(before - 1, "CAST", "TRY_CAST") && text.isWord(after, "AS")
            || isAssignment(before, after)
        {
            return (.converted, nil)
        }
        for (signs, role): (String, ParameterSite.Role) in [("*/%", .factor), ("+-", .term)] {
            if isSymbol(before, in: signs) { return (role, operand(endingAt: before - 1)) }
            // `->` extracts from JSON.
            if isSymbol(after, in: signs), !text.isSymbol(after + 1, ">") {
                return (role, operand(startingAt: after + 1))
            }
        }
        if text.areWords(after, ["IS", "NULL"]) || text.areWords(after, ["IS", "NOT", "NULL"]) {
            return (.nullTest, nil)
        }
        return (isCompared(before, after) ? .compared : .other, nil)
    }

    /// Whether it has the form in which `SET column = ?` is described.
    private func isAssignment(_ before: Int, _ after: Int) -> Bool {
        text.isWord(0, "INSERT") && text.areWords(before - 3, ["CASE", "WHEN", "TRUE", "THEN"])
            && text.isWord(after, "ELSE")
    }

    private func isCompared(_ before: Int, _ after: Int) -> Bool {
        guard !isSymbol(before, in: "|&^"), !isSymbol(after, in: "|&^") else { return false }
        let signs: Set<String> = ["=", "==", "!=", "<>", "<", "<=", ">", ">="]
        var (start, end): (Int, Int) = (before + 1, after)
        while isSymbol(start - 1, in: "<>=!:-") { start -= 1 }
        while isSymbol(end, in: "<>=!") { end += 1 }
        return signs.contains(text.text(start..<before + 1))
            || signs.contains(text.text(after..<end)) || text.isWord(before, "BETWEEN")
            || text.isWord(before, "AND") && text.isWord(before - 2, "BETWEEN")
    }

    // MARK: Operands

    /// A name, a number, a call or an expression in parentheses.
    func operand(endingAt end: Int) -> Range<Int>? {
        guard var start = openings[end] ?? (isName(end) ? end : nil) else { return nil }
        if start < end, isName(start - 1) { start -= 1 }
        while text.isSymbol(start - 1, "."), isName(start - 2) { start -= 2 }
        return start..<end + 1
    }

    func operand(startingAt start: Int) -> Range<Int>? {
        var end: Int = isName(start) ? start + 1 : start
        while text.isSymbol(end, "."), isName(end + 1) { end += 2 }
        if text.isSymbol(end, "("), let closing = text.closing(end) { end = closing + 1 }
        return end > start ? start..<end : nil
    }

    func isName(_ position: Int) -> Bool {
        text.name(position) != nil
            && !text.isWord(
                position, "SELECT", "WHERE", "HAVING", "ON", "AND", "OR", "NOT", "WHEN", "THEN",
                "ELSE", "BY", "BETWEEN")
    }

    func isSymbol(_ position: Int, in symbols: String) -> Bool {
        symbols.contains { text.isSymbol(position, $0) }
    }
}
