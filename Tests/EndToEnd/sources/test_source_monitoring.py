"""Sources in the system flight, metrics and `marble doctor`. Most tests store the reports themselves."""

import json
import time
from urllib.request import urlopen

import pytest
from rig.client import act, read_system
from rig.commands import try_marble
from rig.grants import SharedCluster
from rig.ingest import Ingest
from rig.page import HOSTILE
from rig.source_reports import FUTURE, FUTURE_MS, report, store
from rig.sql import sql

STATES = ("copying", "following", "retrying", "failed", "stopped", "silent", "degraded", "rejecting", "starting", "paused", "dropping")
NO_SOURCES = dict.fromkeys(STATES, 0)
STOPPED = {"kind": "stopped_table", "table": "t", "message": "a long cause " * 60 + "and its remedy"}
WAITING = {"kind": "waiting", "table": None, "message": "process 7"}
REJECTING = {"kind": "rejecting", "table": None, "message": "bad\x1bJSON"}


@pytest.fixture
def follower(cluster):
    return cluster.followers()[0]


def diagnose(cluster):
    """The doctor's findings about sources."""
    for each in cluster.nodes:
        rows(each)
    done = try_marble("doctor", "--json", "--endpoint", cluster.endpoints)
    assert done.stdout, done.stderr
    return [each for each in json.loads(done.stdout)["findings"] if each["subject"] == "sources"]


def scrape(node):
    with urlopen(f"http://{node.endpoint}/metrics", timeout=60) as response:
        return response.read().decode()


def rows(caller):
    return {row["source"]: row for row in read_system(caller, "sources").to_pylist()}


def series(caller, name, label="source"):
    """A metric's values by a label, after the node has caught up."""
    rows(caller)
    return {each["labels"][label]: each["value"] for each in act(caller, "metrics")["metrics"] if each["name"] == name}


def test_every_node_reports_a_source_until_it_is_removed(cluster, follower):
    store(follower, {"shop": report(position="0/16B3748", lagSeconds=1.5, backlog=4096, rows=70, rejectedRows=2, error="e")})
    row = {
        "source": "shop", "kind": "postgres", "state": "following", "position": "0/16B3748", "lag_seconds": 1.5,
        "backlog": 4096, "rows": 70, "rejected_rows": 2, "error": "e", "stopped_tables": 0,
    }  # fmt: skip
    listed = {"reported_at_ms": FUTURE_MS, "problems": [], "omitted_problems": 0, "tables": []}
    listed |= {"declared": False, "node": None, "only_node": None}
    for node in cluster.nodes:
        assert rows(node) == {"shop": row | {"reported_at": FUTURE, "problems": None}}
        assert act(node, "sources") == {"sources": [row | listed]}
        assert series(node, "sources", "state") == NO_SOURCES | {"following": 1}
        for name in ("lag_seconds", "backlog", "rows_total", "rejected_rows_total"):
            assert series(node, f"source_{name}") == {"shop": row[name.removesuffix("_total")]}
    assert 'source_state{source="shop",state="following"} 1' in scrape(follower)
    store(follower, {})
    assert (rows(follower), series(follower, "source_state"), diagnose(cluster)) == ({}, {}, [])


def test_unknown_values_are_null_and_have_no_series(follower):
    store(follower, {"shop": report("copying", addedLater=[1])})
    assert [rows(follower)["shop"][name] for name in ("position", "lag_seconds", "backlog", "error")] == [None] * 4
    assert series(follower, "source_lag_seconds") == series(follower, "source_backlog") == {}


def test_only_a_source_that_should_be_running_becomes_silent(follower):
    states = {"copying": "silent", "following": "silent", "retrying": "silent", "failed": "failed", "stopped": "stopped"}
    store(follower, {state: report(state, reportedMilliseconds=int(time.time() - 31) * 1000) for state in states})
    assert {name: row["state"] for name, row in rows(follower).items()} == states
    assert series(follower, "sources", "state") == NO_SOURCES | {"silent": 3, "failed": 1, "stopped": 1}


