import Foundation
import MarbleArrow
import MarbleCluster
import MarbleDB
import MarbleEnvironment
import MarbleStore
import NIOCore
import Synchronization
import TestTier
import Testing

/// Databases whose tables lie in files, on disks in memory.
@Suite struct DatabaseFilesTests {
    typealias Row = DatabaseFixtures.Row

    private static func database(
        _ disk: VirtualFileSystem = VirtualFileSystem(), sealedRowCount: Int = 500,
        hasThreads: Bool = true
    ) -> Database {
        Database(
            configuration: DatabaseConfiguration(), fileSystem: disk, directory: "data/tables",
            sealedRowCount: sealedRowCount, hasThreads: hasThreads)
    }

    /// An offset within the `id` column, which takes most of an encoded file when the other columns are constant.
    private static func offsetInKeys(of file: any File) throws -> UInt64 {
        UInt64(try #require(TableDirectory.indexOffset(in: try file.map()))) * 2 / 3
    }

    private static func waitForFiles(of database: Database) {
        while database.storage.compactions.contains(where: { $0.state != .done }) {
            Thread.sleep(forTimeInterval: 0.001)
        }
    }

    private static func files(_ disk: VirtualFileSystem) throws -> [String] {
        try disk.exists("data/tables") ? try disk.list("data/tables") : []
    }

    @Test(.timeLimit(.minutes(1))) func `what members can do is asked as fast each time`() {
        let database = Self.database()
        database.setMemberFeatures { [.stateFiles] }
        for _ in 0..<300_000 where !database.membersHave(.stateFiles) {
            Issue.record("a feature is lost")
        }
    }

    /// Writes random rows, of which many are overwritten, and deletes some.
    private func change(
        _ log: LoggedDatabase, _ model: inout [Int64: Row], count: Int,
        _ random: inout SeededGenerator
    ) throws {
        for _ in 0..<count {
            let rows = (0..<Int.random(in: 1...200, using: &random)).map { _ in
                Row(
                    id: Int64.random(in: 0..<3000, using: &random),
                    price: Double.random(in: 0..<9, using: &random))
            }
            if Int.random(in: 0..<6, using: &random) == 0 {
                try log.commit(
                    log.payload(
                        DatabaseFixtures.batch(rows).select([1]),
                        appMetadata: #"{"operation": "delete"}"#))
                for row in rows { model[row.id] = nil }
            } else {
                try log.write(rows)
                for row in rows { model[row.id] = row }
            }
        }
    }

    private func sorted(_ model: [Int64: Row]) -> [Row] { model.values.sorted { $0.id < $1.id } }

    @Test(arguments: 0..<8 as Range<UInt64>)
    func `a database starts again with its files and a small snapshot`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let disk = VirtualFileSystem()
        let log = LoggedDatabase(Self.database(disk))
        try log.create(primaryKey: ["id"])
        var model: [Int64: Row] = [:]
        try change(log, &model, count: 60, &random)
        let snapshot = try SnapshotChunks(of: log.database)
        let index = log.database.lastApplied
        log.database.snapshotsKept([index])
        try change(log, &model, count: 20, &random)
        #expect(try log.rows() == sorted(model))

        let restarted = Self.database(disk)
        #expect(try restarted.missingFiles(for: SnapshotChunks(snapshot.chunks)).isEmpty)
        try restarted.restore(from: SnapshotChunks(snapshot.chunks), index: index)
        restarted.snapshotsKept([index])
        _ = restarted.apply(log.entries.filter { $0.index > index })
        #expect(restarted.stateHash() == log.database.stateHash())
        #expect(try LoggedDatabase.rows(restarted) == sorted(model))
    }

    @Test func `replicas have the same files, however entries come and threads run`() throws {
        var random = SeededGenerator(seed: 3)
        let disks = [VirtualFileSystem(), VirtualFileSystem(), VirtualFileSystem()]
        let log = LoggedDatabase(Self.database(disks[0]))
        try log.create(primaryKey: ["id"])
        try log.create("appended")
        var model: [Int64: Row] = [:]
        for _ in 0..<30 {
            try change(log, &model, count: 5, &random)
            try log.write([Row](repeating: Row(id: 7), count: 150), table: "appended")
        }
        let replica = Self.database(disks[1])
        for start in stride(from: 0, to: log.entries.count, by: 50) {
            _ = replica.apply(Array(log.entries[start..<min(start + 50, log.entries.count)]))
        }
        // One was restored half-way.
        let early = Self.database(disks[2])
        _ = early.apply(Array(log.entries.prefix(90)))
        let snapshot = try SnapshotChunks(of: early)
        let restarted = Self.database(disks[2])
        try restarted.restore(from: snapshot, index: early.lastApplied)
        _ = restarted.apply(Array(log.entries.dropFirst(90)))

        // Snapshots name what is to be merged until that is done.
        for database in [log.database, replica, restarted] { Self.waitForFiles(of: database) }
        let names = try [log.database, replica, restarted].map { database in
            let snapshot = try SnapshotChunks(of: database)
            return try Self.database().missingFiles(for: snapshot).map(\.name).sorted()
        }
        #expect(names[0].count > 3)
        #expect(names[1] == names[0])
        #expect(names[2] == names[0])
    }

    @Test func `rows that come in the order of their keys are written to files once`() throws {
        let disk = VirtualFileSystem()
        let log = LoggedDatabase(Self.database(disk))
        try log.create(primaryKey: ["id"])
        for number in 0..<20 {
            try log.write((0..<500).map { Row(id: Int64(number * 500 + $0)) })
        }
        // Waits for the files.
        _ = try SnapshotChunks(of: log.database)
        let names = try Self.files(disk)
        #expect(names.count == 20)
        // Overwritten rows are merged.
        try log.write((0..<500).map { Row(id: Int64($0 * 20), price: 1) })
        #expect(try log.rows().count == 10_000)
        #expect(try log.rows().filter { $0.price == 1 }.count == 500)
    }

    @Test func `a member fetches the files that it lacks, and goes on where it broke off`() throws {
        var random = SeededGenerator(seed: 5)
        let log = LoggedDatabase(Self.database())
        try log.create(primaryKey: ["id"])
        var model: [Int64: Row] = [:]
        try change(log, &model, count: 40, &random)
        let snapshot = try SnapshotChunks(of: log.database)
        let disk = VirtualFileSystem()
        let member = Self.database(disk)
        let missing = try member.missingFiles(for: SnapshotChunks(snapshot.chunks))
        #expect(!missing.isEmpty)
        let early = #expect(throws: StoreError.self) {
            try member.restore(from: SnapshotChunks(snapshot.chunks), index: 1000)
        }
        #expect(early?.message.contains("is missing") == true)
        for file in missing {
            var offset = try member.receivedByteCount(of: file)
            #expect(offset == 0)
            while offset < file.byteCount {
                let part = try log.database.readFile(file.name, at: offset, byteCountMax: 1000)
                try member.receive(part, of: file, at: offset)
                offset += UInt64(part.readableBytes)
                #expect(try member.receivedByteCount(of: file) == offset)
            }
            #expect(try !member.missingFiles(for: SnapshotChunks(snapshot.chunks)).isEmpty)
            try member.finishReceiving(file)
        }
        #expect(try member.missingFiles(for: SnapshotChunks(snapshot.chunks)).isEmpty)
        try member.restore(
            from: SnapshotChunks(snapshot.chunks), index: log.database.lastApplied)
        #expect(member.stateHash() == log.database.stateHash())
        let existing = "../tables/\(try #require(missing.first).name)"
        for name in ["../../etc/passwd", existing] {
            let error = #expect(throws: StoreError.self) {
                try member.readFile(name, at: 0, byteCountMax: 10)
            }
            #expect(error?.message.hasPrefix("there is no table file named ../") == true)
        }
    }

