/// Whether a ``FlightClient`` can reach its server, and if not, why: see ``FlightClient/health``.
public struct FlightClientHealth: Sendable {
    /// The state of the client's circuit breaker.
    public enum Circuit: String, Sendable, Hashable {
        /// Calls may connect: the last attempt succeeded, or consecutive failures are below the
        /// threshold.
        case closed
        /// Calls fail immediately until the backoff delay has elapsed, because several consecutive
        /// attempts failed.
        case open
        /// The backoff delay has elapsed. The next attempt closes or reopens the circuit.
        case halfOpen
    }

    /// The kind of problem that keeps calls from succeeding.
    #if hasAttribute(nonexhaustive)
        @nonexhaustive(warn)
    #endif
    public enum Problem: String, Sendable, Hashable {
        /// The connection was refused: nothing is listening at the address.
        case refused
        /// The host name couldn't be resolved.
        case unresolved
        /// The network has no route to the host.
        case unreachable
        /// The server didn't respond in time.
        case timeout
        /// The TLS settings of the client and server are incompatible, or one doesn't trust the
        /// other's certificate.
        case tls
        /// The server doesn't accept the credentials of the last call.
        case authentication
        /// The peer doesn't speak HTTP/2, or closes connections before it has sent anything.
        case notFlight
        /// Anything else; see ``FlightClientHealth/failure``.
        case other
    }

    /// The state of the circuit breaker.
    public internal(set) var circuit = Circuit.closed
    /// The current problem, or `nil` if none is known.
    public internal(set) var problem: Problem?
    /// The most recent error, while there is a ``problem``.
    public internal(set) var failure: FlightError?
    /// The number of failed connection attempts since the server was last reached.
    public internal(set) var failureCount = 0
    /// The number of open connections.
    public internal(set) var connectionsOpen = 0
    /// The number of open calls.
    public internal(set) var callsOpen = 0

    /// Whether there is no known problem.
    public var isHealthy: Bool { problem == nil }
}
