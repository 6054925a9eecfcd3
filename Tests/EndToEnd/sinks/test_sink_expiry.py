"""The appending sink of a view receives every row although the base table's rows expire, or it stops."""

import itertools
import os
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from random import Random

import pytest
from archives import Archive
from kafka_outlet import new_outlet, single_node  # noqa: F401
from lakes import Lake

from rig.client import act, read_system
from rig.commits import last_index
from rig.grants import SharedCluster
from rig.monitoring import lines
from rig.processes import wait_until
from rig.sql import REFUSED, sql

pytestmark = pytest.mark.cluster(size=1)
SLOW = pytest.mark.slow
SEED = int(os.environ.get("SEED", "1"))
RETENTION = "with (retention = '1 second', retention_column = 'taken')"
RARELY = "with (refresh_interval = '30 days')"
FULLY = "with (refresh = 'full', refresh_interval = '30 days')"
OLD = "'2001-01-01'"


def create_source(node, table, key="", layout=""):
    sql(node, f"create table {table} (id int {key}, taken timestamptz, amount varchar) {layout} {RETENTION}")


def create_chain(node, table, prefix, options):
    """Returns the last view. An amount that is no number fails the first."""
    for number, each in enumerate(options):
        sql(node, f"create materialized view {prefix}_{number} {each} as select id, amount::int as amount from {table}")
        table = f"{prefix}_{number}"
    return table


def wait_expired(node, table, condition="taken is not null"):
    wait_until(lambda: not sql(node, f"from {table} where {condition}"), 90, f"the rows of {table} expire")


def wait_held_back(cluster, table):
    wait_until(lambda: lines(cluster, "expiry waits for", table), 60, "expiry waits")


def check_random_stream(nodes, table, seed, is_partitioned):
    random = Random(SEED * 100 + seed)
    key, partition_key = [("", "*"), ("primary key", "id")][seed % 2]
    create_source(nodes[0], table, key, f"partitioned by ({partition_key})" if is_partitioned else "")
    chains = [[RARELY], *(random.choices(["", RARELY, FULLY], k=depth) for depth in (1, random.randint(2, 3)))]
    archives = [Archive(nodes[0], create_chain(nodes[0], table, f"{table}_{n}", each)) for n, each in enumerate(chains)]
    written, is_done = [], threading.Event()

    def write():
        # The first row of each write has already expired, so the views never catch up by themselves.
        for first in itertools.count(step=2):
            age = random.choice([0, 900, 2900, 10**6])
            sql(random.choice(nodes), f"insert into {table} values ({first}, {OLD}, 1), ({first + 1}, now() - to_milliseconds({age}), 1)")
            written.extend([first, first + 1])
            if is_done.wait(0.01):
                return

    with ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            wait_until(lambda: written, 60, "the first write")
            for _ in range(3 if seed else 1):
                wait_expired(nodes[0], table, f"id = {written[-2]}")
        finally:
            is_done.set()
        writer.result()
    for archive, chain in zip(archives, chains, strict=True):
        sql(nodes[0], f"refresh materialized view {archive.view}")
        assert archive.ids() == written, chain
    sql(nodes[0], f"drop table {table} cascade")


@pytest.mark.parametrize("seed", [0, *(pytest.param(each, marks=SLOW) for each in (1, 2, 3))])
def test_rows_reach_every_chain_and_expire_under_steady_writes(cluster, table, seed):
    check_random_stream(cluster.nodes, table, seed, is_partitioned=seed > 1)


@SLOW
@pytest.mark.parametrize("seed", [4, 5])
def test_rows_of_a_distributed_table_reach_every_chain(distributed_cluster, table, seed):
    check_random_stream(distributed_cluster.nodes, table, seed, is_partitioned=True)


#: Each is a chain of views with their options. Only the last chain keeps the retention column.
PROJECTIONS = [
    [(RARELY, "select id from {}")],
    [("", "from {}"), (RARELY, "select amount::int as id from {}")],
    [(FULLY, "select id from {}")],
    [("", "select id, year(taken) from {} join (values (0), (1)) wanted(id) using (id)")],
    [(RARELY, "select id, taken from {}")],
]


def check_equal_rows(nodes, table, seed, layout=""):
    """On an overloaded machine, a refresh can miss the pause. That must be reported, and must not happen every time."""
    assert any(equal_rows_arrive(nodes, f"{table}_{attempt}", seed, layout) for attempt in range(5))


