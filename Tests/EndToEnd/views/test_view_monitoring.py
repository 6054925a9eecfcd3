"""Materialized views in the system flights, metrics, `marble doctor`, the catalog and the logs."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from rig.client import act, read_system
from rig.commands import try_marble
from rig.grants import DENIED, SharedCluster
from rig.monitoring import lines
from rig.processes import wait_until

SUMS = "select id % 2 as parity, sum(amount::int) as total from s.orders group by all"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    shared = SharedCluster(tmp_path_factory.mktemp("views"))
    shared.token("viewer", "reader", "s.sums")
    shared.token("stranger", "reader", "s.orders")
    with shared:
        yield shared


def create_sums(caller):
    caller.sql("create schema s")
    caller.sql("create table s.orders (id bigint primary key, amount varchar, at_time timestamp)")
    caller.sql("insert into s.orders select range, '1', '2001-01-01' from range(10)")
    caller.sql(f"create materialized view s.sums as {SUMS}")


@pytest.fixture
def root(cluster):
    """An administrator, with the table `s.orders` and the view `s.sums`."""
    caller = cluster.caller("root")
    create_sums(caller)
    yield caller
    caller.sql("drop schema s cascade")


def statuses(caller, view="s.sums"):
    return [row for row in read_system(caller, "materialized_views").to_pylist() if row["view"] == view]


def series(caller, name):
    """A metric's values by its only label, after the node has caught up."""
    statuses(caller)
    samples = [(*each["labels"].values(), each["value"]) for each in act(caller, "metrics")["metrics"] if each["name"] == name]
    assert len(dict(samples)) == len(samples)
    return dict(samples)


def diagnosis(cluster, tmp_path):
    """The doctor's findings about views."""
    for node in cluster.nodes:
        statuses(node)
    (tmp_path / "token").write_text(cluster.tokens["root"])
    done = try_marble("doctor", "--json", "--endpoint", cluster.nodes[0].endpoint, "--token-file", tmp_path / "token")
    assert done.stdout, done.stderr
    return [each for each in json.loads(done.stdout)["findings"] if each["subject"] == "views"]


def break_sums(root):
    root.sql("insert into s.orders (id, amount) values (10, 'classified')")
    wait_until(lambda: statuses(root)[0]["state"] == "failed", 60, "the view fails")


def test_every_node_reports_a_view_and_its_progress(cluster, root):
    (built,) = statuses(root)
    root.sql("insert into s.orders (id, amount) values (10, '5')")
    root.sql("refresh materialized view s.sums")
    (row,) = statuses(root)
    assert row == {
        **row, "state": "current", "lag_seconds": 0, "refresh": "incremental", "refresh_interval_seconds": 1,
        "refreshes": 2, "builds": 1, "ignored_changes": 0, "error": None, "sources": "s.orders", "query": SUMS,
    }  # fmt: skip
    assert row["position"] > built["position"] > 0
    assert 0 < row["rows_examined"] < built["rows_examined"]
    assert row["strategy"].startswith("incremental: ")
    assert row["node"] in (1, 2, 3)
    for node in cluster.nodes:
        assert statuses(node) == [row]
        assert series(node, "views") == {"building": 0, "current": 1, "behind": 0, "failed": 0, "paused": 0}
        for name in ("position", "lag_seconds", "refresh_interval_seconds", "rows_examined", "refreshes_total", "builds_total"):
            assert series(node, f"view_{name}") == {"s.sums": row[name.removesuffix("_total")]}
    assert 'view_failed{view="s.sums"} 0' in root.http("/metrics")


def test_lag_within_the_interval_is_reported_but_no_finding(cluster, root, tmp_path):
    root.sql("create materialized view s.daily with (refresh = 'full', refresh_interval = '1 day') as select now()")
    wait_until(lambda: series(root, "view_lag_seconds")["s.daily"] > 0, 30, "the view lags")
    (row,) = statuses(root, "s.daily")
    assert (row["state"], row["refresh"], row["strategy"], row["sources"]) == ("current", "full", "full", "")
    assert [each["severity"] for each in diagnosis(cluster, tmp_path)] == ["good"]


