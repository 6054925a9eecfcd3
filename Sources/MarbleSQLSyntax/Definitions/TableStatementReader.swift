/// Reads `CREATE`, `ALTER`, `DROP` and `TRUNCATE` of a table.
struct TableStatementReader {
    let tokens: SQLTokens
    var position: Int
    let path: SQLSearchPath

    private var end: Int { tokens.tokens.count }

    mutating func skip(_ words: String...) -> Bool { tokens.skip(words, at: &position) }

    /// The stored name of an existing table.
    mutating func name() throws(SQLError) -> String {
        let parts: [String] = try nameParts()
        return try path.existing(parts)
    }

    private mutating func nameParts() throws(SQLError) -> [String] {
        try tokens.takeTableName(at: &position)
    }

    private func expectEnd(of statement: String) throws(SQLError) {
        guard position < end else { return }
        throw .unsupported(
            "\(statement) with \(tokens.text(position..<end)) after the table name",
            "specify one table per statement")
    }

    mutating func truncate() throws(SQLError) -> String {
        position += 1
        _ = skip("TABLE")
        let table = try name()
        guard !skip("RESTART", "IDENTITY") else {
            throw .unsupported(
                "TRUNCATE with RESTART IDENTITY",
                "restart the column afterwards with ALTER TABLE … ALTER COLUMN … RESTART")
        }
        try expectEnd(of: "TRUNCATE")
        return table
    }

    /// Nil for what isn't a table.
    mutating func create(with declared: SQLDeclarations = SQLDeclarations()) throws(SQLError)
        -> SQLCreation?
    {
        let start = position
        position += 1
        let isReplacing = skip("OR", "REPLACE")
        let isTemporary: Bool = tokens.takeTemporary(at: &position)
        guard skip("TABLE") else { return nil }
        let ifNotExists = skip("IF", "NOT", "EXISTS")
        guard !isReplacing || !ifNotExists else {
            throw .syntax("OR REPLACE can't be combined with IF NOT EXISTS")
        }
        let parts: [String] = try nameParts()
        let table: String = try path.created(parts, isTemporary: isTemporary)
        let columnsStart = position
        if tokens.isSymbol(position, "("), let close = tokens.closing(position) {
            var found: SQLDeclarations = declared
            if declared.isEmpty, !tokens.isUnbalanced,
                let rest = try found.read(
                    tokens.items(position + 1..<close, depth: 1),
                    by: ForeignKeyReader(tokens: tokens, path: path, table: table, createdAs: parts)
                )
            {
                var reader: TableStatementReader = TableStatementReader(
                    tokens: rest, position: start, path: path)
                return try reader.create(with: found)
            }
            try ColumnClauses(tokens: tokens).check(position + 1..<close, depth: 1)
            position = close + 1
        }
        let columns = columnsStart..<position
        let clauses = TableClauses(tokens: tokens)
        let (partitionKey, options) = try clauses.take(at: &position)
        let rest = position..<end
        let query = try skip("AS") ? takeCreationQuery() : nil
        guard position == end else {
            throw .unsupported(
                "CREATE TABLE with \(tokens.text(position..<end))",
                "specify column definitions or AS and a query, and optionally PARTITIONED BY (…)")
        }
        guard query == nil || declared.isEmpty else {
            throw .syntax("CREATE TABLE … AS takes only the names of columns")
        }
        if query != nil { try clauses.checkCreation(partitionKey, query: rest) }
        let columnClauses = ColumnClauses(tokens: tokens)
        let definition: [String] = [columnClauses.text(columns, table: table), tokens.text(rest)]
            .filter { !$0.isEmpty }
        return SQLCreation(
            table: table, ifNotExists: ifNotExists, isReplacing: isReplacing,
            text: "CREATE TEMP TABLE \(StatementTree.target) \(definition.joined(separator: " "))",
            reads: query, partitionKey: partitionKey, options: options,
            checkNames: columnClauses.names(of: "CHECK", in: columns),
            uniqueNames: columnClauses.names(of: "UNIQUE", in: columns),
            primaryKeyName: columnClauses.names(of: "PRIMARY", in: columns).first ?? "",
            declarations: declared)
    }

    /// The query of `CREATE TABLE … AS`, without `WITH [NO] DATA`.
    private mutating func takeCreationQuery() throws(SQLError) -> String {
        let suffix = [["WITH", "DATA"], ["WITH", "NO", "DATA"]].first {
            end - $0.count > position && tokens.areWords(end - $0.count, $0)
        }
        let listEnd = tokens.first(["FROM", "WHERE", "GROUP", "ORDER"], from: position) ?? end
        if let collation = tokens.first(["COLLATE"], from: position), collation < listEnd {
            try ColumnClauses(tokens: tokens).check(collation..<collation + 1, depth: 0)
        }
        defer { position = end }
        return tokens.text(position..<end - (suffix?.count ?? 0))
    }

    /// Nil for what isn't a table.
    mutating func drop() throws(SQLError) -> StatementTree? {
        position += 1
        guard skip("TABLE") else { return nil }
        let ifExists = skip("IF", "EXISTS")
        let table = try name()
        let isCascading: Bool = !skip("RESTRICT") && skip("CASCADE")
        try expectEnd(of: "DROP TABLE")
        return .drop(table: table, ifExists: ifExists, isCascading: isCascading)
    }

