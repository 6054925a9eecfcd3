"""A shard whose live copies are all stale, so that no replica can fetch it."""

import contextlib

import pyarrow as pa
import pytest
from pyarrow import flight
from rig import placement
from rig.client import act, keyed, read, write
from rig.placement import ShardMap, balance_of, change_setting, wait_settled
from rig.processes import wait_until
from rig.shards import partitioned

SCHEMA = partitioned(keyed(pa.schema([("id", pa.int64())]), "id"))


@pytest.mark.slow
def test_a_replica_restarts_to_replay_the_writes_that_no_live_copy_has(make_cluster):
    cluster = make_cluster(size=1, flags=placement.FLAGS)
    placement.distribute(cluster, 4)
    voter, first, second, third = cluster.nodes
    ids = list(range(600))
    write(voter, "orders", pa.table({"id": ids}, schema=SCHEMA))
    cluster.wait_applied()
    balance = wait_settled(cluster)
    shard = next(each["shard"] for each in balance["shards"] if each["replicas"] == [2, 3, 4])

    def state():
        return balance_of(voter)["shards"][shard]

    def miss_a_write(node, others, start):
        """Leaves the other replicas paused."""
        node.kill()
        keys = ShardMap(balance["shard_count"]).keys(shard, start=start)
        write(voter, "orders", pa.table({"id": keys}, schema=SCHEMA))
        ids.extend(keys)
        for other in others:
            other.pause()
        node.start()
        wait_until(lambda: node.number in state()["stale"], 60, f"the copy of node {node.number} is stale")
        # At this rate, the node never finishes fetching a current copy.
        act(node, "change_setting", {"setting": "move_bytes_per_second", "value": 1})

    miss_a_write(first, [second, third], start=1000)
    for node in (second, third):
        node.resume()
    wait_until(lambda: sorted(state()["holders"]) == [3, 4] and state()["leader"], 60, "the other replicas are back")
    miss_a_write(second, [first, third], start=2000)
    third.kill()
    first.resume()
    wait_until(lambda: sorted(state()["stale"]) == [2, 3] and not state()["holders"], 60, "all live copies are stale")
    change_setting(cluster, "repair_after_ms", 5000)

    def stored_ids():
        with contextlib.suppress(flight.FlightUnavailableError, flight.FlightTimedOutError):
            return sorted(read(voter, "orders", timeout=30)["id"].to_pylist())

    assert wait_until(stored_ids, 90, "the table can be read") == sorted(ids)
    logs = [node.process.output() for node in (voter, first, second)]
    # The first replica can replay its write too, if the other two had not yet reported it as secured.
    (restarted,) = (log for log in logs if "restarting to repair" in log)
    assert restarted.count("restarting to repair") == 1
    assert f"no node can supply a current copy of shard {shard};" in restarted
