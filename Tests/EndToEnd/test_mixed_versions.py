"""An earlier release beside this version, in one cluster.

`MARBLE_EARLIER` names the earlier `marble` programs from the oldest to the newest, separated by colons; `make
upgrade` builds them. A cluster can be taken back to 0.2.0 or any later release.
"""

import json
import subprocess

import ledgers
import pyarrow as pa
import pytest
from data import EVENTS, events
from load import Client, Writing, check_rows, start_writers, wait_for_calls, wait_for_progress
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, create_table, keyed, read, read_system, status_of, write
from rig.commands import at, marble
from rig.placement import join, wait_settled
from rig.processes import binary, wait_until
from rig.reasons import action, get, put, reason_of
from rig.releases import COMMITS_BEFORE_0_2, COMMITS_BEFORE_0_3, COMMITS_SINCE_0_3, COMMITS_SINCE_0_4, EARLIER, name
from rig.shards import partitioned, shards_of, wait_balanced
from rig.sql import begin, sql
from rig.table_files import compact, wait_written

FAST = ["--election-timeout-ms", "600", "--heartbeat-interval-ms", "100"]

pytestmark = pytest.mark.skipif(
    not EARLIER, reason="MARBLE_EARLIER isn't set; make upgrade does it"
)


each_release = pytest.mark.parametrize("earlier", EARLIER, ids=name)
# Version 0.3.0 brought partitioned tables. Its first release has every shard on every node.
BEFORE_0_3 = [each for each in EARLIER if name(each) in COMMITS_BEFORE_0_3]
release_before = pytest.mark.parametrize("earlier", BEFORE_0_3[-1:], ids=name)
without_placement = pytest.mark.parametrize("earlier", [each for each in EARLIER if name(each) == "77b5527"], ids=name)
release_0_3 = pytest.mark.parametrize("earlier", [each for each in EARLIER if name(each) == "0177f23"], ids=name)
since_0_3 = pytest.mark.parametrize("earlier", [each for each in EARLIER if name(each) in COMMITS_SINCE_0_3], ids=name)
release_0_4 = pytest.mark.parametrize("earlier", [each for each in EARLIER if name(each) == "9d654d8"], ids=name)
since_0_4 = pytest.mark.parametrize("earlier", [each for each in EARLIER if name(each) in COMMITS_SINCE_0_4], ids=name)
# Version 0.2.0 brought changes by SQL, changes of the members, and backups.
BEFORE_0_2 = [each for each in EARLIER if name(each) in COMMITS_BEFORE_0_2]
last_before_0_2 = pytest.mark.parametrize("earlier", BEFORE_0_2[-1:], ids=name)


def old_cluster(make_cluster, earlier, size=3):
    cluster = make_cluster(size=size, flags=[*FAST, "--snapshot-distance", "200"], start=False)
    for node in cluster.nodes:
        node.program = earlier
    return cluster.start()


def ids(node):
    return sorted(read(node, "rows").column("id").to_pylist())


class Checking(Client):
    """Reads all rows, and expects those once that were acknowledged before."""

    def __init__(self, cluster, number, writers):
        super().__init__(cluster, number)
        self.writers = writers

    def call(self, client):
        expected = [each.rows for each in self.writers]
        ticket = flight.Ticket(b'{"table": "rows", "columns": ["id"]}')
        found = client.do_get(ticket, TIMEOUT).read_all().column("id").to_pylist()
        check_ids(found, expected)


def check_ids(found, expected):
    """Fails unless all expected ids are there, and none twice."""
    ids = set(found)
    assert len(ids) == len(found), f"{len(found) - len(ids)} rows are there twice"
    lost = sum(len(rows) - len(ids.intersection(rows)) for rows in expected)
    assert lost == 0, f"{lost} acknowledged rows are missing"


def start_clients(cluster):
    create_table(cluster.nodes[0], "rows", EVENTS, ["id"])
    writers = [Writing(cluster, number) for number in range(2)]
    clients = [*writers, *(Checking(cluster, number, writers) for number in range(2))]
    for client in clients:
        client.start()
    return clients


def restart_with(node, program):
    assert node.terminate() == 0
    node.program = program
    wait_until(node.start().is_serving, 60, f"{node.endpoint} serves")


def replace_programs(cluster, program, clients):
    """Has all nodes run a program, one after the other, while clients go on."""
    for node in cluster.nodes:
        wait_for_calls(clients, 20)
        restart_with(node, program)
    wait_for_calls(clients, 20)


def finish(cluster, clients):
    """Ends the clients, and checks the rows that each node has."""
    for client in clients:
        client.finish()
    expected = [client.rows for client in clients if isinstance(client, Writing)]
    contents = [read(node, "rows").replace_schema_metadata(None) for node in cluster.nodes]
    for each in contents:
        check_ids(each.column("id").to_pylist(), expected)
        assert each.sort_by("id").equals(contents[0].sort_by("id"))


