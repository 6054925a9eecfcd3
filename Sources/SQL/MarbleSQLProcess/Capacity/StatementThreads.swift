internal import Foundation
internal import NIOConcurrencyHelpers

/// Runs the blocking steps of statements, each on a thread of its own, so that the operating system shares the processors among
/// them and a short statement doesn't wait for long ones. Threads start on demand and exit when idle.
final class StatementThreads: @unchecked Sendable {
    // Sendable: `condition` guards all mutable state.

    private typealias Job = @Sendable () -> Void

    /// Lends a step to a thread, which retains neither the step nor its result once the caller resumes. A delayed thread could
    /// otherwise destroy a prepared statement while the next step uses the same connection.
    private final class Loan<Value: Sendable>: @unchecked Sendable {
        // Sendable: the caller is suspended while the thread uses it.

        private var body: (@Sendable () throws -> Value)?
        var result: Result<Value, any Error>?

        init(_ body: @escaping @Sendable () throws -> Value) { self.body = body }

        /// Its temporary references must end with the call.
        @inline(never)
        func run() { result = body.take().map { Result(catching: $0) } }
    }

    /// DuckDB's parser and binder recurse.
    static let stackByteCount: Int = 8 << 20
    private static let idleSecondsMax: Double = 10

    /// Describes the steps of the current task.
    @TaskLocal static var step: StatementSlots.Step?

    private let condition: NSCondition = NSCondition()
    private var slots: StatementSlots
    /// By call: the steps that wait for a slot.
    private var waiting: [Int: (run: Job, cancel: Job)] = [:]
    /// The steps that have a slot, until a thread takes them.
    private var jobs: [Job] = []
    private var idleCount: Int = 0

    init(_ slots: StatementSlots) { self.slots = slots }

    /// Runs a step once it has a slot. If the task is cancelled before that, the step never runs.
    ///
    /// - Parameter interrupt: stops a running step. DuckDB forgets an interrupt when it begins a statement, so it is repeated.
    func run<Value: Sendable>(
        _ body: @escaping @Sendable () throws -> Value,
        interrupt: @escaping @Sendable () -> Void = {}
    ) async throws -> Value {
        guard let step = Self.step else { preconditionFailure("a step belongs to a call") }
        let isRunning = NIOLockedValueBox(true)
        defer { isRunning.withLockedValue { $0 = false } }
        let loan = Loan(body)
        await withTaskCancellationHandler {
            await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
                submit(step) { [self] in
                    loan.run()
                    releaseSlot(of: step.call)
                    continuation.resume()
                } cancel: {
                    continuation.resume()
                }
            }
        } onCancel: {
            Task {
                withdraw(step.call)
                while isRunning.withLockedValue({ $0 }) {
                    interrupt()
                    try? await Task.sleep(for: .milliseconds(20))
                }
            }
        }
        guard let result = loan.result.take() else { throw CancellationError() }
        return try result.get()
    }

    /// Runs the cleanup of a call, without a slot and even if the task is cancelled.
    func cleanUp(_ body: @escaping @Sendable () -> Void) async {
        await withCheckedContinuation { continuation in
            condition.withLock {
                start {
                    body()
                    continuation.resume()
                }
            }
        }
    }

    /// Gives the slot of a call to other steps. Its own step may still be running.
    func releaseSlot(of call: Int) {
        condition.withLock { start(calls: slots.release(call)) }
    }

    private func submit(_ step: StatementSlots.Step, run: @escaping Job, cancel: @escaping Job) {
        let isAccepted = condition.withLock {
            if Task.isCancelled { return false }
            if slots.submit(step) { start(run) } else { waiting[step.call] = (run, cancel) }
            return true
        }
        if !isAccepted { cancel() }
    }

    private func withdraw(_ call: Int) {
        let job = condition.withLock {
            start(calls: slots.withdraw(call))
            return waiting.removeValue(forKey: call)
        }
        job?.cancel()
    }

    /// The caller holds the lock.
    private func start(calls: [Int]) {
        for call in calls {
            if let job = waiting.removeValue(forKey: call) { start(job.run) }
        }
    }

    /// The caller holds the lock.
    private func start(_ job: @escaping Job) {
        jobs.append(job)
        guard jobs.count > idleCount else { return condition.signal() }
        let thread = Thread { [self] in
            while let job = nextJob() { job() }
        }
        thread.stackSize = Self.stackByteCount
        thread.start()
    }

    /// Nil once the thread is to exit.
    private func nextJob() -> Job? {
        condition.lock()
        defer { condition.unlock() }
        let deadline = Date(timeIntervalSinceNow: Self.idleSecondsMax)
        idleCount += 1
        while jobs.isEmpty, condition.wait(until: deadline) {}
        idleCount -= 1
        return jobs.isEmpty ? nil : jobs.removeFirst()
    }
}
