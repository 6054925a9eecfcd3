"""The same rows go into one table, whichever tool has them and whatever types it gives them."""

import datetime
import decimal
import itertools

import duckdb
import pandas
import polars
import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, connected, keyed, read, write

AT = datetime.datetime(2024, 2, 29, 12, 30, 15, 123456, tzinfo=datetime.UTC)
REFUSED = (flight.FlightError, pa.ArrowException, KeyError)
COLUMNS = {
    "id": ["a", "grüße"],
    "text": ["longer than twelve bytes", None],
    "binary": [b"\x00\xff", None],
    "at": [AT, None],
    "day": [datetime.date(2024, 2, 29), None],
    "count": [7, None],
    "price": [decimal.Decimal("12.50"), None],
    "tags": [["x", None], []],
    "numbers": [[1, 2], None],
    "place": [{"x": 1.5, "name": "here"}, None],
    "kind": ["red", None],
}


def from_pyarrow():
    table = pa.table(COLUMNS)
    kind = table["kind"].combine_chunks().dictionary_encode()
    return table.set_column(table.column_names.index("kind"), "kind", kind)


def from_pandas():
    frame = pandas.DataFrame(COLUMNS)
    frame["kind"] = frame["kind"].astype("category")
    return pa.Table.from_pandas(frame, preserve_index=False)


def polars_frame():
    return polars.DataFrame(COLUMNS).with_columns(polars.col("kind").cast(polars.Categorical))


def from_polars_views():
    return pa.table(polars_frame())


def from_polars():
    return polars_frame().to_arrow()


def from_duckdb():
    connection = duckdb.connect()
    connection.register("rows", pa.table(COLUMNS))
    connection.execute("CREATE TYPE kind AS ENUM ('blue', 'red')")
    return connection.sql("SELECT * REPLACE (kind::kind AS kind) FROM rows").to_arrow_table()


TOOLS = {
    "pyarrow": from_pyarrow,
    "pandas": from_pandas,
    "polars": from_polars,
    "polars views": from_polars_views,
    "duckdb": from_duckdb,
}


def with_key(table):
    return table.replace_schema_metadata(keyed(table.schema, "id").metadata)


def rows(node, table):
    return read(node, table, order="key").to_pylist()


def expected():
    return [
        dict(zip(COLUMNS, values, strict=True)) for values in zip(*COLUMNS.values(), strict=True)
    ]


# Each tool creates one table, and writes into that of another.
NEIGHBORS = list(itertools.pairwise([*TOOLS, "pyarrow"]))
PAIRS = [pytest.param(*pair, marks=() if pair in NEIGHBORS else pytest.mark.slow) for pair in itertools.permutations(TOOLS, 2)]


@pytest.mark.parametrize(("first", "second"), PAIRS)
def test_rows_of_one_tool_go_into_the_table_of_another(cluster, table, first, second):
    write(cluster.nodes[0], table, with_key(TOOLS[first]()).to_batches())
    assert rows(cluster.nodes[1], table) == expected()
    schema = read(cluster.nodes[1], table).schema
    again = TOOLS[second]()
    write(
        cluster.nodes[0], table, again.slice(0, 1).select(["id"]).to_batches(), operation="delete"
    )
    assert rows(cluster.nodes[1], table) == expected()[1:]
    write(cluster.nodes[0], table, again.to_batches())
    for node in cluster.nodes:
        assert rows(node, table) == expected()
    assert read(cluster.nodes[0], table).schema == schema


def test_columns_may_come_in_any_order_and_be_missing(cluster, table):
    write(cluster.nodes[0], table, pa.record_batch({"id": [1], "a": ["x"], "b": [0.5]}))
    write(cluster.nodes[0], table, pa.record_batch({"b": [1], "id": [2]}))
    assert read(cluster.nodes[1], table).to_pylist() == [
        {"id": 1, "a": "x", "b": 0.5},
        {"id": 2, "a": None, "b": 1.0},
    ]


def test_a_column_that_the_table_does_not_have_is_named(cluster, table):
    write(cluster.nodes[0], table, pa.record_batch({"id": [1]}))
    with pytest.raises(pa.ArrowInvalid, match='no column "more"'):
        write(cluster.nodes[0], table, pa.record_batch({"id": [1], "more": [1]}))


def test_the_first_value_that_does_not_fit_is_named(cluster, table):
    write(cluster.nodes[0], table, pa.record_batch({"id": pa.array([1], pa.int32())}))
    with pytest.raises(pa.ArrowInvalid, match='"id" is int32: row 1 .* has 3000000000'):
        write(cluster.nodes[0], table, pa.record_batch({"id": [1, 3_000_000_000, 4_000_000_000]}))
    assert read(cluster.nodes[1], table).num_rows == 1


