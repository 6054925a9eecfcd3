internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// A cluster in one thread: the drivers, cores, logs and snapshot stores of production over a
/// virtual network, virtual disks and virtual time, with clients, faults, and checks after each step.
package final class Simulation {
    static let electionTimeout: Duration = .milliseconds(150)
    static let heartbeatInterval: Duration = .milliseconds(30)
    /// So many nodes join in a run at most.
    static let joinCountMax = 4

    let configuration: SimulationConfiguration
    let profile: FaultProfile
    let links: LinkProfile
    var linkQueues: LinkQueues
    /// Set while a run without faults is under load.
    var load: LoadChecker?
    var now: VirtualNanoseconds = 0
    var step = 0
    var queue = EventQueue<SimulationEvent>()
    var network: VirtualNetwork
    /// In the order of their IDs: the founders, and those that have joined.
    private(set) var nodes: [SimulatedNode] = []
    let founders: RaftMembers
    /// Who belongs to the group by the last complete change, which is at `membersIndex`.
    var members: RaftMembers
    var membersIndex: RaftIndex = 0
    /// Whether the last change of the members that was asked for couldn't begin.
    var isChangeOverdue = false
    var checker: InvariantChecker
    var trace: Trace
    var counts = SimulationReport.Counts()

    // Each has its own stream of numbers.
    var faultRandom: SplitMix64
    var diskRandom: SplitMix64
    var clientRandom: SplitMix64
    var nodeRandom: SplitMix64

    let inbox = ClientInbox()
    var clients: [SimulatedClient]
    /// Whether clients begin further operations.
    var isLoadOn = true
    var clientOfToken: [Int] = []
    var history = ClientHistory()
    var openCalls = OpenCalls()
    /// The highest applied index that a completed read has shown.
    var readIndexMax: RaftIndex = 0
    /// The node that was the last to lead, by what clients can know.
    var lastLeader: RaftNodeID?
    /// The follower that was cut off together with its leader. The first client only reads from it.
    var companion: RaftNodeID?

    /// The first proposal that is made after everything has healed.
    var healedToken: UInt64?
    /// Where a proposal was committed that was made after everything had healed.
    var healedIndex: RaftIndex?

    /// - Parameter onTraceLine: called with each event as it happens.
    package init(
        _ configuration: SimulationConfiguration, onTraceLine: ((String) -> Void)? = nil
    ) {
        self.configuration = configuration
        var random = SplitMix64(seed: configuration.seed)
        var profileRandom = random.split()
        var profile = FaultProfile(random: &profileRandom, hasDatabase: configuration.hasDatabase)
        links = LinkProfile(random: &profileRandom, configuration: configuration, faults: &profile)
        linkQueues = LinkQueues(links, roundTrip: 2 * profile.delayMin)
        self.profile = profile
        network = VirtualNetwork(
            nodeCount: configuration.nodeCount + Self.joinCountMax, profile: profile,
            random: random.split())
        faultRandom = random.split()
        diskRandom = random.split()
        clientRandom = random.split()
        nodeRandom = random.split()
        clients = Array(repeating: SimulatedClient(), count: profile.clientCount)
        checker = InvariantChecker(
            nodeCount: configuration.nodeCount + Self.joinCountMax,
            outcomesOnly: configuration.checksOutcomesOnly)
        trace = Trace(onLine: onTraceLine)
        let last = RaftNodeID(configuration.nodeCount)
        founders = RaftMembers(founding: (1..<last).map(SimulatedNode.endpoint))
            .adding(SimulatedNode.endpoint(last), isWitness: profile.hasWitness && last > 2)
            .changing(last, to: .voter)
        members = founders
        for founder in founders.members { addNode(isWitness: founder.isWitness) }
    }

    @discardableResult
    func addNode(isWitness: Bool) -> SimulatedNode {
        let clock = NodeClock(
            origin: nodeRandom.next(below: 1 << 50),
            skewPerMille: nodeRandom.next(below: profile.clockSkewPerMilleMax + 1))
        let node = SimulatedNode(
            id: RaftNodeID(nodes.count + 1), clock: clock, isWitness: isWitness)
        nodes.append(node)
        return node
    }

    /// Runs to the end, or to the first violated invariant.
    package func run() -> SimulationReport {
        for node in nodes.dropFirst(profile.isNewCluster ? 1 : 0) { start(node) }
        if profile.isNewCluster {
            schedule(
                .restart(node: 1, incarnation: node(1).incarnation),
                in: nodeRandom.next(below: .seconds(3)) + 1)
        }
        for client in clients.indices {
            schedule(.clientStart(client: client), in: .milliseconds(50))
        }
        if !links.isLoadOnly { schedule(.fault, in: .milliseconds(100)) }
        while step < configuration.stepCount, checker.violation == nil {
            runStep()
            beginLoadIfDue()
        }
        load = nil
        if checker.violation == nil { heal() }
        return report()
    }

    func runStep() {
        guard let (due, event) = queue.next() else { return }
        if let node = event.node.flatMap(existingNode), node.pausedUntil > due {
            return queue.schedule(event, at: node.pausedUntil)
        }
        if case .greetingTimeout(let attempt) = event, !isGreeting(attempt) { return }
        step += 1
        now = max(now, due)
        trace.add(event, at: now, step: step)
        dispatch(event)
        deliverLetters()
    }

    private func report() -> SimulationReport {
        counts.committedEntries = Int(checker.committedIndex)
        counts.acknowledgedProposals = checker.proposals.acknowledgedCount
        counts.virtualNanoseconds = now
        trace.add(words: checker.committedIndex, UInt64(counts.acknowledgedProposals), now)
        return SimulationReport(
            configuration: configuration, violation: checker.violation, step: step,
            traceHash: trace.value,
            traceTail: checker.violation == nil ? [] : trace.tailLines, counts: counts)
    }

    // MARK: Parts

    func node(_ id: RaftNodeID) -> SimulatedNode { nodes[Int(id) - 1] }

    /// Nil for a member that is being added.
    func existingNode(_ id: RaftNodeID) -> SimulatedNode? { id <= nodes.count ? node(id) : nil }

    /// How long a write takes from now on.
    func diskDelay(_ node: SimulatedNode) -> VirtualNanoseconds {
        max(node.diskHangsUntil, now) - now + diskRandom.next(below: profile.diskDelayMax) + 1
    }

    func schedule(_ event: SimulationEvent, in delay: VirtualNanoseconds) {
        queue.schedule(event, at: now + delay)
    }

    func note(_ text: @autoclosure () -> String) {
        trace.add(note: text(), at: now, step: step)
    }

    /// The process that an event was meant for, if it still runs.
    func process(_ id: RaftNodeID, _ incarnation: UInt64) -> NodeProcess? {
        let node = node(id)
        return node.incarnation == incarnation ? node.process : nil
    }

    func instant(on node: SimulatedNode) -> RaftInstant { node.clock.instant(at: now) }
}
