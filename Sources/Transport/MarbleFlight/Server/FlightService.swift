/// The implementation of a Flight server, with one method for each RPC of
/// `arrow.flight.protocol.FlightService`.
///
/// The default implementations respond with `UNIMPLEMENTED`. A thrown ``FlightError`` becomes the
/// call's status, `CancellationError` becomes `CANCELLED`, and any other error becomes `INTERNAL`.
/// A call's task is cancelled when the client cancels, the deadline expires, or the connection
/// breaks.
public protocol FlightService: Sendable {
    /// Returns a delegate that handles the call on its event loop instead of in the async method.
    /// Use it for hot paths.
    ///
    /// Called on the event loop after the request headers arrive and before any message. The first
    /// message is delivered to ``FlightStreamDelegate/flightStream(_:received:)``. The delegate
    /// must call ``FlightStream/finish(_:)`` on the stream.
    /// - Returns: A delegate, or `nil` (the default) to use the async method.
    func streamDelegate(for call: FlightCall) -> (any FlightStreamDelegate)?

    /// Returns the minimum role required to call a method on a server that has an authenticator.
    ///
    /// Called on the event loop. The default is ``FlightRole/writer`` for `DoPut` and `DoExchange`,
    /// and ``FlightRole/reader`` for all other methods. If a specific action or ticket requires a
    /// higher role, check it in the method with ``FlightCallContext/require(_:for:)``.
    func requiredRole(for method: FlightMethod, metadata: FlightMetadata) -> FlightRole

    /// Handles a handshake. Not called on a server that has an authenticator, which handles
    /// handshakes itself.
    func handshake(
        requests: FlightReader<FlightHandshakeRequest>,
        responses: FlightWriter<FlightHandshakeResponse>, context: FlightCallContext
    ) async throws
    /// Writes the flights that match the criteria.
    func listFlights(
        _ criteria: FlightCriteria, flights: FlightWriter<FlightInfo>, context: FlightCallContext
    ) async throws
    /// Returns information about a flight, including its endpoints.
    func getFlightInfo(
        _ descriptor: FlightDescriptor, context: FlightCallContext
    ) async throws -> FlightInfo
    /// Returns the progress of a long-running query.
    func pollFlightInfo(
        _ descriptor: FlightDescriptor, context: FlightCallContext
    ) async throws -> FlightPollInfo
    /// Returns a flight's schema.
    func getSchema(
        _ descriptor: FlightDescriptor, context: FlightCallContext
    ) async throws -> FlightSchemaResult
    /// Writes the data that a ticket identifies.
    func doGet(
        _ ticket: FlightTicket, writer: FlightWriter<FlightData>, context: FlightCallContext
    ) async throws
    /// Receives data; the descriptor is in the first message.
    func doPut(
        reader: FlightReader<FlightData>, writer: FlightWriter<FlightPutResult>,
        context: FlightCallContext
    ) async throws
    /// Receives and sends data; the descriptor is in the first message.
    func doExchange(
        reader: FlightReader<FlightData>, writer: FlightWriter<FlightData>,
        context: FlightCallContext
    ) async throws
    /// Performs an action and writes its results.
    func doAction(
        _ action: FlightAction, writer: FlightWriter<FlightResult>, context: FlightCallContext
    ) async throws
    /// Returns all actions.
    func listActions(context: FlightCallContext) async throws -> [FlightActionType]
}

extension FlightService {
    public func streamDelegate(for call: FlightCall) -> (any FlightStreamDelegate)? { nil }

    public func requiredRole(for method: FlightMethod, metadata: FlightMetadata) -> FlightRole {
        method.requiredRole
    }

    public func handshake(
        requests: FlightReader<FlightHandshakeRequest>,
        responses: FlightWriter<FlightHandshakeResponse>, context: FlightCallContext
    ) async throws { throw FlightError.unimplemented(.handshake) }

    public func listFlights(
        _ criteria: FlightCriteria, flights: FlightWriter<FlightInfo>, context: FlightCallContext
    ) async throws { throw FlightError.unimplemented(.listFlights) }

    public func getFlightInfo(
        _ descriptor: FlightDescriptor, context: FlightCallContext
    ) async throws -> FlightInfo { throw FlightError.unimplemented(.getFlightInfo) }

    public func pollFlightInfo(
        _ descriptor: FlightDescriptor, context: FlightCallContext
    ) async throws -> FlightPollInfo { throw FlightError.unimplemented(.pollFlightInfo) }

    public func getSchema(
        _ descriptor: FlightDescriptor, context: FlightCallContext
    ) async throws -> FlightSchemaResult { throw FlightError.unimplemented(.getSchema) }

    public func doGet(
        _ ticket: FlightTicket, writer: FlightWriter<FlightData>, context: FlightCallContext
    ) async throws { throw FlightError.unimplemented(.doGet) }

    public func doPut(
        reader: FlightReader<FlightData>, writer: FlightWriter<FlightPutResult>,
        context: FlightCallContext
    ) async throws { throw FlightError.unimplemented(.doPut) }

    public func doExchange(
        reader: FlightReader<FlightData>, writer: FlightWriter<FlightData>,
        context: FlightCallContext
    ) async throws { throw FlightError.unimplemented(.doExchange) }

    public func doAction(
        _ action: FlightAction, writer: FlightWriter<FlightResult>, context: FlightCallContext
    ) async throws { throw FlightError.unimplemented(.doAction) }

    public func listActions(context: FlightCallContext) async throws -> [FlightActionType] {
        throw FlightError.unimplemented(.listActions)
    }
}

extension FlightError {
    static func unimplemented(_ method: FlightMethod) -> FlightError {
        FlightError(.unimplemented, "this service doesn't implement the method \(method.rawValue)")
    }
}

extension FlightMethod {
    /// The role that a method needs by default.
    public var requiredRole: FlightRole {
        switch self {
        case .doPut, .doExchange: .writer
        case .handshake, .listFlights, .getFlightInfo, .pollFlightInfo, .getSchema, .doGet,
            .doAction, .listActions:
            .reader
        }
    }
}
