import MarbleEnvironment
package import MarbleRaft
public import MarbleReplication
import MarbleStore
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

    /// Says what all members can do. Without this, everything is used that this version knows.
    package func setMemberFeatures(_ features: @escaping @Sendable () -> RaftFeatures) {
        memberFeatures.withLock { $0.read = features }
    }

    /// Whether all members have a feature.
    package func membersHave(_ feature: RaftFeatures) -> Bool {
        memberFeatures.withLock { $0 }.read().contains(feature)
    }

    /// A closure has to lie in a lock as part of a struct: one that is the lock's whole value gets slower each time that it
    /// is read, as the compiler then wraps it anew and puts it back like that.
    struct FeatureSource: Sendable {
        var read: @Sendable () -> RaftFeatures
    }

    /// Runs the jobs that write files, in a database without threads of its own. True if there were any.
    ///
    /// - Parameter merges: false for those that write sealed memory alone.
    @discardableResult
    package func runFileJobs(merges: Bool = true) -> Bool {
        files?.jobs.runAll(merges: merges) ?? false
    }

    package var snapshotByteCount: Int? {
        files != nil && membersHave(.stateFiles) ? unsealedByteCount.withLock { $0 } : nil
    }

    package var unstoredByteCount: Int {
        unsealedByteCount.withLock { $0 } + (files?.jobs.sealedByteCount ?? 0)
            + maintenance.withLock { $0.livenessByteCount }
    }

    package var isWritingFiles: Bool {
        guard let jobs = files?.jobs else { return false }
        return jobs.sealedByteCount + jobs.mergedByteCount > 0 && jobs.currentFailure == nil
    }

    package static func spaceEffect(of command: ByteBuffer) -> RaftSpaceEffect {
        let code = command.getInteger(
            at: command.readerIndex + CommandFormat.operationOffset, as: UInt8.self)
        switch code.flatMap(CommandOperation.init(rawValue:)) {
        case .delete, .dropTable, .truncateTable, .compactTable, .compactUnkeyedTable: return .frees
        case .pin, .unpin: return .neutral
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
        let named = try SnapshotReader.files(in: snapshot)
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

    package func close() { files?.jobs.close() }

    package var failure: (any Error)? {
        storageFailure.withLock { $0 } ?? files?.directory.lookups.failure
    }

    // MARK: Jobs

    /// How many bytes may be in memory of all tables together before some are sealed. The same on all nodes.
    static let unsealedByteCountMax = 256 << 20

    /// Notes what a change has done to a table's memory, of which there were so many bytes before.
    func changed(_ table: Table, unsealedByteCount before: Int) {
        guard files != nil else { return }
        handOverJobs(of: table)
        let sum = unsealedByteCount.withLock { sum in
            sum += table.store.changes.memoryByteCount - before
            return sum
        }
        guard sum > Self.unsealedByteCountMax else { return }
        // Many tables that are each small enough.
        let tables = catalog.withLock { $0.sortedByID }
        guard
            let largest = tables.max(by: {
                $0.store.changes.memoryByteCount < $1.store.changes.memoryByteCount
            })
        else { return }
        let largestByteCount = largest.store.changes.memoryByteCount
        largest.store.seal()
        unsealedByteCount.withLock {
            $0 += largest.store.changes.memoryByteCount - largestByteCount
        }
        handOverJobs(of: largest)
    }

    /// Hands over the jobs that changes have made, and notes whether the table can still be used.
    func handOverJobs(of table: Table) {
        guard let files else { return }
        let jobs = table.store.takeJobs()
        if !jobs.isEmpty {
            files.jobs.run(jobs, of: table.name, id: table.id)
            tablesWithJobs.withLock { $0[table.writeID] = table }
        }
        if let failure = table.store.failure { storageFailure.withLock { $0 = failure } }
    }

    /// Reads rows from the files that are there by now.
    func placeFiles() {
        let tables = tablesWithJobs.withLock { $0 }
        if tables.isEmpty { return }
        for (id, table) in tables {
            table.store.placeFiles()
            if !table.store.hasOpenJobs { tablesWithJobs.withLock { $0[id] = nil } }
            if let failure = table.store.failure { storageFailure.withLock { $0 = failure } }
        }
    }
}
