/// Replaces the relations, functions and types of PostgreSQL's catalog in a statement by macros.
///
/// Where the dialects give the same text different meanings, only a statement on the catalog alone gets PostgreSQL's.
struct CatalogRewriter {
    /// What becomes of one token.
    private struct Edit {
        /// From the inside outward.
        var before: [String] = []
        var text: String?
        var after: String = ""
    }

    private let tokens: SQLTokens
    private let vocabulary: CatalogVocabulary
    private let outline: ExpressionOutline
    /// Where macros become available. A stored definition must not depend on them.
    private let queryStart: Int
    private let found: TableReferences
    private let ownNames: OwnNames
    private var edits: [Int: Edit] = [:]
    private var readsCatalog: Bool = false
    private var readsTables: Bool = false
    /// Whether it calls a function such as `duckdb_tables`, whose rows have DuckDB's names for the database and its schemas.
    private var readsOwnCatalog: Bool = false
    /// The positions of the names of tables.
    private var tables: Set<Int> = []
    /// The opening parentheses of the calls in `FROM`.
    private var tableCalls: Set<Int> = []

    static let synonyms: [String: String] = [
        "json_build_object": "json_object", "json_build_array": "json_array",
    ]
    private static let types: [String: String] = [
        "oid": "UINTEGER", "xid": "UINTEGER", "name": "VARCHAR", "sql_identifier": "VARCHAR",
        "character_data": "VARCHAR", "yes_or_no": "VARCHAR", "cardinal_number": "INTEGER",
    ]
    private static let objectTypes: Set<String> = [
        "regclass", "regtype", "regnamespace", "regproc", "regprocedure", "regrole",
    ]
    /// The columns of type `regproc`.
    private static let procedures: Set<String> = ["typinput", "typoutput", "typreceive", "typsend"]
    /// The columns whose subscripts begin at 0, and whose text has spaces between the elements.
    private static let vectors: Set<String> = [
        "indkey", "indoption", "indclass", "indcollation", "proargtypes",
    ]
    /// The functions that DuckDB defines differently.
    private static let homonyms: Set<String> = [
        "format", "generate_series", "generate_subscripts", "string_to_array",
    ]
    private static let keywordFunctions: Set<String> = [
        "current_user", "session_user", "current_role", "current_catalog", "current_schema",
    ]
    private static let placeFunctions: Set<String> = [
        "current_catalog", "current_database", "current_schema", "current_schemas",
    ]
    private static let schemas: Set<String> = ["pg_catalog", "information_schema"]
    private static let prefix: String = CatalogVocabulary.prefix

    static func rewritten(
        _ tokens: SQLTokens, vocabulary: CatalogVocabulary, objects: some SQLOwnObjects
    ) -> SQLTokens {
        var rewriter = CatalogRewriter(tokens, vocabulary: vocabulary, objects: objects)
        return rewriter.rewrite()
    }

    private init(_ tokens: SQLTokens, vocabulary: CatalogVocabulary, objects: some SQLOwnObjects) {
        (self.tokens, self.vocabulary) = (tokens, vocabulary)
        outline = ExpressionOutline(tokens)
        // The statements that enclose a query have it rewritten by itself.
        queryStart = SQLResolvedText.start(of: tokens) ?? tokens.tokens.count
        found = TableReferences(tokens, from: queryStart)
        ownNames = OwnNames(tokens, found, columns: objects.columns)
    }

    private var readsOnlyCatalog: Bool { readsCatalog && ownNames.tables.isEmpty }

    private mutating func rewrite() -> SQLTokens {
        replaceRelations()
        for position in tokens.tokens.indices {
            if edits[position]?.text == nil, !tables.contains(position) { read(position) }
            if position >= queryStart { label(itemEndingAt: position) }
        }
        // A second set of tokens would take several times the memory of a long text.
        guard !edits.isEmpty else { return tokens }
        let text = tokens.text(
            replacing: edits.sorted { $0.key < $1.key }.map { position, edit in
                let range = position..<position + 1
                let text = edit.text ?? tokens.text(range)
                return (range, edit.before.reversed().joined() + text + edit.after)
            })
        return SQLTokens(text)
    }

    private func name(_ position: Int) -> String { tokens.name(position)?.lowercased() ?? "" }

    private mutating func replace(_ range: Range<Int>, by text: String) {
        for position in range {
            edits[position, default: Edit()].text = position == range.lowerBound ? text : ""
        }
    }

    private mutating func enclose(_ first: Int, _ last: Int, in before: String, _ after: String) {
        edits[first, default: Edit()].before.append(before)
        edits[last, default: Edit()].after += after
    }

