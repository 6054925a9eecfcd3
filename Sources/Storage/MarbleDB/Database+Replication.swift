package import MarbleRaft
package import MarbleReplication
import MarbleStore
package import NIOCore

extension Database: RaftFileStateMachine {
    package var snapshotByteCount: Int? {
        storage.namesFiles ? max(storage.memtableByteCount, 0) : nil
    }

    package var unstoredByteCount: Int { storage.unstoredByteCount }

    package var isWritingFiles: Bool { storage.isWritingFiles }

    package var replayByteCountMax: UInt64 { UInt64(storage.replayLimit) }

    package var isSnapshotDelayed: Bool {
        !storage.namesFiles || files?.jobs.delaysSnapshots == true
    }

    package func maintain() -> Bool {
        progress.betweenEntries {
            StandInTables(state).maintain()
            storage.releaseDeadRows(at: lastApplied)
            catalog.releaseOutdatedCaptures()
        }
        if !damagedFiles.isEmpty {
            progress.betweenEntries {
                storage.cancelAbandonedMerges()
                storage.failUnwritableJournals()
            }
        }
        storage.damageReporter.announce()
        return storage.maintain(at: lastApplied, pins: pins, progress: progress) && !isIncomplete
    }

    package static func spaceEffect(of command: ByteBuffer) -> RaftSpaceEffect {
        CommandTraits.spaceEffect(of: command)
    }

    package func missingFiles(for snapshot: any RaftSnapshotSource) throws -> [RaftStateFile] {
        guard let files else { return [] }
        let named = try SnapshotReader.files(in: snapshot, for: storage.distribution.current.nodeID)
        files.expect(named)
        return try named.filter { file in
            try !files.directory.has(file.name, byteCount: file.byteCount)
        }
    }

    package func receivedByteCount(of file: RaftStateFile) throws -> UInt64 {
        try reportingFullDisk { try files?.directory.receivedByteCount(of: file.name) ?? 0 }
    }

    package func receive(_ bytes: ByteBuffer, of file: RaftStateFile, at offset: UInt64) throws {
        try reportingFullDisk { try files?.receive(bytes, of: file, at: offset) }
    }

    /// Raft doesn't know the store's errors.
    private func reportingFullDisk<Value>(_ body: () throws -> Value) throws -> Value {
        do { return try body() } catch let error as StoreError where error.code == .noSpace {
            throw RaftError(.noSpace, error.message, cause: error.cause)
        }
    }

    package func finishReceiving(_ file: RaftStateFile) throws {
        try files?.finishReceiving(file)
    }

    package func readFile(_ name: String, at offset: UInt64, byteCountMax: Int) throws -> ByteBuffer
    {
        guard let files else {
            throw DatabaseError(.notFound, "this node stores no table files")
        }
        let bytes = try files.directory.read(name, at: offset, byteCountMax: byteCountMax)
        return ByteBuffer(bytes: bytes)
    }

    package func whenDamaged(_ fetch: @escaping @Sendable (RaftStateFile) async -> Void) {
        files?.directory.damaged.setRepair { await fetch(RaftStateFile(name: $0, byteCount: 0)) }
    }

    package func snapshotsKept(_ indices: [RaftIndex]) { files?.keep(indices) }

    package func close() {
        files?.jobs.close()
        storage.indexes?.close()
    }

    package var failure: (any Error)? { applier.failure }
}

extension Database: RaftRepairableStateMachine {
    package var damagedFiles: Set<String> { files?.directory.damaged.names ?? [] }

    package var hasFailedOfDamage: Bool { storage.damage != nil }

    package var isIncomplete: Bool { !storage.failedTables.isEmpty }

    package var lastAssumedIndex: UInt64 { storage.failedTables.assumedEntries.lastIndex }

    package func giveUp(on names: Set<String>) { files?.directory.giveUp(on: names) }

    package var outline: StateOutline {
        var outline: StateOutline = progress.betweenEntries { state.current(at: lastApplied) }
            .outline
        // A failed table still needs its lost file. Only a restart brings it back, also if it has shards.
        outline.commonFiles += storage.failedTables.causes.sorted().map {
            RaftStateFile(name: $0, byteCount: 0)
        }
        return outline
    }

    package func outline(of snapshot: any RaftSnapshotSource) throws -> StateOutline {
        try SnapshotReader.outline(of: snapshot)
    }

    package func setPeers(exist: @escaping @Sendable () -> Bool) {
        files?.directory.damaged.setPeers(exist: exist)
    }

    package func verifyFiles() { files?.directory.verifyAll() }

    package func reserve(_ named: [RaftStateFile]) throws -> [RaftStateFile] {
        guard let files else { return [] }
        files.reserve(named)
        return try named.filter { try !files.directory.has($0.name, byteCount: $0.byteCount) }
    }

    package func abandon(_ shards: ShardSet, of shardCount: Int) {
        guard lastApplied > 0 else { return storage.distribution.update { $0.abandoned = shards } }
        localShards.drop(shards, of: ShardLayout(shardCount: shardCount))
    }
}

extension Database: RaftShardedStateMachine {
    package func setNodeID(_ nodeID: RaftNodeID) {
        storage.distribution.update { $0.nodeID = nodeID }
    }

    package static func needsStrictReader(_ command: ByteBuffer) -> Bool {
        CommandTraits.needsStrictReader(command)
    }

    package static func needsPlacement(_ command: ByteBuffer) -> Bool {
        CommandTraits.entryKind(of: command) == .placement
    }

    package var skippedShards: ShardSet? {
        let state = storage.distribution.current
        return state.layout == nil ? nil : state.skipped
    }
}

extension Database: RaftEvolvingStateMachine, RaftPromptStateMachine {
    package static var features: RaftFeatures { .database }

    package static func flaw(of command: ByteBuffer) -> String? {
        CommandValidator.flaw(of: command)
    }

    package static func isIncompatible(_ command: ByteBuffer) -> Bool {
        CommandTraits.entryKind(of: command) != .original
    }

    package static func isExtended(_ command: ByteBuffer) -> Bool {
        CommandTraits.entryKind(of: command) == .extended
    }

    package func isPrompt(_ entries: [RaftEntry]) -> Bool { rows.isPrompt(entries) }
}
