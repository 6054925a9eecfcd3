internal import Foundation
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLService
internal import MarbleStore
internal import NIOCore

/// Pins the snapshot of a flight with several endpoints, and extends and releases that pin.
struct FlightPins: Sendable {
    let database: Database
    let barrier: ReadBarrier
    let admin: AdminService

    /// The actions that Flight defines, and that generic clients call.
    static let standardActions = [
        FlightActionType(
            type: "CancelFlightInfo",
            description: "Releases the snapshot that a flight with several endpoints reads from."),
        FlightActionType(
            type: "RenewFlightEndpoint",
            description:
                "Extends the lifetime of an endpoint's snapshot; other tickets don't expire."),
    ]

    /// - Returns: `nil` for any other action.
    func performStandard(
        _ action: FlightAction, _ context: FlightCallContext
    ) async throws -> FlightResult? {
        switch try FlightStandardAction(action) {
        case .cancelFlightInfo(let info):
            // States without an end here were pinned by somebody, and are for more than this flight.
            let indices = Set(
                info.endpoints.filter { $0.expiration != nil }
                    .compactMap { try? pinnedIndex(of: $0) })
            guard !indices.isEmpty else { return FlightResult(FlightCancelStatus.notCancellable) }
            for index in indices {
                let body = JSONWriter.object { $0.member("index", index) }
                _ = try await admin.performOnLeader(
                    .unpin, FlightAction(type: ServerAction.unpin.rawValue, body: body), context)
            }
            return FlightResult(FlightCancelStatus.cancelled)
        case .renewFlightEndpoint(let endpoint):
            guard let index = try pinnedIndex(of: endpoint), endpoint.expiration != nil,
                let (_, end) = try await pinState(extending: index, for: context)
            else { return FlightResult(endpoint) }
            var renewed = endpoint
            renewed.expiration = FlightTimestamp(seconds: Int64(end.timeIntervalSince1970))
            return FlightResult(renewed)
        // There are no sessions here.
        case .setSessionOptions, .getSessionOptions, .closeSession, nil: return nil
        }
    }

    /// Reports to the leader that a request has been answered, if it is for an endpoint of a flight. Doesn't wait.
    func reportRead(_ request: ScanRequest, _ context: FlightCallContext) {
        guard let index = request.pinnedIndex, request.part != nil || request.shards != nil,
            !request.isExplained,
            database.pins.isReleasedWhenRead(index)
        else { return }
        var read = ScanRequest(table: request.table)
        (read.part, read.shards) = (request.part, request.shards)
        let body = JSONWriter.object { writer in
            writer.member("index", index)
            writer.member("read", read.json)
        }
        Task {
            // If this fails, as with a leader of an earlier release, the pin expires.
            _ = try? await admin.performOnLeader(
                .unpin, FlightAction(type: ServerAction.unpin.rawValue, body: body), context)
        }
    }

    /// Has all nodes keep the state of now, and waits until this one has it. Nil while not all nodes can.
    ///
    /// - Parameter index: of a state that is to be kept longer instead.
    func pinState(
        extending index: UInt64? = nil, for context: FlightCallContext
    ) async throws -> (index: UInt64, end: Date)? {
        guard database.membersHave(.pins) else { return nil }
        let end = Date(timeIntervalSinceNow: TimeInterval(PinActions.pinSecondsDefault))
        func pin(isFlight: Bool) async throws -> [FlightResult] {
            let body = JSONWriter.object { writer in
                writer.member("seconds", PinActions.pinSecondsDefault)
                if let index { writer.member("index", index) }
                if isFlight { writer.member("flight", true) }
            }
            return try await admin.performOnLeader(
                .pin, FlightAction(type: ServerAction.pin.rawValue, body: body), context)
        }
        let results: [FlightResult]
        do {
            results = try await pin(isFlight: true)
        } catch let error as FlightError where error.code == .invalidArgument {
            // A leader of an earlier release doesn't know the key.
            results = try await pin(isFlight: false)
        }
        let answer = try results.first.map { try JSONValue(parsing: $0.body, subject: "the pin") }
        guard let pinned = answer?["index"]?.integerValue else {
            throw FlightError(.internal, "the leader returned no pinned snapshot")
        }
        try await barrier.waitUntilApplied(UInt64(pinned))
        return (UInt64(pinned), end)
    }

    private func pinnedIndex(of endpoint: FlightEndpoint) throws -> UInt64? {
        let ticket = try FlightRequest(
            json: endpoint.ticket.bytes, subject: "the endpoint's ticket")
        return switch ticket {
        case .scan(let request): request.pinnedIndex
        case .flightSQL(let command): command.endpointScan?.pinnedIndex
        default: nil
        }
    }
}
