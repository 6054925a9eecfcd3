"""SUBSCRIBE over PostgreSQL's protocol."""

import asyncio
import contextlib
import itertools
import uuid

import asyncpg
import psycopg
import psycopg2
import pyarrow as pa
import pytest
from psycopg import errors
from rig.client import Access
from rig.commands import marble
from rig.processes import wait_until
from rig.sql import sql
from wire import url
from wire_startup import replace_text

pytestmark = pytest.mark.cluster(size=1)


@pytest.fixture
def address(cluster):
    return url(cluster.leader())


@pytest.fixture
def db(address, table):
    with psycopg.connect(address, autocommit=True) as connection:
        connection.execute(f"create table {table} (id int primary key, n int not null)")
        connection.execute(f"insert into {table} values (1, 10)")
        yield connection


@pytest.fixture
def reader(address):
    with contextlib.closing(psycopg.connect(address)) as connection:
        yield connection


def next_commit(rows):
    """The rows before the next progress row that follows any, without their indexes."""
    rows = itertools.dropwhile(lambda row: row[-2] == "progress", rows)
    return [tuple(row)[:-1] for row in itertools.takewhile(lambda row: row[-2] != "progress", rows)]


def poll(db, table, *options):
    return db.execute(f"subscribe {table} with ({', '.join(['follow = false', *options])})").fetchall()


def streamed(address, statement):
    with psycopg.connect(address) as connection:
        yield from connection.cursor().stream(statement)


def copied(address, statement):
    with psycopg.connect(address) as connection, connection.cursor().copy(f"copy ({statement}) to stdout binary") as copy:
        copy.set_types(["int4", "int4", "text", "int8"])
        yield from copy.rows()


def fetched(address, statement):
    with psycopg.connect(address) as connection:
        connection.execute(f"declare changes cursor for {statement}")
        for count in itertools.cycle(["all", "1000"]):
            yield from connection.execute(f"fetch {count} from changes")


def by_named_cursor(address, statement):
    with psycopg.connect(address) as connection, connection.cursor("changes") as cursor:
        yield from cursor.execute(statement)


def by_psycopg2(address, statement):
    with contextlib.closing(psycopg2.connect(address)) as connection:
        cursor = connection.cursor("changes")
        cursor.execute(statement)
        yield from cursor


def by_asyncpg(address, statement):
    with asyncio.Runner() as runner:
        connection = runner.run(asyncpg.connect(address))
        runner.run(connection.transaction().start())
        rows = aiter(connection.cursor(statement))
        try:
            while True:
                yield runner.run(anext(rows))
        finally:
            runner.run(connection.close())


@pytest.mark.parametrize("method", [streamed, copied, fetched, by_named_cursor, by_psycopg2, by_asyncpg])
def test_each_commit_arrives_before_the_next_one(db, address, table, method):
    with contextlib.closing(method(address, f"subscribe {table}")) as rows:
        assert next_commit(rows) == [(1, 10, "snapshot")]
        db.execute(f"update {table} set n = 11 where id = 1")
        assert next_commit(rows) == [(1, 11, "upsert")]
        db.execute(f"delete from {table} where id = 1")
        assert next_commit(rows) == [(1, None, "delete")]


def test_a_fetch_returns_the_requested_number_of_rows(db, reader, table):
    reader.execute(f"declare changes cursor for subscribe {table}")
    first, *others = reader.execute("fetch 3000 changes")
    assert others == [(None, None, "progress", first[-1])] * 2999
    reader.execute(f"declare plain cursor for subscribe {table} with (snapshot = false, progress = false)")
    for n in 11, 12:
        db.execute(f"update {table} set n = {n}")
    assert [row[1] for row in reader.execute("fetch 2 plain")] == [11, 12]
    with pytest.raises(errors.ProgramLimitExceeded):
        reader.execute("fetch 1000000000 changes")


