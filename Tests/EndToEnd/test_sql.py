"""SQL queries with do_get: what they answer, and what they are refused."""

import datetime
import json
import re
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import pyarrow as pa
import pytest
from data import EVENTS, KEYLESS, TYPES, column_with_nulls, events, keyless_column
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, create_table, drop_table, keyed, write

pytestmark = pytest.mark.cluster(size=1)

REFUSED = (pa.ArrowException, flight.FlightError)


def ticket(statement, **others):
    return flight.Ticket(json.dumps({"sql": statement, **others}).encode())


def query(node, statement, params=None):
    others = {} if params is None else {"params": params}
    with connected(node) as client:
        return client.do_get(ticket(statement, **others), TIMEOUT).read_all()


def rows(node, statement, params=None):
    """The result's rows as tuples, also where columns have the same name."""
    columns = query(node, statement, params).columns
    return list(zip(*[column.to_pylist() for column in columns], strict=True))


def quoted(name):
    return '"' + name.replace('"', '""') + '"'


def day(number):
    return datetime.datetime(2024, 5, number, 12, tzinfo=datetime.UTC)


@pytest.fixture(scope="module")
def shop(cluster):
    """Customers, and orders: some customers have none, and the last order is nobody's."""
    customers = pa.table(
        {
            "id": [1, 2, 3, 4],
            "name": ["Ada", "Bo", "Cy", "Dee"],
            "city": ["Oslo", "Rome", "Oslo", None],
        }
    )
    orders = pa.table(
        {
            "id": [10, 11, 12, 13],
            "customer": [1, 1, 2, None],
            "amount": pa.array(
                [Decimal("12.50"), Decimal("7.25"), Decimal("99.99"), Decimal("1.00")]
            ),
            "placed": pa.array([day(1), day(2), day(2), day(3)], pa.timestamp("us", tz="UTC")),
            "items": [["nut", "bolt"], [], ["saw"], None],
        }
    )
    for name, content in (("customers", customers), ("orders", orders)):
        write(cluster.nodes[0], name, content.cast(keyed(content.schema, "id")))


# Python's times have no nanoseconds, and DuckDB has no decimals of more than 38 digits.
COMPARED = [
    name for name in TYPES if name not in ("time64_ns", "timestamp_ns", "decimal256", "duration")
]
NESTED = [name for name in KEYLESS if name != "interval"]


def test_values_of_all_types_come_through_a_query(cluster, table):
    columns = {name: column_with_nulls(name) for name in COMPARED}
    names = ["id", *columns]
    batch = pa.record_batch([pa.array(range(7)), *columns.values()], names=names)
    write(cluster.nodes[0], table, batch)
    result = query(cluster.nodes[0], f"select * from {table} order by id")
    assert result.column_names == names
    for name, column in columns.items():
        assert result[name].to_pylist() == column.to_pylist(), name


def test_nested_and_other_values_come_through_a_query(cluster, table):
    columns = {name: keyless_column(name) for name in NESTED}
    found = {}
    for name, column in columns.items():
        ids = pa.array(range(len(column)))
        batch = pa.record_batch([ids, column], names=["id", "value"])
        write(cluster.nodes[0], f"{table}_{name}", batch)
        result = query(cluster.nodes[0], f"select value, id from {table}_{name} order by id")
        found[name] = result["value"].to_pylist()
    assert found == {name: column.to_pylist() for name, column in columns.items()}


def test_a_column_of_a_type_that_sql_lacks_hinders_no_query_of_the_others(cluster, table):
    column = column_with_nulls("decimal256")
    batch = pa.record_batch([pa.array(range(7)), column], names=["id", "wide"])
    write(cluster.nodes[0], table, batch)
    assert rows(cluster.nodes[0], f"select count(*), max(id) from {table}") == [(7, 6)]


