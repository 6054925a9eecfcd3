internal import Logging
internal import MarbleEnvironment
internal import MarbleRaft

/// Finds a newer state on the peers that doesn't need some lost files, and fetches that state's files.
struct ReplacementSearch: Sendable {
    /// A replacement whose files are all on this node, and verified if they were fetched.
    enum Found: Sendable {
        case shards(ShardSet)
        case snapshot(SnapshotStore.Name, in: SnapshotStore)
    }

    private struct Offer: Sendable {
        var name: SnapshotStore.Name
        var store: SnapshotStore
        var outline: StateOutline
    }

    let files: MissingStateFiles
    let stateMachine: any RaftRepairableStateMachine
    let fileSystem: any FileSystem
    /// Has a folder for each peer's snapshot, because snapshots of the same name differ between nodes.
    let directory: String

    private var download: any RepairPort { files.download }

    /// Returns nil if the peers have no replacement now. `removeOffers` must follow.
    ///
    /// - Parameter indexMin: the first entry at which a snapshot may end.
    func run(for own: StateOutline, lost: Set<String>, indexMin: RaftIndex) async throws -> Found? {
        var offers: [Offer] = []
        for (position, peer) in files.peers.enumerated() {
            do {
                guard let offer = try await offer(of: peer, position, indexMin) else { continue }
                offers.append(offer)
            } catch {
                try Task.checkCancellation()
                files.logger.info(
                    "a peer has provided no snapshot",
                    metadata: ["peer": "\(peer)", "reason": "\(error)"])
                continue
            }
            switch StateReplacement(of: own, lost: lost, offers: offers.map(\.outline)) {
            case .shards(let holders):
                let named: [RaftStateFile] = holders.flatMap { offers[$1].outline.shardFiles[$0] }
                if try await fetch(named) { return .shards(ShardSet(shards: holders.keys)) }
            case .snapshot(let chosen):
                let offer: Offer = offers[chosen]
                if try await fetch(offer.outline.commonFiles) {
                    return .snapshot(offer.name, in: offer.store)
                }
            case nil: continue
            }
            offers.removeLast()
        }
        return nil
    }

    private func offer(of peer: String, _ position: Int, _ indexMin: RaftIndex) async throws
        -> Offer?
    {
        let (name, isFresh) = try await download.freshSnapshot(of: peer)
        guard name.index >= indexMin else { return nil }
        let store: SnapshotStore = try await download.onDisk {
            try SnapshotStore(
                fileSystem: fileSystem, directory: FilePaths.join(directory, "\(position)"))
        }
        try await download.fetchSnapshot(name, into: store, of: nil, from: peer)
        var outline: StateOutline = try await download.onDisk {
            try stateMachine.outline(of: store.source(name))
        }
        // The peer may have given up its shards since, or be about to for damage of its own.
        if !isFresh { outline.held = [] }
        return Offer(name: name, store: store, outline: outline)
    }

    private func fetch(_ named: [RaftStateFile]) async throws -> Bool {
        try await files.fetch(download.onDisk { try stateMachine.reserve(named) }).isEmpty
    }

    /// What stays is removed before the next search.
    func removeOffers() async {
        try? await download.onDisk {
            for folder in try fileSystem.list(directory).map({ FilePaths.join(directory, $0) }) {
                for name in try fileSystem.list(folder) {
                    try fileSystem.remove(FilePaths.join(folder, name))
                }
                try fileSystem.remove(folder)
            }
            try fileSystem.remove(directory)
        }
    }
}
