"""Transactions over several statements, and what statements return of the rows they change."""

import base64
import json
from concurrent.futures import ThreadPoolExecutor

import adbc_driver_flightsql.dbapi as adbc
import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, read, write

REFUSED = (pa.ArrowException, flight.FlightError)


@pytest.fixture
def accounts(cluster, table):
    """A table with a key: ten accounts of 100."""
    statement(cluster.nodes[0], f"create table {table} (id int primary key, balance int)")
    statement(cluster.nodes[0], f"insert into {table} select range, 100 from range(10)")
    return table


def statement(node, text, **others):
    """Runs a statement by ticket, and returns its rows."""
    ticket = flight.Ticket(json.dumps({"sql": text, **others}).encode())
    with connected(node) as client:
        rows = client.do_get(ticket, TIMEOUT).read_all()
    return list(zip(*[column.to_pylist() for column in rows.columns], strict=True))


def balance(node, table):
    return statement(node, f"select sum(balance), count(*) from {table}")


# With a driver, as Python's database interface has it


def test_changes_are_seen_by_others_once_they_are_committed(cluster, accounts):
    node = cluster.nodes[1]
    with adbc.connect(node.location) as connection, connection.cursor() as cursor:
        cursor.execute(f"update {accounts} set balance = balance - 30 where id = 1")
        cursor.execute(f"insert into {accounts} values (10, 30)")
        cursor.execute(f"delete from {accounts} where id = 2")
        cursor.execute(f"select sum(balance), count(*) from {accounts}")
        assert cursor.fetchall() == [(900, 10)]
        assert balance(node, accounts) == [(1000, 10)]
        connection.commit()
        assert balance(node, accounts) == [(900, 10)]
        cursor.execute(f"delete from {accounts}")
        connection.rollback()
        cursor.execute(f"select count(*) from {accounts}")
        assert cursor.fetchall() == [(10,)]


def test_tables_are_made_at_once_and_filled_with_the_commit(cluster, table):
    with adbc.connect(cluster.nodes[0].location) as connection, connection.cursor() as cursor:
        cursor.execute(f"create table {table} (id int primary key, word text)")
        cursor.executemany(f"insert into {table} values (?, ?)", [(1, "a"), (2, "b")])
        assert read(cluster.nodes[0], table).num_rows == 0
        connection.commit()
        assert read(cluster.nodes[0], table).num_rows == 2
        # The driver doesn't say to which transaction these rows belong.
        cursor.adbc_ingest(f"{table}_2", pa.table({"id": [3]}), mode="create")
        assert read(cluster.nodes[2], f"{table}_2").num_rows == 1


def test_transfers_beside_each_other_keep_the_sum(cluster, accounts):
    """Each takes from one account what it gives to another, and is made anew when it comes too late."""

    def transfer(worker):
        node = cluster.nodes[worker % 3]
        for round_ in range(2):
            source, target = (worker + round_) % 10, (worker * 3 + round_ + 1) % 10
            while True:
                # After a commit that was refused, the driver can't go on with a connection.
                with adbc.connect(node.location) as connection, connection.cursor() as cursor:
                    try:
                        cursor.execute(f"select balance from {accounts} where id = {source}")
                        amount = cursor.fetchone()[0] // 2
                        for change, id_ in ((-amount, source), (amount, target)):
                            cursor.execute(
                                f"update {accounts} set balance = balance + ({change}) where id = {id_}"
                            )
                        connection.commit()
                        break
                    except adbc.Error as error:
                        assert "has changed" in str(error), error

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(transfer, range(4)))
    assert balance(cluster.nodes[0], accounts) == [(1000, 10)]


def test_a_conflict_is_said_as_soon_as_it_is_known(cluster, accounts):
    node = cluster.nodes[0]
    with adbc.connect(node.location) as connection, connection.cursor() as cursor:
        cursor.execute(f"select count(*) from {accounts}")
        cursor.fetchall()
        statement(node, f"update {accounts} set balance = 1 where id = 1")
        with pytest.raises(adbc.Error, match="has changed"):
            cursor.execute(f"update {accounts} set balance = 2 where id = 1")
        connection.rollback()
        cursor.execute(f"update {accounts} set balance = 2 where id = 2")
        connection.commit()
    assert balance(node, accounts) == [(803, 10)]


def test_inserts_of_several_transactions_dont_disturb_each_other(cluster, accounts):
    first, second = (adbc.connect(node.location) for node in cluster.nodes[:2])
    with first, second, first.cursor() as one, second.cursor() as other:
        one.execute(f"insert into {accounts} values (20, 1)")
        other.execute(f"insert into {accounts} values (21, 1)")
        first.commit()
        second.commit()
        one.execute(f"insert into {accounts} values (22, 1)")
        other.execute(f"insert into {accounts} values (22, 1)")
        first.commit()
        with pytest.raises(adbc.Error, match="exists already"):
            second.commit()
    assert balance(cluster.nodes[0], accounts) == [(1003, 13)]


# By tickets


