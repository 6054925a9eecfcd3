"""PostgreSQL → view → PostgreSQL under pgbench, while every party is killed."""

import contextlib
import random
import subprocess

import pytest
from postgres_mirror import Mirror
from rig.ingest import Ingest
from rig.members import Foreigner
from rig.postgres import Postgres
from rig.processes import Process, binary
from rig.sink import Sink
from rig.sql import sql

BALANCES = """
    select 'accounts' as kind, aid as id, abalance::bigint as balance, 0::bigint as transfers from pgbench_accounts where abalance <> 0
    union all select 'tellers', tid, tbalance, 0 from pgbench_tellers
    union all select 'branches', bid, bbalance, 0 from pgbench_branches
    union all select 'history', tid, sum(delta)::bigint, count(*) from pgbench_history group by tid"""


@pytest.mark.slow
@pytest.mark.parametrize("rounds", [1, pytest.param(6, marks=pytest.mark.slow)])
def test_balances_agree_at_each_read_and_rows_at_the_end(make_cluster, tmp_path, rounds):
    cluster, chance = make_cluster(), random.Random(rounds)
    with contextlib.ExitStack() as stack:
        upstream = stack.enter_context(Postgres(tmp_path, fsync="off"))
        # A crash would lose recent commits if the sink accepted these settings.
        downstream = stack.enter_context(
            Postgres(tmp_path, fsync="off", synchronous_commit="off", wal_writer_delay="10s")
        )
        bank, copy = upstream.database, downstream.database
        subprocess.run(bank.pgbench("-iq"), check=True, capture_output=True)
        bank.sql("alter table pgbench_history add id bigserial primary key", "create publication bank for all tables")
        source = stack.enter_context(Ingest(cluster, "bank", "postgres", bank.url, "--publication", "bank"))
        source.wait_state("following")
        sql(cluster.leader(), f"create materialized view balances as {BALANCES}")
        sink = stack.enter_context(Sink(cluster, "app", "postgres", copy.url, "--table", "balances"))
        sink.wait_state("following")
        counts = [0]

        def transfer_count():
            totals = copy.sql("select sum(balance), sum(transfers) from balances group by kind")
            assert len({balance for balance, _ in totals}) == 1, totals
            counts.append(sum(count for _, count in totals))
            assert counts[-1] >= counts[-2]
            return counts[-1]

        def await_progress():
            goal = bank.value("select count(*) from pgbench_history") + chance.randint(10, 60)
            sink.wait_until(lambda: transfer_count() >= goal, "further transfers have arrived", 120)

        def start_load():
            process = Process(bank.pgbench("-n", "-c2", "-R200", "-T3600"), tmp_path / "pgbench.log")
            stack.callback(process.kill)
            return process

        load = start_load()
        parties = [sink, source, upstream, downstream, *cluster.nodes] * rounds
        for party in chance.sample(parties, len(parties)):
            await_progress()
            (party.crash if isinstance(party, Postgres) else party.kill)()
            if party in cluster.nodes:
                await_progress()
            party.start()
            if party is upstream:
                load.kill()
                load = start_load()
        await_progress()
        load.kill()
        sink.wait_until(lambda: sorted(copy.sql("table balances")) == sorted(bank.sql(BALANCES)), "the rows are equal")


def test_the_sink_fails_over_to_a_node_that_it_was_not_given(make_cluster, server):
    mirror = Mirror(make_cluster(), server)
    mirror.marble("create table @ (v int)")
    given = mirror.cluster.followers()[0]
    with mirror.sink() as sink:
        sink.kill()
        sink.command[-1] = given.endpoint
        sink.start()
        sink.wait_state("following")
        given.kill()
        mirror.marble("insert into @ values (1)")
        sink.wait_until(mirror.is_equal, "the row has arrived")


@pytest.mark.slow
def test_the_sink_learns_of_members_from_a_node_that_is_not_ready(make_cluster, server, tmp_path):
    mirror = Mirror(make_cluster(size=1), server)
    mirror.marble("create table @ (v int)", "insert into @ values (1)")
    # The cluster refuses a node with another node list. Unlike a node in an election, it never becomes ready.
    given = Foreigner(tmp_path / "refused", mirror.cluster, mirror.cluster.cluster_id).own
    with contextlib.ExitStack() as stack:
        stack.callback(given.start(wait=False).kill)
        given.wait_ready()
        command = [binary("marble"), "sink", "postgres", mirror.url, "--table", mirror.name, "--name", mirror.name]
        subprocess.run([*command, "--once", "--endpoint", given.endpoint], check=True, timeout=60)
        assert not given.is_serving()
    assert mirror.is_equal()
