"""A cluster whose disks a test can stall or break, and writes that continue meanwhile."""

import contextlib
import os

import pyarrow as pa
from pyarrow import flight
from rig.client import keyed, write
from rig.disks import FaultyDisk
from rig.placement import CALL_ERRORS, FLAGS, balance_of
from rig.processes import wait_until
from rig.shards import partitioned

PLAIN = keyed(pa.schema([("id", pa.int64()), ("value", pa.binary())]), "id")
SHARDED = partitioned(PLAIN)
REPAIR = [*FLAGS, "--repair-after-ms", "3000"]
ROWS = 200


def rows(schema, size=1):
    return pa.table([range(ROWS), [os.urandom(size) for _ in range(ROWS)]], schema=schema)


def write_until(node, batch, condition, what):
    """Each write must succeed or fail with a retryable error."""

    def is_done():
        with contextlib.suppress(flight.FlightUnavailableError):
            write(node, "t", batch)
        with contextlib.suppress(*CALL_ERRORS):
            return condition()

    wait_until(is_done, 120, what)


def is_replaced(node, asked):
    balance = balance_of(asked)
    return balance["nodes"][node.number - 1]["replicas"] == 0 and not balance["moves"]


def start(make_cluster, schema, **settings):
    cluster = make_cluster(start=False, **settings)
    disks = {node: FaultyDisk(node) for node in cluster.nodes}
    write(cluster.start().leader(), "t", rows(schema))
    return cluster, disks