def test_a_partitioned_table_is_copied_and_followed(db, reader, table):
    db.execute(f"create or replace table {table} (id int primary key) partitioned by (id)")
    with reader.cursor("changes") as rows:
        rows.execute(f"subscribe {table} with (snapshot = false)")
        with db.cursor().copy(f"copy {table} from stdin") as copy:
            copy.write("".join(f"{number}\n" for number in range(250)))
        assert sorted(row[0] for row in next_commit(rows)) == list(range(250))
    assert len(next_commit(poll(db, table))) == 250


def test_a_cursor_begins_at_its_declaration(db, reader, table):
    reader.execute(f"declare changes cursor for subscribe to public.{table} with (snapshot = false, progress = false)")
    db.execute(f"update {table} set n = 11")
    assert [row[:3] for row in reader.execute("fetch all changes")] == [(1, 11, "upsert")]


@pytest.mark.parametrize("count", [1, pytest.param(2, marks=pytest.mark.slow)])
def test_an_idle_subscription_reports_its_index_until_it_is_cancelled(db, table, count):
    rows = db.cursor().stream(f"subscribe {table} with (snapshot = false)")
    *_, (_, _, operation, index) = itertools.islice(rows, count)
    db.cancel()
    with pytest.raises(errors.QueryCanceled):
        list(rows)
    db.execute(f"update {table} set n = 11")
    assert (operation, next_commit(poll(db, table, f"after = {index}"))) == ("progress", [(1, 11, "upsert")])


@pytest.mark.quick_cases("True")
@pytest.mark.parametrize("is_stored", [False, True])
def test_a_subscription_resumes_exactly_after_each_progress_row(db, table, is_stored):
    if is_stored:
        db.execute(f"alter table {table} set (keep_changes = '1 day')")
    start = poll(db, table)[-1][-1]
    for first, end in itertools.pairwise([2, 5, 70_000, 70_003]):
        db.execute(f"insert into {table} select range, 0 from range({first}, {end})")
    rows = poll(db, table, f"after = {start}")
    marks = [position for position, row in enumerate(rows) if row[2] == "progress"]
    assert (len(rows) - len(marks), marks[0], marks[-1]) == (70_001, 3, len(rows) - 1)
    for mark in marks:
        assert poll(db, table, f"after = {rows[mark][3]}", "progress off") == [row for row in rows[mark:] if row[2] != "progress"]


def test_options_select_rows_and_columns(db, table):
    db.execute(f"alter table {table} set (keep_changes = '1 day')")
    db.execute(f"create materialized view {table}_total as select max(n) as n from {table}")
    db.execute("set wait_for_views = true")
    after = f"after = {poll(db, f'{table}_total')[-1][-1]}"
    db.execute(f"insert or replace into {table} values (1, 11), (2, 20)")
    assert next_commit(poll(db, table, after, "columns = (N)", "where = 'id = 1'", "previous")) == [(11, {"n": 10}, "upsert")]
    assert next_commit(poll(db, f"{table}_total", after, "keyed")) == [(20, "upsert")]


def test_values_have_the_types_of_a_query(db, table):
    db.execute(f"create or replace table {table} (u uuid, j json, h hugeint, e enum('a'), l int[], z timestamptz, i interval)")
    db.execute(f"insert into {table} values ('{uuid.uuid4()}', '[1]', -5, 'a', [1], now(), '1 day')")
    assert poll(db, table)[0][:-2] == db.execute(f"from {table}").fetchone()


def test_a_subscriber_gets_past_changed_columns(db, reader, table):
    rows = reader.cursor().stream(f"subscribe {table}")
    start = next(rows)[-1]
    for statement in ["update {} set n = 11", "alter table {} add column m int", "update {} set m = 5"]:
        db.execute(statement.format(table))
    received = []
    with pytest.raises(errors.ObjectNotInPrerequisiteState) as caught:
        received.extend(rows)
    after = f"after = {received[-1][-1]}"
    assert after in str(caught.value)
    polled = poll(db, table, f"after = {start}")
    assert (next_commit(polled), polled[-1]) == ([(1, 11, "upsert")], received[-1])
    assert next_commit(poll(db, table, after)) == [(1, 11, 5, "upsert")]


