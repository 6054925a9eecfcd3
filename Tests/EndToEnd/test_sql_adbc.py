"""Flight SQL with ADBC's driver: queries, parameters, metadata, writes and ingestion."""

import contextlib
import datetime
import warnings
from decimal import Decimal

import adbc_driver_flightsql.dbapi as adbc
import pandas
import polars
import pyarrow as pa
import pytest
from data import EVENTS, all_types, by_id, events
from pyarrow import flight
from rig.client import act, connected, create_table, keyed, read, write

pytestmark = pytest.mark.cluster(size=1)

WORDS = pa.schema([pa.field("id", pa.int64(), nullable=False), pa.field("word", pa.utf8())])


def connect(node):
    return adbc.connect(node.location, autocommit=True)


@pytest.fixture
def cursor(cluster):
    with connect(cluster.nodes[0]) as connection, connection.cursor() as opened:
        yield opened


@pytest.fixture
def words(cluster, table):
    """A table with a key: 1 a, 2 b, 3 null."""
    rows = pa.record_batch([[1, 2, 3], ["a", "b", None]], schema=keyed(WORDS, "id"))
    write(cluster.nodes[0], table, rows)
    return table


def fetch(cursor, statement, parameters=None):
    return cursor.execute(statement, parameters).fetchall()


def count(cursor, statement, parameters=None):
    """Executes a statement that writes, and returns how many rows it changed."""
    return cursor.execute(statement, parameters).rowcount


def contents(node, table):
    return [tuple(row.values()) for row in by_id(read(node, table)).to_pylist()]


# Nodes and messages


def statement_query(statement):
    """Flight SQL's `CommandStatementQuery` as a descriptor has it."""

    def field(number, content):
        size = len(content)
        length = [size] if size < 128 else [size & 127 | 128, size >> 7]
        return bytes([number << 3 | 2, *length]) + content

    name = b"type.googleapis.com/arrow.flight.protocol.sql.CommandStatementQuery"
    return field(1, name) + field(2, field(1, statement.encode()))


def test_asking_for_the_schema_of_a_change_changes_nothing(cluster, words):
    with connected(cluster.nodes[0]) as client:
        for statement in (f"insert into {words} values (9, 'x')", f"drop table {words}"):
            descriptor = flight.FlightDescriptor.for_command(statement_query(statement))
            assert len(client.get_schema(descriptor).schema) == 0
        assert read(cluster.nodes[0], words).num_rows == 3
        descriptor = flight.FlightDescriptor.for_command(
            statement_query(f"insert into {words} values (9, 'x')")
        )
        assert client.get_flight_info(descriptor).total_records == 1
    assert read(cluster.nodes[0], words).num_rows == 4


def test_a_prepared_statement_outlives_the_process_of_its_node(make_cluster):
    node = make_cluster(size=1).nodes[0]
    with connect(node) as connection, connection.cursor() as cursor:
        assert fetch(cursor, "select ? + 1", (1,)) == [(2,)]
        node.kill()
        node.start()
        assert fetch(cursor, "select ? + 1", (2,)) == [(3,)]


def test_long_rows_come_in_messages_that_clients_take(cluster, cursor, table):
    rows = pa.record_batch([list(range(600)), ["d" * 10_000] * 600], names=["id", "doc"])
    write(cluster.nodes[0], table, rows)
    found = cursor.execute(f"select * from {table} order by id desc").fetch_arrow_table()
    assert found.num_rows == 600
    assert max(batch.nbytes for batch in found.to_batches()) < 4 << 20


# Queries


def test_a_result_is_read_as_rows_tables_and_batches(cluster, cursor, table):
    write(cluster.nodes[0], table, [events(first, 10_000) for first in range(0, 70_000, 10_000)])
    statement = f"select id, name from {table} order by id"
    cursor.execute(statement)
    assert [column[0] for column in cursor.description] == ["id", "name"]
    assert cursor.fetchone() == (0, None)
    assert cursor.fetchmany(2) == [(1, "name 1"), (2, "name 2")]
    result = cursor.execute(statement).fetch_arrow_table()
    assert result["id"].to_pylist() == list(range(70_000))
    with cursor.execute(statement).fetch_record_batch() as reader:
        assert sum(batch.num_rows for batch in reader) == 70_000


