import MarbleArrow
import Testing

@testable import MarbleSQLSyntax

/// `PARTITIONED BY` and `WITH (partition_by = …)`: how they are parsed.
@Suite struct PartitionClauseTests {
    private func creation(_ sql: String) throws -> SQLCreation? {
        guard case .create(let creation) = try StatementTree(sql) else {
            return nil
        }
        return creation
    }

    @Test(arguments: [
        ("partitioned by (a)", SQLPartitionKey.columns(["a"])),
        ("Partitioned/* by (x) */BY -- (y)\n(B, a,);", .columns(["B", "a"])),
        (#"PARTITIONED BY ("x "")""y", "*", "1")"#, .columns([#"x ")"y"#, "*", "1"])),
        ("PARTITIONED BY(*)", .keyless),
        ("with (partition_by = ' a , it''s')", .columns(["a", "it's"])),
        (#"WITH ("Partition_By"='*')"#, .keyless),
    ])
    func `the clause is read, and DuckDB doesn't receive it`(
        clause: String, key: SQLPartitionKey
    ) throws {
        let creation = try #require(try creation("create or replace table t (a int) \(clause)"))
        #expect(creation.table == "t" && creation.isReplacing && creation.partitionKey == key)
        #expect(creation.definition.map(\.description) == ["(a int)"])
    }

    @Test(arguments: [
        ("t partitioned by (*) as select 1", "as select 1"),
        (
            "t (x) with (partition_by = '*') as select 1 with no data",
            "(x) as select 1 with no data"
        ),
    ])
    func `the clause precedes the query`(rest: String, definition: String) throws {
        let creation = try #require(try creation("create table \(rest)"))
        #expect(creation.definition.map(\.description).joined(separator: " ") == definition)
        #expect(creation.query?.description == "select 1" && creation.partitionKey == .keyless)
    }

    @Test(arguments: [
        "partitioned (partitioned int, by int)", #""partitioned by (a)" (a int)"#,
        #"t ("partitioned by (a)" int)"#, "t (a int) -- partitioned by (a)",
        "t (a int) /* with (partition_by = 'a') */", "t as select 'partitioned by (a)'",
        "t as select $$ partitioned by (a) $$",
        "t as with partitioned as (select 1) from partitioned",
        "t as select sum(a) over (partition by (a)) from u partitioned",
    ])
    func `the words elsewhere are no clause`(rest: String) throws {
        let creation = try #require(try creation("create table \(rest)"))
        #expect(creation.partitionKey == nil)
    }

    @Test(arguments: [
        ("create table t (a int) partitioned by", "in parentheses"),
        ("create table t (a int) partitioned by a", "in parentheses"),
        ("create table t (a int) partitioned by (a", "in parentheses"),
        ("create table t (a int) partitioned by (a]", "in parentheses"),
        ("create table t (a int) partitioned by ()", "empty"),
        ("create table t (a int) partitioned by (a,, b)", "empty"),
        ("create table t (a int) partitioned by (year(a))", "expression year(a)"),
        ("create table t (a int) partitioned by (t.a)", "expression t.a"),
        ("create table t (a int) partitioned by ('a')", "expression 'a'"),
        ("create table t (a int) partitioned by (1)", "expression 1"),
        ("create table t (a int) partitioned by (?)", "expression ?"),
        ("create table t (a int) partitioned by (a, *)", "combine *"),
        ("create table t (a int) partitioned by (a) partitioned by (a)", "more than once"),
        ("create table t (a int) partitioned by (a) with (partition_by = 'a')", "more than once"),
        ("create table t (a int) partitioned by (a) sorted by (a)", "sorted by (a)"),
        ("create table t (a int) partition by hash (a)", "PARTITIONED BY"),
        ("create table t (a int) with (partition_by = 'a', fillfactor = 70)", "option fillfactor"),
        ("create table t (a int) with (= 'a')", "option name"),
        ("create table t (a int) with (partition_by)", "string literal"),
        ("create table t (a int) with (partition_by = a)", "string literal"),
        ("create table t (a int) with (partition_by = 'a' || 'b')", "string literal"),
        ("create table t (a int) with (partition_by = '')", "string literal"),
        ("create table t (a int) with (partition_by = 'a,,b')", "string literal"),
        ("create table t (a int) with (partition_by = '*,a')", "combine *"),
        ("create table t partitioned by (a) as select 1 as a", "without a primary key"),
        ("create table t as select 1 as a partitioned by (*)", "before AS"),
        ("alter table t set partitioned by a", "in parentheses"),
        ("alter table t set partitioned by (year(a))", "expression year(a)"),
        ("alter table t set partitioned by (a), add b int", "separate statements"),
        ("alter table t set (partition_by = 'a', partition_by = 'b')", "more than once"),
        ("alter table t reset partitioned by", "RESET PARTITIONED BY isn't supported; a table's"),
        ("alter table t set (x = 1, partition_by = 'a')", "option x"),
        ("alter table t reset (partition_by)", "RESET (partition_by) isn't supported"),
    ])
    func `a malformed or unsupported clause is refused`(sql: String, words: String) {
        let error = #expect(throws: SQLError.self) { try creation(sql) }
        #expect(error?.message.contains(words) == true, "\(error?.message ?? "")")
    }

    @Test(arguments: [
        ("set partitioned by (a, B);", SQLPartitionKey.columns(["a", "B"])),
        ("SET PARTITIONED BY (*)", .keyless),
        ("set (partition_by = 'a, b')", .columns(["a", "b"])),
    ])
    func `an existing table gets a partition key`(action: String, key: SQLPartitionKey) throws {
        #expect(
            try StatementTree("alter table if exists t \(action)")
                == .alter(SQLAlteration(table: "t", ifExists: true, action: .partition(key))))
    }

}
