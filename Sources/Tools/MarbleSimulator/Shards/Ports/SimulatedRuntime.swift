internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// A process's virtual time, randomness and threads.
struct SimulatedRuntime: EngineRuntime {
    let process: ShardProcess

    var now: Instant { Instant(process.now) }

    var wallTime: CommitTime {
        CommitTime(
            microseconds: process.world.wallTime.microseconds + process.machine.wallSkewMicroseconds
        )
    }

    func random() -> UInt64 { process.world.random.next() }

    func sleep(for duration: Duration) async throws {
        let end = RaftInstant(nanoseconds: process.now.nanoseconds + VirtualNanoseconds(duration))
        let now: VirtualNanoseconds = process.world.now
        try await process.executor.sleep(for: max(process.machine.clock.time(of: end), now) - now)
    }

    @discardableResult
    func spawn(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        process.executor.spawn(body)
    }

    func offload(_ job: @escaping @Sendable () -> Void) {
        process.executor.execute(within: .milliseconds(1), job)
    }

    func makeQueue() -> any SerialQueue { SimulatedQueue(process.executor) }

    func makeWorker(name: String) -> any BlockingWorker {
        SimulatedWorker(
            queue: SimulatedQueue(
                process.executor, delayMax: process.world.profile.base.diskDelayMax))
    }
}

/// An event loop or a thread.
final class SimulatedQueue: SerialQueue, @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    private(set) var isCurrent: Bool = false
    private let executor: SimulatedExecutor
    private let delayMax: VirtualNanoseconds
    private var jobs = CircularBuffer<@Sendable () -> Void>()

    init(_ executor: SimulatedExecutor, delayMax: VirtualNanoseconds = .microseconds(20)) {
        (self.executor, self.delayMax) = (executor, delayMax)
    }

    func execute(_ job: @escaping @Sendable () -> Void) {
        jobs.append(job)
        executor.execute(within: delayMax) { [self] in
            isCurrent = true
            jobs.removeFirst()()
            isCurrent = false
        }
    }

    /// Like a real thread, it ignores cancellation. It throws instead of running `body` once the process has ended.
    func run<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value
    {
        try await withUnsafeThrowingContinuation { continuation in
            execute { [executor] in
                guard executor.process?.isAlive == true else {
                    return continuation.resume(throwing: ShardProcess.ended)
                }
                continuation.resume(with: Result(catching: body))
            }
        }
    }
}

private struct SimulatedWorker: BlockingWorker {
    let queue: SimulatedQueue

    func run<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value
    {
        try await queue.run(body)
    }

    func stream<Value: Sendable>(
        _ body: @escaping @Sendable (_ emit: (Value) throws -> Void) throws -> Void,
        to consume: @escaping @Sendable (Value) async throws -> Void
    ) async throws {
        let values: [Value] = try await run {
            var values: [Value] = []
            try body { values.append($0) }
            return values
        }
        for value in values { try await consume(value) }
    }
}

extension Instant {
    /// Only differences between instants are observable, so any origin will do.
    private static let origin: Instant = .now

    init(_ instant: RaftInstant) { self = Self.origin + .nanoseconds(instant.nanoseconds) }
}
