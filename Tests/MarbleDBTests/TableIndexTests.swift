import MarbleArrow
import Testing

@testable import MarbleDB

/// Reads of tables that have indexes and constraints.
@Suite struct TableIndexTests {
    private let log = LoggedDatabase()
    private let fields: [ArrowField] = [ArrowField("id", .int64), ArrowField("tiny", .int8)]

    private func create(with metadata: ArrowMetadata) throws {
        try log.commit(
            log.database.createTableCommand(
                name: "t",
                schemaMessage: DatabaseFixtures.schemaMessage(
                    ArrowSchema(fields, metadata: metadata)),
                primaryKey: []))
    }

    @Test(arguments: [
        ("tiny is null", 998), ("tiny = 1 or tiny is null", 999), ("tiny is distinct from 1", 999),
        ("tiny in (0, 1)", 2),
    ])
    func `an index on a one-byte column doesn't hide nulls`(condition: String, count: Int) throws {
        try create(with: ["marble.indexes": #"[{"columns": ["tiny"]}]"#])
        var rows = ArrowRecordBatchBuilder(schema: ArrowSchema(fields))
        for id in 0..<Int64(1000) {
            let tiny: ArrowValue = id < 2 ? .int(id) : .null
            rows.columns[0].append(id)
            rows.columns[1].append(tiny)
        }
        try log.commit(log.payload(rows.makeBatch()))
        var request = ScanRequest(table: "t")
        request.condition = condition
        let scan: TableScan = try log.database.scan(request)
        var found: Int = 0
        while let batch = try scan.next() { found += batch.rowCount }
        #expect(found == count)
    }

    @Test func `a change feed doesn't carry the table's constraints`() throws {
        try create(with: ["marble.unique": #"[{"columns": ["id"]}]"#, "owner": "me"])
        let schema: ArrowSchema = try log.database.changes.subscribe(
            to: "t", columns: nil, after: nil, options: ChangeOptions()
        ).schema
        #expect(schema.metadata["marble.unique"] == nil)
        #expect(schema.metadata["owner"] == "me")
    }
}
