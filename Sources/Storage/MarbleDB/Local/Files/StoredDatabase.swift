package import MarbleEnvironment
package import MarbleRaft
package import MarbleReplication
package import MarbleStore
import NIOCore

/// What a node's data directory has of the database, as of its newest snapshot: for those who look at it without the
/// node.
package struct StoredDatabase: Sendable {
    package struct Table: Sendable {
        package var name: String
        package var rowCount: Int
        package var files: [StoredFileDescription]
    }

    /// The file that marks a data directory whose restore is incomplete. A node refuses to start with it.
    package static let restoreMarkName = "RESTORING"

    /// The last entry of the log whose effect is in it.
    package let index: UInt64
    package let tables: [Table]

    /// Reads the newest snapshot. Throws `notFound` where there is none.
    package init(dataDirectory: String) throws {
        let fileSystem = PosixFileSystem()
        guard let (name, source) = try Self.newestSnapshot(dataDirectory, fileSystem) else {
            throw DatabaseError(
                .notFound,
                """
                \(dataDirectory) has no snapshot yet, so its tables are recorded only in \
                the log; a running node lists their files in the system flight sstables
                """
            )
        }
        try self.init(
            source, index: name.index, tables: FilePaths.join(dataDirectory, "tables"), fileSystem,
            nodeID: Self.nodeID(of: dataDirectory, fileSystem))
    }

    /// Reads a snapshot.
    ///
    /// - Parameter directory: where the files lie that it names.
    package init(
        _ source: SnapshotFileSource, index: RaftIndex, tables directory: String,
        _ fileSystem: any FileSystem, nodeID: RaftNodeID = 0
    ) throws {
        let database = Database(
            configuration: DatabaseConfiguration(), fileSystem: fileSystem, directory: directory,
            hasThreads: false)
        database.setNodeID(nodeID)
        try database.restore(from: WithoutStagedBatch(source: source), index: index)
        let files = Dictionary(grouping: database.storage.tableFiles, by: \.table)
        self.index = index
        self.tables = database.catalog.tablesIncludingStaged.map { table in
            Table(
                name: table.name, rowCount: table.rowCount,
                files: (files[table.name] ?? []).map(\.file))
        }
    }

    /// Reads only a snapshot's header. Throws `unimplemented` if this release can't read its format.
    package static func checkVersion(of source: SnapshotFileSource) throws {
        try SnapshotReader.checkVersion(of: source)
    }

    /// The tables of a snapshot, each with the files that it names.
    package static func files(
        in source: SnapshotFileSource
    ) throws -> [(name: String, files: [RaftStateFile])] {
        try SnapshotReader.tables(in: source)
    }

    /// A snapshot has the shards of the node that wrote it, which may be another.
    private static func nodeID(of dataDirectory: String, _ fileSystem: any FileSystem) -> RaftNodeID
    {
        (try? NodeIdentity.read(fileSystem: fileSystem, directory: dataDirectory))?.nodeID ?? 0
    }

    private static func newestSnapshot(
        _ dataDirectory: String, _ fileSystem: any FileSystem
    ) throws -> (name: SnapshotStore.Name, source: SnapshotFileSource)? {
        let snapshots = FilePaths.join(dataDirectory, "snapshots")
        guard try fileSystem.exists(snapshots) else {
            throw DatabaseError(
                .notFound, "\(dataDirectory) has no snapshots; specify a node's data directory")
        }
        return try SnapshotStore.latest(in: snapshots, fileSystem)
    }

    /// What was found out of a data directory's files.
    package struct Verification: Sendable {
        /// The last entry of the log whose effect is in the newest snapshot; nil without one.
        package var index: UInt64?
        package var fileCount = 0
        /// What is wrong with each file of the snapshot that is missing, or isn't as it was written.
        package var flaws: [String] = []
        /// The same of other files, which a start writes anew where it needs them.
        package var otherFlaws: [String] = []
    }

    /// Reads the newest snapshot and all files of tables, and compares all checksums. A mark beside a damaged file
    /// has the node fetch it from another one when it starts.
    package static func verify(dataDirectory: String) throws -> Verification {
        let fileSystem = PosixFileSystem()
        let directory = TableDirectory(
            fileSystem: fileSystem, path: FilePaths.join(dataDirectory, "tables"))
        var verification: Verification
        repeat {
            let newest = try newestSnapshot(dataDirectory, fileSystem)
            verification = Verification(index: newest?.name.index)
            let named =
                try newest.map {
                    try SnapshotReader.files(
                        in: $0.source, for: nodeID(of: dataDirectory, fileSystem))
                } ?? []
            let others = Set((try? fileSystem.list(directory.path)) ?? [])
                .subtracting(named.map(\.name)).filter { $0.hasSuffix(".arrow") }.sorted()
            verification.fileCount = named.count + others.count
            for file in named {
                do throws(StoreError) {
                    try directory.verify(file.name, byteCount: file.byteCount)
                } catch {
                    verification.flaws.append(error.message)
                }
            }
            for name in others {
                do throws(StoreError) { try directory.verify(name) } catch {
                    // One that is gone by now was needed no longer.
                    if error.code == .damaged { verification.otherFlaws.append(error.message) }
                }
            }
            // A node that runs removes files once a newer snapshot doesn't name them.
        } while try !verification.flaws.isEmpty
            && newestSnapshot(dataDirectory, fileSystem)?.name.index != verification.index
        let shards = try OpenedShard.verifySnapshots(
            fileSystem: fileSystem, dataDirectory: dataDirectory)
        verification.fileCount += shards.count
        verification.flaws += shards.flaws
        return verification
    }
}

/// A snapshot without its staged batch, which no table shows yet. Staging it would look up its keys in the table files, but
/// `marble verify` provides only their indexes.
private struct WithoutStagedBatch: RaftSnapshotSource {
    let source: any RaftSnapshotSource

    func next() throws -> ByteBuffer? {
        var chunk = try source.next()
        guard Self.kind(of: chunk) == .stagedBatch else { return chunk }
        repeat { chunk = try source.next() } while Self.kind(of: chunk) == .rows
        return chunk
    }

    private static func kind(of chunk: ByteBuffer?) -> SnapshotFormat.Record? {
        chunk?.readableBytesView.first.flatMap(SnapshotFormat.Record.init(rawValue:))
    }
}
