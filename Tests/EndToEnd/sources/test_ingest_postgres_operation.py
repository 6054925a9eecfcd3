"""Operating `marble ingest postgres`: prerequisites, permissions, slots, restores, kills and memory."""

import contextlib
import itertools
import random
import signal
import subprocess

import pytest
from postgres_pipeline import TABLE, Pipeline, isolated_pipeline, shared_pipeline, single_node  # noqa: F401
from rig.client import act
from rig.commands import marble
from rig.commits import repeating, restored, setting
from rig.grants import SharedCluster
from rig.postgres import Postgres
from rig.processes import Process, wait_until
from rig.sql import REFUSED

SECRET = "hunter2"
BALANCES = {"accounts": "abalance", "tellers": "tbalance", "branches": "bbalance", "history": "delta"}
#: pgbench's own transaction, for any number of accounts.
TRANSFER = r"""
\set aid random(1, :accounts)
\set tid random(1, 10)
\set delta random(-5000, 5000)
begin;
update pgbench_accounts set abalance = abalance + :delta where aid = :aid;
update pgbench_tellers set tbalance = tbalance + :delta where tid = :tid;
update pgbench_branches set bbalance = bbalance + :delta;
insert into pgbench_history (tid, bid, aid, delta, mtime) values (:tid, 1, :aid, :delta, now());
end;
"""


def positions(pipeline):
    return [
        each
        for each in act(pipeline.node, "positions", {})["positions"]
        if each["name"].startswith(f"{pipeline.name}.")
    ]


def require_recopy(pipeline, cause):
    """The command refuses to continue and changes nothing, until `--recopy` repairs the tables."""
    before = pipeline.rows()
    pipeline.start()
    pipeline.fails(cause, "--recopy")
    assert pipeline.rows() == before and pipeline.report()["state"] == "failed"
    pipeline.start("--recopy")
    pipeline.check()
    with pipeline.stopped():
        pipeline.upstream("insert into t values (9, 'later')")
    pipeline.check()
    assert len(pipeline.slots("not temporary")) == 1


def test_the_printed_statements_meet_the_prerequisites_of_an_ordinary_role(cluster, tmp_path):
    settings = {"fsync": "off", "wal_level": "minimal", "max_wal_senders": 0, "max_replication_slots": 0}
    with Postgres(tmp_path, **settings) as server, Pipeline(cluster, server) as pipeline:
        role = f"create role \"Jo\" login password '{SECRET}'; alter table t enable row level security"
        pipeline.publish(TABLE, role, "revoke all on schema public from public", options="with (publish = 'insert')")
        passwords = tmp_path / "pgpass"
        passwords.touch(0o600)
        passwords.write_text(f"*:*:*:Jo:{SECRET}\n")
        pipeline.url, pipeline.environment = pipeline.url.replace("postgres@", "Jo@"), {"PGPASSFILE": str(passwords)}
        pipeline.start()
        pipeline.upstream(*(line for line in pipeline.fails().splitlines() if line.startswith("    ")))
        assert not positions(pipeline)
        server.stop()
        pipeline.start().process.wait_for_line("retrying")
        server.start()
        pipeline.check()
        # A clean shutdown waits until the command has confirmed all of the log.
        pipeline.upstream("delete from t where id = 1", "create sequence unpublished")
        server.stop()
        server.start()
        pipeline.check()
        assert SECRET not in pipeline.command.output() + str(positions(pipeline))


def test_a_missing_publication_or_library_is_named(pipeline, tmp_path):
    pipeline.start()
    pipeline.fails('CREATE PUBLICATION "p"')
    pipeline.environment = {"MARBLE_LIBPQ_PATH": str(tmp_path / "absent.so")}
    pipeline.start()
    pipeline.fails("libpq5")


