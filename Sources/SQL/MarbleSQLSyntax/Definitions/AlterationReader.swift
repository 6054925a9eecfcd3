/// Reads what follows `ALTER TABLE`.
struct AlterationReader {
    private typealias Action = SQLAlteration.Action

    private let input: DefinitionCursor
    private let ifExists: Bool
    private let table: String
    /// The position of the action.
    private let start: Int
    private var tokens: SQLTokens { input.tokens }

    init(_ input: DefinitionCursor) throws(SQLError) {
        self.input = input
        (ifExists, table) = (input.skip("IF", "EXISTS"), try input.takeTable())
        start = input.position
    }

    func read() throws(SQLError) -> SQLAlteration {
        let action = try action()
        try input.expectEnd(
            of: "ALTER TABLE", after: "the action", "specify one action per statement")
        return SQLAlteration(table: table, ifExists: ifExists, action: action)
    }

    private func action() throws(SQLError) -> Action {
        if input.isAtEnd { throw .syntax("expected an action after the table name in ALTER TABLE") }
        if !tokens.isUnbalanced, let retyping = try SQLRetyping(input) { return .retype(retyping) }
        input.position = start
        if input.skip("RENAME", "TO") {
            let other = try input.path.renamed(table, to: input.takeTableName())
            try input.expectEndAfterTable(of: "ALTER TABLE … RENAME TO")
            return .rename(to: other)
        }
        if input.skip("DROP", "CONSTRAINT") {
            let ifExists = input.skip("IF", "EXISTS")
            guard let name = input.takeName() else {
                throw .syntax("expected a name after DROP CONSTRAINT")
            }
            return .dropConstraint(name, ifExists: ifExists, isCascading: input.takeCascade())
        }
        if input.skip("ADD") { return try addition() }
        let action =
            try input.skip("ALTER") ? columnProperty() : TableClauses(input: input).action()
        if let action { return action }
        return try columnChange(with: SQLDeclarations())
    }

    /// What follows `ADD`.
    private func addition() throws(SQLError) -> Action {
        var declarations = SQLDeclarations()
        if !tokens.isUnbalanced {
            let keys = ForeignKeyReader(input: input, table: table)
            if let key = try keys.constraint(input.rest.range) { return .addForeignKey(key) }
            _ = (input.skip("COLUMN"), input.skip("IF", "NOT", "EXISTS"))
            declarations = try SQLDeclarations(removingFrom: [input.rest.range], by: keys)
            guard declarations.untyped.isEmpty else {
                throw .syntax("expected the name and the type of the added column")
            }
        }
        let isNamed = tokens.isWord(start + 1, "CONSTRAINT")
        let name = isNamed ? tokens.name(start + 2) : ""
        input.position = start + (isNamed ? 3 : 1)
        if let name, input.skip("UNIQUE") {
            return .addUnique(try IndexReader(input: input).uniqueColumns(), name: name)
        }
        if input.skip("CHECK"), let expression = input.takeGroup() {
            return .addCheck(tokens[expression], name: name ?? "")
        }
        guard tokens.first(["CHECK"], from: start) == nil else {
            throw .unsupported(
                "adding a CHECK constraint with ADD COLUMN", "add it afterwards with ADD CHECK")
        }
        guard input.skip("PRIMARY", "KEY") else { return try columnChange(with: declarations) }
        let malformed = "expected column names in parentheses after PRIMARY KEY"
        let columns = try input.takeNames { _ in malformed }
        guard tokens.isSymbol(input.position - 1, ")") else { throw .syntax(malformed) }
        return .addPrimaryKey(columns, name: name ?? "")
    }

