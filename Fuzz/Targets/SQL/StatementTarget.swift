import MarblePostgresDialect

@testable import MarbleSQLSyntax

/// The text of a statement, through the parser, the printer and every reader of opaque text.
enum StatementTarget {
    static func run(_ bytes: UnsafeRawBufferPointer) -> FuzzTarget.Outcome {
        let sql = String(decoding: bytes, as: UTF8.self)
        let text = SQLText(sql)
        let sites = RepeatedParameters(ParameterSites(text)).sites
        _ = (sites.insertions, sites.assigned, sites.all.map(sites.operand))
        _ = (
            SQLScript(sql), SQLValuesInsert(text), SQLTypeReferences(sql),
            text.numberingParameters()
        )
        _ = SQLColumnUse(by: text.subqueries, alias: "t")
        _ = try? ReadingStatement(text, pragmas: ["version"])
        _ = CatalogReference.replace(in: text) { _ in "x" }
        if let query = (try? SQLResolvedText(text, path: SQLSearchPath())).flatMap(
            SQLTableQuery.init)
        {
            _ = (query.tail(keeping: query.conjuncts), query.columnUse.mayRead("a"))
        }
        translate(sql)
        guard let statement = parse((try? SQLExplanation(text))?.statement ?? text) else {
            return .refused
        }
        _ = (statement.kind, TypingQuery(statement))
        guard case .rows(let change) = statement else { return .accepted }
        switch change {
        case .insert(let insert): _ = (insert.independentRowCount, insert.hasOnlyDefaults(at: 1))
        case .edit(var edit):
            _ = (SQLPointChange(edit), SQLKeyedUpdate(edit))
            try? edit.hideRowIdentity()
        }
        // The opaque parts may be no SQL, and can then be refused in their printed places.
        if let again = parse(SQLText(change.description)) {
            precondition(again.table == change.table, "printing has changed the table: \(change)")
        }
        return .accepted
    }

    private static let dialect: SQLDialect = .postgresSpellings(
        CatalogVocabulary(
            relations: ["pg_class"], functions: ["version"], setFunctions: ["generate_series"],
            settings: ["timezone"]),
        database: "marble")

    /// Every name is a table with a column of each kind.
    private struct AnyTable: DialectCatalog {
        func table(named parts: [String]) -> RelationOutline? {
            let types: [ValueType] = [
                ValueType(.int4), ValueType(.text), .openNumeric, ValueType(.jsonb),
                ValueType(.text).array,
            ]
            return RelationOutline(
                columns: Array(zip(["a", "b", "c", "d", "e"], types)), primaryKey: ["a"])
        }

        func isCatalogRelation(_ parts: [String]) -> Bool { false }
        func describe(_ query: String, isRequired: Bool) -> RelationOutline? { nil }
    }

    private static func translate(_ sql: String) {
        for mode in [PostgresTranslation.Mode.whole, .additions] {
            _ = try? PostgresTranslation(sql, mode: mode, parameterTypes: [], catalog: AnyTable())
        }
        _ = try? StatementTree(session: SQLText(sql), dialect: dialect, objects: NoObjects())
        guard let translation = try? SQLTranslation(sql, from: dialect, objects: NoObjects()) else {
            return
        }
        let sites = ValueSites(translation) { _ in true }
        _ = sites.all.map { (sites.isOption($0), sites.columnType(ofDefault: $0)) }
        if let marked = parse(SQLText(sites.statement { .value("$\($0 + 1)") })) {
            _ = TypingQuery(marked)
        }
    }

    private static func parse(_ text: SQLText) -> StatementTree? {
        try? StatementTree(SQLResolvedText(text, path: SQLSearchPath()), path: SQLSearchPath())
    }
}
