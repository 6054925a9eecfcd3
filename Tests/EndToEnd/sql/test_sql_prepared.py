"""What a prepared statement announces, and what becomes of values that a driver converts to the announced types.

`converted` models the parameter converters of Arrow's JDBC driver 19.0.0. The driver itself doesn't run here.
"""

import json
from datetime import date, datetime, time, timedelta
from decimal import Decimal

import duckdb
import pyarrow as pa
import pytest
from duckdb_version import IS_DUCKDB_1
from marbledb._flight_sql import _fields, _message
from pyarrow import flight
from rig.client import TIMEOUT
from rig.cluster import Cluster

BIG = 2**53 + 1
COLUMNS = """qty int, small tinyint, big bigint, price decimal(10, 2), total decimal(20, 2), fine decimal(38, 18),
    ratio float, rate double, name varchar, sold date, seen timestamp, coarse timestamp_s, opens time"""
ROWS = f"""(1, 1, 1, {BIG}, 0.10, 123456789012345678.91, 1, 0.1, 0.1, 'ab', '2026-01-01', '2026-01-01 12:00', '2026-01-01', '08:00'),
    ({BIG}, 2, 44, 5, 19.99, 2, 2, 2.5, 2.5, 'cd', '2026-02-01', '2026-02-01 12:00', '2026-02-01', '09:00')"""


def converted(value, kind):
    """Like the driver, it narrows numbers silently, ignores time units, and refuses a value of another class."""
    if value is None:
        return None
    if pa.types.is_list(kind):
        return [converted(each, kind.value_type) for each in value]
    if pa.types.is_integer(kind) or pa.types.is_floating(kind):
        assert isinstance(value, int | float | Decimal), kind
        half = 2 ** (kind.bit_width - 1)
        return float(value) if pa.types.is_floating(kind) else (int(value) + half) % (2 * half) - half
    if pa.types.is_decimal(kind):
        assert isinstance(value, Decimal) and -value.as_tuple().exponent == kind.scale, kind
    elif pa.types.is_timestamp(kind) or pa.types.is_time(kind):
        epoch = datetime(1970, 1, 1)
        return ((datetime.combine(epoch, value) if pa.types.is_time(kind) else value) - epoch) // timedelta(milliseconds=1)
    else:
        assert pa.scalar(value).type == kind
    return value


class Prepared:
    def __init__(self, client, text):
        request = _message("ActionCreatePreparedStatementRequest", text.encode())
        [result] = client.do_action(("CreatePreparedStatement", request), TIMEOUT)
        fields = _fields(_fields(result.body.to_pybytes())[2])
        self.client, self.handle = client, fields[1]
        self.columns, self.parameters = (pa.ipc.read_schema(pa.py_buffer(fields[each])) for each in (2, 3))

    def execute(self, *runs):
        """Returns the rows of a statement that has announced columns. Any other is sent as an update."""
        command = "CommandPreparedStatementQuery" if self.columns else "CommandPreparedStatementUpdate"
        descriptor = flight.FlightDescriptor.for_command(_message(command, self.handle))
        columns = zip(self.parameters.types, *runs, strict=True)
        arrays = [pa.array([converted(each, kind) for each in values], kind) for kind, *values in columns]
        writer, results = self.client.do_put(descriptor, self.parameters, TIMEOUT)
        with writer:
            writer.write_batch(pa.record_batch(arrays, schema=self.parameters))
            writer.done_writing()
            results.read()
        if not self.columns:
            return None
        info = self.client.get_flight_info(descriptor, TIMEOUT)
        result = self.client.do_get(info.endpoints[0].ticket, TIMEOUT).read_all()
        assert info.schema.types == result.schema.types
        assert self.columns.names == result.schema.names
        return tuples(result)


def tuples(result):
    return list(zip(*(each.to_pylist() for each in result.columns), strict=True))