def test_numbers_of_duckdb_go_into_columns_of_floats(cluster, table):
    write(cluster.nodes[0], table, pa.record_batch({"id": [1], "v": [0.25]}))
    with duckdb.connect() as connection:
        numbers = connection.sql("SELECT 2 AS id, 1.1 AS v").to_arrow_table()
        sums = connection.sql("SELECT 3 AS id, sum(n) AS v FROM range(10) r(n)").to_arrow_table()
        long = connection.sql("SELECT 4 AS id, 0.12345678901234567891 AS v").to_arrow_table()
    assert pa.types.is_decimal(numbers["v"].type)
    assert pa.types.is_decimal(sums["v"].type)
    write(cluster.nodes[0], table, numbers.to_batches())
    write(cluster.nodes[0], table, sums.to_batches())
    with pytest.raises(pa.ArrowInvalid, match='"v" is double: row 0 .* 0.12345678901234567891'):
        write(cluster.nodes[0], table, long.to_batches())
    assert read(cluster.nodes[1], table)["v"].to_pylist() == [0.25, 1.1, 45.0]


def test_periods_of_another_length_are_refused(cluster, table):
    def periods(frequency):
        column = pandas.period_range("2024-01", periods=2, freq=frequency)
        return pa.Table.from_pandas(pandas.DataFrame({"v": column}), preserve_index=False)

    write(cluster.nodes[0], table, periods("D").to_batches())
    with pytest.raises(REFUSED, match='pandas.period .*"M".* in the table it is .*"D"'):
        write(cluster.nodes[0], table, periods("M").to_batches())
    write(cluster.nodes[0], table, periods("D").to_batches())
    assert read(cluster.nodes[1], table).num_rows == 4


def test_refusals_of_rows_name_the_row(cluster, table):
    schema = keyed(
        pa.schema([("id", pa.int64()), pa.field("name", pa.utf8(), nullable=False)]), "id"
    )

    def rows(ids, names):
        return pa.record_batch([ids, names], schema=schema)

    write(cluster.nodes[0], table, rows([7], ["a"]))
    for batch, message in [
        (rows([1, 2, 1], ["a", "b", "c"]), r"row 2 of the batch has the key \(1\) of row 0"),
        (rows([1, 7], ["a", "b"]), r"the key \(7\) of the batch's row 1 exists already"),
        (rows([1, None], ["a", "b"]), '"id" holds nulls, the first in row 1'),
        (rows([1, 2], ["a", None]), '"name" may not hold nulls, but has 1, the first in row 1'),
    ]:
        with pytest.raises(REFUSED, match=message):
            write(cluster.nodes[0], table, batch, operation="insert")
    assert read(cluster.nodes[1], table).num_rows == 1


def test_a_refused_first_write_leaves_no_table(cluster, table):
    schema = keyed(pa.schema([("id", pa.int64()), ("name", pa.utf8())]), "id")
    nulls = pa.record_batch([[1, None], ["a", "b"]], schema=schema)
    with pytest.raises(REFUSED, match="holds nulls"):
        write(cluster.nodes[0], table, nulls)
    keys = pa.record_batch({"id": [7]})
    with pytest.raises(REFUSED, match="there is no table"):
        write(cluster.nodes[1], table, keys, operation="delete")
    with pytest.raises(KeyError, match=table):
        read(cluster.nodes[0], table)
    write(cluster.nodes[1], table, pa.record_batch([[1], ["a"]], schema=schema))
    assert rows(cluster.nodes[2], table) == [{"id": 1, "name": "a"}]


def test_an_empty_table_is_created_by_its_schema(cluster, table):
    schema = pa.schema([("id", pa.int64())])
    with connected(cluster.nodes[1]) as client:
        writer, _ = client.do_put(flight.FlightDescriptor.for_path(table), schema, TIMEOUT)
        writer.write_table(schema.empty_table())
        writer.close()
    assert read(cluster.nodes[0], table).schema == schema


def test_a_column_without_values_takes_its_type_from_the_first_stream_that_has_one(cluster, table):
    for number, note, tags in [(1, None, []), (2, "late", ["x"]), (3, None, None)]:
        batch = pa.record_batch({"id": [number], "note": [note], "tags": [tags]})
        write(cluster.nodes[number - 1], table, batch)
    for node in cluster.nodes:
        result = read(node, table)
        assert result.schema.field("note").type == pa.utf8()
        assert result.schema.field("tags").type == pa.list_(pa.utf8())
        assert result.to_pydict() == {
            "id": [1, 2, 3],
            "note": [None, "late", None],
            "tags": [[], ["x"], None],
        }