def test_nanoseconds_are_kept(cluster, table):
    values = [1, 1_700_000_000_123_456_789, None]
    moments = pa.array(values, pa.timestamp("ns"))
    write(cluster.nodes[0], table, pa.record_batch([moments], names=["moment"]))
    result = query(cluster.nodes[0], f"select moment from {table} order by moment")["moment"]
    assert result.cast(pa.timestamp("ns")).cast(pa.int64()).to_pylist() == values


def test_a_change_leaves_what_it_does_not_name(cluster, table):
    columns = {
        "took": pa.array([1_234, -5], pa.duration("ns")),
        "every": pa.array([(1, 2, 3), (0, 0, 1_500)], pa.month_day_nano_interval()),
        "at": pa.array([1_001, -1_001], pa.timestamp("ns", "UTC")),
        "half": pa.array([9.0, 10.0], pa.float16()),
        "wide": pa.array([Decimal("9.5"), Decimal("10.1")], pa.decimal256(20, 1)),
    }
    batch = pa.record_batch([pa.array([1, 2]), pa.array(["a", "b"]), *columns.values()],
                            names=["id", "word", *columns])  # fmt: skip
    write(cluster.nodes[0], table, batch.cast(keyed(batch.schema, "id")))
    for statement in (
        f"update {table} set word = 'c'",
        f"update {table} set word = 'd' where id in (1, 2)",
        f"insert or replace into {table} (id, word) select id, 'e' from {table}",
        f"insert into {table} (id, word) values (1, 'f') on conflict (id) do update set word = 'f'",
    ):
        assert rows(cluster.nodes[0], statement)[0][0] > 0
    with connected(cluster.nodes[0]) as client:
        kept = client.do_get(flight.Ticket(json.dumps({"table": table})), TIMEOUT).read_all()
    assert kept["word"].to_pylist() == ["f", "e"]
    for name, column in columns.items():
        assert kept[name].combine_chunks().equals(column), name
    assert rows(cluster.nodes[0], f"select max(half), max(wide) from {table}") == [
        (10.0, Decimal("10.1"))
    ]
    rows(cluster.nodes[0], f"update {table} set took = interval 2 day where id = 1")
    took = f"select epoch(took) from {table} where id = 1"
    assert rows(cluster.nodes[0], took) == [(2 * 86_400.0,)]


CONDITIONS = {
    "x <= 'nan'::double": [1, 2, 4],
    "x = 'nan'::double": [2],
    "x = 0": [4],
    "not (x > 0)": [4],
    "big > 9223372036854775807": [2],
    "big = 18446744073709551615": [2],
    "bytes = '\\x00\\xFF'::blob": [1],
    "word = 'a'": [1, 4],
    "word <> 'a'": [3],
    "word is null": [2],
    "word in ('a', null)": [1, 4],
    "word like '_'": [1, 3, 4],
    "price = 1.5": [1],
    "price > 1.49 and price < 2": [1],
    "day = '2024-02-29'": [1],
    "day < timestamp '2024-02-29 00:00:01'": [1, 4],
    "id not in (select id from {table} where x is null)": [1, 2, 4],
    "false": [],
}


def test_conditions_select_the_right_rows_among_nulls_and_extremes(cluster, table):
    content = pa.table(
        {
            "id": [1, 2, 3, 4],
            "x": [1.0, float("nan"), None, -0.0],
            "big": pa.array([1, 2**64 - 1, None, 5], pa.uint64()),
            "bytes": [b"\x00\xff", b"", None, b"a"],
            "word": pa.array(["a", None, "é", "a"]).dictionary_encode(),
            "price": pa.array([Decimal("1.50"), None, Decimal("-1.50"), Decimal("150.00")]),
            "day": [
                datetime.date(2024, 2, 29),
                None,
                datetime.date(2024, 3, 1),
                datetime.date(1969, 1, 1),
            ],
        }
    )
    write(cluster.nodes[0], table, content.cast(keyed(content.schema, "id")))
    found = {}
    for condition in CONDITIONS:
        statement = f"select id from {table} where {condition} order by id".replace(
            "{table}", table
        )
        found[condition] = query(cluster.nodes[0], statement)["id"].to_pylist()
    assert found == CONDITIONS