    /// Nil for what isn't a table.
    mutating func alter() throws(SQLError) -> StatementTree? {
        position += 1
        guard skip("TABLE") else { return nil }
        let ifExists = skip("IF", "EXISTS")
        let table = try name()
        let action = position
        if skip("RENAME", "TO") {
            let parts: [String] = try nameParts()
            let other: String = try path.renamed(table, to: parts)
            try expectEnd(of: "ALTER TABLE … RENAME TO")
            return .rename(table: table, to: other, ifExists: ifExists)
        }
        guard action < end else {
            throw .syntax("expected an action after the table name in ALTER TABLE")
        }
        var indexReader = IndexReader(self)
        if let change = try indexReader.addUnique(to: table, ifExists: ifExists) {
            return .index(change)
        }
        if let key = try TableClauses(tokens: tokens).partitionKey(setAt: action) {
            return .partition(table: table, by: key, ifExists: ifExists)
        }
        if let options = try TableClauses(tokens: tokens).options(changedAt: action) {
            return .options(table: table, options, ifExists: ifExists)
        }
        if tokens.isWord(action, "ADD"), !tokens.isUnbalanced,
            let alteration = try addition(to: table, ifExists: ifExists)
        {
            return .alter(alteration)
        }
        let constraints = ConstraintClauses(tokens: tokens)
        if let change = try constraints.change(at: action) {
            return .alter(
                SQLAlteration(
                    table: table, ifExists: ifExists, text: "", constraint: change,
                    constraintName: tokens.areWords(action, ["ADD", "CONSTRAINT"])
                        ? tokens.name(action + 2) ?? "" : ""))
        }
        let notNull: Int? = tokens.isWord(action, "ADD") ? constraints.notNull(from: action) : nil
        let word = tokens.tokens[action].kind
        position += 1
        _ = skip("COLUMN")
        let isColumn = !tokens.isWord(
            position, "CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK", "FOREIGN")
        let isField = position + 1 < end && tokens.tokens[position + 1].kind == .symbol(".")
        let hasConstraint =
            isField
            || (position..<end).contains {
                tokens.tokens[$0].depth == 0
                    && (tokens.areWords($0, ["NOT", "NULL"]) && $0 != notNull
                        || tokens.isSymbol($0, ",")
                        || tokens.isWord($0, "PRIMARY", "UNIQUE", "CHECK", "REFERENCES", "USING"))
            }
        if word == .word("ADD"), isColumn,
            tokens.first(["PRIMARY", "UNIQUE"], from: position) != nil
        {
            throw .unsupported(
                "ALTER TABLE … \(tokens.text(action..<end))",
                "add the column first, and then its constraint with ADD PRIMARY KEY or ADD UNIQUE")
        }
        let isType = tokens.isWord(position + 1, "TYPE") || tokens.isWord(position + 2, "DATA")
        guard isColumn, !hasConstraint,
            word == .word("ADD") || word == .word("DROP") || word == .word("RENAME")
                || word == .word("ALTER") && isType
        else {
            throw .unsupported(
                "ALTER TABLE … \(tokens.text(action..<end))",
                "ALTER TABLE can add, drop and rename columns, change their types, defaults and NOT NULL, add and drop constraints, and rename the table or partition it, or set and reset its options"
            )
        }
        let clauses = ColumnClauses(tokens: tokens)
        try clauses.check(position..<end, depth: 0)
        let clause = word == .word("ADD") ? tokens.first(["DEFAULT"], from: position) : nil
        var alteration = SQLAlteration(
            table: table, ifExists: ifExists,
            text:
                "ALTER TABLE \(StatementTree.target) \(tokens.text(action..<min(clause ?? end, notNull ?? end)))"
        )
        alteration.isRequired = notNull != nil
        if let clause {
            let expression: Range<Int> =
                clause + 1..<(notNull.flatMap { $0 > clause ? $0 : nil } ?? end)
            alteration.hasVolatileDefault = clauses.isVolatile(expression)
            _ = skip("IF", "NOT", "EXISTS")
            alteration.defaultColumn = tokens.name(position)
            alteration.defaultValue = tokens.text(expression)
        }
        return .alter(alteration)
    }

    /// An action `ADD` that has declarations; nil for one without.
    private func addition(to table: String, ifExists: Bool) throws(SQLError) -> SQLAlteration? {
        let keys: ForeignKeyReader = ForeignKeyReader(tokens: tokens, path: path, table: table)
        var (column, found): (Int, SQLDeclarations) = (position + 1, SQLDeclarations())
        if let key = try keys.constraint(column..<end) {
            return SQLAlteration(
                table: table, ifExists: ifExists, text: "", constraint: .addForeignKey(key))
        }
        for words in [["COLUMN"], ["IF", "NOT", "EXISTS"]] { _ = tokens.skip(words, at: &column) }
        guard let rest = try found.read([column..<end], by: keys) else { return nil }
        var reader: TableStatementReader = TableStatementReader(
            tokens: rest, position: 0, path: path)
        guard !rest.isWord(column + 1, "AS"), case .alter(var alteration)? = try reader.alter()
        else { throw .syntax("expected the name and the type of the added column") }
        alteration.declarations = found
        return alteration
    }

}
