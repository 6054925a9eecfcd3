"""Materialized views on one node: statements, sources that change, types, retention, errors, and the cost of refreshes."""

import re
import subprocess

import pyarrow as pa
import pytest
from adbc_driver_flightsql import dbapi
from data import KEYLESS, TYPES, column_with_nulls, keyless_column
from rig.client import act, read, write
from rig.commands import marble
from rig.commits import encoded, last_index
from rig.processes import binary, wait_until
from rig.sql import REFUSED, changes, rows_of
from view_session import OFTEN, RARELY, TOTALS, in_new_schema

pytestmark = pytest.mark.cluster(size=1)
FULL = "with (refresh = 'full')"
IN_USE = "depends on it"
SOURCES = {
    "keyed": ("primary key", ""),
    "keyless": ("", ""),
    "keyed-partitioned": ("primary key", "partitioned by (id)"),
    "keyless-partitioned": ("", "partitioned by (*)"),
}


def slow(*values):
    return pytest.param(*values, marks=pytest.mark.slow)


def each_source(*quick):
    """The sources that are not named run in the slow tier."""
    sources = [pytest.param(*each, id=name, marks=() if name in quick else pytest.mark.slow) for name, each in SOURCES.items()]
    return pytest.mark.parametrize(("key", "clauses"), sources)


each_layout = pytest.mark.parametrize("layout", ["", slow("partitioned by (*)")], ids=["ordinary", "partitioned"])


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        yield own


def unexpected(db, refusals):
    """The outcomes of the statements that don't fail with their patterns."""
    found = {}
    for statement, pattern in refusals.items():
        try:
            found[statement] = db.sql(statement)
        except REFUSED as error:
            if not re.search(pattern, str(error)) or "marble.staging" in str(error):
                found[statement] = str(error)
    return found


# Statements


def test_a_view_follows_its_source_and_reports_its_state(db):
    db.fill()
    db.create(clauses=OFTEN)
    assert db.sql("from v") == rows_of(read(db.node, db.stored("v"))) == db.sql(TOTALS)
    index = write(db.node, db.stored("t"), pa.table({"id": [1], "k": [9], "n": [9], "note": [""]}))[0]["index"]
    db.wait_equal()
    status = db.status()
    assert status.pop("position") >= index and status.pop("rows_examined") > 0
    assert status.pop("plan_version") in (1, 2)
    assert status.pop("refreshed_at") and status.pop("refresh_seconds") > 0 and status.pop("stored_bytes") > 0
    assert status == {
        "view": db.stored("v"),
        "state": "current",
        "lag_seconds": 0,
        "refresh": "incremental",
        "strategy": "incremental: aggregate",
        "refresh_interval_seconds": 0.02,
        "node": 1,
        "refreshes": 2,
        "builds": 1,
        "ignored_changes": 0,
        "error": None,
        "sources": db.stored("t"),
        "query": TOTALS,
        "key": "k",
        "clock_time": None,
        "late_from": None,
        "late_to": None,
        "closed_until": None,
        "held_by": None,
    }
    assert db.sql("show tables") == [("t",), ("v",)]
    assert sorted(each["name"] for each in act(db.node, "tables")["tables"]) == [db.stored("t"), db.stored("v")]
    assert act(db.node, "positions")["positions"] == []


