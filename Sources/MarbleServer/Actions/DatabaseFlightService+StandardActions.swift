internal import Foundation
internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON

// Actions that Flight defines, and that generic clients call.

extension DatabaseFlightService {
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
                _ = try await performOnLeader(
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

    private func pinnedIndex(of endpoint: FlightEndpoint) throws -> UInt64? {
        let ticket = try FlightRequest(
            json: endpoint.ticket.bytes, subject: "the endpoint's ticket")
        guard case .scan(let request) = ticket else { return nil }
        return request.pinnedIndex
    }
}
