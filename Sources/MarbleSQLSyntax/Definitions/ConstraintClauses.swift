package import MarbleQuery

/// An action of `ALTER TABLE` that changes a default or a constraint.
package enum SQLConstraintChange: Sendable, Equatable {
    /// The expression is nil for `DROP DEFAULT`.
    case setDefault(column: String, expression: String?)
    case setNullable(column: String, Bool)
    case addPrimaryKey([String])
    /// What `dropConstraint` becomes for the primary key's name.
    case dropPrimaryKey
    case addCheck(expression: String)
    case addForeignKey(ForeignKey)
    case dropConstraint(String, ifExists: Bool, isCascading: Bool)
    case identity(column: String, IdentityChange)

    package enum IdentityChange: Sendable, Equatable {
        case add(ColumnIdentity)
        case drop(ifExists: Bool)
        case restart(Int64?)
        case setAlways(Bool)
    }
}

/// Reads the actions of `ALTER TABLE` that change defaults and constraints.
struct ConstraintClauses {
    let tokens: SQLTokens

    private var end: Int { tokens.tokens.count }

    /// Nil for another action.
    func change(at action: Int) throws(SQLError) -> SQLConstraintChange? {
        if tokens.isWord(action, "ALTER") {
            return try columnChange(at: action + (tokens.isWord(action + 1, "COLUMN") ? 2 : 1))
        }
        if tokens.areWords(action, ["DROP", "CONSTRAINT"]) {
            var position: Int = action + 2
            let ifExists: Bool = tokens.skip(["IF", "EXISTS"], at: &position)
            guard let name = tokens.name(position) else {
                throw .syntax("expected a name after DROP CONSTRAINT")
            }
            try expectEnd(
                at: position + (tokens.isWord(position + 1, "CASCADE", "RESTRICT") ? 2 : 1))
            return .dropConstraint(
                name, ifExists: ifExists, isCascading: tokens.isWord(position + 1, "CASCADE"))
        }
        guard tokens.isWord(action, "ADD") else { return nil }
        let kind: Int = action + (tokens.isWord(action + 1, "CONSTRAINT") ? 3 : 1)
        if tokens.isWord(kind, "CHECK"), tokens.isSymbol(kind + 1, "("),
            let close = tokens.closing(kind + 1)
        {
            try expectEnd(at: close + 1)
            return .addCheck(expression: tokens.text(kind + 2..<close))
        }
        guard tokens.first(["CHECK"], from: action) == nil else {
            throw .unsupported(
                "adding a CHECK constraint with ADD COLUMN", "add it afterwards with ADD CHECK")
        }
        return tokens.areWords(kind, ["PRIMARY", "KEY"])
            ? .addPrimaryKey(try keyColumns(at: kind + 2)) : nil
    }

    /// The position of `NOT NULL` in `ADD COLUMN`, if it ends the statement or precedes `DEFAULT`.
    func notNull(from start: Int) -> Int? {
        (start..<end).first {
            tokens.tokens[$0].depth == 0 && tokens.areWords($0, ["NOT", "NULL"])
                && !tokens.isWord($0 - 1, "IS")
                && ($0 + 2 == end || tokens.isWord($0 + 2, "DEFAULT"))
        }
    }

    private func identityChange(at position: Int) throws(SQLError) -> SQLConstraintChange
        .IdentityChange?
    {
        var reader: SequenceOptionReader = SequenceOptionReader(tokens: tokens, position: position)
        let change: SQLConstraintChange.IdentityChange
        if reader.skip("DROP", "IDENTITY") {
            change = .drop(ifExists: reader.skip("IF", "EXISTS"))
        } else if reader.skip("RESTART") {
            change = .restart(try reader.restartValue())
        } else if reader.skip("SET", "GENERATED", "ALWAYS") {
            change = .setAlways(true)
        } else if reader.skip("SET", "GENERATED", "BY", "DEFAULT") {
            change = .setAlways(false)
        } else if reader.skip("ADD"), let identity = try reader.identity() {
            change = .add(identity)
        } else {
            return nil
        }
        try expectEnd(at: reader.position)
        return change
    }

    private func columnChange(at position: Int) throws(SQLError) -> SQLConstraintChange? {
        if let column = tokens.name(position), let change = try identityChange(at: position + 1) {
            return .identity(column: column, change)
        }
        guard let column = tokens.name(position), tokens.isWord(position + 1, "SET", "DROP") else {
            return nil
        }
        let isSet: Bool = tokens.isWord(position + 1, "SET")
        if tokens.areWords(position + 2, ["NOT", "NULL"]) {
            try expectEnd(at: position + 4)
            return .setNullable(column: column, !isSet)
        }
        guard tokens.isWord(position + 2, "DEFAULT") else { return nil }
        let start: Int = position + 3
        guard isSet else {
            try expectEnd(at: start)
            return .setDefault(column: column, expression: nil)
        }
        guard start < end else { throw .syntax("expected an expression after SET DEFAULT") }
        let expression: Range<Int> = tokens.items(start..<end)[0]
        try expectEnd(at: expression.upperBound)
        try ColumnClauses(tokens: tokens).check(expression, depth: 0)
        return .setDefault(column: column, expression: tokens.text(expression))
    }

    private func keyColumns(at position: Int) throws(SQLError) -> [String] {
        let malformed = SQLError.syntax("expected column names in parentheses after PRIMARY KEY")
        guard tokens.isSymbol(position, "("), let close = tokens.closing(position),
            tokens.isSymbol(close, ")")
        else { throw malformed }
        try expectEnd(at: close + 1)
        return try tokens.names(between: position, and: close) { _ in malformed }
    }

    private func expectEnd(at position: Int) throws(SQLError) {
        guard position < end else { return }
        throw .unsupported(
            "ALTER TABLE with \(tokens.text(position..<end)) after the action",
            "specify one action per statement")
    }
}
