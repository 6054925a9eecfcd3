import NIOCore

extension FlightClientConfiguration {
    /// The server as messages and metrics name it.
    var peerName: String { carrier == nil ? unixSocketPath ?? authority : host }

    /// The server as requests name it.
    var authority: String {
        if unixSocketPath != nil { return host }
        return "\(host.contains(":") ? "[\(host)]" : host):\(port)"
    }

    /// A server opens no streams and sends small headers; its resets and PINGs are practically unlimited.
    var http2: HTTP2Configuration {
        HTTP2Configuration(
            windowByteCount: windowByteCount, frameByteCountMax: frameByteCountMax,
            concurrentStreamsMax: 100, headerListByteCountMax: 64 << 10,
            streamResetsMax: 1_000_000, pingsPerMinuteMax: 10_000,
            keepalive: HTTP2Keepalive(
                interval: keepaliveInterval.map { TimeAmount($0) },
                timeout: TimeAmount(keepaliveTimeout)),
            link: link.map {
                LinkConfiguration(options: $0, endpoint: peerName, metricsFactory: metricsFactory)
            })
    }
}
