internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// The clients of a `ShardSimulation` that create their own tables, and check them with their own model.
protocol ClusterWorkload: AnyObject, Sendable {
    /// Adjusts the database of a node that starts.
    func configure(_ configuration: inout DatabaseConfiguration)

    /// What evaluates defaults and checks on a node, in the place of DuckDB.
    func expressions(on runtime: any EngineRuntime) -> any ExpressionEvaluator

    /// What computes materialized views on a node; nil if the run has none.
    func evaluator(in process: ShardProcess) -> (any ViewEvaluator)?

    /// Starts further background work on a node that has started.
    func start(_ engine: Engine, in process: ShardProcess)

    /// Runs as a client task. It must return some time after `cluster.isHealed`, and at once if it is cancelled.
    func run(on cluster: SimulatedCluster) async

    /// Receives each entry of the root once, in order, before any node applies it. A command with links is in the form that
    /// `Database.apply` takes, with all its pieces.
    func committed(_ entry: RaftEntry)

    /// A node's database has reached an index by applying entries, or without entries by a restart, a snapshot or a fetch.
    func applied(
        _ entries: [RaftEntry], outcomes: [ByteBuffer], through index: RaftIndex,
        to database: Database, on node: RaftNodeID)
}

extension ClusterWorkload {
    func configure(_ configuration: inout DatabaseConfiguration) {}
    func evaluator(in process: ShardProcess) -> (any ViewEvaluator)? { nil }
    func start(_ engine: Engine, in process: ShardProcess) {}
    func committed(_ entry: RaftEntry) {}
    func applied(
        _ entries: [RaftEntry], outcomes: [ByteBuffer], through index: RaftIndex,
        to database: Database, on node: RaftNodeID
    ) {}
}

/// A run as its clients see it. All tasks of a run share one thread, so their state needs no locks.
struct SimulatedCluster: Sendable {
    /// One process of a data node. After a restart, the node is another value.
    struct Node: Sendable {
        let process: ShardProcess

        var id: RaftNodeID { process.id }
        /// Once this is false, nothing that the node's engine returns is meaningful.
        var isRunning: Bool { process.isAlive }

        /// Runs `body` as a task of the node. Returns nil, for an unknown outcome, if the node ends, the timeout expires or the
        /// caller is cancelled; `body` is then cancelled.
        func perform<Value: Sendable>(
            timeout: Duration? = nil, _ body: @escaping @Sendable (Engine) async throws -> Value
        ) async -> Result<Value, EngineError>? {
            guard isRunning, let engine: Engine = process.engine else { return nil }
            let answer = Promise<Result<Value, EngineError>?>()
            let task: Task<Void, Never> = process.executor.spawn {
                let result: Result<Value, EngineError> = await Result(answering: {
                    try await body(engine)
                })
                answer.succeed(isRunning ? result : nil)
            }
            defer { task.cancel() }
            if let timeout {
                process.world.after(VirtualNanoseconds(timeout)) { [weak answer] in
                    answer?.succeed(nil)
                }
            }
            return try? await answer.value
        }
    }

    let world: ShardWorld

    /// The running data nodes, in the order of their IDs. There may be none.
    var nodes: [Node] { world.gateways.map(Node.init) }
    var now: VirtualNanoseconds { world.now }
    /// The true calendar time. Each node's differs by at most `ShardMachine.wallSkewMax`, unless a workload steps it.
    var wallTime: CommitTime { world.wallTime }
    /// Whether no further faults begin. Shards may still move, and a drained node may still be removed.
    var isHealed: Bool { world.isHealed }
    /// The last entry of the root that any node knows to be committed.
    var committedIndex: RaftIndex { RaftIndex(world.checker.log.entries(of: nil).count) }

    func random(below limit: UInt64) -> UInt64 { world.random.next(below: limit) }

    func randomNode() -> Node? { nodes.isEmpty ? nil : world.random.pick(nodes) }

    /// Starts a client task, which survives the nodes. It is cancelled when the run ends.
    @discardableResult
    func spawn(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        world.clients.spawn(body)
    }

    /// Throws if the task is cancelled.
    func sleep(for duration: Duration) async throws {
        try await world.clients.sleep(for: VirtualNanoseconds(duration))
    }

    /// Ends the faults before the run has reached its step count.
    func heal() { world.wantsHealing = true }

    /// Returns once the nodes that stay broken in this run are broken.
    func waitForEnding() async {
        while world.isEndingPending, (try? await sleep(for: .milliseconds(100))) != nil {}
    }

    func note(_ text: String) { world.note(text) }

    /// Ends the run. It has no effect in a task of a node that has ended.
    func fail(_ detail: String) { world.fail(.matchesModel, detail) }

    /// Ends the run because the healed cluster has not reached a goal.
    func timeOut(waitingUntil goal: String) {
        world.timeOut(waitingUntil: goal, violating: .progress)
    }
}
