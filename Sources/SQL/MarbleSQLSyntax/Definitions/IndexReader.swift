/// A `CREATE INDEX` or a `DROP INDEX`.
package enum SQLIndexChange: Sendable, Equatable {
    case create(name: String, table: String, columns: [String], isUnique: Bool, ifNotExists: Bool)
    /// The index is looked for among the tables whose stored names have one of the prefixes, in their order.
    case drop(name: String, prefixes: [String], ifExists: Bool)

    /// Nil if only the catalog knows it.
    package var table: String? {
        if case .create(_, let table, _, _, _) = self { table } else { nil }
    }
}

/// Reads what follows `CREATE INDEX`, `DROP INDEX` and `ALTER TABLE … ADD UNIQUE`.
struct IndexReader {
    let input: DefinitionCursor
    private var tokens: SQLTokens { input.tokens }

    func uniqueColumns() throws(SQLError) -> [String] {
        let columns = try takeColumns(of: "a UNIQUE constraint", allowsOrder: false)
        try input.expectEnd(of: "a UNIQUE constraint", "omit that")
        return columns
    }

    func create(isUnique: Bool) throws(SQLError) -> SQLIndexChange {
        let ifNotExists: Bool = input.skip("IF", "NOT", "EXISTS")
        guard !input.isAt("ON"), let name = input.takeName(), !name.isEmpty else {
            throw .syntax("expected a name for the index after CREATE INDEX")
        }
        guard input.skip("ON") else {
            throw .syntax(
                "expected ON and a table after the index's name, which is always in the table's schema"
            )
        }
        let table: String = try input.takeTable()
        // ART is DuckDB's name for the kind that an index has without the clause.
        guard input.skip("USING", "ART") || !input.skip("USING") else {
            throw .unsupported("an index with USING", "omit it; every index is a hash index")
        }
        let columns: [String] = try takeColumns(of: "an index", allowsOrder: true)
        guard !input.skip("WITH") else {
            throw .unsupported("an index with options (WITH)", "omit them")
        }
        guard !input.skip("WHERE") else {
            throw .unsupported("a partial index (WHERE)", "index all rows")
        }
        try input.expectEnd(of: "CREATE INDEX", "omit that")
        return .create(
            name: name, table: table, columns: columns, isUnique: isUnique, ifNotExists: ifNotExists
        )
    }

    func drop() throws(SQLError) -> SQLIndexChange {
        let ifExists: Bool = input.skip("IF", "EXISTS")
        let parts = try input.takeParts("the name of an index after DROP INDEX")
        // Nothing depends on an index.
        _ = input.takeCascade()
        try input.expectEnd(of: "DROP INDEX", "omit that")
        return .drop(
            name: parts.last ?? "", prefixes: try prefixes(for: parts.dropLast()),
            ifExists: ifExists)
    }

    /// Where the names before an index's own lead, in order: temporary tables first.
    private func prefixes(for qualifiers: [String]) throws(SQLError) -> [String] {
        let path: SQLSearchPath = input.path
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

    /// - Parameter allowsOrder: whether a column may have a sort order, which makes no difference to a lookup.
    private func takeColumns(of subject: String, allowsOrder: Bool) throws(SQLError)
        -> [String]
    {
        guard let list = input.takeGroup(), !list.isEmpty else {
            throw .syntax("expected the columns of \(subject) in parentheses")
        }
        return try tokens.items(list, depth: 1).map { (item) throws(SQLError) in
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
}
