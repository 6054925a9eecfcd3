internal import Logging
internal import MarbleFlight

/// Gets files of the state machine that are missing on this node's disk, or damaged. The other nodes have the
/// same ones.
struct MissingStateFiles: Sendable {
    let download: PeerDownload
    /// Where the other members with a state are reached.
    let peers: [String]
    let stateMachine: any RaftFileStateMachine
    let logger: Logger

    /// What a node's newest snapshot names and its disk lacks.
    func list(for snapshots: SnapshotStore) async throws -> [RaftStateFile] {
        let stateMachine = stateMachine
        return try await download.thread.run {
            guard let newest = try snapshots.newest() else { return [] }
            return try stateMachine.missingFiles(for: try snapshots.source(newest))
        }
    }

    /// Fetches files before the node starts with them. What nobody gives stays as it is: restoring the snapshot then
    /// says what is missing, or goes on with a damaged file.
    func fetch(_ files: [RaftStateFile]) async {
        logger.notice(
            "files are missing or damaged; requesting them from the other nodes before starting",
            metadata: ["count": "\(files.count)", "first": "\(files.first?.name ?? "")"])
        let deadline = ContinuousClock.now + PeerDownload.patience
        let peers = await download.nearestFirst(peers)
        // Only cancellation ends this early, and the caller finds the files missing.
        try? await ParallelFiles.run(files, window: download.window) { file, _ in
            await fetch(file, from: peers, until: deadline)
        }
    }

    /// Fetches a file from the nearest node that has it.
    func fetch(_ file: RaftStateFile) async {
        let peers = await download.nearestFirst(peers.shuffled())
        await fetch(file, from: peers, until: ContinuousClock.now + PeerDownload.patience)
    }

    private func fetch(
        _ file: RaftStateFile, from peers: [String], until deadline: ContinuousClock.Instant
    ) async {
        do {
            let peer = try await PeerDownload.firstThatGives(of: peers, until: deadline) { peer in
                try await download.fetch(file, of: stateMachine, from: peer)
            }
            logger.notice(
                "fetched a missing or damaged file from another node",
                metadata: ["file": "\(file.name)", "peer": "\(peer)"])
        } catch {
            logger.error(
                "a file is missing or damaged, and no other node can provide it",
                metadata: ["file": "\(file.name)", "reason": "\(error.message)"])
        }
    }
}