def test_a_refused_statement_names_the_cause_and_leaves_nothing(db):
    db.fill()
    db.create(query="select id from t")
    db.run("create view plain as from t", "create temp table scratch (a int)")
    new = "create materialized view w"
    refusals = {
        f"{new} with (refresh = 'sometimes') as from t": "'incremental' or 'full'",
        f"{new} with (refresh_interval = '19 ms') as from t": "20 milliseconds",
        f"{new} with (refresh_interval = '31 days') as from t": "30 days",
        f"{new} with (refresh_interval = 5) as from t": "refresh_interval",
        f"{new} with (refresh = 'full', refresh = 'incremental') as from t": "refresh",
        f"{new} with (retention = '1 day') as from t": "option retention",
        f"{new} with (compression = 'zip') as from t": "compression",
        f"{new} with (keep_changes_bytes = '1 GB') as from t": "keep_changes",
        f"{new} with (freeze_after = 'soon') as from t": "freeze_after",
        f"{new} with (freeze_after = '1 day') as {TOTALS}": "time_bucket",
        f"{new} with (freeze_after = '1 day', refresh = 'full') as from t": "freeze_after requires",
        f"{new} partitioned by (nothing) as from t": "is not a column of the view",
        f"{new} partitioned by (id, ID) as from t": "is repeated",
        f"{new} partitioned by (ids) as select [id] as ids from t": "can't be hashed",
        f"{new} as from t with no data": "WITH NO DATA",
        f"{new} as delete from t": "expected AS and a query",
        f"{new} (a, b) as select id from t": "(?i)aliases|columns",
        f"{new} as from missing": "missing",
        f"{new} as select missing from t": "missing",
        f"{new} as from t where id = ?": "(?i)parameter",
        f"{new} as from scratch": "temporary",
        f"{new} as select now(), id from t": "now.*refresh = 'full'",
        f"{new} as from t limit 3": "LIMIT.*refresh = 'full'",
        f"{new} as select table_name from information_schema.tables": "can't read the catalog",
        f"{new} as select table_name from duckdb_tables()": "can't read the catalog",
        f"{new} as from query_table('t')": "can't use query_table",
        f"{new} {FULL} as from query_table('t')": "can't use query_table",
        f"{new} {FULL} as select table_name from information_schema.tables": "catalog",
        f"{new} as select k, max(('x' || note)::int) from t group by k": "Could not convert",
        "create temp materialized view w as from t": "temporary",
        "create materialized view temp.w as from t": "temporary",
        "create materialized view nowhere.w as from t": "nowhere",
        "create or replace materialized view if not exists w as from t": "IF NOT EXISTS",
        "create materialized view V as from t": "exists already",
        "create or replace materialized view t as select 1": "exists already",
        "create or replace materialized view plain as select 1": "view",
        "create or replace materialized view v as from v": "itself|cycle|recurs",
        "create table v (a int)": "exists",
        "create or replace view v as select 1": "exists|materialized view",
        "alter materialized view v add column w int": "CREATE OR REPLACE MATERIALIZED VIEW",
        "drop view v": "DROP MATERIALIZED VIEW",
        "drop materialized view if exists t": "not a materialized view",
        "drop materialized view w": "no materialized view",
        "refresh materialized view plain": "not a materialized view",
        "refresh materialized view w": "no materialized view",
        "explain analyze refresh materialized view v": "no options",
    }
    assert unexpected(db, refusals) == {}
    assert len(db.statuses()) == 1 and db.indexes("t") == []
    db.check()


