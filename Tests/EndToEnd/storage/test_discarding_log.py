"""`marble store discard-log` and the action `discard_log`."""

import json

import pyarrow as pa
import pyarrow.compute as pc
import pytest
from rig.client import act, create_table, read, status_of, write
from rig.commands import at, marble, try_marble
from rig.grants import DENIED, SharedCluster

NOTES = pa.schema([("id", pa.int64()), ("body", pa.string())])


def root_of(node):
    return status_of(node)["groups"][0]


def discard_log(node, *flags, code=0):
    return marble("store", "discard-log", *at(node), *flags, code=code)


def test_an_idle_cluster_with_large_memtables_discards_its_log(make_cluster):
    cluster = make_cluster(size=2)
    first = cluster.nodes[0]
    create_table(first, "notes", NOTES.with_metadata({"marble.keep_changes": "1 hour"}), ["id"])
    # More than 16 MiB defers snapshots, and less than 32 MiB is no bulk load that an idle node discards by itself.
    for start in range(0, 2000, 500):
        write(first, "notes", pa.record_batch({"id": range(start, start + 500), "body": ["x" * 10_000] * 500}))
    last = root_of(cluster.leader())["last_index"]
    assert all(root_of(node)["first_index"] <= last for node in cluster.nodes)

    assert "on all nodes" in discard_log(cluster.followers()[0]).stdout
    nodes = json.loads(try_marble("status", "--json", *at(first)).stdout)["nodes"]
    assert [each["first_index"] > last for each in nodes] == [True] * 2
    discard_log(first)

    for node in cluster.nodes:
        node.kill()
    cluster.start()
    for node in cluster.nodes:
        assert pc.binary_length(read(node, "notes")["body"]).to_pylist() == [10_000] * 2000
        assert root_of(node)["first_index"] > last


def test_the_command_names_what_retains_the_log(make_cluster):
    cluster = make_cluster(size=3)
    leader = cluster.leader()
    leased, stopped = cluster.followers()
    create_table(leader, "notes", NOTES, ["id"])
    act(leased, "retain_log", {"archive": "behind", "index": 1})
    error = discard_log(leader, "--timeout", 5, code=1).stderr
    assert f"node {status_of(leased)['node_id']}: the lease of marble archive" in error
    assert root_of(leased)["first_index"] == 1

    answer = act(leader, "discard_log", {"index": 10**9})
    assert not answer["discarded"] and "has applied the log only" in answer["reason"]

    number = status_of(stopped)["node_id"]
    stopped.kill()
    assert f"node {number} is unavailable" in discard_log(leader, code=1).stderr


def test_only_an_administrator_of_the_cluster_may_discard_the_log(tmp_path):
    cluster = SharedCluster(tmp_path, size=1)
    cluster.token("writer", "writer")
    cluster.token("limited", "admin", "sales.*")
    with cluster:
        (node,) = cluster.nodes
        create_table(cluster.caller("root", node), "notes", NOTES, ["id"])
        token = tmp_path / "token"
        for name in ("writer", "limited"):
            with pytest.raises(DENIED):
                act(cluster.caller(name, node), "discard_log")
            token.write_text(cluster.tokens[name])
            assert "admin" in discard_log(node, "--token-file", token, code=1).stderr
        assert root_of(cluster.caller("root", node))["first_index"] == 1
        token.write_text(cluster.tokens["root"])
        discard_log(node, "--token-file", token)
