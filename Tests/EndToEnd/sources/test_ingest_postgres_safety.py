"""`marble ingest postgres` never diverges silently, does no harm upstream, and reports what it waits for."""

import json
import signal

import psycopg
import pytest
from postgres_pipeline import TABLE, Pipeline, isolated_pipeline, shared_pipeline, single_node  # noqa: F401
from rig.client import act
from rig.commits import repeating
from rig.postgres import Standby, major_version, pgbouncer
from rig.processes import wait_until

KEYLESS = "create table u as table t; alter table u replica identity full"


def rewrite_state(pipeline, **conversions):
    """Converts the JSON of the stopped source's positions, which are named by their suffixes."""
    for suffix, convert in conversions.items():
        (old,) = act(pipeline.node, "positions", {"names": [f"{pipeline.name}.{suffix}"]})["positions"]
        value = json.dumps(convert(json.loads(old["value"])))
        act(pipeline.node, "write_tables", {"positions": [{"name": old["name"], "expected": old["value"], "value": value}]})


def test_stray_writes_are_reported_and_repaired(pipeline):
    pipeline.follow(TABLE, KEYLESS)
    pipeline.sql(f"update {pipeline.target('t')} set v = 'stray'")
    pipeline.check()
    assert "another client" in pipeline.command.output()
    # The changes of a table without a key commit in transactions.
    with pipeline.database.connect() as writer:
        with repeating(lambda _: writer.execute("update u set id = id + 1; select pg_sleep(0.01)", prepare=False)):
            for table in "utu":
                pipeline.catch_up()
                pipeline.sql(f"insert into {pipeline.target(table)} values (-1, 'stray')")
                pipeline.check(table, columns="v")
    with pipeline.stopped():
        pipeline.sql(f"delete from {pipeline.target('t')} where id = 1")
    pipeline.check("t", "u")
    assert pipeline.copy_count("u") == 0


def check_retention(pipeline, key, partitioning=""):
    table, columns = pipeline.target("t"), f"(id int {key}, v text, day date)"
    pipeline.sql(f"create schema {pipeline.schema}")
    pipeline.sql(f"create table {table} {columns} {partitioning}")
    pipeline.follow(
        f"create table t {columns}; alter table t replica identity full",
        "insert into t values (1, 'new', current_date), (2, 'old', current_date - 50), (3, 'older', current_date - 500)",
    )

    def expire(days, remaining):
        pipeline.sql(f"alter table {table} set (retention = '{days} days', retention_column = 'day')")
        wait_until(lambda: len(pipeline.rows()) == remaining, 60, "a row has expired")

    expire(100, remaining=2)
    for change in ("update t set v = 'changed' where id = 1", "insert into t values (4)"):
        pipeline.upstream(change)
        pipeline.catch_up()
    assert pipeline.copy_count() == 1
    with pipeline.stopped():
        expire(10, remaining=2)
    pipeline.upstream("truncate t; insert into t values (1), (2)")
    pipeline.check()
    assert pipeline.copy_count() == 0
    for stray in ("insert into {} (id) values (9)", "update {} set v = 'x'", "delete from {} where id = 1", "truncate {}"):
        pipeline.sql(stray.format(table))
        pipeline.check()
    assert pipeline.copy_count() == 4
    with pipeline.stopped():
        pipeline.sql(f"update {table} set v = 'x'")
    pipeline.check()


@pytest.mark.parametrize("key", ["primary key", pytest.param("", marks=pytest.mark.slow)])
def test_a_target_with_retention_is_copied_after_a_stray_write_but_not_after_an_expiry(pipeline, key):
    check_retention(pipeline, key)


@pytest.mark.slow
def test_a_distributed_target_with_retention_is_not_copied_after_an_expiry(distributed_cluster, server):
    with Pipeline(distributed_cluster, server) as pipeline:
        check_retention(pipeline, "primary key", "partitioned by (id)")