def test_errors_never_repeat_a_password(pipeline):
    pipeline.follow(TABLE)
    pipeline.command.stop()
    address = f"127.0.0.1:{pipeline.server.port}"
    for url in [
        f"postgresql://jo:{SECRET}@{address}/postgres",
        f"postgresql://jo:{SECRET}%zz@{address}/postgres",
        f"postgresql://{address}/absent?user=postgres&password={SECRET}",
        f"postgresql+psycopg://jo:{SECRET}@{address}/postgres",
        f"host=127.0.0.1 port={pipeline.server.port} password=a {SECRET}",
    ]:
        pipeline.url = url
        pipeline.environment = {"PGHOST": "127.0.0.1", "PGPORT": str(pipeline.server.port)}
        pipeline.start()
        assert SECRET not in pipeline.fails() + str(positions(pipeline))


@pytest.mark.slow
def test_a_grant_on_the_name_of_the_source_is_sufficient(server, tmp_path):
    cluster = SharedCluster(tmp_path / "cluster", size=1)
    pipeline = Pipeline(cluster, server)
    for name, grant in {"own": f"{pipeline.name}.*", "other": "other.*"}.items():
        (tmp_path / name).write_text(cluster.token(name, "admin", grant))
    with cluster, pipeline:
        # Without this schema, the names of the positions would belong to the schema main.
        pipeline.sql(f"create schema {pipeline.name}")
        pipeline.publish(TABLE, "create table u as table t; alter table u replica identity full")
        pipeline.start("--token-file", tmp_path / "other")
        assert cluster.tokens["other"] not in pipeline.fails(pipeline.name) and not pipeline.slots()
        pipeline.options = ["--token-file", tmp_path / "own"]
        pipeline.start()
        pipeline.catch_up()
        pipeline.upstream("truncate t; alter table t add c int; insert into t values (1); delete from u where id = 1")
        pipeline.check("t", "u")
        pipeline.command.stop()
        pipeline.start("--remove").wait_exit(0)


def test_an_idle_source_releases_the_log_of_other_databases(pipeline):
    pipeline.follow(TABLE)
    end = pipeline.database.value("select pg_current_wal_insert_lsn()")

    def is_released():
        pipeline.server.database.sql("create temporary table noise (n int)", "checkpoint")
        return pipeline.slots(f"restart_lsn > '{end}' and confirmed_flush_lsn > '{end}'")

    pipeline.command.wait_until(is_released, "the slot has advanced")
    pipeline.command.kill()
    pipeline.start()
    pipeline.check()


def test_a_source_is_listed_until_it_is_removed_with_its_slot(pipeline):
    pipeline.follow(TABLE)
    first = pipeline.command
    first.wait_state("following")
    report = pipeline.report()
    assert (report["kind"], report["state"], report["error"]) == ("postgres", "following", None)
    assert report["rows"] >= 3 and "/" in report["position"]
    pipeline.start("--remove")
    pipeline.fails("stop it first")
    first.process.signal(signal.SIGINT)
    first.wait_exit(0)
    assert pipeline.report()["state"] == "stopped" and pipeline.idle_slot().startswith(f"marble_{pipeline.name}_")
    pipeline.start("--remove").wait_exit(0)
    assert (pipeline.slots(), positions(pipeline), pipeline.report()) == ([], [], {})
    assert pipeline.rows() == pipeline.expected("t")
    pipeline.start("--remove")
    pipeline.fails("no source")


@pytest.mark.slow
@pytest.mark.parametrize("option", ["publication", "schema"])
def test_a_restart_with_other_options_is_refused(pipeline, option):
    pipeline.follow(TABLE, "create publication other")
    with pipeline.stopped():
        setattr(pipeline, option, "other")
    pipeline.fails(f"--{option}")


@pytest.mark.slow
def test_copies_that_start_together_share_one_slot_and_take_over(pipeline):
    pipeline.publish("create table t as select 1 as n")
    copies = [pipeline.start() for _ in range(3)]
    wait_until(lambda: sum("take over" in each.output() for each in copies) == 2, 60, "two copies wait")
    while copies:
        (active,) = wait_until(lambda: [each for each in copies if "following" in each.output()], 60, "a copy follows")
        pipeline.commands.append(active)
        pipeline.check()
        pipeline.upstream("insert into t table t")
        active.kill()
        copies.remove(active)
    assert pipeline.idle_slot()


