"""The appending sink of a view with a filter on now() receives each row that passes it, or reports that it hasn't."""

import time

import pytest
from archives import Archive
from kafka_outlet import new_outlet, single_node  # noqa: F401

from rig.client import act
from rig.processes import wait_until
from rig.sql import sql

pytestmark = pytest.mark.cluster(size=1)
SLOW = pytest.mark.slow
RARELY = "with (refresh_interval = '30 days')"
YOUNG, MATURE = "taken > now() - interval 2 second", "taken < now() - interval 1500 millisecond"

# The conditions of a chain of views. A row that is written now passes each chain for a while.
CHAINS = [
    [YOUNG],
    ["taken > now() - interval 1 hour"],
    [MATURE],
    ["taken between now() - interval 2 second and now() - interval 1500 millisecond"],
    [f"{YOUNG} and {MATURE}"],
    [YOUNG, "true"],
]
FURTHER_CHAINS = [
    ["taken between now() - interval 2 second and now()"],
    ["taken between now() - interval 1 hour and now()"],
    ["now() - taken < interval 2 second"],
    ["epoch(now()) - epoch(taken) < 2"],
    ["taken::timestamp >= localtimestamp - interval 2 second"],
    ["taken::date between current_date - 2 and current_date"],
    [f"{MATURE} and {YOUNG}"],
    ["true", YOUNG, "true"],
    [MATURE, YOUNG],
    ["taken > now() - interval 1 hour", "true"],
    ["taken > now() - interval 1 hour", MATURE],
]


def create_table(node, table, key="primary key"):
    sql(node, f"create table {table} (id int {key}, taken timestamptz, amount varchar)")


def wait_aged(node, table, seconds):
    wait_until(lambda: not sql(node, f"from {table} where taken > now() - interval {seconds} second"), 60, "the rows age")


def create_chain(node, table, conditions, key):
    """Views of one table are refreshed together, so each chain has its own."""
    create_table(node, table, key)
    view = table
    for depth, condition in enumerate(conditions):
        source, view = view, f"{table}_{depth}"
        sql(node, f"create materialized view {view} {RARELY} as from {source} where {condition}")
    return Archive(node, view, appends=True)


def check_chains(nodes, name, chains, key="primary key"):
    """Each chain has its count of early refreshes of its first view: one while the row is young, and one once it is old."""
    tables = [f"{name}_{number}" for number in range(len(chains))]
    archives = [create_chain(nodes[0], table, conditions, key) for table, (conditions, _) in zip(tables, chains, strict=True)]
    keyed = Archive(nodes[0], archives[0].view, appends=False, name=f"{name}_keyed")
    for table, archive, (conditions, count) in zip(tables, archives, chains, strict=True):
        if len(conditions) > 1:
            sql(nodes[0], f"alter materialized view {archive.view} pause")
        sql(nodes[0], f"insert into {table} values (1, now(), '1'), (2, '2001-01-01', '2')")
        if count > 0:
            sql(nodes[0], f"refresh materialized view {table}_0")
    wait_aged(nodes[0], tables[-1], 2)
    for number, (table, archive, (conditions, count)) in enumerate(zip(tables, archives, chains, strict=True)):
        node = nodes[number % len(nodes)]
        if count > 1:
            sql(node, f"refresh materialized view {table}_0")
        if len(conditions) > 1:
            sql(node, f"alter materialized view {archive.view} resume")
        sql(node, f"refresh materialized view {archive.view}")
        assert (1 in archive.ids()) == (archive.warning() is None), (conditions, count)
    assert "a filter on now()" in str(sql(nodes[0], f"select problems from marble.sinks where sink = '{archives[0].name}'"))
    assert keyed.warning() is None


def test_a_row_is_either_delivered_or_reported(cluster, table):
    check_chains(cluster.nodes, table, list(zip(CHAINS, [0, 0, 0, 1, 1, 2], strict=True)))


@SLOW
@pytest.mark.parametrize("key", ["primary key", ""])
def test_any_node_reports_the_rows_of_any_filter(make_cluster, key):
    chains = [(each, count) for each in CHAINS + FURTHER_CHAINS for count in (0, 2)]
    check_chains(make_cluster(size=3).nodes, "t", chains, key)


@SLOW
def test_a_new_row_that_equals_an_aging_one_is_reported(cluster, table):
    (node,) = cluster.nodes
    create_table(node, table, key="")
    sql(node, f"insert into {table} values (1, now() + interval 3 second, 'equal')")
    for name, column in ("equal", "length(amount)"), ("distinct", "id"):
        sql(node, f"create materialized view {table}_{name} {RARELY} as select {column} as id from {table} where {YOUNG}")
    equal, distinct = (Archive(node, f"{table}_{name}", appends=True) for name in ("equal", "distinct"))
    wait_aged(node, table, 2)
    sql(node, f"insert into {table} values (2, now() + interval 1 hour, 'equal')")
    for archive in equal, distinct:
        sql(node, f"refresh materialized view {archive.view}")
    assert (equal.ids() == []) == bool(equal.warning())
    assert distinct.ids() == [2] and distinct.warning() is None


