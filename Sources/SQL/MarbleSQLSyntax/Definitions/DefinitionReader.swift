/// Reads DDL.
struct DefinitionReader {
    private let input: DefinitionCursor
    private var tokens: SQLTokens { input.tokens }
    private var path: SQLSearchPath { input.path }

    init(_ tokens: SQLTokens, path: SQLSearchPath) { input = DefinitionCursor(tokens, path: path) }

    /// Nil for any other statement, and for an unbalanced one that isn't about a table.
    func read() throws(SQLError) -> StatementTree? {
        if let change = try ConnectorReader(input: input).read() {
            return .object(.connector(change))
        }
        if input.skip("CREATE") { return try create() }
        if input.skip("TRUNCATE") { return try truncate() }
        if input.skip("ALTER", "TABLE") { return .alter(try AlterationReader(input).read()) }
        if input.skip("DROP", "TABLE") {
            let ifExists = input.skip("IF", "EXISTS")
            let (table, isCascading) = (try input.takeTable(), input.takeCascade())
            try input.expectEndAfterTable(of: "DROP TABLE")
            return .drop(table: table, ifExists: ifExists, isCascading: isCascading)
        }
        guard !tokens.isUnbalanced else { return nil }
        if input.skip("DROP", "INDEX") { return .index(try IndexReader(input: input).drop()) }
        if input.skip("DROP", "TYPE") { return .type(try SQLTypeChange(dropping: input)) }
        return try objectChange().map { .object($0) }
    }

    private func create() throws(SQLError) -> StatementTree? {
        let isReplacing = input.skip("OR", "REPLACE")
        let isTemporary = ["TEMP", "TEMPORARY"].contains {
            input.skip($0) || input.skip("LOCAL", $0)
        }
        if input.skip("TABLE") { return .create(try SQLCreation(input, isTemporary: isTemporary)) }
        guard !tokens.isUnbalanced else { return nil }
        if input.skip("TYPE") { return .type(try SQLTypeChange(input, isTemporary: isTemporary)) }
        if input.skip("SEQUENCE") {
            return .object(
                .sequence(try SequenceReader(input: input).create(isTemporary: isTemporary)))
        }
        if input.skip("MATERIALIZED", "VIEW") {
            if isTemporary { throw .unsupported("a temporary materialized view", "omit TEMPORARY") }
            return .object(try createMaterializedView())
        }
        if input.skip("SECURE", "VIEW") {
            throw .unsupported(
                "CREATE SECURE VIEW", "a view runs with the permissions of its reader")
        }
        let isRecursive = input.skip("RECURSIVE", "VIEW")
        if isRecursive || input.skip("VIEW") {
            return .object(try createView(isTemporary: isTemporary, isRecursive: isRecursive))
        }
        guard !isTemporary else { return nil }
        if input.skip("SCHEMA") {
            let ifExists = try input.takeIfExists()
            let name = try SettingReader.schema(input.takeParts("the name of a schema"))
            try input.expectEnd(of: "CREATE SCHEMA")
            return .object(.createSchema(name, ifExists))
        }
        let isUnique = input.skip("UNIQUE")
        guard input.skip("INDEX") else { return nil }
        guard !isReplacing else {
            throw .unsupported("CREATE OR REPLACE INDEX", "drop the index, and create it again")
        }
        return .index(try IndexReader(input: input).create(isUnique: isUnique))
    }

    private func truncate() throws(SQLError) -> StatementTree {
        _ = input.skip("TABLE")
        let table = try input.takeTable()
        guard !input.skip("RESTART", "IDENTITY") else {
            throw .unsupported(
                "TRUNCATE with RESTART IDENTITY",
                "restart the column afterwards with ALTER TABLE … ALTER COLUMN … RESTART")
        }
        _ = input.skip("CONTINUE", "IDENTITY")
        guard !input.takeCascade() else {
            throw .unsupported(
                "TRUNCATE with CASCADE",
                "foreign keys aren't enforced, so omit it, and truncate each table")
        }
        try input.expectEndAfterTable(of: "TRUNCATE")
        return .truncate(table: table, isDelete: false)
    }

    private func objectChange() throws(SQLError) -> SQLObjectChange? {
        if input.skip("DROP", "SEQUENCE") || input.skip("ALTER", "SEQUENCE") {
            return .sequence(try SequenceReader(input: input).change())
        }
        if input.skip("DROP", "SCHEMA") {
            let ifExists = input.skip("IF", "EXISTS")
            let name = try SettingReader.schema(input.takeParts("the name of a schema"))
            return .dropSchema(name, ifExists: ifExists, isCascading: try endDrop(of: "SCHEMA"))
        }
        if input.skip("DROP", "VIEW") {
            let (ifExists, name) = (input.skip("IF", "EXISTS"), try path.existing(takeViewName()))
            return .dropView(name, ifExists: ifExists, isCascading: try endDrop(of: "VIEW"))
        }
        if input.skip("DROP", "MATERIALIZED", "VIEW") {
            let ifExists = input.skip("IF", "EXISTS")
            let name = try path.droppedMaterializedView(takeViewName())
            return .dropMaterializedView(
                name, ifExists: ifExists, isCascading: try endDrop(of: "MATERIALIZED VIEW"))
        }
        if input.skip("REFRESH", "MATERIALIZED", "VIEW") {
            // A refresh never blocks readers.
            if tokens.name(input.position + 1) != nil { _ = input.skip("CONCURRENTLY") }
            let name = try path.existing(takeViewName())
            let range = try SQLBucketRange(input)
            _ = input.skip("WITH", "DATA")
            try input.expectEnd(of: "REFRESH MATERIALIZED VIEW")
            return range.map { .refreshBuckets(name, $0) } ?? .refreshMaterializedView(name)
        }
        if input.skip("ALTER", "MATERIALIZED", "VIEW") { return try alterMaterializedView() }
        return try input.skip("ALTER", "VIEW") ? alterView() : nil
    }