def sql(client, text):
    return tuples(client.do_get(flight.Ticket(json.dumps({"sql": text})), TIMEOUT).read_all())


def with_literals(text, values):
    kinds = {str: "", date: "date", datetime: "timestamp", time: "time"}
    for number, value in enumerate(values, 1):
        literal = "null" if value is None else f"{kinds[type(value)]} '{value}'" if type(value) in kinds else str(value)
        text = text.replace("?", literal, 1).replace(f"${number}", literal)
    return text


def connect(node, agent):
    return flight.connect(node.location, generic_options=[("grpc.secondary_user_agent", agent)])


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("prepared"), size=1) as running:
        yield running.nodes[0]


@pytest.fixture(scope="module")
def client(node):
    with connect(node, "JDBC Flight SQL Driver 19.0.0") as opened:
        yield opened


@pytest.fixture(scope="module")
def reference(client):
    """DuckDB, with the same table `items` as the node."""
    with duckdb.connect() as connection:
        fill(client, connection, "items")
        yield connection


def fill(client, reference, table, key="primary key"):
    for text in f"create table {table} (id bigint {key}, {COLUMNS})", f"insert into {table} values {ROWS}":
        sql(client, text)
        reference.execute(text)


CONDITIONS = [
    ("id = ?", BIG), ("id >= ?", BIG), ("id in (?, ?)", BIG, None), ("qty >= ?", 1.5), ("? > qty", 1.5), ("qty = ?", 1.5),
    ("qty = ?", 2), ("qty < ?", 2**63 - 1), ("small = ?", 300), ("qty in (?, ?)", 1.5, 2), ("qty between ? and ?", 1.5, 2),
    ("price < ?", Decimal("19.994")), ("price = ?", Decimal("19.99")), ("price > ?", 1), ("price + ? = 0.3", 0.2),
    ("total = ?", Decimal("123456789012345678.91")), ("ratio = ?", 0.1), ("rate * ? > 1", 0.5), ("rate * ? > 1", 1e20),
    ("big * ? < ?", 0.5, 2.75), ("qty > -?", 0.5), ("(qty, price) > (?, ?)", 1, 0.15), ("qty & ? = 2", 2),
    ("name like '%' || ? || '%'", "b"), ("(? is null or name = ?)", None, None),
    ("(? is null or name = ?) and (? is null or id = ?)", "cd", "cd", BIG, BIG),
    ("(id = ? or ? is null) and (name = ? or ? is null)", 1, 1, "ab", "ab"),
    ("$1 is null or qty >= $1", 1.5), ("qty = $1 or price = $1", 19.99),
    ("id = any(?)", [BIG, 5]), ("qty = any(?)", [1.5, 2]), ("name <> all(?) and id > ?", ["ab"], 0), ("price = any(?)", [19.99]),
    ("sold < ?", date(2026, 1, 2)), ("sold - ? < ?", 7, date(2026, 1, 1)), ("sold >= ? - 7", date(2026, 2, 2)),
    ("seen < ?", datetime(2026, 1, 2)), ("seen < ? - interval 1 day", datetime(2026, 1, 3)),
    ("coarse < ?", datetime(2026, 1, 1, 0, 0, 0, 500_000)), ("opens < ?", time(8, 30)),
]  # fmt: skip
EXPRESSIONS = [
    ("?", "a"), ("qty * ?", 1.5), ("big + ?", 2), ("big * ?", 1), ("qty // ?", 2), ("? + ?", 0.1, 0.2), ("abs(?)", -1.5),
    ("coalesce(?, qty)", 1.5), ("coalesce(?, big)", BIG), ("case when qty = ? then ? else 0 end", 1, 0.25),
    ("greatest(price, ?)", 0.125), ("round(price, ?) as rounded", 1), ("substr(name, ? + 1)", 1), ("name || ?", "!"),
    ("strftime(seen, ?) as formatted", "%Y"), ("date_trunc(?, seen) as truncated", "month"), ("big - cast(? as bigint)", BIG),
]  # fmt: skip
QUERIES = [
    *((f"select id from items where {text} order by id", *values) for text, *values in CONDITIONS),
    *((f"select {text} from items order by id", *values) for text, *values in EXPRESSIONS),
    ("select name from items group by name having sum(qty) >= ?", 1.5),
    ("select name from items group by name having count(*) >= ?", 1.5),
    ("select id from items where length(name) >= ?", 2.5),
    ("select quantile_cont(qty, ?) as middle from items", 0.5),
    ("select id from items where name like ? || '%' order by id limit ? offset ?", "", 1, 1),
    ("select qty * $1 as scaled from items group by qty * $1 order by 1", 1.5),
    # DuckDB 1.5 accepts any type for the parameter of a table function until the statement runs.
    ("from range(?::bigint)" if IS_DUCKDB_1 else "from range(?)", 2),
]
CHANGES = [
    ("update {t} set big = big * ? where id = ?", 1.6, BIG),
    ("delete from {t} where id = any(?)", [BIG]),
    ("insert into {t} (id, qty, price, seen) select ?, qty, ? as p, ? from {t} where id = ?", BIG + 2, Decimal("1.50"), datetime(2026, 3, 1), 1),
    ("insert into {t} (id, rate) select ?, ? union all select 8, ?", 7, 0.5, 1.5),
    ("insert into {t} by name select ? as rate, 7 as id", 0.5),
    ("update {t} set price = price + ?, rate = rate * ? where id = ?", Decimal("19.99"), 1.5, BIG),
    ("update {t} set price = price * (1 - ?), qty = qty * ?, ratio = ratio + ?", Decimal("0.125"), 2.5, 0.5),
    ("update {t} set price = price + ?, total = total + ?, big = big + ?", 5, Decimal("0.01"), BIG),
    ("update {t} set fine = fine + ?, big = ?, name = ?, qty = ?", Decimal("1.000000000000000001"), BIG, "x", None),
    ("update {t} set price = $2 * qty where id = $1 returning price * $3 as gross", 1, 0.75, 1.19),
    ("update {t} set price = big + ? where id = ?", 19.99, BIG),
    ("insert into {t} (id, price) select 9, big + ? from {t} where id = ?", 19.99, BIG),
    ("delete from {t} where qty < ? returning name || ? as label", 1.5, "!"),
    ("insert into {t} (id, qty, price, rate, seen) values (?, ?, ?, ? / 2, ?)", BIG + 2, 3, Decimal("1.50"), 0.5, datetime(2026, 3, 1)),
    ("insert into {t} (id, price) select id + ?, price * ? from {t}", 2, 1.5),
    (
        "merge into {t} t using (values (1), (7)) s(id) on t.id = s.id when matched then update set price = t.price + ?, big = ? "
        "when not matched then insert (id, rate, name) values (s.id, ?, ?)", 19.99, BIG + 2, 0.5, "new",
    ),
]  # fmt: skip
KEYED = [
    ("insert into {t} (id) values (?) on conflict do update set price = big + ?", BIG, 19.99),
    ("insert into {t} (id) values (?) on conflict do update set price = price + ?, big = ?", BIG, 19.99, BIG),
    ("update {t} set rate = big + ?, price = price * big + ? where id = ?", 0.5, 0.25, BIG),
]


