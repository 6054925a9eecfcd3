import Testing

@testable import MarbleSQLSyntax

/// What a statement is taken for by its text.
@Suite struct StatementTests {
    private func change(_ sql: String) throws -> StatementTree {
        try StatementTree(sql)
    }

    @Test(arguments: [
        "select 1", "-- insert into t\nselect 1", "/* update /* t */ set */ values (1)",
        "with x as (select 1) select * from x", "'insert'", "", "explain delete from t",
    ])
    func `what only reads is a query`(sql: String) throws {
        #expect(try change(sql) == .query)
    }

    @Test func `an insert fills the temporary table, whatever its table is called`() throws {
        guard
            case .rows(.insert(let insert)) = try change(
                #"Insert INTO main."My ""t""" (a) values (1, ';') ;"#)
        else { return #expect(Bool(false)) }
        #expect(insert.table == "My \"t\"" && insert.values?.count == 1)
        #expect(insert.values?.allSatisfy { $0 == [.integer(1), .text(";")] } == true)
        #expect(
            insert.text(into: "marble_target")
                == #"INSERT INTO marble_target ("a") values (1, ';')"#)
    }

    @Test func `a WITH stays ahead of what it is for`() throws {
        guard
            case .rows(.insert(let insert)) = try change(
                "with x as (select 1) insert into t from x")
        else { return #expect(Bool(false)) }
        #expect(
            insert.text(into: "marble_target")
                == "with x as (select 1) INSERT INTO marble_target from x")
        #expect(insert.reads == "with x as (select 1) from x")
    }

    @Test(arguments: [
        "delete from other.t", "drop table if exists other.t", "truncate memory.other.t",
        "insert into other.t values (1)",
    ])
    func `a table of another schema isn't taken for the one of that name`(sql: String) throws {
        #expect(try change(sql).table == "other.t")
    }

    @Test(arguments: ["truncate a.main.t", "create table other.t (a int)"])
    func `an unknown catalog, or a new table in an unknown schema, is refused`(sql: String) {
        #expect(throws: SQLError.self) { try change(sql) }
    }

    @Test(arguments: [
        "drop table a, b", "truncate a, b", "drop table a; drop table b", "delete from a limit 1",
    ])
    func `a statement isn't cut to the part that is understood`(sql: String) {
        #expect(throws: SQLError.self) { try change(sql) }
    }

    @Test(
        arguments: [
            ("insert into t values (1)", nil), ("insert into t (select a from b)", nil),
            ("insert into t (a, \"b c\") select 1, 2", ["a", "b c"]),
            ("insert into t (a) values (1)", ["a"]),
        ] as [(String, [String]?)])
    func `an insert's columns are those that it names`(sql: String, columns: [String]?) throws {
        guard case .rows(.insert(let insert)) = try change(sql) else { return #expect(Bool(false)) }
        #expect(insert.columns == columns)
    }

    @Test func `rows whose keys are there can be replaced or left out`() throws {
        guard
            case .rows(.insert(let replacing)) = try change("insert or replace into t values (1)"),
            case .rows(.insert(let ignoring)) = try change(
                "insert into t values (1) on conflict do nothing")
        else { return #expect(Bool(false)) }
        #expect(replacing.isReplacing && !replacing.isIgnoring)
        #expect(
            ignoring.isIgnoring
                && ignoring.text(into: "marble_target") == "INSERT INTO marble_target values (1)")
    }

    @Test func `a table is made and dropped by its name`() throws {
        guard case .create(let creation) = try change("create table if not exists t (id int)")
        else { return #expect(Bool(false)) }
        #expect(creation.table == "t" && creation.ifExists == .keep)
        #expect(creation.definition.map(\.description) == ["(id int)"])
        #expect(
            try change("truncate t continue identity restrict")
                == .truncate(table: "t", isDelete: false))
        #expect(try change("drop table if exists t") == .drop(table: "t", ifExists: true))
        #expect(
            try change("create view v as select 1")
                == .object(.createView(SQLView(name: "v", aliases: [], query: "select 1"), .fail)))
    }

    @Test(arguments: [
        ("update t set (a, b) = (1, 2, 3)", "SET"),
        ("insert into t values (1) on conflict on constraint c do nothing", "ON CONSTRAINT"),
        ("alter table t add column a int check (a > 0)", "CHECK"),
        ("alter table t alter a set default currval('s')", "currval"),
        ("truncate t cascade", "each table"),
        ("alter table t add primary key (a + 1)", "PRIMARY KEY"),
        ("insert or replace into t by name select 1 as id", "BY NAME"),
        ("create table temp.x (a int)", "temporary"), ("insert into", "name"),
        ("delete from t where", "WHERE"), ("update t set 1 = 2", "SET"),
        ("update t set a = 1 from where b", "FROM"),
        ("merge into t using u on t.a = u.a when matched then delete limit 1", "LIMIT"),
    ])
    func `what can't be done is refused by its name`(sql: String, word: String) throws {
        let error = #expect(throws: SQLError.self) { try change(sql) }
        #expect(error?.message.contains(word) == true)
    }

    @Test(arguments: [
        "insert into t as x select 1 from a join b on a.c = b.c on conflict (id) do nothing returning id, 2",
        "update t x set a = 1 where b returning id, 2", "delete from t as x returning id, 2",
    ])
    func `what a change returns isn't part of how its rows are found`(sql: String) throws {
        guard case .rows(let rows) = try change(sql) else { return #expect(Bool(false)) }
        #expect((rows.table, rows.alias, rows.returning?.description) == ("t", "x", "id, 2"))
        #expect(!rows.description.contains("returning"))
    }

    @Test func `an added column is separated from its default`() throws {
        let column = SQLAlteration.ColumnChange(
            action: SQLText("add c int"), name: "c", defaultValue: SQLText("1"), isRequired: false,
            declarations: SQLDeclarations())
        let alteration = SQLAlteration(table: "a b", ifExists: true, action: .column(column))
        #expect(
            try change(#"alter table if exists "a b" add c int default 1"#) == .alter(alteration))
        #expect(
            try change("alter table t rename to u")
                == .alter(SQLAlteration(table: "t", ifExists: false, action: .rename(to: "u"))))
    }

    @Test(
        arguments: [
            ("begin", false, .snapshot), ("start transaction read only", true, .snapshot),
            ("begin work read write, isolation level serializable", false, .serializable),
            ("begin isolation level read committed read only not deferrable", true, .snapshot),
        ] as [(String, Bool, SQLTransactionMode.Isolation)])
    func `a BEGIN has its access mode and isolation level`(
        sql: String, isReadOnly: Bool, isolation: SQLTransactionMode.Isolation
    ) throws {
        guard case .session(.begin(let options, _)) = try change(sql) else {
            return #expect(Bool(false))
        }
        let mode = options.applied(to: SQLTransactionMode())
        #expect(mode.isReadOnly == isReadOnly && mode.isolation == isolation)
    }

    @Test func `a quote is escaped also where a combining mark follows it`() {
        #expect(Array("'\u{301}".sqlText.utf8) == Array("'''\u{301}'".utf8))
        #expect(Array("\"\u{301}".sqlName.utf8) == Array("\"\"\"\u{301}\"".utf8))
    }

    @Test func `a script is cut at its semicolons`() {
        let script = SQLScript("select ';'; -- one; two\n insert into t values (1);")
        #expect(script.statements == ["select ';'", "insert into t values (1)"])
        #expect(script.isComplete)
        #expect(!SQLScript("select 1; select").isComplete)
    }
}

extension StatementTree {
    /// Reads a statement of a database without schemas.
    init(_ sql: String) throws(SQLError) {
        try self.init(SQLResolvedText(SQLText(sql), path: SQLSearchPath()), path: SQLSearchPath())
    }
}