@SLOW
@pytest.mark.parametrize(
    ("query", "is_unchecked"),
    [
        ("from {t}_recent", False),
        ("select 1 as id from {t} where taken > now() - interval 1 hour", False),
        ("select id, count(*) from {t} where taken > now() - interval 1 hour group by id", False),
        ("select id, count(distinct amount), avg(id) from {t} where taken > now() - interval 1 hour group by id having id > 0", False),
        ("select id from {t} where taken > now() - interval 1 hour group by id having count(*) >= 3", True),
        ("select n as id, count(*) from (select id, count(*) n from {t} where taken > now() - interval 1 hour group by id) group by n", True),
        ("select id, case when taken > now() then 'scheduled' else 'due' end from {t}", True),
        ("select length(amount) as id, count(*) from {t}_recent group by all", True),
        ("select id from {t} a join {t} b using (id) where a.taken > now() - interval 1 hour", True),
        ("select id from {t} where taken > now() - interval 1 hour order by taken limit 1", True),
    ],
)
def test_updates_of_young_rows_are_not_reported(cluster, table, query, is_unchecked):
    (node,) = cluster.nodes
    create_table(node, table)
    sql(node, f"insert into {table} values (1, now(), '1')")
    sql(node, f"create materialized view {table}_recent as from {table} where taken > now() - interval 1 hour")
    sql(node, f"create materialized view {table}_v {RARELY} as {query.format(t=table)}")
    archive = Archive(node, f"{table}_v", appends=True)
    sql(node, f"alter materialized view {table}_v pause")
    for _ in range(2):
        sql(node, f"update {table} set taken = now()")
        sql(node, f"refresh materialized view {table}_recent")
    sql(node, f"alter materialized view {table}_v resume")
    sql(node, f"refresh materialized view {table}_v")
    hold = act(node, "hold_changes", {"name": archive.name})
    assert (hold.get("warning"), hold.get("unchecked_aging", False)) == (None, is_unchecked)


@SLOW
def test_a_row_that_is_deleted_when_it_becomes_due_is_not_reported(cluster, table):
    (node,) = cluster.nodes
    create_table(node, table)
    sql(node, f"create materialized view {table}_v {RARELY} as from {table} where taken > now() - interval 1 day and {MATURE}")
    archive = Archive(node, f"{table}_v", appends=True)
    sql(node, f"insert into {table} values (1, now(), '1')")
    sql(node, f"refresh materialized view {table}_v")
    wait_aged(node, table, 2)
    sql(node, f"delete from {table}")
    sql(node, f"refresh materialized view {table}_v")
    assert archive.warning() is None


@SLOW
@pytest.mark.parametrize("cause", ["failure", "replacement", "pause"])
def test_an_outage_is_reported_only_if_rows_have_aged_out(cluster, table, cause):
    (node,) = cluster.nodes
    create_table(node, table)
    query = f"select id, taken, amount::int as amount from {table}"
    sql(node, f"create materialized view {table}_parsed as {query}")
    for name, period in ("short", "1 second"), ("long", "1 hour"):
        sql(node, f"create materialized view {table}_{name} as from {table}_parsed where taken > now() - interval {period}")
    short, long = (Archive(node, f"{table}_{name}", appends=True) for name in ("short", "long"))
    failure = f"insert into {table} values (9, now(), 'n/a')"
    stop, repair = {
        "failure": (failure, f"delete from {table} where id = 9"),
        "replacement": (failure, f"create or replace materialized view {table}_parsed as {query} where id < 9"),
        "pause": (f"alter materialized view {table}_parsed pause", f"alter materialized view {table}_parsed resume"),
    }[cause]
    sql(node, stop)
    sql(node, f"insert into {table} values (1, now(), '1')")
    wait_aged(node, table, 4)
    sql(node, repair)
    for archive in short, long:
        sql(node, f"refresh materialized view {archive.view}")
    assert (short.ids(), long.ids()) == ([], [1]) and short.warning()
    # The readers of a replacement may be rebuilt, which reports any delay.
    assert cause == "replacement" or long.warning() is None


@SLOW
def test_the_replacement_of_a_failed_view_reports_its_outage(cluster, table):
    (node,) = cluster.nodes
    create_table(node, table)
    query = f"select id, amount::int as amount from {table} where taken > now() - interval 1 second"
    sql(node, f"create materialized view {table}_v as {query}")
    archive = Archive(node, f"{table}_v", appends=True)
    sql(node, f"insert into {table} values (9, now() + interval 1 hour, 'n/a'), (1, now(), '1')")
    wait_aged(node, f"(from {table} where id = 1)", 4)
    sql(node, f"create or replace materialized view {table}_v as {query} and id < 9")
    assert archive.ids() == [] and archive.warning()