@each_layout
def test_a_view_is_read_only_on_every_write_path(db, layout, tmp_path):
    db.fill()
    db.create(query="select id, date '2020-01-01' as day from t", clauses=layout)
    statements = [
        "insert into v from v",
        "update v set id = 0",
        "delete from v where id = 1",
        "delete from v",
        "merge into v using t using (id) when matched then delete",
        "truncate v",
        "drop table v",
        "create or replace table v (a int)",
        "create or replace table v as select 1",
        "alter table v add column a int",
        "alter table v drop column day",
        "alter table v rename day to other",
        "alter table v alter day type varchar",
        "alter table v alter day set not null",
        "alter table v add primary key (id)",
        "alter table v add unique (id)",
        "create unique index u on v (id)",
        "alter table v set (add_columns = true)",
        "alter table v set (retention = '1 day', retention_column = 'day')",
    ]
    assert unexpected(db, dict.fromkeys(statements, "is a materialized view|UNIQUE.*partition key")) == {}
    name, rows = db.stored("v"), db.query("from v")
    for operation in (None, "insert"):
        with pytest.raises(REFUSED, match="read-only"):
            write(db.node, name, rows, operation)
    for action, body in [
        ("write_tables", {"writes": [encoded(name, rows)]}),
        ("write_tables", {"truncate": [name]}),
        ("truncate_table", {"table": name}),
        ("drop_table", {"table": name}),
    ]:
        with pytest.raises(REFUSED, match="read-only"):
            act(db.node, action, body)
    with pytest.raises(REFUSED, match="reserved|materialized view"):
        act(db.node, "write_tables", {"positions": [{"name": "marble.view.a", "value": "1"}]})
    for autocommit, mode in [(True, "append"), (False, "append"), (True, "replace")]:
        with dbapi.connect(db.node.location, autocommit=autocommit) as connection, connection.cursor() as cursor:
            with pytest.raises(dbapi.Error, match="read-only"):
                cursor.adbc_ingest("v", rows, mode, db_schema_name=db.schema)
                connection.commit()
    marble("export", name, tmp_path / "v.arrow", "--endpoint", db.node.endpoint)
    command = [binary("marble"), "import", name, tmp_path / "v.arrow", "--endpoint", db.node.endpoint]
    assert "read-only" in subprocess.run(command, capture_output=True, text=True, timeout=60).stderr
    db.change()
    db.check()
    assert db.status()["builds"] == 1


def test_a_driver_creates_refreshes_and_drops_a_view(db):
    db.fill()
    with dbapi.connect(db.node.location, autocommit=True) as connection, connection.cursor() as cursor:

        def run(statement):
            cursor.execute(statement)
            return cursor.fetchall()

        create = f"create materialized view {db.stored('v')} as select count(*) from t"
        assert "Strategy" in run(f"explain {create}")[0][1]
        run(create)
        db.run("delete from t where id > 9")
        run(f"refresh materialized view {db.stored('v')}")
        assert run(f"from {db.stored('v')}") == [(10,)]
        run(f"drop materialized view {db.stored('v')}")
    assert db.statuses() == []


def test_explain_shows_the_maintenance_and_writes_nothing(db):
    db.fill()
    ((_, plan),) = db.sql(f"explain create materialized view v as {TOTALS}")
    assert "Strategy: incremental: aggregate" in plan and f'Looks up "{db.stored("t")}" by "k"' in plan
    assert db.statuses() == db.indexes("t") == []
    db.create()
    assert db.sql("explain refresh materialized view v") == [("maintenance", plan)]
    assert "Scans all" in db.sql("explain create materialized view w as select max(n) from t")[0][1]
    assert "Strategy: full" in db.sql(f"explain create materialized view w {FULL} as from t")[0][1]
    db.refuses("explain create materialized view w as select random() from t", "random")


# Names


@pytest.mark.parametrize("clauses", ["", FULL], ids=["incremental", "full"])
def test_a_view_keeps_the_tables_that_its_names_meant_at_creation(db, clauses):
    db.fill()
    with in_new_schema(db.node, f"{db.schema}_reports") as reports:
        db.create(reports.stored("v"), TOTALS, clauses)
        reports.fill(5)
        reports.create("both_tables", f"select a.id, t.n from {db.stored('t')} a join t using (k)", clauses)
        db.change()
        db.check()
        reports.check()
        db.refuses("drop table t", IN_USE)
        db.refuses(f"drop schema {reports.schema}", "(?i)cascade")
    assert reports.statuses() == []
    assert db.indexes("t") == []


# Sources that change


@each_source("keyed")
def test_changes_of_unused_columns_neither_invalidate_nor_rebuild_a_view(db, key, clauses):
    db.fill(key=key, clauses=clauses)
    db.create("prompt")
    db.create("late", clauses=RARELY)
    db.hold("delete from t where id = 0")
    for change in [
        "add column extra int default 4",
        "rename note to remark",
        "alter extra type bigint",
        "drop column remark",
        "alter n set default 1",
        "alter n set not null",
        "set (keep_changes = '1 hour')",
        "reset (keep_changes)",
        f"set partitioned by ({'id' if key else '*'})",
    ]:
        db.run(f"alter table t {change}", "update t set n = n - 1 where id > 25")
        db.check("prompt")
    assert db.status("late")["state"] == "behind" and db.status("late")["lag_seconds"] > 0
    db.check()
    assert [each["builds"] for each in db.statuses()] == [1, 1]