def test_a_ticket_names_its_transaction(cluster, accounts):
    node = cluster.nodes[2]
    [(name,)] = statement(node, "begin")
    statement(node, f"update {accounts} set balance = 0", transaction=name)
    assert balance(node, accounts) == [(1000, 10)]
    statement(node, "commit", transaction=name)
    assert balance(node, accounts) == [(0, 10)]
    with pytest.raises(REFUSED, match="transaction isn't open"):
        statement(node, "select 1", transaction=name)
    with pytest.raises(REFUSED, match="there is no transaction"):
        statement(node, "commit")


def test_several_tables_are_written_at_once_without_sql(cluster, accounts):
    node = cluster.nodes[1]
    other = f"{accounts}_log"
    statement(node, f"create table {other} (text varchar)")

    def stream(rows):
        sink = pa.BufferOutputStream()
        with pa.ipc.new_stream(sink, rows.schema) as writer:
            writer.write_table(rows)
        return base64.b64encode(sink.getvalue()).decode()

    writes = [
        {"table": accounts, "rows": stream(pa.table({"id": [1], "balance": [7]}))},
        {"table": other, "operation": "insert", "rows": stream(pa.table({"text": ["seven"]}))},
    ]
    answer = act(node, "write_tables", {"writes": writes})
    assert answer["rows"] == 2
    body = {"writes": writes, "unchanged_since": answer["index"] - 1}
    with pytest.raises(REFUSED, match="has changed since"):
        act(node, "write_tables", body)
    assert read(node, other).num_rows == 1


# RETURNING and ON CONFLICT


def test_a_driver_reads_what_a_change_returns(cluster, accounts):
    node = cluster.nodes[0]
    with adbc.connect(node.location, autocommit=True) as connection, connection.cursor() as cursor:
        cursor.execute(f"insert into {accounts} values (30, 1) returning id")
        assert cursor.fetchall() == [(30,)]
        cursor.execute(f"select count(*) from {accounts}")
        assert cursor.fetchall() == [(11,)]


def test_counters_that_many_clients_raise_lose_nothing(cluster, accounts):
    text = f"insert into {accounts} values (50, 1) on conflict do update set balance = balance + 1"

    def raise_it(worker):
        for _ in range(3):
            assert statement(cluster.nodes[worker % 3], text) == [(1,)]

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(raise_it, range(4)))
    found = statement(cluster.nodes[0], f"select balance from {accounts} where id = 50")
    assert found == [(12,)]


# Faults


def test_sql_goes_on_after_a_fault_of_the_engine(cluster, table):
    """DuckDB can't make a text of a number with more digits than its type has."""
    node = cluster.nodes[0]
    smallest = pa.py_buffer((-(2**127)).to_bytes(16, "little", signed=True))
    write(node, table, pa.table({"i": pa.Array.from_buffers(pa.decimal128(38, 0), 1, [None, smallest])}))
    with pytest.raises(REFUSED, match="Negation of HUGEINT is out of range"):
        statement(node, f"select i::varchar from {table}")
    assert statement(node, "select 1") == [(1,)]


# Parameters of many rows, as executemany sends them


SEVERAL = {
    "upserts": (
        "insert into {0} values (?, ?) on conflict (id) do update set balance = {0}.balance + excluded.balance",
        [(50, 1)] * 5,
        (50, 5),
    ),
    "updates that read the row": (
        "update {0} set balance = balance + 1 where id = ?",
        [(3,)] * 4,
        (3, 104),
    ),
    "updates by key": (
        "update {0} set balance = ? where id = ?",
        [(7, 3), (8, 3), (9, 4)],
        (3, 8),
    ),
    "inserts": ("insert into {0} (balance, id) values (?, ?)", [(1, 50), (2, 51)], (51, 2)),
}


@pytest.mark.parametrize("name", SEVERAL)
def test_rows_of_parameters_take_effect_one_after_the_other(cluster, accounts, name):
    text, parameters, expected = SEVERAL[name]
    with (
        adbc.connect(cluster.nodes[1].location, autocommit=True) as connection,
        connection.cursor() as cursor,
    ):
        cursor.executemany(text.format(accounts), parameters)
        assert cursor.rowcount == len(parameters)
        cursor.execute(f"select * from {accounts} where id = {expected[0]}")
        assert cursor.fetchall() == [expected]
        cursor.executemany(f"delete from {accounts} where id = ?", [(3,), (4,), (99,)])
        assert cursor.rowcount == 2


def test_many_rows_are_changed_by_their_keys_quickly(cluster, accounts):
    """With DuckDB for each row, it would take minutes."""
    statement(cluster.nodes[0], f"insert into {accounts} select range + 100, 0 from range(50000)")
    changes = pa.table({"balance": range(50_000), "id": range(100, 50_100)})
    with (
        adbc.connect(cluster.nodes[1].location, autocommit=True) as connection,
        connection.cursor() as cursor,
    ):
        cursor.executemany(f"update {accounts} set balance = ? where id = ?", changes)
        assert cursor.rowcount == 50_000
        cursor.executemany(f"delete from {accounts} where id = ?", changes.select(["id"]))
    assert balance(cluster.nodes[0], accounts) == [(1000, 10)]


