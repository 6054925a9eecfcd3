"""A restore reports what the first start would delete, and can suspend expiry."""

import datetime
import json

import pyarrow as pa
import pytest
from rig.client import act
from rig.cluster import Cluster
from rig.commands import at, marble, try_marble
from rig.commits import archiving, encoded, restored
from rig.processes import wait_until
from rig.sql import REFUSED, changes, sql

EXPIRED_ROWS = 'table "logs": 3 of 4 rows have expired (retention: 1 week)'
EXPIRED_CHANGES = 'table "quotes": stored changes have expired'
SUSPENDED = "expiry is suspended"


def logs(ids, age_in_days):
    time = datetime.datetime.now(datetime.UTC) - datetime.timedelta(days=age_in_days)
    return pa.table({"id": ids, "taken": [time] * len(ids)})


@pytest.fixture(scope="module")
def archived(tmp_path_factory):
    """A backup in which nothing has expired, and a later log index at which rows and changes are due."""
    directory = tmp_path_factory.mktemp("archived") / "backups"
    with Cluster(tmp_path_factory.mktemp("cluster"), size=1) as cluster:
        (node,) = cluster.nodes
        retention = "retention = '1 week', retention_column = 'taken'"
        sql(node, f"create table logs (id bigint primary key, taken timestamptz) with ({retention})")
        sql(node, "create table quotes (id bigint primary key) with (keep_changes = '1 millisecond')")
        sql(node, "insert into logs values (0, now())")
        act(node, "compact", {"table": "logs"})
        with archiving(node, directory):
            writes = [encoded("logs", logs([1, 2, 3], 30)), encoded("quotes", pa.table({"id": [1]}))]
            index = act(node, "write_tables", {"writes": writes})["index"]
    return directory, index


def ids(node):
    return [row[0] for row in sql(node, "select id from logs")]


def has_changes(node, table):
    try:
        return changes(node, table).num_rows > 0
    except REFUSED:
        return False


def wait_for_upkeep(node, table):
    """Waits until the leader has looked for expired data. A size limit on changes applies even during a suspension."""
    sql(node, f"create table {table} (text varchar) with (keep_changes = '1 day', keep_changes_bytes = '1000')")
    for _ in range(2):
        sql(node, f"insert into {table} values (repeat('x', 5000))")
    wait_until(lambda: not has_changes(node, table), 30, "the size limit removes changes")


def metric(node):
    return next(each["value"] for each in act(node, "metrics")["metrics"] if each["name"] == "expiry_suspended")


def test_a_restore_reports_what_expires_and_keeps_it_on_request(archived, make_cluster, tmp_path):
    directory, index = archived
    cluster = make_cluster(start=False, size=1, cluster_id="restored")
    (node,) = cluster.nodes
    restore = ["restore", directory, "--at-index", index, "--data-dir", node.data_directory, "--cluster-id", "restored"]
    done = marble(*restore)
    assert f"reuses the log indexes after {index}:" in done.stdout
    report = done.stderr
    assert EXPIRED_ROWS in report and EXPIRED_CHANGES in report
    assert "again with --suspend-expiry" in report
    report = marble(*restore, "--suspend-expiry").stderr
    assert EXPIRED_ROWS in report and SUSPENDED in report

    cluster.start()
    node.terminate()
    assert "is not empty" in marble(*restore, "--suspend-expiry", code=1).stderr
    cluster.start()
    wait_for_upkeep(node, "probe")
    assert ids(node) == [0, 1, 2, 3]
    assert has_changes(node, "quotes")
    assert act(node, "positions")["positions"] == []
    assert metric(node) == 1
    assert SUSPENDED in marble("status", *at(node)).stdout
    findings = json.loads(try_marble("doctor", "--json", *at(node)).stdout)["findings"]
    assert [each["severity"] for each in findings if each["subject"] == "expiry"] == ["warning"]

    marble("backup", tmp_path / "suspended", *at(node))
    again = marble("restore", tmp_path / "suspended", "--data-dir", tmp_path / "data", "--cluster-id", "again")
    assert EXPIRED_ROWS in again.stderr and SUSPENDED in again.stderr

    assert marble("store", "resume-expiry", *at(node)).stdout == "expiry has resumed\n"
    wait_until(lambda: ids(node) == [0] and not has_changes(node, "quotes"), 30, "rows and changes expire")
    assert metric(node) == 0
    assert SUSPENDED not in marble("status", *at(node)).stdout
    assert marble("store", "resume-expiry", *at(node)).stdout == "expiry was not suspended\n"


def test_expiry_continues_unless_it_is_suspended(archived, make_cluster):
    directory, index = archived
    node = restored(make_cluster, directory, "--at-index", index)
    wait_until(lambda: ids(node) == [0], 30, "the rows expire")


def test_a_restore_names_a_retention_period_before_any_row_has_expired(archived, tmp_path):
    report = marble("restore", archived[0], "--data-dir", tmp_path / "data", "--cluster-id", "restored").stderr
    assert 'table "logs": 0 of 1 rows have expired' in report
    assert "--suspend-expiry" in report and "quotes" not in report


def test_a_node_that_joins_and_leads_keeps_the_suspension(archived, make_cluster):
    first = restored(make_cluster, archived[0], "--suspend-expiry")
    second = first.cluster.add()
    first.cluster.wait_applied()
    wait_until(lambda: try_marble("members", "promote", 2, *at(first)).returncode == 0, 60, "the node votes")
    act(first, "transfer_leadership", {"node_id": 2})
    act(second, "write_tables", {"writes": [encoded("logs", logs([1], 30))]})
    # A changed period makes the leader examine the table at once.
    sql(second, "alter table logs set (retention = '6 days')")
    wait_for_upkeep(second, "probe")
    assert ids(second) == [0, 1]
    assert act(first, "resume_expiry") == {"was_suspended": True}
    wait_until(lambda: ids(second) == [0], 30, "the row expires")
