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
    /// By each sequence of qualifiers and a name that can refer to them, as `sqlKey`.
    private var relations: [[[UInt8]]: SQLSearchPath.Relation] = [:]
    private(set) var replacements: [(range: Range<Int>, text: String)] = []
    /// The aliases of the relations that can't be called by their own names, by the `sqlKey` of their stored names.
    private(set) var aliases: [[UInt8]: String] = [:]
    private(set) var spellings = SQLSpellings()

    /// - Parameter taken: the first positions of names that aren't column references.
    init(_ tokens: SQLTokens, sources: [Source], taken: Set<Int>) throws(SQLError) {
        self.tokens = tokens
        // Most statements have no name of three parts.
        guard
            tokens.tokens.indices.contains(where: {
                tokens.isSymbol($0, ".") && tokens.isSymbol($0 + 2, ".")
            })
        else { return }
        for (reference, relation) in sources.reversed() {
            let (catalog, schema): ([UInt8], [UInt8]) = (
                relation.catalog.sqlKey, relation.schema.sqlKey
            )
            for qualifiers in [[schema], [catalog], [catalog, schema]] {
                relations[qualifiers + [reference.parts.last?.sqlKey ?? []]] = relation
            }
        }
        var matches: [Match] = []
        // The names that begin other references, as `t` does in `t.c`.
        var leading: Set<[UInt8]> = []
        for position in tokens.tokens.indices
        where tokens.isSymbol(position + 1, ".") && !tokens.isSymbol(position - 1, ".") {
            guard !taken.contains(position), let (parts, end) = tokens.dottedName(at: position)
            else { continue }
            if !tokens.isSymbol(end, "("), let match = match(parts, at: position) {
                matches.append(match)
            } else {
                leading.insert(parts[0].sqlKey)
            }
        }
        let ambiguous: Set<[UInt8]> = matches.isEmpty ? [] : ambiguousNames(among: sources)
        let target = sources.first { $0.reference.isTarget }?.relation.stored.sqlKey
        for match in matches {
            let (name, relation): (String, SQLSearchPath.Relation) = (
                match.parts.last ?? "", match.relation
            )
            if relation.stored.sqlKey == name.sqlKey, name.sqlKey == target,
                !ambiguous.contains(name.sqlKey)
            {
                // The search for a change's rows may read another relation under the table's name.
                replacements.append((match.range, name.sqlName))
            } else if relation.stored.sqlKey == name.sqlKey {
                // It has no alias, and DuckDB finds it in its own schema main.
                guard match.parts[0].sqlKey == SQLSearchPath.catalogName.sqlKey else { continue }
                replacements.append((match.range, "\(SQLSearchPath.defaultSchema).\(name.sqlName)"))
            } else if leading.contains(name.sqlKey) {
                guard !ambiguous.contains(name.sqlKey) else {
                    throw .unsupported(
                        "qualifying columns with both \(match.parts.joined(separator: ".")) and \(name), while something else is also called \(name),",
                        "give the table an alias")
                }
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
            guard let relation = relations[parts[..<count].map(\.sqlKey)] else { continue }
            return Match(
                range: position..<position + 2 * count - 1, parts: Array(parts[..<count]),
                relation: relation)
        }
        return nil
    }

    /// The `sqlKey` of each name that may also stand for something other than one of the tables.
    private func ambiguousNames(among sources: [Source]) -> Set<[UInt8]> {
        var names: Set<[UInt8]> = []
        var stored: [[UInt8]: [UInt8]] = [:]
        for (reference, relation) in sources {
            let (name, own): ([UInt8], [UInt8]) = (
                reference.parts.last?.sqlKey ?? [], relation.stored.sqlKey
            )
            if stored.updateValue(own, forKey: name) ?? own != own { names.insert(name) }
        }
        let tables = Set<Int>(sources.map { $0.reference.range.upperBound - 1 })
        for position in tokens.tokens.indices
        where !tables.contains(position) && !tokens.isSymbol(position + 1, ".")
            && !tokens.isSymbol(position - 1, ".")
        {
            if let name = tokens.name(position)?.sqlKey, stored[name] != nil { names.insert(name) }
        }
        return names
    }
}
