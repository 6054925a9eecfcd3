"""`marble ingest postgres` follows a migration without an operator, or stops only its table."""

import contextlib

import pytest
from postgres_pipeline import TABLE, shared_pipeline, single_node  # noqa: F401
from rig.commits import repeating
from rig.sql import REFUSED

#: For each table, whether it needs a copy, and its migrations. Each table begins with the columns id, v, w and n.
MIGRATIONS = {
    "dropped": (False, ["drop v"]),
    "renamed": (False, ["rename v to x", "rename x to y", "rename id to k", 'rename w to "W"']),
    "exchanged": (False, ["rename v to x", "rename w to v", "rename x to w"]),
    "name_reused": (False, ["rename v to old", "add v text"]),
    "mixed": (False, ["add c date", "drop v", "rename c to d", "add e int", "rename w to x"]),
    "longer": (False, ["alter v type varchar(20)", "alter v type text", "alter n type numeric(12, 2)"]),
    "ambiguous": (None, ["add c text", "drop w", "add d text", "drop c"]),
    "wider_key": (True, ["alter id type bigint"]),
    "text_key": (True, ["alter id type text"]),
    "rescaled": (True, ["alter n type bigint using n * 100"]),
    "other_key": (True, ["replica identity full", "drop constraint other_key_pkey, add primary key (n, id)"]),
    "no_key": (True, ["replica identity full", "drop id"]),
}


def columns(pipeline, table):
    query = "select attname from pg_attribute where attrelid = '{}'::regclass and attnum > 0 and not attisdropped order by attnum"
    return [name for (name,) in pipeline.upstream(query.format(table))]


@pytest.mark.quick_cases("down")
@pytest.mark.parametrize("timing", ["down", "one transaction", pytest.param("running", marks=pytest.mark.slow)])
def test_columns_and_keys_are_followed_with_writes_between_the_migrations(pipeline, timing):
    definition = "create table {0} (id int primary key, v varchar(9), n numeric(9, 2), w text); insert into {0} select i, 'v' || i, i, 'w' || i from generate_series(1, 9) i"
    pipeline.may_fall_back = True
    pipeline.follow(*map(definition.format, MIGRATIONS))
    statements = []
    for table, (_, actions) in MIGRATIONS.items():
        statements.append(f"update {table} set n = -n where n = 9")
        for number, action in enumerate(actions, 1):
            statements += [f"alter table {table} {action}", f"update {table} set n = -n where n = {number}"]
    with pipeline.stopped() if timing == "down" else contextlib.nullcontext():
        pipeline.upstream(*([";".join(statements)] if timing == "one transaction" else statements))
    pipeline.check(*MIGRATIONS)
    for table, (needs_copy, _) in MIGRATIONS.items():
        assert [row[0] for row in pipeline.sql(f"describe {pipeline.target(table)}")] == sorted(
            columns(pipeline, table)
        )
        assert needs_copy in (None, pipeline.copy_count(table) > (timing != "down")), table
    assert (pipeline.key("renamed"), pipeline.key("other_key"), pipeline.key("no_key")) == (["k"], ["n", "id"], [])


def test_views_and_indexes_survive_renames_and_widening(pipeline):
    pipeline.follow(TABLE, "alter table t add n int default 5, add unused int")
    pipeline.sql(f"create index by_n on {pipeline.target('t')} (n)")
    pipeline.sql(f"create index by_unused on {pipeline.target('t')} (unused)")
    pipeline.sql(
        f"create materialized view {pipeline.target('m')} as select v, max(id), sum(n) from {pipeline.target('t')} group by v"
    )
    pipeline.upstream(
        "alter table t rename v to w; alter table t alter id type bigint, alter n type bigint, drop unused",
        "alter table t rename to u; insert into u values (3000000000, 'one', 3000000000)",
    )
    pipeline.check("u")
    pipeline.wait_rows([("one", 3000000000, 3000000005), ("two", 2, 5)], "m")


def test_a_view_keeps_a_column_that_a_migration_replaces_with_a_wider_one(pipeline):
    pipeline.follow(TABLE, "alter table t add next bigint; update t set next = id")
    pipeline.sql(f"create materialized view {pipeline.target('m')} as select max(id) from {pipeline.target('t')}")
    pipeline.upstream(
        "alter table t drop id, add primary key (next); alter table t rename next to id",
        "insert into t (id) values (3000000000)",
    )
    pipeline.check(columns="id, v")
    pipeline.wait_rows([(3000000000,)], "m")


def test_a_table_is_created_renamed_and_dropped(pipeline):
    pipeline.follow(TABLE)
    pipeline.upstream("create table u as table t", "alter table t rename to s; delete from s where id = 1")
    pipeline.check("s", "u")
    assert pipeline.rows("t") is None and pipeline.copy_count("s") == 0
    pipeline.upstream("drop table s")
    pipeline.check("u")
    assert pipeline.rows("s") == [(2, "two")]
    pipeline.apply_remedy('"s"', "no longer followed")
    pipeline.wait_healthy()


