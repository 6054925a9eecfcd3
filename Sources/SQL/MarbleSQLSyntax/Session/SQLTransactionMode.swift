/// The isolation level and access mode that a `BEGIN` requests.
package struct SQLTransactionMode: Sendable, Equatable {
    package enum Isolation: Sendable {
        /// `REPEATABLE READ` and `SNAPSHOT`. The weaker levels also get it, as the SQL standard allows.
        case snapshot
        case serializable
    }

    package var isolation = Isolation.snapshot
    package var isReadOnly = false

    package init() {}
}

/// The parts of a mode that a statement specifies.
package struct SQLTransactionOptions: Sendable, Equatable {
    var isolation: SQLTransactionMode.Isolation?
    var isReadOnly: Bool?

    package func applied(to defaults: SQLTransactionMode) -> SQLTransactionMode {
        var mode = defaults
        mode.isolation = isolation ?? mode.isolation
        mode.isReadOnly = isReadOnly ?? mode.isReadOnly
        return mode
    }
}

/// Reads `BEGIN`, `COMMIT`, `ROLLBACK` and their synonyms.
struct TransactionStatementReader {
    private let tokens: SQLTokens
    private var position: Int

    init(_ tokens: SQLTokens, at start: Int = 1) {
        (self.tokens, position) = (tokens, start)
        if tokens.isWord(position, "TRANSACTION", "WORK") { position += 1 }
    }

    private var isAtEnd: Bool { position >= tokens.tokens.count }

    private mutating func skip(_ words: String...) -> Bool { tokens.skip(words, at: &position) }

    private func unsupported(from start: Int, _ remedy: String) -> SQLError {
        .unsupported(
            "\(tokens.text(0..<1).uppercased()) with \(tokens.text(start..<tokens.tokens.count))",
            remedy)
    }

    /// `DEFERRABLE` has no effect, because a read-only transaction never conflicts.
    mutating func options() throws(SQLError) -> SQLTransactionOptions {
        var isolation: SQLTransactionMode.Isolation?
        var isReadOnly: Bool?
        while !isAtEnd {
            let start = position
            if isolation == nil, skip("ISOLATION", "LEVEL"), let level = takeIsolation() {
                isolation = level
            } else if position == start, isReadOnly == nil,
                skip("READ", "ONLY") || skip("READ", "WRITE")
            {
                isReadOnly = tokens.isWord(position - 1, "ONLY")
            } else if position > start || !(skip("NOT", "DEFERRABLE") || skip("DEFERRABLE")) {
                throw unsupported(
                    from: start, "specify at most one ISOLATION LEVEL, and READ ONLY or READ WRITE")
            }
            if tokens.isSymbol(position, ","), position + 1 < tokens.tokens.count { position += 1 }
        }
        return SQLTransactionOptions(isolation: isolation, isReadOnly: isReadOnly)
    }

    private mutating func takeIsolation() -> SQLTransactionMode.Isolation? {
        if skip("SERIALIZABLE") { return .serializable }
        let isSnapshot =
            skip("SNAPSHOT") || skip("REPEATABLE", "READ") || skip("READ", "COMMITTED")
            || skip("READ", "UNCOMMITTED")
        return isSnapshot ? .snapshot : nil
    }

    /// Checks the rest of a `COMMIT` or `ROLLBACK`.
    mutating func end() throws(SQLError) {
        _ = skip("AND", "NO", "CHAIN")
        guard isAtEnd else {
            throw unsupported(
                from: position,
                "there are no chained or prepared transactions, and the transaction remains open"
            )
        }
    }
}
