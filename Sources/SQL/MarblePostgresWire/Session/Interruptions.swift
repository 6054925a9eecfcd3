internal import MarblePostgresValues
internal import MarbleSQLService
internal import NIOConcurrencyHelpers

/// Delivers cancel requests and timeouts to the work of one connection, but never to a commit.
///
/// An interruption cancels the current task for good, so the connection must then continue in another one.
final class Interruptions: @unchecked Sendable {
    // Sendable: `lock` guards the mutable state. A task is the target only while it is valid, and any thread may cancel it.

    private enum Target {
        case task(UnsafeCurrentTask?), statement(RunningStatement?)
    }

    static let cancellation: WireError = WireError(
        .queryCanceled, "canceling statement due to user request")
    static let termination: WireError = WireError(
        .adminShutdown, "terminating connection due to administrator command")

    private let lock: NIOLock = NIOLock()
    private var target: Target?
    private var isCancelled: Bool = false
    private var isTimedOut: Bool = false
    private var isTerminated: Bool = false

    /// Whether the current work has been told to end.
    var isPending: Bool { lock.withLock { interruption != nil } }

    /// Interrupts the current and all later work, with an error that ends the connection.
    func terminate() {
        lock.withLock {
            isTerminated = true
            interrupt()
        }
    }

    /// Interrupts the current work, or else the next.
    func cancel() {
        lock.withLock {
            isCancelled = true
            interrupt()
        }
    }

    /// Forgets a cancel request that has come too late for its statement.
    func reset() { lock.withLock { isCancelled = false } }

    /// Interrupts the work within `body` after a time.
    func limit<Result>(to timeout: Duration?, _ body: () async throws -> Result) async rethrows
        -> Result
    {
        guard let timeout else { return try await body() }
        let timer = Task {
            try await Task.sleep(for: timeout)
            lock.withLock {
                guard !Task.isCancelled else { return }
                isTimedOut = true
                interrupt()
            }
        }
        defer {
            timer.cancel()
            lock.withLock { isTimedOut = false }
        }
        return try await body()
    }

    /// Runs work that commits nothing, and can therefore end anywhere.
    func reading<Result>(_ body: () async throws -> Result) async throws -> Result {
        try await withUnsafeCurrentTask { task in
            try attach(.task(task))
            let result: Result
            do { result = try await body() } catch { throw detach() ?? error }
            if let interruption = detach() { throw interruption }
            return result
        }
    }

    /// Runs a change, which ends early only within `RunningStatements.interruptibly`.
    func changing<Result>(
        _ ticket: SQLTicket, in session: SQLSession, _ body: () async throws -> Result
    ) async throws -> Result {
        do {
            return try await session.track(ticket) {
                try attach(.statement(RunningStatements.own))
                defer { _ = detach() }
                return try await body()
            }
        } catch  where WireError(error).state == .queryCanceled {
            throw detach() ?? error
        }
    }

    private func attach(_ new: Target) throws {
        try lock.withLock {
            assert(target == nil, "Interruptible work isn't nested.")
            if let interruption { throw interruption }
            target = new
        }
    }

    private func detach() -> WireError? {
        lock.withLock {
            target = nil
            return interruption
        }
    }

    // MARK: With the lock held

    private var interruption: WireError? {
        if isTerminated { return Self.termination }
        guard isTimedOut else { return isCancelled ? Self.cancellation : nil }
        return WireError(.queryCanceled, "canceling statement due to statement timeout")
    }

    private func interrupt() {
        switch target {
        case .task(let task): task?.cancel()
        case .statement(let statement): statement?.cancel()
        case nil: break
        }
    }
}
