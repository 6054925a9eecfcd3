internal import MarbleFlight
internal import MarblePostgresValues
internal import MarbleSQLService
internal import MarbleSQLSyntax

/// Carries out what `TransactionState` decides: in the SQL service, and for the client's settings and portals.
final class TransactionBlock {
    private struct Savepoint {
        let name: String
        let state: TransactionState
        let settings: SessionSettings
        let lastPortalNumber: Int
        /// The memory of this savepoint and the earlier ones.
        let totalByteCount: Int
    }

    private let client: ClientState
    private(set) var state: TransactionState = TransactionState() {
        didSet {
            guard state.isOpen != oldValue.isOpen else { return }
            client.connection.backend.noteTransaction(isOpen: state.isOpen)
        }
    }
    private(set) var transaction: SQLTransaction?
    /// The same as those of `transaction`.
    private var savepoints: [Savepoint] = []
    /// Nil while the savepoints are small.
    private var savepointMemory: MemoryReservation?
    /// Nil unless the transaction may have changed a setting.
    private var formerSettings: SessionSettings?
    /// The portals up to this number precede the transaction.
    private var lastPortalNumber: Int = 0
    /// Whether the current request has had an effect outside the open transaction.
    private var hasEffectInRequest: Bool = false

    init(_ client: ClientState) { self.client = client }

    /// The name of the transaction that a statement runs in; nil if it commits on its own.
    func join(isLast: Bool) throws -> String? {
        var started = state
        if let mode = started.start(isLast: isLast, defaults: client.settings.defaultMode) {
            transaction = try client.session.transaction(client.session.begin(mode))
            transaction?.marker = .unneeded
            state = started
        }
        assert(state.isStarted == (transaction != nil), "A started transaction is known.")
        return transaction?.name
    }

    /// Must precede each change of a setting.
    func saveSettings() { formerSettings = formerSettings ?? client.settings }

    /// Whether the transaction's end may change a setting back.
    var hasSavedSettings: Bool { formerSettings != nil }

    /// Keeps a transaction from expiring while its client only fetches rows.
    func noteUse() {
        if let transaction { _ = try? client.session.transaction(transaction.name) }
    }

    func warnUnlessInBlock(of statement: String) {
        do { try state.requireBlock(for: statement) } catch { client.notify(error) }
    }

    // MARK: Statements

    func begin(_ options: SQLTransactionOptions) throws {
        if state.status != .idle {
            client.notify(
                WireError(.activeTransaction, "there is already a transaction in progress"))
        }
        try state.begin(options, defaults: client.settings.defaultMode)
        applyMode()
    }

    func set(_ options: SQLTransactionOptions, isLast: Bool) throws {
        if isLast { warnUnlessInBlock(of: "SET TRANSACTION") }
        try state.set(options, defaults: client.settings.defaultMode)
        applyMode()
    }

    private func applyMode() {
        if client.settings.transactionMode != state.mode {
            client.settings.transactionMode = state.mode
        }
        if state.mode?.isReadOnly == true { transaction?.forbidWrites() }
    }

    /// Returns whether it has committed.
    func end(commits: Bool, chains: Bool) async throws -> Bool {
        if chains { try state.requireBlock(for: "AND CHAIN") }
        if state.status == .idle {
            client.notify(WireError(.noActiveTransaction, "there is no transaction in progress"))
        }
        let mode = state.mode
        let hasCommitted = try await end(commits: commits)
        if chains {
            state.chain(mode)
            applyMode()
        }
        return hasCommitted
    }

    func perform(_ change: SQLSavepointChange) async throws {
        try state.requireBlock(for: "a savepoint")
        defer { savepointMemory?.force(to: savepoints.last?.totalByteCount ?? 0) }
        let name = try join(isLast: false)
        let defined = change.action == .define ? try reserveSavepoint(named: change.name) : nil
        for notice in try client.session.perform(change, in: name).notices {
            client.notify(WireError(.warning, notice))
        }
        if let defined { return savepoints.append(defined) }
        guard let position = savepoints.lastIndex(where: { $0.name == change.name }) else {
            preconditionFailure("The SQL service has found the savepoint.")
        }
        guard change.action == .rollBack else { return savepoints.removeSubrange(position...) }
        let savepoint = savepoints[position]
        savepoints.removeSubrange((position + 1)...)
        state = savepoint.state
        applyMode()
        client.portals.removeAll { $0.number > savepoint.lastPortalNumber }
        await client.settings.restore(savepoint.settings, in: client.renewSession())
    }

