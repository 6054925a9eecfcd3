import Foundation
import MarbleClient
import MarbleCluster
import MarbleFlight
import MarbleJSON
import MarbleServer
import NIOCore

/// What one node says about itself: the answers of the actions `status` and `health`.
struct NodeStatus: Sendable {
    struct Member: Sendable {
        var nodeID: Int64
        var endpoint: String
        var kind: String
        /// Whether the member is to vote, whether it can or not.
        var isVoter = true
        /// Whether it keeps no tables.
        var isWitness = false
    }

    struct Leader: Sendable, Hashable {
        var nodeID: Int64
        var endpoint: String
    }

    /// The node's replica of a shard.
    struct ShardReplica: Sendable {
        var group: Int64
        var isLeader: Bool
        var term: Int64
        var commitIndex: Int64
    }

    /// What a node reveals about its access list.
    enum AccessList: Sendable, Equatable {
        /// The node runs a release that doesn't report it.
        case unreported
        /// The node has no list.
        case absent
        /// The caller is not an administrator of the whole cluster.
        case withheld
        case loaded(AccessListSummary)
    }

    /// A node that doesn't answer within this time counts as unreachable.
    static let timeLimit = Duration.seconds(3)

    /// How far a node's clock is ahead of this machine's.
    struct ClockOffset: Sendable {
        var seconds: Double
        /// By how much that may be wrong: half of the time that the answer took.
        var uncertainty: Double
    }

    var clusterID: String
    var nodeID: Int64
    var version: String?
    /// Nil for nodes of earlier releases, which don't say the time.
    var clock: ClockOffset?
    /// Those settings that should be the same on all nodes, as JSON has them; empty if not set.
    var settings: [String: String] = [:]
    /// Nil for nodes of releases that don't measure their links.
    var network: NetworkStatus?
    var role: String
    var term: Int64
    var leader: Leader?
    var commitIndex: Int64
    var appliedIndex: Int64
    var firstIndex: Int64?
    var lastIndex: Int64
    var members: [Member]
    /// The shards that the node takes part in, by number; empty until the cluster has a partitioned table.
    var shards: [Int64: ShardReplica] = [:]
    /// Whether shards are placed on subsets of the nodes.
    var isDistributed: Bool
    /// Whether the cluster keeps expired rows and changes. A witness never reports it.
    var isExpirySuspended: Bool
    /// Whether its settings would make it bootstrap a second cluster after the loss of its data directory.
    var bootstrapsWhenEmpty: Bool
    var accessList: AccessList = .unreported
    var health: HealthReport

    /// Whether the node can serve clients.
    var isReady: Bool { health.isReady }

    /// Whether the node votes; one that lost its data is a learner, and only the node itself is sure of it.
    var kind: String { members.first { $0.nodeID == nodeID }?.kind ?? "voter" }

    /// - Parameter base: TLS and credentials, if the node wants any.
    static func fetch(
        from endpoint: String,
        _ base: FlightClientConfiguration = FlightClientConfiguration(host: "", port: 0)
    ) async throws(ServerError) -> NodeStatus {
        let answers = try await call(endpoint, base) { client in
            async let health = client.result(of: "health", ByteBuffer(), timeLimit: timeLimit)
            let began = Date()
            let status = try await client.result(of: "status", ByteBuffer(), timeLimit: timeLimit)
            return try await (status: status, began: began, ended: Date(), health: health)
        }
        let json = try? JSONValue(parsing: answers.status, subject: "the status")
        guard
            let health = try? JSONDecoder().decode(
                HealthReport.self, from: Data(answers.health.readableBytesView))
        else { throw unknownAnswer(endpoint) }
        var status = try NodeStatus(json, health, endpoint: endpoint)
        if let time = json?["unix_time_ms"]?.numberValue {
            let half: Double = answers.ended.timeIntervalSince(answers.began) / 2
            status.clock = ClockOffset(
                seconds: time / 1000 - answers.began.timeIntervalSince1970 - half, uncertainty: half
            )
        }
        return status
    }

    /// Has a node carry out an action, and returns its answer.
    ///
    /// - Parameter timeLimit: nil for none.
    static func act(
        _ action: String, _ body: ByteBuffer, at endpoint: String,
        _ base: FlightClientConfiguration, timeLimit: Duration? = actionTimeLimit
    ) async throws(ServerError) -> JSONValue {
        let answer = try await call(endpoint, base) {
            try await $0.result(of: action, body, timeLimit: timeLimit)
        }
        do {
            return try JSONValue(parsing: answer, subject: "the answer to \(action)")
        } catch {
            throw unknownAnswer(endpoint)
        }
    }

    /// Has a node carry out an action, and decodes its answer.
    static func act<Answer: Decodable>(
        _ action: String, _ body: ByteBuffer, at endpoint: String,
        _ base: FlightClientConfiguration, timeLimit: Duration, as type: Answer.Type
    ) async throws(ServerError) -> Answer {
        let answer = try await call(endpoint, base) {
            try await $0.result(of: action, body, timeLimit: timeLimit)
        }
        do {
            return try JSONDecoder().decode(type, from: Data(answer.readableBytesView))
        } catch {
            throw unknownAnswer(endpoint)
        }
    }

