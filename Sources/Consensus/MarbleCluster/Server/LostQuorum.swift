internal import MarbleEnvironment
public import MarbleRaft
internal import NIOCore

/// Inspects and recovers the data directory of a stopped node after its cluster has permanently
/// lost a majority of its disks. Recovery lets the node continue as a single-node cluster. The
/// methods block.
public struct LostQuorum: Sendable {
    /// The cluster that the directory belongs to.
    public let clusterID: String
    /// The node that the directory belongs to.
    public let nodeID: RaftNodeID
    /// The membership recorded in this directory.
    public let members: RaftMembers
    /// The term of the last entry that the directory holds.
    public let lastTerm: RaftTerm
    /// The index of the last entry that the directory holds. Later entries that only other members
    /// had are lost, as are all entries from the first one whose rows only other members had.
    public let lastIndex: RaftIndex
    /// Whether the node had already lost part of its data.
    public let hasForgotten: Bool

    /// Whether the node was removed from the cluster, or had joined it and not caught up yet.
    public var isOutsider: Bool { wasRemoved || members[nodeID] == nil }

    /// The others have said so, which its own log needn't know.
    fileprivate let wasRemoved: Bool

    /// Whether the node was a witness, so that its directory has no state.
    public var isWitness: Bool { members[nodeID]?.isWitness == true }

    private static let groupID: RaftGroupID = 1

    /// Reads a summary of a data directory.
    ///
    /// - Throws: `RaftError` with code `.storage` if the directory contains no node data, is
    ///   corrupt, or is in use by a running node.
    public static func inspect(dataDirectory: String) throws(RaftError) -> LostQuorum {
        try opening(dataDirectory) { opened throws(RaftError) in opened.found }
    }

    /// Makes the node the only member of its cluster, keeping all entries in its log. Other nodes
    /// can then join as new members with empty data directories.
    ///
    /// - Returns: The directory's contents before recovery.
    /// - Throws: `RaftError` with code `.storage` in the same cases as `inspect`, if the node is a
    ///   witness or isn't a member, or if the disk can't be written.
    public static func recover(dataDirectory: String) throws(RaftError) -> LostQuorum {
        try recover(dataDirectory: dataDirectory, lost: nil)
    }

    /// The same, but only some members are removed. The others stay as learners, because they have shards that this node lacks.
    ///
    /// - Parameter lost: nil for all other members.
    package static func recover(dataDirectory: String, lost: [RaftNodeID]?) throws(RaftError)
        -> LostQuorum
    {
        try opening(dataDirectory) { opened throws(RaftError) in
            let found = opened.found
            guard !found.isOutsider else {
                throw RaftError(
                    .storage,
                    """
                    according to its own log, node \(found.nodeID) is not a member: it was \
                    removed, or had not finished joining; recover another node's directory
                    """
                )
            }
            guard !found.isWitness else {
                throw RaftError(
                    .storage,
                    "node \(found.nodeID) is a witness, whose directory has no tables; recover another node's directory"
                )
            }
            let endpoint = opened.identity.endpoint
            let alone =
                lost.map { found.members.keeping(found.nodeID, endpoint: endpoint, losing: $0) }
                ?? found.members.keeping(found.nodeID, endpoint: endpoint)
            // The planner recovers placed shards once the node runs.
            let unplaced = found.members.shardPool.flatMap { $0.placements == nil ? $0 : nil }
            let shards = try unplaced.map { pool throws(RaftError) in
                try RaftShards.open(
                    0..<pool.count, store: opened.store, fileSystem: opened.fileSystem,
                    dataDirectory: dataDirectory, soleMember: found.nodeID)
            }
            try opened.store.truncateSuffix(group: groupID, from: found.lastIndex + 1)
            for (number, shard) in (shards ?? []).enumerated() {
                try append(
                    RaftMembers(RaftMembership(voters: [found.nodeID])),
                    to: ShardPool.groupID(ofShard: number), of: opened,
                    after: shard.recovered.log.lastIndex, term: shard.recovered.hardState.term)
            }
            try append(alone, to: groupID, of: opened, after: found.lastIndex, term: opened.term)
            try opened.store.sync()
            var identity = opened.identity
            identity.membership = alone
            if alone.members.count == 1 { identity.firstMajority = nil }
            let kept = Set(alone.members.map { String($0.nodeID) })
            identity.peers = identity.peers.filter { kept.contains($0.key) }
            identity.peerRecords = identity.peerRecords.filter { kept.contains($0.key) }
            identity.isProven = true
            identity.hasForgotten = false
            identity.forgottenShards = nil
            identity.divergence = nil
            identity.claimant = nil
            try identity.save(fileSystem: opened.fileSystem, directory: dataDirectory)
            return found
        }
    }