def equal_rows_arrive(nodes, table, seed, layout):
    random, node, view = Random(SEED * 100 + seed), nodes[0], table
    create_source(node, table, layout=layout)
    for options, query in PROJECTIONS[seed]:
        sql(node, f"create materialized view {view}_v {options} as {query.format(view)}")
        view += "_v"
    archive, written = Archive(node, view, appends=True), []

    def write():
        written.append(random.randrange(2))
        sql(random.choice(nodes), f"insert into {table} values ({written[-1]}, {random.choice([OLD, 'now()'])}, {written[-1]})")
        return sql(node, f"select count(*) from {table}") != [(len(written),)]

    wait_until(write, 90, "rows expire")
    for _ in range(10):
        write()
    sql(node, f"refresh materialized view {view}")
    delivered = archive.ids()
    assert Counter(delivered) <= Counter(written)
    if len(delivered) < len(written):
        wait_until(archive.warning, 10, "the missing rows are reported")
    sql(node, f"drop table {table} cascade")
    return len(delivered) == len(written)


@pytest.mark.parametrize("seed", [0, *(pytest.param(each, marks=SLOW) for each in range(1, len(PROJECTIONS)))])
def test_new_rows_arrive_while_equal_ones_expire(cluster, table, seed):
    check_equal_rows(cluster.nodes, table, seed)


@SLOW
@pytest.mark.parametrize("seed", [0, 4])
def test_new_rows_arrive_while_equal_ones_expire_in_a_distributed_table(distributed_cluster, table, seed):
    check_equal_rows(distributed_cluster.nodes, table, seed, "partitioned by (*)")


def expire_behind_the_clock(node, table):
    """Returns the sink of a view that can net an expiry, and those of two that can't."""
    create_source(node, table, "primary key")
    archives = []
    for column in ("amount", "taken", "id"):
        sql(node, f"create materialized view {table}_{column} {RARELY} as select {column} from {table} where taken < now()")
        archives.append(Archive(node, f"{table}_{column}"))
    sql(node, f"insert into {table} values (1, {OLD}, '1')")
    wait_until(archives[0].warning, 90, "the sink has a warning")
    return archives


def test_an_expiry_that_may_have_hidden_rows_is_reported(cluster, table):
    (node,) = cluster.nodes
    netted, *others = expire_behind_the_clock(node, table)
    assert "retention column" in netted.warning() and not any(each.warning() for each in others)
    assert "may have missed new rows" in str(sql(node, f"select problems from marble.sinks where sink = '{netted.name}'"))
    sql(node, f"drop table {table} cascade")


@SLOW
def test_that_report_survives_a_snapshot(make_cluster):
    (node,) = make_cluster(size=1).nodes
    netted, *_ = expire_behind_the_clock(node, "t")
    index = last_index(node)
    wait_until(lambda: act(node, "discard_log", {"index": index})["discarded"], 60, "a snapshot has the hold")
    node.terminate()
    wait_until(node.start().is_serving, 60, "the node serves")
    assert netted.warning() and "appends" not in act(node, "hold_changes", {"name": netted.name})


def test_only_the_run_that_passes_that_expiry_fails(out):
    create_source(out.cluster.nodes[0], f"{out.name}_in")
    out.sql("create materialized view $t as select id from $t_in where taken < now()")
    out.once("--envelope", "append", "--ignore-deletes")
    out.sql(f"insert into $t_in values (1, {OLD}, '1')")
    problems = f"select problems from marble.sinks where \"table\" = '{out.name}'"
    wait_until(lambda: "may have missed" in str(sql(out.cluster.nodes[0], problems)), 60, "the expiry is reported")
    for code in (1, 0):
        assert "may have missed new rows" in out.once("--envelope", "append", "--ignore-deletes", code=code)
        assert out.values() == [{"id": 1}]


REPAIRS = {
    "delete": "delete from {t} where id = 9",
    "replacement": "create or replace materialized view {t}_0 as select id, try_cast(amount as int) as amount from {t} where id < 9",
    "copy": "create or replace table {t} " + RETENTION + " as from {t} where id < 9",
}


