/// Gives distinct aliases to joined tables of different schemas that have the same name, as in `a.t JOIN b.t`.
///
/// DuckDB tells such tables apart by their schemas, which it doesn't see once both are `… AS t`.
struct JoinedNamesakes {
    private struct Group: Hashable {
        var scope: Int
        var name: [UInt8]
    }

    /// By the first position of the table's name.
    private(set) var aliases: [Int: String] = [:]

    /// - Parameter taken: the first positions of names that aren't column references.
    init(_ tokens: SQLTokens, sources: [QualifiedColumns.Source], taken: Set<Int>)
        throws(SQLError)
    {
        guard sources.count > 1 else { return }
        let groups: [Group: [QualifiedColumns.Source]] = Dictionary(grouping: sources) {
            Group(scope: $0.reference.scope, name: $0.reference.parts.last?.sqlKey ?? [])
        }.filter { Set($0.value.map(\.relation.stored.sqlKey)).count > 1 }
        guard !groups.isEmpty else { return }
        var qualifiers: Set<[UInt8]> = []
        for position in tokens.tokens.indices
        where tokens.isSymbol(position + 1, ".") && !tokens.isSymbol(position - 1, ".")
            && !taken.contains(position)
        {
            if let name = tokens.name(position) { qualifiers.insert(name.sqlKey) }
        }
        for (group, members) in groups {
            for (reference, relation) in members {
                let name: String = reference.parts.last ?? ""
                // Only DuckDB knows which table has the column in `t.c`, so both must remain `t`.
                if !qualifiers.contains(group.name) {
                    aliases[reference.range.lowerBound] =
                        "\(relation.catalog).\(relation.schema).\(name)"
                } else if reference.isTarget, tokens.isWord(reference.range.lowerBound - 2, "MERGE")
                {
                    throw .unsupported(
                        "qualifying columns with \(name) in a MERGE of two tables of that name",
                        "give the tables aliases")
                }
            }
        }
    }
}
