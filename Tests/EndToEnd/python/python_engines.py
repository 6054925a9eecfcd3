"""Runs an engine in local mode against three nodes: `python_engines.py dask|ray|spark FOLDER`.

test_python_parallel.py starts it in a network namespace. Each engine runs its recipe. It then reads a snapshot, with a
node killed after the read was planned, and copies it to a table without a key, with a task that fails after it has
written its rows.
"""

import datetime
import decimal
import os
import sys
from contextlib import contextmanager
from pathlib import Path

import marbledb
import numpy as np
import pyarrow as pa
import recipes
from marbledb._parallel_write import ParallelWrite
from rig.client import act

FOLDER = sys.argv[2]
COUNT = 200_000
SOURCE = pa.table({"id": np.arange(COUNT), "n": np.arange(COUNT) % 10, "text": pa.repeat("x" * 100, COUNT)})
TYPES = pa.table(
    {
        "id": pa.array([1, 2], pa.uint32()),
        "count": [2**60 + 1, None],
        "x": [0.5, None],
        "text": pa.array(["it's", None], pa.large_string()),
        "bytes": [b"\xff", None],
        "price": [decimal.Decimal("1.25"), None],
        "day": [datetime.date(2026, 1, 31), None],
        "local": [datetime.datetime(2026, 1, 31, 12), None],
        "utc": [datetime.datetime(2026, 1, 31, 12, tzinfo=datetime.UTC), None],
        "tags": [["a"], None],
    }
)


class CrashingWrite(ParallelWrite):
    """The first task to finish ends its process before the engine learns that it has written its rows."""

    def write(self, task, data):
        count = super().write(task, data)
        try:
            Path(FOLDER, "crashed").touch(exist_ok=False)
        except FileExistsError:
            return count
        os._exit(1)


class Scenario:
    def __init__(self, cluster):
        self.cluster = cluster
        self.nodes = cluster.endpoints
        self.db = marbledb.connect(self.nodes)
        self.db.write("source", SOURCE, primary_key="id")
        self.db.write("types", TYPES)

    def run_recipe(self, engine):
        recipes.run_recipe(engine)
        assert self.db.read(f"from_{engine.lower()}").to_pydict() == {"id": [1, 2], "price": [9.5, 7.25]}

    def disturb(self):
        """Changes the table, and kills the first node, at which some endpoints are located."""
        self.db.sql("delete from source where id < 1000")
        self.cluster.nodes[0].kill()

    def metric(self, name):
        samples = [each for node in self.cluster.nodes if node.running for each in act(node, "metrics")["metrics"]]
        return sum(each["value"] for each in samples if each["name"] == name and is_read(each["labels"]))

    @contextmanager
    def pushed_down(self, row_count):
        """The nodes send only these rows, and not their texts."""
        names = "read_rows_returned_total", "flight_server_bytes_sent_total"
        before = [self.metric(each) for each in names]
        yield
        rows, byte_count = (self.metric(each) - old for each, old in zip(names, before, strict=True))
        assert rows == row_count, rows
        assert 8 * row_count <= byte_count < 50 * row_count, byte_count

    def check_copies(self):
        assert Path(FOLDER, "crashed").exists()
        assert self.db.read("copy").sort_by("id").to_pydict() == SOURCE.to_pydict()
        assert self.db.read("types_copy").to_pylist() == TYPES.to_pylist(), self.db.read("types_copy")
        assert [each["primary_key"] for each in self.db.tables() if each["name"] == "types_copy"] == [["id"]]


def is_read(labels):
    return labels.get("method", "DoGet").replace("_", "").lower() == "doget"