@pytest.mark.parametrize("clauses", ["", slow("partitioned by (id)")], ids=["ordinary", "partitioned"])
def test_a_view_follows_every_write_path(db, clauses):
    db.fill(clauses=f"{clauses} with (version_column = 'n', add_columns = true)")
    db.create()
    name = db.stored("t")

    def rows(ids, values, **more):
        return pa.table({"id": ids, "k": [1] * len(ids), "n": values, "note": [""] * len(ids), **more})

    for batch, operation in [
        (rows([5, 5, 5, 29, 40], [50, 70, 60, 0, 1]), "upsert"),
        (rows([41], [2]), "insert"),
        (pa.table({"id": [6, 6, 42], "k": [7, 8, 9]}), "merge"),
        (pa.table({"id": [5, 5, 1000]}), "delete"),
        (rows([7], [80], added=[True]), "upsert"),
    ]:
        write(db.node, name, batch, operation)
        db.check()
    with pytest.raises(REFUSED):
        write(db.node, name, rows([50, 1], [1, 1]), "insert")
    writes = [encoded(name, rows([60, 61], [1, 2], added=[True] * 2)), encoded(name, pa.table({"id": [60]}), "delete")]
    act(db.node, "write_tables", {"writes": writes})
    db.run("update t set id = id + 1")
    db.check()
    assert db.status()["builds"] == 1
    act(db.node, "write_tables", {"writes": writes, "truncate": [name]})
    assert db.refreshed() == [(1, 1, 2, 2)]


@each_source("keyless-partitioned")
def test_truncation_rebuilds_a_view(db, key, clauses):
    db.fill(key=key, clauses=clauses)
    db.create()
    db.create("overall", "select count(*), sum(c) from v")
    db.create("recomputed", clauses=FULL)
    for statement in ("truncate t", "delete from t"):
        db.run(statement)
        assert db.refreshed("overall") == [(0, None)] and db.refreshed("recomputed") == []
        db.change()
        db.check()
    assert db.status()["builds"] > 1


def test_a_view_whose_changes_exceed_the_journal_is_rebuilt(db):
    db.fill(clauses="with (keep_changes = '1 hour', keep_changes_bytes = '1 kB')")
    db.create(clauses=RARELY)
    db.hold("delete from t where id = 0")
    start, builds = last_index(db.node), db.status()["builds"]

    def has_gap():
        db.run("update t set n = n + 1")
        try:
            db.changes("t", start)
        except pa.ArrowInvalid:
            return True

    wait_until(has_gap, 60, "the journal has discarded changes")
    db.check()
    assert db.status()["builds"] == builds + 1


def test_views_share_lookup_indexes_and_leave_other_indexes_alone(db):
    db.fill()
    db.run("create index own on t (note)")
    db.create("a")
    db.create("b")
    db.create("c", "select note, max(n) from t group by note")
    db.run("drop materialized view a")
    assert db.indexes("t") == [["k"], ["note"]]
    db.replace("b", "from t")
    db.run("drop materialized view c")
    assert db.indexes("t") == [["note"]]


# The view's table


@each_layout
def test_duplicates_are_counted_and_an_index_finds_them(db, layout):
    db.fill(key="")
    db.create(query="select nullif(k, 0) as k, n % 2 as parity from t", clauses=layout)
    db.run("create index by_k on v (k)")
    for change in ("insert into t from t", "delete from t where id < 7", "update t set k = 2 where id > 25"):
        db.run(change)
        db.check()
        assert db.sql("from v where k = 2") == db.sql("select k, n % 2 from t where k = 2")
        db.flush("v")
    db.run("alter table v set partitioned by (*)", "drop index by_k")
    db.change()
    db.check()
    assert db.status()["builds"] == 1


