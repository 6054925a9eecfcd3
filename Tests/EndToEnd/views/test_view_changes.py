"""Materialized views follow renames, wider types and replacements of what they read."""

import base64
import json
import re
import threading
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, act
from rig.commits import last_index, logged
from rig.processes import wait_until
from rig.sql import REFUSED
from view_session import OFTEN, RARELY, TOTALS, in_new_schema, session

pytestmark = pytest.mark.cluster(size=1)
FULL = "with (refresh = 'full')"
FROZEN = "with (freeze_after = '2 days')"
IN_USE = "depends on it"
each_refresh = pytest.mark.parametrize("clauses", [RARELY, FULL], ids=["incremental", "full"])


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        yield own


def columns(db, relation):
    return [(each["column_name"], each["column_type"]) for each in db.query(f"describe {relation}").to_pylist()]


def check_shown(db):
    for name in db.queries:
        assert db.refreshed(name) == db.sql(db.status(name)["query"]), name


@pytest.mark.quick_cases("incremental")
@each_refresh
def test_a_view_follows_swapped_names_with_changes_pending(db, clauses):
    db.fill()
    db.run("create table u as select 1::bigint as k")
    db.create("v", TOTALS, clauses)
    db.create("joined", "select t.* from t join u using (k)", clauses)
    db.hold("delete from t where id = 0")
    before = columns(db, "joined")
    for old, new in ("k", "spare"), ("n", "k"), ("spare", "n"):
        db.run(f"update t set {old} = {old} + 1 where id % 2 = 0", f"alter table t rename {old} to {new}")
    db.run("alter table t rename to x", "alter table u rename to t", "alter table x rename to u", "delete from u where id = 1")
    db.queries["v"] = "select n, count(*), sum(k), max(k) from u group by n"
    db.queries["joined"] = "select u.* from u join t on u.n = t.k"
    db.check()
    check_shown(db)
    assert columns(db, "joined") == before
    assert db.status("joined")["key"] is None and db.status()["key"] == "k"
    assert clauses == FULL or db.status()["builds"] == db.status("joined")["builds"] == 1
    db.run("alter table u alter k type double", "update u set k = k + 0.5")
    db.check()


@pytest.mark.quick_cases("int-bigint*")
@pytest.mark.parametrize(
    ("old", "new", "small", "large"),
    [
        ("int", "bigint", "1", "1 + 5000000000"),
        ("int", "double", "1", "5.5"),
        ("decimal(5, 2)", "decimal(20, 4)", "1.25", "123456.7891"),
        pytest.param("float", "double", "0.5", "1e100", marks=pytest.mark.slow),
    ],
)
def test_a_wider_type_passes_down_a_chain_and_keeps_frozen_rows(db, old, new, small, large):
    db.run(f"create table t (taken timestamptz, n {old})", f"insert into t values ('2020-01-01', {small})")
    db.create("copied", "from t", RARELY)
    db.create("daily", "select taken::date as day, sum(n) as total, max(n) as top from copied group by all", FROZEN)
    db.create("last", "select max(top) as top from daily, t", FULL)
    frozen = db.sql("from daily")
    db.run("delete from t", f"alter table t alter n type {new}", f"insert into t values ('2200-01-01', {large})")
    for name, query in db.queries.items():
        assert columns(db, name) == columns(db, query)
    assert db.refreshed("daily") == frozen + db.sql(db.queries["daily"])
    db.check("copied", "last")


@pytest.mark.quick_cases("partitioned*")
@pytest.mark.parametrize("layout", ["", "partitioned by (id)"])
def test_keys_of_tables_and_joins_are_widened(db, layout):
    db.run(f"create table p (id int primary key, name text) {layout}", "create table c (id int primary key, p int)")
    db.run("insert into p values (1, 'a')", "insert into c values (1, 1)")
    db.create("v", "select p.id, name, count(*) as n from p join c on c.p = p.id group by all")
    db.run("create index by_name on v (name)", "alter table v set (keep_changes = '1 hour')")
    db.run("alter table p alter id type bigint", "alter table c alter p type bigint")
    db.run("insert into p values (5000000000, 'b')", "insert into c values (2, 5000000000)")
    assert db.refreshed() == [(1, "a", 1), (5_000_000_000, "b", 1)]
    assert ["name"] in db.indexes("v") and db.indexes("c") == [["p"]]


