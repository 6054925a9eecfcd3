internal import MarbleFlight

/// Rewrites column references such as `s.t.c`, which DuckDB can't resolve once the table has an alias.
struct QualifiedColumns {
    /// A table without an alias of its own.
    typealias Source = (reference: TableReferences.Reference, relation: SQLSearchPath.Relation)

    /// The qualifiers and the table's name in a column reference.
    private struct Match {
        var range: Range<Int>
        var parts: [String]
        var relation: SQLSearchPath.Relation
    }

    private let tokens: SQLTokens
    /// By the `sqlKey` of their names.
    private let sources: [[UInt8]: [Source]]
    private(set) var replacements: [(range: Range<Int>, text: String)] = []
    /// The aliases of the relations that can't be called by their own names, by the `sqlKey` of their stored names.
    private(set) var aliases: [[UInt8]: String] = [:]
    private(set) var spellings = SQLSpellings()

    /// - Parameter taken: the first positions of names that aren't column references.
    init(_ tokens: SQLTokens, sources: [Source], taken: Set<Int>) throws(FlightError) {
        self.tokens = tokens
        self.sources = Dictionary(grouping: sources) { $0.reference.parts.last?.sqlKey ?? [] }
        var matches: [Match] = []
        // The names that begin other references, as `t` does in `t.c`.
        var leading: Set<[UInt8]> = []
        for position in tokens.tokens.indices
        where tokens.isSymbol(position + 1, ".") && !tokens.isSymbol(position - 1, ".") {
            guard !taken.contains(position), let (parts, end) = tokens.dottedName(at: position)
            else { continue }
            // In `s.t.c.lower()`, the last name is a function's.
            if let match = match(
                tokens.isSymbol(end, "(") ? Array(parts.dropLast()) : parts, at: position)
            {
                matches.append(match)
            } else {
                leading.insert(parts[0].sqlKey)
            }
        }
        var checked: Set<[UInt8]> = []
        for match in matches {
            let (name, relation): (String, SQLSearchPath.Relation) = (
                match.parts.last ?? "", match.relation
            )
            if relation.stored.sqlKey == name.sqlKey {
                // It has no alias, and DuckDB finds it in its own schema main.
                guard match.parts[0].sqlKey == SQLCatalog.name.sqlKey else { continue }
                replacements.append((match.range, "\(SQLCatalog.defaultSchema).\(name.sqlName)"))
            } else if leading.contains(name.sqlKey) {
                if checked.insert(relation.stored.sqlKey).inserted { try checkUnambiguous(match) }
                replacements.append((match.range, name.sqlName))
            } else {
                let alias: String =
                    aliases[relation.stored.sqlKey] ?? match.parts.joined(separator: ".")
                aliases[relation.stored.sqlKey] = alias
                replacements.append((match.range, alias.sqlName))
                spellings.add(qualifier: alias, writtenAs: match.parts)
            }
        }
    }

    private func match(_ parts: [String], at position: Int) -> Match? {
        for count in [3, 2] where parts.count > count {
            let qualifiers: [[UInt8]] = parts[..<(count - 1)].map(\.sqlKey)
            guard
                let source = sources[parts[count - 1].sqlKey]?.first(where: {
                    $0.relation.accepts(qualifiers: qualifiers)
                })
            else { continue }
            return Match(
                range: position..<position + 2 * count - 1, parts: Array(parts[..<count]),
                relation: source.relation)
        }
        return nil
    }

    /// Throws if anything else in the statement may be called by the table's name.
    private func checkUnambiguous(_ match: Match) throws(FlightError) {
        let name: String = match.parts.last ?? ""
        let key: [UInt8] = name.sqlKey
        let alike: [Source] = sources[key] ?? []
        let own = Set<Int>(alike.map { $0.reference.range.upperBound - 1 })
        let isAmbiguous: Bool =
            alike.contains { $0.relation.stored.sqlKey != match.relation.stored.sqlKey }
            || tokens.tokens.indices.contains {
                !own.contains($0) && !tokens.isSymbol($0 + 1, ".") && !tokens.isSymbol($0 - 1, ".")
                    && tokens.name($0)?.sqlKey == key
            }
        guard isAmbiguous else { return }
        throw .unsupported(
            "qualifying columns with both \(match.parts.joined(separator: ".")) and \(name), while something else is also called \(name),",
            "give the table an alias")
    }
}
