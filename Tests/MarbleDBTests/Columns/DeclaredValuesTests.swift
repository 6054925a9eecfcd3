import MarbleArrow
import Testing

@testable import MarbleDB

@Suite struct DeclaredValuesTests {
    @Test func `an added column's value that is none of its type is an invalid value`() throws {
        var field: ArrowField = ArrowField("u", .utf8)
        field.metadata["marble.sql_type"] = "UUID"
        let schema: ArrowSchema = ArrowSchema([field])
        let defaults = try ArrowRecordBatch(schema: schema, columns: [ArrowArray(["x"])])
        let error: DatabaseError? = #expect(throws: DatabaseError.self) {
            try TypeDeclarations.normalized(defaults, for: schema, table: "t")
        }
        #expect(error?.reason == .invalidValue)
        #expect(error?.message.hasPrefix(#"table "t": column "u": row 0 "#) == true)
    }
}
