import ArgumentParser

/// A server as it is named on the command line.
struct ServerAddress: ExpressibleByArgument, Sendable {
    let host: String
    let port: Int

    /// Reads `HOST:PORT`; an IPv6 address may stand in brackets.
    init?(argument: String) {
        guard let colon = argument.lastIndex(of: ":"),
            let port = Int(argument[argument.index(after: colon)...]), (1...65535).contains(port)
        else { return nil }
        var host = argument[..<colon]
        if host.hasPrefix("["), host.hasSuffix("]") { host = host.dropFirst().dropLast() }
        guard !host.isEmpty else { return nil }
        self.host = String(host)
        self.port = port
    }
}

/// Servers of one cluster, separated by commas.
struct ServerAddressList: ExpressibleByArgument, Sendable {
    let addresses: [ServerAddress]

    init?(argument: String) {
        let texts: [Substring] = argument.split(separator: ",")
        addresses = texts.compactMap { ServerAddress(argument: String($0)) }
        guard !texts.isEmpty, addresses.count == texts.count else { return nil }
    }
}