@pytest.mark.parametrize("repair", ["delete", pytest.param("replacement", marks=SLOW), pytest.param("copy", marks=SLOW)])
def test_expiry_waits_for_a_failed_view_until_its_repair(cluster, table, repair):
    (node,) = cluster.nodes
    create_source(node, table)
    archive = Archive(node, create_chain(node, table, table, ["", RARELY]), appends=True)
    sql(node, f"insert into {table} values (1, {OLD}, '1'), (2, {OLD}, '2'), (9, {OLD}, 'n/a')")
    wait_held_back(cluster, table)
    sql(node, REPAIRS[repair].format(t=table))
    wait_expired(node, table)
    assert archive.ids() == [1, 2]


@SLOW
def test_expiry_waits_for_a_paused_view(cluster, table):
    (node,) = cluster.nodes
    create_source(node, table)
    archive = Archive(node, create_chain(node, table, table, ["", RARELY]), appends=True)
    sql(node, f"alter materialized view {table}_0 pause")
    sql(node, f"insert into {table} values (1, {OLD}, '1'), (2, {OLD}, '2')")
    wait_held_back(cluster, table)
    sql(node, f"alter materialized view {table}_0 resume")
    wait_expired(node, table)
    assert archive.ids() == [1, 2]


@SLOW
def test_a_wait_is_reported_survives_a_restart_and_ends_with_its_sink(make_cluster):
    (node,) = make_cluster(size=1).nodes
    create_source(node, "t")
    view = create_chain(node, "t", "v", [""])
    Archive(node, view, appends=True, name="log")
    Archive(node, view, appends=False, name="mirror")
    sql(node, f"insert into t values (9, {OLD}, 'n/a')")
    node.terminate()
    wait_until(node.start().is_serving, 60, "the node serves")

    def is_overdue():
        return any(each["name"] == "view_expiry_overdue_seconds" and each["value"] > 0 for each in act(node, "metrics")["metrics"])

    wait_until(is_overdue, 60, "the metric shows the wait")
    assert sql(node, "select id from t") == [(9,)]
    act(node, "hold_changes", {"name": "log", "remove": True})
    wait_expired(node, "t")
    assert not is_overdue()


@SLOW
def test_a_seen_row_outlasts_the_lag_of_its_join_partner_and_of_the_clock(cluster, table):
    (node,) = cluster.nodes
    sql(node, f"create table {table}_wanted (id int)")
    queries = {"joined": f"join {table}_wanted using (id)", "aged": "where taken < now()"}
    archives = []
    for name, rest in queries.items():
        create_source(node, f"{table}_{name}")
        sql(node, f"create materialized view {table}_{name}_v {RARELY} as select id from {table}_{name} {rest}")
        archives.append(Archive(node, f"{table}_{name}_v"))
    for name in reversed(queries):
        sql(node, f"insert into {table}_{name} values (1, now() + interval 5 seconds, '1')")
        sql(node, f"refresh materialized view {table}_{name}_v")
    sql(node, f"insert into {table}_wanted values (1)")
    for name, archive in zip(queries, archives, strict=True):
        wait_expired(node, f"{table}_{name}")
        assert archive.ids() == [1]