def test_the_doctor_reports_each_state_with_its_position_and_error(cluster, follower):
    cases = {
        "a": (report("failed", position="0/1", error="slot\n\x1b[2Jlost"), "problem", "0/1; last error: slot  [2Jlost"),
        "b": (report(reportedMilliseconds=1), "problem", "has stopped reporting"),
        "c": (report("retrying", error="refused"), "warning", "is retrying; last error: refused"),
        "d": (report("stopped"), "warning", "was stopped"),
        "e": (report(lagSeconds=600), "warning", "is 10 min behind"),
        "f": (report(kind="kafka", rejectedRows=3), "warning", "has rejected 3 messages"),
    }
    healthy = {"g": report("copying"), "h": report(lagSeconds=60, error="has passed")}
    store(follower, {name: text for name, (text, *_) in cases.items()} | healthy)
    for finding, (name, (_, severity, text)) in zip(diagnose(cluster), cases.items(), strict=True):
        assert finding["severity"] == severity
        assert finding["text"].startswith(f'source "{name}" ')
        assert text in finding["text"]
    store(follower, healthy)
    assert [(each["severity"], each["text"]) for each in diagnose(cluster)] == [("good", "2 sources; none is failing or far behind")]


@pytest.mark.parametrize(
    ("problem", "state", "line", "severity", "text"),
    [
        (STOPPED, "degraded", 'stopped (table "t")', "problem", 'does not follow table "t"'),
        (WAITING, "following", "waiting", "warning", "is waiting"),
        (REJECTING, "rejecting", "rejecting", "problem", "rejects nearly all messages"),
    ],
)
def test_a_problem_reaches_every_output(cluster, follower, problem, state, line, severity, text):
    store(follower, {"shop": report(problems=[problem])})
    row, message = rows(follower)["shop"], problem["message"].replace("\x1b", " ")
    assert (row["state"], row["stopped_tables"], row["problems"]) == (state, problem is STOPPED, f"{line}: {message}")
    assert act(follower, "sources")["sources"][0]["problems"] == [problem]
    none = dict.fromkeys(("stopped_table", "waiting", "rejecting", "conflict", "inexact_sinks", "missed_deletes"), 0)
    assert series(follower, "source_problems", "kind") == none | {problem["kind"]: 1}
    assert [(each["severity"], each["text"]) for each in diagnose(cluster)] == [(severity, f'source "shop" {text}: {message}')]


def test_problems_that_are_not_listed_are_counted(cluster, follower):
    store(follower, {"shop": report(problems=[STOPPED] * 12 + [WAITING], problemCounts={"stopped_table": 5000})})
    row = rows(follower)["shop"]
    assert row["stopped_tables"] == series(follower, "source_problems", "kind")["stopped_table"] == 5000
    assert row["problems"].endswith("\nand 4988 more in the command's log")
    texts = [each["text"] for each in diagnose(cluster)]
    assert texts[10:] == ['source "shop" is waiting: process 7', 'source "shop" has 4990 more problems']


def test_problems_hide_neither_a_source_nor_its_failure(follower):
    huge = dict.fromkeys(("stopped_table", "waiting"), 2**63 - 1)
    reports = {
        "following": report(problems=1, problemCounts=[]),
        "degraded": report(problems=[None, {"kind": "later", "message": ""}, STOPPED], problemCounts={"stopped_table": -1}),
        "failed": report("failed", problems=[STOPPED, WAITING], problemCounts=huge),
        "silent": report(problems=[REJECTING], reportedMilliseconds=1),
    }
    store(follower, reports)
    assert {name: row["state"] for name, row in rows(follower).items()} == {name: name for name in reports}


def test_grants_limit_the_sources_that_a_caller_sees(tmp_path):
    shared = SharedCluster(tmp_path, size=1)
    shared.token("viewer", "reader", "shop.*")
    shared.token("stranger", "reader", "main.shop", "shop.orders")
    with shared:
        sql(shared.leader(), "create schema shop")
        store(shared.leader(), {"shop": report(), "payroll": report("failed", error="classified", problems=[STOPPED])})
        for name, visible in (("viewer", ["shop"]), ("stranger", [])):
            caller = shared.caller(name, shared.leader())
            assert list(rows(caller)) == list(series(caller, "source_state")) == list(series(caller, "source_problems")) == visible
            assert [each["source"] for each in act(caller, "sources")["sources"]] == visible
            assert series(caller, "sources", "state") == NO_SOURCES | {"following": len(visible)}


