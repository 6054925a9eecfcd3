package import Logging
package import MarbleEnvironment
internal import MarbleRaft
internal import NIOConcurrencyHelpers

/// Repairs the state machine's files: with a peer's copy of the same file, or else with a peer's newer state.
///
/// The log and the votes stay as they are, so the node forgets no promise.
package struct StateFileRepair: Sendable {
    let download: any RepairPort
    let fileSystem: any FileSystem
    let dataDirectory: String
    let logger: Logger
    private let givesUp: Bool
    private let isSearching = NIOLockedValueBox(false)

    /// - Parameter givesUp: whether the state machine is to continue without the files that can't be repaired.
    package init(
        download: any RepairPort, fileSystem: any FileSystem, dataDirectory: String, logger: Logger,
        givesUp: Bool = false
    ) {
        self.givesUp = givesUp
        self.download = download
        self.fileSystem = fileSystem
        self.dataDirectory = dataDirectory
        self.logger = logger
    }

    /// Between the attempts at startup. Other nodes may be starting too.
    private static let pauses: [Duration] = [0.5, 0.5, 1, 1, 2, 2, 3, 4, 4, 4, 4, 4].map {
        .seconds($0)
    }

    /// After so many consecutive attempts that all peers have answered, further ones would only delay the start.
    private static let answeredCountMax: Int = 6

    /// An empty file that makes the next start verify all files, so that one restart repairs all damage.
    package static func markPath(in dataDirectory: String) -> String {
        FilePaths.join(dataDirectory, "verify-tables")
    }

    // MARK: At startup

    /// Makes the newest snapshot restorable. What can't be repaired stays as it is, and is reported to the state
    /// machine.
    package func prepare(
        _ snapshots: SnapshotStore, of stateMachine: any RaftFileStateMachine, peers: [String]
    ) async throws {
        let lost: Set<String> = try await repairNewest(in: snapshots, of: stateMachine, at: peers)
        try await giveUp(on: lost, of: stateMachine)
    }

    /// Returns the files that the newest snapshot still lacks.
    private func repairNewest(
        in snapshots: SnapshotStore, of stateMachine: any RaftFileStateMachine, at peers: [String]
    ) async throws -> Set<String> {
        try await download.onDisk {
            let mark: String = Self.markPath(in: dataDirectory)
            guard try fileSystem.exists(mark) else { return }
            logger.notice("verifying all table files, because one was damaged")
            (stateMachine as? any RaftRepairableStateMachine)?.verifyFiles()
            try fileSystem.remove(mark)
        }
        guard let newest = try await download.onDisk({ try snapshots.newest() }) else { return [] }
        var missing: [RaftStateFile] = try await download.onDisk {
            try stateMachine.missingFiles(for: snapshots.source(newest))
        }
        guard let first = missing.first else { return [] }
        logger.notice(
            "files are missing or damaged; requesting them from the other nodes before starting",
            metadata: ["count": "\(missing.count)", "first": "\(first.name)"])
        try await download.listen()
        let files: MissingStateFiles = await files(of: stateMachine, at: peers)
        var answeredCount: Int = 0
        for pause in [.zero] + Self.pauses {
            try await download.sleep(for: pause)
            let lost: Set<String> = try await files.fetch(missing)
            missing.removeAll { !lost.contains($0.name) }
            if lost.isEmpty || peers.isEmpty { break }
            answeredCount = files.haveAllAnswered ? answeredCount + 1 : 0
            if try await replace(newest, in: snapshots, lacking: lost, files) { return [] }
            if givesUp, answeredCount == Self.answeredCountMax { break }
        }
        return Set(missing.map(\.name))
    }

    private func replace(
        _ newest: SnapshotStore.Name, in snapshots: SnapshotStore, lacking lost: Set<String>,
        _ files: MissingStateFiles
    ) async throws -> Bool {
        try await searching(files) { search in
            let own: StateOutline = try await download.onDisk {
                try search.stateMachine.outline(of: snapshots.source(newest))
            }
            switch try await search.run(for: own, lost: lost, indexMin: newest.index) {
            case .shards(let shards): try await abandon(shards, of: own, in: search.stateMachine)
            case .snapshot(let name, let store):
                try await download.onDisk { try snapshots.replaceAll(with: name, from: store) }
                logger.notice(
                    "replaced damaged files with a newer snapshot from another node",
                    metadata: ["index": "\(name.index)"])
            case nil: return false
            }
            return true
        }
    }

    // MARK: While running

    /// Makes one attempt. Returns whether the node must restart, to install a peer's snapshot whose files are here by now.
    package func repair(
        _ file: RaftStateFile, of stateMachine: any RaftFileStateMachine, peers: [String]
    )
        async throws -> Bool
    {
        let files: MissingStateFiles = await files(of: stateMachine, at: peers)
        guard try await !files.fetch([file]).isEmpty, !peers.isEmpty else { return false }
        let haveAllAnswered: Bool = files.haveAllAnswered
        return try await searching(files) { search in
            let stateMachine: any RaftRepairableStateMachine = search.stateMachine
            // A file that only a snapshot, a pin or a stale copy uses is removed with that.
            let own: StateOutline = try await download.onDisk { stateMachine.outline }
            guard own.usesAny(of: [file.name]) else { return false }
            let found: ReplacementSearch.Found? = try await search.run(
                for: own, lost: stateMachine.damagedFiles, indexMin: own.index)
            if found == nil, haveAllAnswered { try await giveUp(on: [file.name], of: stateMachine) }
            guard let found,
                try await download.onDisk({
                    stateMachine.outline.usesAny(of: stateMachine.damagedFiles)
                })
            else { return false }
            guard case .shards(let shards) = found else { return true }
            try await abandon(shards, of: own, in: stateMachine)
            return false
        }
    }

    // MARK: Steps

    private func giveUp(on names: Set<String>, of stateMachine: any RaftFileStateMachine)
        async throws
    {
        guard givesUp, let repairable = stateMachine as? any RaftRepairableStateMachine else {
            return
        }
        try await download.onDisk { repairable.giveUp(on: names) }
    }

    private func files(of stateMachine: any RaftFileStateMachine, at peers: [String]) async
        -> MissingStateFiles
    {
        MissingStateFiles(
            download: download, peers: await download.nearestFirst(download.shuffled(peers)),
            stateMachine: stateMachine, logger: logger)
    }

    /// Returns false without calling `body` while another search runs.
    private func searching(
        _ files: MissingStateFiles, _ body: (ReplacementSearch) async throws -> Bool
    ) async throws -> Bool {
        guard let stateMachine = files.stateMachine as? any RaftRepairableStateMachine,
            !isSearching.withLockedValue({ exchange(&$0, with: true) })
        else { return false }
        defer { isSearching.withLockedValue { $0 = false } }
        let search = ReplacementSearch(
            files: files, stateMachine: stateMachine, fileSystem: fileSystem,
            directory: FilePaths.join(dataDirectory, "peer-snapshots"))
        await search.removeOffers()
        let result: Result<Bool, any Error>
        do { result = .success(try await body(search)) } catch { result = .failure(error) }
        await search.removeOffers()
        return try result.get()
    }

    private func abandon(
        _ shards: ShardSet, of own: StateOutline, in stateMachine: any RaftRepairableStateMachine
    ) async throws {
        try await download.onDisk { stateMachine.abandon(shards, of: own.shardCount) }
        logger.notice(
            "dropped damaged copies of shards; fetching them from other nodes",
            metadata: ["shards": "\(shards.shards)"])
    }
}
