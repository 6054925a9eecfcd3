"""No value of a pandas frame is lost with its index, or changed by the metadata of the frame that created the table."""

import datetime
import json

import marbledb
import numpy as np
import pandas as pd
import pyarrow as pa
import pytest
from marbledb._parallel_write import ParallelWrite
from marbledb._settings import Settings
from pyarrow import flight

pytestmark = [pytest.mark.cluster(size=1), pytest.mark.filterwarnings("error::marbledb.Warning")]

DAYS = pd.date_range("2026-01-01", periods=2)
NOON = pd.Timestamp("2026-01-01 12:00:00")
LARGE = 2**53 + 1


@pytest.fixture
def db(cluster):
    with marbledb.connect(cluster.endpoints) as connection:
        yield connection


def indexed(index):
    return pd.DataFrame({"n": [1, 2]}, index=index)


@pytest.mark.parametrize(
    "index",
    [
        DAYS,
        DAYS.tz_localize("Asia/Tokyo"),
        DAYS.to_period("D"),
        DAYS - NOON,
        ["a", "b"],
        [0.5, 1.5],
        pd.CategoricalIndex([5, 6]),
        pd.interval_range(0, 2),
        pd.MultiIndex.from_arrays([["a", "b"], DAYS], names=["kind", None]),
        pd.MultiIndex.from_arrays([[2025, 2026], ["a", "b"]]),
    ],
)
def test_an_unnamed_index_with_data_is_stored(cluster, db, table, index):
    frame = indexed(index)
    db.write(table, frame)
    ParallelWrite(Settings.of(cluster.endpoints), table).write(0, frame)
    assert db.read(table).to_pandas().to_dict("records") == 2 * frame.reset_index().to_dict("records")


@pytest.mark.parametrize(
    ("frame", "others"),
    [
        (indexed([7, 3]), {}),
        (indexed([0, 0]), {}),
        (indexed(None).set_index("n", drop=False), {}),
        (indexed(["a", "b"]).assign(kind=["a", "b"]), {"kind": ["a", "b"]}),
        (indexed(pd.Index([5, 6], name="n")), {"index": [5, 6]}),
        (indexed(["a", "b"]).assign(index=0), {"level_0": ["a", "b"], "index": [0, 0]}),
        (indexed(["a", "b"]).assign(Index=0), {"level_0": ["a", "b"], "Index": [0, 0]}),
        ({"n": indexed(DAYS)["n"], "day": DAYS}, {"day": list(DAYS)}),
    ],
)
def test_only_row_numbers_and_copies_of_columns_are_left_out(db, table, frame, others):
    db.write(table, frame)
    assert db.read(table).to_pydict() == {"n": [1, 2], **others}


@pytest.mark.parametrize(
    "data",
    [
        indexed(DAYS),
        {"n": indexed(DAYS)["n"]},
        pd.Series([{"n": 1}, {"n": 2}], DAYS),
        indexed(pd.MultiIndex.from_arrays([[1, 2], [7, 3]], names=["n", None])),
    ],
)
def test_an_index_that_has_no_column_is_reported(db, table, data):
    db.write(table, {"n": [0]})
    with pytest.warns(marbledb.Warning, match="index"):
        db.write(table, data)
    assert db.read(table).to_pydict() == {"n": [0, 1, 2]}


def test_a_series_is_refused_with_the_remedy(db, table):
    with pytest.raises(marbledb.DataError, match="to_frame"):
        db.write(table, indexed(DAYS)["n"])


@pytest.mark.parametrize(
    ("dtype", "old", "alterations", "new"),
    [
        ("string", "3", ["alter v type bigint"], LARGE),
        ("str", "3", ["drop v", "add v date"], datetime.date(2026, 1, 2)),
        ("Int64", 1, ["alter v type double"], 1.5),
        ("Int8", 1, ["alter v type bigint"], LARGE),
        ("Float32", 1, ["alter v type double"], 0.1),
        ("boolean", True, ["rename v to w", "add v int"], 5),
        ("int64[pyarrow]", 1, ["alter v type varchar"], "007"),
        ("timestamp[s][pyarrow]", NOON, ["alter v type timestamp"], datetime.datetime(2026, 1, 1, microsecond=5)),
        ("datetime64[us, Asia/Tokyo]", NOON, ["drop v", "add v timestamp"], datetime.datetime(2026, 1, 1)),
        ("period[D]", "2026-01-01", ["drop v", "add v bigint"], 5),
    ],
)
def test_every_read_returns_the_values_of_an_altered_column(cluster, db, table, dtype, old, alterations, new):
    db.write(table, pd.DataFrame({"id": [1, 2], "v": pd.Series([old, None], dtype=dtype)}), primary_key="id")
    for each in alterations:
        db.sql(f"alter table {table} {each}")
    after = db.write(table, {"id": [2]}, operation="delete").index
    db.write(table, {"id": [1, 2], "v": [new, None]})
    with flight.connect(f"grpc://{cluster.endpoints}") as client:
        plain = client.do_get(flight.Ticket(json.dumps({"table": table}))).read_all()
    with db.subscribe(table, after=after) as changes:
        changed = next(changes).rows
    for rows in (
        plain,
        changed,
        db.read(table, columns=["v"]),
        db.scan(table).read_all(),
        db.sql(f"select * from {table} where id = 1"),
        pa.table(plain.columns, schema=db.schema(table)),
    ):
        assert rows.to_pandas()["v"].tolist()[0] == new


