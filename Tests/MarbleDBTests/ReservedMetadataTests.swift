import MarbleArrow
import NIOCore
import Testing

@testable import MarbleDB

@Suite struct ReservedMetadataTests {
    private let log = LoggedDatabase()

    private func message(color: String) -> ByteBuffer {
        DatabaseFixtures.schemaMessage(
            ArrowSchema(DatabaseFixtures.schema.fields, metadata: ["marble.color": color]))
    }

    private func create(_ name: String, color: String) throws {
        try log.commit(
            log.database.createTableCommand(
                name: name, schemaMessage: message(color: color), primaryKey: []))
    }

    @Test
    func
        `a table that an earlier release created with an unknown option can be copied and altered`()
        throws
    {
        #expect(throws: DatabaseError.self) { try create("copy", color: "red") }
        let old = try TableDefinition(
            name: "old", schemaMessage: message(color: "red"), primaryKey: [])
        try log.commit(CommandEncoder.createTable(old, ifNotExists: false))
        try create("copy", color: "red")
        try log.commit(
            log.database.commands.redefineTableCommand(
                name: "old", schemaMessage: message(color: "red"), renamed: [:], defaults: nil))
        #expect(throws: DatabaseError.self) { try create("other", color: "blue") }
    }

    @Test func `a schema is accepted once its unknown options are removed`() throws {
        func schema(_ unknown: ArrowMetadata) -> ArrowSchema {
            let metadata = ArrowMetadata(unknown.entries + [.init(key: "owner", value: "sales")])
            var item = ArrowField("item", .int64)
            item.metadata = metadata
            return ArrowSchema([ArrowField("list", .list(item))], metadata: metadata)
        }
        var old = schema(["marble.color": "red"])
        #expect(ReservedMetadata.removeUnknown(from: &old) == ["marble.color", "marble.color"])
        #expect(old == schema([:]))
        try ReservedMetadata.check(old, of: "restored", in: log.database.catalog.current)
    }
}