@pytest.mark.parametrize("clauses", ["", "with (keep_changes = '1 hour')"], ids=["memory", "journal"])
def test_the_feed_of_a_view_has_only_its_changed_rows(db, clauses):
    db.fill()
    db.create(query="select k, count(*) from t group by k", clauses=clauses)
    start = last_index(db.node)
    for change in ("update t set n = 0", "delete from t where id = 1", "truncate t", "insert into t (id) values (1)"):
        db.run(change)
        db.check()
    expected = [(1, 10, "delete"), (1, 9, "upsert"), (None, None, "truncate"), (None, 1, "upsert")]
    assert db.changes("v", start) == expected


def test_views_on_views_are_refreshed_in_order_and_dropped_together(db):
    db.fill()
    db.create(clauses=RARELY)
    db.create("middle", "select k % 2 as parity, sum(total) as total from v group by 1", FULL)
    db.create("last", "select sum(middle.total), max(top) from middle join v on parity = k", RARELY)
    db.change()
    assert db.refreshed("last") == db.sql("select sum(n), max(n) filter (k < 2) from t")
    db.check()
    db.refuses("drop materialized view v", IN_USE)
    db.refuses("create or replace materialized view v as from last", IN_USE)
    db.run("drop materialized view v cascade")
    assert db.statuses() == db.indexes("t") == []


def test_a_full_refresh_follows_changes_and_volatile_functions(db):
    db.fill()
    often = "with (refresh = 'full', refresh_interval = '50 ms')"
    db.create(query="select id, sum(n) over (order by id) from t", clauses=often)
    db.run(f"create materialized view clock {often} as select now()::varchar")
    first = db.sql("from clock")
    wait_until(lambda: db.status("clock")["refreshes"] > 3, 60, "the volatile view is recomputed")
    assert db.sql("from clock") != first and db.status()["refreshes"] == 1
    db.change()
    db.wait_equal()


# Types

SQL_VALUES = {
    "uuid": ["00000000-0000-0000-0000-000000000001", "ffffffff-0000-0000-0000-000000000000"],
    "json": ['{"a":  1}', "[null]"],
    "level": ["low", "high"],
    "level[]": ["[low, high]", "[]"],
    "hugeint": [-(2**127), 2**127 - 1],
    "uhugeint": [0, 2**128 - 1],
    "bignum": [-(10**50), 1],
    "bit": ["0101", "1"],
    "timetz": ["12:00:00+02", "12:00:00-03:30"],
    "interval": ["1 month", "3 days 1 microsecond"],
    "double": ["nan", "-inf"],
    "timestamptz": ["infinity", "2020-01-01 00:00:00+05"],
    "timestamp_ns": ["2020-01-01 00:00:00.000000001", "2020-01-01 00:00:00.000000002"],
    "struct(u uuid, h hugeint)": ["{u: 00000000-0000-0000-0000-000000000001, h: 1}", "{u: NULL, h: NULL}"],
    "union(i int, s varchar)": ["a", "b"],
}
ARROW_COLUMNS = {
    **{name: column_with_nulls(name) for name in TYPES},
    **{name: keyless_column(name) for name in KEYLESS if name != "null"},
    "dictionary": pa.array(["b", "a", None, "b"]).dictionary_encode(),
    "nanoseconds": pa.array([1, 2, None, 1001], pa.timestamp("ns")),
    "duration_ns": pa.array([1, 2, None, 1001], pa.duration("ns")),
    "uuid": pa.array([b"a" * 16, None, b"b" * 16], pa.uuid()),
    "run_ends": pa.RunEndEncodedArray.from_arrays(pa.array([2, 3], pa.int32()), ["a", "b"]),
}
COMMON_COLUMNS = ["dictionary", "nanoseconds", "list_of_structs"]


