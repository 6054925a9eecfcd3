import Foundation
import MarbleBackup
import MarbleCluster
import MarbleDB
import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import MarbleStore
import NIOCore
import Testing

/// Backups of databases whose tables lie in files, on disks in memory.
@Suite struct BackupTests {
    typealias Row = DatabaseFixtures.Row

    private static func database(on disk: VirtualFileSystem = VirtualFileSystem()) -> Database {
        Database(
            configuration: DatabaseConfiguration(), fileSystem: disk, directory: "data/tables",
            sealedRowCount: 500, hasThreads: false)
    }

    /// A database with rows in files, in memory, and in runs that are still to be merged.
    static func filled(seed: UInt64) throws -> LoggedDatabase {
        var random = SeededGenerator(seed: seed)
        let log = LoggedDatabase(database())
        try log.create(primaryKey: ["id"])
        try log.create("appended")
        for sequence in 0..<Int.random(in: 20...60, using: &random) {
            let rows = (0..<Int.random(in: 1...200, using: &random)).map { _ in
                Row(id: Int64.random(in: 0..<3000, using: &random), price: Double(sequence))
            }
            try log.write(rows)
            try log.write(
                rows, table: "appended",
                appMetadata: #"{"session": "s", "sequence": \#(sequence)}"#)
            log.database.runFileJobs(merges: Bool.random(using: &random))
        }
        return log
    }

    static func pin(_ log: LoggedDatabase) throws -> RaftIndex {
        try log.commit(log.database.commands.pinCommand(for: .seconds(600))).index
    }

    static func backups(
        _ path: String, clusterID: String? = nil, on disk: VirtualFileSystem
    ) throws -> BackupDirectory {
        let store = DirectoryStore(path, fileSystem: disk)
        return try clusterID.map { try BackupDirectory(store, clusterID: $0) }
            ?? BackupDirectory(store)
    }

    /// What `marble backup` does, without a network.
    @discardableResult
    static func backUp(
        _ log: LoggedDatabase, at index: RaftIndex, on disk: VirtualFileSystem,
        toTheEnd: Bool = true
    ) throws -> (name: String, newByteCount: UInt64) {
        let directory = try Self.backups("backups", clusterID: "old", on: disk)
        let snapshot = try log.database.pinnedSnapshot(at: index)
        let writer = try BackupWriter(
            in: directory, index: snapshot.index, term: snapshot.term,
            time: Date(timeIntervalSince1970: 1_800_000_000), tables: snapshot.tables)
        let encoder = PinnedSnapshot.FileEncoder(snapshot)
        try snapshot.write {
            if case .chunk(let chunk) = $0, let part = encoder.add(chunk) {
                try writer.append(part)
            }
        }
        try writer.append(encoder.finish())
        for file in try writer.finishSnapshot() {
            let received = ReceivedTableFile(file)
            var offset: UInt64 = 0
            while true {
                let part = try log.database.readFile(file.name, at: offset, byteCountMax: 9999)
                if part.readableBytes == 0 { break }
                try received.append(part)
                offset += UInt64(part.readableBytes)
            }
            try writer.write(received)
        }
        if toTheEnd {
            _ = try writer.finish()
            try directory.removeUnused()
        }
        return (writer.name, writer.newByteCount)
    }

    /// The database that a node finds in a restored directory.
    static func restored(
        _ backup: String? = nil, on disk: VirtualFileSystem, to data: String = "data",
        upTo point: RestorePoint? = nil
    ) throws -> Database {
        let directory = try Self.backups("backups", on: disk)
        try directory.restore(
            try point?.backup ?? directory.backup(named: backup), to: data, on: disk, upTo: point
        ) {
        } progress: { _ in
        }
        let store = try SnapshotStore(fileSystem: disk, directory: "\(data)/snapshots")
        let name = try #require(try store.newest())
        let database = Database(
            configuration: DatabaseConfiguration(), fileSystem: disk, directory: "\(data)/tables",
            sealedRowCount: 500, hasThreads: false)
        try database.restore(from: store.source(name), index: name.index)
        return database
    }

    static func rows(_ database: Database, at index: RaftIndex? = nil) throws -> [[Row]] {
        try ["t", "appended"].map { table in
            var request = ScanRequest(table: table)
            request.pinnedIndex = index
            return try LoggedDatabase.rows(database, request)
        }
    }

    @Test(arguments: 0..<6 as Range<UInt64>)
    func `a restored backup has the rows and the sessions of its entry, whatever was written since`(
        seed: UInt64
    ) throws {
        let log = try Self.filled(seed: seed)
        let index = try Self.pin(log)
        let expected = try Self.rows(log.database, at: index)
        let session = log.database.lastWrite(ofSession: "s")
        for _ in 0..<5 {
            try log.write((0..<400).map { Row(id: Int64($0 * 7), price: -1) })
            try log.write(
                [Row(id: 1)], table: "appended", appMetadata: #"{"session": "s", "sequence": 99}"#)
        }
        log.database.runFileJobs()
        let disk = VirtualFileSystem()
        try Self.backUp(log, at: index, on: disk)
        let directory = try Self.backups("backups", on: disk)
        #expect(try directory.verify(directory.backups()) { _ in }.flaws.isEmpty)
        let restored = try Self.restored(on: disk)
        #expect(try Self.rows(restored) == expected)
        #expect(restored.lastWrite(ofSession: "s")?.sequence == session?.sequence)
        #expect(restored.lastApplied == index)
    }

    @Test func `a snapshot of a newer format is refused before anything is written`() throws {
        let log = try Self.filled(seed: 1)
        let disk = VirtualFileSystem()
        try Self.backUp(log, at: Self.pin(log), on: disk)
        let backup: StoredBackup = try Self.backups("backups", on: disk).backup(named: nil)
        let manifest: BackupManifest = try backup.content.get()
        let name = SnapshotStore.Name(index: manifest.index, term: manifest.term)
        let file = try disk.open("backups/\(backup.name)/\(manifest.snapshot.name)", .readWrite)
        defer { file.close() }
        var header: ByteBuffer = try #require(try SnapshotFileSource(file: file, name: name).next())
        // The version follows the chunk's prefix and the magic number.
        header.setInteger(UInt32(999_999), at: header.readerIndex + 16, endianness: .little)
        var encoder = SnapshotFileEncoder(name)
        var bytes: ByteBuffer = encoder.header
        for part in encoder.encode(header) { bytes.writeImmutableBuffer(part) }
        bytes.writeImmutableBuffer(encoder.end())
        try bytes.withUnsafeReadableBytes { try file.write($0, at: 0) }

        let refusal = #expect(throws: BackupError.self) { try Self.restored(on: disk) }
        #expect(refusal?.message.contains("format version 999999") == true)
        #expect(try !disk.exists("data"))
        let listing = #expect(throws: DatabaseError.self) {
            try StoredDatabase.files(in: SnapshotFileSource(file: file, name: name))
        }
        #expect(listing?.code == .unimplemented)
    }

    @Test func `a second backup brings only what is new, and what only a removed one had goes`()
        throws
    {
        let log = try Self.filled(seed: 1)
        let disk = VirtualFileSystem()
        let first = try Self.backUp(log, at: Self.pin(log), on: disk)
        let second = try Self.backUp(log, at: Self.pin(log), on: disk)
        #expect(second.newByteCount < first.newByteCount / 2)
        let expected = try Self.rows(log.database)
        try log.commit(log.database.commands.compactTableCommand(name: "t"))
        log.database.runFileJobs()
        try log.write([Row(id: 1)])
        let third = try Self.backUp(log, at: Self.pin(log), on: disk)

        let directory = try Self.backups("backups", on: disk)
        let before = try disk.list("backups/tables").count
        try directory.remove([directory.backup(named: first.name)])
        #expect(try disk.list("backups/tables").count == before)
        #expect(try Self.rows(Self.restored(second.name, on: disk)) == expected)
        try directory.remove([directory.backup(named: second.name)])
        #expect(try disk.list("backups/tables").count < before)
        #expect(try directory.backups().map(\.name) == [third.name])
        #expect(try directory.verify(directory.backups()) { _ in }.flaws.isEmpty)
    }

    @Test func `what a backup has copied that broke off stays when another one is removed`() throws
    {
        let log = try Self.filled(seed: 8)
        let disk = VirtualFileSystem()
        let first = try Self.backUp(log, at: Self.pin(log), on: disk)
        let old = Set(try disk.list("backups/tables"))
        try log.commit(log.database.commands.compactTableCommand(name: "t"))
        log.database.runFileJobs()
        try log.write([Row(id: 1)])
        let index = try Self.pin(log)
        try Self.backUp(log, at: index, on: disk, toTheEnd: false)
        let copied = Set(try disk.list("backups/tables")).subtracting(old)
        #expect(!copied.isEmpty)
        let directory = try Self.backups("backups", on: disk)
        try directory.remove([directory.backup(named: first.name)])
        #expect(try Set(disk.list("backups/tables")) == copied)
        try Self.backUp(log, at: index, on: disk)
        #expect(try directory.verify(directory.backups()) { _ in }.flaws.isEmpty)
    }

    @Test func `a crash at any time leaves only whole backups, and the next try goes on`() throws {
        let log = try Self.filled(seed: 2)
        let old = VirtualFileSystem()
        try Self.backUp(log, at: Self.pin(log), on: old)
        try log.commit(log.database.commands.compactTableCommand(name: "t"))
        log.database.runFileJobs()
        try log.write([Row(id: 1)])
        let index = try Self.pin(log)
        let expected = try Self.rows(log.database, at: index)
        let whole = old.copy()
        try Self.backUp(log, at: index, on: whole)
        var random = SplitMix64(seed: 3)
        for operation in old.operationCount..<whole.operationCount {
            let disk = old.copy()
            disk.setFault(.stop, atOperation: operation)
            _ = try? Self.backUp(log, at: index, on: disk)
            disk.crash(.tearsUnsynced, random: &random)
            let directory = try Self.backups("backups", on: disk)
            #expect(try !directory.backups().isEmpty)
            let flaws = try directory.verify(directory.backups()) { _ in }.flaws
            #expect(flaws.isEmpty, "stopped at operation \(operation)")
            // The part of a file that came last may be torn. That is found out, and it comes anew.
            if (try? Self.backUp(log, at: index, on: disk)) == nil {
                try Self.backUp(log, at: index, on: disk)
            }
            #expect(try Self.rows(Self.restored(on: disk)) == expected)
        }
    }

    @Test func `a crash during a removal leaves no backup that seems lost`() throws {
        let log = try Self.filled(seed: 2)
        let both = VirtualFileSystem()
        try Self.backUp(log, at: Self.pin(log), on: both)
        let name = try Self.backUp(log, at: Self.pin(log), on: both).name
        func remove(on disk: VirtualFileSystem) throws {
            let directory = try Self.backups("backups", on: disk)
            try directory.remove([directory.backup(named: name)])
        }
        let done = both.copy()
        try remove(on: done)
        var random = SplitMix64(seed: 3)
        for operation in both.operationCount..<done.operationCount {
            let disk = both.copy()
            disk.setFault(.stop, atOperation: operation)
            try? remove(on: disk)
            disk.crash(.tearsUnsynced, random: &random)
            let backups = try Self.backups("backups", on: disk).backups()
            #expect(backups.allSatisfy { $0.manifest != nil }, "stopped at operation \(operation)")
        }
    }

    @Test func `damage is found wherever it is, and isn't restored`() throws {
        let log = try Self.filled(seed: 4)
        let whole = VirtualFileSystem()
        let name = try Self.backUp(log, at: Self.pin(log), on: whole).name
        var random = SeededGenerator(seed: 5)
        let files =
            try whole.list("backups/\(name)").map { "backups/\(name)/\($0)" }
            + whole.list("backups/tables").map { "backups/tables/\($0)" }
        for file in files {
            let byteCount = Int(try whole.open(file, .readOnly).byteCount())
            for _ in 0..<8 {
                let disk = whole.copy()
                let offset = Int.random(in: 0..<byteCount, using: &random)
                try disk.flip(file, at: offset, mask: 1 << UInt8.random(in: 0..<8, using: &random))
                let directory = try Self.backups("backups", on: disk)
                #expect(throws: (any Error).self) { try Self.restored(on: disk) }
                let flaws = try directory.verify(directory.backups()) { _ in }.flaws
                #expect(flaws.map { "backups/" + $0.file } == [file], "byte \(offset)")
                #expect(flaws.first?.backups == [name])
                // The cluster still has the file.
                guard file.hasPrefix("backups/tables") else { continue }
                let index = try Self.pin(log)
                try Self.backUp(log, at: index, on: disk)
                try log.commit(log.database.commands.unpinCommand(index: index))
                #expect(try directory.verify(directory.backups()) { _ in }.flaws.isEmpty)
            }
        }
    }

    @Test func `a restore that broke off goes on, and nothing else is overwritten`() throws {
        let log = try Self.filled(seed: 6)
        let whole = VirtualFileSystem()
        try Self.backUp(log, at: Self.pin(log), on: whole)
        let expected = try Self.rows(log.database)
        let done = whole.copy()
        _ = try Self.restored(on: done)
        var random = SplitMix64(seed: 7)
        for operation in stride(from: whole.operationCount, to: done.operationCount, by: 3) {
            let disk = whole.copy()
            disk.setFault(.stop, atOperation: operation)
            _ = try? Self.restored(on: disk)
            disk.crash(.tearsUnsynced, random: &random)
            let isComplete =
                try disk.exists("data/snapshots")
                && !disk.exists("data/\(StoredDatabase.restoreMarkName)")
            if isComplete { continue }
            #expect(try Self.rows(Self.restored(on: disk)) == expected)
        }
        let error = #expect(throws: BackupError.self) { try Self.restored(on: done) }
        #expect(error?.message.contains("is not empty") == true)
    }

    @Test func `a directory has the backups of one cluster, and nothing else`() throws {
        let disk = VirtualFileSystem()
        _ = try Self.backups("backups", clusterID: "one", on: disk)
        #expect(throws: BackupError.self) {
            try Self.backups("backups", clusterID: "other", on: disk)
        }
        try disk.createDirectory("data/tables")
        #expect(throws: BackupError.self) {
            try Self.backups("data", clusterID: "one", on: disk)
        }
        #expect(throws: BackupError.self) { try Self.backups("data", on: disk) }
    }
}
