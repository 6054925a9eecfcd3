/// The setting `connector_hosts`: the servers to which a node's connectors may connect. Names are compared as text, without DNS.
package struct PermittedHosts: Sendable {
    /// The port is 0 for any port.
    private var patterns: [(address: ServerAddress, isSuffix: Bool)] = []
    private var permitsAll: Bool = false

    /// The entries that permit this machine.
    package static let loopback: [String] = ["localhost", "127.0.0.1", "[::1]"]

    /// Each entry is `*`, `host` or `*.domain`. The last two can have a port.
    package init(_ entries: [String]) throws {
        for entry in entries.map({ $0.trimmingPrefix(while: \.isWhitespace) }) where !entry.isEmpty
        {
            if entry == "*" {
                permitsAll = true
            } else if let address = ServerAddress(entry.trimmingPrefix("*."), defaultPort: 0) {
                patterns.append((address, entry.hasPrefix("*.")))
            } else {
                throw ConnectorError(
                    "\"\(entry)\" is not a host; write HOST, HOST:PORT, *.DOMAIN or *, with an IPv6 address in brackets"
                )
            }
        }
    }

    package func check(_ server: ServerAddress) throws {
        let isPermitted = patterns.contains { address, isSuffix in
            [0, server.port].contains(address.port)
                && (isSuffix
                    ? server.host.hasSuffix("." + address.host) : server.host == address.host)
        }
        guard !permitsAll, !isPermitted else { return }
        throw ConnectorError(
            "the node may not connect to \(server); an operator must add that to the setting connector_hosts"
        )
    }
}