    /// What follows `ALTER`; nil unless it changes a column's default, `NOT NULL` or identity.
    private func columnProperty() throws(SQLError) -> Action? {
        _ = input.skip("COLUMN")
        guard let column = input.takeName() else { return nil }
        if input.skip("SET", "NOT", "NULL") { return .setNullable(column: column, false) }
        if input.skip("DROP", "NOT", "NULL") { return .setNullable(column: column, true) }
        if input.skip("DROP", "DEFAULT") { return .setDefault(column: column, nil) }
        guard input.skip("SET", "DEFAULT") else {
            return try SequenceReader(input: input).identityChange().map {
                .identity(column: column, $0)
            }
        }
        guard !input.isAtEnd else { throw .syntax("expected an expression after SET DEFAULT") }
        let expression = tokens.items(input.rest.range)[0]
        input.position = expression.upperBound
        try ColumnClauses(tokens: tokens).check(expression, depth: 0)
        return .setDefault(column: column, tokens[expression])
    }

    /// Takes the whole action, whose meaning is left to DuckDB.
    private func columnChange(with declarations: SQLDeclarations) throws(SQLError) -> Action {
        let (isAdding, end) = (tokens.isWord(start, "ADD"), input.end)
        input.position = start + 1
        _ = input.skip("COLUMN")
        let notNull = input.rest.range.first { isAdding && isRequirement(at: $0) }
        try checkColumnChange(notNull: notNull)
        let clause = isAdding ? tokens.first(["DEFAULT"], from: input.position) : nil
        let expression = clause.map { clause in
            tokens[clause + 1..<(notNull.flatMap { $0 > clause ? $0 : nil } ?? end)]
        }
        _ = input.skip("IF", "NOT", "EXISTS")
        defer { input.position = end }
        return .column(
            SQLAlteration.ColumnChange(
                action: tokens[start..<min(clause ?? end, notNull ?? end)],
                name: isAdding ? input.takeName() : nil, defaultValue: expression,
                isRequired: notNull != nil, declarations: declarations,
                dropsWatermark: end == start + 2 && tokens.areWords(start, ["DROP", "WATERMARK"])))
    }

    /// Whether a `NOT NULL` at a position ends the statement or precedes `DEFAULT`.
    private func isRequirement(at position: Int) -> Bool {
        tokens.tokens[position].depth == 0 && tokens.areWords(position, ["NOT", "NULL"])
            && !tokens.isWord(position - 1, "IS")
            && (position + 2 == input.end || tokens.isWord(position + 2, "DEFAULT"))
    }

    /// Refuses an action that isn't about the column at the cursor, or gives it a constraint other than `notNull`.
    private func checkColumnChange(notNull: Int?) throws(SQLError) {
        let (column, subject) = (input.position, "ALTER TABLE … \(tokens[start..<input.end])")
        let isColumn = !input.isAt("CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK", "FOREIGN")
        let hasKey = tokens.first(["PRIMARY", "UNIQUE"], from: column) != nil
        if tokens.isWord(start, "ADD"), isColumn, hasKey {
            throw .unsupported(
                subject,
                "add the column first, and then its constraint with ADD PRIMARY KEY or ADD UNIQUE")
        }
        let clauses = ColumnClauses(tokens: tokens)
        let hasOtherClause = input.rest.range.contains {
            tokens.tokens[$0].depth == 0 && $0 != notNull
                && (clauses.beginsConstraint($0) || tokens.isSymbol($0, ",")
                    || tokens.isWord($0, "USING"))
        }
        // DuckDB reports a malformed change of a type.
        let isType = tokens.isWord(column + 1, "TYPE") || tokens.isWord(column + 2, "DATA")
        guard isColumn, !hasOtherClause, !tokens.isSymbol(column + 1, "."),
            tokens.isWord(start, "ADD", "DROP", "RENAME") || tokens.isWord(start, "ALTER") && isType
        else {
            throw .unsupported(
                subject,
                "ALTER TABLE can add, drop and rename columns, change their types, defaults and NOT NULL, add and drop constraints, and rename the table or partition it, or set and reset its options"
            )
        }
        try clauses.check(input.rest.range, depth: 0)
    }
}