@each_release
def test_a_cluster_is_upgraded_node_by_node_under_load(make_cluster, earlier):
    cluster = old_cluster(make_cluster, earlier)
    streams = start_writers(cluster, "streams", 1)
    clients = start_clients(cluster)
    replace_programs(cluster, None, clients)
    wait_for_progress(streams, 500)
    for stream in streams:
        stream.stop()
    finish(cluster, clients)
    check_rows(cluster, "streams", streams)


def query(node, statement):
    ticket = flight.Ticket(json.dumps({"sql": statement}).encode())
    with connected(node) as client:
        return client.do_get(ticket, TIMEOUT).read_all()


def back_up(node, directory):
    backup = [binary("marble"), "backup", directory / "backups", "--endpoint", node.endpoint]
    subprocess.run(backup, check=True, capture_output=True, text=True)


@pytest.mark.parametrize("earlier", [each for each in EARLIER if name(each) in ("4c91bd0", *COMMITS_SINCE_0_3)], ids=name)
def test_an_upgraded_cluster_is_taken_back_under_load(make_cluster, tmp_path, earlier):
    cluster = old_cluster(make_cluster, earlier)
    streams = start_writers(cluster, "streams", 1)
    clients = start_clients(cluster)
    replace_programs(cluster, None, clients)
    # None of this stands in the way.
    node = cluster.nodes[0]
    query(node, "create table notes (id bigint primary key, text varchar)")
    query(node, "insert into notes values (1, 'one'), (2, 'two')")
    assert query(node, "select count(*) as n from notes").column("n").to_pylist() == [2]
    back_up(node, tmp_path)
    # The snapshots have the tables of the clients' sessions, which earlier releases can't read.
    marble("store", "discard-log", "--forget-imports", *at(node))
    replace_programs(cluster, earlier, clients)
    wait_for_progress(streams, 500)
    for stream in streams:
        stream.stop()
    finish(cluster, clients)
    check_rows(cluster, "streams", streams)
    for node in cluster.nodes:
        assert read(node, "notes").num_rows == 2


def update_and_take_back(cluster, earlier):
    """Changes rows in a way that the release before doesn't know, and has a node run that."""
    leader = cluster.leader()
    create_table(leader, "rows", EVENTS, ["id"])
    write(leader, "rows", events(0, 10))
    query(leader, "update rows set name = 'new' where id < 5")
    node = next(iter(cluster.followers()), leader)
    node.terminate()
    node.program = earlier
    return node.start()


@last_before_0_2
def test_a_node_that_is_taken_back_stops_at_what_it_does_not_know(make_cluster, earlier):
    node = update_and_take_back(make_cluster(flags=FAST), earlier)
    with pytest.raises(flight.FlightUnavailableError):
        read(node, "rows")
    assert not node.is_serving()
    node.terminate()
    node.program = None
    node.start()
    names = read(node, "rows").sort_by("id").column("name").to_pylist()
    assert names[:5] == ["new"] * 5


@last_before_0_2
def test_a_node_that_is_taken_back_says_what_it_does_not_know(make_cluster, earlier):
    # The only node surely has the entry in its log.
    node = update_and_take_back(make_cluster(size=1, flags=FAST), earlier)

    def says_why():
        log = act(node, "health")["components"]["log"]
        return "which this version doesn't know" in log.get("reason", "")

    wait_until(says_why, 60, "the node says why it doesn't serve")


@release_before
def test_what_snapshots_cover_does_not_stand_in_the_way(make_cluster, earlier):
    cluster = make_cluster(flags=[*FAST, "--snapshot-distance", "50"])
    leader = cluster.leader()
    for table in ("rows", "emptied"):
        create_table(leader, table, EVENTS, ["id"])
        write(leader, table, events(0, 10))
    query(leader, "update rows set name = 'new' where id < 5")
    query(leader, "alter table rows alter column id type decimal(38, 0)")
    query(leader, "truncate emptied")
    last = status_of(leader)["groups"][0]["last_index"]

    def is_covered():
        write(leader, "emptied", [events(row, 1) for row in range(20)])
        groups = [status_of(node)["groups"][0] for node in cluster.nodes]
        return all(group["first_index"] > last for group in groups)

    wait_until(is_covered, 60, "no log has the changes any more")
    expected = read(leader, "rows").sort_by("id")
    for node in cluster.nodes:
        node.terminate()
        node.program = earlier
        node.start()
        wait_until(node.is_serving, 60, f"{node.endpoint} serves")
    for node in cluster.nodes:
        assert read(node, "rows").sort_by("id").to_pylist() == expected.to_pylist()
        assert read(node, "emptied").num_rows == 20