def test_the_schema_that_is_announced_is_that_of_the_rows(cluster, cursor, table):
    """The driver refuses a result whose columns differ from the announced ones, if only in nulls."""
    batch = all_types().drop_columns(["decimal256"])
    schema = batch.schema.set(0, pa.field("id", pa.int64(), nullable=False))
    write(cluster.nodes[0], table, batch.cast(keyed(schema, "id")))
    for statement in (
        f"select * from {table}",
        f"select count(*), min(id), max(id), sum(id), avg(id) from {table}",
        f"select a.id, b.id from {table} a left join {table} b on b.id = a.id + 1",
        f"select id, id as id, null as nothing, 'a'::enum('a', 'b'), [id], {{'id': id}} from {table}",
        f"select * from {table} where id < 0",
        f"describe {table}",
        f"explain select * from {table}",
        "select interval 1 month, uuid(), 'a'::blob, 1::hugeint, now(), time '12:00'",
    ):
        announced = cursor.adbc_execute_schema(statement)
        result = cursor.execute(statement).fetch_arrow_table()
        assert result.schema.names == announced.names, statement
        assert result.schema.types == announced.types, statement


def test_a_result_without_rows_has_its_columns(cursor, words):
    result = cursor.execute(f"select id, word from {words} where id > 3").fetch_arrow_table()
    assert result.schema.names == ["id", "word"]
    assert result.schema.types == [pa.int64(), pa.utf8()]
    assert fetch(cursor, f"select id from {words} where false") == []


def test_parameters_of_each_type_come_back_as_they_were(cursor):
    values = [
        1, -(2**63), 1.5, "it's \"é\" 🙂", "", b"\x00\xff", True, None,
        datetime.date(2024, 2, 29), datetime.time(12, 30, 1, 5),
        datetime.datetime(2024, 2, 29, 12, 30, 1, 5), datetime.datetime(2024, 2, 29, 12, tzinfo=datetime.UTC),
        Decimal("-12345678901234567890.12"), [1, None, 3], {"a": 1, "b": ["c"]},
    ]  # fmt: skip
    marks = ", ".join("?" * len(values))
    assert fetch(cursor, f"select {marks}", values) == [tuple(values)]
    assert fetch(cursor, "select $2, $1, $2", (1, "a")) == [("a", 1, "a")]


def test_a_prepared_statement_takes_other_values_and_types_each_time(cursor, words):
    statement = f"select id from {words} where id = ? or word = ? order by id"
    schema = cursor.adbc_prepare(statement)
    assert schema.types == [pa.int64(), pa.utf8()]
    for parameters, expected in [
        ((1, "b"), [1, 2]),
        ((1.0, None), [1]),
        ((None, "a"), [1]),
        ((9, "z"), []),
    ]:
        assert fetch(cursor, statement, parameters) == [(each,) for each in expected]


def test_a_query_is_answered_for_each_row_of_its_parameters(cursor, words):
    ids = pa.record_batch([[3, 1, 9, 1]], names=["id"])
    found = fetch(cursor, f"select id, word from {words} where id = ?", ids)
    assert found == [(3, None), (1, "a"), (1, "a")]


def test_preparing_a_statement_executes_nothing(cluster, cursor, words):
    cursor.adbc_prepare(f"delete from {words}")
    cursor.adbc_prepare(f"drop table {words}")
    cursor.adbc_prepare(f"insert into {words} values (4, 'd')")
    assert len(contents(cluster.nodes[0], words)) == 3


def test_cursors_of_a_connection_dont_disturb_each_other(cluster):
    with connect(cluster.nodes[0]) as connection, contextlib.ExitStack() as stack:
        cursors = [stack.enter_context(connection.cursor()) for _ in range(5)]
        for i, each in enumerate(cursors):
            each.execute("select ? + i from range(100000) t(i) order by i", (i,))
        assert [each.fetchone() for each in cursors] == [(i,) for i in range(5)]
        cursors[0].close()
        assert [each.fetchone() for each in cursors[1:]] == [(i + 1,) for i in range(1, 5)]


@pytest.mark.parametrize(
    ("statement", "named"),
    [
        ("selct 1", "selct"),
        ("select * from missing_table", "missing_table"),
        ("select cast(word as int) from {table}", "Could not convert string"),
        ("select * from {table} where id = ?", "param"),
        ("copy {table} to '{folder}/new.csv'", "(?i)copy|file|permi"),
        ("set threads = 1", "(?i)set|config"),
    ],
)
def test_errors_say_what_is_wrong_and_the_cursor_goes_on(cursor, words, tmp_path, statement, named):
    with pytest.raises(adbc.Error, match=named) as caught:
        fetch(cursor, statement.format(table=words, folder=tmp_path))
    assert not isinstance(caught.value, adbc.InternalError)
    assert list(tmp_path.iterdir()) == []
    assert fetch(cursor, f"select count(*) from {words}") == [(3,)]


# Writes


