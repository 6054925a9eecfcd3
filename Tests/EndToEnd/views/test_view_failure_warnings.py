"""Every read of a failed view, or of a view that depends on one, has a warning. No other read has one."""

import contextlib
import json
import warnings
from concurrent.futures import ThreadPoolExecutor

import marbledb
import psycopg
import pyarrow as pa
import pytest
from adbc_driver_flightsql import dbapi
from pyarrow import flight
from rig.client import TIMEOUT, act
from rig.commands import at, marble
from rig.commits import last_index
from rig.monitoring import lines
from rig.processes import wait_until
from view_session import OFTEN, RARELY, in_new_schema, session

pytestmark = pytest.mark.cluster(size=1)
OUTDATED = "its rows are outdated"


def define(db, clauses=""):
    db.fill(3)
    db.create("v", "select id, note::int as n from t", f"{clauses} {OFTEN}")
    db.create("chained", "select id, n + 1 as n from v", OFTEN)
    db.create("healthy", "select id, n from t", OFTEN)
    db.run("create view plain as from chained", "create table copied (id bigint, n bigint)")


def fail(db):
    db.run("insert into t values (77, 0, 0, 'bad')")
    db.refuses("refresh materialized view v", "bad")
    db.wait_state("failed")


def repair(db):
    db.run("delete from t where id = 77", "refresh materialized view chained")


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        define(own)
        yield own


@contextlib.contextmanager
def postgres(db):
    """A connection, and the warnings that it receives."""
    found = []
    with psycopg.connect(f"postgresql://marble@{db.node.endpoint}/marble", autocommit=True) as connection:
        connection.execute(f"set search_path = {db.schema}")
        connection.add_notice_handler(lambda each: each.sqlstate == "01000" and found.append(each.message_primary))
        yield connection, found


def in_schema(schema):
    return json.loads((schema.metadata or {}).get(b"marble.notices", b"[]"))


def get(db, **ticket):
    return db.client.do_get(flight.Ticket(json.dumps(ticket)), TIMEOUT)


def postgres_reads(db, name, is_stored):
    statements = [
        f"select * from {name.upper()}",
        f"select count(*) from {name}",
        f"select * from {name} where id = -1",
        f"with own as (from {name}) select (select max(n) from own) from {name}",
        f"begin; declare c cursor for select * from {name}; fetch 1 from c; fetch 1 from c; commit",
        f"prepare p as select * from {name}; execute p",
        f"insert into copied select * from {name}",
        f"create or replace table made as select * from {name}",
        *[f"subscribe {name} with (follow = false)"] * is_stored,
    ]
    with postgres(db) as (connection, found):
        for statement in statements:
            connection.execute(statement)
            yield statement, found
            found.clear()
        with connection.cursor().copy(f"copy {name} to stdout") as rows:
            assert list(rows)
        yield "copy", found


def flight_reads(db, name, is_stored):
    name = db.stored(name)
    for statement in (f"from {name}", f"select count(*) from {name}", f"insert into copied from {name} returning id"):
        yield statement, in_schema(db.query(statement).schema)
    yield "action", act(db.node, "sql", {"sql": f"from {name}", "limit": 1}).get("notices", [])
    if is_stored:
        yield "scan", in_schema(get(db, table=name).read_all().schema)
        for chunk in get(db, changes=name, snapshot=True, follow=False):
            yield "changes", json.loads(chunk.app_metadata.to_pybytes()).get("notices", [])


def adbc_reads(db, name, _):
    with dbapi.connect(db.node.location, autocommit=True) as connection, connection.cursor() as cursor:
        cursor.execute(f"from {db.stored(name)} where id > ?", [0])
        yield "query", in_schema(cursor.fetch_arrow_table().schema)


