"""Frames whose types were inferred chunk by chunk, or whose columns mix classes and missing values."""

import datetime
import io
import itertools
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import marbledb
import numpy as np
import pandas as pd
import polars
import pyarrow as pa
import pytest
from marbledb._parallel_write import ParallelWrite
from marbledb._settings import Settings
from rig.processes import wait_until

pytestmark = [pytest.mark.cluster(size=1), pytest.mark.filterwarnings("error::marbledb.Warning")]

DAY = datetime.date(2026, 1, 2)
NOON = datetime.datetime(2026, 1, 2, 12)
MISSING = [None, np.nan, pd.NA, pd.NaT, np.datetime64("NaT", "ns"), np.float32("nan"), Decimal("NaN")]
CSV = "id,note,flag,n\n0,,,1\n1,x,,\n2,,true,3\n3,,,\n4,y,false,5\n"
ROWS = {
    "id": [0, 1, 2, 3, 4],
    "note": [None, "x", None, None, "y"],
    "flag": [None, None, True, None, False],
    "n": [1, None, 3, None, 5],
}


@pytest.fixture
def db(cluster):
    with marbledb.connect(cluster.endpoints) as connection:
        yield connection


def chunks(size=1):
    return pd.read_csv(io.StringIO(CSV), chunksize=size)


def frames(*columns):
    return [pd.DataFrame({"v": each}) for each in columns]


def stored(db, table):
    return db.read(table).sort_by("id").to_pydict()


def values(db, table):
    return db.read(table)["v"].to_pylist()


@pytest.mark.quick_cases("1-*", "2-{}")
@pytest.mark.parametrize("options", [{}, {"primary_key": "id"}, {"partition_by": "*"}], ids=str)
@pytest.mark.parametrize("size", [1, 2])
def test_a_column_can_be_empty_in_any_chunk(db, table, size, options):
    assert db.write(table, chunks(size), **options).rows == 5
    assert stored(db, table) == ROWS
    assert db.read(table).to_pandas()["note"].count() == 2


@pytest.mark.parametrize("read", [pd.read_csv, polars.read_csv, lambda file: dict(pd.read_csv(file))])
def test_each_chunk_can_have_a_call_of_its_own(db, table, read):
    header, *lines = CSV.splitlines()
    for line in lines:
        db.write(table, read(io.StringIO(f"{header}\n{line}\n")))
    assert stored(db, table) == ROWS


def test_a_session_resumes_among_such_chunks(db, table):
    for count in range(1, 6):
        assert db.write(table, itertools.islice(chunks(), count), session=table).rows == 1
    assert stored(db, table) == ROWS


@pytest.mark.parametrize("task_count", [1, 5])
def test_parallel_tasks_agree_on_the_types(cluster, db, table, task_count):
    job, parts = ParallelWrite(Settings.of(cluster.endpoints), table), list(chunks())
    with ThreadPoolExecutor(task_count) as pool:
        list(pool.map(lambda task: job.write(task, parts[task::task_count]), range(task_count)))
    assert stored(db, table) == ROWS


@pytest.mark.parametrize("kind", ["varchar default 'x'", "date", "uuid", "decimal(9, 2)", "int[]", "enum('a')"])
def test_an_empty_column_fits_every_declared_type(db, table, kind):
    db.sql(f"create table {table} (v {kind})")
    (frame,) = frames([np.nan])
    db.write(table, [frame[:0], frame, *frames([pd.NaT])])
    db.write_tables({table: frame})
    db.transact(lambda transaction: transaction.executemany(f"insert into {table} values (?)", frame))
    assert values(db, table) == [None] * 4


def test_a_type_that_was_declared_or_has_values_stays(db, table):
    db.write(f"{table}_filled", frames([np.nan]))
    db.sql(f"update {table}_filled set v = 0.5")
    db.write(f"{table}_arrow", pa.table({"v": pa.nulls(1, pa.float64())}))
    db.sql(f"create table {table}_sql (v double)")
    for name in f"{table}_filled", f"{table}_arrow", f"{table}_sql":
        with pytest.raises(marbledb.SchemaMismatchError):
            db.write(name, frames([np.nan], ["x"]))
        assert db.schema(name).types == [pa.float64()]


@pytest.mark.parametrize(
    ("first", "later", "kind"),
    [
        ([1], [2, None], pa.int64()),
        ([1], [2.5, None], pa.float64()),
        ([Decimal("1.5")], [Decimal("123.45")], pa.decimal128(5, 2)),
        ([Decimal("1.5")], [2, None], pa.decimal128(2, 1)),
        ([NOON], [pd.Timestamp(NOON) + pd.Timedelta(1)], pa.timestamp("ns")),
        ([[]], [["a"]], pa.list_(pa.string())),
    ],
)
def test_a_new_table_gets_the_type_of_all_chunks(db, table, first, later, kind):
    db.write(table, frames(first, later, first))
    assert (values(db, table), db.schema(table).types) == (first + later + first, [kind])


