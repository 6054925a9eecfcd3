import MarbleClient
import MarbleCluster
import MarbleConnector
import MarbleFlight
import MarbleServer
import NIOConcurrencyHelpers
import NIOCore

/// Chooses the node for each attempt of a source or sink.
///
/// TLS settings that don't fit are a mistake until they have worked once, and stop the source. Later they are retried, because
/// a certificate may be in the middle of its renewal.
struct SourceNodes: Sendable {
    private let cluster: ClusterAddress
    private let access: ClientAccess
    private let hasConnected: NIOLockedValueBox<Bool> = NIOLockedValueBox(false)
    /// The data nodes to try after the given ones. Nil unless they are discovered.
    private let members: NIOLockedValueBox<[String]>?

    init(_ cluster: ClusterAddress, access: ClientAccess, discoversMembers: Bool = false) {
        members = discoversMembers ? NIOLockedValueBox([]) : nil
        self.cluster = cluster
        self.access = access
    }

    /// - Throws: a `ConnectorError`, which is transient if waiting can help.
    func next() async throws -> FlightClientConfiguration {
        let isFirst: Bool = !hasConnected.withLockedValue { $0 }
        var configuration: FlightClientConfiguration
        do {
            configuration = try await available()
        } catch let error as ServerError {
            var isTransient: Bool = true
            if let cause = error.cause as? FlightError, error.code == .unreachable {
                isTransient = cause.isMisconfiguration && !isFirst
            }
            throw ConnectorError(error.message, isTransient: isTransient)
        }
        if isFirst, try await Self.connects(configuration) {
            hasConnected.withLockedValue { $0 = true }
        }
        configuration.keepaliveInterval = .seconds(20)
        configuration.messageByteCountMax = 1 << 30
        return configuration
    }

    private func available() async throws -> FlightClientConfiguration {
        guard let members else { return try await access.configuration(for: cluster) }
        let base = try access.configuration()
        let endpoint = try await cluster.available(base, or: members.withLockedValue { $0 })
        // The list of a node that isn't ready may be outdated, but is better than none.
        if let status = try? await NodeStatus.fetch(from: endpoint, base),
            status.isReady || members.withLockedValue(\.isEmpty)
        {
            let found = status.members.filter { !$0.isWitness }.map(\.endpoint)
            members.withLockedValue { $0 = found.count > 1 ? found : [] }
        }
        return base.connecting(to: try Endpoint(endpoint))
    }

    /// Throws only if the TLS settings don't fit. The source's own calls report all other failures.
    private static func connects(_ configuration: FlightClientConfiguration) async throws -> Bool {
        do {
            _ = try await FlightClient.with(configuration) { client in
                try await client.result(of: "health", ByteBuffer(), timeLimit: NodeStatus.timeLimit)
            }
            return true
        } catch let error as FlightError {
            guard !error.isMisconfiguration else { throw ConnectorError(error.message) }
            return error.code != .unavailable
        }
    }
}