@pytest.mark.quick_cases("incremental")
@each_refresh
def test_a_struct_gains_a_field(db, clauses):
    db.run("create table t as select {a: 1} as s, timestamp '2020-01-01' as taken")
    db.create("whole", "select s from t", clauses)
    db.create("spread", "select s.* from whole", FULL)
    db.create("daily", "select taken::date as day, max(s) as s from t group by all", FROZEN)
    db.run("alter table t add column s.b text", "update t set s = {a: 2, b: 'x'}")
    assert db.refreshed("whole") == [({"a": 2, "b": "x"},)]
    assert db.refreshed("spread") == [(2,)]
    assert db.sql("select s from daily") == [({"a": 1, "b": None},)]


@pytest.mark.quick_cases("incremental")
@each_refresh
def test_unused_columns_change_freely(db, clauses):
    db.fill()
    db.run("create view plain as select k, n, upper(note) as note from t")
    db.create("v", TOTALS.replace("from t", "from plain"), clauses)
    db.queries["v"] = TOTALS
    for action in (
        "alter note type int using length(note)",
        "rename note to remark",
        "drop remark",
        "add total int",
        "alter n type double",
    ):
        db.run(f"alter table t {action}")
        db.change()
        db.check()
        check_shown(db)


@pytest.mark.quick_cases("from t", "select t from t", "*natural*", "*columns*")
@pytest.mark.parametrize(
    "query",
    [
        "from t",
        "select t from t",
        "select x.to_json() from t x",
        "select d from t x (a, b, c, d)",
        "select count(*) from t natural join t u",
        "select distinct on (k) * from t",
        "select columns('no.*') from t",
        "select note from query('from t')",
    ],
)
def test_a_full_refresh_keeps_the_columns_that_it_reads_without_naming_them(db, query):
    db.fill(3)
    db.create("v", f"{query} where random() < 2", FULL)
    rows = db.query("from v order by all")
    db.refuses("alter table t drop note", IN_USE)
    db.run("alter table t rename note to remark", "alter table t rename to other", "refresh materialized view v")
    assert db.query("from v order by all") == rows


def test_a_change_that_a_view_cannot_follow_is_refused(db):
    db.run("create table t as select 1 as n")
    db.create("near", "from t")
    db.create("far", "select n << 1 from near")
    for statement in (
        "alter table t alter n type double",
        "alter table t alter n type smallint",
        "create or replace table t as select 1.5::double as n",
        "create or replace materialized view near as select n as m from t",
        "create or replace materialized view near as select [n] as n from t",
        "create or replace materialized view near as select 1 as n from far",
    ):
        db.refuses(statement, IN_USE)
    db.check()


@pytest.mark.quick_cases("to bytea-materialized view-incremental", "from bytea-view-incremental")
@each_refresh
@pytest.mark.parametrize("kind", ["materialized view", "view"])
@pytest.mark.parametrize(
    ("literal", "old", "new"),
    [(r"\x00ff", "text", "bytea"), (r"\x00ff", "bytea", "text"), ("2020-01-02 BC", "text", "date")],
    ids=["to bytea", "from bytea", "to date"],
)
def test_a_type_that_gives_a_literal_another_meaning_is_refused(db, clauses, kind, literal, old, new):
    def define(value_type, number_type):
        connection.execute(f"create or replace {kind} s as select '{literal}'::{value_type} as b, 1::{number_type} as n")

    with psycopg.connect(f"postgresql://{db.node.endpoint}/marble", autocommit=True) as connection:
        connection.execute(f"use {db.schema}")
        define(old, "int")
        connection.execute(f"create materialized view v {clauses} as select n from s where b = '{literal}'")
        connection.execute(f"create materialized view plain {clauses} as select b, 'x' as label from s")
        with pytest.raises(psycopg.Error, match="another meaning"):
            define(new, "int")
        define(old, "bigint")
        assert db.refreshed() == [(1,)]
        db.run("drop materialized view v")
        define(new, "bigint")


