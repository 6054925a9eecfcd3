extension FlightLocation {
    /// A location that instructs the client to reuse the connection on which it received the
    /// response.
    ///
    /// Source: Arrow, `Flight.rst`, "Connection Reuse".
    public static let reuseConnection = FlightLocation(uri: "arrow-flight-reuse-connection://?")

    /// Whether it is ``reuseConnection``, which peers write with or without `?` and path, or as an empty URI.
    var meansSameConnection: Bool {
        uri.isEmpty || uri.lowercased().hasPrefix("arrow-flight-reuse-connection:")
    }

    /// The server's address, for `grpc`, `grpc+tcp`, `grpc+tls` and `grpc+unix`; `nil` for anything else.
    package var address: FlightAddress? {
        guard let schemeEnd = uri.firstRange(of: "://") else { return nil }
        if uri[..<schemeEnd.lowerBound].lowercased() == "grpc+unix" {
            let path = uri[schemeEnd.upperBound...].prefix { $0 != "?" && $0 != "#" }
            guard path.hasPrefix("/"), path.count > 1 else { return nil }
            return FlightAddress(unixSocketPath: PercentEncoding.decode(String(path)))
        }
        let usesTLS: Bool
        switch uri[..<schemeEnd.lowerBound].lowercased() {
        case "grpc", "grpc+tcp": usesTLS = false
        case "grpc+tls": usesTLS = true
        default: return nil
        }
        let authority = uri[schemeEnd.upperBound...].prefix { $0 != "/" && $0 != "?" && $0 != "#" }
        guard let colon = authority.lastIndex(of: ":"),
            let port = UInt16(authority[authority.index(after: colon)...]), port > 0
        else { return nil }
        var host = authority[..<colon]
        if host.hasPrefix("["), host.hasSuffix("]") {
            host = host.dropFirst().dropLast()
        } else if host.contains(":") {
            return nil
        }
        guard !host.isEmpty, !host.contains("@") else { return nil }
        return FlightAddress(host: String(host), port: Int(port), usesTLS: usesTLS)
    }
}

/// Where a Flight server is.
package struct FlightAddress: Sendable, Hashable {
    package var host: String
    package var port: Int
    /// Whether the server is to be called with TLS; else the client's configuration decides.
    package var usesTLS: Bool
    /// The socket of a server on this machine, instead of host and port.
    package var unixSocketPath: String?

    package init(host: String, port: Int, usesTLS: Bool = false) {
        self.host = host
        self.port = port
        self.usesTLS = usesTLS
    }

    init(unixSocketPath: String) {
        self.init(host: "localhost", port: 0)
        self.unixSocketPath = unixSocketPath
    }

    var location: FlightLocation {
        unixSocketPath.map { FlightLocation(unixSocketPath: $0) }
            ?? FlightLocation(host: host, port: port, usesTLS: usesTLS)
    }

    /// The same server, called with TLS if all are.
    func withTLS(if isRequired: Bool) -> FlightAddress {
        var address = self
        address.usesTLS = usesTLS || isRequired
        return address
    }
}