@pytest.mark.parametrize("case", QUERIES, ids=lambda case: case[0])
def test_a_query_returns_what_it_returns_with_literals(client, reference, case):
    text, *values = case
    assert Prepared(client, text).execute(values) == reference.execute(with_literals(text, values)).fetchall()


@pytest.mark.parametrize(
    ("case", "key"),
    [
        *((each, "primary key") for each in CHANGES + KEYED),
        *((each, "") for each in CHANGES[:2]),
        *(pytest.param(each, "", marks=pytest.mark.slow) for each in CHANGES[2:]),
    ],
)
def test_a_change_stores_what_it_stores_with_literals(client, reference, table, case, key):
    fill(client, reference, table, key)
    text, values = case[0].format(t=table), case[1:]
    returned = reference.execute(with_literals(text, values)).fetchall()
    assert Prepared(client, text).execute(values) == (returned if "returning" in text else None)
    assert sql(client, f"from {table} order by id") == reference.execute(f"from {table} order by id").fetchall()


def test_a_computed_rate_does_not_overflow_a_decimal(client):
    product = Prepared(client, "select 199.99::decimal(10, 2) * ? as product").execute([0.712345678901234])
    assert product == [(Decimal("199.99") * Decimal("0.712345678901234"),)]


def test_a_value_does_not_depend_on_the_others_of_its_batch(client, table):
    sql(client, f"create table {table} (id int primary key, printed varchar)")
    Prepared(client, f"insert into {table} values (?, 1 * ?)").execute(*enumerate([1, 2.5, None, -0.000012, 1 / 3]))
    assert [text for _, text in sql(client, f"from {table} order by id")] == ["1", "2.5", None, "-0.000012", str(1 / 3)]


