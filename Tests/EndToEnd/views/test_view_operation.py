"""Materialized views in a cluster: concurrent clients, grants, failures, backups, shard moves and resources."""

from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pytest
from pyarrow import flight
from rig import placement
from rig.client import act, read, read_system, write
from rig.commands import marble
from rig.commits import SMALL_ENTRIES, archiving, in_parts, last_index, repeating, restart, restored
from rig.grants import SharedCluster
from rig.processes import wait_until
from rig.sql import REFUSED
from view_session import OFTEN, RARELY, TOTALS, files, in_new_schema, session

pytestmark = pytest.mark.cluster(flags=SMALL_ENTRIES)
#: Its build lasts for as long as `t` has a large `n`.
ENDLESS = "select id, (select sum(hash(x)) from range(n) r(x)) from t"


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.followers()[0], table) as own:
        yield own


def slow(*values):
    return pytest.param(*values, marks=pytest.mark.slow)


each_layout = pytest.mark.parametrize("layout", ["", slow("partitioned by (*)")], ids=["ordinary", "partitioned"])


def upserting(db, node):
    """Overwrites and adds rows of `t` for the duration of a block."""

    def step(number):
        rows = {"id": [number % 30, 1000 + number], "k": [number % 5] * 2, "n": [number % 17] * 2, "note": [""] * 2}
        write(node, db.stored("t"), pa.table(rows))

    return repeating(step)


def concurrently(db, count, work):
    """Calls `work` with a session and a number, on all nodes in turn."""

    def run(number):
        nodes = db.node.cluster.nodes
        with db.on(nodes[number % len(nodes)]) as own:
            return work(own, number)

    with ThreadPoolExecutor(count) as pool:
        return list(pool.map(run, range(count)))


def create_assorted(db, layout):
    db.create(clauses=OFTEN)
    db.create("joined", "select id, n, top from t left join v using (k)", f"{layout} {OFTEN}")
    db.create("spread", "select n, count(*), min(id) from t group by n", f"{layout} {OFTEN}")
    db.create("recomputed", TOTALS, "with (refresh = 'full', refresh_interval = '100 ms')")


def rebuilt(db):
    return [each["view"] for each in db.statuses() if each["refresh"] == "incremental" and each["builds"] != 1]


# Concurrent clients


def test_views_are_created_at_the_same_time_beside_writers(cluster, db):
    db.fill()
    with upserting(db, cluster.leader()):
        concurrently(db, 3, lambda own, number: own.create(f"v{number}"))
    db.check()
    assert rebuilt(db) == [] and db.indexes("t") == [["k"]]


def test_clients_that_create_the_same_view_all_find_it_filled(db):
    db.fill()

    def create(own, _):
        own.run(f"create materialized view if not exists v as {TOTALS}")
        return own.sql("from v")

    assert concurrently(db, 6, create) == [db.sql(TOTALS)] * 6
    assert len(db.statuses()) == 1
    concurrently(db, 6, lambda own, _: own.run("drop materialized view if exists v"))
    assert db.statuses() == db.indexes("t") == []


def test_competing_refreshes_count_each_acknowledged_write_once(db):
    db.fill(0, key="")
    db.create(clauses=OFTEN)

    def work(own, number):
        for count in range(1, 4):
            own.run(f"insert into t (k, n) values ({number}, 1)")
            assert (number, count, count, 1) in own.refreshed()

    concurrently(db, 4, work)
    db.check()
    assert rebuilt(db) == []


def test_readers_see_whole_commits_and_whole_replacements(cluster, db):
    db.fill(10)
    db.create("v", "select id, n, 0 as version from t", OFTEN)
    with db.on(cluster.leader()) as writer, db.on(cluster.followers()[1]) as reader:

        def look(number):
            if number % 5 == 0:
                reader.run("refresh materialized view v")
            rows = reader.query("from v") if number % 2 else read(reader.node, db.stored("v"))
            assert sorted(rows["n"].to_pylist()) == list(range(10))
            (version,) = set(rows["version"].to_pylist())
            return version

        with repeating(lambda _: writer.run("update t set n = (n + 1) % 10")), repeating(look) as versions:
            for version, clauses in enumerate([OFTEN, "with (refresh = 'full')", OFTEN], start=1):
                db.replace("v", f"select id, n, {version} as version from t", clauses)
    assert versions == sorted(versions) and versions[-1] == 3
    db.check()


@pytest.mark.parametrize("ending", ["cancel", "drop"])
def test_a_build_is_visible_and_can_be_ended(db, ending):
    db.fill(1)
    db.run("update t set n = 1e15")
    with ThreadPoolExecutor(1) as pool, db.on(db.node) as creator:
        creation = pool.submit(creator.create, "v", ENDLESS, "with (refresh = 'full')")
        wait_until(lambda: creation.done() or db.statuses(), 60, "the build has begun")
        assert db.status()["state"] == "building" and db.sql("show tables") == [("t",)]
        if ending == "drop":
            db.run("drop materialized view v")
        else:
            (running,) = (each for each in read_system(db.node, "statements").to_pylist() if ENDLESS in each["sql"])
            act(db.node, "cancel_statement", {"id": running["id"]})
        with pytest.raises(REFUSED, match=f"(?i){ending}"):
            creation.result()
    wait_until(lambda: not db.statuses(), 60, "the view is gone")
    db.run("drop table t")


