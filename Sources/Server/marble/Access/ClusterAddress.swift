import ArgumentParser
import Foundation
import MarbleCluster
import MarbleFlight
import MarbleServer

/// The nodes through which a command reaches a cluster.
struct ClusterAddress: ParsableArguments {
    @Option(
        name: .customLong("endpoint"),
        help: ArgumentHelp(
            "Any node of the cluster: HOST:PORT. Repeat the option, or separate nodes with commas, to use the first that is available (default: the variable MARBLE_CONNECT, or else \(fallback)).",
            valueName: "endpoint"))
    private var given: [String] = []

    private static let fallback = "localhost:5001"

    /// The nodes to use without the option.
    static var defaultText: String {
        ProcessInfo.processInfo.environment["MARBLE_CONNECT"].flatMap { $0.isEmpty ? nil : $0 }
            ?? fallback
    }

    /// Whether the option was used.
    var isSpecified: Bool { !given.isEmpty }

    /// At least one `host:port`, in the order given.
    func endpoints() throws(ServerError) -> [String] {
        let endpoints = (given.isEmpty ? [Self.defaultText] : given)
            .flatMap { $0.split(separator: ",", omittingEmptySubsequences: false) }
            .map { String($0.trimmingPrefix(while: \.isWhitespace)) }
        for endpoint in endpoints {
            do {
                _ = try Endpoint(endpoint, field: isSpecified ? "--endpoint" : "MARBLE_CONNECT")
            } catch {
                throw ServerError(.configuration, error.message, cause: error)
            }
        }
        return endpoints
    }

    /// The first node that is ready, or else the first that answers. A single node is returned without a call.
    ///
    /// The node is chosen before the command begins, so that a write is never sent twice.
    ///
    /// - Throws: if no node answers. The error has a cause only if waiting helps with none of the nodes.
    func available(_ configuration: FlightClientConfiguration, or others: [String] = [])
        async throws(ServerError) -> String
    {
        let preferred = try endpoints()
        let endpoints = preferred + others.filter { !preferred.contains($0) }
        if endpoints.count == 1 { return endpoints[0] }
        var answering: String?
        var failures: [ServerError] = []
        for endpoint in endpoints {
            do {
                let status = try await NodeStatus.fetch(from: endpoint, configuration)
                let isWitness = status.members.contains {
                    $0.nodeID == status.nodeID && $0.isWitness
                }
                if status.isReady, !isWitness { return endpoint }
                answering = answering ?? endpoint
            } catch {
                failures.append(error)
            }
        }
        guard let answering else {
            let reasons: String = failures.map(\.message).joined(separator: "\n  ")
            throw ServerError(
                .unreachable, "no node is available:\n  " + reasons,
                cause: failures.allSatisfy(Self.needsOperator) ? failures.first?.cause : nil)
        }
        return answering
    }

    /// Whether a node has rejected the credentials, or can't be reached with these TLS settings.
    private static func needsOperator(_ failure: ServerError) -> Bool {
        guard let cause = failure.cause as? FlightError else { return false }
        return cause.isMisconfiguration || cause.code == .unauthenticated
            || cause.code == .permissionDenied
    }
}