    private mutating func replaceRelations() {
        readsOwnCatalog = found.calls.contains { $0.function.hasPrefix("duckdb_") }
        tableCalls = Set(found.calls.map { $0.source.lowerBound - 1 })
        readsTables =
            !found.references.isEmpty
            || tokens.tokens.indices.contains { tokens.isWord($0, "FROM") }
        for reference in found.references {
            let (range, own) = (reference.range, name(reference.range.upperBound - 1))
            tables.formUnion(range)
            let schema = reference.parts.dropLast().last?.lowercased() ?? "pg_catalog"
            let macro = schema == "pg_catalog" ? own : "\(schema)_\(own)"
            guard Self.schemas.contains(schema), vocabulary.relations.contains(macro),
                schema != "pg_catalog" || own.hasPrefix("pg_"),
                !ownNames.tables.contains(range.lowerBound),
                !reference.isTarget, !found.isCommonTable(reference.parts, at: range.lowerBound)
            else { continue }
            readsCatalog = true
            var call = "\(Self.prefix)\(macro)()"
            if tokens.isWord(range.lowerBound - 1, "TABLE") {
                replace(range.lowerBound - 1..<range.lowerBound, by: "FROM")
            } else if tokens.isWord(range.lowerBound - 1, "DESCRIBE", "SHOW", "SUMMARIZE") {
                call = "FROM \(call)"
            }
            replace(range, by: call + (reference.takesAlias ? " AS \(own.sqlName)" : ""))
        }
    }

    private mutating func read(_ position: Int) {
        if tokens.isText(position), readsOnlyCatalog { return readPattern(position) }
        guard case let own = name(position), !own.isEmpty else { return }
        let isQualified =
            tokens.isSymbol(position - 1, ".") && Self.schemas.contains(name(position - 2))
        let first = isQualified ? position - 2 : position
        let isInCast =
            tokens.isWord(first - 1, "AS")
            && outline.opening(of: position + (tokens.isSymbol(position + 1, "[") ? 3 : 1))
                .map { tokens.isWord($0 - 1, "CAST") } == true
        let isType = first > 2 && tokens.isCast(first - 2) || isInCast
        let isCall = tokens.isSymbol(position + 1, "(")
        let isColumnQualifier = readsCatalog && tokens.isSymbol(position + 1, ".")
        if isQualified, isType || isCall || isColumnQualifier { replace(first..<position, by: "") }
        if isType { return readType(first..<position + 1, isInCast: isInCast) }
        if tokens.isWord(first - 1, "COLLATE"), own == "default" || isQualified && own == "c" {
            return replace(first - 1..<position + 1, by: "")
        }
        if own == "operator", isCall, name(position + 2) == "pg_catalog",
            let close = tokens.closing(position + 1), close > position + 4
        {
            return replace(position..<close + 1, by: " \(tokens.text(position + 4..<close)) ")
        }
        if isCall, let synonym = Self.synonyms[own], !tokens.isLabel(first),
            !ownNames.definitions.contains(position)
        {
            return replace(first..<position + 1, by: synonym)
        }
        guard position >= queryStart else { return }
        if readsOwnCatalog, !readsCatalog, Self.placeFunctions.contains(own) { return }
        if isCall, ownNames.definitions.contains(position) { return }
        if isCall, !tokens.isLabel(first), let close = tokens.closing(position + 1) {
            return readCall(first, name: position, close: close)
        }
        // Unlike in PostgreSQL, a column may be named `user` without quotes.
        if Self.keywordFunctions.contains(own)
            || own == "user" && (readsOnlyCatalog || !readsTables),
            !ownNames.contains(position),
            tokens.word(position) != nil, !tokens.isLabel(position),
            !tokens.isSymbol(position + 1, ".")
        {
            return replace(position..<position + 1, by: "\(Self.prefix)\(own)()")
        }
        if readsCatalog, !ownNames.isColumn(position) { readColumn(position) }
    }

    private mutating func readCall(_ first: Int, name position: Int, close: Int) {
        var own = name(position)
        let isInFrom = tableCalls.contains(position + 1)
        if Self.homonyms.contains(own), !readsOnlyCatalog, first == position { return }
        if own == "current_setting", close == position + 3,
            let setting = tokens.string(position + 2)?.lowercased(),
            !vocabulary.settings.contains(setting), !setting.contains(".")
        {
            return
        }
        if isInFrom, vocabulary.relations.contains(own) {
            return replace(first..<position + 1, by: Self.prefix + own)
        }
        let isSet = vocabulary.setFunctions.contains(own)
        let isKnown = isSet || vocabulary.functions.contains(own)
        if isInFrom, isKnown || readsOnlyCatalog && own == "unnest" { nameColumn(of: own, close) }
        guard isKnown else { return }
        if Self.vectors.contains(name(close - 3)),
            (isSet ? vocabulary.setFunctions : vocabulary.functions).contains("vector_\(own)")
        {
            own = "vector_\(own)"
        }
        if vocabulary.functions.contains("\(own)_name"), isShown(endingAt: close) { own += "_name" }
        let (before, after) = isSet ? ("unnest(", "))") : isInFrom ? ("unnest([", ")])") : ("", ")")
        replace(first..<position + 1, by: before + Self.prefix + own)
        replace(close..<close + 1, by: after)
    }

