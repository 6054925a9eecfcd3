"""Statements take effect as a driver's user expects, whatever calls the driver makes for them."""

import re
import time
from concurrent.futures import ThreadPoolExecutor

import adbc_driver_flightsql.dbapi as adbc
import pyarrow as pa
import pytest
from adbc_driver_manager import AdbcStatement
from chaos import transactions
from pyarrow import flight
from rig.client import connected, create_table, read, write
from rig.cluster import Cluster
from rig.commits import setting

REFUSED = (pa.ArrowException, flight.FlightError)


def sql(node, text, within=None):
    with connected(node) as client:
        return transactions.execute(client, text, (), within)


@pytest.fixture(scope="module", params=["leader", pytest.param("follower", marks=pytest.mark.slow)])
def node(request, tmp_path_factory):
    """A single node, or a follower, whose changes travel to the leader."""
    with Cluster(tmp_path_factory.mktemp("cluster"), size=3 if request.param == "follower" else 1) as cluster:
        yield (cluster.followers() or cluster.nodes)[0]


@pytest.fixture
def items(node, table):
    sql(node, f"create table {table} (id bigint primary key, v bigint)")
    sql(node, f"insert into {table} values (1, 10), (2, 20)")
    return table


def rows(node, table):
    return sql(node, f"select id, v from {table} order by id")


def oversized():
    """More rows than a transaction commits in one entry."""
    count = 1_100_000
    return pa.table({"id": pa.arange(100, 100 + count), "v": pa.arange(0, count)}).to_reader(100_000)


# RETURNING


@pytest.mark.parametrize("autocommit", [True, False])
def test_a_change_with_returning_takes_effect_although_nothing_is_fetched(node, items, autocommit):
    with adbc.connect(node.location, autocommit=autocommit) as connection, connection.cursor() as cursor:
        for key in range(100, 105):
            cursor.execute(f"insert into {items} values (?, 0) returning id", (key,))
        if not autocommit:
            connection.commit()
        assert len(rows(node, items)) == 7


def test_returned_rows_may_exceed_a_message(node, items):
    options = {"adbc.flight.sql.client_option.with_max_msg_size": str(4 << 20)}
    with adbc.connect(node.location, options, autocommit=True) as connection, connection.cursor() as cursor:
        cursor.execute(f"insert into {items} select range, 0 from range(10, 5010) returning id, repeat('x', 1000)")
        assert cursor.fetch_arrow_table()["id"].to_pylist() == list(range(10, 5010))


# Transactions that the driver doesn't name


def test_a_statement_prepared_under_autocommit_joins_a_later_transaction(node, items):
    text = f"update {items} set v = v + ? where id = 1"
    with adbc.connect(node.location, autocommit=True) as connection, connection.cursor() as cursor:
        cursor.execute(text, (1,))
        connection.adbc_connection.set_autocommit(False)
        cursor.execute(text, (100,))
        connection.adbc_connection.rollback()
    assert rows(node, items) == [(1, 11), (2, 20)]


@pytest.mark.parametrize(("end", "expected"), [("commit", [(1, 11), (3, 30)]), ("rollback", [(1, 10), (2, 20)])])
def test_delete_and_ingest_is_one_transaction(node, items, end, expected):
    with adbc.connect(node.location) as connection, connection.cursor() as cursor:
        cursor.execute(f"delete from {items}")
        cursor.adbc_ingest(items, pa.table({"id": [1, 3], "v": [11, 30]}), mode="append")
        assert rows(node, items) == [(1, 10), (2, 20)]
        getattr(connection, end)()
    assert rows(node, items) == expected


def test_an_ingest_without_pending_changes_needs_no_commit(node, items):
    with adbc.connect(node.location) as connection, connection.cursor() as cursor:
        cursor.execute(f"select * from {items}").fetchall()
        cursor.adbc_ingest(items, pa.table({"id": [3], "v": [30]}), mode="append")
    assert rows(node, items)[-1] == (3, 30)


def test_an_ingest_above_max_transaction_bytes_is_refused(node, items):
    with adbc.connect(node.location) as connection, connection.cursor() as cursor:
        cursor.execute(f"delete from {items}")
        with setting(node, "max_transaction_bytes", 16 << 20), pytest.raises(adbc.Error, match="max_transaction_bytes"):
            cursor.adbc_ingest(items, oversized(), mode="append")
        connection.rollback()
    assert rows(node, items) == [(1, 10), (2, 20)]


@pytest.mark.parametrize(("end", "loaded", "left"), [("commit", (1_100_000, 100), 0), ("rollback", (0, None), 2)])
def test_an_oversized_ingest_belongs_to_the_transaction(node, items, end, loaded, left):
    sql(node, f"create table {items}_bulk (id bigint, v bigint)")
    with adbc.connect(node.location) as connection, connection.cursor() as cursor:
        cursor.execute(f"delete from {items}")
        assert cursor.adbc_ingest(f"{items}_bulk", oversized(), mode="append") == 1_100_000
        getattr(connection, end)()
    assert sql(node, f"select count(*), min(id) from {items}_bulk") == [loaded]
    assert len(rows(node, items)) == left


