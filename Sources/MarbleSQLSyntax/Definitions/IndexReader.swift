/// A statement that adds or drops an index or a `UNIQUE` constraint.
package enum SQLIndexChange: Sendable, Equatable {
    case create(name: String, table: String, columns: [String], isUnique: Bool, ifNotExists: Bool)
    /// The name is empty if the statement has none. `ifExists` refers to the table.
    case addUnique(name: String, table: String, columns: [String], ifExists: Bool)
    /// The index is looked for among the tables whose stored names have one of the prefixes, in their order.
    case drop(name: String, prefixes: [String], ifExists: Bool)

    /// Nil if only the catalog knows it.
    package var table: String? {
        switch self {
        case .create(_, let table, _, _, _), .addUnique(_, let table, _, _): table
        case .drop: nil
        }
    }
}

/// Reads `CREATE INDEX`, `DROP INDEX` and `ALTER TABLE … ADD UNIQUE`.
struct IndexReader {
    private var reader: TableStatementReader
    private var tokens: SQLTokens { reader.tokens }
    private var end: Int { tokens.tokens.count }

    init(_ reader: TableStatementReader) { self.reader = reader }

    /// Reads from `CREATE` or `DROP` on. Nil if the statement isn't about an index.
    static func statement(_ reader: TableStatementReader) throws(SQLError) -> SQLIndexChange? {
        var own = IndexReader(reader)
        if own.reader.skip("DROP", "INDEX") { return try own.drop() }
        guard own.reader.skip("CREATE") else { return nil }
        let isReplacing: Bool = own.reader.skip("OR", "REPLACE")
        let isUnique: Bool = own.reader.skip("UNIQUE")
        guard own.reader.skip("INDEX") else { return nil }
        guard !isReplacing else {
            throw .unsupported("CREATE OR REPLACE INDEX", "drop the index, and create it again")
        }
        return try own.create(isUnique: isUnique)
    }

    /// Reads the action of an `ALTER TABLE`. Nil if it doesn't add a `UNIQUE` constraint.
    mutating func addUnique(to table: String, ifExists: Bool) throws(SQLError) -> SQLIndexChange? {
        guard reader.skip("ADD") else { return nil }
        let name: String? = reader.skip("CONSTRAINT") ? takeName() : ""
        guard let name, reader.skip("UNIQUE") else { return nil }
        let columns: [String] = try takeColumns(of: "a UNIQUE constraint", allowsOrder: false)
        try expectEnd(of: "a UNIQUE constraint")
        return .addUnique(name: name, table: table, columns: columns, ifExists: ifExists)
    }

    private mutating func create(isUnique: Bool) throws(SQLError) -> SQLIndexChange {
        let ifNotExists: Bool = reader.skip("IF", "NOT", "EXISTS")
        guard !tokens.isWord(reader.position, "ON"), let name = takeName(), !name.isEmpty else {
            throw .syntax("expected a name for the index after CREATE INDEX")
        }
        guard reader.skip("ON") else {
            throw .syntax(
                "expected ON and a table after the index's name, which is always in the table's schema"
            )
        }
        let table: String = try reader.name()
        // ART is DuckDB's name for the kind that an index has without the clause.
        guard reader.skip("USING", "ART") || !reader.skip("USING") else {
            throw .unsupported("an index with USING", "omit it; every index is a hash index")
        }
        var columns: [String] = []
        for column in try takeColumns(of: "an index", allowsOrder: true)
        where !columns.contains(where: { $0.sqlKey == column.sqlKey }) {
            columns.append(column)
        }
        guard !reader.skip("WITH") else {
            throw .unsupported("an index with options (WITH)", "omit them")
        }
        guard !reader.skip("WHERE") else {
            throw .unsupported("a partial index (WHERE)", "index all rows")
        }
        try expectEnd(of: "CREATE INDEX")
        return .create(
            name: name, table: table, columns: columns, isUnique: isUnique, ifNotExists: ifNotExists
        )
    }

    private mutating func drop() throws(SQLError) -> SQLIndexChange {
        let ifExists: Bool = reader.skip("IF", "EXISTS")
        guard let (parts, next) = tokens.dottedName(at: reader.position), let name = parts.last
        else {
            throw .syntax("expected the name of an index after DROP INDEX")
        }
        reader.position = next
        // Nothing depends on an index.
        _ = reader.skip("CASCADE") || reader.skip("RESTRICT")
        try expectEnd(of: "DROP INDEX")
        return .drop(
            name: name, prefixes: try prefixes(for: Array(parts.dropLast())), ifExists: ifExists)
    }

    /// Where the names before an index's own lead, in order: temporary tables first.
    private func prefixes(for qualifiers: [String]) throws(SQLError) -> [String] {
        let path: SQLSearchPath = reader.path
        // Refuses a schema that the caller may not use, unlike one that is missing.
        _ = try path.relation(qualifiers + ["_"])
        let schemas: [[String]] =
            qualifiers.isEmpty
            ? (path.schemas + [SQLSearchPath.defaultSchema]).map { [$0] } : [qualifiers]
        let names: [String?] =
            [try? path.created(qualifiers + ["_"], isTemporary: true)]
            + schemas.map { try? path.created($0 + ["_"]) }
        return names.compactMap { $0.map { String(decoding: $0.utf8.dropLast(), as: UTF8.self) } }
    }

    private mutating func takeName() -> String? {
        guard let name = tokens.name(reader.position) else { return nil }
        reader.position += 1
        return name
    }

    /// - Parameter allowsOrder: whether a column may have a sort order, which makes no difference to a lookup.
    private mutating func takeColumns(of subject: String, allowsOrder: Bool) throws(SQLError)
        -> [String]
    {
        let open: Int = reader.position
        guard tokens.isSymbol(open, "("), let close = tokens.closing(open), close > open + 1 else {
            throw .syntax("expected the columns of \(subject) in parentheses")
        }
        reader.position = close + 1
        return try tokens.items(open + 1..<close, depth: 1).map { (item) throws(SQLError) in
            var next: Int = item.lowerBound + 1
            if allowsOrder, tokens.isWord(next, "ASC", "DESC") { next += 1 }
            if allowsOrder, tokens.isWord(next, "NULLS"), tokens.isWord(next + 1, "FIRST", "LAST") {
                next += 2
            }
            guard next == item.upperBound, let name = tokens.name(item.lowerBound) else {
                throw .unsupported(
                    "\(subject) on an expression (\(tokens.text(item)))",
                    "store the value in a column, and name that column")
            }
            return name
        }
    }

    private func expectEnd(of subject: String) throws(SQLError) {
        guard reader.position < end else { return }
        throw .unsupported("\(subject) with \(tokens.text(reader.position..<end))", "omit that")
    }
}
