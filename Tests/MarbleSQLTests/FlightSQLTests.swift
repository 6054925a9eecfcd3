import MarbleArrow
import MarbleFlight
import MarbleProtobuf
import NIOCore
import Testing

@testable import MarbleFlightSQL
@testable import MarbleSQLProcess

/// The messages of Flight SQL, and what is answered about tables.
@Suite struct FlightSQLTests {
    private let catalog: SQLCatalog = {
        var catalog = SQLCatalog()
        catalog.tables = [
            SQLCatalog.Table(
                name: SQLCatalog.Name(name: "a_b"),
                schemaMessage: ByteBuffer(
                    bytes: ArrowIPC.encodeSchema(ArrowSchema([ArrowField("id", .int64)]))),
                primaryKey: ["id"], rowCount: 0)
        ]
        return catalog
    }()

    private func message(_ name: String, _ fill: (inout ProtobufWriter) -> Void = { _ in })
        -> ByteBuffer
    {
        FlightSQLCommand.encode(name, fill)
    }

    @Test func `a command is told from JSON and read`() throws {
        let bytes = message("CommandStatementQuery") { $0.string(1, "select 1") }
        #expect(FlightSQLCommand.isCommand(bytes))
        #expect(!FlightSQLCommand.isCommand(ByteBuffer(string: #"{"sql": "select 1"}"#)))
        guard case .statementQuery("select 1", nil) = try FlightSQLCommand(decoding: bytes) else {
            return #expect(Bool(false))
        }
    }

    @Test func `a message that isn't known is named`() {
        let error = #expect(throws: FlightError.self) {
            try FlightSQLCommand(decoding: message("CommandStatementSubstraitPlan"))
        }
        #expect(error?.code == .unimplemented)
        #expect(error?.message.contains("Substrait") == true)
    }

    @Test func `damaged messages are refused`() throws {
        let bytes = message("CommandGetTables") {
            $0.string(2, "%")
            $0.string(3, "a%")
            $0.element(4, "TABLE")
            $0.flag(5, true)
        }
        func refusal(of damaged: ByteBuffer) -> FlightError? {
            do throws(FlightError) {
                _ = try FlightSQLCommand(decoding: damaged)
                return nil
            } catch {
                return error
            }
        }
        func filter(of bytes: ByteBuffer) throws -> String {
            String(
                reflecting: try FlightSQLTableFilter(ProtobufFields(ProtobufFields(bytes).bytes(2)))
            )
        }
        #expect(refusal(of: bytes) == nil)
        let withoutFields = message("CommandGetTables")
        for position in 0..<bytes.readableBytes {
            // The type's name alone is a whole message.
            let prefix = bytes.slice(0..<position)
            let expected: FlightStatusCode? = prefix == withoutFields ? nil : .invalidArgument
            #expect(refusal(of: prefix)?.code == expected, "\(position) bytes")
            // 0xFF is invalid as text, in a field's key and at the end, and too much as a length.
            var damaged = bytes
            damaged.setInteger(UInt8(0xFF), at: bytes.readerIndex + position)
            #expect(refusal(of: damaged)?.code == .invalidArgument, "byte \(position)")
            // There is no checksum, so other values may give another command.
            for value: UInt8 in [0, 0x7F, 0x80]
            where value != bytes.getInteger(at: bytes.readerIndex + position) {
                damaged.setInteger(value, at: bytes.readerIndex + position)
                #expect(
                    try refusal(of: damaged) != nil || filter(of: damaged) != filter(of: bytes),
                    "byte \(position)")
            }
        }
    }

    @Test(arguments: [
        ("", "", true), ("a", "", false), ("abc", "a%", true), ("abc", "%c", true),
        ("abc", "a_c", true), ("abc", "_", false), ("aXbXc", "a%b%c", true),
        ("aaab", "%ab", true), ("abc", "%%", true), ("ab", "ab_", false),
        ("a_c", #"a\_c"#, true), ("abc", #"a\_c"#, false),
        ("ab", #"a%\"#, true), ("ab", #"a\%"#, false), ("abab", "%b", true), ("a", "%__", false),
    ])
    func `patterns have wildcards`(name: String, pattern: String, fits: Bool) {
        #expect(FlightSQLTableFilter.matches(name, pattern) == fits)
    }

    @Test func `a pattern of many wildcards is quick`() {
        let name = String(repeating: "a", count: 5000)
        #expect(!FlightSQLTableFilter.matches(name, String(repeating: "%a", count: 500) + "b"))
    }

    /// JDBC's driver needs all of these, and reads no further than to the first one that it doesn't know.
    @Test func `all that drivers ask about the server is answered, in order`() throws {
        guard
            case .metadata(let question) = try FlightSQLCommand(
                decoding: message("CommandGetSqlInfo"))
        else { return #expect(Bool(false)) }
        let answer = try question.answer(catalog, version: "1")
        let codes = (0..<answer.rowCount).map { answer.columns[0].value(at: $0) }
        #expect(codes.suffix(77) == (500...576).map { .uint($0) })
    }

    @Test(arguments: [
        "CommandGetSqlInfo", "CommandGetXdbcTypeInfo", "CommandGetCatalogs", "CommandGetDbSchemas",
        "CommandGetTables", "CommandGetTableTypes", "CommandGetPrimaryKeys",
        "CommandGetExportedKeys", "CommandGetImportedKeys", "CommandGetCrossReference",
    ])
    func `each question is answered with the columns that it announces`(name: String) throws {
        let bytes = message(name) { if name == "CommandGetPrimaryKeys" { $0.string(3, "a_b") } }
        guard case .metadata(let question) = try FlightSQLCommand(decoding: bytes) else {
            return #expect(Bool(false))
        }
        let answer = try question.answer(catalog, version: "1")
        #expect(answer.schema == question.schema)
        let isAboutForeignKeys = answer.schema.index(of: "fk_key_name") != nil
        #expect((answer.rowCount == 0) == isAboutForeignKeys)
    }
}
