"""`max_replay_bytes` limits the log that a restart applies again."""

import pyarrow as pa
from rig.client import create_table, read, write
from rig.commits import restart
from rig.disks import FaultyDisk

LIMIT = 1 << 20
BATCH_BYTES = 128 << 10


def snapshot_index(node):
    names = (each.name for each in (node.data_directory / "snapshots").glob("snapshot-*"))
    return max((int(name.split("-")[1]) for name in names if "." not in name), default=0)


def test_writes_do_not_outrun_slow_snapshots_by_more_than_the_limit(make_cluster):
    cluster = make_cluster(start=False, size=1, flags=["--max-replay-bytes", str(LIMIT)])
    node = cluster.nodes[0]
    disk = FaultyDisk(node)
    cluster.start()
    batches = [pa.table({"id": [0], "number": [number], "bytes": [bytes(BATCH_BYTES)]}) for number in range(30)]
    create_table(node, "t", batches[0].schema, ["id"])
    disk.slow(100, folder="snapshots")
    indexes = []
    for batch in batches:
        indexes.append(write(node, "t", batch)[0]["index"])
        covered = snapshot_index(node)
        assert sum(index > covered for index in indexes) * BATCH_BYTES <= LIMIT
    disk.heal()
    restart(cluster)
    assert read(node, "t")["number"].to_pylist() == [len(batches) - 1]