    /// The alias of a function in `FROM` also names its column.
    private mutating func nameColumn(of function: String, _ close: Int) {
        guard !tokens.isWord(close + 1, "WITH") else { return }
        let alias = close + (tokens.isWord(close + 1, "AS") ? 2 : 1)
        if name(alias).isEmpty || TableReferences.followingWords.contains(tokens.word(alias) ?? "")
        {
            enclose(close, close, in: "", " AS \(function.sqlName)(\(function.sqlName))")
        } else if !tokens.isSymbol(alias + 1, "(") {
            enclose(alias, alias, in: "", "(\(name(alias).sqlName))")
        }
    }

    private mutating func readType(_ range: Range<Int>, isInCast: Bool) {
        let (own, end) = (name(range.upperBound - 1), range.upperBound)
        // An application may have its own type with one of these names.
        if let type = Self.types[own], readsCatalog || range.count > 1 || own == "oid" {
            return replace(range, by: type)
        }
        guard Self.objectTypes.contains(own) else { return }
        guard !tokens.isSymbol(end, "[") else { return replace(range, by: "UINTEGER") }
        let last = isInCast ? end : end - 1
        let start = outline.start(at: last)
        let isSequence = !isInCast && tokens.isWord(start - 2, "NEXTVAL")
        guard isSequence || start >= queryStart else { return }
        replace(range.lowerBound - (isInCast ? 1 : 2)..<end, by: "")
        let macro = Self.prefix + own + (isShown(endingAt: last) ? "_name" : "")
        if isInCast {
            replace(start..<start + 1, by: macro)
        } else if !isSequence {
            enclose(start, last, in: " \(macro)(", ")")
        }
    }

    /// Whether an operand is used as text. An object is then represented by its name instead of its OID.
    private func isShown(endingAt last: Int) -> Bool {
        outline.items[last]?.isCompared == false || isCastToText(last)
            || tokens.isSymbol(last + 1, "|") || tokens.isSymbol(outline.start(at: last) - 1, "|")
    }

    private func isCastToText(_ last: Int) -> Bool {
        guard tokens.isCast(last + 1) || tokens.isWord(last + 1, "AS") else { return false }
        let type = tokens.dottedName(at: last + (tokens.isCast(last + 1) ? 3 : 2))?.parts.last
        return ["text", "varchar", "name"].contains(type?.lowercased())
    }

    private mutating func readColumn(_ position: Int) {
        let (own, start) = (name(position), outline.start(at: position))
        if tokens.isWord(position - 1, "AS") {
            if readsOnlyCatalog, tokens.word(position) != nil {
                replace(position..<position + 1, by: own)
            }
        } else if tokens.areWords(position, ["SELECT", "FROM"]) {
            replace(position..<position + 1, by: "SELECT 1")
        } else if own == "tableoid" {
            // This hidden column only serves to look up comments, which don't exist.
            replace(start..<position + 1, by: "NULL::UINTEGER")
        } else if Self.procedures.contains(own), !isShown(endingAt: position) {
            let isComparedWithName =
                tokens.string(position + 2) != nil && !tokens.isCast(position + 3)
            if !isComparedWithName { enclose(start, position, in: "\(Self.prefix)regproc(", ")") }
        } else if Self.vectors.contains(own) {
            if tokens.isSymbol(position + 1, "["), let close = tokens.closing(position + 1) {
                let colons = tokens.outermost(in: position + 2..<close).filter {
                    tokens.isSymbol($0, ":") && !tokens.isCast($0) && !tokens.isCast($0 - 1)
                }
                for bound in [position + 1] + colons { enclose(bound, bound, in: "", "1 + ") }
            } else if isCastToText(position)
                || outline.items[position] != nil && tokens.tokens[position].depth == 0
            {
                enclose(start, position, in: "array_to_string(", ", ' ')")
            }
        }
    }

    private mutating func readPattern(_ literal: Int) {
        let isLowered = tokens.isWord(outline.start(at: literal) - 2, "LOWER")
        let position = literal + (isLowered && tokens.isSymbol(literal + 1, ")") ? 1 : 0)
        let start = outline.start(at: position)
        let last = position + (tokens.isCast(position + 1) && name(position + 3) != "" ? 3 : 0)
        guard !tokens.isSymbol(last + 1, "|"), !tokens.isSymbol(last + 1, ".") else { return }
        // This is how psql searches for a name, which it has converted to lowercase.
        let isName = tokens.isSymbol(start - 1, ")") && tokens.isSymbol(start - 2, "~")
        // DuckDB 1.5 matches the whole string.
        if isName || tokens.isSymbol(start - 1, "~") && !tokens.isSymbol(start - 2, "~") {
            enclose(start, last, in: "('(?s\(isName ? "i" : "")).*(?:' || ", " || ').*')")
        }
    }

    /// Gives a column the name that it has in PostgreSQL, instead of the rewritten text.
    private mutating func label(itemEndingAt last: Int) {
        guard let item = outline.items[last], !item.hasAlias, let label = outline.label(at: last),
            edits[last] != nil || edits[item.range.lowerBound] != nil
                || readsOnlyCatalog && label != last
        else { return }
        enclose(last, last, in: "", " AS \(name(label).sqlName) ")
    }
}