def hand_over(leader, node):
    """A leader of the earlier version refuses until a node that has just started may vote."""

    def accepted():
        try:
            act(leader, "transfer_leadership", {"node_id": node.number})
        except flight.FlightUnavailableError as error:
            if "may not vote" not in str(error):
                raise
            return False
        return True

    wait_until(accepted, 10, "the node may vote")


def make_leader(cluster, node):
    if (leader := cluster.leader()) is not node:
        hand_over(leader, node)
    wait_until(lambda: cluster.leader() is node, 30, "it leads")


@each_release
def test_both_versions_lead_and_follow(make_cluster, earlier):
    cluster = old_cluster(make_cluster, earlier)
    new = cluster.nodes[0]
    new.terminate()
    new.program = None
    new.start()
    first = 0
    for node in (new, cluster.nodes[1], new):
        make_leader(cluster, node)
        for each in cluster.nodes:
            write(each, "rows", events(first, 50))
            first += 50
        for each in cluster.nodes:
            assert ids(each) == list(range(first))
    # What only one version knows is refused until all have it.
    if earlier in BEFORE_0_2:
        with pytest.raises(Exception, match="not all nodes (know|are known to support)"):
            act(new, "add_member", {"endpoint": "127.0.0.1:9"})
        with pytest.raises(Exception, match="not all nodes (know|are known to support) witnesses"):
            act(new, "add_member", {"endpoint": "127.0.0.1:9", "witness": True})
    for node in cluster.nodes:
        node.kill()
    cluster.start()
    assert ids(cluster.nodes[2]) == list(range(first))


@release_before
def test_partitioned_tables_need_all_nodes_upgraded(make_cluster, earlier):
    cluster = old_cluster(make_cluster, earlier)
    write(cluster.nodes[0], "ordinary", events(0, 10))
    batch = events(0, 1000).cast(partitioned(keyed(EVENTS, "id")))

    first, second, last = cluster.nodes
    restart_with(first, None)
    restart_with(second, None)
    # A leader of the earlier release would ignore the metadata and create an ordinary table.
    for leader in (last, first):
        make_leader(cluster, leader)
        for node in (first, second):
            assert reason_of(node, put("rows", batch)) == "upgrade_required"
            with pytest.raises(ValueError, match="(?i)upgrade"):
                create_table(node, "rows", batch.schema, ["id"])
            assert [each["name"] for each in act(node, "tables")["tables"]] == ["ordinary"]
            assert shards_of(node) == []

    restart_with(last, None)

    def is_accepted():
        try:
            return write(second, "rows", batch)
        except ValueError as error:
            # The leader learns the release of a node shortly after that node starts.
            assert "upgrade" in str(error).lower()
            return None

    wait_until(is_accepted, 30, "the table is created")
    assert wait_balanced(cluster) == {1: 4, 2: 4, 3: 4}
    for node in cluster.nodes:
        assert ids(node) == list(range(1000))
        assert sum(each["rows"] for each in shards_of(node)) == 1000
        assert read(node, "ordinary").num_rows == 10


@pytest.mark.parametrize("earlier", BEFORE_0_2, ids=name)
def test_a_backup_names_a_node_that_has_none(make_cluster, tmp_path, earlier):
    node = old_cluster(make_cluster, earlier).nodes[0]
    with pytest.raises(subprocess.CalledProcessError) as refusal:
        back_up(node, tmp_path)
    assert refusal.value.returncode == 1
    assert f"{node.endpoint}: the node is of a release without backups" in refusal.value.stderr


@without_placement
def test_five_nodes_with_all_shards_are_distributed_by_a_rolling_upgrade(make_cluster, earlier):
    cluster = old_cluster(make_cluster, earlier, size=5)
    with ledgers.writing(cluster) as ledger:
        for node in cluster.nodes:
            ledger.wait_for_progress()
            restart_with(node, None)
        balance = wait_settled(cluster)
        ledger.wait_for_progress()
    assert {len(each["replicas"]) for each in balance["shards"]} == {3}
    for node in cluster.nodes:
        ledgers.assert_rows(read(node, ledgers.TABLE), ledger.rows, node)


@since_0_3
def test_a_node_that_is_taken_back_replays_records_that_carry_their_rows(make_cluster, earlier):
    cluster = make_cluster()
    create_table(cluster.leader(), "rows", partitioned(keyed(EVENTS, "id")), ["id"])
    node = cluster.followers()[0]
    for number in range(20):
        if number == 10:
            node.kill()
        write(cluster.leader(), "rows", events(number, 1))
    node.program = earlier
    node.start()
    wait_until(node.is_serving, 60, f"{node.endpoint} serves")
    assert ids(node) == list(range(20))


