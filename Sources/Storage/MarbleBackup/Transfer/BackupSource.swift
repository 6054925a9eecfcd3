import MarbleClient
import MarbleCluster
package import MarbleFlight
import MarbleJSON
import NIOCore

/// The cluster that is backed up or archived.
package struct BackupSource: Sendable {
    /// What a node reports about its cluster and its log.
    struct Status: Sendable {
        /// The node that responded.
        var endpoint: String
        var clusterID: String
        var isLeader: Bool
        /// The oldest entry in the node's log; `nil` if its release doesn't report it.
        var firstIndex: RaftIndex?
        var commitIndex: RaftIndex
        var lastIndex: RaftIndex
        /// All addresses to try: this node, the other configured ones, then the members that store tables.
        var endpoints: [String]
    }

    /// Any nodes of the cluster, as `host:port`.
    private let endpoints: [String]
    /// TLS and credentials.
    private let configuration: FlightClientConfiguration

    /// A node that takes longer to connect, or to answer a call that needs no other node, counts as unreachable.
    static let timeLimit = Duration.seconds(3)

    static let misunderstood = FlightError(
        .unimplemented,
        "the node's response has an unknown format; use the marble of the node's release")

    package init(endpoints: [String], configuration: FlightClientConfiguration) {
        precondition(!endpoints.isEmpty, "a cluster needs an endpoint")
        self.endpoints = endpoints
        self.configuration = configuration
    }

    /// Runs `body` with a client of one node.
    func call<Answer: Sendable>(
        _ endpoint: String, _ body: (FlightClient) async throws -> Answer
    ) async throws -> Answer {
        let address = try Endpoint(endpoint)
        var configuration = configuration
        (configuration.host, configuration.port) = (address.host, address.port)
        configuration.connectTimeout = Self.timeLimit
        configuration.setKeepalive(electionTimeout: .seconds(5))
        // Sizes the windows by the link, and lets the node compress on a slow one.
        configuration.link = FlightLinkOptions()
        return try await FlightClient.with(configuration, body)
    }

    /// The status of the first configured node that responds, for the start of a command.
    ///
    /// - Throws: `configuration` if the configured nodes belong to different clusters, or if the TLS settings fit none of them.
    func status() async throws -> Status {
        var statuses: [Status] = []
        var failures: [any Error] = []
        for endpoint in endpoints {
            do { statuses.append(try await status(of: endpoint)) } catch { failures.append(error) }
        }
        guard let first = statuses.first else { throw Self.decisive(among: failures) }
        if let other = statuses.first(where: { $0.clusterID != first.clusterID }) {
            throw BackupError(
                .configuration,
                "\(first.endpoint) belongs to the cluster \"\(first.clusterID)\", but \(other.endpoint) to \"\(other.clusterID)\"; specify nodes of one cluster with --endpoint"
            )
        }
        return first
    }

    /// The error to report if all nodes have failed. It is transient only if waiting for one of them can help.
    private static func decisive(among failures: [any Error]) -> any Error {
        if let rejection = failures.first(where: { !Outage.isTransient($0) }) { return rejection }
        let outage = failures.first { failure in
            ((failure as? BackupError)?.cause as? FlightError)?.isMisconfiguration != true
        }
        return outage ?? BackupError(.configuration, "\(failures[0])")
    }

    /// - Throws: `unreachable` if the call fails.
    func status(of endpoint: String) async throws -> Status {
        do {
            let answer = try await call(endpoint) {
                try await $0.act("status", ByteBuffer(), timeout: Self.timeLimit)
            }
            guard let clusterID = answer["cluster_id"]?.stringValue,
                let group = answer["groups"]?.arrayValue?.first,
                let commitIndex = group["commit_index"]?.index,
                let lastIndex = group["last_index"]?.index,
                let members = group["members"]?.arrayValue
            else { throw Self.misunderstood }
            let replicas = members.filter { $0["witness"]?.booleanValue != true }
                .compactMap { $0["endpoint"]?.stringValue }
            var seen: Set<String> = []
            return Status(
                endpoint: endpoint, clusterID: clusterID,
                isLeader: group["role"]?.stringValue == "leader",
                firstIndex: group["first_index"]?.index, commitIndex: commitIndex,
                lastIndex: lastIndex,
                endpoints: ([endpoint] + endpoints + replicas).filter { seen.insert($0).inserted })
        } catch let error as FlightError {
            throw BackupError(error, at: endpoint)
        }
    }

    /// Sends an action to several nodes concurrently, and returns the result of each.
    func broadcast(
        _ action: String, _ body: ByteBuffer, to endpoints: [String]
    ) async -> [String: Result<JSONValue, any Error>] {
        await withTaskGroup(of: (String, Result<JSONValue, any Error>).self) { tasks in
            for endpoint in endpoints {
                tasks.addTask {
                    do {
                        let answer = try await call(endpoint) {
                            try await $0.act(action, body, timeout: Self.timeLimit)
                        }
                        return (endpoint, .success(answer))
                    } catch {
                        return (endpoint, .failure(error))
                    }
                }
            }
            return await tasks.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
    }
}

extension FlightClient {
    /// Calls an action, and parses its JSON result.
    func act(
        _ action: String, _ body: ByteBuffer, timeout: Duration = .seconds(60)
    ) async throws -> JSONValue {
        try await JSONValue(
            parsing: result(of: action, body, timeLimit: timeout), subject: "the node's response")
    }
}

extension JSONValue {
    /// The value as a log index or a term.
    var index: UInt64? { integerValue.flatMap { UInt64(exactly: $0) } }
}

extension BackupError {
    /// A call to a node failed.
    init(_ error: FlightError, at endpoint: String) {
        self.init(.unreachable, "\(endpoint): \(error.message)", cause: error)
    }
}
