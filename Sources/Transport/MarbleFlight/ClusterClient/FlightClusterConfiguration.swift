/// The load-balancing policy of a ``FlightClusterClient``.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum FlightBalancing: Sendable, Hashable {
    /// Uses each server in turn.
    case roundRobin
    /// Uses the server with the fewest open calls from this client.
    case leastLoaded
}

/// The servers and connection settings of a ``FlightClusterClient``.
public struct FlightClusterConfiguration: Sendable {
    /// The servers that can handle any call that isn't bound to a specific server, for example
    /// `grpc+tls://node1:5001`. The scheme `grpc+tcp` means plaintext.
    ///
    /// If any location is `grpc+tls`, or ``client`` enables TLS, the client uses TLS for every
    /// server, including those that flights list as `grpc+tcp`. A location therefore can't cause
    /// shared data, such as ``FlightClientConfiguration/authorization``, to be sent unencrypted.
    /// Servers without TLS are unreachable in that case.
    public var locations: [FlightLocation]
    /// The configuration for each server's client; the host and port are replaced. If it has no TLS
    /// configuration, servers that are called with TLS need a certificate that the system trusts.
    public var client: FlightClientConfiguration
    /// The load-balancing policy.
    public var balancing = FlightBalancing.leastLoaded
    /// The maximum number of servers to keep connections to, counting ``locations`` and the servers
    /// that flights list. Above this limit, the least recently used server is disconnected if it
    /// has no open calls.
    public var serversMax = 64

    /// Creates a configuration with the defaults.
    public init(locations: [FlightLocation]) {
        self.locations = locations
        client = FlightClientConfiguration(host: "", port: 0)
        // There are other servers to try, so that one failure is enough to pause the attempts at a server.
        client.connectFailuresToPause = 1
    }
}