# Connections


def test_a_connection_has_a_transaction_from_begin_to_commit(cluster, accounts):
    """For drivers whose own methods do nothing, such as JDBC's."""
    node = cluster.nodes[0]
    with adbc.connect(node.location, autocommit=True) as connection, connection.cursor() as cursor:
        cursor.execute("begin")
        cursor.execute(f"insert into {accounts} values (60, 1)")
        cursor.execute(f"select count(*) from {accounts}")
        assert cursor.fetchall() == [(11,)]
        assert balance(node, accounts) == [(1000, 10)]
        with pytest.raises(adbc.Error, match="has a transaction already"):
            cursor.execute("begin")
        cursor.execute("rollback")
        cursor.execute("begin")
        cursor.execute(f"insert into {accounts} values (61, 1)")
        cursor.execute("commit")
    assert balance(node, accounts) == [(1001, 11)]


def test_rows_are_counted_as_the_transaction_has_them(cluster, accounts):
    """Without `where`, nobody reads the rows."""
    with connected(cluster.nodes[1]) as client:

        def count(text, **others):
            return client.do_get(flight.Ticket(json.dumps({"sql": text, **others}).encode())).read_all()

        name = count("begin")[0][0].as_py()
        count(f"insert into {accounts} values (70, 1), (71, 1)", transaction=name)
        count(f"delete from {accounts} where id = 1", transaction=name)
        for text in (f"select count(*) from {accounts}", f"SELECT COUNT(*) AS n FROM {accounts};"):
            assert count(text).equals(count(text.replace(accounts, f"{accounts} where true")))
            assert count(text)[0].to_pylist() == [10]
            assert count(text, transaction=name)[0].to_pylist() == [11]
        count("rollback", transaction=name)


def test_numbered_parameters_may_stand_anywhere(cluster, accounts):
    node = cluster.nodes[0]
    with adbc.connect(node.location, autocommit=True) as connection, connection.cursor() as cursor:
        insert = f"insert into {accounts} values (1, $3) on conflict do update set balance = excluded.balance + $2 - $1"
        cursor.execute(insert, (5, 50, 500))
        assert balance(node, accounts) == [(900 + 545, 10)]
        with pytest.raises(adbc.Error, match="3 parameters, but 2 values"):
            cursor.execute(insert, (5, 50))


def test_a_driver_learns_what_parameters_are(cluster, accounts):
    cases = {
        f"insert into {accounts} values (?, ?)": [pa.int64(), pa.int64()],
        f"update {accounts} set balance = balance + ? where id = ?": [pa.float64(), pa.float64()],
        f"select * from {accounts} where ? is null or id = ?": [pa.float64(), pa.float64()],
        f"update {accounts} set balance = ? where id = ? and 'a' like '%' || ? || '%'": [
            pa.int64(),
            pa.float64(),
            pa.string(),
        ],
    }
    with adbc.connect(cluster.nodes[0].location, autocommit=True) as connection:
        for text, types in cases.items():
            with connection.cursor() as cursor:
                cursor.adbc_prepare(text)
                prepared = cursor.adbc_statement.get_parameter_schema()
                assert pa.schema(prepared).types == types, text


def test_writes_beside_an_alteration_go_on(cluster, accounts):
    def insert(worker):
        for number in range(6):
            id_ = 100 + worker * 100 + number
            statement(cluster.nodes[worker % 3], f"insert into {accounts} (id) values ({id_})")

    with ThreadPoolExecutor(4) as pool:
        inserts = [pool.submit(insert, worker) for worker in range(3)]
        for number in range(3):
            statement(cluster.nodes[0], f"alter table {accounts} add column extra{number} int")
        for each in inserts:
            each.result()
    assert balance(cluster.nodes[0], accounts) == [(1000, 28)]


# Found by random statements


CASTS = {
    "a text that is rounded": ("select id from {0} where id = ?", ["2.6"], [(3,)]),
    "parameters behind ON CONFLICT": (
        (
            "insert into {0} values (?, ?) on conflict do update set balance = ? "
            "where {0}.balance > ? returning *"
        ),
        [5, 1, 77, 10],
        [(5, 77)],
    ),
}


@pytest.mark.parametrize("name", CASTS)
def test_values_are_cast_as_duckdb_casts_them(cluster, accounts, name):
    text, parameters, expected = CASTS[name]
    found = statement(cluster.nodes[1], text.format(accounts), params=parameters)
    assert found == expected


def test_a_sort_that_needs_more_memory_goes_to_the_disk(make_cluster):
    node = make_cluster(size=1, flags=["--sql-memory-bytes", str(128 << 20)]).nodes[0]
    text = "select max(r) from (select range || 'x' as r, row_number() over (order by hash(range)) from range(3000000))"
    assert statement(node, text) == [("9x",)]
