"""Each kind of SQL call works through a follower, and all nodes agree. The other SQL tests mostly use a single node."""

import contextlib
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime

import adbc_driver_flightsql.dbapi as adbc
import pyarrow as pa
import pytest
from data import EVENTS, events
from rig.client import create_table, keyed, read, write
from rig.commands import at, marble
from rig.processes import wait_until
from rig.sql import REFUSED, rows_of, sql
from sql_sessions import driver, execute, logged, session

WORDS = keyed(pa.schema([pa.field("id", pa.int64(), nullable=False), ("word", pa.utf8())]), "id")


@pytest.fixture
def follower(cluster):
    return cluster.followers()[0]


@pytest.fixture
def other(cluster):
    """The second follower."""
    return cluster.followers()[1]


@pytest.fixture
def cursor(follower):
    with driver(follower) as connection, connection.cursor() as opened:
        yield opened


@pytest.fixture
def words(follower, table):
    write(follower, table, pa.record_batch([[1, 2, 3], ["a", "b", None]], schema=WORDS))
    return table


def contents(node, table):
    return rows_of(read(node, table))


# Queries


def test_a_query_on_any_node_sees_the_writes_before_it(cluster, table):
    nodes = cluster.nodes
    create_table(nodes[0], table, EVENTS, ["id"])
    for i in range(9):
        write(nodes[i % 3], table, events(i, 1))
        assert sql(nodes[(i + 1) % 3], f"select count(*), max(id) from {table}") == [(i + 1, i)]


def test_replaced_and_deleted_rows_are_gone(cluster, words):
    write(cluster.nodes[1], words, pa.record_batch([[2], ["new"]], schema=WORDS))
    write(cluster.nodes[2], words, pa.record_batch([[1]], names=["id"]), operation="delete")
    for node in cluster.nodes:
        assert sql(node, f"select * from {words} order by id") == [(2, "new"), (3, None)]
        assert sql(node, f"select count(*) from {words} where word = 'b'") == [(0,)]


@pytest.mark.parametrize("row_count", [12, pytest.param(40, marks=pytest.mark.slow)])
def test_all_tables_of_a_query_have_one_snapshot(cluster, follower, other, table, row_count):
    """Each row is written to the first table and then to the second, so the second is never ahead."""
    leader, first, second = cluster.leader(), f"{table}_first", f"{table}_second"
    for name in first, second:
        create_table(leader, name, EVENTS, ["id"])

    def fill():
        for i in range(row_count):
            write(leader, first, events(i, 1))
            write(leader, second, events(i, 1))

    statement = f"select (select count(*) from {second}), (select count(*) from {first})"
    ahead = set()
    with ThreadPoolExecutor() as pool:
        filled = pool.submit(fill)
        while not filled.done():
            [(seconds, firsts)] = sql(follower, statement)
            ahead.add(firsts - seconds)
        filled.result()
    assert ahead <= {0, 1}
    assert sql(other, statement) == [(row_count, row_count)]


def test_the_parts_of_a_result_are_read_on_another_node(follower, other, cursor, table):
    write(follower, table, pa.table({"id": pa.arange(0, 70_000)}))
    parts, schema = cursor.adbc_execute_partitions(f"select id from {table}")
    assert schema.names == ["id"]
    found = []
    with driver(other) as connection, connection.cursor() as reader:
        for part in parts:
            reader.adbc_read_partition(part)
            found += reader.fetch_arrow_table()["id"].to_pylist()
    assert sorted(found) == list(range(70_000))


# Changes


def test_inserts_updates_and_deletes_report_how_many_rows_they_changed(cluster, other, cursor, words):
    def count(statement, *parameters):
        return cursor.execute(statement, parameters or None).rowcount

    assert count(f"insert into {words} values (4, 'd'), (5, 'e')") == 2
    assert count(f"insert into {words} (id) select id + 5 from {words}") == 5
    assert count(f"update {words} set word = word || '!' where id in (1, 2, 99)") == 2
    assert count(f"update {words} set word = ? where id = ?", "c", 3) == 1
    assert count(f"update {words} set word = 'x' where false") == 0
    assert count(f"delete from {words} where id > 5") == 5
    with pytest.raises(adbc.Error, match="exists"):
        count(f"insert into {words} values (6, 'f'), (2, 'again')")
    for node in cluster.nodes:
        assert contents(node, words) == [(1, "a!"), (2, "b!"), (3, "c"), (4, "d"), (5, "e")]
    assert count(f"delete from {words}") == 5
    assert contents(other, words) == []