def check_column(db, insert):
    """Uses the column `x` of `t` as a value, a group, an extreme and a join key."""
    insert(0)
    db.create("copied", "select x from t")
    db.create("grouped", "select x, count(*) as c, max(id) as top from t group by x")
    db.create("extremes", "select id % 2 as parity, min(x) as low, max(x) as high from t group by 1")
    db.create("joined", "select a.id, b.x from t a left join t b on a.x = b.x", "partitioned by (*)")

    def texts(query):
        # Python can't represent all values. SQL can return either zero for a group.
        return db.sql(f"select replace(columns(*)::varchar, '-0.0', '0.0'), typeof(columns(*)) from ({query})")

    for change in (lambda: insert(100), lambda: db.run("delete from t where id > 100 or id = 1")):
        change()
        for name, query in db.queries.items():
            db.run(f"refresh materialized view {name}")
            assert texts(f"from {name}") == texts(query), name
    assert {each["view"]: each["builds"] for each in db.statuses() if each["builds"] != 1} == {}


def slow_except(names, common):
    return [pytest.param(name, marks=() if name in common else pytest.mark.slow) for name in names]


@pytest.mark.quick_cases("level")
@pytest.mark.parametrize("kind", slow_except(SQL_VALUES, ["level", "hugeint"]))
def test_a_view_keeps_a_sql_type(db, kind):
    db.run("create type level as enum ('low', 'high')", f"create table t (id int primary key, x {kind})")
    a, b = SQL_VALUES[kind]
    check_column(db, lambda n: db.run(f"insert into t values ({n}, null), ({n + 1}, '{a}'), ({n + 3}, '{b}')"))


@pytest.mark.quick_cases("dictionary")
@pytest.mark.parametrize("kind", slow_except(ARROW_COLUMNS, COMMON_COLUMNS))
def test_a_view_reads_an_arrow_type(db, kind):
    column = ARROW_COLUMNS[kind]
    check_column(db, lambda n: write(db.node, db.stored("t"), pa.table({"id": range(n, n + len(column)), "x": column})))


def test_a_column_without_a_type_cannot_be_used(db):
    write(db.node, db.stored("t"), pa.table({"id": [1], "x": [None]}))
    db.refuses("create materialized view v as from t", "has no type yet")
    db.create(query="select id, null as nothing_yet from t")
    write(db.node, db.stored("t"), pa.table({"id": [2], "x": ["text"]}))
    db.check()


# Retention

DAILY = "select taken::date as day, count(*) as c, max(id) as top from t group by 1"
FROZEN = "with (freeze_after = '5 days')"


def fill_days(db, key="primary key", clauses=""):
    """A row's ID is its age in days."""
    db.run(
        f"create table t (id int {key}, taken timestamptz, other timestamptz) {clauses}",
        "insert into t (id, taken) select age, now() - to_days(age) from unnest([0, 1, 2, 20, 21]) ages(age)",
    )


def expire(db):
    db.run("alter table t set (retention = '10 days', retention_column = 'taken')")
    db.wait_count("t where id >= 20", 0)


@pytest.mark.quick_cases("journal-keyed")
@each_source("keyed")
@pytest.mark.parametrize("options", ["", "with (keep_changes = '1 hour')"], ids=["memory", "journal"])
def test_a_view_follows_expiry_and_subscribers_see_only_the_cutoff(db, key, clauses, options):
    fill_days(db, key, f"{clauses} {options}")
    db.create("daily", DAILY)
    db.create("ids", "select id from t")
    db.create("recomputed", DAILY, FULL)
    start = last_index(db.node)
    expire(db)
    db.check()
    assert db.status("daily")["builds"] == db.status("ids")["builds"] == 1
    assert [each[-1] for each in db.changes("t", start)] == ["expire"]
    if not options:
        with pytest.raises(REFUSED, match="keep_changes"):
            changes(db.node, db.stored("t"), after=start, commit_time=True)