    /// An action may wait for a leader, and then for a majority.
    static let actionTimeLimit = Duration.seconds(60)

    /// Runs calls on a connection of their own.
    static func call<Answer: Sendable>(
        _ endpoint: String, _ base: FlightClientConfiguration,
        _ body: @escaping @Sendable (FlightClient) async throws -> Answer
    ) async throws(ServerError) -> Answer {
        do {
            var configuration = base.connecting(to: try Endpoint(endpoint))
            configuration.connectTimeout = timeLimit
            return try await FlightClient.with(configuration, body)
        } catch let error as RaftError {
            throw ServerError(.configuration, error.message, cause: error)
        } catch let error as FlightError {
            let reason = ClientAccess.explain(error.message)
            let text =
                switch error.code {
                case .failedPrecondition, .invalidArgument: reason
                // The client's own advice does not apply, because these calls are small and their time limits are fixed.
                case .deadlineExceeded where !error.isAnswer:
                    "\(endpoint) can't be queried: it did not respond in time, so it may be frozen, overloaded or cut off by the network"
                default:
                    "\(endpoint) \(error.isAnswer ? "returned an error" : "can't be queried"): \(reason)"
                }
            throw ServerError(.unreachable, text, cause: error)
        } catch {
            throw ServerError(.unreachable, "\(endpoint) can't be queried: \(error)", cause: error)
        }
    }

    private init(_ text: JSONValue?, _ health: HealthReport, endpoint: String) throws(ServerError) {
        guard let text, let clusterID = text["cluster_id"]?.stringValue,
            let nodeID = text["node_id"]?.integerValue,
            let groups = text["groups"]?.arrayValue, let group = groups.first,
            let role = group["role"]?.stringValue, let term = group["term"]?.integerValue,
            let commitIndex = group["commit_index"]?.integerValue,
            let appliedIndex = group["applied_index"]?.integerValue,
            let lastIndex = group["last_index"]?.integerValue,
            let members = group["members"]?.arrayValue
        else { throw Self.unknownAnswer(endpoint) }
        self.clusterID = clusterID
        self.nodeID = nodeID
        version = text["version"]?.stringValue
        network = text["network"].map(NetworkStatus.init)
        isDistributed = text["distributed"]?.booleanValue == true
        isExpirySuspended = text["expiry_suspended"]?.booleanValue == true
        bootstrapsWhenEmpty = text["bootstraps_when_empty"]?.booleanValue == true
        if let list = text["access_list"] {
            if let digest = list["digest"]?.stringValue, let count = list["entries"]?.integerValue {
                accessList = .loaded(
                    AccessListSummary(digest: digest, entryCount: Int(clamping: count)))
            } else {
                accessList = list == .null ? .absent : .withheld
            }
        }
        for setting in text["settings"]?.members ?? [] {
            settings[setting.key] =
                switch setting.value {
                case .bool(let value): "\(value)"
                case .integer(let value): "\(value)"
                case .null: ""
                default: setting.value.stringValue
                }
        }
        self.health = health
        self.role = role
        self.term = term
        if let leader = group["leader"], let nodeID = leader["node_id"]?.integerValue,
            let endpoint = leader["endpoint"]?.stringValue
        {
            self.leader = Leader(nodeID: nodeID, endpoint: endpoint)
        }
        self.commitIndex = commitIndex
        self.appliedIndex = appliedIndex
        firstIndex = group["first_index"]?.integerValue
        self.lastIndex = lastIndex
        self.members = members.compactMap { member in
            guard let nodeID = member["node_id"]?.integerValue,
                let endpoint = member["endpoint"]?.stringValue
            else { return nil }
            let isVoter = member["membership"]?.stringValue ?? "voter" == "voter"
            // Until there is word from others, nothing speaks against its vote.
            let isUndecided = isVoter && member["undecided"]?.booleanValue == true
            return Member(
                nodeID: nodeID, endpoint: endpoint,
                kind: isUndecided ? "voter" : member["kind"]?.stringValue ?? "voter",
                isVoter: isVoter,
                isWitness: member["witness"]?.booleanValue == true)
        }
        // The root is the first group, and the shards follow it.
        for shard in groups.dropFirst() {
            guard let number = shard["shard"]?.integerValue,
                let group = shard["group"]?.integerValue, let role = shard["role"]?.stringValue,
                let term = shard["term"]?.integerValue,
                let commitIndex = shard["commit_index"]?.integerValue, commitIndex >= 0
            else { throw Self.unknownAnswer(endpoint) }
            shards[number] = ShardReplica(
                group: group, isLeader: role == "leader", term: term, commitIndex: commitIndex)
        }
    }

    private static func unknownAnswer(_ endpoint: String) -> ServerError {
        ServerError(
            .protocolViolation,
            "\(endpoint) responded, but is not a MarbleDB node of a compatible version")
    }
}

extension ServerError {
    /// Whether a node has answered with it.
    var isAnswer: Bool { (cause as? FlightError)?.isAnswer == true }
}
