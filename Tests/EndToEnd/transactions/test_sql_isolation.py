"""Concurrent SQL writes, sessions, and the atomic replacement of tables."""

import contextlib
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from pathlib import Path

import adbc_driver_flightsql.dbapi as adbc
import pyarrow as pa
import pytest
from chaos import transactions
from chaos.transactions import FinalState, Outcome, Transaction, TransactionClient, anomalies
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, keyed, read, status_of, write
from rig.commits import setting
from rig.processes import wait_until
from rig.releases import COMMITS_BEFORE_0_3
from rig.sql import flight_sql

REFUSED = (pa.ArrowException, flight.FlightError)
COOKIES = {"adbc.flight.sql.rpc.with_cookie_middleware": "true"}
PROXY = {"adbc.flight.sql.rpc.call_header.x-forwarded-for": "192.0.2.1"}
EARLIER = [Path(each) for each in os.environ.get("MARBLE_EARLIER", "").split(":") if each]
BEFORE_0_3 = [each for each in EARLIER if each.parent.name in COMMITS_BEFORE_0_3]


def sql(node, text, *parameters, within=None):
    with connected(node) as client:
        return transactions.execute(client, text, parameters, within)


def begin(node, options=""):
    return sql(node, f"begin {options}")[0][0]


def last_index(cluster):
    return status_of(cluster.leader())["groups"][0]["last_index"]


@pytest.fixture
def node(cluster):
    """A follower, whose commits travel to the leader."""
    return cluster.followers()[0]


@pytest.fixture
def accounts(node, table):
    """Ten accounts of 100."""
    sql(node, f"create table {table} (id bigint primary key, balance bigint)")
    sql(node, f"insert into {table} select range, 100 from range(10)")
    return table


def balances(node, table):
    return [balance for (balance,) in sql(node, f"select balance from {table} order by id")]


@contextlib.contextmanager
def streaming(node, table, rows):
    """Upserts `rows(n)`, the keys and their balances, for n = 0, 1, … on one stream."""
    schema = pa.schema([("id", pa.int64()), ("balance", pa.int64())])
    is_flowing, is_done = threading.Event(), threading.Event()

    def stream():
        with connected(node) as client:
            writer, results = client.do_put(flight.FlightDescriptor.for_path(table), schema)
            count = 0
            while not is_done.is_set():
                writer.write_batch(pa.record_batch(rows(count), schema=schema))
                assert results.read() is not None
                count += 1
                is_flowing.set()
            writer.close()

    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(stream)
        try:
            assert is_flowing.wait(60)
            yield
        finally:
            is_done.set()
        running.result()


# Lost updates


INCREMENTS = {
    "by key": "update {0} set balance = balance + 1 where id = 1",
    "by condition": "update {0} set balance = balance + 1 where id = 1 and balance >= 0",
    "by replacing": "insert or replace into {0} select id, balance + 1 from {0} where id = 1",
    "by a subquery": "insert or replace into {0} values (1, (select max(balance) + 1 from {0}))",
}


@pytest.mark.quick_cases("by key", "by condition", "by a subquery")
@pytest.mark.parametrize("name", INCREMENTS)
def test_concurrent_increments_all_count_and_only_they_are_logged(cluster, accounts, name):
    before = last_index(cluster)
    with ThreadPoolExecutor(6) as pool:
        text = INCREMENTS[name].format(accounts)
        results = list(pool.map(lambda n: sql(cluster.nodes[n % 3], text), range(12)))
    assert results == [[(1,)]] * 12
    assert balances(cluster.nodes[0], accounts)[1] == 112
    assert last_index(cluster) == before + 12


def test_a_statement_that_only_counts_rows_sees_no_phantoms(cluster, node, table):
    sql(node, f"create table {table} (n bigint)")
    text = f"insert into {table} select count(*) from {table}"
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda n: sql(cluster.nodes[n % 3], text), range(8)))
    assert sql(node, f"from {table} order by n") == [(n,) for n in range(8)]