    /// Takes the end of a `DROP`, and returns whether it has `CASCADE`.
    private func endDrop(of kind: String) throws(SQLError) -> Bool {
        let isCascading = input.takeCascade()
        try input.expectEnd(of: "DROP \(kind)")
        return isCascading
    }

    // MARK: Views

    private func createView(isTemporary: Bool, isRecursive: Bool) throws(SQLError)
        -> SQLObjectChange
    {
        let (ifExists, parts, aliases) = try (input.takeIfExists(), takeViewName(), takeAliases())
        guard input.skip("AS") else {
            throw input.isAt("WITH")
                ? .unsupported("CREATE VIEW with options", "omit WITH (…)")
                : .syntax("expected AS and a query after the name in CREATE VIEW")
        }
        guard input.isAtQuery else { throw .syntax("expected a query after AS in CREATE VIEW") }
        guard input.rest(before: "CHECK", "OPTION") == nil else {
            throw .unsupported("WITH CHECK OPTION", "views are read-only")
        }
        var query = input.rest.description
        if isRecursive {
            guard !aliases.isEmpty else {
                throw .syntax("CREATE RECURSIVE VIEW needs a list of columns after the name")
            }
            let (name, list) = ((parts.last ?? "").sqlName, aliases.sqlList)
            query = "WITH RECURSIVE \(name)(\(list)) AS (\(query)) SELECT \(list) FROM \(name)"
        }
        let name = try path.created(parts, isTemporary: isTemporary)
        return .createView(SQLView(name: name, aliases: aliases, query: query), ifExists)
    }

    private func createMaterializedView() throws(SQLError) -> SQLObjectChange {
        let ifExists = try input.takeIfExists()
        let (name, aliases) = try (path.created(takeViewName()), takeAliases())
        let (key, options) = try TableClauses(input: input).take(SQLMaterializedView.optionNames)
        guard input.skip("AS"), input.isAtQuery else {
            throw .syntax("expected AS and a query after the name in CREATE MATERIALIZED VIEW")
        }
        guard !tokens.areWords(input.end - 3, ["WITH", "NO", "DATA"]) else {
            throw .unsupported("WITH NO DATA", "a materialized view is filled when it is created")
        }
        var query = input.rest(before: "WITH", "DATA") ?? input.rest
        let emission = ["EMIT", "ON", "WINDOW", "CLOSE"]
        let isFinal =
            query.range.count > emission.count
            && tokens.areWords(query.range.upperBound - emission.count, emission)
        if isFinal { query = tokens[query.range.dropLast(emission.count)] }
        let view = SQLView(name: name, aliases: aliases, query: query.description)
        return .createMaterializedView(
            SQLMaterializedView(view, key: key, options: options, isFinal: isFinal), ifExists)
    }

    private func alterView() throws(SQLError) -> SQLObjectChange {
        let (ifExists, name) = (input.skip("IF", "EXISTS"), try path.existing(takeViewName()))
        guard input.skip("RENAME", "TO") else {
            throw .unsupported(
                "ALTER VIEW … \(input.rest)",
                "ALTER VIEW can only rename the view; use CREATE OR REPLACE VIEW for other changes")
        }
        let other = try path.renamed(name, to: takeViewName())
        try input.expectEnd(of: "ALTER VIEW … RENAME TO")
        return .renameView(name, to: other, ifExists: ifExists)
    }

    private func alterMaterializedView() throws(SQLError) -> SQLObjectChange {
        let (ifExists, name) = (input.skip("IF", "EXISTS"), try path.existing(takeViewName()))
        if input.skip("RENAME", "TO") {
            let other = try path.renamed(name, to: takeViewName())
            try input.expectEnd(of: "ALTER MATERIALIZED VIEW … RENAME TO")
            return .alterMaterializedView(name, .rename(to: other), ifExists: ifExists)
        }
        if case let isPaused = input.skip("PAUSE"), isPaused || input.skip("RESUME") {
            try input.expectEnd(of: "ALTER MATERIALIZED VIEW … \(isPaused ? "PAUSE" : "RESUME")")
            return .pauseMaterializedView(name, isPaused: isPaused, ifExists: ifExists)
        }
        let rest = input.rest
        guard let action = try TableClauses(input: input).action(SQLMaterializedView.optionNames),
            case .options = action
        else {
            throw .unsupported(
                "ALTER MATERIALIZED VIEW … \(rest)",
                "its actions are SET (…), RESET (…), RENAME TO, PAUSE and RESUME; use CREATE OR REPLACE MATERIALIZED VIEW for other changes"
            )
        }
        return .alterMaterializedView(name, action, ifExists: ifExists)
    }

    private func takeViewName() throws(SQLError) -> [String] {
        try input.takeParts("the name of a view")
    }

    private func takeAliases() throws(SQLError) -> [String] {
        try input.takeNames { _ in "expected a list of column names after the name in CREATE VIEW" }
    }
}
