package import Logging
package import MarbleDB
package import MarbleRaft
package import MarbleReplication
internal import NIOConcurrencyHelpers

/// What all parts of an engine share: the node's database, its ports, and its view of the cluster.
package final class NodeContext: Sendable {
    package let database: Database
    package let runtime: any EngineRuntime
    package let raft: any RaftPort
    package let peers: any PeerPort
    let replicas: any ReplicaPort
    let sessions: (any SessionPort)?
    let shardQueries: (any ShardQueryPort)?
    package let electionTimeout: Duration
    package let messageByteCountMax: Int
    package let expressions: any ExpressionEvaluator
    package let logger: Logger
    package let leader: LeaderLocator
    package let barrier: ReadBarrier
    package let directory: ShardDirectory
    let scrubStatus = NIOLockedValueBox(ScrubStatus())
    /// The copies from which this node, as the leader, has continued lost shards, oldest first. Only an operator's removal of
    /// lost nodes adds any.
    let adoptionLog = NIOLockedValueBox<[LostShard]>([])
    /// As of the latest inventory.
    let staleShards = NIOLockedValueBox<ShardSet>([])
    /// See `LoggedChangeReader`.
    let logReadTurns: TurnQueue = TurnQueue()
    /// See `RemoteChanges.answer`.
    let logAnswerTurns: RequesterTurns = RequesterTurns()

    /// Whether a round can take longer on the network than on the processors.
    var hasDistantMembers: Bool { raft.longestRoundTrip >= .milliseconds(2) }

    /// The age from which a view no longer shows which nodes are live.
    var viewAgeMax: Duration { ClusterView.lifetime(electionTimeout: electionTimeout) }

    /// The cluster's view, unless it is too old for a decision.
    var recentView: ClusterView? {
        guard let age = directory.viewAge, age < viewAgeMax else { return nil }
        return directory.view
    }

    package init(
        database: Database, ports: EnginePorts, electionTimeout: Duration, messageByteCountMax: Int,
        logger: Logger
    ) {
        (self.database, self.logger, shardQueries) = (database, logger, ports.shardQueries)
        (runtime, raft, peers) = (ports.runtime, ports.raft, ports.peers)
        (replicas, expressions, sessions) = (ports.replicas, ports.expressions, ports.sessions)
        (self.electionTimeout, self.messageByteCountMax) = (electionTimeout, messageByteCountMax)
        leader = LeaderLocator(raft: raft, runtime: runtime, electionTimeout: electionTimeout)
        barrier = ReadBarrier(leader)
        directory = ShardDirectory(raft: raft, runtime: runtime)
        // The runtime can own the database.
        database.timeRemovals { [weak self] in
            self?.runtime.wallTime ?? CommitTime(microseconds: .max)
        }
    }

    package var id: RaftNodeID { raft.nodeID }

    /// See `adoptionLog`.
    package var adoptions: [LostShard] { adoptionLog.withLockedValue { $0 } }

    /// The shards whose copy here has missed a write. Unlike the node's report, it omits copies that are only incomplete.
    package var staleCopies: ShardSet { staleShards.withLockedValue { $0 } }

    /// What the node knows to be wrong with itself. It never waits.
    package var condition: NodeCondition {
        var condition: NodeCondition = replicas.condition
        let scrub: ScrubStatus = scrubStatus.withLockedValue { $0 }
        condition.scrubAge = scrub.endedAt.map { runtime.now - $0 }
        condition.damagedFileCount += scrub.damagedSegments.count
        return condition
    }

    /// The last applied entry, whether it is a command or not. The catalog is at least as new.
    package var appliedIndex: RaftIndex { max(database.lastApplied, raft.appliedIndex) }
}