def test_each_row_of_parameters_sees_the_rows_before_it(node, accounts):
    text = f"insert or replace into {accounts} select id, balance + ? from {accounts} where id = 1"
    with adbc.connect(node.location, autocommit=True) as connection, connection.cursor() as cursor:
        cursor.executemany(text, [(1,), (2,), (3,)])
    assert balances(node, accounts)[1] == 106


# Conflicts


@pytest.mark.parametrize("name", INCREMENTS)
def test_the_first_committer_of_a_row_wins_and_the_second_is_not_logged(cluster, node, accounts, name):
    first, second = begin(node), begin(node)
    for each in (first, second):
        sql(node, INCREMENTS[name].format(accounts), within=each)
    sql(node, "commit", within=first)
    before = last_index(cluster)
    with pytest.raises(REFUSED, match="has changed since"):
        sql(node, "commit", within=second)
    assert last_index(cluster) == before
    assert balances(node, accounts)[1] == 101


def test_no_statement_starves_beside_a_stream(cluster, node, accounts):
    """The stream adds rows that the last two statements read, and overwrites one of them."""
    with streaming(cluster.leader(), accounts, lambda n: [[1000 + n, 9], [0, n]]):
        transaction = begin(node)
        sql(node, f"update {accounts} set balance = 1 where id = 1", within=transaction)
        assert sql(node, f"update {accounts} set balance = 2 where id = 2") == [(1,)]
        assert sql(node, f"delete from {accounts} where id < 9 and balance = 100 and id > 5") == [(3,)]
        sql(node, "commit", within=transaction)
        assert sql(node, f"update {accounts} set balance = 3 where id % 1000000 = 3") == [(1,)]
        assert sql(node, f"delete from {accounts} where balance = 0")[0][0] > 0
    assert balances(node, accounts)[:6] == [100, 1, 2, 3, 100, 100]


def test_a_history_that_is_too_short_hides_no_conflict_and_aborts_no_statement(make_cluster):
    node = make_cluster(size=1, flags=["--changes-memory-bytes", str(1 << 20)]).nodes[0]
    sql(node, "create table t (id bigint primary key, balance bigint)")
    sql(node, "insert into t values (1, 0), (2, 0)")
    transaction = begin(node)
    sql(node, "update t set balance = 5 where id = 1", within=transaction)
    sql(node, "update t set balance = 1 where id = 1")
    for first in (1000, 101_000):
        write(node, "t", pa.table({"id": pa.arange(first, first + 100_000), "balance": pa.repeat(0, 100_000)}))
    with streaming(node, "t", lambda n: [pa.arange(1000, 71_000), pa.repeat(n, 70_000)]):
        for _ in range(3):
            sql(node, "update t set balance = balance + 1 where id < 3 and balance >= 0")
    with pytest.raises(REFUSED, match="has changed since.*rows that this one depends on"):
        sql(node, "commit", within=transaction)
    assert balances(node, "t")[:2] == [4, 3]


def test_a_statement_is_limited_by_max_transaction_bytes_and_not_by_a_message(make_cluster):
    node = make_cluster(size=1, flags=["--max-message-bytes", str(1 << 20)]).nodes[0]
    assert sql(node, "create table source as select range as id from range(150000)") == [(150_000,)]
    sql(node, "create table t (id bigint primary key)")
    for half in (0, 1):
        sql(node, f"insert into t from source where id % 2 = {half}")
    with setting(node, "max_transaction_bytes", 1 << 20), pytest.raises(REFUSED, match=r" 1\.0 MiB.*max_transaction_bytes"):
        sql(node, "delete from t where id >= 0")
    assert sql(node, "delete from t where id < 140000") == [(140_000,)]
    assert sql(node, "select count(*) from t") == [(10_000,)]