def test_a_node_reads_the_report_of_a_real_command(make_cluster, server):
    cluster, upstream = make_cluster(size=1), server.create_database("monitored")
    upstream.sql("create table t (id int primary key)", "insert into t values (1), (2)", "create publication p for table t")
    with Ingest(cluster, "real", "postgres", upstream.url, "--publication", "p") as ingest:
        ingest.wait_until(lambda: {"position", "lagSeconds", "backlog"} <= set(ingest.status()), "the report is complete")
    row = rows(cluster.leader())["real"]
    assert (row["kind"], row["rows"]) == ("postgres", 2)
    assert None not in (row["position"], row["lag_seconds"], row["backlog"])


def test_a_real_command_logs_each_stopped_table_once_and_lists_some(make_cluster, server):
    cluster, upstream = make_cluster(size=1), server.create_database("shrinking")
    node, tables = cluster.leader(), [f"{'t' * 60}{number}" for number in range(25)]
    upstream.sql(*(f"create table {each} (id int primary key)" for each in ["kept", *tables]))
    upstream.sql(f"create publication p for table kept, {', '.join(tables)}")
    with Ingest(cluster, "real", "postgres", upstream.url, "--publication", "p") as ingest:
        ingest.wait_state("following")
        upstream.sql(f"alter publication p drop table {', '.join(tables)}")
        ingest.wait_until(lambda: rows(node)["real"]["state"] == "degraded", "the source is degraded")
        row = rows(node)["real"]
        assert row["stopped_tables"] == len(tables)
        assert row["problems"].startswith(row["error"])
        assert row["problems"].endswith("more in the command's log")
        upstream.sql(f"alter publication p add table {', '.join(tables)}")
        ingest.wait_until(lambda: rows(node)["real"]["state"] == "following", "the source has recovered")
        assert rows(node)["real"]["error"] is rows(node)["real"]["problems"] is None
        for table in tables:
            heading = f'stopped (table "{table}")'
            assert ingest.output().count(f"{heading}: ") == ingest.output().count(f"resolved: {heading}") == 1


def test_a_failed_source_is_among_the_hundred_with_series(follower):
    store(follower, {f"a{number}": report() for number in range(120)} | {"y": report(lagSeconds=61), "z": report("failed")})
    observed = series(follower, "source_state")
    assert len(observed) == 100
    assert {"y", "z"} <= set(observed)
    assert len(rows(follower)) == sum(series(follower, "sources", "state").values()) == 122


def test_positions_that_are_no_reports_are_ignored(follower):
    texts = ["", "text", "null", "{}", "[" * 60_000, '{"\\ud800": 1}', '{"\n": 1}', report()[:-1], report("other")]
    texts += [report(rows=each) for each in (-1, 2**64, 0.5, "1")]
    texts += [report(reportedMilliseconds=each) for each in (-(2**63), 2**63 - 1, 1e300, None)]
    texts += [report(lagSeconds=float("nan")), report(kind=1), report(error=[])]
    store(follower, {f"s{number}": text for number, text in enumerate(texts)} | {"": report(), "shop": report()})
    assert list(rows(follower)) == list(series(follower, "source_state")) == ["shop"]
    store(follower, {"shop": report()}, suffix=".source")
    assert rows(follower) == {}


def test_extreme_values_and_odd_names_reach_every_output(cluster, follower):
    names = [HOSTILE, 'a"\\b', "a.b", "caf\u00e9", "cafe\u0301", "\u0600"]
    text = report(lagSeconds=1e308, rows=2**63 - 1, backlog=2**63 - 1, position="\0" + "p" * 60_000, kind=HOSTILE)
    store(follower, dict.fromkeys(names, text) | {"early": report(lagSeconds=-1e308)})
    lags = {name: row["lag_seconds"] for name, row in rows(follower).items()}
    assert lags == series(follower, "source_lag_seconds") == dict.fromkeys(names, 1e10) | {"early": 0}
    assert r'source_backlog{source="a\"\\b"}' in scrape(follower)
    assert [len(each["text"]) < 1000 for each in diagnose(cluster)] == [True] * len(names)
