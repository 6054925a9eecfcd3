internal import Foundation
internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleFlightSQL
internal import MarbleSQLService
internal import NIOCore

/// Describes the flights of tables: their schemas, tickets and locations.
struct FlightPlanner: EndpointPlanner {
    let router: LeaderRouter
    let pins: FlightPins

    private var configuration: NodeConfiguration { router.configuration }
    private var database: Database { router.node.database }
    var cluster: ReadView { ReadView(router.node) }

    /// The flight of a table's change feed.
    func info(
        _ request: ChangesRequest, schema: ArrowSchema, _ descriptor: FlightDescriptor,
        at locations: [FlightLocation]
    ) -> FlightInfo {
        FlightInfo(
            schema: ByteBuffer(encapsulating: schema.withCurrentPandasMetadata),
            descriptor: descriptor,
            endpoints: [FlightEndpoint(ticket: FlightTicket(request.json), locations: locations)],
            isOrdered: true)
    }

    /// A flight whose endpoints can be read in parallel, each at another node, and are all of one state; nil if one
    /// endpoint is enough, or asked for. Programs that read the first endpoint only are many, so more come only to those
    /// who say that they want them.
    func dividedInfo(
        _ request: ScanRequest, _ descriptor: FlightDescriptor, at locations: [FlightLocation],
        _ context: FlightCallContext
    ) async throws -> FlightInfo? {
        guard request.endpointCountMax > 1 else { return nil }
        if database.isDistributed, try database.reader.demand(of: request) != nil {
            return try await shardedInfo(request, descriptor, context)
        }
        guard try database.reader.parts(of: request, count: request.endpointCountMax).count > 1,
            let (pinned, expiration) = try await pinning(request, for: context)
        else { return nil }
        let parts = try database.reader.parts(of: pinned, count: request.endpointCountMax)
        var info = try info(
            pinned, descriptor, at: locations, rowCount: await cluster.rowCount(of: pinned))
        let (own, tiers) = (locations.filter { $0 == .reuseConnection }, locationTiers())
        info.endpoints = parts.enumerated().map { number, part in
            // Each begins with another near node, so that clients which take the first place use all of them.
            FlightEndpoint(
                ticket: FlightTicket(part.json),
                locations: own + NearestFirst.rotated(tiers, turn: number),
                expiration: expiration)
        }
        return info
    }

    private func shardedInfo(
        _ request: ScanRequest, _ descriptor: FlightDescriptor, _ context: FlightCallContext
    ) async throws -> FlightInfo? {
        guard let endpoints = try await shardEndpoints(request, context),
            var whole = endpoints.first?.request
        else { return nil }
        whole.shards = request.shards
        var info = try info(whole, descriptor, at: [], rowCount: await cluster.rowCount(of: whole))
        info.endpoints = endpoints.map {
            FlightEndpoint(
                ticket: FlightTicket($0.request.json), locations: $0.locations,
                expiration: $0.expiration)
        }
        info.isOrdered = false
        return info
    }

    /// Divides a read of a distributed table by shard, into at most `endpointCountMax` reads of one pinned snapshot. Each is
    /// located at the nodes that have its shards. The caller has linearized.
    ///
    /// - Returns: nil if the read can't be divided this way, or needs a single shard.
    func shardEndpoints(
        _ request: ScanRequest, _ context: FlightCallContext
    ) async throws -> [ShardEndpoint]? {
        guard request.endpointCountMax > 1, database.isDistributed, request.limit == nil,
            request.offset == 0, request.order == nil, request.part == nil,
            try database.reader.demand(of: request)?.needed.count ?? 0 > 1
        else { return nil }
        // An invalid request must not leave a pin behind.
        _ = try database.schema(of: request)
        guard let (pinned, expiration) = try await pinning(request, for: context),
            let demand = try database.reader.demand(of: pinned), !demand.needed.isEmpty
        else {
            return nil
        }
        func restricted(to shards: ShardSet) -> ScanRequest {
            var part = pinned
            part.shards = ShardSelection(shards, of: demand.shardCount)
            return part
        }
        // The pin is released once all shards have been reported as read.
        let unneeded = ShardSet.all(demand.shardCount).subtracting(demand.needed)
        if expiration != nil, !unneeded.isEmpty {
            pins.reportRead(restricted(to: unneeded), context)
        }
        let (view, pool) = (router.directory.view, router.directory.pool)
        let everywhere = locations(for: context)
        func holders(of shard: Int) -> [RaftNodeID] {
            let holders = view?.sources(of: shard) ?? []
            guard holders.isEmpty, let placements = pool?.placements else { return holders }
            return placements[shard % placements.count].replicas
        }
        return ShardEndpoints.groups(of: demand.needed, countMax: request.endpointCountMax) {
            tiers(of: holders(of: $0)).first ?? []
        }.map { shards, nearest in
            let all = shards.shards.map(holders(of:))
            let farther = (all.first ?? []).filter { node in
                !nearest.contains(node) && all.allSatisfy { $0.contains(node) }
            }
            let nodes = nearest + tiers(of: farther).joined()
            let places = nodes.compactMap(location(of:))
            let own = everywhere.filter { $0 == .reuseConnection }
            return (restricted(to: shards), places.isEmpty ? everywhere : own + places, expiration)
        }
    }

