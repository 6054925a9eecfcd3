package import MarbleDB

/// Everything that an engine reaches outside its node's `Database`.
package struct EnginePorts: Sendable {
    let runtime: any EngineRuntime
    let raft: any RaftPort
    let peers: any PeerPort
    let replicas: any ReplicaPort
    let expressions: any ExpressionEvaluator
    /// Nil on a node without SQL.
    let sessions: (any SessionPort)?
    /// Nil on a node without SQL.
    let shardQueries: (any ShardQueryPort)?

    package init(
        runtime: any EngineRuntime, raft: any RaftPort, peers: any PeerPort,
        replicas: any ReplicaPort, expressions: any ExpressionEvaluator,
        sessions: (any SessionPort)? = nil, shardQueries: (any ShardQueryPort)? = nil
    ) {
        self.shardQueries = shardQueries
        (self.runtime, self.raft, self.peers) = (runtime, raft, peers)
        (self.replicas, self.expressions, self.sessions) = (replicas, expressions, sessions)
    }
}

/// The node's SQL sessions, which may own temporary tables.
package protocol SessionPort: Sendable {
    /// Of the open sessions.
    var ids: Set<String> { get }
    /// How many sessions have ended.
    var endCount: Int { get }

    /// Whether this node has opened a session, in this run or an earlier one.
    func isOwn(id: String) -> Bool
    func end(id: String)
    func endIdle(now: Instant)
}
