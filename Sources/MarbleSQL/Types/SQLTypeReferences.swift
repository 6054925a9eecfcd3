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
    var creation: String { "CREATE TEMP TYPE \(name.sqlName) AS \(definition)" }
}

/// Finds the names of types in a statement, by their places.
package struct SQLTypeReferences {
    /// The type that a name stands for. It gets the name's parts, without quotes.
    package typealias Lookup = ([String]) -> SQLNamedType?

    private let sql: String
    private let tokens: SQLTokens
    /// In the order of the text. `column` is the one whose definition has the name.
    private var references: [(range: Range<Int>, column: String?)] = []

    package init(_ sql: String) {
        self.sql = sql
        tokens = SQLTokens(sql)
        let definitions: [Int: String?] = definedTypes()
        var position: Int = 0
        while position < tokens.tokens.count {
            if let column = definitions[position] {
                position = takeType(at: position, column: column)
            } else if beginsCastType(position) {
                position = takeType(at: position, column: nil)
            } else {
                position += 1
            }
        }
    }

    /// The text with stored names for the types that it uses, and those types.
    package func resolved(by lookup: Lookup) -> (text: String, types: [SQLNamedType]) {
        var types: [SQLNamedType] = []
        var pieces: [String] = []
        var start: Int = 0
        for (range, _) in references {
            guard let type = lookup(parts(range)) else { continue }
            if !types.contains(where: { $0.name == type.name }) { types.append(type) }
            guard parts(range).map(\.sqlKey) != [type.name.sqlKey] else { continue }
            pieces += [tokens.text(start..<range.lowerBound), type.name.sqlName]
            start = range.upperBound
        }
        guard !pieces.isEmpty else { return (sql, types) }
        return ((pieces + [tokens.text(start..<tokens.tokens.count)]).joined(separator: " "), types)
    }

    /// The types in the definition of a column that the statement creates or changes.
    package func types(ofColumn name: String, by lookup: Lookup) -> [SQLNamedType] {
        references.filter { $0.column?.sqlKey == name.sqlKey }.compactMap {
            lookup(parts($0.range))
        }
    }

    private func parts(_ range: Range<Int>) -> [String] { range.compactMap(tokens.name) }

    /// Where the dotted name that begins at a position ends.
    private func endOfName(at start: Int) -> Int {
        var end: Int = start + 1
        while tokens.isSymbol(end, "."), tokens.name(end + 1) != nil { end += 2 }
        return end
    }

    /// After `::`, after the `AS` of a cast or of `CREATE TYPE`, and before the string of a typed literal. An alias after `AS` counts
    /// too, which only defines a type that isn't needed.
    private func beginsCastType(_ position: Int) -> Bool {
        guard tokens.name(position) != nil, !tokens.isSymbol(position - 1, ".") else {
            return false
        }
        if tokens.isSymbol(position - 1, ":"), tokens.isSymbol(position - 2, ":") { return true }
        let end: Int = endOfName(at: position)
        if tokens.isWord(position - 1, "AS") {
            return tokens.tokens[position].depth > 0 || tokens.isWord(2, "TYPE")
        }
        return end < tokens.tokens.count && tokens.tokens[end].kind == .text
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
        else { return starts }
        var position: Int = endOfName(at: keyword + 1)
        if tokens.isSymbol(position, "("), let close = tokens.closing(position) {
            for item in tokens.items(position + 1..<close, depth: 1) where item.count > 1 {
                starts[item.lowerBound + 1] = tokens.name(item.lowerBound)
            }
            return starts
        }
        guard tokens.isWord(position, "ADD", "ALTER") else { return starts }
        position += 1
        func skip(_ words: String...) {
            if tokens.areWords(position, words) { position += words.count }
        }
        skip("COLUMN")
        skip("IF", "NOT", "EXISTS")
        let column: String? = tokens.name(position)
        position = endOfName(at: position)
        skip("SET", "DATA")
        if tokens.isWord(endOfName(at: keyword + 1), "ALTER") { skip("TYPE") }
        starts[position] = column
        return starts
    }
}