@since_0_3
def test_both_versions_serve_a_distributed_table(make_cluster, earlier):
    cluster = make_cluster(size=5, flags=["--election-timeout-ms", "3000"], start=False)
    for node in cluster.nodes[:3]:
        node.program = earlier
    cluster.start()
    sql(cluster.nodes[0], "create table rows (id bigint primary key, n bigint) partitioned by (id)")
    assert {len(each["replicas"]) for each in wait_settled(cluster)["shards"]} == {3}
    count = 0
    for leader in (cluster.nodes[0], cluster.nodes[4]):
        make_leader(cluster, leader)
        for node in (cluster.nodes[1], cluster.nodes[3]):
            write(node, "rows", pa.record_batch({"id": range(count, count + 50), "n": [0] * 50}))
            sql(node, f"update rows set n = n + 1 where id >= {count}")
            with pytest.raises(pa.ArrowException, match="already"):
                sql(node, f"insert into rows (id) values ({count})")
            sql(node, f"alter table rows add column c{count} bigint")
            sql(node, "alter table rows rename to renamed")
            sql(node, "alter table renamed rename to rows")
            count += 50
        for node in cluster.nodes:
            assert read(node, "rows").column("n").to_pylist() == [1] * count


@release_0_3
def test_large_changes_positions_and_views_need_all_nodes_upgraded(make_cluster, earlier):
    cluster = make_cluster(size=5, flags=["--election-timeout-ms", "3000"], start=False)
    old, new = cluster.nodes[0], cluster.nodes[4]
    old.program = earlier
    cluster.start()
    sql(new, "create table rows (id bigint primary key) partitioned by (id)")
    sql(new, "create table large (id bigint primary key, body varchar)")
    assert {len(each["replicas"]) for each in wait_settled(cluster)["shards"]} == {3}
    position = {"positions": [{"name": "offset", "value": "1"}]}
    create_view = "create materialized view total as select count(*) as n from rows"

    def insert_everywhere():
        count = len(ids(new))
        for node in cluster.nodes:
            # Large inserts are checked by the shards' leaders.
            for size in (1, 5000):
                write(node, "rows", pa.record_batch({"id": range(count, count + size)}), "insert")
                count += size
                with pytest.raises(pa.ArrowException, match="already"):
                    write(node, "rows", pa.record_batch({"id": range(count - 1, count + size)}), "insert")
        assert ids(old) == ids(new) == list(range(count))

    def commit_20_mb():
        transaction = begin(new)
        for statement in ("insert into large select range, repeat('x', 10000) from range(2000)", "commit"):
            sql(new, statement, transaction=transaction)

    for leader in (old, new):
        make_leader(cluster, leader)
        insert_everywhere()
        with pytest.raises(pa.ArrowException, match=r"limit of 16\.0 MiB"):
            commit_20_mb()
        # The old leader rejects the key as unknown.
        expected = "invalid_argument" if leader is old else "upgrade_required"
        assert reason_of(new, action("write_tables", **position)) == expected
        assert reason_of(new, get(sql=create_view)) == "upgrade_required"
        assert read(old, "large").num_rows == 0

    restart_with(old, None)

    def is_accepted():
        try:
            return act(new, "write_tables", position)
        except ValueError as error:
            # The leader learns the release of a node shortly after that node starts.
            assert "upgrade" in str(error).lower()
            return None

    wait_until(is_accepted, 30, "the position is set")
    commit_20_mb()
    sql(new, create_view)
    insert_everywhere()
    sql(old, "refresh materialized view total")
    for node in cluster.nodes:
        assert read(node, "total").to_pylist() == [{"n": len(ids(node))}]
        assert read(node, "large", columns=["id"]).num_rows == 2000
        assert [each["value"] for each in act(node, "positions")["positions"]] == ["1"]


@release_0_4
def test_holds_wait_for_the_last_node_and_can_be_taken_back(make_cluster, earlier):
    cluster = make_cluster(flags=["--election-timeout-ms", "3000"], start=False)
    cluster.nodes[0].program = earlier
    old, new, _ = cluster.start().nodes
    sql(old, "create table rows (id bigint primary key)")
    act(old, "write_tables", {"positions": [{"name": "app.sink", "value": "rows"}]})
    create = action("hold_changes", name="app", table="rows")
    for leader in (old, new):
        make_leader(cluster, leader)
        assert reason_of(new, create) == "upgrade_required"
        # While any journal exists, a new leader adds a commit time to a replacement.
        sql(new, "create or replace table kept with (keep_changes = '1 hour') as select 1 as id")
    assert sql(old, "from kept") == [(1,)]
    restart_with(old, None)
    cluster.wait_applied()
    call_all(cluster.leader(), [create, action("hold_changes", name="app", remove=True)])
    discard_log(new)
    restart_with(old, earlier)
    assert [each["value"] for each in act(old, "positions")["positions"]] == ["rows"]


