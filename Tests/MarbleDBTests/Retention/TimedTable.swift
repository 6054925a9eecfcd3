import MarbleArrow
import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import MarbleStore
import NIOCore

@testable import MarbleDB

/// A database with files and the table `t`, whose rows have an ID and a time in seconds. Its jobs run only on request.
final class TimedTable {
    struct Row: Hashable {
        var id: Int64
        var time: Int64?
    }

    enum Kind: CaseIterable {
        case keyless, keyed, partitionedKeyless, partitionedKeyed

        var isKeyed: Bool { self == .keyed || self == .partitionedKeyed }
        var partitionKey: String? {
            self == .partitionedKeyed ? "id" : self == .partitionedKeyless ? "*" : nil
        }
    }

    static let fields = [
        ArrowField("id", .int64), ArrowField("at", .timestamp(.second, timezone: nil)),
    ]
    static let retention = ["retention": "100 seconds", "retention_column": "at"]

    let disk = VirtualFileSystem()
    let log: LoggedDatabase
    var database: Database { log.database }

    init(_ kind: Kind = .keyed, options: [String: String] = retention, sealedRowCount: Int = 100)
        throws
    {
        log = LoggedDatabase(Self.database(on: disk, sealedRowCount: sealedRowCount))
        var metadata = ArrowMetadata()
        for (name, text) in options.sorted(by: <) { metadata["marble." + name] = text }
        metadata["marble.partition_by"] = kind.partitionKey
        try log.commit(
            database.createTableCommand(
                name: "t",
                schemaMessage: DatabaseFixtures.schemaMessage(
                    ArrowSchema(Self.fields, metadata: metadata)),
                primaryKey: kind.isKeyed ? ["id"] : []))
    }

    static func database(
        on disk: VirtualFileSystem = VirtualFileSystem(), sealedRowCount: Int = 100
    ) -> Database {
        let database = Database(
            configuration: DatabaseConfiguration(), fileSystem: disk, directory: "tables",
            sealedRowCount: sealedRowCount, hasThreads: false)
        database.commands.setShardCount(3)
        return database
    }

    static func time(_ seconds: Int64) -> CommitTime {
        CommitTime(microseconds: seconds * 1_000_000)
    }

    var table: Table { get throws { try database.catalog.find("t") } }

    /// Rows whose times are their IDs.
    static func ascending(_ ids: Range<Int64>) -> [Row] { ids.map { Row(id: $0, time: $0) } }

    static func batch(_ rows: [Row]) -> ArrowRecordBatch {
        var builder = ArrowRecordBatchBuilder(schema: ArrowSchema(fields))
        for row in rows {
            builder.columns[0].append(row.id)
            builder.columns[1].append(row.time.map(ArrowValue.int) ?? .null)
        }
        return builder.finish()
    }

    func write(_ rows: [Row], _ operation: String = "upsert") throws {
        try log.commit(
            log.payload(Self.batch(rows), appMetadata: #"{"operation": "\#(operation)"}"#))
    }

    /// Returns the number of rows that have expired.
    @discardableResult
    func expire(at seconds: Int64) throws -> Int {
        try log.commit(CommandEncoder.expireRows(id: table.writeID, at: Self.time(seconds)))
            .rowCount
    }

    func set(_ values: KeyValuePairs<String, String?>) throws {
        let change = try OptionChange(values.map { ($0.key, $0.value) }, table: "t")
        try log.commit(database.commands.setOptionsCommand(name: "t", change).command)
    }

    /// Writes all pending files, puts them in place, and releases the dead ones.
    static func settle(_ database: Database) {
        while database.runFileJobs() {}
        for _ in 0..<3 { _ = database.maintain() }
    }

    func settle() { Self.settle(database) }

    static func files(_ database: Database) -> [String] {
        database.storage.tableFiles.map(\.file.name).sorted()
    }

    var files: [String] { Self.files(database) }

    static func rows(_ database: Database, _ request: ScanRequest = ScanRequest(table: "t")) throws
        -> [Row]
    {
        let scan = try database.scan(request)
        var rows: [Row] = []
        while let batch = try scan.next() {
            let (ids, times) = (batch.columns[0], batch.columns[1])
            rows += (0..<batch.rowCount).map {
                Row(id: ids.int64(at: $0), time: times.isNull($0) ? nil : times.int64(at: $0))
            }
        }
        return rows
    }

    var rows: [Row] { get throws { try Self.rows(database) } }
}