    /// Returns the next savepoint, whose memory is reserved.
    private func reserveSavepoint(named name: String) throws -> Savepoint {
        let (settings, previous) = (client.settings, savepoints.last)
        let sharesSettings = previous?.settings.revision == settings.revision
        let ownByteCount = MemoryLayout<Savepoint>.stride + name.utf8.count
        let settingsByteCount = sharesSettings ? 0 : settings.memoryByteCount
        let total = (previous?.totalByteCount ?? 0) + ownByteCount + settingsByteCount
        if let savepointMemory {
            try savepointMemory.resize(to: total)
        } else if total > StatementMemory.freeByteCount {
            savepointMemory = try client.session.host.memory.reserve(total, for: .transaction)
        }
        return Savepoint(
            name: name, state: state, settings: settings,
            lastPortalNumber: client.lastPortalNumber, totalByteCount: total)
    }

    // MARK: Requests

    /// Commits an implicit transaction.
    func endRequest() async throws {
        if state.status == .idle { try await end(commits: true) }
    }

    func noteEffectInRequest() { hasEffectInRequest = true }

    /// Notes that the client has been sent `ReadyForQuery`, so a retry won't repeat what precedes it.
    func noteReady() { hasEffectInRequest = false }

    /// Rolls back an implicit transaction, or lets a block fail. Returns the error for the client.
    func fail(with failure: WireError) async -> WireError {
        let cause = withoutRetry(failure)
        guard state.fail() else { return cause }
        do {
            try await end(commits: false)
            return cause
        } catch {
            return WireError(cause.state, "\(cause.message)\n\(WireError(error).message)")
        }
    }

    /// Replaces a SQLSTATE after which the client would repeat something that has taken effect.
    private func withoutRetry(_ error: WireError) -> WireError {
        guard
            let effect = hasEffectInRequest
                ? "an earlier part of the same request has taken effect"
                : transaction?.lastingEffect
        else { return error }
        let message =
            "\(effect), so repeat only the later statements. They failed with: \(error.message)"
        return switch error.state {
        case .serializationFailure, .transactionRollback, .insufficientResources:
            WireError(.objectNotInPrerequisiteState, message)
        case .cannotConnectNow: WireError(.transactionResolutionUnknown, message)
        default: error
        }
    }

    func close() async {
        guard let name = transaction.take()?.name else { return }
        _ = try? await client.session.end(name, commits: false, isStrict: false)
    }

    /// The transaction has ended even if this throws.
    @discardableResult
    private func end(commits isWanted: Bool) async throws -> Bool {
        var commits = state.end(commits: isWanted)
        var failure: (any Error)?
        if let transaction = transaction.take() {
            let hasChanges = transaction.hasChanges
            do {
                _ = try await client.session.end(transaction.name, commits: commits, isStrict: true)
            } catch { (failure, commits) = (error, false) }
            if commits && hasChanges || transaction.lastingEffect != nil {
                hasEffectInRequest = true
            }
            // Pools roll back routinely, so only committed rows make a rollback fail.
            if !commits, transaction.hasDefinitions {
                client.notify(WireError(.warning, SQLSession.definitionsRemain))
            }
        }
        client.portals.removeAll { !$0.isHeld || !commits && $0.number > lastPortalNumber }
        (savepoints, savepointMemory, lastPortalNumber) = ([], nil, client.lastPortalNumber)
        applyMode()
        if let former = formerSettings.take() {
            if !commits { await client.settings.restore(former, in: client.renewSession()) }
            await client.settings.endTransaction(in: client.renewSession())
        }
        if let failure { throw failure }
        return commits
    }
}
