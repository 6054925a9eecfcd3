internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import MarbleStore

/// A file that a disk has changed or lost.
struct FileDamage {
    enum Kind: CaseIterable {
        case logSegment, rootSnapshot, shardSnapshot, tableFile, journalFile, indexFile, identity

        var isOfTables: Bool { [.tableFile, .journalFile, .indexFile].contains(self) }

        var situation: ShardSituation {
            switch self {
            case .logSegment: .logDamaged
            case .rootSnapshot: .rootSnapshotDamaged
            case .shardSnapshot: .shardSnapshotDamaged
            case .tableFile: .tableFileDamaged
            case .journalFile: .journalFileDamaged
            case .indexFile: .indexFileDamaged
            case .identity: .identityDamaged
            }
        }
    }

    let kind: Kind
    let path: String
    private let original: [UInt8]
    /// Nil if the file is missing.
    private let damaged: [UInt8]?

    /// Flips a bit of a file that the process uses, truncates it or removes it. Nil if there is no such file.
    init?(to kind: Kind, of process: ShardProcess) throws {
        let (world, disk): (ShardWorld, VirtualFileSystem) = (process.world, process.machine.disk)
        let paths: [String] = try Self.paths(of: kind, in: process)
        guard !paths.isEmpty else { return nil }
        (self.kind, path) = (kind, world.random.pick(paths))
        original = try disk.readAll(path)
        // Damage to the log's last durable batch can't be told from an unfinished write.
        let end: Int =
            kind != .logSegment
            ? original.count
            : original.ranges(of: Array("MBAT".utf8)).dropLast().last.map { $0.lowerBound - 4 } ?? 0
        guard end > 0 else { return nil }
        // An index ends with three bytes of padding, which have neither a meaning nor a checksum.
        let last: Int = kind == .indexFile ? max(end - 4, 0) : end - 1
        let offset: UInt64 = min(world.random.next(below: UInt64(end)), UInt64(last))
        let manner: ShardSituation = world.random.pick([.bitFlipped, .fileTruncated, .fileRemoved])
        switch manner {
        case .bitFlipped:
            try disk.flip(path, at: Int(offset), mask: 1 << world.random.next(below: 8))
        case .fileTruncated:
            let file: any File = try disk.open(path, .readWrite)
            try file.truncate(byteCount: offset)
            try file.sync()
        default:
            try disk.remove(path)
            try disk.syncDirectory(FilePaths.parent(of: path))
        }
        damaged = try? disk.readAll(path)
        world.note("node \(process.id), \(manner.rawValue): \(path) at \(offset)")
        world.meet(manner)
        world.meet(kind.situation)
    }

    private static func paths(of kind: Kind, in process: ShardProcess) throws -> [String] {
        func files(in directory: String, endingIn suffix: String) -> [String] {
            ((try? process.machine.disk.list(directory)) ?? []).filter { $0.hasSuffix(suffix) }.map
            { FilePaths.join(directory, $0) }
        }
        func snapshot(of replica: GroupReplica) throws -> String? {
            let directory: String =
                replica.shard.map {
                    FilePaths.join(OpenedShard.directory(in: ShardProcess.directory), "\($0)")
                } ?? NodeProcess.snapshotDirectory
            return try replica.snapshots.current().map {
                FilePaths.join(directory, SnapshotStore.fileName($0))
            }
        }
        switch kind {
        case .logSegment: return files(in: NodeProcess.logDirectory, endingIn: ".segment")
        // A witness's repair opens the log with a server's segments, of 16 MiB.
        case .rootSnapshot:
            return try process.tables == nil ? [] : [process.root].compactMap(snapshot)
        case .shardSnapshot: return try process.shards.compactMap(snapshot)
        case .indexFile: return files(in: SimulatedTables.directory, endingIn: ".index")
        case .identity: return files(in: ShardProcess.directory, endingIn: "identity.json")
        case .tableFile, .journalFile:
            return files(in: SimulatedTables.directory, endingIn: ".arrow").filter { path in
                let tableID: UInt64 =
                    UInt64(FilePaths.name(of: path).dropFirst().prefix(while: \.isNumber)) ?? 0
                return (tableID >> 62 == 1) == (kind == .journalFile)
            }
        }
    }

    /// Judged by the disk, and not by what the node has noticed.
    func isRepaired(in process: ShardProcess) -> Bool {
        let (disk, database): (VirtualFileSystem, Database?) = (
            process.machine.disk, process.tables?.database
        )
        guard !process.isRestarting, process.root.logReports.failure == nil,
            let records = process.links?.records,
            !records.isRegainingVote, !records.identity.mustCheckLog,
            process.root.driver.votesInAllGroups,
            database?.failure == nil, database?.damagedFiles.isEmpty != false
        else { return false }
        switch kind {
        case .logSegment:
            return
                (try? (process.log.store as? DurableRaftLog)?.segments.allSatisfy {
                    try $0.damage() == nil
                }) == true
        case .rootSnapshot, .shardSnapshot:
            return
                (try? process.replicas.allSatisfy { replica in
                    let index: RaftIndex? =
                        try replica.driver.neededSnapshotIndex ?? replica.snapshots.current()?.index
                    return try index.flatMap { try replica.snapshots.scrub(covering: $0).damage }
                        == nil
                }) == true
        case .tableFile, .journalFile:
            let name: String = FilePaths.name(of: path)
            guard let mapping = try? disk.open(path, .readOnly).map() else {
                let snapshots: SnapshotStore = process.root.snapshots
                let stored: StateOutline? = try? snapshots.current().flatMap {
                    try database?.outline(of: snapshots.source($0))
                }
                return stored?.usesAny(of: [name]) != true
                    && database?.storage.scrub?.names.contains(name) != true
            }
            return
                (try? TableDirectory.verify(mapping, name: name, byteCount: UInt64(original.count)))
                != nil
        // An index is derived from its table file, so the node loses nothing with it.
        case .indexFile:
            // That of a file which has left its table isn't open. It stays with that file, which an idle node may keep.
            let owner: String = FilePaths.name(of: path).prefix { $0 != "." } + ".arrow"
            return damaged == nil || (try? disk.readAll(path)) != damaged
                || process.world.isHealed && database?.outline.usesAny(of: [owner]) == false
        case .identity: return !hasLostIdentity(on: disk)
        }
    }

    func hasLostIdentity(on disk: VirtualFileSystem) -> Bool {
        kind == .identity
            && (try? NodeIdentity.read(fileSystem: disk, directory: ShardProcess.directory)) == nil
    }

    /// Only a running node can write its identity again. If it ends before that, the damage is taken back.
    func restoreIdentity(on disk: VirtualFileSystem) throws {
        if hasLostIdentity(on: disk) { try disk.writeFileAtomically(path, original) }
    }
}
