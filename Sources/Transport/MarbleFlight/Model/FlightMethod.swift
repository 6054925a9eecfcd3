/// The ten methods of `arrow.flight.protocol.FlightService`.
///
/// Source: Arrow, `format/Flight.proto`. A raw value is the method's name in the request's path.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum FlightMethod: String, Sendable, Hashable, CaseIterable {
    /// Exchanges credentials before other calls.
    case handshake = "Handshake"
    /// Lists the flights that a server offers.
    case listFlights = "ListFlights"
    /// Returns the endpoints from which a descriptor's data can be fetched.
    case getFlightInfo = "GetFlightInfo"
    /// Returns the progress and available endpoints of a long-running query.
    case pollFlightInfo = "PollFlightInfo"
    /// Returns the schema of a descriptor's data.
    case getSchema = "GetSchema"
    /// Fetches the data of a ticket.
    case doGet = "DoGet"
    /// Sends data to a server.
    case doPut = "DoPut"
    /// Sends and fetches data in one call.
    case doExchange = "DoExchange"
    /// Performs a server-defined action.
    case doAction = "DoAction"
    /// Lists the actions that a server supports.
    case listActions = "ListActions"

    static let serviceName = "arrow.flight.protocol.FlightService"
    private static let servicePrefix = "/\(serviceName)/"
    private static let paths = allCases.map {
        (method: $0, path: $0.path, byteCount: $0.path.utf8.count)
    }

    /// The value of the request's `:path`.
    public var path: String { Self.servicePrefix + rawValue }

    /// The method that a request's `:path` names, or `nil` for any other service or method.
    public init?(path: String) {
        // Strings of different lengths are slow to compare.
        let byteCount = path.utf8.count
        for known in Self.paths where known.byteCount == byteCount && known.path == path {
            self = known.method
            return
        }
        return nil
    }
}

/// How a ``FlightData`` value stands for a message of a method on the wire.
enum FlightMessageKind: Sendable {
    /// `FlightData`: all four fields.
    case flightData
    /// `Action`: the type's UTF-8 bytes in `dataHeader`, the body in `appMetadata`.
    case action
    /// A message whose one field has number 1 and type `bytes` (`Ticket`, `Result`, `PutResult`,
    /// `Criteria`, `SchemaResult`): its content in `appMetadata`.
    case singleField
    /// Any other message: its whole protobuf encoding in `appMetadata`.
    case whole
}

extension FlightMethod {
    /// What the client sends.
    var requestKind: FlightMessageKind {
        switch self {
        case .doPut, .doExchange: .flightData
        case .doAction: .action
        case .doGet, .listFlights: .singleField
        case .handshake, .getFlightInfo, .pollFlightInfo, .getSchema, .listActions: .whole
        }
    }

    /// What the server sends.
    var responseKind: FlightMessageKind {
        switch self {
        case .doGet, .doExchange: .flightData
        case .doAction, .doPut, .getSchema: .singleField
        case .handshake, .listFlights, .getFlightInfo, .pollFlightInfo, .listActions: .whole
        }
    }
}
