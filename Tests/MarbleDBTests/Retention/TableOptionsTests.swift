import MarbleArrow
import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import NIOCore
import Testing

@testable import MarbleDB

@Suite struct TableOptionsTests {
    @Test(arguments: [
        ("30 days", 2_592_000_000), ("5 seconds", 5000), (" 1.5H ", 5_400_000), ("250ms", 250),
        ("1 day 12 hours", 129_600_000), ("2 months", 5_184_000_000), ("1 year", 31_536_000_000),
    ])
    func `an interval is the sum of its terms`(text: String, milliseconds: Int) {
        #expect(OptionQuantity.duration(text) == .milliseconds(milliseconds))
    }

    @Test(arguments: [
        "", "30", "days", "0 s", "-1 day", "1 m", "1 day 2", "1e3 s", "1..5 h", "1001 years",
        "٣ days", "1 day,",
    ])
    func `anything else is no interval`(text: String) {
        #expect(OptionQuantity.duration(text) == nil)
    }

    @Test func `a size has an optional unit`() {
        let texts = ["1000", "10 GiB", "2MB", "0", "1 MB 1 kB", "5 rows", "99999999999 TiB"]
        #expect(
            texts.map(OptionQuantity.byteCount) == [1000, 10 << 30, 2_000_000, nil, nil, nil, nil])
    }

    @Test(arguments: [
        (
            ["retention": "1 day"],
            #"requires retention_column; specify a timestamp or date column, such as "at""#
        ),
        (["retention": "1 day", "retention_column": "id"], "has the type int64"),
        (["retention": "1 day", "retention_column": "At"], "no such column"),
        (["retention": "soon", "retention_column": "at"], #"retention is "soon""#),
        (["retention_column": "at"], "no effect without retention"),
        (["keep_changes_bytes": "5"], "no effect without keep_changes"),
        (["compression": "zip"], "auto or none"), (["add_columns": "1"], "true or false"),
    ])
    func `a table with a wrong option is refused`(options: [String: String], words: String) {
        let error = #expect(throws: DatabaseError.self) { try TimedTable(options: options) }
        #expect(error?.code == .invalidArgument)
        #expect(error?.message.contains(words) == true, "\(error?.message ?? "")")
    }

    @Test func `options survive changes of the table, and a snapshot`() throws {
        let table = try TimedTable()
        let (log, commands) = (table.log, table.database.commands)
        let id = try table.table.writeID
        try table.set(["compression": "none"])
        #expect(try table.table.writeID == id)
        try log.commit(commands.truncateTableCommand(name: "t"))
        try log.commit(commands.partitionTableCommand(name: "t", partitionBy: "id"))
        let columns = ArrowSchema([
            ArrowField("seen", TimedTable.fields[1].type), TimedTable.fields[0],
        ])
        try log.commit(
            commands.redefineTableCommand(
                name: "t", schemaMessage: DatabaseFixtures.schemaMessage(columns),
                renamed: ["seen": "at"], defaults: nil))
        try log.commit(commands.renameTableCommand(name: "t", to: "u"))
        table.settle()
        let restored = TimedTable.database(on: table.disk)
        try restored.restore(
            from: SnapshotChunks(of: table.database), index: table.database.lastApplied)
        for database in [table.database, restored] {
            let description = try database.table(named: "u")
            #expect(description.options.retention == .init(period: .seconds(100), column: "seen"))
            #expect(description.options.compression == TableCompression.none)
            #expect(description.schema.metadata["marble.retention_column"] == "seen")
        }
        #expect(restored.stateHash() == table.database.stateHash())
    }

    @Test func `the retention column can be dropped only after a reset`() throws {
        let table = try TimedTable()
        func drop() throws -> ByteBuffer {
            try table.database.commands.redefineTableCommand(
                name: "t",
                schemaMessage: DatabaseFixtures.schemaMessage(ArrowSchema([TimedTable.fields[0]])),
                renamed: [:], defaults: nil)
        }
        #expect(#expect(throws: DatabaseError.self) { try drop() }?.code == .failedPrecondition)
        try table.set(["retention": nil])
        #expect(try table.table.schema.metadata.isEmpty)
        let overtaken = try drop()
        try table.set(["retention": "1 day", "retention_column": "at"])
        #expect(throws: DatabaseError.self) { try table.log.commit(overtaken) }
        #expect(try table.table.schema.fields == TimedTable.fields)
    }

    @Test(arguments: ["5 seconds", "nonsense"])
    func `metadata that an earlier release stored has no effect`(period: String) throws {
        let log = LoggedDatabase()
        let schema = ArrowSchema(
            TimedTable.fields,
            metadata: ["marble.retention": period, "marble.retention_column": "at"])
        let definition = try TableDefinition(
            name: "t", schemaMessage: DatabaseFixtures.schemaMessage(schema), primaryKey: [])
        try log.commit(CommandEncoder.createTable(definition, ifNotExists: false))
        let restored = Database()
        try restored.restore(from: SnapshotChunks(of: log.database), index: 1)
        #expect(try restored.table(named: "t").options.retention == nil)
        #expect(try restored.table(named: "t").schema.metadata == schema.metadata)
        let change = try OptionChange([("compression", "none")], table: "t")
        try log.commit(log.database.commands.setOptionsCommand(name: "t", change).command)
        #expect(
            try log.database.table(named: "t").schema.metadata == ["marble.compression": "none"])
    }

    @Test func `options need all members to know them`() throws {
        let table = try TimedTable(options: [:])
        table.database.setMemberFeatures {
            RaftFeatures([.replication, .database]).subtracting(.streamTables)
        }
        let schema = ArrowSchema(TimedTable.fields, metadata: ["marble.compression": "none"])
        let errors = [
            #expect(throws: DatabaseError.self) { try table.set(["compression": "none"]) },
            #expect(throws: DatabaseError.self) {
                try table.database.createTableCommand(
                    name: "u", schemaMessage: DatabaseFixtures.schemaMessage(schema), primaryKey: []
                )
            },
        ]
        #expect(errors.map { $0?.reason } == [.upgradeRequired, .upgradeRequired])
    }
}
