internal import Foundation
internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
package import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLService
internal import NIOCore

extension DatabaseFlightService {
    package func getFlightInfo(
        _ descriptor: FlightDescriptor, context: FlightCallContext
    ) async throws -> FlightInfo {
        try await info(descriptor, isForSchema: false, context)
    }

    /// - Parameter isForSchema: whether nobody will read the flight by this: then no statement is run, and no endpoints are
    ///   sought.
    private func info(
        _ descriptor: FlightDescriptor, isForSchema: Bool, _ context: FlightCallContext
    ) async throws -> FlightInfo {
        try await answering {
            let request = try FlightRequest(descriptor)
            if isWitness, try await isAnsweredElsewhere(request) {
                return try await atLeader { try await $0.getFlightInfo(descriptor, options: $1) }
            }
            switch request {
            case .system(let request): return try info(request, descriptor)
            case .sql(let ticket): return try await flightSQL.info(ticket, descriptor)
            case .flightSQL(let command):
                return try await flightSQL.info(
                    command, descriptor, runsChanges: !isForSchema, context)
            case .changes(let request):
                try await linearize()
                let subscription = try database.subscribe(
                    to: request.table, columns: request.columns, after: request.index)
                return FlightInfo(
                    schema: ByteBuffer(encapsulating: subscription.schema.withoutPandasRangeLabels),
                    descriptor: descriptor,
                    endpoints: [
                        FlightEndpoint(
                            ticket: FlightTicket(request.json), locations: locations(for: context))
                    ], isOrdered: true)
            case .backup:
                throw FlightError(.invalidArgument, "a backup is not a flight; read it with do_get")
            case .scan(let request):
                try await linearize()
                let locations = locations(for: context)
                let divided =
                    isForSchema
                    ? nil : try await dividedInfo(request, descriptor, at: locations, context)
                return try divided ?? info(request, descriptor, at: locations)
            }
        }
    }

    /// Every query is complete at once.
    package func pollFlightInfo(
        _ descriptor: FlightDescriptor, context: FlightCallContext
    ) async throws -> FlightPollInfo {
        FlightPollInfo(
            info: try await getFlightInfo(descriptor, context: context), progress: 1)
    }

    package func getSchema(
        _ descriptor: FlightDescriptor, context: FlightCallContext
    ) async throws -> FlightSchemaResult {
        let info = try await info(descriptor, isForSchema: true, context)
        return FlightSchemaResult(schema: info.schema)
    }

    package func listFlights(
        _ criteria: FlightCriteria, flights: FlightWriter<FlightInfo>, context: FlightCallContext
    ) async throws {
        guard !isWitness else {
            return try await answering {
                let reader = try await atLeader { try await $0.listFlights(criteria, options: $1) }
                for try await info in reader { try await flights.write(info) }
            }
        }
        let prefix = String(buffer: criteria.expression)
        let locations = locations(for: context)
        let infos = try await answering {
            try await linearize()
            var infos: [FlightInfo] = []
            for table in database.tables where table.name.utf8.starts(with: prefix.utf8) {
                infos.append(
                    try info(
                        ScanRequest(table: table.name), .path([table.name]), at: locations))
            }
            guard prefix.isEmpty else { return infos }
            for flight in SystemFlight.allCases {
                infos.append(try info(SystemRequest(flight), flight.descriptor))
            }
            return infos
        }
        try await flights.write(contentsOf: infos)
    }

    /// A flight whose endpoints can be read in parallel, each at another node, and are all of one state; nil if one
    /// endpoint is enough, or asked for. Programs that read the first endpoint only are many, so more come only to those
    /// who say that they want them.
    private func dividedInfo(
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
            return try await pinState(for: context)
        } catch let error as FlightError where error.code == .resourceExhausted {
            return nil
        } catch let error as DatabaseError where error.code == .resourceExhausted {
            return nil
        }
    }

    private func info(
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
    private func locations(for context: FlightCallContext) -> [FlightLocation] {
        let own = configuration.advertisedEndpoint ?? configuration.endpoint
        let raft = try? raft()
        let others = raft?.peerClientEndpoints ?? []
        let locations = ([own] + others).map {
            FlightLocation(
                host: $0.host, port: $0.port, usesTLS: configuration.security.tls != nil)
        }
        let authority = context.metadata.first(":authority") ?? ""
        let isKnownAddress = (try? Endpoint(authority))?.isSamePlace(as: own) ?? false
        return isKnownAddress ? locations : [.reuseConnection] + locations
    }

    /// A system flight is this node's view, so its ticket is for this node.
    private func info(
        _ request: SystemRequest, _ descriptor: FlightDescriptor
    ) throws -> FlightInfo {
        let rows = try SystemFlightRows(service: self, request: request)
        return FlightInfo(
            schema: ByteBuffer(encapsulating: rows.schema), descriptor: descriptor,
            endpoints: [FlightEndpoint(ticket: FlightTicket(request.json))], isOrdered: true)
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

extension SystemRequest {
    /// The request as a ticket's text.
    var json: ByteBuffer {
        JSONWriter.object { writer in
            writer.member("system", flight.rawValue)
            if let columns {
                writer.key("columns")
                writer.array(columns) { $0.value($1) }
            }
            if let limit { writer.member("limit", limit) }
            if let from { writer.member("from", from) }
        }
    }
}
