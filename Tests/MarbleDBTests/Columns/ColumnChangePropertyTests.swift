import MarbleArrow
import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import MarbleStore
import NIOCore
import TestTier
import Testing

@testable import MarbleDB

/// Random writes and changes of columns, compared with a model that identifies each column by a number.
@Suite struct ColumnChangePropertyTests {
    private struct Column {
        var identity: Int
        var name: String
        var isText: Bool
        var defaultValue: Int?

        var field: ArrowField { ArrowField(name, isText ? .utf8 : .int64) }

        func array(_ values: [Int?]) throws -> ArrowArray {
            try isText ? ArrowArray(values.map { $0.map { "\($0)" } }) : ArrowArray(values)
        }
    }

    /// Values by the columns' identities; nulls are missing. The key is column 0.
    private typealias Row = [Int: Int]

    private final class Run {
        let log: LoggedDatabase
        let replicaDisk = VirtualFileSystem()
        var replica: Database
        let isKeyed: Bool
        var random: SeededGenerator
        var columns: [Column] = (0..<3).map {
            Column(identity: $0, name: "c\($0)", isText: $0 == 2)
        }
        var nextIdentity: Int = 3
        var rows: [Row] = []
        /// Streams stay open across changes.
        var streams: [(writer: TableWriter, columns: [Column], nextIdentity: Int)] = []
        var pins: [(index: RaftIndex, columns: [Column], rows: [Row])] = []

        static func open(_ disk: VirtualFileSystem) -> Database {
            let database = Database(
                configuration: DatabaseConfiguration(), fileSystem: disk, directory: "tables",
                sealedRowCount: 150, hasThreads: false)
            database.commands.setShardCount(2)
            return database
        }

        init(seed: UInt64) throws {
            random = SeededGenerator(seed: seed)
            isKeyed = seed % 3 != 2
            log = LoggedDatabase(Self.open(VirtualFileSystem()))
            replica = Self.open(replicaDisk)
            var metadata: ArrowMetadata = isKeyed ? ["marble.primary_key": "c0"] : [:]
            if seed % 3 == 1 { metadata["marble.partition_by"] = "c0" }
            try log.commit(
                log.database.createTableCommand(
                    name: "t",
                    schemaMessage: DatabaseFixtures.schemaMessage(
                        ArrowSchema(columns.map(\.field), metadata: metadata)),
                    primaryKey: nil))
        }

        func number(below limit: Int) -> Int { Int.random(in: 0..<limit, using: &random) }

        func write() throws {
            if streams.isEmpty || number(below: 2) == 0 {
                let chosen: [Column] = columns.filter { $0.identity == 0 || number(below: 4) > 0 }
                    .shuffled(using: &random)
                let schema = DatabaseFixtures.schemaMessage(ArrowSchema(chosen.map(\.field)))
                streams.append(
                    (
                        try log.database.writer(table: "t", schemaMessage: schema), chosen,
                        nextIdentity
                    ))
            }
            let stream = streams[max(streams.count - 1 - number(below: 8), 0)]
            let operations: [String] =
                !isKeyed
                ? ["upsert"]
                : stream.columns.count == 1
                    ? ["merge", "delete"] : ["upsert", "upsert", "merge", "merge", "delete"]
            let operation: String = operations[number(below: operations.count)]
            let written: [Row] = (0...number(below: 90)).map { _ in
                var row: Row = [:]
                for column in stream.columns where column.identity == 0 || number(below: 5) > 0 {
                    row[column.identity] = number(below: 400)
                }
                return row
            }
            let (header, body) = DatabaseFixtures.message(
                try ArrowRecordBatch(
                    schema: ArrowSchema(stream.columns.map(\.field)),
                    columns: stream.columns.map { column in
                        try column.array(written.map { $0[column.identity] })
                    }))
            let metadata = ByteBuffer(string: #"{"operation": "\#(operation)"}"#)
            try log.commit(
                #require(
                    try stream.writer.encode(
                        dataHeader: header, dataBody: body, appMetadata: metadata)))
            for var row in written {
                let position: Int? = isKeyed ? rows.firstIndex { $0[0] == row[0] } : nil
                let old: Row = position.map { rows.remove(at: $0) } ?? [:]
                for column in columns
                where !stream.columns.contains(where: { $0.identity == column.identity }) {
                    row[column.identity] =
                        operation == "merge"
                        ? old[column.identity]
                        : column.identity >= stream.nextIdentity ? column.defaultValue : nil
                }
                if operation != "delete" { rows.append(row) }
            }
        }

