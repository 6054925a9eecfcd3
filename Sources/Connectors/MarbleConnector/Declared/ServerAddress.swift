/// The host and port of a server in a definition. Only forms that every library reads in the same way are accepted, and none with a password.
package struct ServerAddress: Sendable, Equatable, CustomStringConvertible {
    /// In lowercase, and without brackets.
    let host: String
    let port: Int

    /// None of them names a host, a file or a password.
    private static let postgresParameters: [String] = [
        "application_name", "channel_binding", "connect_timeout", "options", "sslmode",
        "target_session_attrs", "user",
    ]

    package var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

    /// Reads `host`, `host:port` or `[address]:port`.
    init?(_ text: Substring, defaultPort: Int) {
        guard text.allSatisfy(\.isASCII),
            let match = text.wholeMatch(
                of: /(?:([A-Za-z0-9_][A-Za-z0-9_.\-]*)|\[([0-9A-Fa-f:.]+)\])(?::([0-9]{1,5}))?/),
            let host = match.1 ?? match.2
        else { return nil }
        (self.host, port) = (host.lowercased(), match.3.flatMap { Int($0) } ?? defaultPort)
        guard match.3 == nil || (1...65_535).contains(port) else { return nil }
    }

    /// Reads librdkafka's name of a broker, whose IPv6 address may lack brackets.
    package init?(broker text: String) {
        guard let colon = text.lastIndex(of: ":") else { return nil }
        let needsBrackets = text[..<colon].contains(":") && !text.hasPrefix("[")
        self.init(
            needsBrackets ? "[\(text[..<colon])]\(text[colon...])" : text[...], defaultPort: 0)
    }

    init(registry url: String) throws {
        guard let match = url.wholeMatch(of: /http(s?):\/\/([^\/]*)(?:\/[A-Za-z0-9_.~%\/\-]*)?/),
            let address = ServerAddress(match.2, defaultPort: match.1.isEmpty ? 80 : 443)
        else {
            throw ConnectorError(
                "schema_registry must have the form https://host:port/path, without credentials; put those in the secret of the option properties"
            )
        }
        self = address
    }

    static func list(ofBrokers text: String) throws -> [ServerAddress] {
        try text.split(separator: ",", omittingEmptySubsequences: false).map {
            guard let address = ServerAddress($0.trimmingPrefix(" "), defaultPort: 9092) else {
                throw ConnectorError("brokers must be a list of host:port, separated by commas")
            }
            return address
        }
    }

    static func list(inPostgresURL url: String) throws -> [ServerAddress] {
        let malformed = ConnectorError(
            "url must have the form postgresql://user@host:port/database, without a password; specify that as password = SECRET name"
        )
        let form = /postgres(?:ql)?:\/\/(?:[^:@\/?]*@)?([^@\/?]+)(?:\/[^@?]*)?(?:\?([^@]*))?/
            .matchingSemantics(.unicodeScalar)
        guard let match = url.wholeMatch(of: form) else { throw malformed }
        for parameter in match.2?.utf8.split(separator: UInt8(ascii: "&")) ?? []
        where !postgresParameters.contains(
            String(decoding: parameter.prefix { $0 != UInt8(ascii: "=") }, as: UTF8.self))
        {
            throw ConnectorError(
                "url can only have the parameters \(postgresParameters.joined(separator: ", ")); specify a password, a certificate or a key as an option with a SECRET"
            )
        }
        return try match.1.split(separator: ",", omittingEmptySubsequences: false).map {
            guard let address = ServerAddress($0, defaultPort: 5432) else { throw malformed }
            return address
        }
    }
}