@pytest.mark.slow
def test_a_frozen_copy_repeats_nothing_after_another_has_taken_over(pipeline):
    pipeline.follow("create table t (n int)")
    pipeline.catch_up()
    frozen = pipeline.command
    frozen.process.signal(signal.SIGSTOP)
    pipeline.upstream("insert into t values (1)")
    sent = f"select from pg_stat_replication where sent_lsn >= '{pipeline.database.value('select pg_current_wal_flush_lsn()')}'"
    wait_until(lambda: pipeline.database.value(f"select exists ({sent})"), 60, "the change is sent")
    pipeline.upstream("select pg_terminate_backend(pid) from pg_stat_activity where application_name = 'marble ingest'")
    pipeline.start()
    pipeline.check()
    frozen.process.signal(signal.SIGCONT)
    frozen.process.wait_for_line("take over")
    pipeline.check()


@pytest.mark.slow
def test_a_snapshot_waits_for_open_transactions_and_can_be_stopped_meanwhile(pipeline):
    pipeline.publish("create table t (n int)")
    with pipeline.database.connect() as writer:
        writer.execute("begin; insert into t values (1)")
        pipeline.start().wait_until(pipeline.slots, "the snapshot waits")
        with pipeline.stopped():
            wait_until(lambda: not pipeline.slots(), 30, "the temporary slot is gone")
        pipeline.command.wait_state("copying")
        writer.execute("commit")
    pipeline.check()


def test_a_dropped_slot_requires_a_new_copy(pipeline):
    pipeline.follow(TABLE)
    pipeline.command.stop()
    pipeline.upstream("delete from t where id = 1", f"select pg_drop_replication_slot('{pipeline.idle_slot()}')")
    require_recopy(pipeline, "lost")


@pytest.mark.slow
def test_an_invalidated_slot_requires_a_new_copy(isolated):
    isolated.follow(TABLE)
    isolated.command.stop()
    isolated.upstream("alter system set max_slot_wal_keep_size = 0", "select pg_reload_conf()")

    def is_lost():
        isolated.upstream("update t set v = v || 'x'", "select pg_switch_wal()", "checkpoint")
        return isolated.slots("wal_status = 'lost'")

    wait_until(is_lost, 60, "the slot is invalidated")
    require_recopy(isolated, "max_slot_wal_keep_size")


@pytest.mark.slow
def test_a_restored_cluster_requires_a_new_copy(make_cluster, server, tmp_path):
    with Pipeline(make_cluster(size=1), server) as pipeline:
        pipeline.follow(TABLE)
        marble("backup", tmp_path / "backup", "--endpoint", pipeline.node.endpoint)
        ((end,),) = pipeline.upstream("delete from t where id = 1", "select pg_current_wal_lsn()")
        pipeline.command.wait_until(
            lambda: pipeline.slots(f"confirmed_flush_lsn >= '{end}'"), "the delete is confirmed"
        )
        pipeline.command.stop()
        pipeline.cluster = restored(make_cluster, tmp_path / "backup").cluster
        require_recopy(pipeline, "ahead")


@pytest.mark.slow
def test_a_restored_upstream_requires_a_new_copy_even_after_its_log_has_grown(isolated):
    server, growth = isolated.server, "select pg_logical_emit_message(true, '', repeat('x', 1000000))"
    isolated.follow(TABLE)
    server.stop()
    server.back_up()
    server.start()
    isolated.upstream(growth, "delete from t where id = 1")
    isolated.check()
    server.stop()
    server.restore()
    server.start()
    isolated.fails("restored", "--recopy")
    isolated.upstream(growth, growth)
    require_recopy(isolated, "restored")