def test_only_the_view_of_a_writer_delays_expiry_and_the_sink_of_a_reader_stops(tmp_path):
    shared = SharedCluster(tmp_path, size=1)
    shared.token("sales", "admin", "sales.*")
    shared.token("guest", "admin", "guest.*", "sales.*:reader")
    with shared:
        root, sales, guest = (shared.caller(name, shared.nodes[0]) for name in ("root", "sales", "guest"))
        sales.sql("create schema sales")
        guest.sql("create schema guest")
        archives = {}
        for name in ("own", "lagging", "failed", "harmless"):
            creator, schema = (sales, "sales") if name == "own" else (guest, "guest")
            sales.sql("create table sales.new (id int, taken timestamptz, amount varchar)")
            archives[name] = Archive(root, create_chain(creator, "sales.new", f"{schema}.{name}", [RARELY]), appends=True)
            sales.sql(f"alter table sales.new rename to {name}")
        mirror = Archive(root, "guest.failed_0", appends=False, name="mirror")
        undeclared = Archive(root, "guest.failed_0", name="undeclared")
        sales.sql(f"create table sales.tree as select 1 as id, 0 as parent, timestamptz {OLD} as taken")
        pairs = "select a.id, b.id as parent from sales.tree a join sales.tree b on a.parent = b.id group by all"
        guest.sql(f"create materialized view guest.pairs {RARELY} as {pairs}")
        joined = Archive(root, "guest.pairs", appends=True)
        sales.sql("insert into sales.tree values (2, 1, null)")
        sales.sql("insert into sales.tree values (3, 0, now())")
        for name, archive in archives.items():
            sql(root, f"refresh materialized view {archive.view}")
            bad = "(9, null, 'n/a')"
            sales.sql(f"insert into sales.{name} values (1, {OLD}, '1')" + (f", {bad}" if name in ("own", "failed") else ""))
            if name == "harmless":
                guest.sql("refresh materialized view guest.harmless_0")
                sales.sql(f"insert into sales.harmless values {bad}")
            sales.sql(f"alter table sales.{name} set {RETENTION.removeprefix('with')}")
        for name in ("lagging", "failed", "harmless"):
            wait_expired(sales, f"sales.{name}")
        wait_held_back(shared, "sales.own")
        assert archives["lagging"].ids() == archives["harmless"].ids() == [1]
        assert archives["own"].ids() == mirror.ids() == []
        for stopped in (archives["failed"], undeclared):
            with pytest.raises(REFUSED, match=r"rows expired before its view.*--recopy"):
                stopped.ids()
        assert str(read_system(root, "sinks").to_pylist()).count("rows expired before") == 2
        # Expiry runs two seconds behind the clock, and waits only for the writes that precede it.
        wait_until(lambda: sql(sales, "from sales.tree where id = 3 and taken < now() - interval 2 seconds"), 60, "the write has aged")
        sales.sql(f"alter table sales.tree set {RETENTION.removeprefix('with').replace('1 second', '1 hour')}")
        wait_expired(sales, "sales.tree", "id = 1")
        assert joined.ids() == [2]


def declarations(node, view):
    sinks = [each["sink"] for each in read_system(node, "sinks").to_pylist() if each["table"] == view]
    return [act(node, "hold_changes", {"name": each}).get("appends") for each in sinks]


@pytest.mark.parametrize("envelope", ["append", pytest.param("upsert", marks=SLOW)])
def test_a_kafka_sink_declares_whether_it_appends(out, envelope):
    out.sql("create table $t_in (id int primary key)", "create materialized view $t as from $t_in")
    out.once("--envelope", envelope)
    assert declarations(out.cluster.nodes[0], out.name) == [envelope == "append"]


@SLOW
@pytest.mark.parametrize("mode", ["append", "changes", "upsert"])
def test_an_iceberg_sink_declares_whether_it_appends(cluster, table, tmp_path, mode):
    sql(cluster.nodes[0], f"create table {table}_in (id int primary key)")
    sql(cluster.nodes[0], f"create materialized view {table} as from {table}_in")
    Lake(tmp_path).sink(cluster, table, "--mode", mode, "--once").wait_exit(0)
    assert declarations(cluster.nodes[0], table) == [mode != "upsert"]


def test_the_horizon_of_an_archived_table_outlasts_its_retention_and_name(make_cluster):
    (node,) = make_cluster(size=1).nodes

    def horizons():
        tables = act(node, "tables", {"usage": True})["tables"]
        return {each["name"]: found for each in tables if (found := each.get("usage", {}).get("expired_before_us"))}

    sql(node, f"create table t as select timestamptz {OLD} as taken")
    act(node, "hold_changes", {"name": "first", "table": "t"})
    sql(node, "alter table t set (retention = '1 day', retention_column = 'taken')")
    assert horizons() == {}
    sql(node, "alter table t set (retention = '2 days')")
    cutoff = horizons()["t"]["taken"]
    for change in "reset (retention)", "rename taken to seen", "rename to u":
        sql(node, f"alter table t {change}")
    index = last_index(node)
    wait_until(lambda: act(node, "discard_log", {"index": index})["discarded"], 60, "a snapshot has the horizon")
    node.kill()
    node.start()
    wait_until(node.is_serving, 60, "the node has restarted")
    assert horizons() == {"u": {"seen": cutoff + 1}}
    sql(node, "create or replace table u as select now() as unrelated")
    assert horizons() == {"u": {"seen": cutoff + 1}}
    sql(node, "drop table u")
    sql(node, "create table u (taken timestamptz)")
    act(node, "hold_changes", {"name": "second", "table": "u"})
    assert horizons() == {}
