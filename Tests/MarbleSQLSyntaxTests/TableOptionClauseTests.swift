import MarbleArrow
import Testing

@testable import MarbleSQLSyntax

/// The options in `WITH (…)`, `SET (…)` and `RESET (…)`.
@Suite struct TableOptionClauseTests {
    private func change(_ sql: String) throws -> StatementTree {
        try StatementTree(sql)
    }

    @Test func `a new table's options become metadata, and DuckDB doesn't receive them`() throws {
        let sql =
            "create table t (At date) with (Retention = '1 day', partition_by = '*', retention_column = 'at', add_columns = true, keep_changes_bytes = 500)"
        guard case .create(let creation) = try change(sql) else {
            Issue.record("the statement creates a table")
            return
        }
        #expect(creation.definition.map(\.description) == ["(At date)"])
        #expect(creation.partitionKey == .keyless)
        #expect(
            creation.options.applied(to: ArrowSchema([ArrowField("At", .date32)])).metadata == [
                "marble.retention": "1 day", "marble.retention_column": "At",
                "marble.add_columns": "true",
                "marble.keep_changes_bytes": "500",
            ])
    }

    @Test(
        arguments: [("set (compression = 'it''s')", "it's"), ("RESET (\"Compression\");", nil)]
            as [(String, String?)])
    func `an option is set or reset`(action: String, value: String?) throws {
        guard case .alter(let alteration) = try change("alter table if exists t \(action)"),
            alteration.table == "t", alteration.ifExists,
            case .options(let options) = alteration.action
        else {
            Issue.record("the statement changes options")
            return
        }
        #expect(options.map(\.name) == ["compression"] && options.map(\.value) == [value])
    }

    @Test(arguments: [
        ("set (retension = '1 day')", "option retension"), ("set (retention)", "string literal"),
        ("set (retention = 1 day)", "string literal"), ("set (retention = ?)", "string literal"),
        ("set ()", "empty"), ("reset (retention = '1 day')", "without values"),
        ("set (compression = 'none', COMPRESSION = 'auto')", "more than once"),
        ("set (compression = 'none'), add b int", "separate statements"),
        ("set (compression = 'none', partition_by = '*')", "separate statements"),
    ])
    func `a malformed list is refused`(action: String, words: String) {
        let error = #expect(throws: SQLError.self) { try change("alter table t \(action)") }
        #expect(error?.message.contains(words) == true, "\(error?.message ?? "")")
    }
}