def python_reads(db, name, is_stored):
    name = db.stored(name)
    with marbledb.connect(db.node.endpoint) as client:
        reads = {"sql": lambda: client.sql(f"from {name}"), "cursor": lambda: client.cursor().execute(f"from {name}")}
        if is_stored:
            reads["read"] = lambda: client.read(name)
            reads["scan"] = lambda: client.scan(name).read_all()
            reads["subscribe"] = lambda: list(client.subscribe(name, snapshot=True, follow=False))
        for what, read in reads.items():
            with warnings.catch_warnings(record=True, action="always") as found:
                read()
            yield what, [str(each.message) for each in found if each.category is marbledb.Warning]


def check(db, reads, outdated=(), current=()):
    for name in (*outdated, *current):
        for what, found in reads(db, name, name != "plain"):
            assert len(found) == (name in outdated), (name, what, found)
            assert all(OUTDATED in each and f'"{db.stored("v")}"' in each for each in found)


@pytest.mark.parametrize("reads", [postgres_reads, flight_reads, adbc_reads, python_reads])
def test_each_read_warns_until_the_repair(db, reads):
    fail(db)
    check(db, reads, outdated=["v", "chained", "plain"], current=["healthy"])
    repair(db)
    check(db, reads, current=["chained"])


def test_only_a_refresh_ends_the_warning(db):
    db.run("drop materialized view healthy", "drop materialized view v cascade")
    db.create("v", "select id, note::int as n from t", RARELY)
    fail(db)
    for statement in (
        "alter materialized view v rename to w",
        "alter table t rename note to remark",
        "alter table t rename to u",
        "create or replace table u as from u",
        "create or replace table u as select id::decimal(30) as id, remark from u",
    ):
        db.run(statement)
        assert in_schema(db.query("from w").schema) and db.statuses()[0]["state"] == "failed", statement
    db.run("delete from u where id = 77", "refresh materialized view w", "alter table u rename to t")
    assert not in_schema(db.query("from w").schema)


def test_readers_are_warned_during_the_search_for_the_bad_row(db):
    db.run("create table u as select '1' as note")
    # The search also evaluates the query without rows, which takes until its time limit.
    endless = "select count(*) from (select if(count(*) = 0, 1e15::bigint, 1) as n from u), range(n)"
    db.create("slow", f"select note::int as n from u union all {endless}", "with (refresh = 'full', refresh_interval = '20 ms')")
    db.run("insert into u values ('bad')")
    assert "has not finished" in wait_until(lambda: db.status("slow")["error"], 60, "the view fails")
    assert in_schema(db.query("from slow").schema)


def test_the_default_filter_of_python_shows_a_repeated_warning(db):
    fail(db)
    with marbledb.connect(db.node.endpoint) as client, warnings.catch_warnings(record=True, action="default") as found:
        for _ in range(2):
            client.read(db.stored("v"))
    assert sum(each.category is marbledb.Warning for each in found) == 2


def test_commands_warn_beside_their_output(db, tmp_path, start):
    fail(db)
    name = db.stored("chained")
    watch = start("watch", name, *at(db.node))
    done = marble("sql", f"from {name}", *at(db.node))
    assert OUTDATED in done.stderr and OUTDATED not in done.stdout
    for source, file in ((name, "a.csv"), (name, "a.arrow"), (f"from {name} where id < 0", "a.parquet")):
        assert OUTDATED in marble("export", source, tmp_path / file, *at(db.node)).stderr
        assert OUTDATED.encode() not in (tmp_path / file).read_bytes()
    wait_until(lambda: OUTDATED in watch.output(), 60, "the watcher is warned")


def test_a_lookup_that_was_batched_before_the_failure_warns(db):
    db.run("create index by_id on v (id)")
    with postgres(db) as (connection, found):
        for step, count in ((lambda _: None, 0), (fail, 5), (repair, 5)):
            step(db)
            for _ in range(5):
                assert connection.execute("select n from v where id = %s", [1], prepare=True).fetchall() == [(1,)]
            assert len(found) == count


def test_a_snapshot_from_before_the_repair_keeps_the_warning(db):
    fail(db)
    with postgres(db) as (connection, found):
        connection.execute("begin; select * from t")
        repair(db)
        connection.execute("select * from v; commit; select * from v")
        assert len(found) == 1


