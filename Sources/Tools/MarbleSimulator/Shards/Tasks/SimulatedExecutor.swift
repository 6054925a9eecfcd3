internal import MarbleEnvironment

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// Runs the tasks of one process, or those of the clients, as events of the world. Each job has a random delay, so the seed
/// decides how tasks interleave.
final class SimulatedExecutor: TaskExecutor, @unchecked Sendable {
    // Unchecked: a simulation has one thread, which `execute` verifies.

    /// Cancelled tasks that need more jobs than this are in an endless loop.
    private static let drainedCountMax: Int = 100_000

    /// Nil for the clients.
    weak var process: ShardProcess?
    private weak var world: ShardWorld?
    private let thread: pthread_t = pthread_self()
    private var jobs: [Int: () -> Void] = [:]
    private var tasks: [Int: Task<Void, Never>] = [:]
    private var lastNumber: Int = 0
    private var isStopped: Bool = false

    init(world: ShardWorld) { self.world = world }

    var taskCount: Int { tasks.count }
    var hasJobs: Bool { !jobs.isEmpty }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        execute { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }

    /// Unlike other events, a job also runs if the process has ended, because a task may be waiting for it.
    func execute(
        within delayMax: VirtualNanoseconds = .microseconds(20), _ job: @escaping () -> Void
    ) {
        guard pthread_equal(thread, pthread_self()) != 0 else {
            fatalError(
                "a simulated task was resumed by another thread; use EngineRuntime for all time and concurrency"
            )
        }
        guard let world else { return }
        let number: Int = nextNumber()
        jobs[number] = job
        guard !isStopped else { return world.after(0) { self.drain() } }
        let isPreempted: Bool = !world.isHealed && world.random.chance(1, in: 100)
        let delay: VirtualNanoseconds =
            1 + world.random.next(below: isPreempted ? .milliseconds(10) : delayMax)
        world.after(delay, in: process, isStep: false) { self.jobs.removeValue(forKey: number)?() }
    }

    @discardableResult
    func spawn(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        let number: Int = nextNumber()
        // Detached, so that it inherits nothing from the task that runs the simulation.
        let task: Task<Void, Never> = Task.detached(executorPreference: self) {
            await body()
            self.tasks[number] = nil
        }
        tasks[number] = task
        if isStopped { task.cancel() }
        return task
    }

    func sleep(for time: VirtualNanoseconds) async throws {
        // A loop that ignores cancellation must return to `drain`, which reports it.
        if Task.isCancelled { await Task.yield() }
        let alarm = Promise<Void>()
        world?.after(time) { alarm.succeed(()) }
        try await alarm.value
    }

    /// Cancels all tasks, including later ones.
    func stop() {
        isStopped = true
        for (_, task) in tasks.sorted(by: { $0.key < $1.key }) { task.cancel() }
        drain()
    }

    /// Runs the jobs of a stopped executor. A task that never finishes would never release its memory.
    func drain() {
        world?.ignoringFailures {
            for _ in 0..<Self.drainedCountMax {
                guard let number: Int = jobs.keys.min() else { return }
                jobs.removeValue(forKey: number)?()
            }
        }
        guard hasJobs else { return }
        jobs = [:]
        world?.fail(.tasksEnd, "a task is in an endless loop")
    }

    private func nextNumber() -> Int {
        lastNumber += 1
        return lastNumber
    }
}
