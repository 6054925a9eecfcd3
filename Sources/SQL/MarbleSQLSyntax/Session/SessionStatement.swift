/// A statement about a session's transaction, or about the cursors or prepared statements of a connection with PostgreSQL's protocol.
package enum SessionStatement: Sendable, Equatable {
    package struct Cursor: Sendable, Equatable {
        package let name: String
        package let query: String
        package let isBinary: Bool
        /// Whether it outlasts a commit.
        package let isHeld: Bool
    }

    package enum Direction: Sendable, Equatable {
        /// The next rows; nil for all.
        case forward(Int?)
        /// One row, counted from 1.
        case absolute(Int), relative(Int)
        case backward
    }

    /// The standard spelling is `START TRANSACTION`.
    case begin(SQLTransactionOptions, isStandard: Bool)
    case setTransaction(SQLTransactionOptions)
    /// `SET SESSION CHARACTERISTICS`.
    case setDefaultMode(SQLTransactionOptions)
    case end(commits: Bool, chains: Bool)
    case savepoint(SQLSavepointChange)
    case declare(Cursor)
    case fetch(cursor: String, Direction, isMove: Bool)
    case prepare(name: String, types: [String], sql: String)
    case execute(name: String, arguments: [String])
    /// Nil stands for all.
    case close(cursor: String?), deallocate(String?)
    case discardAll, discardTemporary
    /// One statement for each name in a list.
    case drop([String], StatementKind), truncate([String])
    /// An `ALTER TABLE` with several actions. The head is the text before the first one.
    case alter(head: String, actions: [String])
    /// It has nothing to do here, such as `UNLISTEN`. It has a notice if the client may rely on an effect.
    case ignored(StatementKind, notice: String? = nil)

    var kind: StatementKind {
        switch self {
        case .begin(_, let isStandard): isStandard ? .startTransaction : .begin
        case .setTransaction, .setDefaultMode: .setTransaction
        case .end(let commits, _): commits ? .commit : .rollback
        case .savepoint(let change):
            switch change.action {
            case .define: .savepoint
            case .release: .release
            case .rollBack: .rollbackTo
            }
        case .declare: .declare
        case .fetch(_, _, let isMove): isMove ? .move : .fetch
        case .prepare: .prepare
        case .execute: .execute
        case .close(let cursor): cursor == nil ? .closeAll : .close
        case .deallocate(let name): name == nil ? .deallocateAll : .deallocate
        case .discardAll: .discardAll
        case .discardTemporary: .discardTemporary
        case .truncate: .truncate
        case .alter: .alterTable
        case .drop(_, let kind), .ignored(let kind, _): kind
        }
    }
}

/// Reads a `SessionStatement`.
struct SessionStatementReader {
    private let tokens: SQLTokens
    private var position: Int = 1

    /// Whether the client's connection keeps cursors, prepared statements and the mode of its transactions.
    private let hasConnectionState: Bool

    init(_ tokens: SQLTokens, dialect: SQLDialect) {
        (self.tokens, hasConnectionState) = (tokens, dialect.vocabulary != nil)
    }

    private var end: Int { tokens.tokens.count }

    private var unexpected: SQLError {
        .syntax(
            position < end
                ? "syntax error at or near \"\(tokens.text(position..<position + 1))\""
                : "syntax error at end of input")
    }

    private mutating func skip(_ words: String...) -> Bool { tokens.skip(words, at: &position) }

    mutating func read() throws(SQLError) -> SessionStatement? {
        if let change = try SQLSavepointChange(tokens) { return .savepoint(change) }
        guard let statement = try statement() else { return nil }
        guard position == end, !tokens.isUnbalanced else { throw unexpected }
        return statement
    }

