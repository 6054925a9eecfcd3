"""The reason of an error: in the trailer and over HTTP, also through a follower."""

import json
import re
import urllib.error
import urllib.request

import pyarrow as pa
import pytest
from data import EVENTS, events
from pyarrow import flight
from rig.client import act, create_table, write
from rig.processes import ROOT
from rig.reasons import action, get, put, reason_of
from rig.sql import sql


def test_the_leader_and_followers_report_the_same_reasons(cluster, table):
    create_table(cluster.leader(), table, EVENTS, ["id"])
    write(cluster.leader(), table, events(0, 1))
    with flight.connect(cluster.leader().location) as client:
        get(sql=f"create table {table}_typed (u uuid)")(client)
    calls = [
        ("invalid_value", put(f"{table}_typed", pa.record_batch([["x"]], names=["u"]))),
        ("duplicate_key", put(table, events(0, 1), operation="insert")),
        ("conflict", put(table, events(0, 1), unchanged_since=1)),
        ("schema_mismatch", put(table, pa.record_batch([["x"]], names=["other"]))),
        ("table_not_found", action("drop_table", table="missing")),
        ("table_not_found", get(table="missing")),
        ("table_not_found", get(sql="select * from missing")),
        ("table_exists", get(sql=f"create table {table} (a int)")),
        ("duplicate_key", get(sql=f"insert into {table} select * from {table}")),
        ("syntax_error", get(sql="select from from")),
        ("transaction_not_found", get(sql=f"select * from {table}", transaction="gone")),
        ("invalid_argument", get(table=table, nonsense=1)),
    ]
    for node in (cluster.leader(), cluster.followers()[0]):
        assert [reason_of(node, call) for _, call in calls] == [reason for reason, _ in calls]


def test_an_http_error_has_its_reason(cluster):
    body = json.dumps({"type": "drop_table", "body": {"table": "missing"}}).encode()
    url = f"http://{cluster.followers()[0].endpoint}/api/flight/do_action"
    with pytest.raises(urllib.error.HTTPError) as caught:
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, body, timeout=60)
    assert json.load(caught.value)["error"]["reason"] == "table_not_found"


def test_a_statement_that_quotes_a_fatal_error_does_not_restart_sql(cluster):
    node = cluster.nodes[0]
    call = get(sql="select error('FATAL Error: database has been invalidated')")
    assert [reason_of(node, call) for _ in range(2)] == ["invalid_argument"] * 2
    assert node.process.output().count("SQL process started") == 1


def test_every_reason_is_in_the_manual():
    source = (ROOT / "Sources/Support/MarbleEnvironment/ErrorReason.swift").read_text()
    declared = re.findall(r'static let \w+(?:: ErrorReason)? = ErrorReason\("(\w+)"\)', source)
    page = (ROOT / "docs/reference/errors.md").read_text()
    assert "conflict" in declared
    assert [word for word in declared if f"| `{word}` |" not in page] == []


@pytest.mark.parametrize("layout", ["", "partitioned by (id)"])
def test_a_condition_accepts_the_newest_index_but_no_future_one(cluster, table, layout):
    sql(cluster.nodes[0], f"create table {table} (id bigint primary key) {layout}")
    rows = pa.record_batch({"id": [1]})
    for node in cluster.nodes:
        condition = {"unchanged_since": 1 << 40, "unchanged_tables": [table]}
        assert reason_of(node, put(table, rows, **condition)) == "invalid_argument"
        with pytest.raises(pa.ArrowInvalid, match="hasn't reached"):
            act(node, "write_tables", {"writes": [], **condition})
        with flight.connect(node.location) as client:
            writer, results = client.do_put(flight.FlightDescriptor.for_path(table), rows.schema)
            with writer:
                options = {}
                # A follower can acknowledge a partitioned write before it has applied it.
                for _ in range(10):
                    writer.write_with_metadata(rows, json.dumps(options).encode())
                    options = {"unchanged_since": json.loads(results.read().to_pybytes())["index"]}