def test_each_obstacle_stops_only_its_table_until_its_remedy_is_applied(pipeline):
    changes = {
        "viewed": "alter table viewed drop n",
        "rounded": "alter table rounded alter n type int",
        "unfit": """update unfit set j = '"\\ud83d"'""",
        "checked": "update checked set n = -1",
        "rekeyed": "alter table rekeyed drop constraint rekeyed_pkey, add k serial primary key",
    }
    definition = "create table {0} (id int primary key, n float8, j json); insert into {0} values (1, 1.5)"
    pipeline.may_fall_back = True
    pipeline.follow(TABLE, *map(definition.format, changes))
    pipeline.sql(f"create materialized view {pipeline.target('m')} as select sum(n) from {pipeline.target('viewed')}")
    pipeline.sql(f"alter table {pipeline.target('checked')} add constraint positive check (n > 0)")
    pipeline.catch_up()
    pipeline.upstream(
        *(f"insert into {table} values (2); {change}" for table, change in changes.items()), "delete from t"
    )
    pipeline.check()
    assert [pipeline.rows(table) for table in changes] == [[(1, 1.5, None)]] * len(changes)
    output = pipeline.verify(1)
    assert "viewed: not compared" in output and "marble doctor has the remedy" in output
    pipeline.problem('"viewed"', "materialized view")
    pipeline.sql(f"drop materialized view {pipeline.target('m')}")
    pipeline.problem("checked", "positive")
    pipeline.sql(f"alter table {pipeline.target('checked')} drop constraint positive")
    for table in ("rounded", "unfit", "rekeyed"):
        pipeline.apply_remedy(f'"{table}"')
    pipeline.wait_healthy()
    pipeline.check(*changes, columns="id")
    pipeline.verify()


def test_a_name_collision_is_reported_for_the_table_that_has_no_target(pipeline):
    pipeline.follow(TABLE)
    pipeline.upstream("create schema o; create table o.t (id int); delete from t where id = 1")
    pipeline.problem("would both become")
    assert [each["table"] for each in pipeline.command.status()["problems"]] == ['"o"."t"']
    pipeline.check()
    output = pipeline.verify(1)
    assert '"o"."t": not compared' in output and f"{pipeline.schema}.t: not compared" not in output


def test_a_new_table_is_copied_once_it_is_readable(pipeline):
    pipeline.url, pipeline.environment = pipeline.url.replace("postgres@", "limited@"), {"PGPASSWORD": "x"}
    pipeline.follow(TABLE, "create role limited login replication password 'x'; grant select on t, marker to limited")
    pipeline.upstream("create table u as table t; delete from t")
    pipeline.check()
    pipeline.upstream(pipeline.problem('"u"', "may not read").rsplit(": ", 1)[1])
    pipeline.wait_rows(table="u")


def test_no_reader_sees_part_of_a_transaction_while_tables_are_rewritten(pipeline):
    pipeline.follow(
        "create table a (n int); insert into a values (0); alter table a replica identity full; create table b as table a"
    )
    total = f"(select sum(n) from {pipeline.target('a')}) + sum(n)"
    with pipeline.database.connect() as writer:
        transfer = "update a set n = n + 1; insert into b values (-1); select pg_sleep(0.01)"
        with (
            repeating(lambda _: writer.execute(transfer, prepare=False)),
            repeating(lambda _: pipeline.rows("b", total)[0]) as seen,
        ):
            for _ in range(4):
                pipeline.upstream("alter table a alter n type int using n + 1000; insert into b values (-1000)")
                pipeline.catch_up()
    assert set(seen) == {(0,)}
    # The stream has no message about the rewritten table.
    pipeline.upstream("alter table a alter n type int using 7")
    pipeline.check("a", "b")


def test_an_enum_label_that_was_added_and_renamed_during_a_backlog_arrives(pipeline):
    pipeline.may_fall_back = True
    pipeline.follow("create type mood as enum ('sad'); create table t (c mood)")
    with pipeline.stopped():
        pipeline.upstream(
            "alter type mood add value 'ok'",
            "insert into t values ('ok')",
            "alter type mood rename value 'ok' to 'fine'",
        )
    pipeline.check()


def test_a_publication_can_be_recreated_without_a_table(pipeline):
    pipeline.may_fall_back = True
    pipeline.follow(TABLE, "create table u (n int)", tables="t, u")
    with pipeline.stopped():
        pipeline.publish("drop publication p", "delete from t where id = 1", tables="t")
    pipeline.check()


def test_a_table_moves_between_schemas(pipeline):
    pipeline.schema = None
    pipeline.follow(
        "create schema a; create schema b; create table a.t as select 1 as n", tables="tables in schema a, b"
    )
    pipeline.upstream("alter table a.t set schema b")
    pipeline.catch_up()
    with pipeline.stopped():
        pipeline.upstream("alter table b.t set schema public; insert into t values (2); alter table t set schema b")
    pipeline.catch_up()
    assert pipeline.sql("from b.t") == [(1,), (2,)]
    pipeline.wait_healthy()