def test_groups_of_views_spread_over_the_nodes(db):
    db.fill()
    for number in range(3):
        db.create(f"v{number}", clauses=f"with (refresh_interval = '{20 + number} ms')")

    def nodes():
        db.run("update t set n = n + 1")
        db.wait_equal()
        return {each["node"] for each in db.statuses()}

    wait_until(lambda: nodes() == {1, 2, 3}, 60, "each node refreshes a view")


@pytest.mark.parametrize(
    ("layout", "count"), [("", 800), slow("", 6000), slow("partitioned by (*)", 6000)], ids=["small", "ordinary", "partitioned"]
)
def test_source_changes_and_refreshes_are_committed_in_parts(db, layout, count):
    db.fill(count, key="" if layout else "primary key", clauses=layout)
    db.run("create table d as select range as k, 'label' as label from range(3)")
    db.create("v", "select id, n, label from t join d using (k)", layout)
    db.create("totals", "select label, sum(n), count(distinct id) from v group by label", layout)
    with in_parts(db.node):
        db.run("update d set label = repeat('x', 30) where k > 0")
        db.check()
    with in_parts(db.node):
        db.run("update t set n = n + 1", "delete from t where id % 4 > 0")
    db.check()
    assert rebuilt(db) == []


# Grants


def test_a_view_has_its_own_grants(tmp_path):
    shared = SharedCluster(tmp_path / "cluster", size=1)
    shared.token("author", "writer", "reports.*", "hr.t:reader")
    shared.token("owner", "admin", "reports.*")
    shared.token("viewer", "reader", "reports.v")
    shared.token("outsider", "admin", "other.*")
    with shared, in_new_schema(shared.nodes[0], "hr") as hr, in_new_schema(hr.node, "reports") as reports:
        author, owner, viewer, outsider = (
            shared.caller(name, hr.node) for name in ("author", "owner", "viewer", "outsider")
        )
        hr.fill(3)
        reports.run("create view plain as from hr.t")
        author.sql("create materialized view reports.v as select k, max(note::int) from hr.t group by k")
        hr.create("private", "from reports.v")
        for caller, statement in [
            (author, "create materialized view hr.w as from hr.t"),
            (author, "create or replace materialized view reports.v as select 1"),
            (author, "drop materialized view reports.v"),
            (owner, "create materialized view reports.w as from hr.t"),
            (owner, "create materialized view reports.w as from reports.plain"),
            (owner, "create materialized view reports.w with (refresh = 'full') as from query_table('hr.t')"),
            (owner, "explain create materialized view reports.w as from hr.t"),
            (viewer, "create materialized view reports.w as from reports.v"),
            (viewer, "explain refresh materialized view reports.v"),
            (outsider, "from reports.v"),
            (outsider, "refresh materialized view reports.v"),
            (outsider, "refresh materialized view reports.missing"),
            (outsider, "create materialized view if not exists reports.v as select 1"),
            (outsider, "drop materialized view if exists reports.missing"),
        ]:
            with pytest.raises(flight.FlightUnauthorizedError):
                caller.sql(statement)
                pytest.fail(statement)
        hr.run("drop materialized view private", "delete from t where id > 0")
        viewer.sql("refresh materialized view reports.v")
        assert viewer.sql("from reports.v") == [(0, 0)]

        hr.run("update t set note = 'classified'")
        for caller in (author, viewer):
            with pytest.raises(REFUSED, match="keeps its rows") as refusal:
                caller.sql("refresh materialized view reports.v")
            (status,) = read_system(caller, "materialized_views").to_pylist()
            assert status["state"] == "failed"
            assert ("classified" in str(refusal.value)) == ("classified" in str(status)) == (caller is author)
        assert len(read_system(outsider, "materialized_views")) == 0
        owner.sql("drop materialized view reports.v")
        assert hr.indexes("t") == []


# Failures and backups


@each_layout
def test_views_continue_after_a_kill_a_lost_disk_and_a_restart(make_cluster, layout):
    cluster = make_cluster(flags=[*placement.FLAGS, "--snapshot-distance", "20"])
    with session(cluster.leader()) as db:
        db.fill()
        create_assorted(db, layout)
        db.change()
        db.wait_equal()
        before = db.status()
    refresher = placement.node_with_id(cluster, before["node"])
    refresher.kill()
    with db.on(cluster.leader()) as db:
        db.change()
        db.wait_equal()
        assert db.status()["node"] != before["node"] and db.status()["position"] > before["position"]
    refresher.wipe()
    wait_until(refresher.start().is_serving, 60, "the node serves again")
    with db.on(refresher) as db:
        db.change()
        db.check()
        db.change()
    restart(cluster)
    with db.on(cluster.leader()) as db:
        db.change()
        db.wait_equal()
        db.refuses("drop table t", "depends on it")
        assert rebuilt(db) == []