def test_a_dropped_table_ends_the_subscription(db, reader, table):
    rows = reader.cursor().stream(f"subscribe {table}")
    next(rows)
    db.execute(f"drop table {table}")
    with pytest.raises(errors.UndefinedTable, match="was dropped"):
        list(rows)


def test_invalid_subscriptions_are_refused(cluster, db, table):
    db.execute(f"create view {table}_view as select 1")
    db.execute("create temp table own (id int)")
    refusals = {
        "42P01": ["missing"],
        "42809": ["own", f"{table}_view", "marble.tables"],
        "0A000": ["(select 1)", f"{table} with (after = $1)"],
        "42601": ["", f"{table} with", f"{table} with (new)", f"{table} with (after = -1)", f"{table} with (snapshot = 7)"],
        "22023": [f"{table} with (after = 99999999999999999999)"],
        "42000": [f"{table} with (snapshot, after = 1)"],
        "72000": [f"{table} with (after = 999999999)"],
    }
    for state, endings in refusals.items():
        for ending in endings:
            with pytest.raises(psycopg.Error) as caught:
                db.execute(f"subscribe {ending}")
            assert caught.value.sqlstate == state, ending
    with pytest.raises(pa.ArrowNotImplementedError, match="do_get with the ticket"):
        sql(cluster.leader(), f"subscribe {table}")


def test_a_revoked_grant_ends_a_subscription_and_a_copy(make_cluster, tmp_path):
    path, peer = tmp_path / "access-list", tmp_path / "peer-token"
    marble("password", "ann", "--role", "writer", "--on", "main.quotes", "--file", path, input="correct horse\n")
    peer.write_text(marble("token", "nodes", "--role", "peer", "--file", path).stdout.strip())
    cluster = make_cluster(start=False, size=1, flags=["--auth-tokens-path", path, "--auth-peer-token-path", peer])
    cluster.access = Access(token=marble("token", "root", "--role", "admin", "--file", path).stdout.strip())
    cluster.start()
    node = cluster.leader()
    sql(node, "create table quotes (id int)")
    with contextlib.ExitStack() as stack:
        address = url(node, "ann:correct%20horse")
        reader, writer, other = (stack.enter_context(psycopg.connect(address, autocommit=True)) for _ in range(3))

        def is_denied(statement):
            return other.pgconn.exec_(statement).error_field(ord("C")) == b"42501"

        rows = reader.cursor().stream("subscribe quotes")
        next(rows)
        copying = contextlib.ExitStack()
        copying.enter_context(writer.cursor().copy("copy quotes from stdin")).write(b"1\n")
        replace_text(path, path.read_text().replace("quotes", "others"))
        wait_until(lambda: is_denied(b"subscribe quotes with (follow false)"), 30, "the grant is revoked")
        assert all(map(is_denied, [b"copy quotes to stdout", b"copy quotes from stdin", b"subscribe missing"]))
        sql(node, "insert into quotes values (2)")
        for step in (copying.close, lambda: next(row for row in rows if row[0])):
            with pytest.raises(errors.InsufficientPrivilege):
                step()
    assert sql(node, "from quotes") == [(2,)]


def test_a_subscriber_of_a_stopped_node_resumes_on_another(make_cluster):
    cluster = make_cluster()
    first, second = cluster.followers()
    with psycopg.connect(url(second), autocommit=True) as db, contextlib.closing(psycopg.connect(url(first))) as reader:
        db.execute("create table quotes (id int primary key)")
        rows = reader.cursor().stream("subscribe quotes")
        index = next(rows)[-1]
        first.terminate()
        with pytest.raises(psycopg.OperationalError) as caught:
            list(rows)
        assert caught.value.sqlstate.startswith("57")
        with db.cursor().copy("copy quotes from stdin") as copy:
            copy.write(b"1\n")
        assert [row[0] for row in next_commit(poll(db, "quotes", f"after = {index}"))] == [1]
