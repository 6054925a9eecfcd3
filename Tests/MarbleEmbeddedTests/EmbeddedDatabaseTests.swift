import Foundation
import MarbleEmbedded
import MarbleEnvironment
import MarbleFlight
import NIOCore
import NIOPosix
import Synchronization
import TestPorts
import Testing

@testable import MarbleClient

struct Trade: Codable, Equatable {
    var id: Int
    var name: String
    var price: Double?
}

/// Calls of which the first write's answer is lost.
private final class ForgetfulCalls: DatabaseCalls {
    private let calls: any DatabaseCalls
    private let writeCount = Atomic(0)

    init(_ calls: any DatabaseCalls) { self.calls = calls }

    func get(_ ticket: FlightTicket) async throws(FlightError) -> FlightReader<FlightData> {
        try await calls.get(ticket)
    }

    func put(
        _ batch: ArrowRecordBatch, to table: String, options: String
    ) async throws(FlightError) -> [FlightPutResult] {
        let results = try await calls.put(batch, to: table, options: options)
        guard writeCount.add(1, ordering: .relaxed).newValue > 1 else {
            throw FlightError(.unavailable, "the connection broke")
        }
        return results
    }

    func act(_ type: String, body: String) async throws(FlightError) -> [UInt8] {
        try await calls.act(type, body: body)
    }

    func schema(of table: String) async throws(FlightError) -> ArrowSchema {
        try await calls.schema(of: table)
    }

    func close() async { await calls.close() }
}

/// Databases in directories of the tests' own, without a port.
@Suite(.serialized) struct EmbeddedDatabaseTests {
    private let trades = [
        Trade(id: 1, name: "one", price: 99.5), Trade(id: 2, name: "two", price: 120),
        Trade(id: 3, name: "three", price: nil),
    ]

    /// Runs `body` with a directory that doesn't exist yet, and is removed afterwards.
    private func withDirectory(_ body: (String) async throws -> Void) async throws {
        let directory = FileManager.default.temporaryDirectory
            .appendingPathComponent("marble-test-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: directory) }
        try await body(directory)
    }

    /// Runs `body` with a new database, and closes it.
    private func withDatabase(_ body: (MarbleDatabase) async throws -> Void) async throws {
        try await withDirectory { directory in
            let db = try await MarbleDatabase.open(directory)
            do {
                try await body(db)
            } catch {
                await db.close()
                throw error
            }
            await db.close()
        }
    }

    @Test func `rows come back as values and as batches, by a condition`() async throws {
        try await withDatabase { db in
            try await db.write(trades, to: "trades", key: "id")
            #expect(try await db.read("trades", as: Trade.self).all() == trades)
            var names: [String?] = []
            for try await batch in db.read("trades", where: "price > ?", [100]) {
                names += try batch["name", as: String.self]
            }
            #expect(names == ["two"])
            let last = db.read("trades", as: Trade.self, order: .descendingKey, limit: 1)
            #expect(try await last.all() == [trades[2]])
            #expect(try await db.tables().map(\.key) == [["id"]])
            #expect(
                try await db.schema(of: "trades").fields.map(\.name) == ["id", "name", "price"])
        }
    }

