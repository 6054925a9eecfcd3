"""With constant live data, a node's memory doesn't follow the amount that is written."""

import psycopg
import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import connected, create_table, read
from rig.memory_limits import anonymous_bytes
from rig.monitoring import metrics_of, value


@pytest.mark.parametrize("size", [1, pytest.param(3, marks=pytest.mark.slow)])
def test_a_small_write_does_not_retain_the_rest_of_its_commit(make_cluster, size):
    cluster = make_cluster(size=size, flags=["--changes-memory-bytes", str(1 << 20)])
    node = cluster.leader()
    create_table(node, "small", pa.schema({"id": pa.int64()}))
    create_table(node, "large", pa.schema({"id": pa.int64(), "bytes": pa.binary()}), ["id"])

    def memory_after(commit_count):
        with psycopg.connect(f"postgresql://{node.endpoint}/marble") as session:
            for _ in range(commit_count):
                session.execute("insert into small values (1)")
                session.execute("insert or replace into large values (1, %b)", [bytes(1 << 20)])
                session.commit()
        return [anonymous_bytes(each.process.pid) for each in cluster.nodes]

    for before, after in zip(memory_after(10), memory_after(80), strict=True):
        assert after - before < 60 << 20
    assert read(node, "small")["id"].to_pylist() == [1] * 90


@pytest.mark.cluster(size=1)
@pytest.mark.parametrize("row_count", [100, 600])
def test_overwritten_rows_do_not_accumulate(cluster, row_count):
    node, name = cluster.leader(), f"overwritten_{row_count}"
    rows = pa.record_batch({"id": range(row_count)})
    create_table(node, name, rows.schema, ["id"])
    with connected(node) as client:
        writer, results = client.do_put(flight.FlightDescriptor.for_path(name), rows.schema)
        with writer:
            for _ in range(36_000 // row_count):
                # Batches that arrive together would be joined into one chunk, which only later writes merge.
                writer.write_batch(rows)
                assert results.read() is not None
    assert value(metrics_of(node), "table_bytes", table=name) <= 25 * rows.nbytes
