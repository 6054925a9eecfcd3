import ArgumentParser
import Foundation
import MarbleCluster
import MarbleFlight
import MarbleServer

/// How a command reaches nodes that speak TLS and ask for credentials.
struct ClientAccess: ParsableArguments {
    @Flag(help: "Connect with TLS, verifying nodes against the system trust store.")
    var tls = false

    @Option(
        name: .customLong("tls-root"),
        help: ArgumentHelp(
            "Connect with TLS, verifying nodes against these CA certificates (PEM).",
            valueName: "file"))
    var rootPath: String?

    @Option(
        name: .customLong("tls-cert"),
        help: ArgumentHelp(
            "The client certificate for mutual TLS (PEM); requires --tls-key.", valueName: "file"))
    var certificatePath: String?

    @Option(
        name: .customLong("tls-key"),
        help: ArgumentHelp("The private key of the client certificate (PEM).", valueName: "file"))
    var keyPath: String?

    @Option(
        name: .customLong("token-file"),
        help: ArgumentHelp(
            "A file that contains the bearer token; overrides MARBLE_TOKEN.", valueName: "file"))
    var tokenPath: String?

    func validate() throws {
        guard (certificatePath == nil) == (keyPath == nil) else {
            throw ValidationError("--tls-cert and --tls-key must be specified together")
        }
        guard certificatePath == nil || tls || rootPath != nil else {
            throw ValidationError("--tls-cert needs --tls or --tls-root")
        }
    }

    /// For calls to any node.
    /// - Throws: a configuration error that names the token's file.
    func configuration() throws(ServerError) -> FlightClientConfiguration {
        var configuration = FlightClientConfiguration(host: "", port: 0)
        if tls || rootPath != nil {
            #if !Security
                try NodeSecurity.refuse("TLS")
            #endif
            var settings = FlightClientTLS(
                trustRoots: rootPath.map { .pem(.file($0)) } ?? .system)
            if let certificatePath, let keyPath {
                settings.identity = FlightTLSIdentity(
                    certificateChain: .file(certificatePath), privateKey: .file(keyPath))
            }
            configuration.tls = settings
        }
        if let token = try token() { configuration.authorization = { "Bearer \(token)" } }
        return configuration
    }

    /// For calls to an available node of a cluster.
    func configuration(for cluster: ClusterAddress) async throws -> FlightClientConfiguration {
        let base: FlightClientConfiguration = try configuration()
        return try await base.connecting(to: Endpoint(cluster.available(base), field: "--endpoint"))
    }

    /// Runs `body` with a client of an available node, and gives what a call says as the command's error.
    func call<Answer: Sendable>(
        _ cluster: ClusterAddress, middleware: [FlightClientMiddlewareFactory] = [],
        _ body: (FlightClient) async throws -> Answer
    ) async throws -> Answer {
        var configuration: FlightClientConfiguration = try await configuration(for: cluster)
        configuration.middleware = middleware
        do {
            return try await FlightClient.with(configuration, body)
        } catch let error as FlightError {
            throw ServerError(.process, Self.explain(error), cause: error)
        }
    }

    /// Adds the reason of a temporary failure, by which a script can decide whether to retry.
    static func explain(_ error: FlightError) -> String {
        let isTemporary: Bool =
            error.code == .unavailable || error.reason == .overloaded || error.reason == .diskFull
        return explain(error.message) + (isTemporary ? " (reason: \(error.reason.rawValue))" : "")
    }

    /// The message of a node or its client, with this command's flags as the remedies.
    static func explain(_ message: String) -> String {
        ConnectionRemedy.allCases.reduce(message) { text, remedy in
            text.replacingOccurrences(of: remedy.description, with: flags(for: remedy))
        }
    }

    private static func flags(for remedy: ConnectionRemedy) -> String {
        switch remedy {
        case .sendCredentials: "specify a token file with --token-file, or set MARBLE_TOKEN"
        case .useTLS:
            "use --tls-root with the CA certificate, or --tls if the CA is in the system trust store"
        case .omitTLS: "omit --tls and --tls-root"
        case .checkRoots: "specify the CA certificate with --tls-root"
        case .presentCertificate: "use --tls-cert and --tls-key"
        }
    }

    private func token() throws(ServerError) -> String? {
        do {
            if let tokenPath { return try PresentedToken.read(tokenPath) }
            let variable = "MARBLE_TOKEN"
            guard let text = ProcessInfo.processInfo.environment[variable], !text.isEmpty else {
                return nil
            }
            return try PresentedToken.parse(text, source: variable)
        } catch {
            throw ServerError(.configuration, error.message, cause: error)
        }
    }
}

extension FlightClientConfiguration {
    /// The same configuration for another node.
    func connecting(to endpoint: Endpoint) -> FlightClientConfiguration {
        var configuration: FlightClientConfiguration = self
        (configuration.host, configuration.port) = (endpoint.host, endpoint.port)
        return configuration
    }
}
