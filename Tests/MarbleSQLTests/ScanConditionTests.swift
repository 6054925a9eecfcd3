import MarbleArrow
import Testing

@testable import MarbleSQLProcess

/// What a scan may leave out, by a statement's syntax tree.
@Suite struct ScanConditionTests {
    private static let column = #"{"type": "COLUMN_REF", "column_names": ["a"]}"#
    private static let table =
        #"{"type": "BASE_TABLE", "alias": "", "sample": null, "table_name": "T", "column_name_alias": []}"#

    private func condition(
        _ condition: String, from: String = Self.table, _ type: ArrowType = .int64
    ) throws -> String? {
        let tree =
            #"{"type": "SELECT_NODE", "sample": null, "from_table": \#(from), "where_clause": \#(condition)}"#
        // DuckDB writes no white space.
        let parsed = SQLSyntaxTree(json: tree.replacing(#"": "#, with: #"":"#))
        return SQLSyntax([parsed], parameters: [.text("it's")]).conditions["T"]?.first?.text(
            for: ArrowField("a", type))
    }

    /// DuckDB 1.5 and 2.0 write constants in two ways.
    @Test(arguments: [
        (#"{"type": "VALUE_CONSTANT", "literal": {"kind": "INTEGER", "text": "5"}}"#, "5"),
        (
            #"{"type": "VALUE_CONSTANT", "value": {"type": {"id": "INTEGER"}, "is_null": false, "value": 5}}"#,
            "5"
        ),
        (#"{"type": "VALUE_CONSTANT", "literal": {"kind": "STRING", "text": "a'b"}}"#, "'a''b'"),
        (#"{"type": "VALUE_PARAMETER", "identifier": "1"}"#, "'it''s'"),
    ])
    func `a comparison with a constant goes down`(constant: String, text: String) throws {
        let comparison =
            #"{"type": "COMPARE_GREATERTHAN", "left": \#(constant), "right": \#(Self.column)}"#
        let types: [ArrowType] = text.hasPrefix("'") ? [.utf8, .int64] : [.int64, .utf8]
        #expect(try condition(comparison, types[0]) == #""a" < \#(text)"#)
        // DuckDB casts the constant, and may round it.
        #expect(try condition(comparison, types[1]) == nil)
    }

    @Test func `what a join or a sample looks at isn't left out`() throws {
        let comparison =
            #"{"type": "COMPARE_EQUAL", "left": \#(Self.column), "right": {"type": "VALUE_CONSTANT", "literal": {"kind": "INTEGER", "text": "5"}}}"#
        #expect(try condition(comparison) != nil)
        let sampled = Self.table.replacing(#""sample": null"#, with: #""sample": {}"#)
        #expect(try condition(comparison, from: sampled) == nil)
        for (kind, goesDown) in [("INNER", true), ("ANTI", false)] {
            let join =
                #"{"type": "JOIN", "join_type": "\#(kind)", "ref_type": "REGULAR", "left": \#(Self.table), "right": \#(Self.table.replacing(#""T""#, with: #""U""#))}"#
            let named = comparison.replacing(#"["a"]"#, with: #"["T", "a"]"#)
            #expect((try condition(named, from: join) != nil) == goesDown)
        }
        let either = #"{"type": "CONJUNCTION_OR", "children": [\#(comparison), \#(comparison)]}"#
        #expect(try condition(either) == nil)
    }
}