    @Test func `a condition finds the same rows in a table and in memory`() async throws {
        let days = (0..<5).map { Date(timeIntervalSince1970: Double($0) * 86_400.25) }
        let keys = (0..<5).map { _ in UUID() }
        let rows = try ArrowRecordBatch([
            "id": [1, 2, 3, 4, 5], "amount": [0.1, -0.0, nil, .nan, 1e300], "at": days, "key": keys,
            "name": ["it's", "\"b\" \\", "ä/\u{1F600}", nil, ""],
            "bytes": (0..<5).map { Data([$0, 255]) },
        ])
        let conditions: [(String, [any Encodable & Sendable], [Int])] = [
            ("amount = ? or amount = ?", [0.1, Double.nan], [1, 4]),
            ("amount >= ?", [1e300], [4, 5]), ("amount <= ?", [Decimal(string: "0.1")], [1, 2]),
            ("at > ?", [days[2]], [4, 5]), ("key = ?", [keys[3]], [4]),
            ("bytes = ?", [Data([2, 255])], [3]),
            ("name in (?, ?)", ["\"b\" \\", "it's"], [1, 2]),
            ("name = ?", ["ä/\u{1F600}"], [3]), ("id < ?", [UInt64.max], [1, 2, 3, 4, 5]),
            ("(name is null) = ?", [true], [4]),
        ]
        try await withDatabase { db in
            try await db.write(rows, to: "rows", key: "id")
            for (condition, parameters, expected) in conditions {
                let stored = try await db.read("rows", where: condition, parameters).all()
                let inMemory = try rows.filter(where: condition, parameters)
                #expect(try stored.flatMap { try $0.values("id") } == expected, "\(condition)")
                #expect(try inMemory.values("id") == expected, "\(condition)")
            }
        }
    }

    @Test func `partitioned tables keep their rows and keys when the directory is opened again`()
        async throws
    {
        let rows = (0..<90).map { Trade(id: $0, name: "name \($0 % 7)", price: Double($0)) }
        let schema = try ArrowSchema(inferredFrom: Trade.self)
        try await withDirectory { directory in
            for end in [30, 60, 90] {
                let db = try await MarbleDatabase.open(directory)
                try await db.create(
                    "keyed", for: Trade.self, key: "id", "name", partitionBy: "name")
                try await db.create("keyless", schema: schema, partitionBy: "*")
                try await db.create("ordinary", for: Trade.self, key: "id")
                for table in ["keyed", "keyless", "ordinary"] {
                    try await db.insert(Array(rows[end - 30..<end]), into: table)
                }
                let tables = try await db.tables()
                let keyed = try await db.read("keyed", as: Trade.self).all()
                let keyless = try await db.read("keyless", as: Trade.self).all()
                await db.close()
                #expect(tables.map(\.partitionBy) == [["name"], ["*"], nil])
                #expect(tables.map(\.key) == [["id", "name"], [], ["id"]])
                #expect(tables.map(\.rowCount) == [end, end, end])
                #expect(keyed == Array(rows[..<end]))
                #expect(keyless.sorted { $0.id < $1.id } == keyed)
            }
        }
    }

    @Test func `rows of a partitioned table are deleted by key and by condition`() async throws {
        try await withDatabase { db in
            try await db.create("trades", for: Trade.self, key: "id", partitionBy: "id")
            try await db.write(trades, to: "trades")
            #expect(try await db.delete([trades[0]], from: "trades") == 1)
            #expect(try await db.delete(from: "trades", where: "price > ?", [100]) == 1)
            #expect(try await db.read("trades", as: Trade.self).all() == [trades[2]])
        }
    }

