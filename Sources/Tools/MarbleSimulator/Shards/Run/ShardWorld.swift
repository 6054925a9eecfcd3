internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// The environment of a run with shards: virtual time, the network, the machines, and the record of what happened.
final class ShardWorld: @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    private struct Event {
        /// The process in which the action runs; nil for clients and faults.
        var process: ShardProcess?
        var isStep: Bool
        var action: () -> Void
    }

    /// One group's messages to and from one node.
    struct Channel: Hashable {
        var node: RaftNodeID
        var group: RaftGroupID
    }

    let profile: ShardProfile
    var random: SplitMix64
    var network: VirtualNetwork
    /// Their messages are lost, so that a node's groups fall behind each other.
    var mutedChannels: Set<Channel> = []
    /// In the order of their IDs.
    var machines: [ShardMachine] = []
    var isHealed = false
    var wantsHealing: Bool = false
    var hasHadFullDisk: Bool = false
    /// Whether the `LivenessCheck` has yet to break its minority.
    var isEndingPending: Bool = false
    /// Those that stay broken, and that clients avoid.
    var brokenNodes: [RaftNodeID] = []
    /// Nil if the clients write to the `SimulatedTables`.
    var workload: (any ClusterWorkload)?
    /// The calls between nodes that are in progress.
    var connections: [PeerConnection] = []
    private(set) lazy var clients: SimulatedExecutor = makeExecutor()
    /// Nil unless the traffic is being measured.
    var traffic: TrafficMeter?
    /// Called after each step of the commit protocol, with the machine that took it.
    var didStep: (ShardMachine) -> Void = { _ in }
    private(set) lazy var checker = ShardChecker(world: self)

    private(set) var now: VirtualNanoseconds = 0
    private(set) var step = 0
    private(set) var trace: Trace
    private(set) var situations: [ShardSituation: Int] = [:]
    private(set) var violation: InvariantViolation?
    private var queue = EventQueue<Event>()
    private var current: ShardProcess?
    private var executors: [SimulatedExecutor] = []
    private var ignoresFailures: Bool = false
    private var hasEnded: Bool = false

    init(
        seed: UInt64, hasPartialFailures: Bool = false, onTraceLine: ((String) -> Void)?,
        profile draw: (inout SplitMix64) -> ShardProfile
    ) {
        random = SplitMix64(seed: seed)
        var drawn: ShardProfile = draw(&random)
        drawn.sharesCommits = seed % 5 >= 2
        if hasPartialFailures { drawn.addPartialFailures(seed: seed, random: &random) }
        (profile, isEndingPending) = (drawn, hasPartialFailures)
        network = VirtualNetwork(
            nodeCount: profile.machineCountMax, profile: profile.base, random: random.split())
        trace = Trace(onLine: onTraceLine)
    }

    func startFounders() {
        let founders = profile.founders
        note("\(profile.shardCount) shards on \(founders.membership)")
        machines = founders.members.map {
            ShardMachine(id: $0.nodeID, members: founders, world: self)
        }
        for machine in machines { machine.start() }
    }

    var processes: [ShardProcess] { machines.compactMap(\.process) }

    /// The processes that have a database.
    var dataProcesses: [ShardProcess] { processes.filter { $0.tables != nil } }

    /// The processes that clients use.
    var gateways: [ShardProcess] { dataProcesses.filter { !brokenNodes.contains($0.id) } }

    var leader: ShardProcess? { dataProcesses.first(where: \.isEstablishedLeader) }

    var damagedMachine: ShardMachine? { machines.first { !$0.isOff && $0.damage != nil } }

    /// An incarnation, or a start's ID.
    func drawID() -> UInt64 { random.next() >> 1 | 1 }

    /// Cuts a node's links to all nodes but one, each in one direction or in both.
    func cutOff(_ node: RaftNodeID, except bridge: RaftNodeID) {
        for peer in machines.map(\.id) where peer != node && peer != bridge {
            let (sends, receives): (Bool, Bool) = random.pick([
                (true, false), (false, true), (false, false),
            ])
            if !sends { network.cut(from: node, to: peer) }
            if !receives { network.cut(from: peer, to: node) }
        }
    }

    func process(of node: RaftNodeID) -> ShardProcess? {
        machines.first { $0.id == node }?.process
    }

    /// Every run begins at the start of 2030.
    var wallTime: CommitTime { CommitTime(microseconds: 1_893_456_000_000_000 + Int64(now / 1000)) }

    // MARK: Events

    func makeExecutor() -> SimulatedExecutor {
        executors.append(SimulatedExecutor(world: self))
        return executors[executors.count - 1]
    }

    /// Schedules an action. An action of a process waits while that is frozen, and is dropped once it has ended.
    ///
    /// - Parameter isStep: false for the engine's many small events, which don't count toward the length of a run.
    func after(
        _ delay: VirtualNanoseconds, in process: ShardProcess? = nil, isStep: Bool = true,
        _ action: @escaping () -> Void
    ) {
        guard !hasEnded else { return }
        queue.schedule(Event(process: process, isStep: isStep, action: action), at: now + delay)
    }

    /// Schedules an action after a random delay.
    func within(
        _ delayMax: VirtualNanoseconds, in process: ShardProcess? = nil,
        _ action: @escaping () -> Void
    ) {
        after(random.next(below: delayMax) + 1, in: process, action)
    }

    /// Runs an action on another node, unless the message is lost. A node's messages to itself always arrive.
    func send(
        from sender: ShardProcess, to node: RaftNodeID,
        _ action: @escaping (ShardProcess) -> Void
    ) {
        guard sender.isRunning,
            let delay = sender.id == node
                ? 1
                : delay(from: sender.id, to: node, through: sender.router.routes.relay(to: node))
        else { return }
        after(delay) { [unowned self] in
            guard let receiver = process(of: node) else { return }
            after(0, in: receiver) { action(receiver) }
        }
    }

    func runNextEvent() {
        guard let (due, event) = queue.next() else { return }
        now = due
        guard let process = event.process else { return event.action() }
        guard process.isRunning else { return }
        guard process.frozenUntil <= now else {
            return queue.schedule(event, at: process.frozenUntil)
        }
        if event.isStep { step += 1 }
        trace.add(words: now, process.id)
        current = process
        event.action()
        current = nil
        if process.machine.disk.isStopped { process.machine.crash() }
    }

    /// Ends all tasks, and breaks the reference cycles of a finished run.
    func end() {
        hasEnded = true
        clients.stop()
        for machine in machines { machine.switchOff() }
        // Releasing these can start jobs, so it happens outside the access to the properties.
        _ = (exchange(&queue, with: EventQueue()), workload.take())
        didStep = { _ in }
        for connection in connections { connection.abort() }
        while let executor = executors.first(where: \.hasJobs) { executor.drain() }
        let taskCount: Int = executors.reduce(0) { $0 + $1.taskCount }
        if taskCount > 0 { fail(.tasksEnd, "\(taskCount) tasks wait forever") }
    }

    // MARK: Record

    func note(_ text: String) { if !hasEnded { trace.add(note: text, at: now, step: step) } }

    /// Makes the trace's hash depend on the bytes of a committed entry.
    func hash(_ entry: RaftEntry) {
        trace.add(
            words: entry.payload.withUnsafeReadableBytes { $0.reduce(0) { $0 &* 31 &+ UInt64($1) } }
        )
    }

    func meet(_ situation: ShardSituation) { situations[situation, default: 0] += 1 }

    func meet(_ situation: ShardSituation, on node: RaftNodeID) {
        note("node \(node): \(situation.rawValue)")
        meet(situation)
    }

    /// Runs what is left of an ended process, which has no visible behavior.
    func ignoringFailures(_ body: () -> Void) {
        let before: Bool = exchange(&ignoresFailures, with: true)
        body()
        ignoresFailures = before
    }

    /// Records the first violation. A machine that has lost power in this event has no visible behavior.
    func fail(_ invariant: InvariantViolation.Invariant, _ detail: String) {
        guard violation == nil, !ignoresFailures, current?.machine.disk.isStopped != true else {
            return
        }
        violation = InvariantViolation(invariant: invariant, detail: detail)
    }
}