    private mutating func statement() throws(SQLError) -> SessionStatement? {
        if tokens.isWord(0, "BEGIN", "START") {
            return .begin(try options(), isStandard: tokens.isWord(0, "START"))
        }
        guard hasConnectionState else { return try plainEnd() }
        switch tokens.word(0) {
        // No constraint is deferrable.
        case "SET" where tokens.areWords(1, ["CONSTRAINTS", "ALL"]):
            position = 3
            return skip("IMMEDIATE") || skip("DEFERRED") ? .ignored(.setConstraints) : nil
        case "SET":
            _ = skip("LOCAL") || skip("SESSION")
            if skip("CHARACTERISTICS", "AS") { return .setDefaultMode(try options()) }
            return tokens.isWord(position, "TRANSACTION") ? .setTransaction(try options()) : nil
        case "COMMIT", "END", "ROLLBACK", "ABORT":
            if skip("PREPARED") { throw Self.twoPhaseCommit }
            _ = skip("TRANSACTION") || skip("WORK")
            let chains = !skip("AND", "NO", "CHAIN") && skip("AND", "CHAIN")
            return .end(commits: tokens.isWord(0, "COMMIT", "END"), chains: chains)
        case "DECLARE": return .declare(try cursor())
        case "FETCH", "MOVE":
            let direction = try direction()
            _ = skip("FROM") || skip("IN")
            return .fetch(cursor: try name(), direction, isMove: tokens.isWord(0, "MOVE"))
        case "CLOSE": return .close(cursor: skip("ALL") ? nil : try name())
        case "PREPARE":
            if tokens.isWord(1, "TRANSACTION"), end == 3 { throw Self.twoPhaseCommit }
            return try .prepare(name: name(), types: list(), sql: rest(after: "AS"))
        case "EXECUTE": return try .execute(name: name(), arguments: list())
        case "DEALLOCATE":
            if end > 2 { _ = skip("PREPARE") }
            return .deallocate(skip("ALL") ? nil : try name())
        case "DISCARD":
            if skip("ALL") { return .discardAll }
            if skip("TEMP") || skip("TEMPORARY") { return .discardTemporary }
            if skip("PLANS") { return .ignored(.discardPlans) }
            guard skip("SEQUENCES") else { throw unexpected }
            return .ignored(.discardSequences)
        case "DROP", "TRUNCATE": return several()
        case "ALTER": return try severalActions()
        case "VACUUM", "ANALYZE":
            position = end
            return .ignored(
                tokens.isWord(0, "VACUUM") ? .vacuum : .analyze,
                notice:
                    "VACUUM and ANALYZE have no effect, because compaction and statistics are automatic"
            )
        case "UNLISTEN":
            position = end
            return .ignored(.unlisten)
        case "LISTEN", "NOTIFY":
            throw .unsupported(tokens.word(0) ?? "", "use SUBSCRIBE to receive a table's changes")
        default: return nil
        }
    }

    /// A `COMMIT` or `ROLLBACK` that begins no other transaction.
    private mutating func plainEnd() throws(SQLError) -> SessionStatement? {
        guard tokens.isWord(0, "COMMIT", "END", "ROLLBACK", "ABORT") else { return nil }
        var reader = TransactionStatementReader(tokens)
        try reader.end()
        position = end
        return .end(commits: tokens.isWord(0, "COMMIT", "END"), chains: false)
    }

    private static var twoPhaseCommit: SQLError {
        .unsupported("a prepared transaction", "use COMMIT or ROLLBACK")
    }

    private mutating func options() throws(SQLError) -> SQLTransactionOptions {
        var reader = TransactionStatementReader(tokens, at: position)
        position = end
        return try reader.options()
    }

    private mutating func name() throws(SQLError) -> String {
        guard let name = tokens.sessionObjectName(position) else { throw unexpected }
        position += 1
        return name
    }

