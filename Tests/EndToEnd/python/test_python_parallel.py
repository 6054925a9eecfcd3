"""What the readers and writers for Dask, Ray and Spark share, and each engine in local mode."""

import datetime
import decimal
import importlib.util
import pickle
import sys
import warnings

import marbledb
import numpy as np
import pyarrow as pa
import pytest
import recipes
from marbledb import _parallel_write, _pushdown, _reading
from marbledb._parallel_read import ParallelRead
from marbledb._parallel_write import ParallelWrite
from marbledb._settings import Settings
from rig.client import read_system
from rig.processes import ROOT

pytestmark = pytest.mark.cluster(size=1)
ROW_COUNT = 300_000


@pytest.fixture
def db(cluster):
    with marbledb.connect(cluster.endpoints) as connection:
        yield connection


def check_splits_that_resume(nodes, table, monkeypatch, **options):
    """Each stream breaks after its first batch."""
    messages = _reading.Stream.__iter__

    def breaking(stream):
        batch, metadata = next(messages(stream))
        yield batch, metadata
        if batch.num_rows:
            raise marbledb.UnavailableError("the stream broke")

    db = marbledb.connect(nodes)
    db.write(table, {"id": np.arange(ROW_COUNT), "n": np.arange(ROW_COUNT) % 4}, **options)
    read = ParallelRead(Settings.of(nodes), table, where="n > $1 or n = $2", params=[1, 0], partitions=2)
    db.write(table, {"id": [-1], "n": [2]})
    splits = pickle.loads(pickle.dumps(read.splits(["id <> 2"])))
    monkeypatch.setattr(_reading.Stream, "__iter__", breaking)
    rows = pa.concat_tables(each.select(["id"]).read() for each in splits)
    assert len(splits) == 2
    ids = np.arange(ROW_COUNT)
    assert np.array_equal(np.sort(rows["id"]), ids[(ids % 4 != 1) & (ids != 2)])
    assert sum(each.select([]).read().num_rows for each in splits) == rows.num_rows


TABLES = [{}, {"primary_key": "id"}, {"partition_by": "*"}, {"primary_key": "id", "partition_by": "id"}]


@pytest.mark.parametrize(
    "options", [TABLES[0], TABLES[3], *(pytest.param(x, marks=pytest.mark.slow) for x in TABLES[1:3])], ids=str
)
def test_splits_cover_one_snapshot_and_resume(cluster, table, monkeypatch, options):
    check_splits_that_resume(cluster.endpoints, table, monkeypatch, **options)


@pytest.mark.slow
@pytest.mark.parametrize("options", TABLES[2:], ids=str)
def test_splits_of_a_distributed_table(distributed_cluster, table, monkeypatch, options):
    check_splits_that_resume(distributed_cluster.endpoints, table, monkeypatch, **options)


def test_tasks_extend_the_snapshot_and_a_failed_plan_releases_it(cluster, db, table):
    def pins():
        rows = read_system(cluster.nodes[0], "pins").to_pylist()
        return {each["index"]: each["remaining_seconds"] for each in rows}

    db.write(table, {"id": [1]})
    (split,) = ParallelRead(Settings.of(cluster.endpoints), table, snapshot_seconds=100).splits()
    split.pin.seconds, split.pin.renewed = 1000, 0
    split.read()
    before = pins()
    assert before[split.pin.index] > 100
    with pytest.raises(marbledb.TableNotFoundError):
        ParallelRead(Settings.of(cluster.endpoints), "missing")
    assert pins().keys() == before.keys()


@pytest.mark.parametrize("options", [{}, {"primary_key": "id", "operation": "insert"}], ids=str)
def test_a_task_that_runs_again_with_shuffled_rows_writes_each_row_once(cluster, db, table, monkeypatch, options):
    rows = pa.table(
        {
            "id": np.arange(5000) if options else np.arange(5000) % 70,
            "kind": pa.array(["a", None] * 2500).dictionary_encode(),
            "x": [float("nan"), -0.0, 0.0, None] * 1250,
            "unique": [[each] for each in range(5000)],
        }
    )
    divide = _parallel_write.divide

    def failing(*arguments):
        batches = divide(*arguments)
        yield next(batches)
        yield next(batches)
        raise MemoryError

    monkeypatch.setattr(_parallel_write, "_BATCH_BYTES", 20_000)
    job = ParallelWrite(Settings.of(cluster.endpoints), table, **options)
    random = np.random.default_rng(1)
    with monkeypatch.context() as patch, pytest.raises(MemoryError):
        patch.setattr(_parallel_write, "divide", failing)
        job.write(7, rows.take(random.permutation(5000)))
    assert 0 < db.read(table).num_rows < 5000
    for chunk_rows in 333, 5000:
        assert job.write(7, rows.take(random.permutation(5000)).to_batches(chunk_rows)) == 5000
    assert sorted(db.read(table)["unique"].to_pylist()) == rows["unique"].to_pylist()


