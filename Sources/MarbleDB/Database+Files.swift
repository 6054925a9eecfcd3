import MarbleEnvironment
package import MarbleRaft
public import MarbleReplication
package import MarbleStore
package import NIOCore
import Synchronization

extension Database: RaftFileStateMachine {
    /// Creates a database that stores tables in files once they exceed its memory budget.
    ///
    /// - Parameters:
    ///   - configuration: The limits.
    ///   - directory: A directory used only by this database; created on the first write to it.
    public convenience init(
        configuration: DatabaseConfiguration = DatabaseConfiguration(), directory: String
    ) {
        self.init(
            configuration: configuration, fileSystem: PosixFileSystem(), directory: directory)
    }

    /// Runs the jobs that write files, in a database without threads of its own. True if there were any.
    ///
    /// - Parameter merges: false for those that write sealed memory alone.
    @discardableResult
    package func runFileJobs(merges: Bool = true) -> Bool {
        files?.jobs.runAll(merges: merges) ?? false
    }

    package var snapshotByteCount: Int? {
        namesFiles ? storage.memtableByteCount : nil
    }

    /// Whether snapshots name table files, instead of holding all rows.
    var namesFiles: Bool { files != nil && (isDistributed || membersHave(.stateFiles)) }

    package var unstoredByteCount: Int { storage.unstoredByteCount }

    package var isWritingFiles: Bool { storage.isWritingFiles }

    package func maintain() -> Bool {
        applying.withLock { _ in
            storage.releaseDeadRows(at: lastApplied)
        }
        return storage.maintain(at: lastApplied, pins: pins)
    }

    /// The disk space that pins and readers keep occupied. From any thread.
    package func measure(_ retired: inout RetiredFiles, uptime: Duration) -> RetiredFiles.Usage {
        retired.measure(
            tables: catalog.current.sortedByID.map { $0.store.capture() }, pinned: pins.captures,
            named: files?.namedFiles ?? [], uptime: uptime)
    }

    /// Changes about how many bytes of rows may be in memory before they are in files; nil for a quarter of the
    /// machine's memory.
    package func setMemoryLimit(byteCount: Int?) {
        var limits = configuration
        limits.memoryByteCountMax = byteCount
        memoryBudget.store(limits.memoryByteCount, ordering: .relaxed)
        files?.jobs.setMemoryLimit(byteCount: limits.sealedByteCountMax)
    }

    /// The limit that ``setMemoryLimit(byteCount:)`` or the configuration has set, in bytes.
    package var memoryLimit: Int { memoryBudget.load(ordering: .relaxed) }

    package static func spaceEffect(of command: ByteBuffer) -> RaftSpaceEffect {
        var operation: CommandOperation? = CommandFormat.operation(of: command)
        if operation == .checked || operation == .timed {
            operation = CommandFormat.operation(of: Verdict.command(in: command))
        }
        switch operation {
        case .expireChanges, .delete, .dropTable, .truncateTable, .compactTable,
            .compactUnkeyedTable, .expireRows, .rewriteRuns, .dropObject:
            return .frees
        case .pin, .unpin, .adoptShards, .setOptions: return .neutral
        case .transaction:
            guard case .transaction(let transaction)? = try? CommandDecoder.decode(command),
                transaction.writes.allSatisfy({ $0.operation == .delete })
            else { return .consumes }
            return .frees
        default: return .consumes
        }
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
        try files?.directory.receivedByteCount(of: file.name) ?? 0
    }

    package func receive(
        _ bytes: ByteBuffer, of file: RaftStateFile, at offset: UInt64
    ) throws {
        try files?.receive(bytes, of: file, at: offset)
    }

    package func finishReceiving(_ file: RaftStateFile) throws {
        try files?.finishReceiving(file)
    }

    package func readFile(
        _ name: String, at offset: UInt64, byteCountMax: Int
    ) throws -> ByteBuffer {
        guard let files else {
            throw DatabaseError(.notFound, "this node stores no table files")
        }
        let bytes = try files.directory.read(name, at: offset, byteCountMax: byteCountMax)
        return ByteBuffer(bytes: bytes)
    }

    package func whenDamaged(_ fetch: @escaping @Sendable (RaftStateFile) async -> Void) {
        files?.directory.whenDamaged { name, byteCount in
            await fetch(RaftStateFile(name: name, byteCount: byteCount))
        }
    }

    package func snapshotsKept(_ indices: [RaftIndex]) { files?.keep(indices) }

    package func close() {
        files?.jobs.close()
        storage.indexes?.close()
    }

    package var failure: (any Error)? {
        if let unknown = unknownEntry.withLock({ $0 }) { return unknown }
        return storage.failure ?? files?.directory.lookups.failure
    }

}