@pytest.mark.parametrize(
    ("text", "value", "message"),
    [
        ("select qty * ? from items", BIG, "may have rounded"),
        ("select total + ? from items", Decimal("1234567890123456.78"), "may have rounded"),
        ("insert into items (id, small) values (9, ?)", 300, "out of range"),
    ],
)
def test_a_value_that_cannot_be_kept_is_refused(client, reference, text, value, message):
    with pytest.raises(pa.ArrowInvalid, match=message):
        Prepared(client, text).execute([value])


@pytest.mark.parametrize("returns_metadata", [True, False])
def test_a_lookup_by_a_narrow_key_reads_only_its_row(client, table, returns_metadata):
    sql(client, f"create table {table} (id int primary key)")
    sql(client, f"insert into {table} from range(777)")
    statement = Prepared(client, f"explain analyze select id from {table} where id = ?")
    if not returns_metadata:
        statement.parameters = pa.schema([each.remove_metadata() for each in statement.parameters])
    [(_, plan)] = statement.execute([5])
    assert "Rows examined: 1\n" in plan


def test_a_long_list_keeps_its_types_beside_an_ambiguous_parameter(client, reference):
    statement = Prepared(client, f"select id from items where name like ? || '%' and id in ({', '.join('?' * 500)})")
    assert statement.parameters.types == [pa.utf8()] + [pa.int64()] * 500


@pytest.mark.parametrize(
    ("condition", "times"),
    [("seen > ? - interval 1 day", 1), ("seen between ? - interval 1 day and ? + interval 1 day", 2),
     ("seen > ? - '1 day'::interval", 1)],
)  # fmt: skip
def test_a_long_list_keeps_its_types_beside_arithmetic_on_times(client, reference, condition, times):
    statement = Prepared(client, f"select id from items where {condition} and id in ({', '.join('?' * 500)})")
    assert statement.parameters.types == [pa.timestamp("ms")] * times + [pa.int64()] * 500


def test_all_rows_of_a_long_insert_have_the_same_types(client, reference):
    rows = ", ".join(["(?, ? * 2, upper(?))"] * 500)
    types = Prepared(client, f"insert into items (id, rate, name) values {rows}").parameters.types
    assert types == [pa.int64(), pa.float64(), pa.utf8()] * 500


@pytest.mark.parametrize(("agent", "unit"), [("other", "us"), ("grpc-java-netty/1.71.0", "ms")])
def test_a_coarse_timestamp_is_widened_unless_the_driver_may_ignore_units(node, reference, agent, unit):
    with connect(node, agent) as other:
        assert Prepared(other, "from items where seen::timestamp_ms < ?").parameters.types == [pa.timestamp(unit)]