def test_a_rollup_follows_its_time_column_and_a_replaced_table(db):
    db.run("create table t as select timestamp '2020-01-01' as taken, 1 as n")
    db.create("copied", "from t")
    for name, source in ("direct", "t"), ("behind", "copied"):
        db.create(name, f"select taken::date as day, sum(n) as n from {source} group by all", FROZEN)
    db.run("alter table t rename taken to seen", "alter table t rename to u", "alter materialized view copied rename to copy")
    db.run("create or replace table u as select 2::bigint as n, timestamp '2200-01-01' as seen")
    db.run("insert into u values (7, '2020-01-01'), (3, '2200-01-01')")
    for name in "direct", "behind":
        assert [n for _, n in sorted(db.refreshed(name))] == [1, 5]
        db.refuses("alter table u set (retention = '1 day', retention_column = 'seen')", "would expire")
        db.run(f"drop materialized view {name}")


def subscribe(db, name, **options):
    ticket = {"changes": db.stored(name), **options}
    return db.client.do_get(flight.Ticket(json.dumps(ticket)), TIMEOUT)


def next_changes(stream, count):
    rows = []
    while len(rows) < count:
        batch = stream.read_chunk().data
        rows += [tuple(row.values())[:-1] for row in (batch.to_pylist() if batch else [])]
    return rows


@pytest.mark.quick_cases("with*")
@pytest.mark.parametrize("clauses", ["", "with (keep_changes = '1 hour')"])
def test_subscriptions_indexes_and_readers_survive_a_compatible_replacement(db, clauses):
    db.fill(3)
    db.create("v", "select id, n from t", clauses)
    db.create("total", "select sum(n) from v", RARELY)
    db.run("create index by_n on v (n)")
    plain, keyed = subscribe(db, "v"), subscribe(db, "v", keyed=True)
    db.replace("v", "select id, n from t where id <> 1", clauses)
    assert db.sql("from total") == [(2,)]
    db.run("insert into t values (7, 7, 7, null)")
    assert [row[-1] for row in next_changes(plain, 4)] == ["truncate", "upsert", "upsert", "upsert"]
    assert [(row[0], row[-1]) for row in next_changes(keyed, 2)] == [(1, "delete"), (7, "upsert")]
    db.replace("v", "select note, n / 2 as n from t")
    for stream in plain, keyed:
        with pytest.raises(REFUSED, match="replaced"):
            stream.read_all()
    assert ["n"] in db.indexes("v")
    db.change()
    db.check()


def test_a_keyed_subscription_ends_if_its_view_loses_its_key(db):
    db.fill(3)
    db.create("v", "select id, n from t")
    keyed = subscribe(db, "v", keyed=True)
    db.run("create or replace table t as from t union all from t")
    with pytest.raises(REFUSED, match="replaced"):
        keyed.read_all()
    db.check()


@pytest.mark.quick_cases("full")
@each_refresh
def test_an_ordinary_view_is_replaced_unless_it_reads_a_further_table(db, clauses):
    db.fill()
    db.run("create view plain as select k, n from t", "create table secret as from t")
    db.create("v", "from plain", clauses)
    db.run("alter table t rename n to m", "create or replace view plain as select id, m as n, k from t where id > 9")
    assert db.sql("from v") == db.sql("select k, n from plain")
    db.refuses("create or replace view plain as select k, n from secret", "further table")
    db.refuses("create or replace view plain as select k from t", IN_USE)


def test_a_script_creates_its_index_again_after_each_replacement(db):
    db.fill(3)
    for query, column in ("from t", "n"), ("from t", "n"), ("select k, n from t", "N"), ("from t", "k"):
        db.replace("v", query, FULL)
        db.run(f"create index own on v ({column})")
        assert db.indexes("v") == [[column.lower()]]
    act(db.node, "alter_table", {"table": db.stored("v"), "add_index": {"name": "own", "columns": ["k"]}})
    db.refuses("create index own on v (missing)", "exists already")
    assert db.indexes("v") == [["k"]]


