public import NIOCore

/// Runs tasks on a transport's event loop, so that their messages don't pass between threads.
///
/// ```swift
/// let loop = MultiThreadedEventLoopGroup.singleton.next()
/// let transport = ArrowFlightTransport(localEndpoint: "node1:5001", eventLoopGroup: loop)
/// Task.detached(executorPreference: EventLoopTaskExecutor(loop)) {
///     for await message in transport.messages { handle(message) }
/// }
/// ```
///
/// The loop serves no connection while such a task runs, so the task must neither block nor poll, not even with
/// `Task.yield()`. The loop must keep running until the tasks have ended.
///
/// SwiftNIO's own executor serves only actors, whose child tasks leave it.
public final class EventLoopTaskExecutor: TaskExecutor {
    private let eventLoop: any EventLoop

    /// Creates an executor for a loop.
    public init(_ eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    /// Schedules a job. The Swift runtime calls this method.
    public func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        eventLoop.execute { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}
