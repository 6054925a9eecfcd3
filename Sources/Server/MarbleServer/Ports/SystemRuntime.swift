internal import MarbleDB
internal import MarbleEngine
package import MarbleReplication
internal import NIOCore
internal import NIOPosix

/// The machine's clocks, randomness and threads.
struct SystemRuntime: EngineRuntime {
    var now: Instant { .now }
    var wallTime: CommitTime { .now }

    func random() -> UInt64 { .random(in: .min ... .max) }

    func sleep(for duration: Duration) async throws { try await Task.sleep(for: duration) }

    func spawn(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        Task(operation: body)
    }

    func offload(_ job: @escaping @Sendable () -> Void) {
        NIOThreadPool.singleton.submit { _ in job() }
    }

    func makeQueue() -> any SerialQueue {
        EventLoopQueue(loop: MultiThreadedEventLoopGroup.singleton.next())
    }

    func makeWorker(name: String) -> any BlockingWorker { BlockingThread(name: name) }
}

extension BlockingThread: BlockingWorker {
    package func stream<Value: Sendable>(
        _ body: @escaping @Sendable (_ emit: (Value) throws -> Void) throws -> Void,
        to consume: @escaping @Sendable (Value) async throws -> Void
    ) async throws {
        let loop: any EventLoop = MultiThreadedEventLoopGroup.singleton.next()
        try await run {
            try body { value in try loop.makeFutureWithTask { try await consume(value) }.wait() }
        }
    }
}

struct EventLoopQueue: SerialQueue {
    let loop: any EventLoop

    var isCurrent: Bool { loop.inEventLoop }

    func execute(_ job: @escaping @Sendable () -> Void) { loop.execute(job) }
}