    /// Appends a membership in a term of its own, so that no entry of another member is ever taken for it.
    private static func append(
        _ members: RaftMembers, to group: RaftGroupID, of opened: Opened, after index: RaftIndex,
        term: RaftTerm
    ) throws(RaftError) {
        try opened.store.setHardState(
            group: group, RaftHardState(term: term + 1, votedFor: opened.found.nodeID))
        try opened.store.append(
            group: group,
            [RaftEntry(index: index + 1, term: term + 1, kind: .noop, payload: members.payload)])
    }

    private struct Opened {
        var fileSystem: any FileSystem
        var identity: NodeIdentity
        var store: DurableRaftLog
        var term: RaftTerm
        var found: LostQuorum
    }

    private static func opening<T>(
        _ dataDirectory: String, _ body: (Opened) throws(RaftError) -> T
    ) throws(RaftError) -> T {
        let fileSystem = PosixFileSystem()
        guard
            let identity = try NodeIdentity.read(fileSystem: fileSystem, directory: dataDirectory)
        else {
            throw RaftError(.storage, "\(dataDirectory) isn't a node's data directory")
        }
        let lock = try OpenedNode.lock(fileSystem, dataDirectory)
        defer { lock.release() }
        let store = try DurableRaftLog(
            fileSystem: fileSystem, directory: OpenedNode.logDirectory(dataDirectory),
            identity: identity.incarnation)
        let snapshots = try OpenedNode.snapshots(fileSystem, dataDirectory)
        let recovered = try RaftDriver.Recovered.recover(
            store: store, snapshots: snapshots,
            stateMachine: Unread(lastApplied: snapshots.newestCheckpoint()?.name.index ?? 0),
            groupID: groupID)
        let members = recovered.members.last?.members ?? identity.lastMembers
        let log = try store.recovery(group: groupID)
        let unresolved =
            try members.shardPool == nil || members.shardPool?.placements != nil
            || identity.isWitness
            ? nil
            : StoredLinks(store).firstUnresolved(
                ofGroup: groupID, from: recovered.snapshotIndex + 1, through: log.lastIndex)
        let lastIndex = unresolved.map { $0 - 1 } ?? log.lastIndex
        let result = try body(
            Opened(
                fileSystem: fileSystem, identity: identity, store: store,
                term: recovered.hardState.term,
                found: LostQuorum(
                    clusterID: identity.clusterID, nodeID: identity.nodeID,
                    members: members,
                    lastTerm: log.term(at: lastIndex) ?? 0,
                    lastIndex: lastIndex, hasForgotten: identity.hasForgotten,
                    wasRemoved: identity.isRemoved)))
        try store.close()
        return result
    }
}

/// Log and snapshots are brought together without reading what the snapshots hold.
private final class Unread: RaftStateMachine {
    let lastApplied: RaftIndex
    init(lastApplied: RaftIndex) { self.lastApplied = lastApplied }
    func apply(_ entries: [RaftEntry]) -> [ByteBuffer] { [] }
    func snapshot() throws -> any RaftSnapshotCapture {
        throw RaftError(.storage, "there is no state to write")
    }
    func restore(from snapshot: any RaftSnapshotSource, index: RaftIndex) {}
}