@pytest.mark.slow
def test_a_statement_that_needs_several_log_entries_is_applied(node, table):
    sql(node, f"create table {table} (id int primary key, word varchar)")
    sql(node, f"insert into {table} select range, 'a' from range(20)")
    assert sql(node, f"update {table} set word = repeat('b', 1000000)") == [(20,)]
    assert sql(node, f"select min(length(word)) from {table}") == [(1_000_000,)]


# Point statements


@pytest.mark.parametrize(
    ("text", "parameters"), [("balance = balance + $2 where id = $1", (1, 5)), ("balance = balance - ? where id = ?", (-5, 1))]
)
def test_an_update_by_key_computes_what_duckdb_does(node, accounts, text, parameters):
    sql(node, f"update {accounts} set {text}", *parameters)
    assert balances(node, accounts)[:2] == [100, 105]


def test_point_statements_need_no_sql_process(make_cluster):
    node = make_cluster(size=1, flags=["--sql-library-path", "/nowhere/libduckdb.so"]).nodes[0]
    rows = pa.table({"id": [1, 2], "balance": [0, 0]})
    write(node, "t", rows.cast(keyed(rows.schema, "id")))
    name = begin(node)
    sql(node, "update t set balance = balance + $1 where id = $2", 5, 1, within=name)
    sql(node, "insert into t values ($1, $2)", 3, 7, within=name)
    sql(node, "delete from t where id = ?", 2, within=name)
    assert sql(node, "select balance from t where id = $1", 1, within=name) == [(5,)]
    sql(node, "commit", within=name)
    assert read(node, "t").to_pydict() == {"id": [1, 3], "balance": [5, 7]}


# Values that DuckDB lacks


def test_rows_with_a_decimal_of_more_than_38_digits_are_changed(node, table):
    wide = pa.decimal256(60, 30)
    columns = {
        "id": [1],
        "n": [0],
        "wide": pa.array([Decimal("1.5")], wide),
        "list": pa.array([[Decimal("2.5")]], pa.list_(wide)),
    }
    write(node, table, pa.table(columns, metadata={"marble.primary_key": "id"}))
    sql(node, f"update {table} set n = 1")
    sql(node, f"insert into {table} (id, n) values (1, 2) on conflict do update set n = excluded.n")
    sql(node, f"insert into {table} (id, wide) select 2, '{'9' * 30}.25'")
    for value in ("wide = 'text'", f"wide = '{'9' * 31}'", "list = '[1]'"):
        with pytest.raises(REFUSED, match="column"):
            sql(node, f"update {table} set {value} where id < 2")
    assert read(node, table).to_pylist() == [
        {"id": 1, "n": 2, "wide": Decimal("1.5"), "list": [Decimal("2.5")]},
        {"id": 2, "n": None, "wide": Decimal(f"{'9' * 30}.25"), "list": None},
    ]


# What belongs to a transaction


def test_emptying_tables_without_a_key_is_part_of_the_transaction(cluster, node, table):
    names = [f"{table}_{n}" for n in range(3)]
    for name in names:
        sql(node, f"create table {name} as select 1 as n union all select 2")
    for end, expected in (("rollback", [1, 2]), ("commit", [3])):
        transaction = begin(node)
        for name, verb in zip(names, ("delete from", "truncate", "delete from"), strict=True):
            assert sql(node, f"{verb} {name}", within=transaction) == [(2,)]
            sql(node, f"insert into {name} values (3)", within=transaction)
            assert sql(node, f"select sum(n) from {name}", within=transaction) == [(3,)]
            assert read(node, name).num_rows == 2
        sql(node, end, within=transaction)
        for each in cluster.nodes:
            assert [sorted(read(each, name)["n"].to_pylist()) for name in names] == [expected] * 3


def test_a_statement_with_several_rows_of_parameters_fails_as_a_whole(node, accounts):
    text = f"update {accounts} set balance = if(id = 3, error('stop'), 0) where id = ?"
    with adbc.connect(node.location) as connection, connection.cursor() as cursor:
        with pytest.raises(adbc.Error, match="stop"):
            cursor.executemany(text, [(1,), (2,), (3,)])
        connection.commit()
    assert balances(node, accounts) == [100] * 10


