"""Sinks in the system flight, metrics, `marble doctor` and the page. Most tests play the command themselves."""

import json

import psycopg
import pytest
from lakes import Lake
from rig.client import act, read_system
from rig.commands import try_marble
from rig.grants import SharedCluster
from rig.page import HOSTILE
from rig.processes import wait_until
from rig.sink import Sink
from rig.source_reports import FUTURE, FUTURE_MS, report, store
from rig.sql import query, sql


@pytest.fixture
def node(cluster):
    """A follower, with the table `t` and no sinks."""
    node = cluster.followers()[0]
    sql(node, "create or replace table t (v varchar)")
    yield node
    for name in rows(node):
        act(node, "hold_changes", {"name": name, "remove": True})
    reports(node, {"any": ""})
    sql(node, "drop table if exists t")


def rows(caller):
    return {row["sink"]: row for row in read_system(caller, "sinks").to_pylist()}


def reports(node, texts):
    store(node, texts, suffix=".sink_status")


def hold(node, name="app", table="t"):
    return act(node, "hold_changes", {"name": name, "table": table})


def deliver(node, name="app"):
    """Confirms all committed changes, and returns their index."""
    identity = {"name": name, "id": hold(node, name)["id"]}
    index = int(series(node, "raft_commit_index", "group")["1"])
    for delivered in (0, index):
        act(node, "hold_changes", identity | {"delivered": delivered, "offered": index})
    return index


def series(caller, name, label="sink"):
    rows(caller)
    return {each["labels"][label]: each["value"] for each in act(caller, "metrics")["metrics"] if each["name"] == name}


def problems(node):
    return {kind for kind, count in series(node, "sink_problems", "kind").items() if count}


def diagnose(cluster):
    """The doctor's findings about sinks, each as its severity and all its text."""
    for each in cluster.nodes:
        rows(each)
    findings = json.loads(try_marble("doctor", "--json", "--endpoint", cluster.endpoints).stdout)["findings"]
    return [(each["severity"], " ".join(map(str, each.values()))) for each in findings if each["subject"] == "sinks"]


def assert_lost(cluster, node, cause):
    row = rows(node)["app"]
    assert (row["state"], row["lag_seconds"], problems(node)) == ("failed", None, {"lost"})
    ((severity, text),) = diagnose(cluster)
    assert severity == "problem"
    assert all(cause in each and "--recopy" in each for each in (text, row["problems"]))


def test_every_node_reports_a_healthy_sink(cluster, node):
    assert diagnose(cluster) == []
    row = {
        "sink": "app", "kind": "postgres", "table": "t", "state": "following", "position": deliver(node), "lag_seconds": 0,
        "retained_bytes": 0, "limit_bytes": 16 << 30, "rows": 7, "error": None,
    }  # fmt: skip
    reports(node, {"app": report(rows=7, lagSeconds=900, position="1")})
    for each in cluster.nodes:
        assert rows(each) == {"app": row | {"reported_at": FUTURE, "problems": None}}
        listed = {"reported_at_ms": FUTURE_MS, "problems": [], "declared": False, "node": None, "only_node": None}
        assert act(each, "sinks") == {"sinks": [row | listed]}
        for name in ("lag_seconds", "retained_bytes", "limit_bytes", "rows_total"):
            assert series(each, f"sink_{name}") == {"app": row[name.removesuffix("_total")]}
    assert query(node, "select sink from marble.sinks").to_pylist() == [{"sink": "app"}]
    assert [severity for severity, _ in diagnose(cluster)] == ["good"]
    assert act(node, "sources") == {"sources": []}


def test_the_lag_grows_whatever_the_command_claims(node):
    reports(node, {"app": report(lagSeconds=0)})
    hold(node)
    assert 0 < rows(node)["app"]["lag_seconds"] < rows(node)["app"]["lag_seconds"]
    deliver(node)
    sql(node, "insert into t values ('a')")
    assert 0 < rows(node)["app"]["lag_seconds"] < rows(node)["app"]["lag_seconds"]
    assert rows(node)["app"]["retained_bytes"] > 0
    deliver(node)
    assert rows(node)["app"]["lag_seconds"] == rows(node)["app"]["retained_bytes"] == 0


def test_each_interruption_has_a_remedy(cluster, node):
    cases = {
        "a": (report("failed", error="long " * 200 + "\x1bremedy"), "failed", "problem", "long  remedy"),
        "b": (report(reportedMilliseconds=1), "silent", "problem", "check that the command is running"),
        "c": (report("retrying"), "retrying", "warning", "check the destination"),
        "d": (report("stopped"), "stopped", "warning", "--remove"),
        "e": ("no report", "silent", "problem", "has not reported"),
        "f": (None, "silent", "problem", "--remove"),
    }
    for name in cases:
        deliver(node, name)
    reports(node, {name: text for name, (text, *_) in cases.items() if text})
    for row, finding, (_, state, severity, text) in zip(rows(node).values(), diagnose(cluster), cases.values(), strict=True):
        assert (row["state"], finding[0]) == (state, severity)
        assert row["problems"] and text in finding[1]