def run_dask(scenario):
    import distributed
    import marbledb.dask as adapter

    with distributed.Client(n_workers=2, threads_per_worker=1, host="127.0.0.1", dashboard_address=None):
        scenario.run_recipe("Dask")
        frame = adapter.read_table(scenario.nodes, "source", partitions=3)
        filtered = adapter.read_table(scenario.nodes, "source", where="n = ?", params=[3])
        assert frame.npartitions == 3
        scenario.disturb()
        with scenario.pushed_down(COUNT // 10):
            assert filtered["id"].sum().compute() == sum(range(3, COUNT, 10))
        assert len(frame) == COUNT
        types = adapter.read_table(scenario.nodes, "types")
        assert types.compute().dtypes.equals(types.dtypes)
        adapter.write_table(types, scenario.nodes, "types_copy", primary_key="id")
        adapter.ParallelWrite = CrashingWrite
        assert adapter.write_table(frame.shuffle("n"), scenario.nodes, "copy") == COUNT


def run_ray(scenario):
    import marbledb.ray as adapter
    import ray
    from ray.data.expressions import col

    ray.init(num_cpus=2, include_dashboard=False, object_store_memory=256 << 20, _node_ip_address="127.0.0.1")
    try:
        scenario.run_recipe("Ray")
        dataset = adapter.read_table(scenario.nodes, "source", partitions=3)
        scenario.disturb()
        with scenario.pushed_down(COUNT // 10):
            filtered = dataset.filter(expr=(col("n") == 3) & (col("id") + 1 > 100)).select_columns(["id"])
            rows = pa.concat_tables(filtered.iter_batches(batch_format="pyarrow", batch_size=None))
            assert rows.sort_by("id").to_pydict() == {"id": list(range(103, COUNT, 10))}
        assert dataset.count() == COUNT
        assert dataset.filter(expr=col("n").is_in([1, 2]) | (col("id") < 1)).count() == COUNT // 5 + 1
        assert dataset.filter(expr=col("n") > 10).take_all() == []
        adapter.write_table(adapter.read_table(scenario.nodes, "types"), scenario.nodes, "types_copy", primary_key="id")
        adapter.ParallelWrite = CrashingWrite
        assert adapter.write_table(dataset, scenario.nodes, "copy") == COUNT
    finally:
        ray.shutdown()


def run_spark(scenario):
    import marbledb.spark as adapter
    from pyspark.sql import SparkSession

    class Crashing(adapter.MarbleDataSource):
        @classmethod
        def name(cls):
            return "crashing"

        def writer(self, schema, overwrite):
            writer = super().writer(schema, overwrite)
            writer._job.__class__ = CrashingWrite
            return writer

    os.environ |= {"SPARK_LOCAL_IP": "127.0.0.1", "SPARK_LOCAL_HOSTNAME": "localhost", "PYSPARK_PYTHON": sys.executable}
    spark = (
        SparkSession.builder.master("local[2,3]")
        .config(map={"spark.ui.enabled": False, "spark.ui.showConsoleProgress": False})
        .getOrCreate()
    )
    scenario.run_recipe("Spark")
    spark.dataSource.register(Crashing)

    def reader():
        return spark.read.format("marbledb").option("nodes", scenario.nodes)

    frame = reader().option("partitions", 3).load("source")
    filtered = reader().options(columns="id", where="n = 3", partitions=2).load("source")
    pushing = reader().options(columns="id, n", push_filters=True, partitions=2).load("source")
    scenario.disturb()
    with scenario.pushed_down(COUNT // 10):
        assert filtered.count() == COUNT // 10
    with scenario.pushed_down(COUNT // 10):
        assert pushing.where("n in (3, 11) and id != 1").groupBy().sum("id").first()[0] == sum(range(3, COUNT, 10))
    # The filter of one query must not affect the next.
    assert (frame.where("n = 3").count(), frame.count()) == (COUNT // 10, COUNT)
    assert frame.rdd.getNumPartitions() == 3
    types = reader().load("types")
    pushing = reader().option("push_filters", True).load("types")
    condition = """count > 1152921504606846976 and x = 0.5 and text like 'it%' and price <=> 1.25 and day = '2026-01-31'
        and local = timestamp_ntz '2026-01-31 12:00:00' and utc = timestamp '2026-01-31 14:00:00+02:00'"""
    assert [each.id for each in pushing.where(condition).collect()] == [1]
    types.write.format("marbledb").options(nodes=scenario.nodes, primary_key="id").mode("append").save("types_copy")
    frame.repartition(3, "n").write.format("crashing").option("nodes", scenario.nodes).mode("append").save("copy")
    spark.stop()


if __name__ == "__main__":
    with recipes.cluster_of_the_manual(FOLDER) as running:
        started = Scenario(running)
        {"dask": run_dask, "ray": run_ray, "spark": run_spark}[sys.argv[1]](started)
        started.check_copies()
