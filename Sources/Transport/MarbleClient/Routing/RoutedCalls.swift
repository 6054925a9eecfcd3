internal import MarbleFlight
internal import Synchronization

/// Calls a cluster through the nodes that the application has configured and, if the cluster is distributed, through all others.
///
/// Any node answers any call, so routing only saves hops. Maps are fetched in the background, and a call that a discovered node
/// can't serve goes to the configured nodes.
final class RoutedCalls: DatabaseCalls {
    /// What is known about a table, or about the cluster alone.
    private struct Route {
        var fetchedAt: ContinuousClock.Instant
        var router: KeyRouter?
        /// How many endpoints a parallel read requests; nil until a map has arrived.
        var endpointCount: Int?
    }

    private struct State {
        /// By table; the key nil is for calls that need only the list of nodes.
        var routes: [String?: Route] = [:]
        var isDistributed = false

        mutating func store(_ route: Route, for table: String?) {
            if routes[table] == nil, routes.count >= RoutedCalls.routeCountMax { routes = [:] }
            routes[table] = route
        }
    }

    /// How many discovered nodes a call tries before the configured ones.
    private static let attemptCountMax = 2
    /// How many endpoints a parallel read requests for a table without shards.
    private static let endpointCountDefault = 8
    private static let routeCountMax = 1024

    private let configured: FlightClusterClient
    private let discovered: DiscoveredNodes
    private let mark: SessionMarkCookie
    private let refreshInterval: Duration
    private let state = Mutex(State())

    /// - Parameter refreshInterval: how old a map may be before a call has it fetched again.
    init(
        _ configured: FlightClusterClient, mark: SessionMarkCookie,
        refreshInterval: Duration = .seconds(5)
    ) {
        self.mark = mark
        self.configured = configured
        self.refreshInterval = refreshInterval
        discovered = DiscoveredNodes(
            configuration: configured.configuration.client, probeInterval: refreshInterval / 2)
    }

    // MARK: Calls

    func get(_ ticket: FlightTicket) async throws(FlightError) -> FlightReader<FlightData> {
        try await read(at: anyNodes()) { calls throws(FlightError) in try await calls.get(ticket) }
    }

    func get(
        _ ticket: FlightTicket, _ routing: ReadRouting
    ) async throws(FlightError) -> [FlightReader<FlightData>] {
        let targets: [DiscoveredNodes.Target]
        switch routing {
        // Only a configured node can have the client's SQL session.
        case .anyNode where mark.hasSession:
            return [try await getInTurn(ticket, isRepeatable: \.mayDependOnNode)]
        case .anyNode: targets = anyNodes()
        case .configuredNode: targets = []
        case .atMostOnce:
            return [try await getInTurn(ticket) { $0.hadNoEffect || $0.isNodesRefusal }]
        case .filter(let table, let condition, let parameters):
            let counts = route(of: table)?.router?.shardCounts(where: condition, parameters) ?? [:]
            targets = discovered.targets { id, _ in counts[id] ?? 0 }
        case .parallel(let table): return try await getInParallel(ticket, of: table)
        }
        return [
            try await read(at: targets) { calls throws(FlightError) in try await calls.get(ticket) }
        ]
    }

    /// Names one node at a time, because the cluster client repeats a `DoGet` on the next node after any error.
    private func getInTurn(
        _ ticket: FlightTicket, isRepeatable: (FlightError) -> Bool
    ) async throws(FlightError) -> FlightReader<FlightData> {
        var left: [FlightLocation] = mark.preferringSession(configured.locationsByHealth)
        while true {
            let endpoint = FlightEndpoint(ticket: ticket, locations: [left.removeFirst()])
            var options = FlightCallOptions()
            if !left.isEmpty { options.retry = .never }
            do { return try await configured.doGet(endpoint, options: options) } catch {
                guard isRepeatable(error), !left.isEmpty, !Task.isCancelled else { throw error }
            }
        }
    }

    /// A write that gets no answer is left to the caller, which repeats it under its session and knows what its outcome is.
    func put(
        _ batch: ArrowRecordBatch, to table: String, options: String
    ) async throws(FlightError) -> [FlightPutResult] {
        try await call(at: anyNodes(), isRepeatable: { $0.isUnprocessed || $0.isNodesRefusal }) {
            calls throws(FlightError) in try await calls.put(batch, to: table, options: options)
        }
    }

    func act(_ type: String, body: String) async throws(FlightError) -> [UInt8] {
        // The other actions change tables, and can't be repeated.
        try await read(at: ["tables", "positions"].contains(type) ? anyNodes() : []) {
            calls throws(FlightError) in
            try await calls.act(type, body: body)
        }
    }

    func schema(of table: String) async throws(FlightError) -> ArrowSchema {
        try await read(at: anyNodes()) { calls throws(FlightError) in
            try await calls.schema(of: table)
        }
    }

