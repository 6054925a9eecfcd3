import ArgumentParser
import Foundation
import MarbleArrow
import MarbleDB
import MarbleEnvironment
import MarbleFlight
import MarbleReplication
import NIOCore

/// Writes and reads a table of the database in this process: without Raft, its log, and a network.
///
/// Rows have a key of 16 bytes and a value of 100, as in RocksDB's `db_bench`. Keys are random numbers below `--rows`, so
/// that some come twice.
struct StoreCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "store", abstract: "Measures the storage engine, with a key-value workload.")

    @Option(help: "The number of rows to write.")
    var rows = 1_000_000

    @Option(help: "The number of rows per batch.")
    var batchRows = 1000

    @Option(help: "The number of rows to read individually.")
    var reads = 100_000

    @Option(help: "The directory for the files, which is removed on exit.")
    var directory: String

    private static let schema = ArrowSchema([
        ArrowField("key", .fixedSizeBinary(byteWidth: 16), nullable: false),
        ArrowField("value", .binary, nullable: false),
    ])

    func run() throws {
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let database = Database(directory: directory)
        var store = LoadedStore(database: database, rowCount: rows, batchRowCount: batchRows)
        try store.create(Self.schema)
        try report("fill", store.write(Self.schema))
        try report("overwrite", store.write(Self.schema))
        try report("readseq", store.scan())
        try report("readrandom", store.read(count: reads))
    }

    private func report(_ name: String, _ result: StoreResult) throws {
        var named = result
        named.benchmark = name
        try printJSON(named)
    }
}

private struct StoreResult: Encodable {
    var benchmark = ""
    var rowsPerS: Double
    /// The longest time that one batch, or one read, took.
    var longestMs: Double
    var p99Ms: Double

    init(rowCount: Int, times: [Duration]) {
        let total = times.reduce(.zero, +) / .seconds(1)
        rowsPerS = Double(rowCount) / total
        let sorted = times.sorted()
        longestMs = (sorted.last ?? .zero) / .milliseconds(1)
        p99Ms = (sorted.isEmpty ? .zero : sorted[sorted.count * 99 / 100]) / .milliseconds(1)
    }
}

private struct LoadedStore {
    let database: Database
    let rowCount: Int
    let batchRowCount: Int
    private var index: UInt64 = 0
    private var random = SplitMix64(seed: 1)
    private var maintained = ContinuousClock.now

    init(database: Database, rowCount: Int, batchRowCount: Int) {
        self.database = database
        self.rowCount = rowCount
        self.batchRowCount = batchRowCount
    }

    /// Once a second, as a node does. It is part of the time that is measured.
    private mutating func maintain(at now: ContinuousClock.Instant) {
        guard now - maintained >= .seconds(1) else { return }
        _ = database.maintain()
        maintained = now
    }

    private mutating func apply(_ payload: ByteBuffer) throws {
        index += 1
        let outcomes = database.apply([
            RaftEntry(index: index, term: 1, kind: .command, payload: payload)
        ])
        if case .failed(let error) = try WriteOutcome(decoding: outcomes[0]) { throw error }
    }

    mutating func create(_ schema: ArrowSchema) throws {
        try apply(
            database.createTableCommand(
                name: "rows", schemaMessage: ByteBuffer(bytes: ArrowIPC.encodeSchema(schema)),
                primaryKey: ["key"]))
    }

    private mutating func appendKey(to column: ArrowColumnBuilder) -> UInt64 {
        let number = random.next(below: UInt64(rowCount))
        withUnsafeBytes(of: (number.bigEndian, UInt64(0))) { column.append(bytes: $0) }
        return number
    }

    /// What a client's batch goes through on a leader, but for the log: made, checked, and applied.
    mutating func write(_ schema: ArrowSchema) throws -> StoreResult {
        let writer = try database.writer(
            table: "rows", schemaMessage: ByteBuffer(bytes: ArrowIPC.encodeSchema(schema)))
        var value = [UInt8](repeating: 0, count: 100)
        var times: [Duration] = []
        for _ in 0..<rowCount / batchRowCount {
            let began = ContinuousClock.now
            maintain(at: began)
            var builder = ArrowRecordBatchBuilder(schema: schema, expectedRowCount: batchRowCount)
            for _ in 0..<batchRowCount {
                let number = appendKey(to: builder.columns[0])
                value.withUnsafeMutableBytes { $0.storeBytes(of: number, as: UInt64.self) }
                value.withUnsafeBytes { builder.columns[1].append(bytes: $0) }
            }
            let data = FlightData(batch: builder.finish())
            let payload = try writer.encode(
                dataHeader: data.dataHeader, dataBody: data.dataBody, appMetadata: ByteBuffer())
            if let payload { try apply(payload) }
            times.append(.now - began)
        }
        return StoreResult(rowCount: rowCount, times: times)
    }

    mutating func scan() throws -> StoreResult {
        var count = 0
        var times: [Duration] = []
        for _ in 0..<5 {
            let began = ContinuousClock.now
            maintain(at: began)
            let scan = try database.scan(ScanRequest(table: "rows"))
            while let batch = try scan.next() { count += batch.rowCount }
            times.append(.now - began)
        }
        return StoreResult(rowCount: count, times: times)
    }

    mutating func read(count: Int) throws -> StoreResult {
        var request = ScanRequest(table: "rows")
        request.condition = "key = ?"
        var times: [Duration] = []
        for _ in 0..<count {
            let number = random.next(below: UInt64(rowCount))
            let digits = String(number, radix: 16)
            let key =
                "\\x" + String(repeating: "0", count: 16 - digits.count) + digits
                + "0000000000000000"
            let began = ContinuousClock.now
            maintain(at: began)
            request.parameters = [.text(key)]
            _ = try database.scan(request).next()
            times.append(.now - began)
        }
        return StoreResult(rowCount: count, times: times)
    }
}