    @Test func `files that no snapshot and no table needs go`() throws {
        let disk = VirtualFileSystem()
        let log = LoggedDatabase(Self.database(disk))
        try log.create(primaryKey: ["id"])
        for round in 0..<5 {
            try log.write((0..<600).map { Row(id: Int64($0), price: Double(round)) })
        }
        _ = try SnapshotChunks(of: log.database)
        log.database.snapshotsKept([log.database.lastApplied])
        #expect(try !Self.files(disk).isEmpty)
        try log.commit(log.database.dropTableCommand(name: "t"))
        log.database.snapshotsKept([log.database.lastApplied - 1])
        #expect(try !Self.files(disk).isEmpty)
        _ = try SnapshotChunks(of: log.database)
        // The thread that wrote the last file may still be about to let go of it.
        let deadline = ContinuousClock.now + .seconds(60)
        repeat {
            log.database.snapshotsKept([log.database.lastApplied])
        } while try !Self.files(disk).isEmpty && ContinuousClock.now < deadline
        #expect(try Self.files(disk) == [])
    }

    @Test func `files of a snapshot stay, though entries without a command follow its last one`()
        throws
    {
        let disk = VirtualFileSystem()
        let log = LoggedDatabase(Self.database(disk))
        try log.create(primaryKey: ["id"])
        try log.write((0..<2000).map { Row(id: Int64($0)) })
        let snapshot = try SnapshotChunks(of: log.database)
        let expected = try log.rows()
        let index = log.database.lastApplied
        try log.commit(log.database.dropTableCommand(name: "t"))
        // The snapshot is named by the last entry, which is a new leader's empty one.
        log.database.snapshotsKept([index + 1])
        let restarted = Self.database(disk)
        #expect(try restarted.missingFiles(for: SnapshotChunks(snapshot.chunks)).isEmpty)
        try restarted.restore(from: snapshot, index: index + 1)
        #expect(try LoggedDatabase.rows(restarted) == expected)
    }