@SLOW
def test_a_replacement_reports_the_rows_that_its_range_has_passed_without_writes(cluster, table):
    (node,) = cluster.nodes
    create_table(node, table)
    sql(node, f"insert into {table} values (1, now() + interval 3 second, '1')")
    query = f"from {table} where taken between now() - interval 1 second and now()"
    sql(node, f"create materialized view {table}_v as {query}")
    archive = Archive(node, f"{table}_v", appends=True)
    sql(node, f"alter materialized view {table}_v pause")
    wait_aged(node, table, 2)
    sql(node, f"create or replace materialized view {table}_v as {query} and id < 9")
    assert (archive.ids() == []) == bool(archive.warning())


@SLOW
def test_an_unchecked_view_reports_a_restart_without_writes(make_cluster):
    (node,) = make_cluster(size=1).nodes
    create_table(node, "t")
    sql(node, "insert into t values (1, now() + interval 12 second, '1')")
    passed = time.time() + 15
    sql(node, "create materialized view v as from t where taken between now() - interval 1 second and now() or id = 0")
    archive = Archive(node, "v", appends=True)
    node.kill()
    wait_until(lambda: time.time() > passed, 60, "the row ages")
    node.start()
    sql(node, "insert into t values (0, now(), '0')")
    sql(node, "refresh materialized view v")
    assert archive.ids() == [0] and archive.warning()


@SLOW
@pytest.mark.parametrize("alternative", ["", "or id = 0"])
def test_a_replacement_does_not_report_the_idle_time_of_its_predecessor(cluster, table, alternative):
    (node,) = cluster.nodes
    create_table(node, table)
    query = f"from {table} where taken between now() - interval 1 hour and now() {alternative}"
    definition = f"materialized view {table}_v with (refresh_interval = '2 seconds') as {query}"
    sql(node, f"insert into {table} values (1, now(), '1')")
    sql(node, f"create {definition}")
    archive = Archive(node, f"{table}_v", appends=True)
    wait_aged(node, table, 18 if alternative else 8)
    sql(node, f"refresh materialized view {table}_v")
    sql(node, f"create or replace {definition} and id < 9")
    assert archive.warning() is None


@SLOW
def test_a_count_that_falls_during_a_restart_is_reported_to_the_sinks_that_filter_it(make_cluster):
    (node,) = make_cluster(size=1).nodes
    counts = "select id, count(*) as n from {} where taken > now() - interval 1 second group by id"
    for table in "t", "u":
        create_table(node, table, key="")
        sql(node, f"insert into {table} values (1, now() + interval 11 second, '1'), (1, now() + interval 13 second, '1')")
    passed = time.time() + 16
    sql(node, f"create materialized view whole as {counts.format('t')} having n = 1")
    sql(node, f"create materialized view counts as {counts.format('u')}")
    sql(node, "create materialized view split as from counts where n = 1")
    whole, checked, split = (Archive(node, view, appends=True) for view in ("whole", "counts", "split"))
    node.kill()
    wait_until(lambda: time.time() > passed, 60, "the rows age")
    node.start()
    for view in "whole", "counts", "split":
        sql(node, f"refresh materialized view {view}")
    assert whole.ids() == split.ids() == []
    assert [bool(each.warning()) for each in (whole, checked, split)] == [True, False, True]


@SLOW
def test_an_idle_reader_of_an_aging_count_reports_nothing(cluster, table):
    (node,) = cluster.nodes
    create_table(node, table)
    sql(node, f"insert into {table} values (1, now(), '1')")
    counts = f"select id, count(*) as n from {table} where taken > now() - interval 1 hour group by id"
    sql(node, f"create materialized view {table}_counts as {counts}")
    sql(node, f"create materialized view {table}_v as from {table}_counts where n = 1")
    archive = Archive(node, f"{table}_v", appends=True)
    wait_aged(node, table, 15)
    sql(node, f"insert into {table} values (2, now(), '1')")
    sql(node, f"refresh materialized view {table}_v")
    assert archive.ids() == [2] and archive.warning() is None


@SLOW
def test_a_full_refresh_reports_a_long_delay(cluster, table):
    (node,) = cluster.nodes
    create_table(node, table)
    sql(node, f"create materialized view {table}_v with (refresh = 'full', refresh_interval = '1 second') as from {table} where {YOUNG}")
    archive = Archive(node, f"{table}_v", appends=True)
    sql(node, f"refresh materialized view {table}_v")
    assert archive.warning() is None
    sql(node, f"alter materialized view {table}_v pause")
    sql(node, f"insert into {table} values (1, now(), '1')")
    wait_aged(node, table, 15)
    sql(node, f"alter materialized view {table}_v resume")
    sql(node, f"refresh materialized view {table}_v")
    assert archive.ids() == [] and archive.warning()


@SLOW
@pytest.mark.parametrize("alternative", ["", "or id = 0"])
def test_a_sink_warns_of_a_filter_that_refreshes_cannot_check(out, alternative):
    create_table(out.cluster.nodes[0], f"{out.name}_in")
    out.sql(f"create materialized view $t as select id from $t_in where {YOUNG} {alternative}")
    log = out.once("--envelope", "append", "--ignore-deletes")
    assert ("between two refreshes" in log) == bool(alternative)
    assert "can update its rows" not in log