def test_names_with_quotes_spaces_and_signs_are_found_when_quoted(cluster, table):
    name = f'{table}: "Größe", 100% of x.y; 🙂'
    columns = ["id", "two words", 'a "b"', "select", "x.y", "Ünï", "🙂", "it's"]
    write(cluster.nodes[0], name, pa.record_batch([[each] for each in range(8)], names=columns))
    for node in cluster.nodes:
        assert query(node, f"select * from {quoted(name)}").column_names == columns
    chosen = ", ".join(f"t.{quoted(column)}" for column in reversed(columns))
    result = query(
        cluster.nodes[0],
        f"select {chosen} from {quoted(name)} t where {quoted(columns[-1])} = 7",
    )
    assert result.to_pylist() == [{column: i for i, column in enumerate(columns)}]


def test_tables_are_found_in_any_case_unless_two_differ_by_it(cluster, table):
    upper, lower = f"Words_{table}", f"words_{table}"
    write(cluster.nodes[0], upper, pa.record_batch([["upper"]], names=["Word"]))
    assert rows(cluster.nodes[0], f"select WORD from {upper.upper()}") == [("upper",)]
    write(cluster.nodes[0], lower, pa.record_batch([["lower"]], names=["Word"]))
    for node in cluster.nodes:
        assert rows(node, f'select word from "{upper}"') == [("upper",)]
        assert rows(node, f'select word from "{lower}"') == [("lower",)]
        with pytest.raises(REFUSED, match="differ only in case"):
            query(node, f'select a.word, b.word from "{upper}" a, "{lower}" b')
        with pytest.raises(REFUSED, match=upper.upper()):
            query(node, f"select word from {upper.upper()}")
    drop_table(cluster.nodes[0], lower)


def test_columns_that_differ_by_case_or_not_at_all_keep_their_values(cluster, table):
    write(cluster.nodes[0], table, pa.record_batch([[1], [2], [3]], names=["a", "A", "b"]))
    assert rows(cluster.nodes[0], f"select * from {table}") == [(1, 2, 3)]
    result = query(cluster.nodes[0], f"select x.b, y.b, x.b + 1 as b from {table} x, {table} y")
    assert result.column_names == ["b", "b", "b"]
    assert [column.to_pylist() for column in result.columns] == [[3], [3], [4]]


def test_a_result_without_rows_has_its_columns(cluster, table):
    create_table(cluster.nodes[0], table, EVENTS, ["id"])
    for statement in (f"select * from {table}", f"select * from {table} where id < 0 limit 0"):
        result = query(cluster.nodes[0], statement)
        assert result.num_rows == 0
        assert result.column_names == EVENTS.names
        assert result.schema.types == EVENTS.types
    assert rows(cluster.nodes[0], f"select count(*), max(id), sum(value) from {table}") == [
        (0, None, None)
    ]


PARAMETERS = [
    ("select id from orders where customer = ? and amount > ?", [1, 10], [(10,)]),
    ("select $2 || $1 || $2", ["it's", '"?"'], [('"?"it\'s"?"',)]),
    ("select name from customers where name = ?", ["' or true --"], []),
    (
        "select ? + 0, ?::double, ?, ? is null",
        [2**53 + 1, 0.1, True, None],
        [(2**53 + 1, 0.1, True, True)],
    ),
    ("select min(id) from orders where placed >= ?", ["2024-05-02T12:00:00Z"], [(11,)]),
    ('select \'?\', "$1" from (select 1 as "$1") -- ?', [], [("?", 1)]),
]


def test_parameters_are_values(cluster, shop):
    for statement, params, expected in PARAMETERS:
        assert rows(cluster.nodes[0], statement, params) == expected


