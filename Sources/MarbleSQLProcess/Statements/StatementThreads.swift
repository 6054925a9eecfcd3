internal import Foundation
internal import NIOConcurrencyHelpers

/// Runs the blocking steps of statements, each on a thread of its own, so that the operating system shares the processors among
/// them and a short statement doesn't wait for long ones. Threads start on demand and exit when idle.
final class StatementThreads: @unchecked Sendable {
    // Sendable: `condition` guards all mutable state.

    /// DuckDB's parser and binder recurse.
    static let stackByteCount = 8 << 20
    private static let idleSecondsMax = 10.0

    private let countMax: Int
    private let condition = NSCondition()
    private var jobs: [@Sendable () -> Void] = []
    private var threadCount = 0
    private var idleCount = 0

    /// - Parameter countMax: how many steps run at a time; further ones are queued.
    init(countMax: Int) { self.countMax = countMax }

    func run<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value
    {
        try await withCheckedThrowingContinuation { continuation in
            submit { continuation.resume(with: Result(catching: body)) }
        }
    }

    /// A step that ends if the task is cancelled. DuckDB forgets an interrupt when it begins a statement, so that is repeated.
    func run<Value: Sendable>(
        _ body: @escaping @Sendable () throws -> Value, interrupt: @escaping @Sendable () -> Void
    ) async throws -> Value {
        let isRunning = NIOLockedValueBox(true)
        defer { isRunning.withLockedValue { $0 = false } }
        return try await withTaskCancellationHandler {
            try Task.checkCancellation()
            return try await run(body)
        } onCancel: {
            Task {
                while isRunning.withLockedValue({ $0 }) {
                    interrupt()
                    try? await Task.sleep(for: .milliseconds(20))
                }
            }
        }
    }

    private func submit(_ job: @escaping @Sendable () -> Void) {
        condition.lock()
        defer { condition.unlock() }
        jobs.append(job)
        guard jobs.count > idleCount, threadCount < countMax else { return condition.signal() }
        threadCount += 1
        let thread = Thread { [self] in
            while let job = nextJob() { job() }
        }
        thread.stackSize = Self.stackByteCount
        thread.start()
    }

    /// Nil once the thread is to exit.
    private func nextJob() -> (@Sendable () -> Void)? {
        condition.lock()
        defer { condition.unlock() }
        let deadline = Date(timeIntervalSinceNow: Self.idleSecondsMax)
        idleCount += 1
        while jobs.isEmpty, condition.wait(until: deadline) {}
        idleCount -= 1
        guard jobs.isEmpty else { return jobs.removeFirst() }
        threadCount -= 1
        return nil
    }
}