@since_0_4
def test_both_versions_maintain_each_other_s_views_and_counters(make_cluster, earlier):
    cluster = make_cluster(flags=["--election-timeout-ms", "3000"], start=False)
    for node in cluster.nodes:
        node.program = earlier
    new, old, last = cluster.start().nodes
    sql(old, "create table sales (id bigint generated always as identity primary key, shop bigint, amount bigint)")
    totals = "select shop, count(*) as n, max(amount) as peak from sales group by shop"
    views = []
    count = 0

    def add_view(node):
        views.append(f"totals_{len(views)}")
        sql(node, f"create materialized view {views[-1]} as {totals}")

    def write_and_compare():
        nonlocal count
        for node in cluster.nodes:
            sql(node, f"insert into sales (shop, amount) values ({count % 2}, {count})")
            count += 1
            for view in views:
                sql(node, f"refresh materialized view {view}")
                assert sql(node, f"select * from {view}") == sql(node, totals), (view, node.number)
        assert sql(old, "select count(*) from sales") == [(count,)]

    add_view(old)
    sql(old, "create materialized view copied as from totals_0")
    views.insert(0, "copied")
    write_and_compare()
    restart_with(new, None)
    for leader in (old, new):
        make_leader(cluster, leader)
        add_view(new)
        add_view(old)
        write_and_compare()
    restart_with(old, None)
    restart_with(last, None)
    write_and_compare()
    # The earlier release must not apply the changes again that a view has consumed in a shared commit.
    marble("store", "discard-log", "--forget-imports", "--endpoint", new.endpoint)
    restart_with(new, earlier)
    write_and_compare()


@since_0_4
@pytest.mark.parametrize("leader", [0, 2], ids=["old", "new"])
def test_both_versions_write_the_same_files_after_a_split(make_cluster, earlier, leader):
    cluster = make_cluster(flags=["--election-timeout-ms", "3000"], start=False)
    cluster.nodes[0].program = cluster.nodes[1].program = earlier
    node = cluster.start().nodes[leader]
    make_leader(cluster, node)
    sql(node, "create table rows (id bigint primary key, n bigint) partitioned by (id)")
    sql(node, "insert into rows select range, 0 from range(50000)")
    compact(cluster, "rows", 50_000)
    join(cluster, 3)
    # The split divides both files with dead rows and memtables.
    sql(node, "update rows set n = 1 where id % 5 = 0")
    join(cluster)
    assert wait_settled(cluster, 240)["shard_count"] == 24
    wait_written(cluster)

    def have_three_copies():
        # A file's name ends with the checksum of its rows.
        names = [name for each in cluster.nodes for name in read_system(each, "sstables")["file"].to_pylist()]
        return {names.count(name) for name in names} == {3}

    wait_until(have_three_copies, 60, "all replicas have the same files")
    for each in cluster.nodes:
        assert sql(each, "select count(*), sum(n) from rows") == [(50_000, 10_000)]


@since_0_4
def test_both_versions_journal_large_changes_and_expire_rows(make_cluster, earlier):
    cluster = make_cluster(flags=["--election-timeout-ms", "3000"], start=False)
    old, _, new = cluster.nodes
    old.program = earlier
    cluster.start()
    sql(new, "create table rows (id bigint primary key, n bigint, body varchar) with (keep_changes = '1 hour')")
    sql(new, "insert into rows select range, 0, repeat('x', 10000) from range(2000)")
    sql(new, "create materialized view total as select sum(n) as n from rows")
    sql(new, "create table readings (taken timestamp) with (retention = '1 minute', retention_column = 'taken')")

    def change(leader, number):
        make_leader(cluster, leader)
        sql(leader, f"update rows set n = {number}, body = repeat('{number}', 10000)")
        sql(leader, "insert into readings values ('2000-01-01'), ('2200-01-01')")
        sql(leader, "refresh materialized view total")
        for node in cluster.nodes:
            assert sql(node, "select n from total") == [(2000 * number,)]
            wait_until(lambda node=node: read(node, "readings").num_rows == number, 30, "the old reading has expired")

    change(old, 1)
    change(new, 2)
    restart_with(old, None)
    change(new, 3)
    discard_log(new)
    restart_with(old, earlier)
    change(new, 4)
    change(old, 5)


@release_0_4
def test_earlier_views_follow_their_sources_only_after_the_upgrade(make_cluster, earlier):
    cluster = old_cluster(make_cluster, earlier)
    new, *others = cluster.nodes
    for statement in (
        "create schema s",
        "create table s.t as select date '2001-01-01' as day, 1 as n",
        "create materialized view s.copied (seen) as from t",
        "alter table s.t add note text",
        "create view plain as select day, n, note from s.t",
        "create materialized view daily with (freeze_after = '1 day') as select day, max(n) n from plain group by all",
        "create materialized view whole with (refresh = 'full') as select n from s.t",
        "delete from s.t",
    ):
        sql(new, statement)
    restart_with(new, None)

    def is_renamed():
        try:
            return sql(new, "alter table s.t rename n to m") is not None
        except pa.ArrowException as error:
            if "depends on it" not in str(error):
                raise
            return False

    for leader in (new, others[0]):
        make_leader(cluster, leader)
        assert not is_renamed()
    for node in others:
        restart_with(node, None)
    make_leader(cluster, new)
    wait_until(is_renamed, 60, "all nodes know of the upgrade")
    for action_text in ("drop note", "alter m type bigint", "rename to u"):
        sql(new, f"alter table s.t {action_text}")
    sql(new, "insert into s.u values ('2200-01-01', 5000000000)")
    for node in cluster.nodes:
        for view, frozen in {"s.copied": [], "daily": [(1,)], "whole": []}.items():
            sql(node, f"refresh materialized view {view}")
            assert sql(node, f"select n from {view}") == [*frozen, (5_000_000_000,)]