def test_many_batches_arrive_whole_and_in_order(cluster, table):
    create_table(cluster.nodes[0], table, EVENTS, ["id"])
    write(cluster.nodes[0], table, [events(first, 10_000) for first in range(0, 70_000, 10_000)])
    result = query(cluster.nodes[0], f"select id, name from {table} order by id desc")
    assert result["id"].to_pylist() == list(range(69_999, -1, -1))
    assert result["name"].to_pylist()[:2] == ["name 69999", "name 69998"]
    # Whole batches have no row that matches.
    few = f"select id from {table} where id % 70000 = 69999 order by id"
    assert rows(cluster.nodes[0], few) == [(69_999,)]
    # Nor has this one any column to read.
    assert rows(cluster.nodes[0], f"select count(*) from (select 1 from {table})") == [(70_000,)]


def test_rows_of_table_files_are_selected_as_those_in_memory(cluster, table):
    node = cluster.leader()
    create_table(node, table, EVENTS, ["id"])
    write(node, table, [events(first, 10_000) for first in range(0, 70_000, 10_000)])
    act(node, "compact", {"table": table})
    write(node, table, events(70_000, 10))
    query(node, f"delete from {table} where id % 10 = 3")
    kept = [number for number in range(70_010) if number % 10 != 3]
    # Of a file's rows, most, some or few match.
    for most in (70_005, 35_000, 20, -1):
        small = [number for number in kept if number <= most]
        condition = f"where value <= {most / 4}"
        expected = [number for number in small if number % 11 != 0]
        found = rows(node, f"select count(*), sum(id) from {table} {condition}")
        assert found == [(len(expected), sum(expected) if expected else None)]


TEXT_TYPES = [pa.string(), pa.large_string(), pa.string_view(), pa.binary(), pa.dictionary(pa.int32(), pa.string())]


@pytest.mark.parametrize(
    ("text_type", "count"),
    [(each, 12_000) for each in TEXT_TYPES[::2]]
    + [pytest.param(each, 80_000, marks=pytest.mark.slow) for each in TEXT_TYPES],
    ids=str,
)
def test_texts_that_repeat_in_table_files_are_grouped_joined_and_read(cluster, table, text_type, count):
    names = [None, "", "a", "a text of more than 16 bytes", "a text of wore than 16 bytes"]
    texts = pa.array([names[number % 7 % 5] for number in range(count)]).cast(text_type)
    written = pa.table({"id": range(count), "text": texts, "other": pa.array(map(str, range(count)))})
    node = cluster.leader()
    create_table(node, table, written.schema, ["id"])
    write(node, table, written.to_batches())
    act(node, "compact", {"table": table})
    for deleted in ("id < 0", "id < 2000", "id % 9 = 4"):
        query(node, f"delete from {table} where {deleted}")
        whole = query(node, f"select id, text, other from {table} order by id")
        kept = whole["id"].to_pylist()
        expected = [names[number % 7 % 5] for number in kept]
        assert whole["text"].cast(pa.string()).to_pylist() == expected
        assert whole["other"].to_pylist() == list(map(str, kept))
        grouped = query(node, f"select text, count(*) n from {table} group by text").to_pydict()
        found = [text.decode() if isinstance(text, bytes) else text for text in grouped["text"]]
        assert dict(zip(found, grouped["n"], strict=True)) == Counter(expected)
        joined = f"select count(*) from {table} a join {table} b using (text) where b.id = 10004"
        assert rows(node, joined) == [(expected.count(names[10_004 % 7 % 5]),)]
    assert len(kept) == len([number for number in range(2000, count) if number % 9 != 4])


def test_a_column_is_never_taken_for_another_that_differs_in_case(cluster, table):
    node = cluster.leader()
    written = pa.table({"id": [1, 2], "Id": [2, 1]})
    create_table(node, table, written.schema, ["id"])
    write(node, table, written.to_batches())
    assert rows(node, f"select id from {table} where id = 2") == [(2,)]
    for statement in ("select * from {} where \"Id\" = 2", "delete from {} where Id = 2"):
        with pytest.raises(REFUSED, match="can't distinguish"):
            query(node, statement.format(table))
    assert rows(node, f"select count(*) from {table}") == [(2,)]