def test_a_number_under_a_view_gets_a_larger_scale(pipeline):
    pipeline.follow("create table t (a numeric(10, 2), b numeric(10, 2), c int); insert into t values (1.25, 10, 100)")
    totals = "sum(a), sum(b), sum(c)"
    pipeline.sql(f"create materialized view {pipeline.target('m')} as select {totals} from {pipeline.target('t')}")
    pipeline.upstream(
        "alter table t alter a type numeric(65, 30), alter b type numeric(10, 4), alter c type numeric(8, 2)",
        "insert into t values (12345678901.5, 0.0001, 0.5), (0, 0, 0)",
    )
    pipeline.check()
    pipeline.wait_rows(pipeline.expected("t", totals), "m")


@pytest.mark.parametrize("column", ["id", "v"])
def test_a_remedy_discards_nothing_while_a_view_prevents_the_conversion(pipeline, column):
    pipeline.follow("create table t (id int primary key, v int); insert into t values (1, 2)")
    pipeline.sql(f"create materialized view {pipeline.target('m')} as select id, v from {pipeline.target('t')}")
    pipeline.upstream(f"alter table t alter {column} type uuid using md5({column}::text)::uuid")
    pipeline.catch_up()
    with pytest.raises(REFUSED, match="materialized view"):
        pipeline.apply_remedy("uuid")
    assert pipeline.rows() == [(1, 2)]
    pipeline.sql(f"drop materialized view {pipeline.target('m')}")
    pipeline.apply_remedy("uuid")
    pipeline.wait_healthy()
    pipeline.check(columns="id::text, v::text")


@pytest.mark.slow
@pytest.mark.parametrize("action", ["alter id type text", "drop v"])
def test_a_migration_that_a_view_prevents_keeps_the_key_and_the_indexes(pipeline, action):
    pipeline.follow(TABLE)
    target = pipeline.target("t")
    pipeline.sql(f"create index by_v on {target} (v)")
    pipeline.sql(f"create materialized view {pipeline.target('m')} as select id, v from {target}")
    pipeline.upstream(f"alter table t {action}")
    pipeline.catch_up()
    pipeline.problem("incompatible")
    for statement in f"create index by_v on {target} (v)", f"insert into {target} (id) values (1)":
        with pytest.raises(REFUSED, match="already"):
            pipeline.sql(statement)


def test_a_change_of_columns_arrives_before_later_changes_of_other_tables(pipeline):
    pipeline.follow(TABLE)
    pipeline.catch_up()
    pipeline.upstream("alter table t rename v to w")
    pipeline.check(columns="w")
    pipeline.upstream('alter table t add "W" int')
    pipeline.catch_up()
    pipeline.problem("differ only in case")


def test_a_new_column_has_its_default_before_the_copy_commits(pipeline):
    pipeline.follow(TABLE, "alter table t add n numeric(5)")
    pipeline.upstream(
        "alter table t add a int not null default 7, add b text default 'it''s', add c bool default true,"
        "add d interval default '1 day', add e int[] default '{1}'; update t set n = 'NaN'"
    )
    pipeline.problem("NaN")
    assert pipeline.rows(columns="a, b, c") == [(7, "it's", True)] * 2
    pipeline.upstream("update t set n = 1, b = null; alter table t add f int")
    pipeline.wait_healthy()
    pipeline.check(columns="a, b, e")


WIDENINGS = [
    ("numeric(6, 2)", "numeric", "1.5", "sum(c)"),
    ("numeric(6, 2)", "numeric(20, 4)", "1.5", "sum(c)"),
    ("int", "numeric", "1", "sum(c)"),
    ("int", "float8", "1", "sum(c)"),
    ("float4", "float8", "1.5", "sum(c)"),
    ("date", "timestamp", "2024-02-03", "max(c)"),
    ("timestamp", "timestamptz", "2024-02-03", "count(c)"),
    ("int[]", "bigint[]", "{1}", "sum(c[1])"),
    ("char(3)", "text", "a", "max(c)"),
    ("json", "jsonb", "{}", "count(c)"),
    ("text", "jsonb", "{}", "count(c)"),
    ("uuid", "text", "00000000-0000-0000-0000-000000000001", "count(c)"),
]


@pytest.mark.slow
@pytest.mark.parametrize(("old", "new", "value", "total"), WIDENINGS)
def test_a_column_is_widened_under_a_view(pipeline, old, new, value, total):
    insertion = f"insert into t (c) values ('{value}')"
    pipeline.follow(f"create table t (id serial primary key, c {old})", insertion)
    pipeline.sql(f"create materialized view {pipeline.target('m')} as select {total} from {pipeline.target('t')}")
    pipeline.upstream(f"alter table t alter c type {new} using c::{new}", insertion)
    pipeline.check(columns="id")
    pipeline.wait_rows(pipeline.expected("t", total), "m")


def test_records_can_exceed_one_position(pipeline):
    wide = ", ".join(f"{'é' * 25}{number} int" for number in range(300))
    pipeline.follow(f"create table t ({wide})")
    with pipeline.stopped():
        pipeline.upstream("insert into t values (1)")
    pipeline.check()
    assert pipeline.copy_count() == 0
