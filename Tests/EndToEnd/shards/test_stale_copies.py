"""A shard whose live copies are all stale, so that no replica can fetch it."""

import contextlib
import json

import pyarrow as pa
import pytest
from pyarrow import flight
from rig import placement
from rig.client import act, keyed, read, write
from rig.commands import at, marble, try_marble
from rig.placement import ShardMap, balance_of, change_setting, wait_settled
from rig.processes import wait_until
from rig.shards import partitioned

pytestmark = pytest.mark.slow

SCHEMA = partitioned(keyed(pa.schema([("id", pa.int64())]), "id"))


class Orders:
    """A distributed table, whose shard `stranded` has its replicas on nodes 2, 3 and 4."""

    def __init__(self, make_cluster, size):
        self.cluster = make_cluster(size=1, flags=placement.FLAGS)
        placement.distribute(self.cluster, size)
        self.voter = self.cluster.nodes[0]
        self.ids = []
        self.write(list(range(600)))
        self.cluster.wait_applied()
        self.balance = wait_settled(self.cluster)
        self.map = ShardMap.of(self.voter, "orders")
        self.stranded = self.shard_on([2, 3, 4])

    def shard_on(self, replicas):
        return next(each["shard"] for each in self.balance["shards"] if each["replicas"] == replicas)

    def write(self, ids):
        write(self.voter, "orders", pa.table({"id": ids}, schema=SCHEMA))
        self.ids += ids

    def state(self, shard):
        return balance_of(self.voter)["shards"][shard]

    def miss_writes(self, node, shards):
        """Leaves the other replicas of those shards paused."""
        node.kill()
        for shard in shards:
            self.write(self.map.keys(shard, start=max(self.ids) + 1))
        replicas = {number for shard in shards for number in self.state(shard)["replicas"]}
        for number in replicas - {node.number}:
            placement.node_with_id(self.cluster, number).pause()
        node.start()
        wait_until(
            lambda: all(node.number in self.state(shard)["stale"] for shard in shards),
            60,
            f"the copies of node {node.number} are stale",
        )
        # At this rate, the node never finishes fetching a current copy.
        act(node, "change_setting", {"setting": "move_bytes_per_second", "value": 1})

    def strand(self, also_missed=()):
        """Kills the nodes from 4 on. Afterward, only a restart of node 3 can repair the shard."""
        _, first, second, third, *others = self.cluster.nodes
        shard = self.stranded
        self.miss_writes(first, [shard])
        for node in (second, third):
            node.resume()
        wait_until(lambda: self.state(shard)["holders"] == [3, 4] and self.state(shard)["leader"], 60, "3, 4 are back")
        index = act(first, "discard_log", {})["index"]
        wait_until(lambda: act(first, "discard_log", {"index": index})["discarded"], 60, "node 2 can replay nothing")
        self.miss_writes(second, [shard, *also_missed])
        for node in (third, *others):
            node.kill()
        first.resume()
        wait_until(lambda: self.state(shard)["stale"] == [2, 3] and self.state(shard)["leader"], 60, "all are stale")
        wait_until(lambda: sum(each["live"] for each in balance_of(self.voter)["nodes"]) == 3, 60, "the rest is down")
        assert not self.state(shard)["holders"]

    def stored_ids(self, **scan):
        def attempt():
            with contextlib.suppress(flight.FlightUnavailableError, flight.FlightTimedOutError):
                return sorted(read(self.voter, "orders", timeout=30, **scan)["id"].to_pylist())

        return wait_until(attempt, 90, "the table can be read")

    def restart_counts(self):
        return [node.process.output().count("restarting to repair") for node in self.cluster.nodes[:3]]

    def remedy(self):
        """What `marble doctor` advises for the shards that can't be read."""
        findings = json.loads(try_marble("doctor", "--json", *at(self.voter)).stdout)["findings"]
        return "".join(each["remedy"] for each in findings if "no current copy on a live node" in each["text"])


def test_a_replica_restarts_to_replay_the_writes_that_no_live_copy_has(make_cluster):
    orders = Orders(make_cluster, 4)
    orders.strand()
    assert "restart one of nodes 2, 3 if" in orders.remedy()
    change_setting(orders.cluster, "repair_after_ms", 5000)
    assert orders.stored_ids() == sorted(orders.ids)
    assert orders.restart_counts() == [0, 0, 1]
    assert f"no node can supply a current copy of shard {orders.stranded};" in orders.cluster.nodes[2].process.output()


def test_the_recovery_of_a_durable_copy_does_not_prevent_the_replay(make_cluster):
    """Node 3 has the last copy of another shard, and can't write the snapshot that ends its recovery before it has restarted."""
    orders = Orders(make_cluster, 5)
    orders.strand()
    # On a busy machine, the command can give up before the node's turn has come.
    try_marble("recover", *at(orders.voter), "--lost", "4,5", "--yes")
    assert orders.stored_ids() == sorted(orders.ids)
    assert "DATA LOSS" not in marble("recover", *at(orders.voter), "--lost", "4,5", "--yes").stdout
    assert orders.restart_counts() == [0, 0, 1]


def test_nothing_advises_a_restart_that_could_lose_a_last_copy(make_cluster):
    orders = Orders(make_cluster, 5)
    lost, survivor = orders.shard_on([3, 4, 5]), orders.cluster.nodes[2]
    orders.strand(also_missed=[lost])
    missed = orders.ids[-1]
    warning = f"do not restart node 3, which has the last copy of shard {lost} only in memory"

    def check_advice():
        remedy = wait_until(lambda: warning in (found := orders.remedy()) and found, 30, "the doctor warns")
        assert "restart node 2 if" in remedy and "restart one of" not in remedy
        reason = act(survivor, "health")["components"]["shards"]["reason"]
        assert warning.replace("node 3", "this node") in reason and "; restart this node" not in reason

    check_advice()
    assert "run marble doctor to see which" in marble("recover", *at(orders.voter), "--lost", "4,5").stdout
    refusal = marble("recover", *at(orders.voter), "--lost", "4,5", "--yes", code=1).stderr
    assert f"shard {lost}" in refusal and warning in refusal
    check_advice()
    assert "could lose the last copy of other shards" in survivor.process.output()
    assert orders.restart_counts() == [0, 0, 0]

    # This is the manual's way out.
    saved = orders.stored_ids(shards=[lost], shard_count=orders.map.shard_count)
    assert saved == [key for key in orders.ids if orders.map.shard(key) == lost and key != missed]
    survivor.terminate()
    survivor.start()
    assert f"DATA LOSS in shard {lost}:" in marble("recover", *at(orders.voter), "--lost", "4,5", "--yes").stdout
    write(orders.voter, "orders", pa.table({"id": saved}, schema=SCHEMA))
    assert orders.stored_ids() == sorted(set(orders.ids) - {missed})