@pytest.mark.parametrize("dtype", ["Int64", "uint64[pyarrow]"])
def test_a_renamed_column_of_nullable_integers_is_not_rounded(db, table, dtype):
    db.write(table, pd.DataFrame({"v": pd.array([LARGE, None], dtype)}))
    db.sql(f"alter table {table} rename v to w")
    assert db.read(table).to_pandas()["w"].tolist()[0] == LARGE


@pytest.mark.parametrize("labels", [[5], pd.MultiIndex.from_tuples([("a", "b")])])
def test_a_column_is_added_to_a_frame_whose_labels_are_no_strings(db, table, labels):
    db.write(table, pa.table(pd.DataFrame([[1]], columns=labels)))
    assert list(db.read(table).to_pandas()) == list(labels)
    db.sql(f"alter table {table} add note int default 2")
    assert db.read(table).to_pandas()["note"].tolist() == [2]


def test_the_other_columns_keep_their_dtypes(db, table):
    dtypes = "Int8 UInt64 Float32 boolean string str double[pyarrow] duration[ms][pyarrow] timedelta64[s]".split()
    frame = pd.DataFrame({each: pd.Series([1, None], dtype=each) for each in dtypes})
    frame = frame.assign(zoned=DAYS.tz_localize("Asia/Tokyo"), period=DAYS.to_period("D"))
    db.write(table, frame.assign(v=pd.array([1, 2], "Int8")))
    db.sql(f"alter table {table} alter v type double")
    pd.testing.assert_frame_equal(db.read(table).to_pandas(), frame.assign(v=[1.0, 2.0]))


@pytest.mark.parametrize("labels", [[0, "Total"], ["Total", 0], [DAYS[0], "Total"], [DAYS[0], 1]])
def test_an_unnamed_index_of_mixed_types_is_stored_as_strings(db, table, labels):
    with pytest.warns(marbledb.Warning, match="as strings"):
        db.write(table, pd.DataFrame({"n": [1, 2, 3]}, [*labels, None]))
    assert db.read(table).to_pydict() == {"index": [*map(str, labels), None], "n": [1, 2, 3]}


@pytest.mark.parametrize("dtype", [None, "category", object])
def test_periods_are_refused_as_parameters(db, table, dtype):
    db.sql(f"create table {table} (p varchar)")
    frame = pd.DataFrame({"p": pd.Series([pd.Period("2026-01")], dtype=dtype)})
    with pytest.raises(marbledb.DataError, match="Period"):
        db.cursor().executemany(f"insert into {table} values (?)", frame)


def test_only_a_relative_date_offset_is_an_interval(db, table):
    query = "select (date '2026-03-15' + ?)::date::varchar as day"
    for offset in pd.DateOffset(day=1), 2 * pd.DateOffset(months=1), pd.DateOffset(days=1, normalize=True):
        with pytest.raises(marbledb.DataError, match="interval"):
            db.sql(query, [offset])
        with pytest.raises(marbledb.DataError, match="interval"):
            db.write(table, {"v": [offset]})
    assert db.sql(query, [pd.DateOffset(months=1, days=2)]).to_pydict() == {"day": ["2026-04-17"]}


@pytest.mark.parametrize("container", [dict, pd.DataFrame])
def test_numpy_s_nat_among_dates_is_null(db, table, container):
    day = DAYS[0].date()
    db.write(table, container({"v": pd.Series([day, np.datetime64("NaT", "ns")], dtype=object)}))
    assert db.read(table).to_pydict() == {"v": [day, None]}
