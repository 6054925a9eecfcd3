/// The cumulative counters and current gauges of a ``FlightServer``.
public struct FlightServerCounters: Sendable, Hashable {
    /// Connections that were accepted.
    public internal(set) var connectionsAccepted = 0
    /// Connections that were refused because there were too many, or because the server was stopping.
    public internal(set) var connectionsRefused = 0
    /// Connections without TLS that were refused because the server requires it.
    public internal(set) var plaintextRefused = 0
    /// Connections that are open now.
    public internal(set) var connectionsOpen = 0
    /// The maximum number of concurrent connections, given the process's open-file limit.
    public internal(set) var connectionsMax = 0
    /// Calls that were received, including those that failed authentication.
    public internal(set) var callsStarted = 0
    /// Requests that weren't calls of this service (wrong content type, method, …).
    public internal(set) var callsRefused = 0
    /// Authentication failures caused by invalid or missing credentials.
    public internal(set) var authenticationsFailed = 0
    /// Calls that are open now.
    public internal(set) var callsOpen = 0
    /// The memory held for partially received messages, in bytes.
    public internal(set) var partialMessageByteCount = 0
}