# Parameters


def test_a_statement_runs_once_for_each_of_no_rows(node, items):
    def field(number, content):
        assert len(content) < 128
        return bytes([number << 3 | 2, len(content)]) + content

    def message(name, content):
        return field(1, f"type.googleapis.com/arrow.flight.protocol.sql.{name}".encode()) + field(2, field(1, content))

    with connected(node) as client:
        request = message("ActionCreatePreparedStatementRequest", f"update {items} set v = ?".encode())
        [result] = client.do_action(flight.Action("CreatePreparedStatement", request))
        [handle] = re.findall(rb"[-0-9A-F]{36} update \w+ set v = \?", result.body.to_pybytes())
        descriptor = flight.FlightDescriptor.for_command(message("CommandPreparedStatementUpdate", handle))
        writer, _ = client.do_put(descriptor, pa.schema([("0", pa.int64())]))
        writer.close()
    assert rows(node, items) == [(1, 10), (2, 20)]


def test_parameters_beyond_the_limit_are_refused(node):
    batch = pa.record_batch({"0": ["x" * (1 << 20)] * 8})
    with adbc.connect(node.location, autocommit=True) as connection:
        with AdbcStatement(connection.adbc_connection) as statement:
            statement.set_sql_query("select length(?)")
            statement.prepare()
            statement.bind_stream(pa.RecordBatchReader.from_batches(batch.schema, [batch] * 9))
            with pytest.raises(adbc.Error, match=r"parameters exceed the limit of 64\.0 MiB"):
                statement.execute_query()


def test_a_name_pattern_tells_accents_apart(node):
    sql(node, 'create table "caf\u00e9" (id bigint)')
    with adbc.connect(node.location, autocommit=True) as connection:

        def names(pattern):
            catalogs = connection.adbc_get_objects(depth="tables", table_name_filter=pattern).read_all().to_pylist()
            schemas = [schema for catalog in catalogs for schema in catalog["catalog_db_schemas"]]
            return [table["table_name"] for schema in schemas for table in schema["db_schema_tables"]]

        assert names("caf\u00e9") == ["caf\u00e9"]
        assert names("cafe\u0301") == []


# Statements


@pytest.mark.parametrize("attempt_count", [30, pytest.param(200, marks=pytest.mark.slow)])
def test_a_statement_that_races_with_the_commit_is_committed_or_refused(node, items, attempt_count):
    def update(client, name):
        try:
            return transactions.execute(client, f"update {items} set v = v + 1 where id = 1", (), name)[0][0]
        except (*REFUSED, KeyError):
            return 0

    acknowledged = 0
    with connected(node) as client, ThreadPoolExecutor(1) as pool:
        for attempt in range(attempt_count):
            [(name,)] = transactions.execute(client, "begin")
            statement = pool.submit(update, client, name)
            time.sleep(attempt % 10 / 5000)
            transactions.execute(client, "commit", (), name)
            acknowledged += statement.result()
    assert rows(node, items)[0] == (1, 10 + acknowledged)


def test_rollback_succeeds_after_a_commit_that_failed(node, items):
    with adbc.connect(node.location, autocommit=True) as connection, connection.cursor() as cursor:
        cursor.execute("begin")
        cursor.execute(f"update {items} set v = 0 where id = 1")
        sql(node, f"update {items} set v = 11 where id = 1")
        with pytest.raises(adbc.Error, match="has changed since"):
            cursor.execute("commit")
        cursor.execute("rollback")
    assert rows(node, items)[0] == (1, 11)


@pytest.mark.parametrize("text", ["update {0} set v = 7", "delete from {0} where v = 0"])
def test_keys_that_sql_would_round_are_refused(node, table, text):
    batch = pa.record_batch({"k": pa.array([1001], pa.duration("ns")), "v": [0]}, metadata={"marble.primary_key": "k"})
    write(node, table, batch)
    with pytest.raises(REFUSED, match="nanoseconds"):
        sql(node, text.format(table))
    assert read(node, table).to_batches()[0].equals(batch)


def test_no_table_gets_the_name_of_another_in_another_case(node, items):
    sql(node, f"create table {items}_other (id bigint)")
    with pytest.raises(REFUSED, match="in any case"):
        sql(node, f"alter table {items}_other rename to {items.upper()}")
    with adbc.connect(node.location, autocommit=True) as connection, connection.cursor() as cursor:
        with pytest.raises(adbc.Error, match="in any case"):
            cursor.adbc_ingest(items.upper(), pa.table({"id": [1]}), mode="create_append")


def test_defaults_and_returning_are_checked_like_queries(node, items):
    field = pa.field("v", pa.int64(), metadata={"marble.default": "write_log('x')::bigint"})
    with pytest.raises(flight.FlightUnauthorizedError, match="write_log"):
        create_table(node, f"{items}_default", pa.schema([("id", pa.int64()), field]))
    for text in (
        f"create table {items}_default (v bigint default write_log('x')::bigint)",
        f"delete from {items} returning write_log('x')",
    ):
        with pytest.raises(flight.FlightUnauthorizedError, match="write_log"):
            sql(node, text)