    func connectToOneNode() async throws(FlightError) -> (any DatabaseCalls)? {
        try await configured.connectToOneNode()
    }

    func close() async {
        await discovered.close()
        await configured.close()
    }

    /// Opens all endpoints before it returns, so that the reads don't depend on the flight's pin, however slow their consumer is.
    private func getInParallel(
        _ ticket: FlightTicket, of table: String
    ) async throws(FlightError) -> [FlightReader<FlightData>] {
        if state.withLock({ $0.routes[table]?.endpointCount }) == nil { await refresh(table) }
        let count = route(of: table)?.endpointCount ?? Self.endpointCountDefault
        let command = "{\"endpoints\":\(count)," + ticket.text.dropFirst()
        let endpoints = try await configured.getFlightInfo(.command(command)).endpoints
        let opened = await withTaskGroup(of: Result<FlightReader<FlightData>, FlightError>.self) {
            group in
            for endpoint in endpoints { group.addTask { await self.open(endpoint) } }
            return await group.reduce(into: []) { $0.append($1) }
        }
        return try opened.map { result throws(FlightError) in try result.get() }
    }

    private func open(
        _ endpoint: FlightEndpoint
    ) async -> Result<FlightReader<FlightData>, FlightError> {
        let addresses = endpoint.locations.compactMap(\.address)
        let targets = discovered.targets { _, node in
            -(addresses.firstIndex { $0.host == node.host && $0.port == node.port }
                ?? addresses.count)
        }
        do {
            return .success(
                try await read(at: targets) { calls throws(FlightError) in
                    try await calls.get(endpoint.ticket)
                })
        } catch {
            return .failure(error)
        }
    }

    // MARK: Failover

    private func read<Answer>(
        at targets: [DiscoveredNodes.Target],
        _ body: (any DatabaseCalls) async throws(FlightError) -> Answer
    ) async throws(FlightError) -> Answer {
        try await call(at: targets, isRepeatable: \.mayDependOnNode, body)
    }

    private func call<Answer>(
        at targets: [DiscoveredNodes.Target], isRepeatable: (FlightError) -> Bool,
        _ body: (any DatabaseCalls) async throws(FlightError) -> Answer
    ) async throws(FlightError) -> Answer {
        for target in targets.prefix(Self.attemptCountMax) {
            guard discovered.acquire(target) else { continue }
            defer { discovered.release(target) }
            do {
                return try await body(target.client)
            } catch {
                if error.isNodeFailure { discovered.suspend(target) }
                guard isRepeatable(error), !Task.isCancelled else { throw error }
                if !error.isNodeFailure { break }
            }
        }
        return try await body(configured)
    }

    // MARK: Maps

    private func anyNodes() -> [DiscoveredNodes.Target] {
        _ = route(of: nil)
        return discovered.targets()
    }

    /// Returns what is known now, and starts a refresh if that is old. Tables need no routes unless the cluster is distributed.
    private func route(of table: String?) -> Route? {
        let now = ContinuousClock.now
        let (key, route, isDue) = state.withLock { state in
            let key = state.isDistributed ? table : nil
            let route = state.routes[key]
            guard route.map({ now - $0.fetchedAt >= refreshInterval }) ?? true else {
                return (key, route, false)
            }
            var started = route ?? Route(fetchedAt: now)
            started.fetchedAt = now
            state.store(started, for: key)
            return (key, route, true)
        }
        if isDue { Task { await refresh(key) } }
        return key == table ? route : nil
    }

    /// If no map arrives, as from an earlier release, the last one stays in use.
    private func refresh(_ table: String?) async {
        guard let request = try? ShardMap.request(table: table) else { return }
        let options = ShardMap.callOptions
        var results = try? await configured.doAction(request, options: options)
        if results == nil {
            results = try? await discovered.targets().first?.client.doAction(
                request, options: options)
        }
        guard let map = results.flatMap(ShardMap.init) else { return }
        let endpointCount = map.partitionBy == nil ? Self.endpointCountDefault : map.shards.count
        let route = Route(fetchedAt: .now, router: KeyRouter(map), endpointCount: endpointCount)
        state.withLock { state in
            state.isDistributed = map.isDistributed
            state.store(route, for: table)
        }
        await discovered.update(map)
    }
}

extension FlightError {
    /// Whether the node is unreachable or has no quorum. A shard that is unavailable is so through every node.
    fileprivate var isNodeFailure: Bool {
        isUnprocessed || code == .unavailable && reason != .shardUnavailable
    }

    /// Whether the node has refused the call because of its own limits or settings.
    fileprivate var isNodesRefusal: Bool {
        isAnswer
            && [.resourceExhausted, .unauthenticated, .permissionDenied, .unimplemented]
                .contains(code)
    }

    /// Whether another node may be able to serve the same read.
    fileprivate var mayDependOnNode: Bool {
        isNodeFailure || isNodesRefusal || code == .outOfRange || code == .failedPrecondition
    }
}
