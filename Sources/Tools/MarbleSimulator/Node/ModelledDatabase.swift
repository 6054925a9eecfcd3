internal import MarbleArrow
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOConcurrencyHelpers
internal import NIOCore

/// The database of production on a virtual disk, and a model of what it must hold. Each command of the simulation
/// stands for one of the database's, made of the command's number.
final class ModelledDatabase: Sendable {
    /// The rows that there must be, and the first thing that was wrong.
    private struct Model: Sendable {
        /// nil while there is no such table.
        var keyed: [Int64: Int64]?
        var appended: [Int64]?
        var pinned: (index: RaftIndex, keyed: [Int64: Int64])?
        var flaw: String?
    }

    private static let keyedTable = "keyed"
    private static let appendedTable = "appended"
    private static let keyCount: UInt64 = 300
    private static let keySchema = ArrowSchema([ArrowField("id", .int64, nullable: false)])
    private static let schema = ArrowSchema([
        ArrowField("id", .int64, nullable: false), ArrowField("value", .int64),
        ArrowField("text", .utf8),
    ])

    let production: Database
    private let model = NIOLockedValueBox(Model())

    init(disk: VirtualFileSystem, sealedRowCount: Int) {
        production = Database(
            configuration: DatabaseConfiguration(), fileSystem: disk, directory: "/node/tables",
            sealedRowCount: sealedRowCount, hasThreads: false)
    }

    /// What the database has got wrong so far.
    var flaw: String? {
        if let failure = production.failure { return "the database fails: \(failure)" }
        return model.withLockedValue { $0.flaw }
    }

    // MARK: Commands

    func apply(_ entry: RaftEntry) {
        var random = SplitMix64(seed: CommandPayload.token(of: entry.payload))
        var model = model.withLockedValue { $0 }
        do {
            let (payload, isRefused) = try command(&random, &model, at: entry.index)
            let outcomes = production.apply([
                RaftEntry(index: entry.index, term: entry.term, kind: .command, payload: payload)
            ])
            let outcome = try WriteOutcome(decoding: outcomes[0])
            if case .failed(let error) = outcome, !isRefused {
                model.flaw = model.flaw ?? "entry \(entry.index) is refused: \(error.message)"
            } else if case .done = outcome, isRefused {
                model.flaw = model.flaw ?? "entry \(entry.index) inserts a key that exists"
            }
        } catch {
            model.flaw = model.flaw ?? "entry \(entry.index) can't be encoded: \(error)"
        }
        self.model.withLockedValue { $0 = model }
        if random.chance(1, in: 32) { check(&random) }
    }

    /// The command that a number stands for, and what the model makes of it.
    private func command(
        _ random: inout SplitMix64, _ model: inout Model, at index: RaftIndex
    ) throws -> (payload: ByteBuffer, isRefused: Bool) {
        guard var rows = model.keyed else {
            model.keyed = [:]
            return (try create(Self.keyedTable, primaryKey: ["id"]), false)
        }
        guard let appended = model.appended else {
            model.appended = []
            return (try create(Self.appendedTable, primaryKey: []), false)
        }
        let value = Int64(bitPattern: random.next() >> 1)
        let keys = (0...random.next(below: 40)).map { _ in
            Int64(random.next(below: Self.keyCount))
        }
        switch random.next(below: 64) {
        case 0:
            model.keyed = nil
            return (try production.dropTableCommand(name: Self.keyedTable), false)
        case 1: return (try production.commands.compactTableCommand(name: Self.keyedTable), false)
        // Pins are never given back, and a database keeps a hundred.
        case 2...3 where index < 1500:
            model.pinned = (index, rows)
            return (try production.commands.pinCommand(for: .seconds(3600)), false)
        case 4..<12:
            for key in keys { rows[key] = nil }
            model.keyed = rows
            let batch = Self.batch(keys, value).select([0])
            return (try write(batch, Self.keyedTable, "delete"), false)
        case 12..<20:
            let isRefused = Set(keys).count < keys.count || keys.contains { rows[$0] != nil }
            if !isRefused { for key in keys { rows[key] = value } }
            model.keyed = rows
            return (try write(Self.batch(keys, value), Self.keyedTable, "insert"), isRefused)
        case 20..<28:
            model.appended = appended + keys
            return (try write(Self.batch(keys, value), Self.appendedTable, "upsert"), false)
        default:
            for key in keys { rows[key] = value }
            model.keyed = rows
            return (try write(Self.batch(keys, value), Self.keyedTable, "upsert"), false)
        }
    }

    private func create(_ name: String, primaryKey: [String]) throws -> ByteBuffer {
        try production.createTableCommand(
            name: name, schemaMessage: ByteBuffer(bytes: ArrowIPC.encodeSchema(Self.schema)),
            primaryKey: primaryKey)
    }

    private static func batch(_ keys: [Int64], _ value: Int64) -> ArrowRecordBatch {
        var builder = ArrowRecordBatchBuilder(schema: schema)
        for key in keys {
            builder.columns[0].append(key)
            builder.columns[1].append(value)
            builder.columns[2].append("\(key) of \(value)")
        }
        return builder.finish()
    }