def test_a_sink_approaches_and_exceeds_its_limit(cluster, node):
    sql(node, "alter table t set (keep_changes = '1 hour', keep_changes_bytes = '1 MB')")
    deliver(node)
    reports(node, {"app": report()})
    insert = "insert into t select repeat('x', 1000) from range(700)"
    sql(node, insert)
    assert (rows(node)["app"]["state"], problems(node)) == ("degraded", {"near_limit"})
    assert [(severity, "keep_changes_bytes" in text) for severity, text in diagnose(cluster)] == [("problem", True)]
    sql(node, "alter table t set (keep_changes_bytes = '2 MB')")
    assert rows(node)["app"]["state"] == "following"
    for _ in range(3):
        sql(node, insert)
    wait_until(lambda: rows(node)["app"]["state"] == "failed", 60, "the changes expire")
    assert_lost(cluster, node, "exceeded their limit")


def test_a_sink_survives_a_rename_but_neither_a_drop_nor_the_loss_of_its_hold(cluster, node):
    deliver(node)
    reports(node, {"app": report()})
    sql(node, "alter table t rename to u")
    assert [rows(node)["app"][name] for name in ("table", "state")] == ["u", "following"]
    sql(node, "drop table u")
    sql(node, "create table u (v varchar)")
    assert_lost(cluster, node, "was dropped")
    act(node, "hold_changes", {"name": "app", "remove": True})
    assert_lost(cluster, node, "was removed")


def test_grants_limit_the_sinks_and_tables_that_a_caller_sees(tmp_path):
    shared = SharedCluster(tmp_path, size=1)
    shared.token("viewer", "reader", "app.*", "main.t")
    shared.token("watcher", "reader", "app.*")
    shared.token("stranger", "reader", "main.t")
    with shared:
        node = shared.leader()
        sql(node, "create schema app")
        sql(node, "create table t (v int)")
        for name in ("app", "payroll"):
            hold(node, name)
        for name, visible in (("viewer", {"app": "t"}), ("watcher", {"app": None}), ("stranger", {})):
            caller = shared.caller(name, node)
            for listed in (rows(caller).values(), act(caller, "sinks")["sinks"], query(caller, "from marble.sinks").to_pylist()):
                assert {each["sink"]: each["table"] for each in listed} == visible
            assert list(series(caller, "sink_state")) == list(visible)
            assert sum(series(caller, "sinks", "state").values()) == len(visible)


def test_the_page_lists_sinks_and_text_stays_text(node, open_page):
    for name in ("app", "mute"):
        deliver(node, name)
    reports(node, {"app": report(rows=7000), HOSTILE: report("failed", error=HOSTILE)})
    page = open_page(node)
    page.wait(lambda: page.table("#sinks-list"), "the sinks")
    failed, healthy, mute = page.table("#sinks-list")
    assert list(healthy.values()) == ["app", "following", "0 ms", "0 B", "7,000", "t", ""]
    assert (failed["Sink"], failed["State"], mute["State"]) == (HOSTILE, "failed", "silent")
    assert "--remove" in mute["Problems and last error"]
    assert len(page.texts("#sinks-list .critical")) == 2
    assert not page.browser.find_elements("css selector", "img")


def test_a_node_reads_the_report_of_a_real_command(cluster, node, server):
    sql(node, "insert into t values ('a'), ('b')")
    with Sink(cluster, "app", "postgres", server.create_database("reported").url, "--table", "t") as sink:
        expected = {"kind": "postgres", "state": "following", "rows": 2, "lag_seconds": 0}
        sink.wait_until(lambda: expected.items() <= rows(node).get("app", {}).items(), "the sink has caught up")
        # A killed command's last report could commit while the fixture removes the reports.
        sink.stop()


@pytest.mark.slow
def test_a_stuck_sink_is_behind_although_it_reports(cluster, node, server):
    url = server.create_database("locked").url
    hold(node, "copy")
    deliver(node, "hourly")
    reports(node, {"copy": report("copying"), "hourly": report(intervalSeconds=3600)})
    with Sink(cluster, "app", "postgres", url, "--table", "t") as sink:
        sink.wait_until(lambda: rows(node).get("app", {}).get("position"), "the copy is complete")
        with psycopg.connect(url) as blocker:
            blocker.execute("lock table t")
            sql(node, "insert into t values ('a')")
            wait_until(lambda: "behind" in (rows(node)["app"]["problems"] or ""), 120, "the sink is behind")
            assert rows(node)["app"]["state"] != "following"
            assert "has not finished its copy" in rows(node)["copy"]["problems"]
            assert rows(node)["hourly"]["state"] == "following"
            assert {severity for severity, _ in diagnose(cluster)} == {"warning"}
        sink.wait_until(lambda: rows(node)["app"]["state"] == "following", "the sink has recovered")


@pytest.mark.slow
def test_a_killed_iceberg_sink_becomes_silent(cluster, node, tmp_path):
    with Lake(tmp_path / "lake").sink(cluster, "t") as sink:
        expected = {"kind": "iceberg", "state": "following", "lag_seconds": 0}
        sink.wait_until(lambda: expected.items() <= rows(node).get("t", {}).items(), "the sink has caught up")
        assert sink.status()["intervalSeconds"] == 0.1
        sink.kill()
    sql(node, "insert into t values ('a')")
    wait_until(lambda: rows(node)["t"]["state"] == "silent", 90, "the sink is silent")
    assert rows(node)["t"]["lag_seconds"] > 0