def test_fetching_returned_rows_again_does_not_repeat_the_change(cluster, follower, cursor, words):
    change = f"update {words} set word = word || '!' where id = 1 returning word"
    [partition], _ = cursor.adbc_execute_partitions(change)
    for node in cluster.nodes:
        with driver(node) as connection, connection.cursor() as reader:
            reader.adbc_read_partition(partition)
            assert reader.fetchall() == [("a!",)]
    assert contents(follower, words) == [(1, "a!"), (2, "b"), (3, None)]


def test_a_transaction_commits_its_statements_and_ingested_rows_together(follower, other, words):
    with adbc.connect(follower.location) as connection, connection.cursor() as cursor:
        cursor.executemany(f"delete from {words} where id = ?", [(1,), (2,)])
        cursor.adbc_ingest(words, pa.table({"id": [4], "word": ["d"]}), mode="append")
        assert contents(other, words) == [(1, "a"), (2, "b"), (3, None)]
        connection.commit()
    assert contents(other, words) == [(3, None), (4, "d")]


def test_threads_query_and_write_at_once(cluster, words):
    def work(number):
        found = []
        with driver(cluster.nodes[number % 3]) as connection, connection.cursor() as own:
            for key in range(100 + 2 * number, 102 + 2 * number):
                assert own.execute(f"insert into {words} values (?, 'new')", (key,)).rowcount == 1
                found += own.execute(f"select id from {words} where id = ?", (key,)).fetchall()
        return found

    with ThreadPoolExecutor(6) as pool:
        found = [row for part in pool.map(work, range(6)) for row in part]
    assert found == [(key,) for key in range(100, 112)]


@pytest.mark.parametrize("round_count", [3, pytest.param(10, marks=pytest.mark.slow)])
def test_updates_on_all_nodes_at_once_lose_nothing(cluster, cursor, table, round_count):
    cursor.execute(f"create table {table} (id bigint primary key, value bigint)")
    cursor.execute(f"insert into {table} select i, 0 from range(100) t(i)")

    def work(node):
        done = []
        with driver(node) as connection, connection.cursor() as own:
            for _ in range(round_count):
                # A conflict may refuse an update, but never applies a part of it.
                with contextlib.suppress(adbc.Error):
                    done.append(own.execute(f"update {table} set value = value + 1").rowcount)
        return done

    seen = set()
    with ThreadPoolExecutor(3) as pool:
        futures = [pool.submit(work, node) for node in cluster.nodes]
        while not all(future.done() for future in futures):
            seen.update(cursor.execute(f"select count(distinct value), count(*) from {table}").fetchall())
    done = [rows for future in futures for rows in future.result()]
    assert seen <= {(1, 100)}
    assert set(done) == {100}
    assert cursor.execute(f"select min(value), max(value) from {table}").fetchall() == [(len(done), len(done))]


def test_ingestion_creates_appends_and_replaces(other, cursor, table):
    rows = pa.table({"id": [1, 2], "word": ["a", None]})
    more = pa.table({"id": [3], "word": ["c"]})
    with pytest.raises(adbc.Error, match=table):
        cursor.adbc_ingest(table, rows, mode="append")
    assert cursor.adbc_ingest(table, rows, mode="create") == 2
    with pytest.raises(adbc.Error, match=table):
        cursor.adbc_ingest(table, more, mode="create")
    assert cursor.adbc_ingest(table, more, mode="append") == 1
    assert cursor.adbc_ingest(table, more.set_column(0, "id", [[4]]), mode="create_append") == 1
    assert contents(other, table) == [(1, "a"), (2, None), (3, "c"), (4, "c")]
    assert cursor.adbc_ingest(table, pa.table({"other": [1.5]}), mode="replace") == 1
    assert read(other, table).to_pydict() == {"other": [1.5]}


def test_the_command_line_exports_and_imports(follower, other, words, tmp_path):
    marble("export", words, tmp_path / "rows.csv", *at(follower))
    marble("import", f"{words}_copy", tmp_path / "rows.csv", *at(other))
    assert contents(follower, f"{words}_copy") == [(1, "a"), (2, "b"), (3, None)]


# Names and types


def test_every_node_sees_a_change_of_names_at_once(cluster, follower, table):
    leader = cluster.leader()
    sql(follower, f"create schema {table}")
    for number in range(5):
        sql(leader, f"create or replace view {table}.v as select {number}")
        assert sql(follower, f"from {table}.v") == [(number,)]


def test_a_temporary_table_ends_with_its_connection(follower, table):
    with session(follower) as owner:
        owner(f"create temp table {table} as select 1 as id")
        assert owner(f"from {table}") == [(1,)]
        [stored] = [name for name in logged(follower, "publish_table") if name.endswith(f".{table}")]
    wait_until(lambda: stored.split(".")[2] in logged(follower, "drop_object"), 30, "the session's tables are dropped")