def test_a_column_whose_drop_was_reverted_gets_its_values_again(pipeline):
    def without_binding(record):
        return record | {"bindings": [each for each in record["bindings"] if each["name"] != "v"]}

    pipeline.follow(TABLE)
    # This state remains if a failover loses a drop that the source has followed, but whose position it hasn't committed.
    with pipeline.stopped():
        pipeline.sql(f"alter table {pipeline.target('t')} drop v")
        rewrite_state(pipeline, source=dict, source_tables=lambda found: list(map(without_binding, found)))
    pipeline.check()
    assert "another client" not in pipeline.command.output()


def test_a_source_refuses_the_empty_target_of_another(pipeline):
    pipeline.follow("create table t (id int primary key)")
    with Pipeline(pipeline.cluster, pipeline.server) as other:
        other.schema = pipeline.schema
        other.upstream("create table t (id int primary key); create publication p for table t")
        other.start()
        other.fails(f'belongs to source "{pipeline.name}"')


def test_a_copy_gives_way_to_a_migration(pipeline):
    pipeline.follow(TABLE)
    pipeline.upstream("create table u as select i, repeat('x', 50000) as v from generate_series(1, 2000) i")
    activity = "select 1 from pg_stat_activity where datname = current_database() and "
    pipeline.command.wait_until(lambda: pipeline.upstream(activity + "query like 'COPY%\"u\"%'"), "the copy has begun")
    pipeline.command.process.signal(signal.SIGSTOP)
    with pipeline.database.connect() as session:
        session.pgconn.send_query(b"alter table u drop v")
        blocked = activity + "wait_event_type = 'Lock' and now() - query_start > '0.3 s'"
        wait_until(lambda: pipeline.upstream(blocked), 60, "the migration waits")
        pipeline.command.process.signal(signal.SIGCONT)
        while session.pgconn.get_result():
            pass
    pipeline.check("u")
    assert "the copy blocks a statement" in pipeline.command.output()


def test_verify_compares_at_one_position_under_writes_and_with_a_backlog(pipeline):
    pipeline.follow(TABLE, KEYLESS)
    change = "update t set id = id + 1 where id > 1; update u set id = id + 1 where id > 1; select pg_sleep(0.005)"
    with pipeline.database.connect() as writer, repeating(lambda _: writer.execute(change, prepare=False)):
        assert "3 of 3 tables are equal" in pipeline.verify()
    pipeline.command.stop()
    pipeline.upstream(change, "truncate marker")
    pipeline.verify()
    pipeline.sql(f"update {pipeline.target('t')} set v = 'stray' where id = 1")
    pipeline.sql(f"delete from {pipeline.target('u')} where id = 1")
    output = pipeline.verify(1)
    assert 't: differs in the values of "v"' in output and "u: differs: 2 rows in PostgreSQL, and 1" in output


def test_locks_and_open_transactions_delay_only_the_copy_of_their_table(pipeline):
    others = "; ".join(f"create table {name} as select 1 as n" for name in ("locked", "written", "held"))
    pipeline.follow(TABLE, others, tables="t, locked where (n > 0)")
    with pipeline.database.connect() as blocker:
        blocker.execute("begin; lock table locked; insert into written values (2)")
        with pipeline.stopped():
            pipeline.upstream("alter table t add c int default 7; alter publication p add table written, held")
            blocker.execute("lock table held")
        pipeline.check()
        pipeline.problem('"written"', "open transaction", str(blocker.info.backend_pid), kind="waiting")
        pipeline.problem('"held"', "a lock", kind="waiting")
        assert pipeline.report()["lag_seconds"] > 0
        pipeline.upstream("insert into written values (3); delete from t")
        pipeline.check()
        blocker.execute("commit")
    pipeline.wait_rows(table="written")
    pipeline.check("held", "locked")
    pipeline.wait_healthy()


def test_the_first_copy_names_the_transaction_that_it_waits_for(pipeline):
    pipeline.publish(TABLE)
    with pipeline.database.connect() as writer:
        writer.execute("begin; delete from t where id = 1")
        pipeline.start()
        pipeline.problem(str(writer.info.backend_pid), kind="waiting")
        writer.execute("commit")
    pipeline.check()


