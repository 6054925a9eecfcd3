internal import Foundation
internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import NIOCore

/// Describes the flights of tables: their schemas, tickets and locations.
struct FlightPlanner: Sendable {
    let database: Database
    let router: LeaderRouter
    let pins: FlightPins

    private var configuration: NodeConfiguration { router.configuration }

    /// The flight of a table's change feed.
    func info(
        _ request: ChangesRequest, _ descriptor: FlightDescriptor, at locations: [FlightLocation]
    ) throws -> FlightInfo {
        let subscription = try database.subscribe(
            to: request.table, columns: request.columns, after: request.index)
        return FlightInfo(
            schema: ByteBuffer(encapsulating: subscription.schema.withoutPandasRangeLabels),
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
        var pinned = request
        pinned.endpointCountMax = 1
        guard try database.parts(of: pinned, count: request.endpointCountMax).count > 1 else {
            return nil
        }
        var expiration: FlightTimestamp?
        if request.pinnedIndex == nil {
            guard let (index, end) = try await pinStateIfPossible(for: context) else { return nil }
            pinned.pinnedIndex = index
            expiration = FlightTimestamp(seconds: Int64(end.timeIntervalSince1970))
        }
        let parts = try database.parts(of: pinned, count: request.endpointCountMax)
        var info = try info(pinned, descriptor, at: locations)
        info.endpoints = parts.enumerated().map { number, part in
            // Each begins with another node, so that clients which take the first place use all of them.
            let own = locations.filter { $0 == .reuseConnection }
            let places = locations.filter { $0 != .reuseConnection }
            let first = number % max(places.count, 1)
            return FlightEndpoint(
                ticket: FlightTicket(part.json),
                locations: own + places[first...] + places[..<first],
                expiration: expiration)
        }
        return info
    }

    /// Nil also where as many states are pinned as may be.
    private func pinStateIfPossible(
        for context: FlightCallContext
    ) async throws -> (index: UInt64, end: Date)? {
        do {
            return try await pins.pinState(for: context)
        } catch let error as FlightError where error.code == .resourceExhausted {
            return nil
        } catch let error as DatabaseError where error.code == .resourceExhausted {
            return nil
        }
    }

    func info(
        _ request: ScanRequest, _ descriptor: FlightDescriptor, at locations: [FlightLocation]
    ) throws -> FlightInfo {
        let rowCount = try database.rowCount(of: request)
        var pinned = request
        if request.pinnedIndex == nil {
            pinned.index = max(database.lastApplied, request.index ?? 0)
            if pinned.tableID == nil, database.membersHave(.ticketTableIDs) {
                let id = try database.table(named: request.table).id
                pinned.tableID = id
                pinned.index = max(pinned.index ?? 0, id)
            }
        }
        pinned.endpointCountMax = 1
        return FlightInfo(
            schema: ByteBuffer(
                encapsulating: try database.schema(of: pinned).withoutPandasRangeLabels),
            descriptor: descriptor,
            endpoints: [
                FlightEndpoint(ticket: FlightTicket(pinned.json), locations: locations)
            ],
            totalRecords: rowCount.map { Int64($0) } ?? -1,
            isOrdered: !request.isUnordered)
    }

    /// Where a table can be read: at this node first, as all have the same.
    ///
    /// A client that connected by another address than this node's (through NAT, a container's port, a
    /// forwarded one) may not be able to reach any node's address, so it is offered to reuse its connection
    /// before them.
    func locations(for context: FlightCallContext) -> [FlightLocation] {
        let own = configuration.advertisedEndpoint ?? configuration.endpoint
        let raft = try? router.raft()
        let others = raft?.peerClientEndpoints ?? []
        let locations = ([own] + others).map {
            FlightLocation(
                host: $0.host, port: $0.port, usesTLS: configuration.security.tls != nil)
        }
        let authority = context.metadata.first(":authority") ?? ""
        let isKnownAddress = (try? Endpoint(authority))?.isSamePlace(as: own) ?? false
        return isKnownAddress ? locations : [.reuseConnection] + locations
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