@pytest.mark.quick_cases("incremental")
@each_refresh
def test_a_column_never_takes_the_values_of_another(db, clauses):
    db.run("create table t as select 1 as a, 2 as b, {x: 3} as s", "create view plain as select a, b from t")
    db.create("v", "from plain", clauses)
    db.refuses("create or replace view plain as select a, 5 as other from t", IN_USE)
    db.create("aliased (one, two)", "from plain", clauses)
    db.create("spread (one, two)", "select s.*, b from t", FULL)
    db.refuses("alter table t add s.b int", "two columns")
    db.run("create or replace view plain as select 7 as z, b, a from t", "alter table t add s.y int")
    db.run("alter table t alter b type bigint")
    assert [db.refreshed(name) for name in ("v", "aliased", "spread")] == [[(1, 2)], [(1, 2)], [(3, 2)]]


def test_a_full_refresh_keeps_the_column_that_orders_a_subquery(db):
    db.fill(3)
    db.create("v", "select list(n) from (select n from t order by note desc)", FULL)
    db.refuses("alter table t drop note", IN_USE)
    db.run("alter table t drop k")
    db.check()


def test_a_type_that_frozen_rows_would_overflow_is_refused(db):
    db.run("create table t as select timestamp '2020-01-01' as taken, 9000000000000000000 as n from range(3)")
    db.create("v", "select taken::date as day, sum(n) from t group by all", FROZEN)
    db.refuses("alter table t alter n type decimal(38, 19)", IN_USE)
    db.run("alter table t alter n type decimal(38, 18)")
    db.check()


@each_refresh
def test_the_listing_shows_which_changes_prevent_a_downgrade(db, clauses):
    db.fill(3)
    db.create("v", "select k from t", clauses)
    db.replace("v", "select n from t", clauses)
    db.run("alter table t drop note")
    assert db.status()["plan_version"] != 2
    db.run("alter table t rename to u")
    assert db.status()["plan_version"] == 2


def test_options_are_set_and_reset(db):
    db.run("create table t as select timestamp '2020-01-01' as taken")
    db.create("v", "select taken::date as day, count(*) as n from t group by all")
    db.create("reader", "select n from v")
    alter = "alter materialized view v"
    db.run(f"{alter} set (refresh_interval = '5 seconds', keep_changes = '1 hour')")
    assert (db.status()["refresh_interval_seconds"], db.status()["builds"]) == (5, 1)
    db.run(f"{alter} set (refresh = 'full')")
    assert (db.status()["refresh_interval_seconds"], db.status()["refresh"]) == (5, "full")
    db.refuses(f"{alter} set (freeze_after = '2 days')", "requires")
    db.run(f"{alter} reset (refresh, refresh_interval)", f"{alter} set (freeze_after = '2 days')", "delete from t")
    db.run(f"{alter} set (freeze_after = '1 day')", "alter materialized view if exists missing reset (refresh)")
    assert db.refreshed("reader") == [(1,)]
    assert db.sql("from v")[0][1] == 1 and db.status()["refresh_interval_seconds"] == 1
    db.refuses(f"{alter} reset (freeze_after)", "frozen buckets")
    db.refuses(f"{alter} set (refresh_interval = 'soon')", "specify an interval")
    db.refuses("alter materialized view t reset (refresh)", "not a materialized view")
    db.run(f"{alter} set (retention = '30 days')")
    db.wait_count("reader", 0)
    db.run(f"{alter} reset (retention)")


