import NIOCore

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// TCP keepalive settings. The operating system probes an idle connection to detect a peer that
/// disappeared without closing it, for example after a power, network or firewall failure.
public struct FlightTCPKeepalive: Sendable, Hashable {
    /// The idle time before the first probe, in whole seconds (`TCP_KEEPIDLE`).
    public var idle: Duration
    /// The time between probes, in whole seconds (`TCP_KEEPINTVL`).
    public var interval: Duration
    /// The number of unanswered probes after which the connection is closed (`TCP_KEEPCNT`).
    public var probeCount: Int

    /// Creates TCP keepalive settings.
    public init(
        idle: Duration = .seconds(60), interval: Duration = .seconds(10), probeCount: Int = 3
    ) {
        self.idle = idle
        self.interval = interval
        self.probeCount = probeCount
    }

    /// The socket options to set, with their values.
    var options: [(ChannelOptions.Types.SocketOption, SocketOptionValue)] {
        #if canImport(Darwin)
            let idleOption = TCP_KEEPALIVE
        #else
            let idleOption = TCP_KEEPIDLE
        #endif
        return [
            (.init(level: .socket, name: .so_keepalive), 1),
            (.tcp(idleOption), Self.seconds(idle)),
            (.tcp(TCP_KEEPINTVL), Self.seconds(interval)),
            (.tcp(TCP_KEEPCNT), SocketOptionValue(clamping: max(probeCount, 1))),
        ]
    }

    private static func seconds(_ duration: Duration) -> SocketOptionValue {
        SocketOptionValue(clamping: max(duration.components.seconds, 1))
    }
}

extension ChannelOptions.Types.SocketOption {
    fileprivate static func tcp(_ name: CInt) -> Self {
        Self(level: .tcp, name: NIOBSDSocket.Option(rawValue: name))
    }
}