# Sessions


def test_a_prepared_statement_never_leaves_the_driver_s_transactions(node, accounts):
    text = f"update {accounts} set balance = balance - ? where id = 1"
    with adbc.connect(node.location) as connection, connection.cursor() as cursor:
        for end in (connection.commit, connection.rollback):
            cursor.execute(text, (10,))
            end()
        cursor.execute(text, (10,))
        assert balances(node, accounts)[1] == 90
        sql(node, f"update {accounts} set balance = 50 where id = 1")
        with pytest.raises(adbc.Error, match="has changed since"):
            connection.commit()
        with pytest.raises(adbc.Error, match="isn't open"):
            cursor.execute(text, (10,))
    assert balances(node, accounts)[1] == 50


def test_a_session_whose_transaction_is_lost_is_refused_until_it_rolls_back(make_cluster):
    node = make_cluster(size=1).nodes[0]
    sql(node, "create table t (id int primary key)")
    connection = adbc.connect(node.location, autocommit=True, db_kwargs=COOKIES)
    with connection, connection.cursor() as cursor:
        cursor.execute("begin")
        cursor.execute("insert into t values (1)")
        node.kill()
        node.start()

        def is_refused():
            with pytest.raises(adbc.Error) as error:
                cursor.execute("insert into t values (2)")
            return "isn't open" in str(error.value)

        wait_until(is_refused, 60, "the driver has reconnected")
        cursor.execute("rollback")
        cursor.execute("insert into t values (3)")
    assert sql(node, "from t") == [(3,)]


def test_behind_a_proxy_a_transaction_needs_cookies(node, accounts):
    plain = adbc.connect(node.location, autocommit=True, db_kwargs=PROXY)
    with plain, plain.cursor() as cursor, pytest.raises(adbc.Error, match="with_cookie_middleware"):
        cursor.execute("begin")
    connection = adbc.connect(node.location, autocommit=True, db_kwargs=PROXY | COOKIES)
    with connection, connection.cursor() as cursor:
        for end, count in (("rollback", 10), ("commit", 9)):
            cursor.execute("begin")
            cursor.execute(f"delete from {accounts} where id = 1")
            assert len(balances(node, accounts)) == 10
            cursor.execute(end)
            assert len(balances(node, accounts)) == count


def test_rows_that_a_session_ingests_belong_to_its_transaction(node, accounts):
    with adbc.connect(node.location, autocommit=True) as connection, connection.cursor() as cursor:
        cursor.execute("begin")
        cursor.adbc_ingest(accounts, pa.table({"id": [20], "balance": [1]}), mode="append")
        assert cursor.execute(f"select count(*) from {accounts}").fetchall() == [(11,)]
        cursor.execute("rollback")
    assert len(balances(node, accounts)) == 10


def test_a_node_stops_although_a_connection_has_a_transaction(make_cluster):
    node = make_cluster(size=1).nodes[0]
    connection = adbc.connect(node.location, autocommit=True)
    cursor = connection.cursor()
    cursor.execute("begin")
    assert node.terminate() == 0
    for each in (cursor, connection):
        with contextlib.suppress(adbc.Error):
            each.close()


# Replacing tables


def names_of_tables(node):
    return {each["name"] for each in act(node, "tables")["tables"]}