@release_0_4
def test_the_retention_of_a_rollup_waits_for_the_upgrade(make_cluster, earlier):
    cluster = old_cluster(make_cluster, earlier)
    new, *others = cluster.nodes
    rollup = "materialized view daily with (freeze_after = '1 day') as select day, count(*) from readings group by all"
    retain = "alter table daily set (retention = '30 days', retention_column = 'day')"
    recompute = "refresh materialized view daily from '2001-01-01' to '2002-01-01' force"
    sql(new, "create table readings as select date '2001-01-01' as day")
    sql(new, f"create {rollup}")
    restart_with(new, None)
    for statement, pattern in {
        retain: "upgrade|can't have retention",
        recompute: "upgrade",
        "create materialized view recent as from readings where day > current_date": "finish the upgrade",
    }.items():
        with pytest.raises(pa.ArrowException, match=pattern):
            sql(new, statement)
    for node in others:
        restart_with(node, None)
    sql(new, "insert into readings values ('2001-01-01')")

    def is_recomputed():
        try:
            return all(sql(node, recompute) for node in cluster.nodes)
        except pa.ArrowException as error:
            if "upgrade" not in str(error):
                raise
            return False

    wait_until(is_recomputed, 60, "all nodes know of the upgrade")
    assert sql(new, "select #2 from daily") == [(2,)]
    with pytest.raises(pa.ArrowException, match="CREATE OR REPLACE"):
        sql(new, retain)
    sql(new, f"create or replace {rollup}")
    sql(new, retain)
    wait_until(lambda: not any(sql(node, "from daily") for node in cluster.nodes), 60, "the bucket expires")


@release_0_4
def test_a_cluster_that_used_the_additions_of_0_5_is_taken_back(make_cluster, tmp_path, earlier):
    cluster = make_cluster(flags=["--election-timeout-ms", "3000"])
    leader = cluster.leader()
    (tmp_path / "rows.csv").write_text("id\n1\n2\n")
    marble("import", "rows", tmp_path / "rows.csv", *at(leader))
    # More sessions than the cluster retains move the import's session to the ledger.
    filler = pa.record_batch({"id": [0]})
    with connected(leader) as client:
        writer, _ = client.do_put(flight.FlightDescriptor.for_path("filler"), filler.schema)
        for number in range(4200):
            writer.write_with_metadata(filler, json.dumps({"session": f"job {number}", "sequence": 0}).encode())
        writer.close()
    for statement in (
        "create table readings (taken timestamp, amount bigint)",
        "create materialized view positive as select taken, amount from readings where amount > 0",
        "create materialized view daily with (freeze_after = '1 day') as"
        " select date_trunc('day', taken) as day, sum(amount) as total from positive group by all",
        "insert into readings values ('2200-01-01', 1)",
        "refresh materialized view daily",
    ):
        sql(leader, statement)
    # Above 5,000 positions, commits select the limits per schema.
    names = [f"p{number}" for number in range(5100)]
    for some in (names[:-1], names[-1:]):
        act(leader, "write_tables", {"positions": [{"name": each, "value": "1"} for each in some]})

    act(leader, "write_tables", {"positions": [{"name": each, "expected": "1", "remove": True} for each in names[:200]]})
    marble("store", "discard-log", "--forget-imports", *at(leader))
    for node in cluster.nodes:
        restart_with(node, earlier)
        sql(node, "insert into readings values ('2200-01-01', 1)")
    for node in cluster.nodes:
        sql(node, "refresh materialized view daily")
        assert (ids(node), sql(node, "select total from daily")) == ([1, 2], [(4,)])


