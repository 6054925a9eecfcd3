"""Listing open transactions, and rolling them back as an administrator."""

import json

import pytest
from rig.client import act, read_system
from rig.commands import at, marble, try_marble
from rig.grants import DENIED, SharedCluster
from rig.processes import wait_until
from rig.sql import REFUSED, begin, sql


def listed(node):
    return read_system(node, "transactions").to_pylist()


def test_the_command_lists_and_rolls_back_a_transaction_of_another_node(cluster, table):
    node, other = cluster.nodes[:2]
    sql(node, f"create table {table} (id int)")
    name = begin(node)
    assert [each["snapshot_index"] for each in listed(node)] == [None]
    sql(node, f"insert into {table} values (1)", transaction=name)
    [row] = listed(node)
    assert row["snapshot_index"] > 0 and row["changed_bytes"] > 0
    assert name not in str(row)
    assert str(row["id"]) in marble("transactions", *at(other)).stdout
    marble("transactions", "rollback", row["id"], *at(other))
    assert listed(node) == []
    with pytest.raises(REFUSED, match="rolled back by an administrator"):
        sql(node, "commit", transaction=name)
    assert sql(node, f"from {table}") == []
    assert "not found" in marble("transactions", "rollback", row["id"], *at(other), code=1).stderr


def test_only_an_administrator_ends_a_transaction_and_grants_hide_those_of_others(tmp_path):
    cluster = SharedCluster(tmp_path / "secured", size=1)
    cluster.token("writer", "writer")
    cluster.token("ann", "admin", "sales.*")
    with cluster:
        root, writer, ann = (cluster.caller(name, cluster.nodes[0]) for name in ("root", "writer", "ann"))
        begin(writer)
        begin(ann)
        assert [each["user"] for each in listed(ann)] == ["ann"]
        first, _ = listed(root)
        for caller in writer, ann:
            with pytest.raises(DENIED):
                act(caller, "rollback_transaction", {"id": first["id"]})
        act(root, "rollback_transaction", {"id": first["id"]})
        assert [each["user"] for each in listed(root)] == ["ann"]


def test_doctor_names_the_transaction_that_keeps_a_dropped_table_s_files(make_cluster):
    [node] = make_cluster(size=1).nodes
    sql(node, "create table big as select md5(i::varchar) as text from range(200000) t(i)")
    act(node, "compact", {"table": "big"})
    wait_until(lambda: read_system(node, "sstables").num_rows, 60, "the table has a file")
    files = [node.data_directory / "tables" / name for name in read_system(node, "sstables")["file"].to_pylist()]
    sql(node, "select count(*) from big", transaction=begin(node))
    [row] = listed(node)
    # A node measures its files once a second, and must have seen this one.
    wait_until(lambda: listed(node)[0]["idle_seconds"] > 3, 60, "the transaction is idle")
    sql(node, "drop table big")
    marble("store", "discard-log", *at(node))
    wait_until(lambda: listed(node)[0]["idle_seconds"] > 10, 60, "the transaction counts as abandoned")

    def is_named():
        findings = json.loads(try_marble("doctor", "--json", *at(node)).stdout)["findings"]
        return any(f"marble transactions rollback {row['id']}" in each.get("remedy", "") for each in findings)

    wait_until(is_named, 60, "doctor names the transaction")
    marble("transactions", "rollback", row["id"], *at(node))
    wait_until(lambda: not any(each.exists() for each in files) and not is_named(), 60, "the files are deleted")