@pytest.mark.slow
def test_another_server_at_the_same_address_requires_a_new_copy(isolated):
    isolated.follow(TABLE)
    isolated.command.stop()
    isolated.server.stop()
    isolated.server.initialize()
    isolated.server.start()
    isolated.server.create_database(isolated.name)
    isolated.publish(
        TABLE, "update t set id = -id; create table marker (n int primary key); insert into marker values (0)"
    )
    require_recopy(isolated, "another PostgreSQL")


@pytest.mark.slow
def test_an_interrupted_copy_restarts_and_appears_at_once(pipeline):
    pipeline.publish(TABLE, "create table u as select i, md5(i::text) from generate_series(1, 1000000) i")
    with setting(pipeline.node, "max_transaction_bytes", 1 << 20):
        pipeline.start()
        pipeline.fails("max_transaction_bytes")
    counts = f"count(*), (select count(*) from {pipeline.target('u')})"
    with repeating(lambda _: pipeline.rows(columns=counts)[0]) as seen:
        # The second line precedes the commit.
        for line in ('copying "public"."t"', "1000000 rows"):
            command = pipeline.start()
            command.wait_until(lambda: line in command.output() or "following" in command.output(), line, 300)  # noqa: B023
            command.kill()
        pipeline.start()
        pipeline.check("u", columns="count(*), sum(i)", seconds=300)
    assert set(seen) == {(0, 0), (2, 1000000)} and len(pipeline.slots("not temporary")) == 1