@pytest.mark.parametrize("is_lagging", [True, pytest.param(False, marks=pytest.mark.slow)])
def test_a_failover_continues_only_if_the_standby_has_all_applied_changes(isolated, is_lagging):
    with Standby(isolated.server, wal_keep_size="128MB") as standby:
        isolated.follow(TABLE)
        standby.catch_up()
        standby.stop()
        standby.copy_slot(isolated.slots("not temporary")[0])
        if is_lagging:
            isolated.upstream("insert into t values (3, 'lost')")
            isolated.check()
        isolated.server.crash()
        standby.start()
        standby.promote()
        standby.database.sql("create table growth as select generate_series(1, 10000)")
        standby.move_to(isolated.server.port)
        isolated.upstream("insert into t values (4, 'new')")
        if is_lagging:
            isolated.fails("timeline", "--recopy")
            isolated.start("--recopy")
        isolated.check()
        assert isolated.copy_count() == 1


@pytest.mark.slow
def test_a_failover_slot_continues_on_the_promoted_standby(isolated):
    if major_version() < 17:
        pytest.skip("failover slots require PostgreSQL 17")
    with Standby(isolated.server) as standby:
        isolated.upstream(f"alter system set synchronized_standby_slots = '{standby.slot}'", "select pg_reload_conf()")
        isolated.follow(TABLE)
        standby.stop()
        isolated.upstream("insert into t values (3, 'held')")
        isolated.problem("synchronized_standby_slots", kind="waiting")
        standby.start()
        with standby.database.connect() as session:

            def is_synchronized():
                isolated.upstream("checkpoint")
                standby.catch_up()
                caught_up = f"confirmed_flush_lsn >= '{isolated.database.value('select pg_current_wal_flush_lsn()')}'"
                wait_until(lambda: isolated.slots(caught_up), 60, "the slot has advanced")
                session.execute("select pg_sync_replication_slots()")
                return session.execute("select 1 from pg_replication_slots where synced and not temporary").fetchall()

            wait_until(is_synchronized, 60, "the standby has the slot")
        isolated.server.crash()
        standby.promote()
        standby.move_to(isolated.server.port)
        isolated.upstream("delete from t where id = 1")
        isolated.check()
        assert isolated.copy_count() == 1


@pytest.mark.slow
def test_a_source_follows_a_standby_through_a_migration_and_its_promotion(isolated):
    if major_version() < 16:
        pytest.skip("decoding on a standby requires PostgreSQL 16")
    isolated.publish(TABLE)
    with Standby(isolated.server) as standby:
        isolated.url = isolated.url.replace(str(isolated.server.port), str(standby.port))
        # A standby creates a slot only once the primary has logged its running transactions.
        with repeating(lambda _: isolated.database.sql("select pg_log_standby_snapshot(), pg_sleep(0.2)")):
            isolated.start()
            isolated.check()
            isolated.upstream("alter table t alter id type bigint using -id")
            isolated.check()
        standby.promote()
        with psycopg.connect(isolated.url, autocommit=True) as session:
            session.execute("delete from t where id = -1")
            isolated.command.wait_until(lambda: len(isolated.rows()) == 1, "the delete has arrived")
            with isolated.stopped():
                session.execute("delete from t")
        isolated.command.wait_until(lambda: isolated.rows() == [], "the source has resumed")


@pytest.mark.slow
def test_a_distributed_target_is_copied_again_only_after_a_stray_write(distributed_cluster, server):
    with Pipeline(distributed_cluster, server) as pipeline:
        pipeline.sql(f"create schema {pipeline.schema}")
        pipeline.sql(f"create table {pipeline.target('t')} (id int primary key, v varchar) partitioned by (id)")
        pipeline.follow(TABLE, KEYLESS)
        for change in ("update t set id = -id", "update t set v = 'x'; delete from u", "alter table t rename v to w"):
            pipeline.upstream(change)
            pipeline.check("t", "u")
        assert pipeline.copy_count() == 1
        pipeline.sql(f"insert into {pipeline.target('t')} values (9, 'stray')")
        pipeline.check()
        pipeline.verify()