def test_a_row_that_expires_while_a_transaction_deletes_it_is_subtracted_once(db):
    fill_days(db, key="")
    db.create(query="select count(*) from t")
    with db.on(db.node) as other:
        ((transaction,),) = other.sql("begin")
        other.sql("delete from t where id = 20", transaction=transaction)
        expire(db)
        with pytest.raises(REFUSED, match="have expired.*Retry the transaction"):
            other.sql("commit", transaction=transaction)
    assert db.refreshed() == [(3,)]


@each_layout
def test_frozen_buckets_survive_late_changes_expiry_truncation_and_replacement(db, layout):
    fill_days(db)
    db.create("v", DAILY, f"{layout} {FROZEN}")
    before, frozen = db.sql("from v"), db.sql("from v where top >= 20")
    db.run("delete from t where id = 20", "insert into t (id, taken) values (30, now() - interval 30 days)")
    expire(db)
    assert db.refreshed() == before and len(frozen) == 2
    assert (db.status()["ignored_changes"], db.status()["builds"]) == (2, 1)
    db.run("delete from t where id = 1", "insert into t (id) values (3)")
    assert db.refreshed() == sorted(frozen + db.sql(DAILY), key=repr)
    db.run("truncate t", "insert into t (id, taken) values (0, now())")
    assert db.refreshed() == sorted(frozen + db.sql(DAILY), key=repr)
    wider = DAILY.replace(" from", ", min(id) as low from")
    db.replace("v", wider, FROZEN)
    db.run("insert into t (id, taken) values (1, now())")
    assert db.refreshed() == sorted([(*row, None) for row in frozen] + db.sql(wider), key=repr)


def test_changes_that_would_lose_frozen_buckets_are_refused(db):
    fill_days(db)
    db.create("v", DAILY, FROZEN)
    expire(db)
    replace = "create or replace materialized view v"
    refusals = {
        "alter table t set (retention = '5 days')": "would expire before",
        "alter table t set (retention_column = 'other')": "would expire before",
        f"create materialized view w with (freeze_after = '10 days') as {DAILY}": "would expire before",
        f"{replace} as {DAILY}": "frozen buckets",
        f"{replace} {FROZEN} as {DAILY.replace('as top', 'as renamed')}": "frozen buckets",
        f"{replace} {FROZEN} as {DAILY.replace('taken::date', 'time_bucket(interval 1 hour, taken)')}": "frozen buckets",
    }
    assert unexpected(db, refusals) == {}
    db.run("alter table t set (retention = '100 days')")
    db.refuses(f"{replace} with (freeze_after = '50 days') as {DAILY}", "frozen buckets")
    assert len(db.refreshed()) == 5


def test_a_change_that_was_on_time_counts_although_its_refresh_is_late(db):
    db.run("create table t (n int, taken timestamptz)")
    query = "select time_bucket(interval 10 milliseconds, taken), max(n) from t group by 1"
    db.create("v", query, "with (freeze_after = '1 ms', refresh_interval = '30 days')")
    db.hold("insert into t values (0, null)")
    db.run("alter table t set (keep_changes = '1 hour')")
    start = last_index(db.node)
    db.run("insert into t select range, now() + interval 1 second from range(3)", "delete from t where n = 2")
    committed = changes(db.node, db.stored("t"), after=start, commit_time=True).to_pylist()[-1]
    if (committed["taken"] - committed["_commit_time"]).total_seconds() < 0:
        pytest.skip("the machine was too slow to write on time")
    expected = db.sql(query)
    db.wait_count("t where taken < now() - interval 200 milliseconds", 2)
    db.run("alter table t set (retention = '100 ms', retention_column = 'taken')")
    assert db.refreshed() == expected
    db.run("alter table t set (retention = '101 ms')")
    db.wait_count("t", 1)
    assert db.refreshed() == expected


# Errors


REPAIRS = ["update t set note = '5' where id = 1", "delete from t where id = 1", "truncate t"]


