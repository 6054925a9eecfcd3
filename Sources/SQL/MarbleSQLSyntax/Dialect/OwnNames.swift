/// The application's objects that a session sees, by the parts of their names.
package protocol SQLOwnObjects {
    /// Nil unless there is such a table or view.
    func columns(of relation: [String]) -> [String]?
    func hasType(_ name: [String]) -> Bool
    /// Whether `public` stands for `main`, because no schema has that name.
    var isPublicMain: Bool { get }
}

/// For DuckDB's dialect, whose statements are read without the catalog.
struct NoObjects: SQLOwnObjects {
    func columns(of relation: [String]) -> [String]? { nil }
    func hasType(_ name: [String]) -> Bool { false }
    var isPublicMain: Bool { true }
}

/// The names that a statement or its tables define. They take precedence over the words of PostgreSQL's catalog.
struct OwnNames {
    /// Where the names of the application's tables and views begin.
    private(set) var tables: Set<Int> = []
    /// The positions of aliases, of their columns, and of the names of parameters and fields.
    private(set) var definitions: Set<Int> = []
    private var columns: Set<String> = []
    /// The columns of an `INSERT`'s target, and its rows, which can't refer to them.
    private var insert: (columns: Set<String>, rows: Range<Int>) = ([], 0..<0)
    /// The first position and the greatest depth at which each name is defined.
    private var aliases: [String: (position: Int, depth: Int)] = [:]
    private let tokens: SQLTokens

    init(_ tokens: SQLTokens, _ found: TableReferences, columns lookup: ([String]) -> [String]?) {
        self.tokens = tokens
        var sourceEnds = Set(found.references.map(\.range.upperBound))
        for reference in found.references {
            guard let names = lookup(reference.parts) else { continue }
            tables.insert(reference.range.lowerBound)
            if reference.isTarget, let keyword = tokens.first(["INSERT"]),
                keyword < reference.range.lowerBound,
                let start = tokens.first(["VALUES", "SELECT", "FROM", "WITH"], from: keyword)
            {
                let end =
                    tokens.first(["CONFLICT", "RETURNING"], from: start) ?? tokens.tokens.count
                insert = (Set(names.map { $0.lowercased() }), start..<end)
            } else {
                columns.formUnion(names.map { $0.lowercased() })
            }
        }
        let calls = Set(found.calls.map { $0.source.lowerBound - 1 })
        for position in tokens.tokens.indices {
            if let close = tokens.closing(position),
                tokens.beginsQuery(position + 1) || calls.contains(position)
            {
                sourceEnds.insert(close + 1)
            } else if tokens.name(position) != nil {
                read(position, followsSource: sourceEnds.contains(position))
            }
        }
    }

    /// Whether the name at a position may mean a column or an alias.
    func contains(_ position: Int) -> Bool {
        guard let name = tokens.name(position)?.lowercased() else { return false }
        return definitions.contains(position) || isColumn(position)
            || aliases[name].map {
                $0.position < position || $0.depth > tokens.tokens[position].depth
            } == true
    }

    /// Whether the name at a position may qualify a column or a field.
    func mayQualify(_ position: Int) -> Bool {
        contains(position) || aliases[tokens.name(position)?.lowercased() ?? ""] != nil
    }

    private mutating func read(_ position: Int, followsSource: Bool) {
        let followsAs = tokens.isWord(position - 1, "AS")
        if tokens.isSymbol(position + 1, "("), let close = tokens.closing(position + 1) {
            let query =
                close + 2
                + (close + 2...close + 3).prefix { tokens.isWord($0, "NOT", "MATERIALIZED") }.count
            let isKeyword =
                TableReferences.followingWords.contains(tokens.word(position) ?? "")
                || tokens.isWord(
                    position, "VALUES", "IN", "AND", "OR", "THEN", "ELSE", "WHEN", "LIKE")
            guard !isKeyword,
                followsAs || followsSource
                    || tokens.isWord(close + 1, "AS") && tokens.isSymbol(query, "(")
            else { return }
            let items = tokens.outermostItems(in: position + 2..<close)
            guard items.allSatisfy({ $0.count == 1 }) else { return }
            for name in [position] + items.map(\.lowerBound) { define(name) }
        } else if tokens.isSymbol(position + 1, ":"), !tokens.isCast(position + 1),
            !tokens.isWord(position - 1, "LAMBDA")
        {
            definitions.insert(position)
        } else if followsAs || followsSource || tokens.isWord(position - 1, "LAMBDA")
            || tokens.string(position - 1) != nil
            || tokens.word(position - 1)?.first?.isNumber == true
        {
            // `current_user AS current_user` gives the name no other meaning.
            let repeats =
                followsAs
                && tokens.word(position - 2)?.lowercased() == tokens.name(position)?.lowercased()
            if !repeats, !tokens.isSymbol(position + 1, ".") { define(position) }
        }
    }

    private mutating func define(_ position: Int) {
        guard let name = tokens.name(position)?.lowercased() else { return }
        definitions.insert(position)
        aliases[name] = (
            aliases[name]?.position ?? position,
            max(aliases[name]?.depth ?? 0, tokens.tokens[position].depth)
        )
    }

    /// Whether one of the tables has a column with the name at a position.
    func isColumn(_ position: Int) -> Bool {
        let name = tokens.name(position)?.lowercased() ?? ""
        return columns.contains(name)
            || insert.columns.contains(name) && !insert.rows.contains(position)
    }
}
