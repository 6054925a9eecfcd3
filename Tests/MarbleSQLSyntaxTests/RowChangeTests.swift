import Testing

@testable import MarbleSQLSyntax

@Suite struct RowChangeTests {
    private func edit(_ sql: String) throws -> SQLEdit {
        guard case .rows(.edit(let edit)) = try StatementTree(sql) else {
            throw SQLError.syntax("no edit")
        }
        return edit
    }

    @Test(arguments: [
        (
            "update t x set (a, b) = (1, default), c = d is distinct from e from u where f -- note",
            #"UPDATE "t" AS x SET "a" = (1), "b" = DEFAULT, "c" = (d is distinct from e) FROM u WHERE f"#
        ),
        (
            "with u as (select 1 where true) delete from t using u returning *",
            #"with u as (select 1 where true) DELETE FROM "t" AS "t" USING u RETURNING *"#
        ),
        (
            "insert or ignore into t by name select 1 a",
            #"INSERT OR IGNORE INTO "t" BY NAME select 1 a"#
        ),
        (
            "insert into t as x (a) overriding system value values (?) on conflict (a) do nothing",
            #"INSERT INTO "t" AS x ("a") OVERRIDING SYSTEM VALUE values (?) ON CONFLICT ("a") do nothing"#
        ),
        (
            "merge into t using u on a = b when matched and c then update set * when not matched then insert (a) values (default)",
            #"MERGE INTO "t" AS "t" USING u ON (a = b) WHEN MATCHED AND c THEN UPDATE BY POSITION WHEN NOT MATCHED THEN INSERT ("a") VALUES (DEFAULT)"#
        ),
    ])
    func `the tree has every clause`(sql: String, printed: String) throws {
        for text in [sql, printed] {
            guard case .rows(let rows) = try StatementTree(text) else {
                return #expect(Bool(false))
            }
            #expect(rows.description == printed)
        }
    }

    @Test func `a point change numbers its parameters across its clauses`() throws {
        let point = try #require(
            SQLPointChange(
                try edit("update t set a = a - ?, (b, c) = ('x', ?) where id = ? and n = 2")))
        #expect(point.assignments.map(\.operation) == [.subtract, .set, .set])
        #expect(point.assignments.map(\.value) == [.parameter(0), .text("x"), .parameter(1)])
        #expect(point.values.map(\.value) == [.parameter(2), .integer(2)])
    }

    @Test(arguments: [
        "delete from t not where id = ?", "update t 5 set a = ? where id = ?",
        "update t set a = ? where id = ? or true", "update t set a = ? where id = ? + 1",
        "update t set a = ? from u where id = ?", "update t set a = ? where id = ? returning a",
        "update t set a = default where id = ?", "update t set a = ? where id = $2",
        "update t set a = ?",
        "update t set a = (select 1) where id = ?",
        "with u as (select ?) delete from t where id = ?",
    ])
    func `no shortcut overlooks a clause`(sql: String) throws {
        #expect(try SQLPointChange(edit(sql)) == nil)
        #expect(try SQLKeyedUpdate(edit(sql)) == nil)
    }

    @Test(arguments: [
        ("upper(?) || ? where id = ?", [0, 1], 2), ("upper($2) || $3 where id = $1", [1, 2], 0),
        ("upper(?2) || ?3 where id = ?1", [1, 2], 0),
    ])
    func `a keyed update separates its values from its key`(
        rest: String, positions: [Int], key: Int
    ) throws {
        let edit = try edit("update t set a = \(rest)")
        let update = try #require(SQLKeyedUpdate(edit))
        #expect(update.expressions == "(upper( $1 ) ||  $2 )" && update.positions == positions)
        #expect(update.values.map(\.value) == [.parameter(key)])
        #expect(SQLPointChange(edit) == nil)
    }
}
