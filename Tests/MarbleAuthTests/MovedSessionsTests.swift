import Testing

@testable import MarbleAuth

struct MovedSessionsTests {
    private func list(_ fields: [String: String]) throws -> AccessList {
        let lines = fields.map { "certificate \($0.key) writer cn:\($0.key) \($0.value)" }
        return try AccessList(lines.joined(separator: "\n"), path: "list")
    }

    @Test func `only adding or removing all grants moves write sessions`() throws {
        let before = try list(["gains": "", "loses": "on=a.*", "edits": "on=a.*", "leaves": ""])
        let after = try list(["gains": "on=a.*", "loses": "", "edits": "on=b.*", "joins": ""])
        #expect(after.namesWithMovedSessions(since: before) == ["gains", "loses"])
    }
}