        /// Names come from a small pool, so that they are reused and swapped.
        func changeColumns() throws {
            var next: [Column] = columns.filter { $0.identity == 0 || number(below: 5) > 0 }
            let keptCount: Int = next.count
            for _ in 0..<min(number(below: 3), 6 - keptCount) {
                next.append(
                    Column(
                        identity: nextIdentity, name: "", isText: number(below: 2) == 0,
                        defaultValue: number(below: 2) == 0 ? nil : number(below: 400)))
                nextIdentity += 1
            }
            var renamed: [String: String] = [:]
            // An added column can't have the name of one that the same change drops: it would be that column.
            var names: [String] = (0..<12).map { "c\($0)" }.shuffled(using: &random)
            var defaults: [(field: ArrowField, value: ArrowArray)] = []
            for position in next.indices.reversed() {
                let isAdded: Bool = position >= keptCount
                let free: Int = try #require(
                    names.firstIndex { name in !isAdded || !columns.contains { $0.name == name } })
                let name: String = names.remove(at: free)
                if !isAdded { renamed[name] = next[position].name }
                next[position].name = name
                guard isAdded, let value = next[position].defaultValue else { continue }
                defaults.append((next[position].field, try next[position].array([value])))
                for row in rows.indices { rows[row][next[position].identity] = value }
            }
            if number(below: 2) == 0 { next.shuffle(using: &random) }
            let metadata: ArrowMetadata = try log.database.table(named: "t").schema.metadata
            let command: ByteBuffer = try log.database.commands.redefineTableCommand(
                name: "t",
                schemaMessage: DatabaseFixtures.schemaMessage(
                    ArrowSchema(next.map(\.field), metadata: metadata)),
                renamed: renamed,
                defaults: defaults.isEmpty
                    ? nil
                    : ArrowRecordBatch(
                        schema: ArrowSchema(defaults.map(\.field)), columns: defaults.map(\.value)))
            #expect(CommandFormat.operation(of: command) == .changeColumns)
            try log.commit(command)
            columns = next
        }

        /// Without threads, a snapshot would wait forever for a merge whose input is another unfinished merge.
        func catchUp() {
            for entry in log.entries where entry.index > replica.lastApplied {
                if CommandFormat.operation(of: entry.payload) != .changeColumns {
                    replica.runFileJobs()
                }
                _ = replica.apply([entry])
            }
        }

        /// Merges are left unfinished, so that the restored replica has to repeat them with their former columns.
        func restartReplica() throws {
            if number(below: 2) == 0 {
                try log.commit(log.database.commands.compactTableCommand(name: "t"))
                try changeColumns()
            }
            catchUp()
            replica.runFileJobs(merges: false)
            let (snapshot, index) = (try SnapshotChunks(of: replica), replica.lastApplied)
            replica.close()
            replica = Self.open(replicaDisk)
            try replica.restore(from: snapshot, index: index)
            replica.snapshotsKept([index])
        }

        func expect(
            _ rows: [Row], _ columns: [Column], in database: Database, _ request: ScanRequest
        ) throws {
            let scan: TableScan = try database.scan(request)
            #expect(scan.schema.fields == columns.map(\.field))
            var found: [[Int?]] = []
            while let batch = try scan.next() {
                found += (0..<batch.rowCount).map { row in
                    zip(columns, batch.columns).map { column, values in
                        values.isNull(row)
                            ? nil
                            : column.isText
                                ? Int(values.string(at: row)) : Int(values.int64(at: row))
                    }
                }
            }
            let ordered: [Row] =
                isKeyed ? rows.sorted { $0[0, default: 0] < $1[0, default: 0] } : rows
            let isAsExpected: Bool =
                found == ordered.map { row in columns.map { row[$0.identity] } }
            try #require(isAsExpected, "\(request.json) at \(database.lastApplied)")
        }

        func check(_ database: Database) throws {
            try expect(rows, columns, in: database, ScanRequest(table: "t"))
            for column in columns {
                let value: Int? =
                    rows.isEmpty ? nil : rows[number(below: rows.count)][column.identity]
                let other: Column = columns[number(below: columns.count)]
                var request = ScanRequest(table: "t")
                request.columns = [other.name]
                request.condition =
                    column.name
                    + (value.map { column.isText ? " = '\($0)'" : " = \($0)" } ?? " IS NULL")
                try expect(
                    rows.filter { $0[column.identity] == value }, [other], in: database, request)
            }
        }
    }

    @Test(arguments: 0..<tiered(quick: 2, slow: 6) as Range<UInt64>)
    func `rows, pins and replicas follow the columns through seals, compactions and restarts`(
        seed: UInt64
    ) throws {
        let run = try Run(seed: seed)
        let database: Database = run.log.database
        for step in 0..<110 {
            switch run.number(below: 14) {
            case 0, 1, 2: try run.changeColumns()
            case 3: database.runFileJobs(merges: run.number(below: 2) == 0)
            case 4: try run.log.commit(database.commands.compactTableCommand(name: "t"))
            case 5: try run.restartReplica()
            case 6 where run.pins.count < 2:
                let pin: ByteBuffer = try database.commands.pinCommand(for: .seconds(600))
                run.pins.append((try run.log.commit(pin).index, run.columns, run.rows))
            default: try run.write()
            }
            guard step % 10 == 9 else { continue }
            run.catchUp()
            try run.check(step % 20 == 9 ? database : run.replica)
        }
        for pin in run.pins {
            var request = ScanRequest(table: "t")
            request.pinnedIndex = pin.index
            try run.expect(pin.rows, pin.columns, in: database, request)
        }

        run.catchUp()
        let files: [[String: ByteBuffer]] = try [database, run.replica].map { database in
            while database.runFileJobs() {}
            database.storage.placeFiles()
            try run.check(database)
            return try Dictionary(
                uniqueKeysWithValues: database.storage.tableFiles.map { _, file in
                    (file.name, try database.readFile(file.name, at: 0, byteCountMax: .max))
                })
        }
        let haveSameFiles: Bool = files[0] == files[1]
        #expect(!files[0].isEmpty && haveSameFiles)
        #expect(run.replica.stateHash() == database.stateHash())
    }
}
