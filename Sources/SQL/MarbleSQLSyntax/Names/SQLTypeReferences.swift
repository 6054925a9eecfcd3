/// A type that `CREATE TYPE` has defined.
package struct SQLNamedType: Codable, Sendable, Equatable {
    /// The stored name.
    package var name: String
    /// In terms of DuckDB's own types.
    package var definition: String

    package init(name: String, definition: String) {
        self.name = name
        self.definition = definition
    }

    /// Defines it for one connection.
    package var creation: String { "CREATE TEMP TYPE \(name.sqlName) AS \(definition)" }
}

/// Finds the names of types in a statement, by their places.
package struct SQLTypeReferences {
    /// The type that a name stands for. It gets the name's parts, without quotes.
    package typealias Lookup = ([String]) -> SQLNamedType?

    private let tokens: SQLTokens
    /// In the order of the text. `column` is the one whose definition has the name.
    private(set) var references: [(range: Range<Int>, column: String?)] = []

    package init(_ sql: String) { self.init(SQLTokens(sql)) }

    init(_ text: SQLTokens) {
        tokens = text
        let definitions: [Int: String?] = definedTypes()
        var position: Int = 0
        var open: [Int] = []
        let isPivotStatement: Bool =
            tokens.first(["PIVOT", "PIVOT_WIDER", "FROM"]).map { !tokens.isWord($0, "FROM") }
            ?? false
        // The innermost open parenthesis of each `PIVOT` whose columns are being listed; nil outside of all.
        var pivots: Set<Int?> = []
        while position < tokens.tokens.count {
            open.removeLast(max(open.count - tokens.tokens[position].depth, 0))
            if tokens.closing(position) != nil { open.append(position) }
            if tokens.isWord(position, "ON", "FOR", "USING"),
                open.last.map(isPivot) ?? isPivotStatement
            {
                if tokens.isWord(position, "USING") {
                    pivots.remove(open.last)
                } else {
                    pivots.insert(open.last)
                }
            }
            if let column = definitions[position] {
                position = takeType(at: position, column: column)
            } else if beginsCastType(position, opening: open.last)
                || pivots.contains(open.last) && tokens.isWord(position - 1, "IN")
            {
                position = takeType(at: position, column: nil)
            } else {
                position += 1
            }
        }
    }

    /// The text with stored names for the types that it uses, and those types.
    package func resolved(by lookup: Lookup) -> (text: String, types: [SQLNamedType]) {
        var types: [SQLNamedType] = []
        var replacements: [(range: Range<Int>, text: String)] = []
        for (range, _) in references {
            guard let type = lookup(parts(range)) else { continue }
            if !types.contains(where: { $0.name == type.name }) { types.append(type) }
            guard parts(range).map(\.sqlKey) != [type.name.sqlKey] else { continue }
            replacements.append((range, type.name.sqlName))
        }
        return (tokens.text(replacing: replacements), types)
    }

    /// The text with definitions in place of the names of types. The text has no typed literals, as DuckDB prints them as casts.
    package func expanded(by lookup: Lookup) -> String {
        tokens.text(
            replacing: references.compactMap { range, _ in
                guard tokens.string(range.upperBound) == nil else { return nil }
                return lookup(parts(range)).map { (range, $0.definition) }
            })
    }

    /// The types in the definition of each column that the statement creates or changes, by the column's `sqlKey`.
    package func typesOfColumns(by lookup: Lookup) -> [[UInt8]: [SQLNamedType]] {
        var types: [[UInt8]: [SQLNamedType]] = [:]
        for case (let range, let column?) in references {
            if let type = lookup(parts(range)) { types[column.sqlKey, default: []].append(type) }
        }
        return types
    }

    private func parts(_ range: Range<Int>) -> [String] { range.compactMap(tokens.name) }

    /// Where the dotted name that begins at a position ends.
    private func endOfName(at start: Int) -> Int { tokens.dottedName(at: start)?.end ?? start + 1 }

    /// After `::`, after the `AS` of a cast or of `CREATE TYPE`, and before the string of a typed literal.
    ///
    /// - Parameter opening: the position of the innermost open parenthesis.
    private func beginsCastType(_ position: Int, opening: Int?) -> Bool {
        guard tokens.name(position) != nil, !tokens.isSymbol(position - 1, ".") else {
            return false
        }
        if tokens.isSymbol(position - 1, ":"), tokens.isSymbol(position - 2, ":") { return true }
        if tokens.isWord(position - 1, "AS") {
            return opening.map { tokens.isWord($0 - 1, "CAST", "TRY_CAST") }
                ?? tokens.isWord(2, "TYPE")
        }
        let end: Int = endOfName(at: position)
        return tokens.string(end) != nil
    }

    /// Whether a `PIVOT` statement or the arguments of that operator begin after a parenthesis. There, `IN` can take an enum.
    private func isPivot(_ opening: Int) -> Bool {
        tokens.isWord(opening + 1, "PIVOT", "PIVOT_WIDER") || tokens.isWord(opening - 1, "PIVOT")
    }

    /// Records a type's name and those of its members, and returns the position after them.
    private mutating func takeType(at start: Int, column: String?) -> Int {
        var pending: [Int] = [start]
        var last: Int = start + 1
        while let position = pending.popLast() {
            guard tokens.name(position) != nil else { continue }
            let end: Int = endOfName(at: position)
            last = max(last, end)
            guard tokens.isWord(position, "STRUCT", "ROW", "UNION", "MAP", "TUPLE"),
                tokens.isSymbol(end, "("), let close = tokens.closing(end)
            else {
                references.append((position..<end, column))
                continue
            }
            last = max(last, close + 1)
            let nameCount: Int = tokens.isWord(position, "MAP", "TUPLE") ? 0 : 1
            pending += tokens.items(end + 1..<close, depth: tokens.tokens[end].depth + 1)
                .filter { $0.count > nameCount }.map { $0.lowerBound + nameCount }.reversed()
        }
        return last
    }

    /// Where the types of column definitions begin, with their columns.
    private func definedTypes() -> [Int: String?] {
        var starts: [Int: String?] = [:]
        guard tokens.isWord(0, "CREATE", "ALTER"), let keyword = tokens.first(["TABLE"]),
            keyword < 3
                || (1..<keyword).allSatisfy({
                    tokens.isWord($0, "OR", "REPLACE", "LOCAL", "TEMP", "TEMPORARY")
                })
        else { return starts }
        var position: Int = keyword + 1
        func skip(_ words: String...) { _ = tokens.skip(words, at: &position) }
        skip("IF", "NOT", "EXISTS")
        skip("IF", "EXISTS")
        position = endOfName(at: position)
        if tokens.isSymbol(position, "("), let close = tokens.closing(position) {
            for item in tokens.items(position + 1..<close, depth: 1) where item.count > 1 {
                starts[item.lowerBound + 1] = tokens.name(item.lowerBound)
            }
            return starts
        }
        guard tokens.isWord(position, "ADD", "ALTER") else { return starts }
        let changesColumn: Bool = tokens.isWord(position, "ALTER")
        position += 1
        skip("COLUMN")
        skip("IF", "NOT", "EXISTS")
        let column: String? = tokens.name(position)
        position = endOfName(at: position)
        skip("SET", "DATA")
        if changesColumn { skip("TYPE") }
        starts[position] = column
        return starts
    }
}