@since_0_4
def test_replaced_views_and_dropped_columns_allow_a_downgrade(make_cluster, earlier):
    (node,) = make_cluster(size=1).nodes
    views = {
        "plain": ("incremental", "select n from t"),
        "nested": ("full", "select n from (select n, k from t)"),
        "counted": ("full", "select count(*) from plain"),
    }
    sql(node, "create table t (k int primary key, n int, note text)")
    for view, (mode, query) in views.items():
        for _ in range(2):
            sql(node, f"create or replace materialized view {view} with (refresh = '{mode}') as {query}")
    sql(node, "alter table t drop note")
    assert sql(node, "from marble.materialized_views where plan_version = 2") == []
    marble("store", "discard-log", "--forget-imports", *at(node))
    sql(node, "insert into t values (7, 2)")
    sql(node, "refresh materialized view plain")
    restart_with(node, earlier)
    sql(node, "update t set n = 1")
    for view in views:
        sql(node, f"refresh materialized view {view}")
        assert sql(node, f"from {view}") == [(1,)]


#: What 0.4.0 added to the log, apart from large commits and the memtable scale.
ADDITIONS = [
    get(sql="create materialized view total as select count(*) as n from rows"),
    get(sql="create sequence numbers"),
    get(sql="create table identities (id bigint generated always as identity primary key)"),
    get(sql="create table computed (id bigint primary key, twice bigint generated always as (2 * id) stored)"),
    get(sql="create table children (id bigint primary key, parent bigint references children (id) not enforced)"),
    get(sql="create table versioned (id bigint primary key, step bigint) with (version_column = 'step')"),
    get(sql="alter table steps set (version_column = 'step')"),
    get(sql="alter table notes drop constraint positive"),
    action("write_tables", truncate=["notes"]),
    action("write_tables", positions=[{"name": "offset", "value": "1"}]),
]
#: The section "Returning to 0.3.0" of docs/operations/downgrading.md.
REMOVALS = [
    action("write_tables", positions=[{"name": "offset", "expected": "1", "remove": True}]),
    get(sql="drop materialized view total"),
    get(sql="drop sequence numbers"),
    *(get(sql=f"drop table {each}") for each in ("identities", "computed", "children", "versioned", "steps")),
    action("pause_balance"),
]


def call_all(node, calls):
    with connected(node) as client:
        for call in calls:
            call(client)


def memtable_scales(nodes):
    return [each["value"] for node in nodes for each in act(node, "metrics")["metrics"] if each["name"] == "table_memtable_scale"]


def cover_by_snapshots(cluster):
    """Writes until no node's log has any of the present entries. Unlike `discard_log`, this works with old nodes."""
    last = status_of(cluster.leader())["groups"][0]["last_index"]

    def is_covered():
        write(cluster.leader(), "filler", [events(row, 1) for row in range(20)])
        return all(status_of(node)["groups"][0]["first_index"] > last for node in cluster.nodes)

    wait_until(is_covered, 120, "snapshots cover the entries")


def discard_log(node):
    marble("store", "discard-log", "--forget-imports", *at(node))


@release_0_3
def test_a_distributed_cluster_gains_the_new_commands_with_its_last_node_and_can_be_taken_back(make_cluster, tmp_path, earlier):
    cluster = make_cluster(size=5, flags=["--election-timeout-ms", "3000", "--snapshot-distance", "50"], start=False)
    for node in cluster.nodes:
        node.program = earlier
    *upgraded, last = cluster.start().nodes
    first = upgraded[0]
    sql(first, "create table rows (tenant bigint, id bigint, a bigint, b bigint, primary key (tenant, id)) partitioned by (tenant)")
    sql(first, "create table steps (id bigint primary key, step bigint)")
    sql(first, "create table notes (id bigint primary key, constraint positive check (id > 0))")
    create_table(first, "filler", EVENTS, ["id"])
    wait_settled(cluster)
    count = 0

    def insert_and_read():
        """A node that has stopped at an entry fails this."""
        nonlocal count
        added = range(count, count + 100)
        columns = {"tenant": [each % 50 for each in added], "id": added, "a": added, "b": added}
        write(first, "rows", pa.record_batch(columns), "insert")
        count += len(added)
        for node in cluster.nodes:
            assert ids(node) == list(range(count))

    insert_and_read()
    for node in upgraded:
        restart_with(node, None)
    # The old leader rejects the table option and the keys of `write_tables` as unknown.
    for leader, reasons in ((last, {"upgrade_required", "invalid_argument"}), (first, {"upgrade_required"})):
        make_leader(cluster, leader)
        found = [reason_of(upgraded[1], call) for call in ADDITIONS]
        assert set(found) <= reasons, found
    # These two have no error to check: the leader must omit `prepare_unique` and `set_memtable_scale`.
    sql(first, "alter table rows add unique (tenant, a)")
    wait_settled(cluster)
    insert_and_read()
    cover_by_snapshots(cluster)
    assert "runs a release before 0.4.0" in marble("store", "discard-log", *at(first), code=1).stderr
    assert memtable_scales(upgraded) == [1] * 4

    restart_with(last, None)
    wait_until(lambda: min(memtable_scales(cluster.nodes)) > 1, 90, "the memtables are scaled")
    call_all(cluster.leader(), ADDITIONS)
    sql(first, "alter table rows add unique (tenant, b)")
    sql(first, "create table large as select range as id, repeat('x', 10000) as body from range(2000)")
    transaction = begin(first)
    for statement in ("insert into large select id + 2000, body from large", "commit"):
        sql(first, statement, transaction=transaction)
    insert_and_read()
    sql(first, "refresh materialized view total")
    assert read(last, "total").to_pylist() == [{"n": count}]
    discard_log(first)

    call_all(first, REMOVALS)
    wait_until(lambda: memtable_scales(cluster.nodes) == [1] * 5, 60, "the scale is reset")
    discard_log(first)
    for node in cluster.nodes:
        restart_with(node, earlier)
    act(first, "resume_balance")
    wait_settled(cluster)
    insert_and_read()
    for node in cluster.nodes:
        assert sql(node, "select count(*), min(length(body)) from large") == [(4000, 10000)]
        # A node that could not read its snapshot might have fetched another one.
        assert "damaged" not in node.process.output()
    for values in ("0, -1, 0, -1", "0, -1, -1, 0"):
        with pytest.raises(pa.ArrowException, match="violates the UNIQUE constraint"):
            sql(first, f"insert into rows values ({values})")
    for command in (["backup", tmp_path / "backups", "--endpoint", first.endpoint], ["verify", tmp_path / "backups"]):
        subprocess.run([earlier, *command], check=True)


