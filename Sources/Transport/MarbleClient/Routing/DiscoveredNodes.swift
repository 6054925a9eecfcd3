internal import MarbleFlight
internal import Synchronization

/// Connections to the nodes that a distributed cluster has named, and which of them calls may use.
///
/// A node is used only after it has identified itself at its address. Behind NAT or a tunnel, an advertised address may be
/// unreachable, or lead to another cluster.
final class DiscoveredNodes: Sendable {
    /// A node that calls may use.
    struct Target: Sendable {
        var id: UInt64
        var client: FlightClient
    }

    private struct Entry {
        var node: ShardMap.Node
        var client: FlightClient
        var isVerified = false
        var lastProbe: ContinuousClock.Instant?
    }

    private struct State {
        var entries: [UInt64: Entry] = [:]
        /// Clients of former nodes, kept until their calls have ended.
        var retired: [FlightClient] = []
        /// The clients between `acquire` and `release`, once for each caller. Their calls may not be open yet.
        var acquired: [FlightClient] = []
        var turn = 0
        var isClosed = false
    }

    private let template: FlightClientConfiguration
    private let probeInterval: Duration
    private let state = Mutex(State())

    /// - Parameters:
    ///   - configuration: of the configured nodes' clients, whose TLS settings and credentials apply to all nodes.
    ///   - probeInterval: the least time between two probes of a node.
    init(configuration: FlightClientConfiguration, probeInterval: Duration) {
        var template = configuration
        // The application didn't choose these nodes, so a silent one must not hold its calls for long.
        template.connectTimeout = .seconds(2)
        template.keepaliveInterval = .seconds(2)
        template.keepaliveTimeout = .seconds(4)
        template.retry = .never
        self.template = template
        self.probeInterval = probeInterval
    }

    /// The verified nodes, best first: by descending rank, then by their number of open calls, and otherwise in turn.
    func targets(rank: (UInt64, FlightClientConfiguration) -> Int = { _, _ in 0 }) -> [Target] {
        let (entries, turn) = state.withLock { state in
            state.turn &+= 1
            return (state.entries.values.filter(\.isVerified), state.turn)
        }
        let scored = entries.map { entry in
            let cost = (
                -rank(entry.node.id, entry.client.configuration), entry.client.health.callsOpen
            )
            return (cost: cost, target: Target(id: entry.node.id, client: entry.client))
        }
        .sorted { ($0.cost.0, $0.cost.1, $0.target.id) < ($1.cost.0, $1.cost.1, $1.target.id) }
        let equalCount = scored.prefix { $0.cost == scored[0].cost }.count
        var targets = scored.map(\.target)
        if equalCount > 1 { targets.swapAt(0, Int(turn.magnitude % UInt(equalCount))) }
        return targets
    }

    /// Keeps a target's client open until `release`. False if the node has left since `targets` returned it.
    func acquire(_ target: Target) -> Bool {
        state.withLock { state in
            guard state.entries[target.id]?.client === target.client else { return false }
            state.acquired.append(target.client)
            return true
        }
    }

    func release(_ target: Target) {
        state.withLock { state in
            guard let index = state.acquired.lastIndex(where: { $0 === target.client }) else {
                return
            }
            state.acquired.remove(at: index)
        }
    }

    /// Keeps calls away from a node until it has answered another probe.
    func suspend(_ target: Target) {
        state.withLock { state in
            guard state.entries[target.id]?.client === target.client else { return }
            state.entries[target.id]?.isVerified = false
        }
    }

    /// Follows a map's list of nodes, and probes those that aren't verified.
    func update(_ map: ShardMap) async {
        let nodes = map.isDistributed ? map.nodes.filter { !$0.isDraining } : []
        let (due, idle) = state.withLock { state in
            replaceEntries(of: &state, by: nodes)
            let idle = state.retired.filter { [acquired = state.acquired] retired in
                retired.health.callsOpen == 0 && !acquired.contains { $0 === retired }
            }
            state.retired.removeAll { retired in idle.contains { $0 === retired } }
            return (takeDueProbes(from: &state), idle)
        }
        await withDiscardingTaskGroup { group in
            for client in idle { group.addTask { await client.close() } }
            for entry in due { group.addTask { await self.probe(entry) } }
        }
    }

    func close() async {
        let clients = state.withLock { state in
            defer { state = State(isClosed: true) }
            return state.entries.values.map(\.client) + state.retired
        }
        for client in clients { await client.close() }
    }

    private func replaceEntries(of state: inout State, by nodes: [ShardMap.Node]) {
        guard !state.isClosed else { return }
        for (id, entry) in state.entries where !nodes.contains(entry.node) {
            state.retired.append(entry.client)
            state.entries[id] = nil
        }
        for node in nodes where state.entries[node.id] == nil && node.incarnation != nil {
            guard let address = FlightLocation(uri: "grpc+tcp://\(node.endpoint)").address else {
                continue
            }
            var configuration = template
            (configuration.host, configuration.port) = (address.host, address.port)
            state.entries[node.id] = Entry(
                node: node, client: FlightClient(configuration: configuration))
        }
    }

    private func takeDueProbes(from state: inout State) -> [Entry] {
        let now = ContinuousClock.now
        let due = state.entries.values.filter { entry in
            !entry.isVerified && entry.lastProbe.map { now - $0 >= probeInterval } ?? true
        }
        for entry in due { state.entries[entry.node.id]?.lastProbe = now }
        return due
    }

    private func probe(_ entry: Entry) async {
        let results = try? await entry.client.doAction(
            try ShardMap.request(table: nil), options: ShardMap.callOptions)
        guard results.flatMap(ShardMap.init)?.isFrom(entry.node) == true else { return }
        state.withLock { state in
            guard state.entries[entry.node.id]?.client === entry.client else { return }
            state.entries[entry.node.id]?.isVerified = true
        }
    }
}