@pytest.mark.parametrize("is_large", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_balances_agree_at_every_read_while_each_party_is_killed(make_cluster, tmp_path, is_large):
    """The small instance reads while the source recovers from each fault, and the large one all the time."""
    rounds, accounts, rate = (3, 100_000, 200) if is_large else (1, 100, 20)
    cluster, tables = make_cluster(), [f"pgbench_{name}" for name in BALANCES]
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(Postgres(tmp_path, fsync="off"))
        pipeline = stack.enter_context(Pipeline(cluster, server))
        subprocess.run(pipeline.database.pgbench("--initialize", "--init-steps=tp"), check=True, timeout=120)
        pipeline.upstream(
            f"insert into pgbench_accounts select i, 1, 0 from generate_series(1, {accounts}) i",
            "insert into pgbench_tellers select i, 1, 0, repeat('x', 84) from generate_series(1, 10) i",
            "insert into pgbench_branches values (1, 0)",
        )
        (script := tmp_path / "transfer.sql").write_text(TRANSFER)
        numbers, view = itertools.count(), pipeline.target("totals")

        def start_load():
            load = f"--file={script}", f"--define=accounts={accounts}", f"--rate={rate}"
            command = pipeline.database.pgbench(*load, "--no-vacuum", "--client=3", "--time=3600")
            stack.callback(Process(command, tmp_path / "pgbench.log").kill)

        def kill_command():
            pipeline.command.kill()
            pipeline.command.start()

        def kill_node(node):
            node.kill()
            pipeline.catch_up()
            node.start()

        def crash_upstream():
            server.crash()
            server.start()
            start_load()

        def migrate():
            pipeline.upstream(f"alter table pgbench_tellers add c{next(numbers)} int default 1")

        start_load()
        # The totals need a row of each table.
        wait_until(lambda: pipeline.upstream("select 1 from pgbench_history"), 60, "the load runs")
        pipeline.follow()
        amounts = " union all ".join(
            f"select '{name}' as kind, {column} as amount from {pipeline.target('pgbench_' + name)}"
            for name, column in BALANCES.items()
        )
        totals = f"select kind, sum(amount) as total from ({amounts}) group by kind"
        pipeline.sql(f"create materialized view {view} with (refresh_interval = '100 milliseconds') as {totals}")
        seen = {totals: set(), f"from {view}": set()}

        def read(_=None):
            for query, results in seen.items():
                with contextlib.suppress(*REFUSED):
                    results.add(frozenset(total for _, total in pipeline.sql(query)))

        def wait_for_progress():
            has_caught_up = pipeline.mark()
            pipeline.command.wait_until(lambda: read() or has_caught_up(), "the source has caught up")
            assert "copied again" not in pipeline.command.output()
            read()
            counts = {query: len(results) for query, results in seen.items()}
            pipeline.command.wait_until(lambda: read() or all(len(seen[x]) > counts[x] for x in seen), "totals change")

        faults = [kill_command, lambda: kill_node(cluster.leader()), crash_upstream, migrate] * rounds
        faults += [lambda node=node: kill_node(node) for node in cluster.nodes if is_large]
        with repeating(read) if is_large else contextlib.nullcontext():
            for fault in random.Random(rounds).sample(faults, len(faults)):
                fault()
                wait_for_progress()
        assert [each for results in seen.values() for each in results if len(each) != 1] == []
        # This ends the load.
        server.stop()
        server.start()
        pipeline.wait_rows(table="pgbench_tellers")
        pipeline.check(*tables)
        pipeline.sql(f"refresh materialized view {view}")
        assert pipeline.rows("totals") == pipeline.sql(totals)


@pytest.mark.slow
@pytest.mark.parametrize(("count", "width"), [(1_000_000, 1), (3000, 3200), (60, 62_500)])
def test_large_snapshots_and_transactions_fit_in_256_mib_while_the_cluster_stalls(make_cluster, server, count, width):
    with Pipeline(make_cluster(size=1), server) as pipeline:
        rows = f"insert into t select i, 0, repeat(md5(i::text), {width}) from generate_series(1, {count}) i"
        summary = "count(*), sum(id), sum(n), sum(length(v))"
        pipeline.publish("create table t (id int primary key, n int, v text)")
        pipeline.upstream("alter table t alter v set storage external", rows)
        pipeline.start()
        pipeline.check(columns=summary, seconds=600)
        pipeline.node.pause()
        pipeline.upstream(f"truncate t; {rows}; update t set n = 1")
        blocked = "select exists (select from pg_stat_activity where wait_event = 'WalSenderWriteData')"
        pipeline.command.wait_until(
            lambda: pipeline.database.value(blocked) or "retrying" in pipeline.command.output(),
            "PostgreSQL has to wait",
            600,
        )
        pipeline.node.resume()
        pipeline.check(columns=summary, seconds=600)
        peak = pipeline.command.process.peak_resident_bytes()
        print(f"peak memory: {peak >> 20} MiB")
        assert 0 < peak <= 256 << 20


def test_a_rename_stops_its_table_until_the_source_has_the_role_admin(server, tmp_path):
    cluster = SharedCluster(tmp_path / "cluster", size=1)
    for role in ("writer", "admin"):
        (tmp_path / role).write_text(cluster.token(f"source_{role}", role))
    with cluster, Pipeline(cluster, server) as pipeline:
        pipeline.sql(f"create schema {pipeline.name}")
        pipeline.options = ["--token-file", tmp_path / "writer"]
        pipeline.follow(TABLE)
        pipeline.upstream("alter table t rename to u; delete from u where id = 1")
        pipeline.problem("renamed upstream", "role admin")
        pipeline.catch_up()
        assert pipeline.rows("u") is None
        with pipeline.stopped():
            pipeline.options = ["--token-file", tmp_path / "admin"]
        pipeline.check("u")
        assert pipeline.rows("t") is None


@pytest.mark.slow
def test_a_standby_takes_over_from_a_command_that_hangs(pipeline):
    pipeline.follow(TABLE)
    active = pipeline.command
    pipeline.start().process.wait_for_line("waiting to take over")
    active.process.signal(signal.SIGSTOP)
    pipeline.upstream("insert into t values (3, 'three')")
    pipeline.check()
    active.process.signal(signal.SIGCONT)
    active.process.wait_for_line("waiting to take over")
    pipeline.upstream("insert into t values (4, 'four')")
    pipeline.check()