@release_0_3
def test_a_node_that_is_taken_back_too_early_stops_and_loses_nothing(make_cluster, earlier):
    # The only node surely has the entry in its log, and cannot fetch a snapshot.
    (node,) = make_cluster(size=1).nodes
    write(node, "rows", events(0, 10))
    act(node, "write_tables", {"positions": [{"name": "offset", "value": "1"}]})
    write(node, "rows", events(10, 10))
    node.kill()
    node.program = earlier
    node.start(wait=False)

    def says_why():
        if node.running and "ready endpoint=" in node.process.output():
            return "which this version doesn't know" in act(node, "health")["components"]["log"].get("reason", "")
        return not node.running and "which this version doesn't know" in node.process.output()

    wait_until(says_why, 60, "the node reports the entry")
    node.terminate()
    node.program = None
    wait_until(node.start().is_serving, 60, "the node serves")
    assert ids(node) == list(range(20))
    assert [each["value"] for each in act(node, "positions")["positions"]] == ["1"]


@since_0_4
def test_the_list_of_work_reports_the_nodes_of_an_earlier_release(make_cluster, earlier):
    node = old_cluster(make_cluster, earlier).nodes[0]
    node.terminate()
    node.program = None
    node.start()
    assert sql(node, "select node, state from marble.activity") == [(1, "active"), (2, "upgrade required"), (3, "upgrade required")]


@pytest.mark.parametrize("earlier", [each for each in EARLIER if name(each) == "1befa78"], ids=name)
def test_the_holders_of_shards_refresh_views_once_all_nodes_are_upgraded(make_cluster, earlier):
    cluster = make_cluster(size=5, flags=["--election-timeout-ms", "3000"], start=False)
    for node in cluster.nodes[2:]:
        node.program = earlier
    new, old = cluster.start().nodes[0], cluster.nodes[4]
    sql(old, "create table events (usr bigint, id bigint, amount bigint, note varchar, primary key (usr, id)) partitioned by (usr)")
    wait_settled(cluster)
    query = "select usr, count(*) as n, max(amount) as peak from events group by usr"
    views = ["of_old", "of_new"]
    for node, view in zip((old, new), views):
        sql(node, f"create materialized view {view} partitioned by (*) with (refresh_interval = '1 day') as {query}")
    with pytest.raises(pa.ArrowException, match="all nodes"):
        sql(new, f"create materialized view refused partitioned by (usr) as {query}")

    def change(node, step):
        sql(node, f"insert or replace into events select range % 700, range, (range + {step}) % 13, 'note' from range({20_000 + step})")
        for view in views:
            sql(node, f"refresh materialized view {view}")
            assert sql(node, f"from {view} order by usr") == sql(node, f"{query} order by usr")

    def part_count():
        return next(each["value"] for each in act(new, "metrics")["metrics"] if each["name"] == "view_shard_refreshes_total")

    for step, node in enumerate((new, old, new)):
        change(node, step)
    assert part_count() == 0
    for node in cluster.nodes[2:]:
        restart_with(node, binary("marble"))
    steps = iter(range(3, 100))
    wait_until(lambda: change(new, next(steps)) or part_count() > 0, 60, "the holders refresh the released views")
    assert {each["builds"] for each in read_system(new, "materialized_views").to_pylist()} == {1}
    sql(new, f"create or replace materialized view of_old partitioned by (*) as {query}")
    assert 'Partitioned by: "usr"' in str(sql(new, "explain refresh materialized view of_old"))
    change(old, 100)