def test_named_types(follower, other, table):
    mood, pair = f"{table}_mood", f"{table}_s.pair"
    sql(follower, f"create type {mood} as enum (select unnest(['sad', 'ok', 'sad']))")
    sql(follower, f"create type if not exists {mood} as int")
    sql(follower, f"create schema {table}_s")
    sql(follower, f"create type {pair} as struct(m {mood}, n int)")
    sql(follower, f"create view {table}_v as select enum_range(null::{mood}) as labels")
    sql(follower, f"create table {table} (m {mood} default 'ok'::{mood}, p {pair}[])")
    sql(follower, f"create table {table}_c (n text check (n::{mood} < 'ok'::{mood}))")
    write(follower, f"{table}_c", pa.table({"n": ["sad"]}))
    with pytest.raises(REFUSED, match="CHECK"):
        write(follower, f"{table}_c", pa.table({"n": ["ok"]}))
    sql(follower, f"insert into {table} (p) values ([('sad', 1)::{pair}])")
    assert sql(other, f"select m, p[1].m < m, labels from {table}, {table}_v") == [("ok", True, ["sad", "ok"])]
    for statement, message in {
        f"create type {mood.upper()} as int": "exists",
        "create type json as int": "built-in",
        f"drop type {pair}": 'in use by column "p"',
        f"create or replace type {mood} as int": 'in use by column "m"',
    }.items():
        with pytest.raises(REFUSED, match=message):
            sql(follower, statement)
    sql(follower, f"alter table {table} drop column p")
    sql(follower, f"drop type {pair}")
    sql(follower, f"drop type {mood} cascade")
    for statement in f"from {table}", f"select null::{mood}":
        with pytest.raises(REFUSED, match="does not exist"):
            sql(follower, statement)


# Time zones. The rig starts each node in another zone.


def test_every_node_uses_utc(cluster, table):
    columns = "id int, t timestamptz default '2026-03-01 12:00' check (hour(t) = 12)"
    for number, node in enumerate(cluster.nodes):
        sql(node, f"create table if not exists {table} ({columns})")
        sql(node, f"insert into {table} values ({number}, '2026-03-01 12:00:00')")
        write(node, table, pa.table({"id": pa.array([number], pa.int32())}))
        found = sql(node, f"select t, t::text, year(t) from {table} where t = '2026-03-01 12:00:00'")
        assert found == [(datetime(2026, 3, 1, 12, tzinfo=UTC), "2026-03-01 12:00:00+00", 2026)] * (2 * number + 2)
        assert sql(node, "select current_setting('TimeZone'), current_setting('Calendar')") == [("UTC", "gregorian")]


def test_nodes_log_in_utc(cluster):
    assert {node.process.wait_for_line("marble is starting").split()[0][-5:] for node in cluster.nodes} == {"+0000"}


def test_defaults_and_checks_use_the_zone_of_the_writer(follower, table):
    columns = "id bigint, t timestamptz default '2026-03-01 12:00' check (hour(t) = 12)"
    with driver(follower) as tokyo, session(follower) as utc:
        execute(tokyo, "set TimeZone = 'Asia/Tokyo'")
        execute(tokyo, f"create table {table} ({columns})")
        execute(tokyo, f"insert into {table} (id) values (1)")
        with tokyo.cursor() as cursor:
            cursor.adbc_ingest(table, pa.table({"id": [2]}), mode="append")
        execute(tokyo, f"alter table {table} add primary key (id)")
        with pytest.raises(adbc.Error, match="violates the CHECK"):
            execute(tokyo, f"insert into {table} values (3, '2026-03-01 12:00:00Z')")
        utc(f"insert into {table} (id) values (3)")
    assert [each.hour for each in read(follower, table)["t"].to_pylist()] == [3, 3, 12]


# Restarts


@pytest.mark.parametrize("row_count", [10_000, pytest.param(200_000, marks=pytest.mark.slow)])
def test_a_node_that_starts_knows_the_tables_of_a_statement(follower, other, table, row_count):
    """The follower has caught up when the test ends, so the cluster is healthy again."""
    follower.kill()
    # These rows delay the entry that creates the table.
    write(other, f"{table}_earlier", [events(first, 10_000) for first in range(0, row_count, 10_000)])
    create_table(other, table, EVENTS, ["id"])
    write(other, table, events(0, 2))
    follower.start(wait=False)

    def updates():
        try:
            with driver(follower) as connection:
                execute(connection, f"update {table} set name = 'x' where id = ?", 1)
        except adbc.Error as error:
            assert "no table" not in str(error), error
            return False
        return True

    wait_until(updates, 60, "the follower runs the update")
    assert read(other, table, where="name = 'x'")["id"].to_pylist() == [1]