def test_readers_of_a_table_that_is_replaced_see_the_old_rows_or_the_new(cluster, node, table):
    sql(node, f"create table {table} as select 0 as version from range(100)")
    is_done = threading.Event()

    def watch():
        seen = set()
        while not is_done.is_set():
            versions = read(cluster.leader(), table)["version"].to_pylist()
            seen.add((len(versions), len(set(versions))))
        return seen

    with ThreadPoolExecutor(1) as pool:
        watching = pool.submit(watch)
        try:
            with adbc.connect(node.location, autocommit=True) as connection:
                for version in range(2):
                    text = f"create or replace table {table} as select version + 1 as version from {table}"
                    sql(node, text)
                    batches = [pa.record_batch({"version": [version] * 25})] * 4
                    with connection.cursor() as cursor:
                        cursor.adbc_ingest(table, pa.Table.from_batches(batches), mode="replace")
        finally:
            is_done.set()
        assert watching.result() == {(100, 1)}


def test_replacing_a_table_by_a_query_of_itself_loses_no_update(cluster, node, table):
    sql(node, f"create table {table} as select 0 as n")
    text = f"create or replace table {table} as select n + 1 as n from {table}"
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(lambda n: sql(cluster.nodes[n % 3], text), range(6)))
    assert sql(node, f"from {table}") == [(6,)]


def test_a_replacement_that_fails_leaves_the_table(node, accounts):
    schema = pa.schema([("id", pa.int64())])

    def batches():
        yield pa.record_batch([[1]], schema=schema)
        raise OSError("the source has failed")

    null_key = pa.table({"id": [1, None]}, schema=keyed(schema, "id"))
    before = names_of_tables(node)
    with adbc.connect(node.location, autocommit=True) as connection:
        for rows in (pa.RecordBatchReader.from_batches(schema, batches()), null_key):
            with connection.cursor() as cursor, pytest.raises(adbc.Error) as error:
                cursor.adbc_ingest(accounts, rows, mode="replace")
            assert "marble.staging" not in str(error.value)
    with pytest.raises(REFUSED, match="stop"):
        sql(node, f"create or replace table {accounts} as select error('stop')")
    assert balances(node, accounts) == [100] * 10
    assert names_of_tables(node) == before


@pytest.mark.parametrize("place", [{"db_schema_name": "staging"}, {"catalog_name": "other"}])
def test_an_ingest_into_another_schema_is_refused(node, accounts, place):
    with adbc.connect(node.location, autocommit=True) as connection:
        with connection.cursor() as cursor, pytest.raises(adbc.Error, match="no schema"):
            cursor.adbc_ingest(accounts, pa.table({"id": [1]}), mode="replace", **place)
        assert len(balances(node, accounts)) == 10
        with connection.cursor() as cursor:
            cursor.adbc_ingest(accounts, pa.table({"id": [20]}), mode="replace", db_schema_name="main")
    assert sql(node, f"from {accounts}") == [(20,)]


def test_requests_for_metadata_are_filtered_by_all_their_fields(node, accounts):
    def rows(*command):
        with connected(node) as client:
            return client.do_get(flight.Ticket(flight_sql(*command)), TIMEOUT).read_all()

    name = (3, accounts.encode())
    assert rows(b"CommandGetPrimaryKeys", name).num_rows == 1
    assert rows(b"CommandGetPrimaryKeys", (2, b"staging"), name).num_rows == 0
    assert rows(b"CommandGetXdbcTypeInfo", (1, 4))["type_name"].to_pylist() == ["INTEGER", "UINTEGER"]


def test_replaced_and_emptied_tables_survive_a_restart(make_cluster):
    node = make_cluster(size=1).nodes[0]
    for name in "ab":
        sql(node, f"create table {name} as select 1 as n")
    sql(node, "create or replace table a as select 2 as n")
    transaction = begin(node)
    for text in ("delete from a", "delete from b", "insert into b values (3)", "commit"):
        sql(node, text, within=transaction)
    for stop in (node.kill, node.terminate):
        stop()
        node.start()
        assert (sql(node, "from a"), sql(node, "from b")) == ([], [(3,)])


# Random transactions


