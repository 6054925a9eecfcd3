"""A temporary failure reaches the client as a retryable error with its reason, whatever path the request takes."""

import json
import re
import subprocess
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
import os
from functools import partial

import adbc_driver_flightsql.dbapi as adbc
import marbledb
import pyarrow as pa
import pytest
from pyarrow import flight
from rig import placement
from rig.client import read, write
from rig.processes import binary, wait_until
from rig.reasons import Reasons, get, put

RETRYABLE = {"no_leader", "shard_unavailable", "unavailable", "outcome_unknown"}
NEW_ROWS = "select range as id, 1 as v from range(500)"
SETUP = [
    "create table if not exists parts (id bigint primary key, v bigint) partitioned by (id)",
    "create table if not exists plain (id bigint primary key, v bigint)",
    "create or replace view sums as select sum(v) as total from parts",
    f"insert or replace into parts {NEW_ROWS}",
    f"insert or replace into plain {NEW_ROWS}",
]
STATEMENTS = [
    "select count(*) from parts",
    "select * from sums",
    "select sum(parts.v) from parts join plain using (id)",
    "summarize parts",
    "insert into plain select id + 500, v from parts",
    "create or replace table copied as select * from parts",
    "update parts set v = v + 1",
    "update plain set v = parts.v from parts where parts.id = plain.id",
    "delete from parts where v = 1 returning id",
    f"insert into parts {NEW_ROWS} on conflict do nothing",
    f"insert into parts {NEW_ROWS} on conflict do update set v = v + excluded.v",
    f"merge into parts using ({NEW_ROWS}) new on parts.id = new.id when matched then update set v = 2",
]


def is_committed(db, statement):
    try:
        db.sql(statement)
    except marbledb.OutcomeUnknownError:
        return False
    return True


def through_flight(node, call):
    reasons = Reasons()
    with flight.connect(node.location, middleware=[reasons]) as client, pytest.raises(pa.ArrowException) as caught:
        call(client)
    return reasons.seen[-1] if caught.type is flight.FlightUnavailableError else repr(caught.value)


def in_transaction(statement, client):
    name = get(sql="begin")(client)[0][0].as_py()
    get(sql=statement, transaction=name)(client)
    get(sql="commit", transaction=name)(client)


def through_adbc(node, statement):
    with adbc.connect(node.location, autocommit=True) as connection, connection.cursor() as cursor:
        with pytest.raises((adbc.Error, OSError, pa.ArrowException)) as caught:
            cursor.execute(statement, [1]).fetchall()
        return "unavailable" if "Unavailable" in str(caught.value) else repr(caught.value)


def through_http(node, statement):
    body = json.dumps({"type": "sql", "body": {"sql": statement}}).encode()
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with pytest.raises(urllib.error.HTTPError) as caught:
        opener.open(f"http://{node.endpoint}/api/flight/do_action", body, timeout=60)
    error = json.load(caught.value)["error"]
    return error["reason"] if caught.value.code == 503 else repr(error)


def through_package(node, statement):
    with pytest.raises(marbledb.OperationalError) as caught, marbledb.connect(node.endpoint, retry_seconds=0) as db:
        db.sql(statement)
    return caught.value.reason


def through_command(node, *words):
    command = [binary("marble"), *words, "--endpoint", node.endpoint]
    error = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False).stderr
    reason = re.search(r"\(reason: (\w+)\)$", error)
    return reason[1] if reason else error


def reasons_by_path(node, folder):
    """Sends all requests at once, because each may wait several election timeouts."""
    rows = pa.record_batch({"id": range(500), "v": range(500)})
    (folder / "rows.csv").write_text("id,v\n" + "".join(f"{each},1\n" for each in range(500)))
    prepared = ["select sum(v + ?) from parts", "insert into parts select range, ? from range(500) on conflict do nothing"]
    paths = {
        "scan": (through_flight, get(table="parts")),
        "write": (through_flight, put("parts", rows)),
        **{each: (through_flight, get(sql=each)) for each in STATEMENTS},
        **{f"transaction: {each}": (through_flight, partial(in_transaction, each)) for each in STATEMENTS[-4:]},
        **{f"prepared: {each}": (through_adbc, each) for each in prepared},
        "HTTP": (through_http, STATEMENTS[-2]),
        "package": (through_package, STATEMENTS[-2]),
        "marble sql": (through_command, "sql", "select * from sums"),
        "marble export CSV": (through_command, "export", "parts", folder / "parts.csv"),
        "marble export Parquet": (through_command, "export", "parts", folder / "parts.parquet"),
        "marble import": (through_command, "import", "parts", folder / "rows.csv"),
    }
    with ThreadPoolExecutor(len(paths)) as pool:
        calls = {name: pool.submit(path, node, *arguments) for name, (path, *arguments) in paths.items()}
    return {name: call.result() for name, call in calls.items()}


def check_implicit_commit(node):
    """A failure after an implicit commit does not repeat the transaction."""

    def increment_and_copy(transaction):
        transaction.sql("update plain set v = v + 1 where id = 0")
        transaction.sql("create table copied as select * from parts")

    with marbledb.connect(node.endpoint) as db:
        with pytest.raises(marbledb.OutcomeUnknownError):
            db.transact(increment_and_copy)
        # An election can also leave the outcome of the commit itself unknown.
        assert db.sql("select v from plain where id = 0")["v"][0].as_py() <= 2


@pytest.mark.parametrize("expected", ["shard_unavailable", pytest.param("no_leader", marks=pytest.mark.slow)])
def test_a_lost_shard_and_a_lost_quorum_are_retryable_on_every_path(make_cluster, tmp_path, expected):
    cluster = make_cluster(flags=[*placement.FLAGS, "--shard-replicas", "1"])
    placement.distribute(cluster, 3)
    leader = cluster.leader()
    gateway, holder = (each for each in cluster.nodes if each is not leader)
    with marbledb.connect(gateway.endpoint) as db:
        for statement in SETUP:
            wait_until(partial(is_committed, db, statement), 60, statement)
    placement.wait_placed(gateway)
    holder.kill()
    if expected == "no_leader":
        leader.kill()
    else:
        check_implicit_commit(gateway)
    reasons = reasons_by_path(gateway, tmp_path)
    assert not {path: reason for path, reason in reasons.items() if reason not in RETRYABLE}
    assert expected in reasons.values()


def test_an_interrupted_replacement_reports_that_it_had_no_effect(make_cluster):
    cluster = make_cluster(flags=placement.FLAGS)
    leader, gateway = cluster.leader(), cluster.followers()[0]
    rows = pa.record_batch({"id": [1]})
    (written,) = write(gateway, "kept", rows)

    def batches():
        yield rows
        wait_until(lambda: placement.applied_index(gateway) >= written["index"] + 2, 60, "a batch is staged")
        leader.pause()
        # On a busy machine, the leader's threads can run on for a while after the signal.
        os.waitid(os.P_PID, leader.process.pid, os.WSTOPPED | os.WNOWAIT)
        yield rows

    with adbc.connect(gateway.location, autocommit=True) as connection, connection.cursor() as cursor:
        with pytest.raises(adbc.OperationalError, match='table "kept" was not created or changed') as caught:
            cursor.adbc_ingest("kept", pa.RecordBatchReader.from_batches(rows.schema, batches()), "replace")
    assert (b"marble-reason", b"no_leader") in caught.value.details
    assert read(gateway, "kept", consistency="stale").num_rows == 1
