import MarbleArrow
import MarbleFlight
import MarbleSQLSyntax
import Testing

@testable import MarbleSQLService

@Suite struct PartitionKeyTests {
    private func metadata(_ key: SQLPartitionKey, primaryKey: [String]) throws -> ArrowMetadata {
        let names = ["Day", "id", "note", "é", "a,b", " c", "*"]
        let schema = ArrowSchema(names.map { ArrowField($0, .int32) })
        return try key.applied(to: schema, primaryKey: primaryKey).metadata
    }

    @Test func `the metadata spells the columns as the schema does`() throws {
        #expect(
            try metadata(.columns(["ID", "day"]), primaryKey: ["Day", "id"])
                == ["marble.partition_by": "id,Day", "marble.primary_key": "Day,id"])
        #expect(try metadata(.keyless, primaryKey: []) == ["marble.partition_by": "*"])
        #expect(
            try metadata(.columns(["id"]), primaryKey: ["id", "a,b"])
                == ["marble.partition_by": "id"])
    }

    @Test(arguments: [
        (SQLPartitionKey.keyless, ["id"], "only for a table without a primary key"),
        (.columns(["id"]), [], "declare a PRIMARY KEY"),
        (.columns(["note"]), ["id"], "not part of the primary key"),
        (.columns(["absent"]), ["id"], "doesn't exist"), (.columns(["É"]), ["é"], "doesn't exist"),
        (.columns(["id", "ID"]), ["id"], "repeated"), (.columns(["a,b"]), ["a,b"], "another name"),
        (.columns([" c"]), [" c"], "another name"), (.columns(["*"]), ["*"], "another name"),
    ])
    func `a partition key that doesn't fit the table is refused`(
        key: SQLPartitionKey, primaryKey: [String], words: String
    ) {
        let error = #expect(throws: FlightError.self) { try metadata(key, primaryKey: primaryKey) }
        #expect(error?.code == .invalidArgument)
        #expect(error?.message.contains(words) == true, "\(error?.message ?? "")")
    }
}