def test_updates_that_arent_prepared_say_how_many_rows_they_changed(cluster, cursor, words):
    statement = cursor.adbc_statement
    for sql, rows in [
        (f"insert into {words} values (4, 'd')", 1),
        (f"delete from {words} where id < 3", 2),
    ]:
        statement.set_sql_query(sql)
        assert statement.execute_update() == rows
    assert contents(cluster.nodes[0], words) == [(3, None), (4, "d")]


def test_executemany_writes_a_row_for_each_of_its_parameters(cluster, cursor, words):
    cursor.executemany(f"insert into {words} values (?, ?)", [(4, "d"), (5, None), (6, "")])
    assert cursor.rowcount == 3
    changes = pa.record_batch([["new", None], [1, 2]], names=["word", "id"])
    cursor.executemany(f"update {words} set word = $1 where id = $2", changes)
    cursor.executemany(f"delete from {words} where id = ?", [])
    expected = [(1, "new"), (2, None), (3, None), (4, "d"), (5, None), (6, "")]
    assert contents(cluster.nodes[0], words) == expected


def test_whole_numbers_of_64_bits_are_exact_parameters(cluster, cursor, table):
    cursor.execute(f"create table {table} (id ubigint primary key)")
    cursor.execute(f"insert into {table} values (9223372036854775808), (9223372036854775809)")
    statement = f"delete from {table} where id = ?"
    with pytest.raises(pa.ArrowInvalid, match="as a string"):
        act(cluster.nodes[0], "sql", {"sql": statement, "params": [2**64]})
    act(cluster.nodes[0], "sql", {"sql": statement, "params": [2**63 + 1]})
    assert contents(cluster.nodes[0], table) == [(2**63,)]


def test_tables_are_created_emptied_and_dropped(cluster, cursor, table):
    definition = (
        f"{table} (id bigint primary key, price decimal(10, 2), seen timestamptz, tags text[])"
    )
    cursor.execute(f"create table {definition}")
    cursor.execute(f"create table if not exists {definition}")
    with pytest.raises(adbc.Error, match=table):
        cursor.execute(f"create table {definition}")
    schema = read(cluster.nodes[0], table).schema
    assert schema.names == ["id", "price", "seen", "tags"]
    assert schema.field("price").type == pa.decimal128(10, 2)
    # It is a table as others are: rows that are written replace those with their keys.
    for price in ("1.50", "2.50"):
        row = pa.table({"id": [1], "price": [Decimal(price)]})
        write(cluster.nodes[0], table, row)
    assert fetch(cursor, f"select id, price, tags from {table}") == [(1, Decimal("2.50"), None)]
    cursor.execute(f"truncate {table}")
    assert fetch(cursor, f"select count(*) from {table}") == [(0,)]
    cursor.execute(f"drop table {table}")
    cursor.execute(f"drop table if exists {table}")
    with pytest.raises(adbc.Error, match=table):
        cursor.execute(f"drop table {table}")
    with pytest.raises(KeyError):
        read(cluster.nodes[0], table)