def test_the_last_row_of_a_key_wins_in_a_task_of_several_batches(cluster, db, table, monkeypatch):
    monkeypatch.setattr(_parallel_write, "_BATCH_BYTES", 1000)
    db.write(table, {"id": [0], "n": [0]}, primary_key="id")
    ParallelWrite(Settings.of(cluster.endpoints), table).write(0, {"n": -np.arange(1000), "id": np.arange(1000) % 10})
    assert db.read(table)["n"].to_pylist() == list(range(-990, -1000, -1))


@pytest.mark.parametrize(
    "values",
    [
        [False, True],
        [2**62, 2**62 + 1],
        [1e-07, 0.1],
        ["it", 'it\'s "ü" \\ ?'],
        [decimal.Decimal("1E-20"), decimal.Decimal("2E-20")],
        [datetime.date(999, 1, 1), datetime.date(2026, 1, 1)],
        [datetime.datetime(2026, 1, 1), datetime.datetime(2026, 1, 1, microsecond=1)],
        [datetime.datetime(2026, 1, 1, hour, tzinfo=datetime.timezone(datetime.timedelta(hours=2))) for hour in (1, 2)],
    ],
    ids=str,
)
def test_a_pushed_comparison_selects_the_same_rows(db, table, values):
    db.write(table, {'a "b"': [*values, None], "position": [0, 1, 2]})
    (field, _) = db.schema(table)
    for condition, positions in [
        (_pushdown.compare(field, "<", values[1]), [0]),
        (_pushdown.is_in(field, values[1:]), [1]),
        (f"not {_pushdown.is_null(field)}", [0, 1]),
    ]:
        assert db.read(table, where=condition)["position"].to_pylist() == positions


@pytest.mark.parametrize(
    ("column", "value"),
    [
        (pa.float32(), 0.1),
        (pa.float64(), float("nan")),
        (pa.int64(), "5"),
        (pa.int64(), None),
        (pa.timestamp("us", "UTC"), datetime.datetime(2026, 1, 1)),
    ],
    ids=str,
)
def test_a_comparison_that_could_differ_is_not_pushed(column, value):
    assert _pushdown.compare(pa.field("x", column), ">", value) is None
    assert _pushdown.is_in(pa.field("x", column), [value]) is None


@pytest.mark.slow
def test_spark_warns_only_when_it_pushes_a_filter_down(cluster, db, table):
    pytest.importorskip("pyspark", reason="pyspark isn't installed; `make test-all` installs it")
    from marbledb.spark import MarbleDataSource
    from pyspark.sql.datasource import EqualTo

    db.write(table, {"id": [1], "point": [{"x": 1}]})
    source = MarbleDataSource({"nodes": cluster.endpoints, "path": table, "push_filters": "true"})
    reader = source.reader(source.schema())
    with warnings.catch_warnings():
        warnings.simplefilter("error", RuntimeWarning)
        reader.pushFilters([EqualTo(("point", "x"), 1)])
    with pytest.warns(RuntimeWarning, match="another scan of this data frame can miss the rows"):
        reader.pushFilters([EqualTo(("id",), 1)])


@pytest.mark.slow
@pytest.mark.parametrize(("engine", "package"), [("dask", "distributed"), ("ray", "ray"), ("spark", "pyspark")])
def test_an_engine_reads_and_writes(tmp_path, engine, package):
    if not recipes.can_isolate():
        pytest.skip("the engines run in a network namespace, which requires user namespaces and iproute2")
    if importlib.util.find_spec(package) is None:
        pytest.skip(f"{package} isn't installed; `make test-all` installs it")
    recipes.run_isolated(sys.executable, "python_engines.py", engine, tmp_path, ROOT / "clients/python/src")