    private func write(
        _ batch: ArrowRecordBatch, _ table: String, _ operation: String
    ) throws -> ByteBuffer {
        let schema = batch.columns.count == 1 ? Self.keySchema : Self.schema
        let writer = try production.writer(
            table: table, schemaMessage: ByteBuffer(bytes: ArrowIPC.encodeSchema(schema)))
        let encoded = ArrowIPC.encodeRecordBatch(batch)
        var body = ByteBuffer()
        for segment in encoded.segments { segment.withUnsafeBytes { _ = body.writeBytes($0) } }
        let payload = try writer.encode(
            dataHeader: ByteBuffer(bytes: encoded.header), dataBody: body,
            appMetadata: ByteBuffer(string: #"{"operation": "\#(operation)"}"#))
        guard let payload else { throw RaftError(.malformed, "an invalid batch") }
        return payload
    }

    // MARK: Reads

    /// Compares what the database answers with the model.
    func check(_ random: inout SplitMix64) {
        let known = model.withLockedValue { $0 }
        guard known.flaw == nil else { return }
        let flaw: String?
        do { flaw = try Self.flaw(of: production, known, &random) } catch {
            flaw = "a read fails: \(error)"
        }
        if let flaw {
            model.withLockedValue { $0.flaw = "at entry \(production.lastApplied): \(flaw)" }
        }
    }

    private static func flaw(
        of database: Database, _ model: Model, _ random: inout SplitMix64
    ) throws -> String? {
        if let rows = model.keyed {
            var request = ScanRequest(table: keyedTable)
            if try read(database, request) != sorted(rows) { return "a read of all rows" }
            let key = Int64(random.next(below: keyCount))
            request.condition = "id = \(key)"
            if try read(database, request) != sorted(rows.filter { $0.key == key }) {
                return "the row with the key \(key)"
            }
            request.condition = "id >= \(key) and text like '%of%'"
            request.order = .keyDescending
            if try read(database, request) != sorted(rows.filter { $0.key >= key }).reversed() {
                return "the rows from the key \(key) on, backwards"
            }
        }
        if let rows = model.appended,
            try read(database, ScanRequest(table: appendedTable)).map(\.id) != rows
        {
            return "rows without a key"
        }
        if let (index, rows) = model.pinned {
            var request = ScanRequest(table: keyedTable)
            request.pinnedIndex = index
            if try read(database, request) != sorted(rows) { return "the state at entry \(index)" }
        }
        return nil
    }

    private struct Row: Equatable {
        var id: Int64
        var value: Int64
    }

    private static func sorted(_ rows: [Int64: Int64]) -> [Row] {
        rows.map { Row(id: $0.key, value: $0.value) }.sorted { $0.id < $1.id }
    }

    private static func read(_ database: Database, _ request: ScanRequest) throws -> [Row] {
        let scan = try database.scan(request)
        var rows: [Row] = []
        while let batch = try scan.next() {
            for row in 0..<batch.rowCount {
                rows.append(
                    Row(id: batch.columns[0].int64(at: row), value: batch.columns[1].int64(at: row))
                )
            }
        }
        return rows
    }

    // MARK: Snapshots

    private struct Capture: RaftSnapshotCapture {
        var model: ByteBuffer
        var database: any RaftSnapshotCapture

        func write(to sink: (ByteBuffer) throws -> Void) throws {
            try sink(model)
            try database.write(to: sink)
        }
    }

    func snapshot() throws -> any RaftSnapshotCapture {
        let model = model.withLockedValue { $0 }
        var chunk = ByteBuffer()
        chunk.writeInteger(model.keyed.map { Int64($0.count) } ?? -1)
        for row in Self.sorted(model.keyed ?? [:]) {
            chunk.writeMultipleIntegers(row.id, row.value)
        }
        chunk.writeInteger(model.appended.map { Int64($0.count) } ?? -1)
        for id in model.appended ?? [] { chunk.writeInteger(id) }
        return Capture(model: chunk, database: try production.snapshot())
    }

    func restore(from snapshot: any RaftSnapshotSource, index: RaftIndex) throws {
        guard var chunk = try snapshot.next() else {
            throw RaftError(.malformed, "a snapshot without a database")
        }
        try production.restore(from: snapshot, index: index)
        var restored = Model()
        if let count = chunk.readInteger(as: Int64.self), count >= 0 {
            restored.keyed = [:]
            for _ in 0..<count {
                guard let (id, value) = chunk.readMultipleIntegers(as: (Int64, Int64).self) else {
                    break
                }
                restored.keyed?[id] = value
            }
        }
        if let count = chunk.readInteger(as: Int64.self), count >= 0 {
            restored.appended = (0..<count).compactMap { _ in chunk.readInteger() }
        }
        model.withLockedValue { $0 = restored }
        var random = SplitMix64(seed: index)
        check(&random)
    }

    func missingFiles(for snapshot: any RaftSnapshotSource) throws -> [RaftStateFile] {
        _ = try snapshot.next()
        return try production.missingFiles(for: snapshot)
    }
}