    @Test func `a partition key that is invalid, or not the table's, is refused`() async throws {
        try await withDatabase { db in
            let invalid = await #expect(throws: MarbleDatabaseError.self) {
                try await db.create("trades", for: Trade.self, key: "id", partitionBy: "name")
            }
            #expect(invalid?.code == .invalidArgument)
            #expect(try await db.tables().isEmpty)
            try await db.write(trades, to: "trades", key: "id")
            let other = await #expect(throws: MarbleDatabaseError.self) {
                try await db.create("trades", for: Trade.self, key: "id", partitionBy: "id")
            }
            #expect(other?.code == .doesNotFit)
        }
    }

    @Test func `a directory has all rows when it is opened again`() async throws {
        try await withDirectory { directory in
            for count in 1...3 {
                let db = try await MarbleDatabase.open(directory)
                try await db.write([trades[count - 1]], to: "trades", key: "id")
                let rows = try await db.read("trades", as: Trade.self).all()
                await db.close()
                #expect(rows == Array(trades.prefix(count)))
            }
        }
    }

    @Test func `nothing of a closed database stays in memory`() async throws {
        try await withDirectory { directory in
            let parts = try await Self.openAndClose(directory)
            #expect(parts.count == 5)
            let deadline = ContinuousClock.now + .seconds(20)
            while parts.contains(where: { $0.object != nil }), ContinuousClock.now < deadline {
                try await Task.sleep(for: .milliseconds(10))
            }
            #expect(parts.filter { $0.object != nil }.map(\.name) == [])
        }
    }

    private struct Part {
        var name: String
        weak var object: AnyObject?
    }

    /// The objects that an open database consisted of.
    private static func openAndClose(_ directory: String) async throws -> [Part] {
        let db = try await MarbleDatabase.open(directory)
        var parts: [Part] = []
        do {
            let node = try #require(Mirror(reflecting: db.calls).descendant("node"))
            parts.append(Part(name: "node", object: node as AnyObject))
            for name in ["server", "raft", "services"] {
                let part = try #require(Mirror(reflecting: node).descendant(name))
                parts.append(Part(name: name, object: part as AnyObject))
            }
            let database = try #require(
                Mirror(reflecting: node).descendant("raft", "stateMachine"))
            parts.append(Part(name: "database", object: database as AnyObject))
        }
        await db.close()
        return parts
    }

    @Test func `a batch of many megabytes is written and read`() async throws {
        struct Text: Codable, Equatable { var number: Int, text: String }
        try await withDatabase { db in
            let texts = (0..<3000).map {
                Text(number: $0, text: String(repeating: "\($0) ", count: 2000))
            }
            try await db.write(texts, to: "texts", key: "number")
            #expect(try await db.read("texts", as: Text.self).all() == texts)
            // A read that is left early holds up nothing.
            for try await _ in db.read("texts") { break }
            #expect(try await db.tables().first?.rowCount == 3000)
        }
    }

    @Test func `many tasks write and read at a time`() async throws {
        try await withDatabase { db in
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                for task in 0..<20 {
                    tasks.addTask {
                        for number in 0..<20 {
                            let id = task * 20 + number
                            let own = [Trade(id: id, name: "\(task)", price: nil)]
                            try await db.write(own, to: "trades", key: "id")
                            let read = db.read("trades", as: Trade.self, where: "id = ?", [id])
                            #expect(try await read.all() == own)
                        }
                    }
                }
                try await tasks.waitForAll()
            }
            #expect(try await db.tables().first?.rowCount == 400)
        }
    }

    @Test func `rows are deleted by their keys and by a condition`() async throws {
        try await withDatabase { db in
            try await db.write(trades, to: "trades", key: "id")
            #expect(try await db.delete([trades[0]], from: "trades") == 1)
            #expect(try await db.delete([trades[0]], from: "trades") == 0)
            #expect(try await db.delete(from: "trades", where: "price is null") == 1)
            #expect(try await db.delete(from: "trades", where: "id > ?", [5]) == 0)
            #expect(try await db.read("trades", as: Trade.self).all() == [trades[1]])
            try await db.drop("trades")
            #expect(try await db.tables().isEmpty)
        }
    }

    @Test func `parameters may be of all types that columns have`() async throws {
        struct Event: Codable, Equatable {
            var id: UUID
            var time: Date
            var bytes: Data
            var count: UInt64
            var ratio: Double
        }
        let event = Event(
            id: UUID(), time: Date(timeIntervalSince1970: 1_700_000_000.123456),
            bytes: Data([0, 255]), count: .max, ratio: 1e300)
        try await withDatabase { db in
            try await db.write([event], to: "events")
            for (column, value) in [
                ("id", event.id), ("time", event.time), ("bytes", event.bytes),
                ("count", event.count), ("ratio", event.ratio),
            ] as [(String, any Encodable & Sendable)] {
                let found = try await db.read("events", where: "\(column) = ?", [value]).all()
                #expect(found.map(\.rowCount) == [1], "\(column)")
            }
        }
    }

    @Test func `a parameter that can't be encoded is an error that says why`() async throws {
        struct Unsayable: Encodable, Sendable, CustomStringConvertible, Error {
            var description: String { "it has no words" }
            func encode(to encoder: any Encoder) throws { throw self }
        }
        try await withDatabase { db in
            try await db.write(trades, to: "trades", key: "id")
            for read in [
                db.read("trades", where: "id = ?", [Unsayable()]),
                db.query("select * from trades where id = ?", [Unsayable()]),
            ] {
                let error = await #expect(throws: MarbleDatabaseError.self) { try await read.all() }
                #expect(error?.code == .invalidArgument)
                #expect(error?.message.contains("it has no words") == true)
            }
        }
    }

    @Test func `an error names its table and what to do`() async throws {
        try await withDatabase { db in
            let missing = await #expect(throws: MarbleDatabaseError.self) {
                try await db.read("nothing").all()
            }
            #expect(missing?.code == .notFound)
            #expect(missing?.table == "nothing")
            try await db.write(trades, to: "trades", key: "id")
            let misspelt = await #expect(throws: MarbleDatabaseError.self) {
                try await db.read("trades", where: "prise > 1").all()
            }
            #expect(misspelt?.code == .invalidArgument)
            #expect(misspelt?.message.contains("price") == true)
            let taken = await #expect(throws: MarbleDatabaseError.self) {
                try await db.insert([trades[0]], into: "trades")
            }
            #expect(taken?.code == .alreadyExists)
            struct Other: Codable { var id: Int, colour: String }
            let other = await #expect(throws: MarbleDatabaseError.self) {
                try await db.write([Other(id: 1, colour: "red")], to: "trades")
            }
            #expect(other?.description.contains("colour") == true)
            #expect(other?.description.contains("trades") == true)
        }
    }

    @Test func `a write whose answer was lost takes effect once`() async throws {
        try await withDatabase { db in
            let forgetful = MarbleDatabase(ForgetfulCalls(db.calls))
            // Without a key, a row that is written twice is there twice.
            try await forgetful.write([trades[0]], to: "trades")
            try await forgetful.write([trades[1]], to: "trades")
            let rows = try await db.read("trades", as: Trade.self).all()
            #expect(rows == Array(trades.prefix(2)))
        }
    }

    @Test func `a directory that is open is refused by name`() async throws {
        try await withDirectory { directory in
            let db = try await MarbleDatabase.open(directory)
            let error = await #expect(throws: MarbleDatabaseError.self) {
                try await MarbleDatabase.open(directory)
            }
            await db.close()
            #expect(error?.code == .directoryInUse)
            #expect(error?.message.contains(directory) == true)
        }
    }

    @Test func `a directory of a later version is refused and left as it is`() async throws {
        try await withDirectory { directory in
            let db = try await MarbleDatabase.open(directory)
            try await db.write(trades, to: "trades")
            await db.close()
            let log = directory + "/log"
            let name = try #require(
                try FileManager.default.contentsOfDirectory(atPath: log)
                    .sorted().first { $0.hasSuffix(".segment") })
            var bytes = try Data(contentsOf: URL(filePath: "\(log)/\(name)"))
            // The format's version, and the header's checksum (docs/formats/log.md).
            bytes[8] = 200
            let checksum = Array(bytes[0..<12] + bytes[16..<64]).withUnsafeBytes {
                CRC32C.checksum($0)
            }
            withUnsafeBytes(of: checksum.littleEndian) { bytes.replaceSubrange(12..<16, with: $0) }
            try bytes.write(to: URL(filePath: "\(log)/\(name)"))
            let error = await #expect(throws: MarbleDatabaseError.self) {
                try await MarbleDatabase.open(directory)
            }
            #expect(error?.code == .unusableDirectory)
            #expect(error?.message.contains("version") == true)
            #expect(try Data(contentsOf: URL(filePath: "\(log)/\(name)")) == bytes)
        }
    }

    @Test func `a database with a port is the same from elsewhere`() async throws {
        let endpoint = try freeEndpoint()
        try await withDirectory { directory in
            let db = try await MarbleDatabase.open(directory, endpoint: endpoint)
            let remote = try await MarbleDatabase.connect(to: endpoint)
            try await remote.write(trades, to: "trades", key: "id")
            #expect(try await db.read("trades", as: Trade.self).all() == trades)
            #expect(try await remote.delete(from: "trades", where: "id < ?", [3]) == 2)
            #expect(try await remote.read("trades", as: Trade.self).all() == [trades[2]])
            await db.close()
            let error = await #expect(throws: MarbleDatabaseError.self) {
                try await remote.tables()
            }
            #expect(error?.code == .unavailable)
            await remote.close()
        }
    }

    private static let marbleProgram =
        ProcessInfo.processInfo.environment["MARBLE_BIN"].map { $0 + "/marble" }
    private static let duckDB =
        FileManager.default.currentDirectoryPath
        + "/.build/duckdb/libduckdb.so"

    /// In `Scripts/test.sh`, which builds the program and has the library.
    @Test(
        .enabled(
            if: marbleProgram.map(FileManager.default.isExecutableFile(atPath:)) ?? false
                && FileManager.default.fileExists(atPath: duckDB)))
    func `SQL runs in the program marble`() async throws {
        let endpoint = try freeEndpoint()
        try await withDirectory { directory in
            try FileManager.default.createDirectory(
                atPath: directory, withIntermediateDirectories: true)
            let settings: [String: Any] = [
                "endpoint": endpoint, "node_endpoints": [endpoint], "cluster_id": "test",
                "data_dir": "\(directory)/data", "sql_library_path": Self.duckDB,
            ]
            let file = "\(directory)/marble.json"
            try JSONSerialization.data(withJSONObject: settings).write(to: URL(filePath: file))
            let db = try await MarbleDatabase.open(
                configurationFile: file, marbleProgram: Self.marbleProgram)
            try await db.write(trades, to: "trades", key: "id")
            #expect(try await db.execute("update trades set price = ? where id = 3", [5]) == 1)
            let rows = db.query(
                "select * from trades where price < ? order by id", as: Trade.self, [100])
            #expect(try await rows.all().map(\.price) == [99.5, 5])
            try await checkWarningsOfFailedView(in: db)
            await db.close()
        }
    }

    private func checkWarningsOfFailedView(in db: MarbleDatabase) async throws {
        struct Row: Decodable { var n: Int }
        try await db.execute("create table notes as select '1' as note")
        try await db.execute("create materialized view v as select note::bigint as n from notes")
        let notices = Mutex<[String]>([])
        db.noticeHandler = { notice in notices.withLock { $0.append(notice) } }
        let reads: [() async throws -> Void] = [
            { _ = try await db.read("v", as: Row.self).all() },
            { _ = try await db.readInParallel("v").all() },
            { _ = try await db.query("from v where n < 0", as: Row.self).all() },
            { try await db.execute("insert into notes select n from v where n < 0") },
            { for try await _ in db.subscribe(to: "v", including: .snapshot) { break } },
        ]
        for (note, count) in [("bad", 1), ("2", 0)] {
            try await db.execute("update notes set note = ?", [note])
            _ = try? await db.execute("refresh materialized view v")
            for (number, read) in reads.enumerated() {
                try await read()
                let found = notices.withLock { exchange(&$0, with: []) }
                #expect(found.count == count, "read \(number)")
                #expect(found.allSatisfy { $0.contains("its rows are outdated") })
            }
        }
    }

    @Test func `a closed database says so`() async throws {
        try await withDirectory { directory in
            let db = try await MarbleDatabase.open(directory)
            await db.close()
            await #expect(throws: MarbleDatabaseError.self) { try await db.tables() }
        }
    }
}