    @Test func `a snapshot doesn't wait for merges, and who restores it goes on with them`() throws
    {
        var random = SeededGenerator(seed: 9)
        let disk = VirtualFileSystem()
        let log = LoggedDatabase(Self.database(disk, hasThreads: false))
        try log.create(primaryKey: ["id"])
        var model: [Int64: Row] = [:]
        while !log.database.storage.compactions.contains(where: { !$0.mergedRunIDs.isEmpty }) {
            try change(log, &model, count: 1, &random)
            log.database.runFileJobs(merges: false)
        }
        // Some rows of the runs that are to be merged are overwritten before that is done.
        try change(log, &model, count: 3, &random)
        log.database.runFileJobs(merges: false)
        let snapshot = try SnapshotChunks(of: log.database)
        #expect(log.database.storage.compactions.contains { $0.state == .waiting })
        let index = log.database.lastApplied

        let restarted = Self.database(disk, hasThreads: false)
        try restarted.restore(from: SnapshotChunks(snapshot.chunks), index: index)
        #expect(try LoggedDatabase.rows(restarted) == sorted(model))
        for database in [log.database, restarted] { #expect(database.runFileJobs()) }
        try change(log, &model, count: 2, &random)
        _ = restarted.apply(log.entries.filter { $0.index > index })
        let names = [log.database, restarted].map {
            $0.storage.tableFiles.map(\.file.name).sorted()
        }
        #expect(names[0] == names[1])
        #expect(restarted.stateHash() == log.database.stateHash())
        #expect(try LoggedDatabase.rows(restarted) == sorted(model))
    }

    @Test func `a snapshot's files stay until the next one is on the disk, after the same command`()
        throws
    {
        var random = SeededGenerator(seed: 12)
        let disk = VirtualFileSystem()
        let log = LoggedDatabase(Self.database(disk, hasThreads: false))
        try log.create(primaryKey: ["id"])
        var model: [Int64: Row] = [:]
        while !log.database.storage.compactions.contains(where: { !$0.mergedRunIDs.isEmpty }) {
            try change(log, &model, count: 1, &random)
            log.database.runFileJobs(merges: false)
        }
        let index = log.database.lastApplied
        let unmerged = try SnapshotChunks(of: log.database)
        log.database.snapshotsKept([index])
        while log.database.runFileJobs() {}
        // The merge's files take the place of those that it read.
        for _ in 0..<3 { _ = log.database.maintain() }
        let merged = try SnapshotChunks(of: log.database)
        func missing(_ snapshot: SnapshotChunks) throws -> Int {
            try Self.database(disk, hasThreads: false).missingFiles(
                for: SnapshotChunks(snapshot.chunks)
            ).count
        }
        for _ in 0..<10 { _ = log.database.maintain() }
        #expect(try missing(unmerged) == 0)
        // A new leader's entry without a command gives the second one another index.
        log.database.snapshotsKept([index, index + 1])
        #expect(try missing(unmerged) == 0)
        log.database.snapshotsKept([index + 1])
        #expect(try missing(unmerged) > 0)
        #expect(try missing(merged) == 0)
    }

    @Test func `a snapshot that is written after its table was dropped is replaced`() throws {
        var random = SeededGenerator(seed: 13)
        let log = LoggedDatabase(Self.database(hasThreads: false))
        try log.create(primaryKey: ["id"])
        var model: [Int64: Row] = [:]
        try change(log, &model, count: 20, &random)
        while log.database.runFileJobs() {}
        let (capture, index) = (try log.database.snapshot(), log.database.lastApplied)
        try log.commit(log.database.dropTableCommand(name: "t"))
        for _ in 0..<3 { #expect(!log.database.maintain()) }

        try capture.write { _ in }
        log.database.snapshotsKept([index])
        #expect(log.database.maintain())
    }

    @Test func `compacting leaves one run without dead rows, the same on all replicas`() throws {
        var random = SeededGenerator(seed: 10)
        let log = LoggedDatabase(Self.database())
        try log.create(primaryKey: ["id"])
        var model: [Int64: Row] = [:]
        try change(log, &model, count: 50, &random)
        try log.commit(log.database.commands.compactTableCommand(name: "t"))
        let replica = Self.database()
        _ = replica.apply(log.entries)
        let names = try [log.database, replica].map { database in
            Self.waitForFiles(of: database)
            // Reads from them.
            _ = try database.snapshot()
            return database.storage.tableFiles
        }
        #expect(names[0].map(\.file.name) == names[1].map(\.file.name))
        #expect(Set(names[0].map(\.file.runID)).count == 1)
        #expect(names[0].allSatisfy { $0.file.liveCount == $0.file.rowCount })
        #expect(names[0].reduce(0) { $0 + $1.file.rowCount } == model.count)
        #expect(try log.rows() == sorted(model))
    }

    @Test(arguments: seeds(20))
    func `compacting joins the files of a table without a key, whatever comes meanwhile`(
        seed: UInt64
    ) throws {
        var random = SeededGenerator(seed: seed)
        let disk = VirtualFileSystem()
        let log = LoggedDatabase(Self.database(disk, hasThreads: false))
        try log.create()
        var rows: [Row] = []
        var restarted: (database: Database, index: UInt64)?
        for _ in 0..<60 {
            let new = (0..<Int.random(in: 1...300, using: &random)).map { _ in
                Row(id: Int64(rows.count), price: Double.random(in: 0..<9, using: &random))
            }
            try log.write(new)
            rows += new
            if Int.random(in: 0..<8, using: &random) == 0 {
                try log.commit(log.database.commands.compactTableCommand(name: "t"))
            }
            switch Int.random(in: 0..<4, using: &random) {
            case 0: log.database.runFileJobs(merges: false)
            case 1: log.database.runFileJobs()
            default: break
            }
            guard restarted == nil, rows.count > 3000 else { continue }
            log.database.runFileJobs(merges: false)
            // A snapshot waits for merges that are merged themselves.
            let merges = log.database.storage.compactions.filter {
                $0.state != .done && !$0.mergedRunIDs.isEmpty
            }
            if merges.count > 1 { while log.database.runFileJobs() {} }
            let index = log.database.lastApplied
            let snapshot = try SnapshotChunks(of: log.database)
            let copy = Self.database(disk, hasThreads: false)
            try copy.restore(from: snapshot, index: index)
            restarted = (copy, index)
        }
        let copy = try #require(restarted)
        _ = copy.database.apply(log.entries.filter { $0.index > copy.index })
        try log.commit(log.database.commands.compactTableCommand(name: "t"))
        _ = copy.database.apply(log.entries.suffix(1))
        for database in [log.database, copy.database] {
            while database.runFileJobs() {}
            // Reads from the files.
            _ = database.maintain()
            #expect(try LoggedDatabase.rows(database) == rows)
            #expect(database.storage.tableFiles.map(\.file.rowCount) == [rows.count])
        }
        #expect(
            log.database.storage.tableFiles.map(\.file.name)
                == copy.database.storage.tableFiles.map(\.file.name))
        #expect(log.database.stateHash() == copy.database.stateHash())
    }

    @Test func `files of a table without a key stay while a member doesn't know how to join them`()
        throws
    {
        let log = LoggedDatabase(Self.database(hasThreads: false))
        log.database.setMemberFeatures {
            RaftFeatures([.replication, .database]).subtracting(.unkeyedCompaction)
        }
        try log.create()
        for _ in 0..<2 {
            try log.write([Row(id: 1)])
            try log.commit(log.database.commands.compactTableCommand(name: "t"))
        }
        while log.database.runFileJobs() {}
        _ = log.database.maintain()
        #expect(log.database.storage.tableFiles.count == 2)
    }

    @Test func `while a member can't fetch files, snapshots hold all rows`() throws {
        let log = LoggedDatabase(Self.database())
        try log.create(primaryKey: ["id"])
        try log.write((0..<2000).map { Row(id: Int64($0)) })
        log.database.setMemberFeatures { RaftFeatures() }
        let snapshot = try SnapshotChunks(of: log.database)
        let old = Database()
        try old.restore(from: snapshot, index: log.database.lastApplied)
        #expect(old.stateHash() == log.database.stateHash())
    }

    @Test(arguments: [false, true])
    func `a condition finds the rows that it names, in memory and in files`(hasFiles: Bool) throws {
        var random = SeededGenerator(seed: 11)
        let log = LoggedDatabase(Self.database(sealedRowCount: hasFiles ? 400 : .max))
        try log.create(primaryKey: ["id"])
        var model: [Int64: Row] = [:]
        try change(log, &model, count: 60, &random)
        // Files are read from with the next change.
        _ = try SnapshotChunks(of: log.database)
        try log.write([Row(id: 5000)])
        model[5000] = Row(id: 5000)
        let rows = sorted(model)
        let some = [rows[3].id, rows[rows.count / 2].id, -7, 5000]
        let conditions: [(String, [ScanParameter], (Row) -> Bool)] = [
            ("id = \(some[0])", [], { $0.id == some[0] }),
            ("id = ? and price is null", [.number("5000")], { $0.id == 5000 }),
            (
                "id in (?, ?, ?, ?)", some.map { .number("\($0)") },
                { some.contains($0.id) }
            ),
            (
                "id in (1, 2, 3, 4, 5) and price > 4", [],
                { $0.id <= 5 && $0.price ?? 0 > 4 && $0.id > 0 }
            ),
            ("id >= 100 and id < 200", [], { (100..<200).contains($0.id) }),
            ("price between 2 and 3", [], { (2...3).contains($0.price ?? -1) }),
            ("region = 'us'", [], { _ in false }),
            ("not live", [], { _ in false }),
        ]
        for (text, parameters, matches) in conditions {
            var request = ScanRequest(table: "t")
            request.condition = text
            request.parameters = parameters
            let expected = rows.filter(matches)
            #expect(try log.rows(request) == expected, "\(text)")
            request.order = .keyDescending
            #expect(try log.rows(request) == expected.reversed(), "\(text)")
            request.order = nil
            request.isUnordered = true
            #expect(try log.rows(request).sorted { $0.id < $1.id } == expected, "\(text)")
            request.isUnordered = false
            request.offset = 1
            request.limit = 2
            #expect(try log.rows(request) == Array(expected.dropFirst().prefix(2)), "\(text)")
            // A ticket says the same.
            #expect(try ScanRequest(json: ByteBuffer(string: request.json)) == request)
        }
        var request = ScanRequest(table: "t")
        request.condition = "id = 5000"
        let extent = try log.database.scan(request).extent
        #expect(extent.rowCount == 1)
        #expect(extent.fileCount == 0)
        #expect((extent.skippedFileCount > 0) == hasFiles)
    }

    @Test func `a damaged file ends the node instead of changing what it answers`() throws {
        let disk = VirtualFileSystem()
        let log = LoggedDatabase(Self.database(disk))
        try log.create(primaryKey: ["id"])
        try log.write((0..<2000).map { Row(id: Int64($0)) })
        let snapshot = try SnapshotChunks(of: log.database)
        let name = try #require(try Self.files(disk).first)
        let offset = try Self.offsetInKeys(of: disk.open("data/tables/\(name)", .readOnly))
        try disk.flip("data/tables/\(name)", at: Int(offset), mask: 4)
        let restarted = Self.database(disk)
        try restarted.restore(from: snapshot, index: log.database.lastApplied)
        let error = #expect(throws: DatabaseError.self) { _ = try LoggedDatabase.rows(restarted) }
        #expect(error?.code == .dataLoss)
        #expect(error?.message.contains(name) == true)
        #expect(restarted.failure == nil)
        let write = try log.payload(DatabaseFixtures.batch((0..<2000).map { Row(id: $0) }))
        _ = restarted.apply([
            .init(index: log.database.lastApplied + 1, term: 1, kind: .command, payload: write)
        ])
        #expect(restarted.failure != nil)
        let damage = #expect(throws: StoreError.self) { try restarted.snapshot() }
        #expect(damage?.code == .damaged)
        // Readers of other tables learn the cause, but nothing about the damaged table.
        restarted.setPeers { true }
        let refusal = #expect(throws: DatabaseError.self) {
            _ = try restarted.reader.state(of: ["other"])
        }
        #expect(refusal?.message.contains("damaged") == true)
        #expect(refusal?.message.contains("\"id\"") == false)
        #expect(refusal?.message.contains(name) == false)
    }

