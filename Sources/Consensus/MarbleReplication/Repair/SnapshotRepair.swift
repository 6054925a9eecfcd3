package import Logging
package import MarbleRaft

/// Gets a peer's newest snapshot in the place of one that this node's disk has damaged or lost, before the node starts.
///
/// Any member's will do if the log goes on from it, as snapshots have only what is committed. Votes and entries are in the
/// log, so the node has forgotten no promise.
package struct SnapshotRepair: Sendable {
    let download: any RepairPort
    /// Where the other members with a state are reached.
    let peers: [String]
    let snapshots: SnapshotStore
    let stateMachine: (any RaftFileStateMachine)?
    let logger: Logger

    package init(
        download: any RepairPort, peers: [String], snapshots: SnapshotStore,
        stateMachine: (any RaftFileStateMachine)?, logger: Logger
    ) {
        self.download = download
        self.peers = peers
        self.snapshots = snapshots
        self.stateMachine = stateMachine
        self.logger = logger
    }

    /// Does nothing if the newest snapshot is as it was written. Throws its damage if no peer gives another one.
    ///
    /// - Parameters:
    ///   - loss: what is known to be wrong with the snapshots.
    ///   - logBase: the entry after which the log begins. Blocking.
    package func run(loss: RaftError?, logBase: @escaping @Sendable () throws -> RaftIndex)
        async throws
    {
        let damage = try await download.onDisk {
            try loss ?? snapshots.newest().flatMap(snapshots.damage(in:))
        }
        guard var damage else { return }
        logger.error(
            """
            the snapshot is \(loss == nil ? "damaged" : "missing"); fetching one from \
            another node before starting
            """,
            metadata: ["error": "\(damage.message)"])
        let base = try await download.onDisk(logBase)
        let peers = await download.nearestFirst(peers)
        do {
            let peer = try await download.firstThatGives(of: peers) { peer in
                try await fetch(from: peer, covering: base)
            }
            logger.notice("fetched a snapshot from another node", metadata: ["peer": "\(peer)"])
        } catch {
            damage.message +=
                """
                , and no other node can provide a snapshot (\(error.message)); start the \
                nodes that are down, then this node
                """
            damage.message +=
                "; if they are all running, replace this node with one that has an empty data directory"
            damage.message +=
                """
                ; if they all fail with this error, keep their directories, and create a \
                new cluster from a backup (marble restore)
                """
            damage.damage = nil
            throw damage
        }
    }

    private func fetch(from peer: String, covering base: RaftIndex) async throws {
        let name: SnapshotStore.Name
        if let newest = try? await download.snapshotHead(
            .newest, of: download.rootGroupID, from: peer
        ).name, newest.index >= base {
            name = newest
        } else {
            name = try await download.freshSnapshot(of: peer).name
        }
        guard name.index >= base else {
            throw RaftError(.unavailable, "its snapshot ends before this node's log begins")
        }
        do {
            try await download.fetchSnapshot(name, into: snapshots, of: stateMachine, from: peer)
        } catch  where download.isNotFound(error) {
            // The peer has a newer one by now.
            throw RaftError(.unavailable, download.message(of: error))
        }
        try await download.onDisk { try snapshots.removeAll(but: name) }
    }
}
