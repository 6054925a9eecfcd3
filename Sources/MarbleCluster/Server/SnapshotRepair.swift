internal import Logging
internal import MarbleFlight
internal import MarbleRaft

/// Gets a peer's newest snapshot in the place of one that this node's disk has damaged or lost, before the node starts.
///
/// Any member's will do if the log goes on from it, as snapshots have only what is committed. Votes and entries are in the
/// log, so the node has forgotten no promise.
struct SnapshotRepair: Sendable {
    let download: PeerDownload
    /// Where the other members with a state are reached.
    let peers: [String]
    let snapshots: SnapshotStore
    let stateMachine: (any RaftFileStateMachine)?
    let logger: Logger

    /// Does nothing if the newest snapshot is as it was written. Throws its damage if no peer gives another one.
    ///
    /// - Parameters:
    ///   - loss: what is known to be wrong with the snapshots.
    ///   - logBase: the entry after which the log begins. Blocking.
    func run(loss: RaftError?, logBase: @escaping @Sendable () throws -> RaftIndex) async throws {
        let damage = try await download.thread.run {
            try loss ?? snapshots.newest().flatMap(snapshots.damage(in:))
        }
        guard var damage else { return }
        logger.error(
            "the snapshot is \(loss == nil ? "damaged" : "missing"): the node starts once another node has given it one",
            metadata: ["error": "\(damage.message)"])
        let base = try await download.thread.run(logBase)
        do {
            let peer = try await PeerDownload.firstThatGives(of: peers) { peer in
                try await fetch(from: peer, covering: base)
            }
            logger.notice("a snapshot came from another node", metadata: ["peer": "\(peer)"])
        } catch {
            damage.message +=
                ", and no other node gives a snapshot (\(error.message)); start those that don't run, then this one"
            damage.message +=
                "; if they all serve, replace this node by one with an empty data directory"
            damage.message +=
                "; if they all end like this one, keep their directories, and make a new cluster of a backup (marble restore)"
            damage.damage = nil
            throw damage
        }
    }

    private func fetch(from peer: String, covering base: RaftIndex) async throws {
        let name = try await download.snapshotHead(.newest, from: peer).name
        guard name.index >= base else {
            throw RaftError(.unavailable, "its snapshot ends before this node's log begins")
        }
        do {
            try await download.fetchSnapshot(name, into: snapshots, of: stateMachine, from: peer)
        } catch let error as FlightError where error.code == .notFound {
            // The peer has a newer one by now.
            throw RaftError(.unavailable, error.message)
        }
        try await download.thread.run { try snapshots.removeAll(but: name) }
    }
}