@pytest.mark.slow
def test_other_nodes_finish_after_the_leader_dies(make_cluster):
    cluster = make_cluster(size=3)
    leader = cluster.leader()
    with session(leader) as db:
        db.run("create table t as select 1 as n")
        db.create("near", "from t", RARELY)
        db.create("far", "select max(n) as n from near", RARELY)
        # Unlike the statement, the action doesn't wait for the views.
        schema = base64.b64encode(pa.schema({"n": pa.int64()}).serialize()).decode()
        act(leader, "alter_table", {"table": "t", "schema": schema})
    leader.kill()
    with db.on(cluster.leader()) as other:
        assert other.sql("from far") == [(1,)]
        wait_until(lambda: columns(other, "far") == [("n", "BIGINT")], 90, "the chain is rebuilt")
        other.run("insert into t values (5000000000)")
        other.check()


@pytest.mark.slow
def test_a_replacement_that_loses_the_leader_names_none_of_its_steps(make_cluster):
    cluster, errors = make_cluster(size=3), []
    query = " union all ".join(f"select k + {number}, max(n) from t group by 1" for number in range(12))
    with session(cluster.nodes[0]) as db:
        db.fill(3)
        db.create("v", query)
    # The leader can also stop between two steps, and the statement then continues.
    for _ in range(10):
        leader = cluster.leader()
        start = last_index(leader)
        with db.on(cluster.followers()[0]) as other, ThreadPoolExecutor() as pool:
            replacement = pool.submit(other.replace, "v", query)
            while not logged(leader, "create_table", start) and not replacement.done():
                pass
            leader.kill()
            errors += filter(None, [replacement.exception()])
            leader.start()
            other.check()
        if errors:
            break
    assert re.search('materialized view "v", so nothing has changed; repeat', str(errors[0])), errors[0]


@pytest.mark.slow
def test_writes_reads_and_refreshes_continue_through_migrations(make_cluster):
    cluster, done = make_cluster(size=3), threading.Event()
    with session(cluster.nodes[0]) as db, ThreadPoolExecutor() as pool:
        db.run("create table t (taken timestamptz, k decimal(9), n decimal(9))")
        db.create("near", "from t", OFTEN)
        db.create("recent", "from near where taken > now() - interval 1 day", OFTEN)
        db.create("daily", "select taken::date as day, k, max(n) as n, count(*) as c from near group by all", FROZEN)
        db.create("joined", "select k, max(daily.n), count(*) from daily join recent using (k) group by all", OFTEN)

        def repeat(node, *statements):
            with db.on(node) as own:
                while not done.wait(0.02):
                    own.run(*statements)

        clients = [
            pool.submit(repeat, cluster.nodes[1], "insert into t values (now(), random() * 5, random() * 99)"),
            pool.submit(repeat, cluster.nodes[2], "refresh materialized view joined", "from daily, joined"),
        ]
        try:
            for digits in range(10, 16):
                column = "kn"[digits % 2]
                db.run(f"alter table t rename {column} to other", f"alter table t alter other type decimal({digits})")
                db.run(f"alter table t rename other to {column}")
                db.replace("near", f"from t where n <> {digits}", OFTEN)
        finally:
            done.set()
        for client in clients:
            client.result()
        db.check()
        assert columns(db, "joined") == columns(db, db.queries["joined"])


@pytest.mark.slow
def test_a_distributed_table_s_key_is_widened_under_a_partitioned_view(distributed_cluster, table):
    with in_new_schema(distributed_cluster.nodes[0], table) as db:
        db.run("create table t (id int primary key) partitioned by (id)", "insert into t from range(100)")
        db.create("v", "from t", "partitioned by (*)")
        db.create("top", "select max(id), count(*) from v")
        db.run("alter table t alter id type bigint", "insert into t values (5000000000)")
        db.replace("v", "from t where id > 9", "partitioned by (*)")
        db.run("alter table t rename id to number", "delete from t where number = 10")
        assert db.refreshed("top") == [(5_000_000_000, 90)]


@pytest.mark.parametrize(("value", "is_rounded"), [(2**53, False), (2**53 + 1, True)])
def test_a_widening_that_rounds_gives_a_notice(cluster, table, value, is_rounded):
    def run(statement):
        return act(cluster.nodes[0], "sql", {"sql": statement})

    run(f"create table {table} as select {value} as n")
    assert ("rounded" in str(run(f"alter table {table} alter n type double").get("notices"))) == is_rounded