def test_changes_of_frozen_buckets_are_counted(root):
    root.sql("create materialized view s.days with (freeze_after = '1 day') as select at_time::date, count(*) from s.orders group by 1")
    root.sql("insert into s.orders values (10, '1', '2001-01-01')")
    root.sql("refresh materialized view s.days")
    assert statuses(root, "s.days")[0]["ignored_changes"] == 1
    assert series(root, "view_ignored_changes_total") == {"s.days": 1, "s.sums": 0}


def test_a_failure_is_reported_until_it_is_repaired(cluster, root, tmp_path):
    break_sums(root)
    assert "classified" in statuses(root)[0]["error"]
    assert series(root, "view_failed") == {"s.sums": 1}
    (finding,) = diagnosis(cluster, tmp_path)
    assert finding["severity"] == "problem"
    assert "s.sums" in finding["text"]
    assert "materialized_views" in finding["remedy"]
    root.sql("delete from s.orders where id = 10")
    root.sql("refresh materialized view s.sums")
    assert series(root, "view_failed") == {"s.sums": 0}
    assert [each["severity"] for each in diagnosis(cluster, tmp_path)] == ["good"]


def test_views_on_a_failed_view_are_behind_until_it_is_repaired(cluster, root, tmp_path):
    root.sql("create materialized view s.total as select sum(total) as total from s.sums")
    root.sql("create materialized view s.twice with (refresh = 'full') as select 2 * total as total from s.total")
    break_sums(root)
    for node in cluster.nodes:
        rows = {row["view"]: row for row in read_system(node, "materialized_views").to_pylist()}
        for name in ("s.total", "s.twice"):
            assert (rows[name]["state"], rows[name]["error"]) == ("behind", None)
            assert rows[name]["lag_seconds"] >= rows["s.sums"]["lag_seconds"] > 0
    assert series(root, "views") == {"building": 0, "current": 0, "behind": 2, "failed": 1, "paused": 0}
    assert series(root, "view_upstream_failed") == {"s.sums": 0, "s.total": 1, "s.twice": 1}
    assert series(root, "view_upstream_interval_seconds") == {"s.sums": 0, "s.total": 1, "s.twice": 2}
    listed = act(root, "materialized_views")["views"]
    assert [each["view"] for each in listed if each.get("upstream_failed")] == ["s.total", "s.twice"]
    assert sorted(each["severity"] for each in diagnosis(cluster, tmp_path)) == ["problem", "warning", "warning"]
    root.sql("delete from s.orders where id = 10")
    root.sql("refresh materialized view s.twice")
    assert series(root, "views")["current"] == 3


def test_only_an_administrator_pauses_a_view_and_every_node_reports_it(cluster, root, tmp_path):
    root.sql("create materialized view s.total as select sum(total) as total from s.sums")
    root.sql("alter materialized view s.sums pause")
    for action in ("pause", "resume"):
        with pytest.raises(DENIED):
            cluster.caller("viewer").sql(f"alter materialized view s.sums {action}")
    for node in cluster.nodes:
        assert series(node, "view_paused") == {"s.sums": 1, "s.total": 0}
        assert series(node, "view_upstream_paused") == {"s.sums": 0, "s.total": 1}
        assert statuses(node)[0]["refresh_seconds"] > 0
    assert [(each["severity"], "is paused" in each["text"]) for each in diagnosis(cluster, tmp_path)] == [("warning", True)] * 2


def test_the_doctor_reports_a_rollup_that_interferes_with_retention(cluster, root, tmp_path):
    def findings(period, column):
        root.sql(f"alter table s.events set (retention = '{period}', retention_column = '{column}')")
        return [(each["severity"], each["text"]) for each in diagnosis(cluster, tmp_path)]

    root.sql("create table s.events (taken timestamp, received timestamp)")
    root.sql("create materialized view s.times as select taken from s.events")
    days = "select taken::date, count(*) from s.times group by 1"
    root.sql(f"create materialized view s.days with (freeze_after = '99 days') as {days}")
    for column in ("taken", "received"):
        assert [severity for severity, _ in findings("100 days", column)] == ["good"]
    ((severity, text),) = findings("1 day", "received")
    assert severity == "warning" and '"s.days" can expire rows whose bucket isn\'t frozen' in text
    ((severity, text),) = findings("97 days", "taken")
    assert severity == "warning" and '"s.days" keeps rows 49 h beyond' in text


