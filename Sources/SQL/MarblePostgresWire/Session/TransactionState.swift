internal import MarblePostgresValues
internal import MarbleSQLSyntax

/// PostgreSQL's rules for a connection's transaction. Outside a block, the statements of one request form an implicit one.
struct TransactionState: Equatable {
    /// The raw values are those of `ReadyForQuery`.
    enum Status: Unicode.Scalar {
        case idle = "I", inBlock = "T", failed = "E"
    }

    private(set) var status: Status = .idle
    /// Nil while the session's default applies.
    private(set) var mode: SQLTransactionMode?
    /// Whether the SQL service has a transaction for it, which only a statement on tables or a savepoint needs.
    private(set) var isStarted: Bool = false

    /// Whether there is a block or an implicit transaction.
    var isOpen: Bool { status != .idle || isStarted }

    /// Throws in a failed block, which accepts only its end or a rollback to a savepoint.
    func checkNotFailed() throws(WireError) {
        guard status == .failed else { return }
        throw WireError(
            .inFailedTransaction,
            "current transaction is aborted, commands ignored until end of transaction block")
    }

    func requireBlock(for statement: String) throws(WireError) {
        guard status == .idle else { return }
        throw WireError(.noActiveTransaction, "\(statement) can only be used in transaction blocks")
    }

    /// The block includes the request's earlier statements.
    mutating func begin(_ options: SQLTransactionOptions, defaults: SQLTransactionMode)
        throws(WireError)
    {
        try set(options, defaults: defaults)
        status = .inBlock
    }

    mutating func set(_ options: SQLTransactionOptions, defaults: SQLTransactionMode)
        throws(WireError)
    {
        try checkNotFailed()
        let old = mode ?? defaults
        let new = options.applied(to: old)
        if isStarted, new.isolation != old.isolation || old.isReadOnly && !new.isReadOnly {
            throw WireError(
                .activeTransaction,
                "ISOLATION LEVEL and READ WRITE must be set before any query or savepoint")
        }
        mode = new
    }

    /// Returns the mode of the transaction that must start for a statement. Nil if it has started, or the statement can
    /// commit on its own, which is cheaper and is retried after a conflict.
    ///
    /// - Parameter isLast: whether the request has no further statement.
    mutating func start(isLast: Bool, defaults: SQLTransactionMode) -> SQLTransactionMode? {
        let wanted = mode ?? defaults
        guard !isStarted, status != .idle || !isLast || wanted.isReadOnly else { return nil }
        (mode, isStarted) = (wanted, true)
        return wanted
    }

    /// Notes an error. Returns whether that ends the transaction.
    mutating func fail() -> Bool {
        if status == .inBlock { status = .failed }
        return status == .idle
    }

    /// Returns whether the transaction is to be committed.
    mutating func end(commits: Bool) -> Bool {
        defer { self = TransactionState() }
        return commits && status != .failed
    }

    /// Begins a block with the mode of the one that has just ended.
    mutating func chain(_ mode: SQLTransactionMode?) {
        assert(self == TransactionState(), "The previous transaction has ended.")
        (status, self.mode) = (.inBlock, mode)
    }
}
