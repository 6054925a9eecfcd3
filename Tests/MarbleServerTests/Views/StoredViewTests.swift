import Foundation
import Testing

@testable import MarbleDB
@testable import MarbleSQLProcess
@testable import MarbleSQLService

/// The JSON that is stored for views. A renamed key fails to decode, or is missing from the encoded value.
struct StoredViewTests {
    private func sorted(_ data: Data) throws -> String {
        let object: Any = try JSONSerialization.jsonObject(with: data)
        let text: Data = try JSONSerialization.data(withJSONObject: object, options: [.sortedKeys])
        return String(decoding: text, as: UTF8.self)
    }

    /// Decodes a text, and expects that the value encodes to the same members.
    @discardableResult
    private func roundTrip<Value: Codable>(_ text: String, as type: Value.Type) throws -> Value {
        let value: Value = try JSONDecoder().decode(type, from: Data(text.utf8))
        let encoded: String = try sorted(JSONEncoder().encode(value))
        let stored: String = try sorted(Data(text.utf8))
        #expect(encoded == stored)
        return value
    }

    @Test(arguments: ReleasedViews.all)
    func `a released definition and its plan keep all their members`(text: String) throws {
        let view: MaterializedView = try roundTrip(text, as: MaterializedView.self)
        try roundTrip(view.plan, as: ViewProgram.self)
    }

    @Test func `the members of a plan that no released sample has keep their names`() throws {
        let text: String = """
            {"timeZone": "Asia/Tokyo", "views": [], "plan": {"types": {}, "operators": [
              {"columns": ["marble_c0"], "kind": {"constant": {"sql": "range(3)"}}},
              {"columns": [], "kind": {"aggregate": {"input": 0, "keys": [], "states": [
                {"column": "marble_c1", "call": "a", "merge": "floatSum"},
                {"column": "marble_c3", "call": "c", "merge": "min"},
                {"column": "marble_c2", "call": "b", "merge": "arg_min", "extreme": "marble_c1"}
              ]}}}
            ]}}
            """
        try roundTrip(text, as: ViewProgram.self)
    }

    @Test func `the optional members of a rollup keep their names`() throws {
        let text: String = """
            {"timeColumn": "t", "retentionSecondsMin": 60, "readOnlyRelations": ["raw"],
             "isAdditive": true,
             "retentionRules": [{"table": "raw", "column": "taken", "secondsMin": 60}]}
            """
        try roundTrip(text, as: MaterializedView.Freeze.self)
    }

    @Test func `positions and reports keep their members`() throws {
        let released: String = """
            "buildCount": 1, "evaluatorVersion": "v2.0.1", "examinedRowCount": 233, "node": 5,
            "ignoredChangeCount": 0, "index": 610, "microseconds": 1798704514567031,
            "refreshCount": 17
            """
        let added: String = """
            "originMicroseconds": 3, "frozenMicroseconds": 2,
            "earlierOrigins": [{"index": 600, "microseconds": 1}]
            """
        try roundTrip("{\(released)}", as: ViewProgress.Position.self)
        try roundTrip("{\(released), \(added)}", as: ViewProgress.Position.self)
        try roundTrip(
            #"{"examinedRowCount": 119, "node": 5, "positionEntry": 640, "error": "overflow"}"#,
            as: ViewProgress.Report.self)
    }

    @Test func `an ordinary view keeps its members`() throws {
        let text: String = """
            {"query": "from t", "aliases": ["a"], "columns": [{"name": "a", "type": "INTEGER"}],
             "schema": "AAEC", "sources": ["t"], "digest": "0"}
            """
        try roundTrip(text, as: ViewDefinition.self)
    }
}