def test_a_table_that_is_created_from_a_result_does_not_inherit_its_warning(db):
    fail(db)
    rows = db.query("from v")
    assert in_schema(rows.schema)
    writer, _ = db.client.do_put(flight.FlightDescriptor.for_path(db.stored("saved")), rows.schema, TIMEOUT)
    with writer:
        writer.write_table(rows)
    saved = get(db, table=db.stored("saved")).read_all()
    assert len(saved) == 3 and not in_schema(saved.schema)


def test_subscribers_learn_of_a_failure_while_they_wait(db):
    stream = get(db, changes=db.stored("chained"))
    summaries = (json.loads(chunk.app_metadata.to_pybytes()) for chunk in stream)
    with postgres(db) as (connection, found), ThreadPoolExecutor(1) as pool:
        connection.execute("begin; declare c cursor for subscribe chained with (progress = false); fetch 3 from c")
        waiting = pool.submit(lambda: connection.execute("fetch 1 from c").fetchall())
        try:
            assert "notices" not in next(summaries) and not found
            fail(db)
            assert any(OUTDATED in str(each.get("notices")) for each in summaries)
            wait_until(lambda: found, 60, "SUBSCRIBE warns")
        finally:
            db.run("update t set note = '5' where id = 77", "insert into t values (78, 0, 0, '5')")
            db.refreshed("chained")
        assert waiting.result() and len(found) == 1
    assert any("notices" not in each for each in summaries)
    stream.cancel()


def test_the_warning_outlasts_a_snapshot_and_a_restart_and_ends_with_a_replacement(make_cluster):
    (node,) = make_cluster(size=1).nodes
    with session(node) as db:
        define(db)
        fail(db)
    index = last_index(node)
    wait_until(lambda: act(node, "discard_log", {"index": index})["discarded"], 60, "a snapshot has the failure")
    node.kill()
    node.start()
    with session(node) as db:
        check(db, flight_reads, outdated=["chained"])
        db.replace("v", "select id, try(note::int) as n from t")
        check(db, flight_reads, current=["chained"])


@pytest.mark.slow
def test_every_node_warns_about_a_partitioned_view(distributed_cluster, table):
    with in_new_schema(distributed_cluster.nodes[0], table) as db:
        define(db, "partitioned by (*)")
        for step, kind in ((fail, "outdated"), (repair, "current")):
            step(db)
            for node in distributed_cluster.nodes:
                with db.on(node) as other:
                    for reads in (flight_reads, postgres_reads):
                        check(other, reads, **{kind: ["v", "plain"]})


class Trailers(flight.ClientMiddlewareFactory):
    """Collects the warnings in the trailers of a client's calls."""

    def __init__(self):
        self.found = []

    def start_call(self, info):
        found = self.found

        class Call(flight.ClientMiddleware):
            def received_headers(self, headers):
                found.extend(headers.get("marble-notice-bin", []))

        return Call()


def test_a_flight_sql_update_has_the_warning_in_a_trailer_and_in_the_log(cluster, db):
    def field(number, value):
        return bytes([number << 3 | 2, len(value)]) + value

    fail(db)
    kind = b"type.googleapis.com/arrow.flight.protocol.sql.CommandStatementUpdate"
    trailers = Trailers()
    with flight.connect(db.node.location, middleware=[trailers]) as client:
        for name in "healthy", "chained":
            statement = f"insert into {db.stored('copied')} from {db.stored(name)}"
            command = field(1, kind) + field(2, field(1, statement.encode()))
            writer, results = client.do_put(flight.FlightDescriptor.for_command(command), pa.schema([]), TIMEOUT)
            writer.done_writing()
            results.read()
            writer.close()
            assert [OUTDATED in each.decode() for each in trailers.found] == [True] * (name == "chained")
    wait_until(lambda: lines(cluster, "Flight SQL update", db.stored("chained")), 30, "the warning is logged")