    private mutating func several() -> SessionStatement? {
        guard skip("TABLE") || skip("VIEW") || tokens.isWord(0, "TRUNCATE") else { return nil }
        _ = skip("IF", "EXISTS")
        let last =
            tokens.first(["RESTART", "CONTINUE", "CASCADE", "RESTRICT"], from: position) ?? end
        let names = tokens.items(position..<last)
        position = last
        _ = skip("RESTART", "IDENTITY") || skip("CONTINUE", "IDENTITY")
        _ = skip("CASCADE") || skip("RESTRICT")
        guard names.count > 1, position == end else { return nil }
        let (head, tail) = (
            (0..<names[0].lowerBound).compactMap(tokens.word), (last..<end).compactMap(tokens.word)
        )
        let texts = names.map { (head + [tokens.text($0)] + tail).joined(separator: " ") }
        guard tokens.isWord(0, "DROP") else { return .truncate(texts) }
        return .drop(texts, tokens.isWord(1, "VIEW") ? .dropView : .dropTable)
    }

    private mutating func severalActions() throws(SQLError) -> SessionStatement? {
        guard skip("TABLE"), !tokens.isUnbalanced else { return nil }
        _ = skip("IF", "EXISTS")
        // A table may have the name `only`.
        if !tokens.isWord(position + 1, "ADD", "ALTER", "DROP", "SET", "RESET") { _ = skip("ONLY") }
        guard let (_, start) = tokens.dottedName(at: position),
            case let actions = tokens.items(start..<end), actions.count > 1
        else { return nil }
        for action in actions {
            position = action.lowerBound
            guard !action.isEmpty else { throw unexpected }
            guard skip("RENAME") else { continue }
            throw .unsupported("RENAME with other actions", "run it as a separate statement")
        }
        position = end
        return .alter(head: tokens.text(0..<start), actions: actions.map(tokens.text))
    }

    /// The items in optional parentheses.
    private mutating func list() -> [String] {
        guard tokens.isSymbol(position, "("), let close = tokens.closing(position) else {
            return []
        }
        defer { position = close + 1 }
        return tokens.items(position + 1..<close, depth: 1).map(tokens.text)
    }

    /// The enclosed statement, which can't enclose another one in turn.
    private mutating func rest(after word: String) throws(SQLError) -> String {
        guard skip(word), position < end, !tokens.isWord(position, "DECLARE", "PREPARE", "EXECUTE")
        else { throw unexpected }
        defer { position = end }
        return tokens.text(position..<end)
    }

    private mutating func cursor() throws(SQLError) -> SessionStatement.Cursor {
        let name = try name()
        var isBinary = false
        while !skip("CURSOR") {
            if skip("BINARY") {
                isBinary = true
                continue
            }
            guard
                skip("INSENSITIVE") || skip("ASENSITIVE") || skip("SCROLL") || skip("NO", "SCROLL")
            else { throw unexpected }
        }
        let isHeld = !skip("WITHOUT", "HOLD") && skip("WITH", "HOLD")
        return .init(name: name, query: try rest(after: "FOR"), isBinary: isBinary, isHeld: isHeld)
    }

    private mutating func direction() throws(SQLError) -> SessionStatement.Direction {
        if position == end - 1 || skip("NEXT") { return .forward(1) }
        if skip("FIRST") { return .absolute(1) }
        if skip("PRIOR") || skip("LAST") { return .backward }
        let isAbsolute = skip("ABSOLUTE")
        if isAbsolute || skip("RELATIVE") {
            guard let row = number() else { throw unexpected }
            return row < 0 ? .backward : isAbsolute ? .absolute(row) : .relative(row)
        }
        let isBackward = !skip("FORWARD") && skip("BACKWARD")
        let count = skip("ALL") ? nil : number() ?? 1
        return isBackward || count ?? 0 < 0 ? .backward : .forward(count)
    }

    private mutating func number() -> Int? {
        let isNegative = tokens.isSymbol(position, "-")
        let digits = isNegative || tokens.isSymbol(position, "+") ? position + 1 : position
        guard let number = tokens.word(digits).flatMap({ Int($0) }) else { return nil }
        position = digits + 1
        return isNegative ? -number : number
    }
}