def test_an_update_is_run_again_when_a_column_goes_that_it_does_not_name(cluster, table):
    node = cluster.leader()
    query(node, f"create table {table} (id int primary key, n int)")
    query(node, f"insert into {table} values (1, 0)")
    done = threading.Event()

    def alter():
        while not done.is_set():
            query(node, f"alter table {table} add column extra varchar")
            query(node, f"alter table {table} drop column extra")

    with ThreadPoolExecutor(1) as pool:
        altering = pool.submit(alter)
        try:
            for _ in range(10):
                query(node, f"update {table} set n = n + 1 where id = 1")
        finally:
            done.set()
        altering.result()
    assert rows(node, f"select n from {table}") == [(10,)]


def test_long_texts_arrive_in_messages_that_clients_take(cluster):
    with connected(cluster.nodes[0]) as client:
        reader = client.do_get(ticket("select repeat('é', 500) as text from range(6000)"), TIMEOUT)
        chunks = [chunk.data for chunk in reader if chunk.data is not None]
    assert sum(chunk.num_rows for chunk in chunks) == 6_000
    assert max(chunk.get_total_buffer_size() for chunk in chunks) < 4 << 20
    [(text,)] = rows(cluster.nodes[0], "select repeat('é', 3000000)")
    assert text == "é" * 3_000_000


def test_describe_and_explain_answer_with_rows(cluster, shop):
    described = query(cluster.nodes[0], "describe orders").to_pylist()
    assert [(row["column_name"], row["column_type"]) for row in described] == [
        ("id", "BIGINT"),
        ("customer", "BIGINT"),
        ("amount", "DECIMAL(4,2)"),
        ("placed", "TIMESTAMP WITH TIME ZONE"),
        ("items", "VARCHAR[]"),
    ]
    assert query(cluster.nodes[0], "explain select * from orders where id = 10").num_rows > 0


@pytest.mark.parametrize(
    ("statement", "params", "named"),
    [
        ("", None, "sql|statement"),
        ("select id from customers where id = ?", [], "param"),
        ("select id from customers where id = ?", [1, 2], "param"),
        ("select id from customers where id = ?", "1", "params"),
    ],
)
def test_a_query_that_makes_no_sense_is_refused_with_the_reason(
    cluster, shop, statement, params, named
):
    with pytest.raises(REFUSED, match=re.compile(named, re.IGNORECASE)):
        query(cluster.nodes[0], statement, params)
    assert rows(cluster.nodes[0], "select count(*) from customers") == [(4,)]


OUT_OF_REACH = [
    "select * from read_csv('{file}')",
    "select * from '{file}'",
    "select content from read_text('{file}')",
    "select * from glob('{folder}/*')",
    "copy (select 1) to '{folder}/new.csv'",
    "export database '{folder}/new'",
    "attach '{folder}/new.db' as other",
    "install '{file}'",
    "load '{file}'",
    "set threads = 1",
    "pragma enable_profiling",
]


def test_files_extensions_and_settings_are_out_of_reach(cluster, shop, tmp_path):
    file = tmp_path / "secret.csv"
    file.write_text("word\nhidden\n")
    reached = []
    for statement in OUT_OF_REACH:
        try:
            query(cluster.nodes[0], statement.format(file=file, folder=tmp_path))
            reached.append(statement)
        except REFUSED as error:
            assert "hidden" not in str(error)
    assert reached == []
    assert list(tmp_path.iterdir()) == [file]
    assert rows(cluster.nodes[0], "select count(*) from customers") == [(4,)]


def test_a_reader_that_leaves_early_harms_nobody(cluster, shop):
    with connected(cluster.nodes[0]) as client:
        for _ in range(3):
            reader = client.do_get(ticket("select i from range(5000000) t(i)"), TIMEOUT)
            assert reader.read_chunk().data.num_rows > 0
            reader.cancel()
        assert client.do_get(ticket("select * from customers"), TIMEOUT).read_all().num_rows == 4