# A full refresh doesn't read the changes, so one repair is enough.
@pytest.mark.quick_cases("incremental-*")
@pytest.mark.parametrize(
    ("mode", "repair"),
    [("incremental", REPAIRS[0]), *(slow("incremental", each) for each in REPAIRS[1:]), ("full", REPAIRS[0])],
)
def test_a_failing_view_keeps_its_rows_until_the_bad_row_is_corrected(db, mode, repair):
    db.fill()
    db.create("v", "select k, sum(note::int) s from t group by k", f"with (refresh = '{mode}', refresh_interval = '20 ms')")
    db.create("reader", "select sum(s) from v", OFTEN)
    db.create("healthy", clauses=OFTEN)
    before = db.sql("from v")
    db.run("update t set note = 'five' where id = 1")
    db.wait_state("failed")
    db.change()
    db.check("healthy")
    for name in ("v", "reader"):
        db.refuses(f"refresh materialized view {name}", "keeps its rows.*five")
    error = db.status()["error"]
    assert "five" in error and "marble_" not in error
    assert db.sql("from v") == before
    db.run(repair)
    db.wait_equal()
    assert db.status()["error"] is None


def test_a_replacement_repairs_a_view_and_a_failed_replacement_keeps_it(db):
    db.fill()
    db.create(query="select note::int as x from t")
    db.run("update t set note = 'five' where id = 1")
    db.refuses("refresh materialized view v", "five")
    db.replace("v", "select try_cast(note as int) as x from t")
    db.refuses("create or replace materialized view v as select note::int from t", "five")
    db.change()
    db.check()
    assert db.status()["state"] == "current"


# Cost

LOOKUPS = {
    "extreme": "select k, max(n), count(*) from t group by k",
    "buckets": "select time_bucket(interval 1 minute, taken), max(n) from t group by 1",
    "inner_join": "select id, n, label from t join d using (k)",
    "left_join": "select id, n, label from t left join d using (k)",
    "star": "select label, max(n) from t left join d on t.k = d.k where t.k > 5 and t.k % 500 > 0 group by all",
    "leaderboard": "select k, -sum(n) as total from t group by k order by total desc, k limit 5",
    "top_n": "select id, k, n from t qualify row_number() over (partition by k order by n desc) <= 2",
}


@pytest.mark.parametrize(
    ("sizes", "names"),
    # The view `star` also has an outer join and an extreme.
    [((70_000, 210_000), ["buckets", "star", "leaderboard", "top_n"]), slow((200_000, 2_000_000), LOOKUPS)],
    ids=["small", "large"],
)
def test_the_rows_that_a_refresh_examines_do_not_grow_with_the_table(cluster, table, sizes, names):
    lookups = {name: LOOKUPS[name] for name in names}

    def pending_indexes(node):
        return sum(each["value"] for each in act(node, "metrics")["metrics"] if each["name"] == "table_index_files_pending")

    def examined(count):
        groups = count // 10
        with in_new_schema(cluster.nodes[0], table) as db:
            db.run(
                "create table t (id bigint primary key, k bigint, n bigint, taken timestamp)",
                f"insert into t select range, range % {groups}, range, make_timestamp(range * 1000000) from range({count})",
                "create table d (k bigint primary key, label varchar)",
                f"insert into d select range, range::varchar from range({groups})",
            )
            for name, query in lookups.items():
                db.create(name, query, RARELY)
            db.run("delete from t where id = 0", *(f"refresh materialized view {name}" for name in lookups))
            db.flush("d")
            db.flush("t")
            wait_until(lambda: not pending_indexes(db.node), 60, "the files are indexed")
            db.run(
                f"update t set n = -n where id >= {count - 20} or id = 59",
                f"delete from d where k in (5, {groups // 2})",
            )
            for name, query in lookups.items():
                db.run(f"refresh materialized view {name}")
                digest = "select count(*), sum(hash(*columns(*))) from"
                assert db.sql(f"{digest} {name}") == db.sql(f"{digest} ({query})"), name
            return {name: db.status(name)["rows_examined"] for name in lookups}

    small, large = map(examined, sizes)
    assert {name: (small[name], large[name]) for name in lookups if large[name] > small[name] * 1.5} == {}
