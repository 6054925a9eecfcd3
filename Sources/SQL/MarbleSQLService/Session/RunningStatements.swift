package import Foundation
internal import MarbleFlight
internal import MarbleSQLSyntax
internal import NIOConcurrencyHelpers

/// The SQL statements that a node is running, with their cancellation and timeout.
///
/// A change is interrupted only while it waits for the SQL process, for memory or for its input. It is committed after that, so
/// a cancelled statement has changed nothing, and one that is already committing completes. A statement that waits for work which
/// it can't take back calls `RunningStatement.noteEffect` first.
package final class RunningStatements: Sendable {
    /// How a statement has ended.
    package enum Outcome: String, Sendable, CaseIterable {
        case ok, failed, conflict, cancelled, timeout
    }

    private struct State {
        var statements: [UInt64: RunningStatement] = [:]
        var lingering: [UInt64: LingeringWork] = [:]
        /// It begins with the time, so that an ID from before a restart names no other statement.
        var lastID = UInt64(max(Date().timeIntervalSince1970, 0)) * 1_000_000
        var timeout: Duration?
    }

    @TaskLocal private static var current: RunningStatement?

    private let state = NIOLockedValueBox(State())
    private let ended: @Sendable (Outcome, Duration) -> Void

    /// - Parameter ended: is called once for each statement.
    package init(timeout: Duration?, ended: @escaping @Sendable (Outcome, Duration) -> Void) {
        self.ended = ended
        setTimeout(timeout)
    }

    /// Sets the timeout of the statements that begin from now on.
    package func setTimeout(_ timeout: Duration?) { state.withLockedValue { $0.timeout = timeout } }

    package var count: Int {
        state.withLockedValue { $0.statements.values.count { !$0.isDescription } }
    }

    /// The oldest first, including the cancelled ones that DuckDB is still running, but not those that are being described.
    package var all: [RunningStatement] {
        let (running, lingering) = listing
        return (running.filter { !$0.isDescription } + lingering.compactMap(\.statement)).sorted {
            $0.id < $1.id
        }
    }

    /// No statement occurs twice.
    var listing: (running: [RunningStatement], lingering: [LingeringWork]) {
        state.withLockedValue { state in
            var seen = Set(state.statements.keys)
            let lingering = state.lingering.values.filter { seen.insert($0.id).inserted }
            return (Array(state.statements.values), lingering)
        }
    }

    /// Keeps the current task's cancelled work listed until the result is called.
    ///
    /// - Parameter view: the materialized view, if the work is its refresh.
    package func linger(view: String?) -> @Sendable () -> Void {
        let statement = Self.current
        statement?.noteCancellation()
        let key = state.withLockedValue { state in
            state.lastID += 1
            state.lingering[state.lastID] = LingeringWork(
                id: statement?.id ?? state.lastID, statement: statement, view: view)
            return state.lastID
        }
        return { _ = self.state.withLockedValue { $0.lingering.removeValue(forKey: key) } }
    }

    /// Returns false if no statement with the ID is running.
    package func cancel(_ id: UInt64) -> Bool {
        let statement = all.first { $0.id == id }
        statement?.cancel(with: "cancel_statement")
        return statement != nil
    }

    func cancelAll(of caller: any SQLCaller) {
        for own in all where own.caller === caller { own.cancel() }
    }

    /// The statement that the current task is running.
    package static var own: RunningStatement? { current }

    /// Counts a statement that was too short to be listed.
    package func countSuccess(after time: Duration) { ended(.ok, time) }

    /// Runs a client's statement.
    ///
    /// - Parameter isDescription: whether it is only described. It is then neither counted nor subject to the timeout.
    func track<Result>(
        _ sql: String, of caller: any SQLCaller, in transaction: String? = nil,
        isDescription: Bool = false, _ body: () async throws -> Result
    ) async throws -> Result {
        // A statement is listed once, however many layers it passes.
        guard Self.current == nil else { return try await body() }
        let statement = state.withLockedValue { state in
            state.lastID += 1
            let statement = RunningStatement(
                id: state.lastID, sql, caller, in: transaction, isDescription: isDescription,
                timeout: isDescription ? nil : state.timeout)
            state.statements[statement.id] = statement
            return statement
        }
        var outcome = Outcome.ok
        defer {
            state.withLockedValue { $0.statements[statement.id] = nil }
            if !isDescription { ended(outcome, .now - statement.start) }
        }
        do {
            return try await Self.$current.withValue(statement) { try await body() }
        } catch {
            outcome = Self.outcome(of: error)
            throw error
        }
    }

    private static func outcome(of error: any Error) -> Outcome {
        guard let error = error as? FlightError else {
            return error is CancellationError ? .cancelled : .failed
        }
        if error.reason == .statementTimeout { return .timeout }
        if error.reason == .conflict { return .conflict }
        return error.code == .cancelled ? .cancelled : .failed
    }

    /// Runs work that serves several statements. Its task may have inherited one, whose cancellation and timeout must not apply.
    static func apart<Result>(_ body: () async throws -> Result) async rethrows -> Result {
        try await $current.withValue(nil, operation: body)
    }

    /// Runs a part of the current statement that a cancellation or the timeout may end. It must note any effect beforehand.
    ///
    /// Such parts may be nested.
    package static func interruptibly<Result>(
        _ body: () async throws -> Result
    ) async throws -> Result {
        guard let statement = current else { return try await body() }
        let timer = statement.timeout.map { timeout in
            let deadline = statement.start + timeout
            if deadline <= .now { statement.interrupt(.timeout(timeout)) }
            return Task {
                try await Task.sleep(until: deadline)
                statement.interrupt(.timeout(timeout))
            }
        }
        defer { timer?.cancel() }
        return try await withUnsafeCurrentTask { task in
            if let interruption = statement.attach(task) { throw interruption }
            let result: Result
            do { result = try await body() } catch { throw statement.detach(task) ?? error }
            if let interruption = statement.detach(task) { throw interruption }
            return result
        }
    }
}