    func reportRead(ofEndpoint request: ScanRequest, _ context: FlightCallContext) {
        pins.reportRead(request, context)
    }

    /// The request for one endpoint of a pinned snapshot, and the expiration if the pin is new. Nil if no snapshot can be pinned.
    private func pinning(
        _ request: ScanRequest, for context: FlightCallContext
    ) async throws -> (ScanRequest, FlightTimestamp?)? {
        var pinned: ScanRequest = request
        pinned.endpointCountMax = 1
        if request.pinnedIndex != nil { return (pinned, nil) }
        do {
            guard let (index, end) = try await pins.pinState(for: context) else { return nil }
            pinned.pinnedIndex = index
            return (pinned, FlightTimestamp(seconds: Int64(end.timeIntervalSince1970)))
        } catch  where FlightError(answering: error).code == .resourceExhausted {
            return nil
        }
    }

    /// The flight of a listed table, which may have been dropped or renamed while its rows were counted.
    func info(
        _ table: TableDescription, at locations: [FlightLocation], isCounted: Bool
    ) throws -> FlightInfo {
        try info(
            ScanRequest(table: table.name), .path([table.name]), at: locations,
            rowCount: isCounted ? table.rowCount : nil, wholeTable: table)
    }

    /// - Parameters:
    ///   - rowCount: nil if it is unknown.
    ///   - wholeTable: the table of a request for all columns; nil to look it up.
    func info(
        _ request: ScanRequest, _ descriptor: FlightDescriptor, at locations: [FlightLocation],
        rowCount: Int?, wholeTable: TableDescription? = nil
    ) throws -> FlightInfo {
        var pinned = request
        if request.pinnedIndex == nil {
            pinned.index = max(database.lastApplied, request.index ?? 0)
            if pinned.tableID == nil, database.membersHave(.ticketTableIDs) {
                let id: UInt64 = try (wholeTable ?? database.table(named: request.table)).id
                pinned.tableID = id
                pinned.index = max(pinned.index ?? 0, id)
            }
        }
        pinned.endpointCountMax = 1
        let schema: ArrowSchema = try wholeTable?.schema ?? database.schema(of: pinned)
        return FlightInfo(
            schema: ByteBuffer(encapsulating: schema.withCurrentPandasMetadata),
            descriptor: descriptor,
            endpoints: [
                FlightEndpoint(ticket: FlightTicket(pinned.json), locations: locations)
            ],
            totalRecords: rowCount.map { Int64($0) } ?? -1,
            isOrdered: !request.isUnordered)
    }

    /// Where a table can be read: at this node first, as every node answers any ticket, and then at the others, nearest first.
    ///
    /// A client that connected by another address than this node's (through NAT, a container's port, a
    /// forwarded one) may not be able to reach any node's address, so it is offered to reuse its connection
    /// before them.
    func locations(for context: FlightCallContext) -> [FlightLocation] {
        let own = configuration.advertisedEndpoint ?? configuration.endpoint
        let locations = Array(locationTiers().joined())
        let authority = context.metadata.first(":authority") ?? ""
        let isKnownAddress = (try? Endpoint(authority))?.isSamePlace(as: own) ?? false
        return isKnownAddress ? locations : [.reuseConnection] + locations
    }

    /// The locations of the data nodes in groups of equal distance, beginning with this node's.
    private func locationTiers() -> [[FlightLocation]] {
        let others = (try? router.raft())?.otherReplicas ?? []
        let all: [RaftNodeID] = [router.nodeID] + others
        return tiers(of: router.directory.view?.preferringWorking(all) ?? all).map {
            $0.compactMap(location(of:))
        }
    }

    /// Groups nodes by their distance from this node, which stands in for the client that chose it.
    private func tiers(of nodes: [RaftNodeID]) -> [[RaftNodeID]] {
        guard let raft = try? router.raft() else { return [nodes] }
        return NearestFirst.tiers(nodes) { node in
            var distance: PeerDistance =
                node == router.nodeID
                ? PeerDistance(isInOwnZone: !configuration.zone.isEmpty) : raft.distance(to: node)
            // Nodes of earlier releases are never measured, and still take their share of reads.
            distance.roundTrip = distance.roundTrip ?? .zero
            return distance
        }
    }

    private func location(of node: RaftNodeID) -> FlightLocation? {
        guard let endpoint = router.clientEndpoint(of: node) else { return nil }
        return FlightLocation(
            host: endpoint.host, port: endpoint.port, usesTLS: configuration.security.tls != nil)
    }
}

extension Endpoint {
    private static let loopbackHosts: Set = ["localhost", "127.0.0.1", "::1"]

    /// Whether both are written the same, or mean this machine.
    fileprivate func isSamePlace(as other: Endpoint) -> Bool {
        let hosts: Set = [host.lowercased(), other.host.lowercased()]
        return port == other.port && (hosts.count == 1 || hosts.isSubset(of: Self.loopbackHosts))
    }
}