@pytest.mark.slow
def test_another_node_finishes_the_build_of_a_killed_node(make_cluster):
    cluster = make_cluster()
    with session(cluster.leader()) as db, db.on(cluster.followers()[0]) as creator, ThreadPoolExecutor(1) as pool:
        db.fill(1)
        db.run("update t set n = 1e15")
        pool.submit(creator.create, "v", ENDLESS, "with (refresh = 'full')")
        wait_until(lambda: any(each["node"] for each in db.statuses()), 60, "the build reports its progress")
        db.run("update t set n = 3")
        creator.node.kill()
        db.wait_state("current")
        assert db.sql("from v") == db.sql(ENDLESS)


@pytest.mark.slow
@each_layout
def test_views_continue_from_a_backup_and_from_a_point_in_time(make_cluster, tmp_path, layout):
    with session(make_cluster(size=1).nodes[0]) as db:
        db.fill()
        db.create("late", clauses=RARELY)
        db.hold("delete from t where id = 0")
        with archiving(db.node, tmp_path / "archive"):
            create_assorted(db, layout)
            db.change()
            index, earlier = last_index(db.node), db.sql(TOTALS)
            db.change()
            marble("backup", tmp_path / "backup", "--endpoint", db.node.endpoint)
            db.run("drop materialized view v cascade")
        later = db.sql(TOTALS)
    for directory, options, expected in [("backup", [], later), ("archive", ["--at-index", index], earlier)]:
        with db.on(restored(make_cluster, tmp_path / directory, *options)) as copy:
            assert copy.refreshed("late") == copy.refreshed("v") == expected
            copy.change()
            copy.check()
            copy.refuses("truncate v", "read-only")
            assert rebuilt(copy) == []


@pytest.mark.slow
def test_views_follow_their_sources_while_shards_move(make_cluster):
    cluster = make_cluster(flags=placement.FLAGS)
    with session(cluster.leader()) as db:
        db.fill(500, clauses="partitioned by (id)")
        create_assorted(db, "partitioned by (*)")
        with upserting(db, db.node):
            placement.distribute(cluster, 5)
        db.wait_equal()
        # Each node lacks the shards of some of these rows.
        for number, node in enumerate(cluster.nodes * 2):
            with db.on(node) as other:
                other.run(f"delete from t where id = {40 + number * 8}")
                other.check()
        with upserting(db, db.node):
            placement.remove(cluster, cluster.nodes[3])
        db.wait_equal()
        db.run("alter table t add column taken date", "update t set taken = '2000-01-01' where id % 2 = 0")
        db.run("alter table t set (retention = '1 day', retention_column = 'taken')")
        db.wait_count("t where id % 2 = 0", 0)
        db.check()
        assert rebuilt(db) == []


# Resources


def test_idle_views_write_no_log_entries(db):
    db.fill()
    db.create(clauses=OFTEN)
    db.create("reader", "from v", OFTEN)
    db.create("recomputed", TOTALS, "with (refresh = 'full', refresh_interval = '20 ms')")
    db.change()
    db.check()
    idle = db.statuses()
    # The refreshes of another view show that many intervals have passed.
    db.run("create materialized view clock with (refresh = 'full', refresh_interval = '100 ms') as select random()")
    wait_until(lambda: db.status("clock")["refreshes"] > 10, 60, "the other view is refreshed")
    db.run("drop materialized view clock")

    def is_silent():
        start = last_index(db.node)
        for _ in range(5):
            db.check()
        return last_index(db.node) == start

    wait_until(is_silent, 60, "the log does not grow")
    assert db.statuses() == idle


def test_a_journal_is_kept_until_all_views_have_consumed_it(make_cluster):
    with session(make_cluster(size=1, flags=["--snapshot-distance", "5"]).nodes[0]) as db:
        db.fill()
        db.create("prompt")
        db.create("late", clauses=RARELY)
        db.hold("delete from t where id = 0")
        db.run("insert into t select range, 1, 1, repeat('x', 1000) from range(100, 80000)")
        db.check("prompt")
        wait_until(lambda: files(db.node, "marble.changes.*"), 60, "the journal has files")
        db.check("late")
        wait_until(lambda: not files(db.node, "marble.changes.*"), 60, "the journal's files are deleted")
        assert rebuilt(db) == []


@pytest.mark.slow
def test_the_state_of_a_view_can_exceed_the_memory_of_sql(make_cluster):
    flags = ["--sql-memory-bytes", 256 << 20, "--sql-spill-bytes", 8 << 30, "--memory-budget-bytes", 512 << 20]
    with session(make_cluster(size=1, flags=flags).nodes[0]) as db:
        db.options = flight.FlightCallOptions(timeout=600)
        db.fill(0)
        insert = "insert into t select range, 1, range, repeat(md5(range::varchar), 4) from range({}, {})"
        db.run(insert.format(0, 1_500_000))
        db.create(query="select note, count(*) as c, max(n) as top from t group by note")
        for change in (insert.format(1_500_000, 2_500_000), "delete from t where id % 1000 = 0"):
            db.run(change, "refresh materialized view v")
            assert db.sql("select sum(c), sum(top) from v") == db.sql("select count(*), sum(n) from t")
        assert rebuilt(db) == []
