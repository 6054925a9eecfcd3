internal import Foundation
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleFlightSQL
internal import MarbleSQLService
internal import NIOCore

/// Pins the snapshot of a flight with several endpoints, and extends and releases that pin.
struct FlightPins: Sendable {
    let engine: Engine

    private var database: Database { engine.node.database }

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
                try await PinActions(engine: engine, context: context).unpin(index, .client)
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
        Task { [read] in
            // If this fails, as with a leader of an earlier release, the pin expires.
            try? await PinActions(engine: engine, context: context).unpin(
                index, .client, read: read)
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
        return try await answering {
            let pinned: UInt64 = try await PinActions(engine: engine, context: context)
                .pin(for: PinActions.pinSecondsDefault, extending: index, .flight)
            try await engine.node.barrier.waitUntilApplied(pinned)
            return (pinned, end)
        }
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
