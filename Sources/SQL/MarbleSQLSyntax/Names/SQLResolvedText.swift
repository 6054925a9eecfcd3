/// A statement whose queries and changes of rows name all tables and views by their stored names: `s.t` becomes `"s.t" AS t`.
///
/// DuckDB can show tables to a single statement only in its schema `temp.main`, so it must not see any other schema.
package struct SQLResolvedText: Sendable {
    package var text: String { tokens.text(replacing: []) }
    /// The tokens of `text`.
    private(set) var tokens: SQLTokens
    /// The stored names that it reads, which needn't exist.
    package private(set) var relations: [String] = []
    package private(set) var spellings = SQLSpellings()
    /// Whether it names tables, and only in ways that bypass the search path.
    package private(set) var isQualified: Bool = false

    /// Whether it returns only the columns of its relations.
    package var isDescription: Bool { tokens.isWord(0, "DESCRIBE", "DESC", "SHOW") }

    package var isShow: Bool { tokens.isWord(0, "SHOW") }

    private typealias Replacement = SQLTokens.Replacement

    /// These take the name of a table as their first argument.
    static let tableArgumentFunctions: Set<String> = [
        "query_table", "histogram", "histogram_values",
    ]

    package init(_ sql: SQLText, path: SQLSearchPath) throws(SQLError) {
        try self.init(sql.tokens, path: path) { _ in false }
    }

    /// - Parameter isOuterCommonTable: whether the statement that passes this text to `query()` defines a name.
    private init(
        _ written: SQLTokens, path: SQLSearchPath, isOuterCommonTable: ([String]) -> Bool
    ) throws(SQLError) {
        tokens = try SequenceReferences.resolved(
            in: ConnectorReader.showingCreation(in: written), path: path)
        guard !tokens.isUnbalanced, let start = Self.start(of: tokens) else { return }
        tokens = try WindowFunctions.expanded(in: tokens, from: start, path: path)
        tokens = ViewWaitSetting.resolved(
            in: tokens, from: start, path: path, spellings: &spellings)
        let found = TableReferences(tokens, from: start)
        for schema in found.listedSchemas { try path.checkAccess(toSchema: schema) }
        var replacements: [Replacement] = []
        for call in found.calls {
            replacements += try resolve(call, path: path) {
                isOuterCommonTable($0) || found.isCommonTable($0, at: call.source.lowerBound)
            }
        }
        var sources: [QualifiedColumns.Source] = []
        for reference in found.references {
            let isCommonTable: Bool =
                !reference.isTarget
                && (isOuterCommonTable(reference.parts)
                    || found.isCommonTable(reference.parts, at: reference.range.lowerBound))
            guard !isCommonTable else { continue }
            var path: SQLSearchPath = path
            // The name may be that of a setting.
            if tokens.isWord(reference.range.lowerBound - 1, "SHOW") { path.defaultsToMain = true }
            let relation =
                reference.isTarget
                ? try path.target(reference.parts) : try path.relation(reference.parts)
            guard let relation else {
                // Tools qualify `information_schema` with their database, but DuckDB has it only in `system`.
                if reference.parts.count == 3,
                    reference.parts[0].sqlKey == SQLSearchPath.catalogName.sqlKey
                {
                    replacements.append((reference.range.prefix(1), " system"))
                }
                continue
            }
            sources.append((reference, relation))
            if !reference.isTarget { relations.append(relation.stored) }
        }
        isQualified =
            !sources.isEmpty && found.calls.isEmpty
            && sources.allSatisfy { Self.bypassesSearchPath($0.reference.parts) }
        let unaliased: [QualifiedColumns.Source] = sources.filter { $0.reference.takesAlias }
        let taken = Set<Int>(
            found.references.map(\.range.lowerBound) + replacements.map(\.range.lowerBound))
        let columns = try QualifiedColumns(tokens, sources: unaliased, taken: taken)
        let namesakes = try JoinedNamesakes(tokens, sources: unaliased, taken: taken)
        spellings.formUnion(columns.spellings)
        replacements += columns.replacements
        for (reference, relation) in sources {
            let isHidden: Bool =
                !reference.isTarget
                && (isOuterCommonTable([relation.stored])
                    || found.isCommonTable([relation.stored], at: reference.range.lowerBound))
            let alias: String? =
                columns.aliases[relation.stored.sqlKey]
                ?? namesakes.aliases[reference.range.lowerBound]
            if let text = replacement(
                for: reference, relation.stored, alias: alias, isHidden: isHidden)
            {
                // A quoted alias may follow without a space.
                replacements.append((reference.range, text + " "))
            }
        }
        tokens = tokens.replacing(replacements)
    }

    /// `main.t` and `temp.t` may be temporary tables, but `memory.t` is not.
    private static func bypassesSearchPath(_ parts: [String]) -> Bool {
        parts.count > 1
            && ![SQLSearchPath.defaultSchema, SQLSearchPath.temporaryName].contains {
                $0.sqlKey == parts[0].sqlKey
            }
    }

    /// Where the part of a statement begins that may name tables to read; nil if it has none. The query of a view is stored as
    /// it is written.
    static func start(of tokens: SQLTokens) -> Int? {
        guard tokens.isWord(0, "CREATE") else {
            let reads: Bool =
                tokens.beginsQuery(0) || tokens.isSymbol(0, "(")
                || tokens.isWord(0, "EXPLAIN", "INSERT", "UPDATE", "DELETE", "MERGE")
            return reads ? 0 : nil
        }
        guard let kind = tokens.first(["TABLE", "TYPE", "VIEW"]), !tokens.isWord(kind, "VIEW")
        else {
            return nil
        }
        return tokens.first(["AS"], from: kind).map { $0 + 1 }
    }

    /// What stands in the place of a reference; nil if DuckDB finds it as it is.
    ///
    /// - Parameter isHidden: whether a common table expression has the stored name.
    private mutating func replacement(
        for reference: TableReferences.Reference, _ stored: String, alias: String?, isHidden: Bool
    ) -> String? {
        let (parts, name): ([String], String) = (reference.parts, reference.parts.last ?? "")
        let table: String = (isHidden ? "\(SQLSearchPath.defaultSchema)." : "") + stored.sqlName
        guard stored.sqlKey != name.sqlKey else {
            // The node runs some statements itself if their table has no qualifier.
            let isOutermost: Bool = tokens.tokens[reference.range.lowerBound].depth == 0
            let isNeeded: Bool = isOutermost || parts[0].sqlKey == SQLSearchPath.catalogName.sqlKey
            return parts.count > 1 && isNeeded ? table : nil
        }
        let alias: String? = reference.takesAlias ? alias ?? name : nil
        spellings.add(table: stored, alias: alias, writtenAs: parts)
        return table + (alias.map { " AS \($0.sqlName)" } ?? "")
    }

    /// Resolves the query or the names that a table function takes as strings.
    private mutating func resolve(
        _ call: TableReferences.Call, path: SQLSearchPath, isCommonTable: ([String]) -> Bool
    ) throws(SQLError) -> [Replacement] {
        let argument: Range<Int> = call.source
        let isQuery: Bool = call.function == "query"
        guard isQuery || Self.tableArgumentFunctions.contains(call.function) else { return [] }
        let open: Int = argument.lowerBound + (tokens.isWord(argument.lowerBound, "ARRAY") ? 1 : 0)
        let isList: Bool =
            !isQuery && tokens.isSymbol(open, "[") && tokens.closing(open) == argument.last
        let items: [Range<Int>] =
            isList ? tokens.outermostItems(in: open + 1..<argument.upperBound - 1) : [argument]
        var replacements: [Replacement] = []
        for item in items where !item.isEmpty {
            let literal: String? = tokens.anyString(item)
            if isQuery, let literal {
                let nested = try SQLResolvedText(
                    tokens.content(of: item, literal: literal), path: path,
                    isOuterCommonTable: isCommonTable)
                relations += nested.relations
                spellings.formUnion(nested.spellings)
                replacements.append((item, nested.text.sqlText))
            } else if !isQuery, let parts = name(in: item) {
                guard !isCommonTable(parts),
                    let stored = try path.relation(parts)?.stored
                else { continue }
                relations.append(stored)
                if parts != [stored] { replacements.append((item, stored.sqlName.sqlText)) }
            } else if !path.isPlain {
                throw .unsupported(
                    "\(call.function)() with this argument, in a session or view that has a setting, a default schema or temporary tables,",
                    "pass a plain string literal, and put a name with special characters in double quotes"
                )
            }
        }
        return replacements
    }

    /// The parts of an argument that is nothing but a dotted name, or a string with one.
    private func name(in argument: Range<Int>) -> [String]? {
        let text = tokens.content(of: argument, literal: tokens.anyString(argument))
        guard !text.isUnbalanced, let (parts, end) = text.dottedName(at: 0),
            end == text.tokens.count
        else { return nil }
        return parts
    }
}