package final class RunningStatement: @unchecked Sendable {
    // Sendable: `lock` guards the mutable state. A task is valid between `attach` and `detach`, and any thread may cancel it.

    package static let excerptByteCount: Int = 16 << 10

    package let id: UInt64
    private let beginning: String
    /// The name of the transaction that it was sent in.
    let transaction: String?
    let isDescription: Bool
    package let caller: any SQLCaller
    let timeout: Duration?
    package let started = Date()
    package let start = ContinuousClock.now

    private let lock = NIOLock()
    /// One for each interruptible part that is running.
    private var tasks: [UnsafeCurrentTask?] = []
    private var interruption: StatementInterruption?
    private var effect: String?
    private var isTaskCancelled: Bool = false

    init(
        id: UInt64, _ sql: String, _ caller: any SQLCaller, in transaction: String?,
        isDescription: Bool,
        timeout: Duration?
    ) {
        self.id = id
        beginning = Activity.excerpt(of: sql, byteCountMax: Self.excerptByteCount)
        self.transaction = transaction
        self.isDescription = isDescription
        self.caller = caller
        self.timeout = timeout
    }

    /// The beginning of its text, for lists.
    package var excerpt: String { SQLCredentials.hidden(in: beginning) }

    package var isCancelled: Bool { lock.withLock { interruption != nil || isTaskCancelled } }

    var activity: Activity {
        var activity = Activity(
            .statement, isCancelled ? .cancelling : .active, for: .now - start, user: caller.user,
            address: caller.address)
        activity.sql = Activity.excerpt(of: excerpt)
        return activity
    }

    /// - Parameter means: the action or function that an operator has used.
    func cancel(with means: String) { interrupt(.cancellation(cause: "with \(means)")) }

    /// Notes a cancellation that may have reached its task in another way, such as by a disconnect.
    fileprivate func noteCancellation() { lock.withLock { isTaskCancelled = true } }

    package func cancel() { interrupt(.cancellation(cause: "by its client")) }

    /// Notes what an interruption no longer prevents, as a clause for its error.
    package func noteEffect(_ clause: String) { lock.withLock { effect = clause } }

    func interrupt(_ new: StatementInterruption) {
        lock.withLock {
            if interruption == nil { interruption = new }
            for task in tasks { task?.cancel() }
        }
    }

    /// Returns the interruption instead, if there has been one.
    func attach(_ task: UnsafeCurrentTask?) -> FlightError? {
        lock.withLock {
            if interruption == nil { tasks.append(task) }
            return interruption?.error(after: effect)
        }
    }

    /// Returns the interruption, if there has been one.
    func detach(_ task: UnsafeCurrentTask?) -> FlightError? {
        lock.withLock {
            if let position = tasks.lastIndex(of: task) { tasks.remove(at: position) }
            return interruption?.error(after: effect)
        }
    }
}
