package import Logging
package import MarbleEnvironment
internal import MarbleRaft

/// Rewrites the corrupt or missing snapshots of shards, or of a witness, before the node starts. Peers supply the members, which
/// are all that these snapshots contain.
package struct EmptySnapshotRepair: Sendable {
    let download: any RepairPort
    let identity: NodeIdentity
    let fileSystem: any FileSystem
    let dataDirectory: String
    let logger: Logger

    package init(
        download: any RepairPort, identity: NodeIdentity, fileSystem: any FileSystem,
        dataDirectory: String, logger: Logger
    ) {
        self.download = download
        self.identity = identity
        self.fileSystem = fileSystem
        self.dataDirectory = dataDirectory
        self.logger = logger
    }

    private var peers: [RaftMembers.Member] {
        identity.lastMembers.members.filter { $0.nodeID != identity.nodeID }
    }

    package func repairShards(of pool: ShardPool, store: any RaftLogStore) async throws {
        for shard in 0..<pool.count {
            let group: RaftGroupID = ShardPool.groupID(ofShard: shard)
            let lost: LostEmptySnapshot? = try await download.onDisk {
                try LostEmptySnapshot(
                    in: OpenedShard.snapshots(
                        of: shard, fileSystem: fileSystem, dataDirectory: dataDirectory),
                    log: store.recovery(group: group))
            }
            guard let lost else { continue }
            let alone = RaftMembership(voters: [identity.nodeID])
            let isAlone: Bool = pool.placements?[shard].membership(witnesses: []) == alone
            try await repair(
                lost, of: group, asking: peers, for: [lost.name, .newest],
                otherwise: isAlone ? RaftMembers(alone) : nil)
        }
    }

    /// The log must not be open.
    package func repairWitness() async throws {
        let lost: LostEmptySnapshot? = try await download.onDisk {
            let log = try DurableRaftLog(
                fileSystem: fileSystem, directory: OpenedNode.logDirectory(dataDirectory),
                identity: identity.incarnation,
                segmentByteCount: OpenedNode.witnessSegmentByteCount)
            defer { try? log.close() }
            return try LostEmptySnapshot(
                in: OpenedNode.snapshots(fileSystem, dataDirectory),
                log: log.recovery(group: download.rootGroupID))
        }
        guard let lost else { return }
        try await repair(
            lost, of: download.rootGroupID, asking: peers.filter { !$0.isWitness },
            for: [.fresh, .newest])
    }

    /// - Parameter known: the members, if no peer needs to have them.
    private func repair(
        _ lost: LostEmptySnapshot, of group: RaftGroupID, asking peers: [RaftMembers.Member],
        for names: [SnapshotStore.Name], otherwise known: RaftMembers? = nil
    ) async throws {
        logger.error(
            "a snapshot is damaged or missing; repairing it from another node before starting",
            metadata: ["error": "\(lost.damage.message)"])
        var members: RaftMembers? = known
        do throws(RaftError) {
            _ = try await download.firstThatGives(
                of: download.nearestFirst(peers.map(\.endpoint)),
                retries: known == nil
            ) { peer in
                for name in names {
                    let head = try? await download.snapshotHead(name, of: group, from: peer)
                    if let head, head.name.index >= lost.name.index {
                        return members = head.members
                    }
                }
                throw RaftError(.unavailable, "it is down or lags")
            }
        } catch {
            guard known != nil else {
                throw RaftError(
                    .storage,
                    "\(lost.damage.message), and no other node can repair it (\(error.message)); start the nodes that are down, then this node"
                )
            }
        }
        try await download.onDisk { [members] in try lost.rewrite(members: members) }
    }
}