def test_grants_limit_the_views_and_errors_that_a_caller_sees(cluster, root):
    break_sums(root)
    viewer, stranger = cluster.caller("viewer"), cluster.caller("stranger")
    assert "only to readers" in statuses(viewer)[0]["error"]
    assert series(viewer, "view_failed") == {"s.sums": 1}
    assert statuses(stranger) == []
    assert series(stranger, "view_failed") == {}
    assert sum(series(stranger, "views").values()) == 0
    assert stranger.sql("select table_name from information_schema.tables") == [("orders",)]


def test_a_replacement_has_a_row_but_no_series(root):
    endless = "select sum(hash(range))::double from range(1000000000000000)"
    with ThreadPoolExecutor() as pool:
        creation = pool.submit(root.sql, f"create or replace materialized view s.sums with (refresh = 'full') as {endless}")
        try:
            wait_until(lambda: len(statuses(root)) == 2, 60, "the replacement is listed")
            old, new = statuses(root)
            assert (old["state"], new["state"], new["position"]) == ("current", "building", 0)
            assert series(root, "view_position") == {"s.sums": old["position"]}
        finally:
            root.sql("drop materialized view s.sums")
        assert creation.exception()
    assert series(root, "view_position") == {}


def test_a_failing_view_is_among_the_hundred_with_series(tmp_path):
    with SharedCluster(tmp_path, size=1) as single:
        root = single.caller("root", single.nodes[0])
        create_sums(root)
        for number in range(100):
            root.sql(f"create materialized view s.a{number} with (refresh = 'full') as select 1")
        assert "s.sums" not in series(root, "view_failed")
        break_sums(root)
        failed = series(root, "view_failed")
        assert (len(failed), failed["s.sums"]) == (100, 1)
        assert sum(series(root, "views").values()) == 101


def test_flight_sql_has_the_table_type(root):
    with root.cursor() as cursor:

        def listed(*types):
            (catalog,) = cursor.connection.adbc_get_objects(depth="tables", table_types_filter=list(types)).read_all().to_pylist()
            tables = [table for schema in catalog["catalog_db_schemas"] for table in schema["db_schema_tables"] or []]
            return {table["table_name"]: table["table_type"] for table in tables}

        assert listed() == {"orders": "TABLE", "sums": "MATERIALIZED VIEW"}
        assert list(listed("MATERIALIZED VIEW")) == ["sums"]
        assert list(listed("TABLE", "VIEW")) == ["orders"]
        assert cursor.connection.adbc_get_table_types() == ["LOCAL TEMPORARY", "MATERIALIZED VIEW", "TABLE", "VIEW"]


def test_listings_omit_a_views_hidden_tables_and_positions(root):
    assert sorted(read_system(root, "tables")["table"].to_pylist()) == ["s.orders", "s.sums"]
    assert set(series(root, "table_rows")) == {"s.orders", "s.sums"}
    assert act(root, "positions", {})["positions"] == []


def test_the_logs_name_a_view(cluster, root):
    def entries(start=0):
        statuses(root)
        log = root.get({"system": "log", "from": start, "columns": ["index", "kind", "table"]})
        return {row["kind"]: row["index"] for row in log.to_pylist() if row["table"] == "s.logged"}

    root.sql(f"create materialized view s.logged as {SUMS}")
    assert {"define_object", "transaction"} <= set(entries())
    root.sql("drop materialized view s.logged")
    assert list(entries(start=entries()["drop_object"])) == ["drop_object"]
    for action in ("define_object", "drop_object"):
        assert lines(cluster, "marble.audit", f"action={action}", "materialized_view", "s.logged")