    @Test func `a damaged file is fetched anew, and read as if nothing had been`() async throws {
        let log = LoggedDatabase(Self.database())
        try log.create(primaryKey: ["id"])
        try log.write((0..<2000).map { Row(id: Int64($0)) })
        let healthy = log.database
        _ = try SnapshotChunks(of: healthy)
        let directory = NSTemporaryDirectory() + "marble-\(UUID())"
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let damaged = Database(
            configuration: DatabaseConfiguration(), fileSystem: PosixFileSystem(),
            directory: directory, sealedRowCount: 500)
        _ = damaged.apply(log.entries)
        let snapshot = try SnapshotChunks(of: damaged)
        let name = try #require(
            try FileManager.default.contentsOfDirectory(atPath: directory).first)
        let file = try PosixFileSystem().open("\(directory)/\(name)", .readWrite)
        try withUnsafeBytes(of: UInt64.max) { try file.write($0, at: Self.offsetInKeys(of: file)) }
        file.close()
        // Nothing of the file has been read since.
        try damaged.restore(from: snapshot, index: damaged.lastApplied)
        let (fetched, continuation) = AsyncStream.makeStream(of: String.self)
        damaged.whenDamaged { file in
            do {
                let bytes = try healthy.readFile(file.name, at: 0, byteCountMax: .max)
                try damaged.receive(bytes, of: file, at: 0)
                try damaged.finishReceiving(file)
            } catch { Issue.record(error) }
            continuation.yield(file.name)
        }
        #expect(throws: DatabaseError.self) { try LoggedDatabase.rows(damaged) }
        #expect(await fetched.first { _ in true } == name)
        #expect(try LoggedDatabase.rows(damaged) == log.rows())
        #expect(
            try FileManager.default.contentsOfDirectory(atPath: directory).allSatisfy {
                $0.hasSuffix(".arrow")
            })
    }

    @Test func `what is damaged after it was read is found out, and never merged`() throws {
        let directory = NSTemporaryDirectory() + "marble-\(UUID())"
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let log = LoggedDatabase(
            Database(
                configuration: DatabaseConfiguration(), fileSystem: PosixFileSystem(),
                directory: directory, sealedRowCount: 500, hasThreads: false))
        try log.create(primaryKey: ["id"])
        for distance in [2, 1] as [Int64] {
            try log.write((0..<1000).map { Row(id: $0 * distance, price: Double(distance)) })
            while log.database.runFileJobs() {}
            _ = log.database.maintain()
        }
        let rows = try log.rows()
        for name in try FileManager.default.contentsOfDirectory(atPath: directory) {
            let file = try PosixFileSystem().open("\(directory)/\(name)", .readWrite)
            let damage = [UInt8](repeating: 0x55, count: 1000)
            try damage.withUnsafeBytes { try file.write($0, at: Self.offsetInKeys(of: file)) }
            file.close()
        }
        let names = Set(log.database.storage.tableFiles.map(\.file.name))
        try log.commit(log.database.commands.compactTableCommand(name: "t"))
        log.database.runFileJobs()
        #expect(log.database.storage.compactions.last?.state != .done)
        #expect(log.database.storage.load.damagedFileCount > 0)
        _ = log.database.maintain()
        #expect(Set(log.database.storage.tableFiles.map(\.file.name)) == names)
        #expect(throws: DatabaseError.self) { try log.rows() == rows }
    }

    @Test
    func `no snapshot keeps what a write has made of keys that were damaged after their check`()
        throws
    {
        let directory = NSTemporaryDirectory() + "marble-\(UUID())"
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let log = LoggedDatabase(
            Database(
                configuration: DatabaseConfiguration(), fileSystem: PosixFileSystem(),
                directory: directory, sealedRowCount: 500, hasThreads: false))
        try log.create(primaryKey: ["id"])
        try log.write((0..<1000).map { Row(id: $0 * 1001) })
        while log.database.runFileJobs() {}
        try log.write([Row(id: 1001)])
        _ = try SnapshotChunks(of: log.database)

        let path = try "\(directory)/\(#require(log.database.storage.tableFiles.first).file.name)"
        // The file stores these keys in four bytes.
        let key = withUnsafeBytes(of: Int32(500_500)) { Array($0) }
        let place = try #require(try PosixFileSystem().readAll(path).firstRange(of: key))
        let file = try PosixFileSystem().open(path, .readWrite)
        try withUnsafeBytes(of: Int32(500_501)) { try file.write($0, at: UInt64(place.lowerBound)) }
        try log.write([Row(id: 500_500)])
        let damage = #expect(throws: StoreError.self) { try SnapshotChunks(of: log.database) }
        #expect(damage?.code == .damaged)
        #expect(log.database.failure != nil)
    }

    @Test func `a file that is removed while it is in use is written again`() throws {
        let disk = VirtualFileSystem()
        let log = LoggedDatabase(Self.database(disk, hasThreads: false))
        try log.create(primaryKey: ["id"])
        try log.write((0..<1000).map { Row(id: $0) })
        while log.database.runFileJobs() {}
        let path = "data/tables/" + (try #require(try Self.files(disk).first))
        let bytes = try disk.readAll(path)
        try disk.remove(path)
        for _ in 0..<10 { _ = log.database.maintain() }
        #expect(try disk.readAll(path) == bytes)
    }

    @Test func `a merge that needs a damaged file doesn't hold up those of other tables`() throws {
        let directory = NSTemporaryDirectory() + "marble-\(UUID())"
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let log = LoggedDatabase(
            Database(
                configuration: DatabaseConfiguration(), fileSystem: PosixFileSystem(),
                directory: directory, sealedRowCount: 500, hasThreads: false))
        func write(_ table: String) throws {
            try log.create(table, primaryKey: ["id"])
            for distance in [2, 1] as [Int64] {
                try log.write((0..<1000).map { Row(id: $0 * distance) }, table: table)
                while log.database.runFileJobs() {}
                _ = log.database.maintain()
            }
        }
        try write("damaged")
        for name in try FileManager.default.contentsOfDirectory(atPath: directory) {
            let file = try PosixFileSystem().open("\(directory)/\(name)", .readWrite)
            let damage = [UInt8](repeating: 0x55, count: 1000)
            try damage.withUnsafeBytes { try file.write($0, at: Self.offsetInKeys(of: file)) }
            file.close()
        }
        try write("whole")
        try log.commit(log.database.commands.compactTableCommand(name: "damaged"))
        try log.commit(log.database.commands.compactTableCommand(name: "whole"))
        log.database.runFileJobs()
        let open = log.database.storage.compactions.filter { $0.state != .done }
        #expect(open.map(\.table) == ["damaged"])
    }

    @Test func `a full disk is told once, and so is that it has space again`() throws {
        let disk = VirtualFileSystem()
        let log = LoggedDatabase(Self.database(disk, hasThreads: false))
        let told = Mutex<[StoreError.Code?]>([])
        log.database.storage.onFilesFailure { failure in told.withLock { $0.append(failure?.code) }
        }
        try log.create(primaryKey: ["id"])
        try log.write((0..<2000).map { Row(id: Int64($0)) })
        disk.fill(leaving: 100)
        for _ in 0..<3 { log.database.runFileJobs() }
        #expect(log.database.storage.filesFailure?.code == .noSpace)
        disk.fill(leaving: 1 << 30)
        log.database.runFileJobs()
        #expect(log.database.storage.filesFailure == nil)
        #expect(told.withLock { $0 } == [.noSpace, nil])
    }

    @Test func `closing a database ends what waits for its files`() async throws {
        let disk = VirtualFileSystem()
        let log = LoggedDatabase(Self.database(disk))
        try log.create(primaryKey: ["id"])
        disk.fill(leaving: 100)
        try log.write((0..<2000).map { Row(id: Int64($0)) })
        let capture = try log.database.snapshot()
        let snapshot = Task {
            try await withCheckedThrowingContinuation { continuation in
                Thread.detachNewThread {
                    continuation.resume(with: Result { try capture.write { _ in } })
                }
            }
        }
        log.database.close()
        let waiting = await #expect(throws: StoreError.self) { try await snapshot.value }
        #expect(waiting?.message.contains("is closed") == true)
        // Rows that come late have nobody who writes them either.
        try log.write((2000..<4000).map { Row(id: Int64($0)) })
        let late = #expect(throws: StoreError.self) { try log.database.snapshot().write { _ in } }
        #expect(late?.message.contains("is closed") == true)
        #expect(try log.rows().count == 4000)
    }

    @Test(arguments: [-8, -1500])
    func `a file whose index is damaged counts as missing`(end: Int) throws {
        let disk = VirtualFileSystem()
        let log = LoggedDatabase(Self.database(disk))
        try log.create(primaryKey: ["id"])
        try log.write((0..<2000).map { Row(id: Int64($0)) })
        let chunks = try SnapshotChunks(of: log.database).chunks
        func missing() throws -> [String] {
            try Self.database(disk).missingFiles(for: SnapshotChunks(chunks)).map(\.name)
        }
        #expect(try missing().isEmpty)
        let name = try #require(try Self.files(disk).first)
        let byteCount = try disk.open("data/tables/\(name)", .readOnly).byteCount()
        try disk.flip("data/tables/\(name)", at: Int(byteCount) + end, mask: 4)
        #expect(try missing() == [name])
    }

    @Test func `a quiet database puts files in place, and says when a snapshot would free some`()
        throws
    {
        let disk = VirtualFileSystem()
        let log = LoggedDatabase(Self.database(disk))
        try log.create(primaryKey: ["id"])
        try log.write((0..<2000).map { Row(id: Int64($0)) })
        Self.waitForFiles(of: log.database)
        #expect(!log.database.maintain())
        #expect(!log.database.storage.tableFiles.isEmpty)
        _ = try SnapshotChunks(of: log.database)
        #expect(!log.database.maintain())
        try log.commit(log.database.dropTableCommand(name: "t"))
        // Others may be writing.
        #expect(!log.database.maintain())
        #expect(log.database.maintain())
        #expect(log.database.maintain())
        _ = try SnapshotChunks(of: log.database)
        log.database.snapshotsKept([log.database.lastApplied])
        #expect(!log.database.maintain())
    }

    @Test func `a file that a disk didn't take is fetched from its beginning`() throws {
        let log = LoggedDatabase(Self.database())
        try log.create(primaryKey: ["id"])
        try log.write((0..<2000).map { Row(id: Int64($0)) })
        let disk = VirtualFileSystem()
        let member = Self.database(disk)
        let snapshot = try SnapshotChunks(of: log.database)
        let file = try #require(try member.missingFiles(for: snapshot).first)
        #expect(try member.receivedByteCount(of: file) == 0)
        try member.receive(
            log.database.readFile(file.name, at: 0, byteCountMax: .max), of: file, at: 0)
        disk.setFault(.ioError, atOperation: disk.operationCount)
        let error = #expect(throws: StoreError.self) { try member.finishReceiving(file) }
        #expect(error?.code == .inputOutput)
        #expect(try member.receivedByteCount(of: file) == 0)
    }

    @Test func `the download of an abandoned replacement is removed`() throws {
        let log = LoggedDatabase(Self.database())
        try log.create(primaryKey: ["id"])
        try log.write((0..<2000).map { Row(id: Int64($0)) })
        let snapshot = try SnapshotChunks(of: log.database)
        let file = try #require(try Self.database().missingFiles(for: snapshot).first)
        let member = Self.database()
        #expect(try member.reserve([file]).count == 1)
        #expect(try member.receivedByteCount(of: file) == 0)
        try member.receive(
            log.database.readFile(file.name, at: 0, byteCountMax: 500), of: file, at: 0)
        #expect(try member.receivedByteCount(of: file) == 500)
        #expect(try member.reserve([]).isEmpty)
        member.snapshotsKept([])
        #expect(try member.receivedByteCount(of: file) == 0)
    }

    @Test func `the download of an abandoned snapshot is removed`() throws {
        let log = LoggedDatabase(Self.database())
        try log.create(primaryKey: ["id"])
        try log.write((0..<2000).map { Row(id: Int64($0)) })
        let member = Self.database()
        let file = try #require(
            try member.missingFiles(for: SnapshotChunks(of: log.database)).first)
        #expect(try member.receivedByteCount(of: file) == 0)
        try member.receive(
            log.database.readFile(file.name, at: 0, byteCountMax: 500), of: file, at: 0)
        member.snapshotsKept([])
        #expect(try member.receivedByteCount(of: file) == 500)
        try log.commit(log.database.dropTableCommand(name: "t"))
        #expect(try member.missingFiles(for: SnapshotChunks(of: log.database)).isEmpty)
        member.snapshotsKept([])
        #expect(try member.receivedByteCount(of: file) == 0)
    }

    @Test func `a file that came damaged is fetched again`() throws {
        let log = LoggedDatabase(Self.database())
        try log.create(primaryKey: ["id"])
        try log.write((0..<2000).map { Row(id: Int64($0)) })
        let snapshot = try SnapshotChunks(of: log.database)
        let member = Self.database()
        let file = try #require(try member.missingFiles(for: snapshot).first)
        var bytes = try log.database.readFile(file.name, at: 0, byteCountMax: .max)
        #expect(UInt64(bytes.readableBytes) == file.byteCount)
        let good = bytes
        bytes.setInteger(UInt8(0xFF), at: bytes.readerIndex + bytes.readableBytes / 3)
        for (bytes, isGood) in [
            (bytes, false), (good.getSlice(at: 0, length: 500)!, false), (good, true),
        ] {
            #expect(try member.receivedByteCount(of: file) == 0)
            try member.receive(bytes, of: file, at: 0)
            let finished: Void? = try? member.finishReceiving(file)
            #expect((finished != nil) == isGood)
        }
    }
}