@pytest.mark.parametrize(
    ("client_count", "count"), [(3, 12), pytest.param(6, 40, marks=pytest.mark.slow)], ids=["few", "many"]
)
def test_random_transactions_are_isolated_and_fail_only_when_the_leader_does(make_cluster, client_count, count):
    """Each client makes `count` attempts before the leader is killed, and as many afterward."""
    cluster = make_cluster()
    with connected(cluster.nodes[0]) as client:
        for text in transactions.SETUP:
            transactions.execute(client, text)
    seed = time.time_ns()
    clients = [TransactionClient(n, lambda: cluster.nodes, seed) for n in range(client_count)]

    def wait():
        goals = [(each, len(each.history) + count) for each in clients]
        wait_until(
            lambda: all(len(each.history) >= goal or not each.is_alive() for each, goal in goals),
            300,
            "the clients make progress",
        )

    for each in clients:
        each.start()
    try:
        wait()
        assert [error for each in clients for error in each.errors] == []
        leader = cluster.leader()
        leader.kill()
        cluster.leader()
        leader.start()
        wait()
    finally:
        for each in clients:
            each.stopping.set()
        for each in clients:
            each.join()
    assert all(each.has_finished for each in clients)
    history = [record for each in clients for record in each.history]
    with connected(cluster.leader()) as client:
        final = FinalState.read(client)
    assert anomalies(history, final) == []
    assert final.tickets and any(final.lists.values())


@pytest.mark.skipif(not BEFORE_0_3, reason="MARBLE_EARLIER has no release before 0.3.0; make upgrade builds them")
def test_writes_are_atomic_while_the_leader_runs_the_release_before(make_cluster):
    cluster = make_cluster(start=False)
    old, node, _ = cluster.nodes
    old.program = BEFORE_0_3[-1]
    old.flags = ["--leader-priority", "10"]
    cluster.start()
    wait_until(lambda: cluster.leader() is old, 60, "the old node leads")
    sql(node, "create table t (id bigint primary key, balance bigint)")
    sql(node, "insert into t values (1, 0), (2, 0)")
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(lambda _: sql(node, INCREMENTS["by replacing"].format("t")), range(9)))
    transaction = begin(node)
    for text in ("delete from t where id = 2", "insert into t values (3, 1)", "commit"):
        sql(node, text, within=transaction)
    sql(node, "create table copy as select 0")
    sql(node, "create or replace table copy as from t")
    assert balances(old, "copy") == [9, 1]
    transaction = begin(node)
    with pytest.raises(REFUSED, match="upgrade"):
        sql(node, "delete from copy", within=transaction)


def record(outcome=Outcome.COMMITTED, start=0, **others):
    return Transaction(start=start, end=start + 10, outcome=outcome, **others)


BROKEN = {
    "lost update": ([record(appends={0: 1})], {0: []}, []),
    "aborted write": ([record(Outcome.ABORTED, appends={0: 1})], {0: [1]}, []),
    "partial commit": ([record(Outcome.UNKNOWN, appends={0: 1, 1: 2})], {0: [1], 1: []}, []),
    "dirty read": ([record(Outcome.ABORTED, appends={0: 1}), record(reads=[(0, [1])])], {0: []}, []),
    "non-repeatable": ([record(appends={0: 1}), record(reads=[(0, []), (0, [1])])], {0: [1]}, []),
    "stale read": ([record(appends={0: 1}), record(start=20, reads=[(0, [])])], {0: [1]}, []),
    "fractured read": (
        [record(appends={0: 1, 1: 2}), record(reads=[(0, [1]), (1, [])])],
        {0: [1], 1: [2]},
        [],
    ),
    "phantom": ([record(ticket=1), record(ticket=2)], {}, [(1, 0, 0), (2, 0, 0)]),
    "partial transfer": ([record(sums=[790])], {}, []),
}


@pytest.mark.parametrize("name", BROKEN)
def test_the_checker_finds_each_anomaly(name):
    history, lists, tickets = BROKEN[name]
    [found] = anomalies(history, FinalState(lists, tickets, 800))
    assert name in found