def test_what_a_connection_without_autocommit_wrote_is_there_after_its_commit(cluster, words):
    """Most programs don't ask for autocommit, and the driver warns where there are no transactions."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        connection = adbc.connect(cluster.nodes[0].location)
    with connection, connection.cursor() as cursor:
        assert count(cursor, f"insert into {words} values (4, 'd')") == 1
        connection.commit()
        assert fetch(cursor, f"select count(*) from {words}") == [(4,)]
    assert contents(cluster.nodes[0], words)[-1] == (4, "d")


# Ingestion


def test_an_ingestion_without_rows_says_what_is_missing_and_drops_nothing(cluster, cursor, words):
    none = pa.table({"id": pa.array([], pa.int64()), "word": pa.array([], pa.string())})
    for mode in ("create", "append", "replace"):
        with pytest.raises(adbc.Error, match="no rows"):
            cursor.adbc_ingest(words, none, mode=mode)
    assert len(contents(cluster.nodes[0], words)) == 3


def test_ingestion_takes_many_batches_and_a_key(cluster, cursor, table):
    schema = keyed(EVENTS, "id")
    batches = [events(first, count) for first, count in ((0, 5000), (5000, 0), (5000, 5000))]
    reader = pa.RecordBatchReader.from_batches(schema, (batch.cast(schema) for batch in batches))
    assert cursor.adbc_ingest(table, reader, mode="create_append") == 10_000
    write(cluster.nodes[0], table, events(0, 10))
    expected = pa.Table.from_batches(batches).to_pylist()
    assert by_id(read(cluster.nodes[0], table)).to_pylist() == expected


def test_ingestion_takes_what_tools_make_of_text_and_of_nothing(cluster, cursor, table):
    rows = pa.table(
        {
            "id": [1, 2],
            "view": pa.array(["a", "longer than twelve bytes"], pa.string_view()),
            "large": pa.array(["a", None], pa.large_utf8()),
            "dictionary": pa.array(["a", "a"]).dictionary_encode(),
            "nothing": pa.nulls(2),
        }
    )
    assert cursor.adbc_ingest(table, rows.to_batches()[0].slice(0, 0), mode="create") == 0
    assert cursor.adbc_ingest(table, rows, mode="append") == 2
    assert read(cluster.nodes[0], table).to_pylist() == rows.to_pylist()
    assert fetch(cursor, f"select * from {table} where view = 'a'") == [(1, "a", "a", "a", None)]


def test_pandas_and_polars_read_and_write_through_a_connection(cluster, table):
    frame = pandas.DataFrame({"id": [1, 2], "word": ["a", "b"]})
    with connect(cluster.nodes[0]) as connection:
        assert frame.to_sql(table, connection, index=False) == 2
        with pytest.raises(ValueError, match="exists"):
            frame.to_sql(table, connection, index=False)
        assert (
            frame.assign(id=[3, 4]).to_sql(table, connection, index=False, if_exists="append") == 2
        )
        found = pandas.read_sql(f"select * from {table} order by id", connection)
        assert found["id"].tolist() == [1, 2, 3, 4]
        frame = polars.DataFrame(
            {"id": [5], "word": [None]}, schema={"id": polars.Int64, "word": polars.String}
        )
        assert frame.write_database(table, connection, engine="adbc", if_table_exists="append") == 1
        found = polars.read_database(f"select * from {table} where id > 3 order by id", connection)
        assert found.rows() == [(4, "b"), (5, None)]


# Metadata


def tables_of(connection, **options):
    """What adbc_get_objects lists, as a dictionary of the tables by their names."""
    found = {}
    for catalog in connection.adbc_get_objects(**options).read_all().to_pylist():
        for schema in catalog["catalog_db_schemas"] or []:
            for each in schema["db_schema_tables"] or []:
                assert each["table_name"] not in found, "a table is in one schema"
                found[each["table_name"]] = each
    return found


def test_objects_are_listed_to_the_depth_that_is_asked_for(cluster, words):
    with connect(cluster.nodes[0]) as connection:
        catalogs = connection.adbc_get_objects(depth="catalogs").read_all().to_pylist()
        schemas = connection.adbc_get_objects(depth="db_schemas").read_all().to_pylist()
        assert len(catalogs) == len(schemas) > 0
        assert any(each["catalog_db_schemas"] for each in schemas)
        listed = tables_of(connection, depth="tables")[words]
        assert listed["table_type"] in connection.adbc_get_table_types()
        assert not listed["table_columns"]
        columns = tables_of(connection)[words]["table_columns"]
    assert [(each["ordinal_position"], each["column_name"]) for each in columns] == [
        (1, "id"),
        (2, "word"),
    ]


def test_objects_are_filtered_by_patterns_and_types(cluster, table):
    names = [f"{table}_a", f"{table}_b", f"{table}xa"]
    for name in names:
        write(cluster.nodes[0], name, events(0, 1))
    with connect(cluster.nodes[0]) as connection:

        def found(**options):
            return sorted(tables_of(connection, **options))

        assert found(table_name_filter=f"{table}_b") == [f"{table}_b"]
        assert found(table_name_filter=f"{table}_a") == sorted([f"{table}_a", f"{table}xa"])
        assert found(table_name_filter=f"{table}%") == sorted(names)
        assert found(table_name_filter="nothing like it") == []
        assert connection.adbc_get_table_types() == ["LOCAL TEMPORARY", "TABLE", "VIEW"]
        assert found(table_name_filter=f"{table}%", table_types_filter=["TABLE"]) == sorted(names)
        assert found(table_name_filter=f"{table}%", table_types_filter=["VIEW"]) == []
        assert found(table_name_filter=f"{table}%", table_types_filter=["NO SUCH TYPE"]) == []
        # Its name is a pattern too, which the others match.
        for name in names:
            assert connection.adbc_get_table_schema(name).names == EVENTS.names


def test_the_schema_of_a_table_has_its_types_and_which_columns_hold_nulls(cluster, table):
    name = f'{table} "é"'
    create_table(cluster.nodes[0], name, EVENTS, ["id"])
    with connect(cluster.nodes[0]) as connection:
        schema = connection.adbc_get_table_schema(name)
        assert schema.remove_metadata().equals(EVENTS)
        with pytest.raises(adbc.Error, match="NOT_FOUND"):
            connection.adbc_get_table_schema(f"{table} missing")


def test_the_server_says_what_it_is(cluster):
    with connect(cluster.nodes[0]) as connection:
        info = connection.adbc_get_info()
    assert "marble" in info["vendor_name"].lower()
    assert info["vendor_version"]
