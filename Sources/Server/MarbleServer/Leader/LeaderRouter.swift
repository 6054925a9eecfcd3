internal import MarbleCluster
internal import MarbleEngine
internal import MarbleFlight

/// The server's access to its cluster: its Raft server, its clients of other nodes, and the engine's context, which is built on both.
final class LeaderRouter: Sendable {
    /// The settings that the node was started with.
    let configuration: NodeConfiguration
    let peers: FlightPeers
    let node: NodeContext

    init(configuration: NodeConfiguration, peers: FlightPeers, node: NodeContext) {
        (self.configuration, self.peers, self.node) = (configuration, peers, node)
    }

    var nodeID: UInt64 { node.id }
    var directory: ShardDirectory { node.directory }
    var isWitness: Bool { node.raft.isWitness }

    func raft() throws(FlightError) -> RaftServer { try peers.raft.started() }

    func clientEndpoint(of node: RaftNodeID) -> Endpoint? {
        guard node == nodeID else { return (try? raft())?.clientEndpoint(of: node) }
        return configuration.advertisedEndpoint ?? configuration.endpoint
    }
}