@pytest.mark.parametrize(("first", "later"), [(["A7"], [7]), ([7], ["A7"]), ([2**53 + 1], [0.5])])
def test_chunks_without_a_lossless_type_are_refused_with_the_remedy(db, table, first, later):
    with pytest.raises(marbledb.DataError, match="dtype="):
        db.write(table, frames(first, later))
    assert values(db, table) == first


@pytest.mark.parametrize("options", [{}, {"partition_by": "*"}], ids=str)
def test_a_chunk_in_the_middle_of_a_long_stream_widens_the_table(db, table, options):
    numbers = [1, 2.0, 3.0, 3.5, *map(float, range(4, 30))]
    assert db.write(table, (pd.DataFrame({"v": np.full(10_000, each)}) for each in numbers), **options).rows == 300_000
    assert db.read(table).to_pandas()["v"].value_counts().to_dict() == dict.fromkeys(numbers, 10_000)


def test_a_truncation_during_a_write_with_an_empty_column_is_reported(db, table):
    def parts():
        yield frame
        wait_until(lambda: db.read(table).num_rows == 20_000, 60, "the first chunk")
        db.sql(f"truncate {table}")
        yield from [frame] * 100

    (frame,) = frames(np.full(10_000, np.nan))
    db.write(table, frame)
    with pytest.raises(marbledb.OperationalError) as raised:
        db.write(table, parts())
    assert raised.value.reason == "table_altered"


def test_an_existing_table_is_not_widened(db, table):
    db.write(table, frames([1]))
    with pytest.raises(marbledb.DataError, match="dtype="):
        db.write(table, frames([2.0], [2.5]))
    assert values(db, table) == [1, 2]


def test_integers_that_pandas_has_rounded_are_reported(db, table):
    with pytest.warns(marbledb.Warning, match="Int64"):
        db.write(table, frames([1], [2**53 + 1, None]))


@pytest.mark.parametrize("value", ["nan", 2**53 + 1, 1.5, True, Decimal("1.5"), DAY, NOON, b"x", [1], {"a": 1}], ids=repr)
def test_every_missing_value_is_null(db, table, value):
    column = [*MISSING, value, *MISSING]
    db.write(table, [{"v": column}, {"v": pd.Series(column, dtype=object)}, *frames(pd.Series(column, dtype=object))])
    assert values(db, table) == 3 * ([None] * 7 + [value] + [None] * 7)
    db.write(table, frames(*(pd.Series([value, each], dtype=object) for each in MISSING)))
    assert values(db, table)[45:] == [value, None] * 7


@pytest.mark.parametrize("dtype", [object, "category"])
@pytest.mark.parametrize("column", [["007", 7, 2.5], [True, "n/a"], [NOON, "soon", DAY], [Decimal("1.50"), "-"]])
def test_strings_among_other_scalars_make_a_column_of_strings(db, table, column, dtype):
    (frame,) = frames(pd.Series([*column, np.nan], dtype=dtype))
    with pytest.warns(marbledb.Warning, match="'v'.*as strings"):
        db.write(table, [frame, *frames(pd.Series([5], dtype=object))])
    assert values(db, table) == db.read(table).to_pandas()["v"].replace({np.nan: None}).tolist()
    assert values(db, table) == [*map(str, column), None, "5"]
    assert frame["v"].tolist()[:-1] == column


@pytest.mark.parametrize(
    "column", [[1, Decimal("2.25"), 0.5], [2**53 + 1, 0.5], [2**64 - 1, 1], [-1, 2**70], [np.int8(1), np.uint64(2), 0.5]]
)
def test_numbers_of_several_classes_keep_their_values(db, table, column):
    db.write(table, frames(pd.Series(column, dtype=object)))
    assert values(db, table) == column


@pytest.mark.parametrize("column", [["a", [1]], ["a", object()], [NOON, 5], [{"a": 1}, 5]])
def test_other_mixtures_are_refused_by_name(db, table, column):
    with pytest.raises(marbledb.DataError, match="'v'"):
        db.write(table, frames(pd.Series(column, dtype=object)))


def test_a_sparse_column_is_written(db, table):
    db.write(table, frames(pd.arrays.SparseArray([np.nan, 1.5])))
    assert values(db, table) == [None, 1.5]


@pytest.mark.slow
@pytest.mark.parametrize("attempt", range(10))
def test_tasks_that_each_fill_another_column_do_not_undo_each_other(cluster, db, table, attempt):
    job = ParallelWrite(Settings.of(cluster.endpoints), table)
    parts = [pd.DataFrame({name: ["x" if name == own else np.nan] for name in "abcd"}) for own in "abcdabcd"]
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(job.write, range(8), parts))
    assert db.read(table).to_pandas().count().tolist() == [2] * 4
