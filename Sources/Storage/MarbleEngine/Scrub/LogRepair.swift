internal import Logging
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Removes a damaged segment from the log of a running node.
///
/// Memory still has the terms, the votes and the effect of the applied entries, so the node rarely needs a peer: it copies the
/// intact entries forward, and replaces the others with a snapshot. Abandoning the log is the last resort, because only a quorum of
/// other nodes can restore the node's vote.
struct LogRepair: Sendable {
    let node: NodeContext
    let host: any RaftFilesHost

    /// In election timeouts. The root releases a shard's entries after about four.
    private static let pauses: [Int] = [1, 1, 2, 2, 4, 8]
    /// For a peer to read its whole log.
    private static let verificationTimeout: Duration = .seconds(60)

    /// Returns whether the segment is gone.
    func repair(segment number: UInt64, _ damage: RaftError) async throws -> Bool {
        for pause in Self.pauses {
            if await evacuate(number) { return true }
            // The shards of a data node follow its root.
            let shardCount: Int = node.raft.isWitness ? node.raft.shards?.count ?? 0 : 0
            for shard in [nil] + (0..<shardCount).map(Int?.some) {
                try await host.withGroup(of: shard) { driver, _, now in
                    driver.discardAppliedEntries(now: now)
                }
            }
            try await node.runtime.sleep(for: node.electionTimeout * pause)
        }
        if await evacuate(number) { return true }
        guard try await isDispensable() else { return false }
        // The peers can take minutes, in which a snapshot may have replaced the damaged entries.
        if await evacuate(number) { return true }
        await host.abandonLog(damage)
        return false
    }

    private func evacuate(_ number: UInt64) async -> Bool {
        while !Task.isCancelled, let isGone = try? await host.evacuateLog(through: number) {
            guard isGone else { continue }
            node.logger.notice("removed a damaged log segment", metadata: ["segment": "\(number)"])
            return true
        }
        return false
    }

    /// A node refuses `verifyLog` from the time of its damage until it votes again, so two damaged nodes never count on each other.
    private func isDispensable() async throws -> Bool {
        let members: [RaftNodeID] = try await host.withGroup(of: nil) { root, _, _ in
            root.members.membership.members.sorted()
        }
        var intact: Set<RaftNodeID> = []
        for peer in members where peer != node.id {
            let answer: ByteBuffer? = try? await node.peers.call(
                .verifyLog, ByteBuffer(), at: peer, timeout: Self.verificationTimeout)
            if answer != nil { intact.insert(peer) }
        }
        return try await host.withGroup(of: nil) { [intact] root, _, _ in
            root.isDispensable(given: intact)
        }
    }

    /// Answers `PeerRequest.verifyLog`. It reads the log, because refilling the caller would meet any damage that isn't known yet.
    func answer() async throws -> ByteBuffer {
        let worker: any BlockingWorker = node.runtime.makeWorker(name: "marble-scrub")
        for segment in try await host.logSegments() {
            try Task.checkCancellation()
            if let damage = try await worker.run({ try segment.damage() }) { throw damage }
        }
        guard try await host.withGroup(of: nil, { root, _, _ in root.votesInAllGroups }) else {
            throw EngineError(.unavailable, "this node doesn't vote in all of its groups")
        }
        return ByteBuffer()
    }
}
