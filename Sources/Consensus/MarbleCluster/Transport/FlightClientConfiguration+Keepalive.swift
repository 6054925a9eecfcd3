package import MarbleFlight

extension FlightClientConfiguration {
    /// Sets timeouts, keepalive and reconnection pauses so that a silent node is given up after a few
    /// election timeouts, by when others have found a new leader, and is found soon after it is back.
    ///
    /// A frozen process, or a machine that vanished, ends no connection: without this, calls to it would wait
    /// for as long as their callers do.
    package mutating func setKeepalive(electionTimeout: Duration) {
        // A server ends connections that send keepalive pings more often than this.
        let timeout = max(electionTimeout, .seconds(1))
        connectTimeout = timeout
        keepaliveInterval = timeout
        keepaliveTimeout = timeout * 2
        reconnectBackoff.pauseMax = .milliseconds(500)
    }
}
