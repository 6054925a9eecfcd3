internal import Foundation
internal import Logging
internal import MarbleEnvironment
internal import MarbleFlight
internal import MarbleRaft
internal import NIOCore

/// A new node asks the members of a running cluster to take it in.
struct RaftJoin: Sendable {
    /// The action's body, as JSON.
    struct Request: Codable, Sendable {
        var clusterID: String
        /// Where the new node is reached.
        var endpoint: String
        /// Whether it is to keep no state; nil: no.
        var isWitness: Bool?

        private enum CodingKeys: String, CodingKey {
            case clusterID = "cluster_id"
            case endpoint
            case isWitness = "witness"
        }

        init(clusterID: String, endpoint: String, isWitness: Bool) {
            self.clusterID = clusterID
            self.endpoint = endpoint
            self.isWitness = isWitness ? true : nil
        }

        init(json: ByteBuffer) throws(FlightError) {
            do {
                self = try JSONDecoder().decode(Self.self, from: Data(json.readableBytesView))
                _ = try Endpoint(endpoint)
            } catch {
                throw FlightError(
                    .invalidArgument,
                    "the body of \(RaftJoin.action) must be {\"cluster_id\", \"endpoint\", \"witness\"}",
                    cause: error)
            }
        }
    }

    /// What becomes of it: the new member, or who leads and can be asked.
    struct Reply: Codable, Sendable {
        var leader: String?
        var nodeID: RaftNodeID?
        var members: RaftMembers?
        /// By node ID; nil from releases that didn't send them.
        var peers: [String: NodeIdentity.Introduction]?

        private enum CodingKeys: String, CodingKey {
            case leader
            case nodeID = "node_id"
            case members, peers
        }

        func json() throws -> ByteBuffer { ByteBuffer(bytes: try JSONEncoder().encode(self)) }
    }

    static let action = "raft.join"
    /// How long a cluster without a leader is asked.
    private static let patience = Duration.seconds(30)
    private static let pause = Duration.milliseconds(200)

    let settings: MemberSettings
    let transport: ArrowFlightTransport
    let logger: Logger
    /// Whether the new node is to be a witness.
    let isWitness: Bool

    /// Returns what the new member's data directory is to say of it.
    func join(at endpoint: String) async throws(RaftError) -> NodeIdentity {
        let request = Request(
            clusterID: settings.clusterID, endpoint: settings.endpoint, isWitness: isWitness)
        var deadline = ContinuousClock.now + Self.patience
        var asked = endpoint
        var hasWarned = false
        while true {
            do {
                let body = ByteBuffer(bytes: try JSONEncoder().encode(request))
                let results = try await transport.client(asked).doAction(
                    FlightAction(type: Self.action, body: body))
                let bytes = results.first?.body ?? ByteBuffer()
                let reply = try JSONDecoder().decode(
                    Reply.self, from: Data(bytes.readableBytesView))
                if let members = reply.members, let nodeID = reply.nodeID {
                    logger.notice("joined", metadata: ["node": "\(nodeID)", "through": "\(asked)"])
                    return .joining(
                        as: nodeID, members, peers: reply.peers ?? [:], settings: settings)
                }
                asked = reply.leader ?? endpoint
            } catch {
                let isTransient = (error as? FlightError)?.code == .unavailable
                let reason = (error as? FlightError)?.reasonForNode ?? "\(error)"
                if isTransient, !hasWarned {
                    hasWarned = true
                    // The leader may have held the request while it prepared for this node.
                    deadline = .now + Self.patience
                    logger.warning(
                        "can't join yet; retrying for 30 seconds",
                        metadata: ["through": "\(asked)", "reason": "\(reason)"])
                }
                guard isTransient, ContinuousClock.now < deadline else {
                    throw RaftError(
                        .transport, "this node can't join the cluster at \(asked): \(reason)",
                        cause: error)
                }
                asked = endpoint
            }
            do { try await Task.sleep(for: Self.pause) } catch {
                throw RaftError(.stopped, "the node was stopped before it had joined")
            }
        }
    }
}