def test_a_migration_commits_although_the_source_is_the_synchronous_standby(isolated):
    isolated.may_fall_back = True
    isolated.follow(TABLE)
    isolated.upstream("alter system set synchronous_standby_names = '*'", "select pg_reload_conf()")
    is_synchronous = "select 1 from pg_stat_replication where sync_state = 'sync'"
    isolated.command.wait_until(lambda: isolated.upstream(is_synchronous), "commits wait for the source")
    with isolated.database.connect() as session:
        session.pgconn.send_query(b"alter table t add c int; update t set c = 1")
        try:
            isolated.command.wait_until(lambda: isolated.rows(columns="c") == [(1,), (1,)], "the migration has arrived")
        finally:
            session.close()


def test_no_setting_or_lock_remains_in_a_pooled_session(pipeline):
    pipeline.publish(TABLE)
    query = "select current_setting('search_path'), count(*) from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()"
    with pgbouncer(pipeline.server, pipeline.database, default_pool_size=1) as pooled:
        before, pipeline.url = pooled.sql(query), pooled.url
        command = pipeline.start()
        # PgBouncer passes on replication connections from version 1.23 on.
        command.wait_until(
            lambda: "connect directly" in command.output() or "following" in command.output(), "it has connected"
        )
        assert pooled.sql(query) == before


def test_one_start_prints_all_prerequisites_and_they_break_no_write(pipeline):
    pipeline.upstream(
        TABLE,
        "create table u as table t; create table parted (like t) partition by list (id); create table part partition of parted default",
        "create table computed (n int, twice int generated always as (n * 2) stored); create role plain login password 'x'",
    )
    pipeline.url, pipeline.environment = pipeline.url.replace("postgres@", "plain@"), {"PGPASSWORD": "x"}
    pipeline.start()
    pipeline.upstream(
        *(line for line in pipeline.fails('omits "public"."computed"').splitlines() if line.startswith("    "))
    )
    pipeline.start()
    pipeline.catch_up()
    pipeline.upstream("create table later as table t; insert into parted table t; delete from computed")
    pipeline.upstream(*(f"delete from {table} where id = 1" for table in ("t", "u", "parted", "later")))
    pipeline.check("t", "u", "parted")


def digest(items):
    number, digits = 0xCBF29CE484222325, ""
    for byte in b"".join(item.encode() + b"\0" for item in items):
        number = (number ^ byte) * 0x100000001B3 % 2**64
    while number:
        number, digit = divmod(number, 36)
        digits = "0123456789abcdefghijklmnopqrstuvwxyz"[digit] + digits
    return f"{len(items)}:{digits}"


def earlier_record(record):
    """The record as release 0.4.0 stores it."""
    shape = record["shape"]
    columns = [
        f"{shape['membership']}  {each['number']} {each['name']} {each['type']} {each['modifier']} {{}} {binding['type']} "
        + json.dumps(each["number"] in shape["key"])
        for each, binding in zip(shape["columns"], record["bindings"], strict=True)
    ]
    digests = {
        "columns": digest(columns),
        "versions": digest([each["version"] for each in shape["columns"]]),
        "labels": digest([]),
    }
    return {"name": record["name"], "oid": record["oid"], "storage": shape["storage"], "last": shape["last"], **digests}


def test_the_state_of_release_0_4_continues_and_only_padded_or_changed_tables_are_copied(pipeline):
    pipeline.follow(TABLE, KEYLESS, "create table padded as select 'a'::char(3) as c")
    with pipeline.stopped():
        rewrite_state(
            pipeline,
            source=lambda found: {key: found[key] for key in found.keys() - {"timeline", "lastChange"}},
            source_tables=lambda found: list(map(earlier_record, found)),
        )
        pipeline.upstream("delete from t where id = 1; alter table u drop v")
    pipeline.check("t", "u")
    assert [pipeline.copy_count(table) for table in ("t", "u", "padded")] == [0, 1, 1]
