package import MarbleDB

/// A point in the monotonic time of an `EngineRuntime`.
package typealias Instant = ContinuousClock.Instant

/// The engine's only source of time, randomness and concurrency. The simulator runs all of it on one thread, in virtual time.
package protocol EngineRuntime: Sendable {
    var now: Instant { get }
    /// The calendar time, which may jump.
    var wallTime: CommitTime { get }

    func random() -> UInt64

    /// Throws `CancellationError` if the task is cancelled.
    func sleep(for duration: Duration) async throws

    /// Starts a task, which never runs within this call. Its child tasks need no port.
    @discardableResult
    func spawn(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never>

    /// Runs a long computation on a thread pool, never within this call.
    func offload(_ job: @escaping @Sendable () -> Void)

    func makeQueue() -> any SerialQueue

    /// Creates a thread for work that blocks.
    func makeWorker(name: String) -> any BlockingWorker
}

/// Runs blocking jobs one at a time, in order.
package protocol BlockingWorker: Sendable {
    func run<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value

    /// Runs a job that emits values, and passes them to `consume` one at a time. `emit` may block until its value is consumed.
    func stream<Value: Sendable>(
        _ body: @escaping @Sendable (_ emit: (Value) throws -> Void) throws -> Void,
        to consume: @escaping @Sendable (Value) async throws -> Void) async throws
}

private struct RuntimeGenerator: RandomNumberGenerator {
    let runtime: any EngineRuntime

    func next() -> UInt64 { runtime.random() }
}

extension EngineRuntime {
    package func shuffled<Element>(_ elements: [Element]) -> [Element] {
        var generator = RuntimeGenerator(runtime: self)
        return elements.shuffled(using: &generator)
    }

    /// Runs `body` after a delay, unless the returned task is cancelled first.
    @discardableResult
    package func after(_ delay: Duration, _ body: @escaping @Sendable () -> Void) -> Task<
        Void, Never
    > {
        spawn { if (try? await sleep(for: delay)) != nil { body() } }
    }
}
