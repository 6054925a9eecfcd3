"""A materialized view equals its query at its position, for listed and generated queries under random writes."""

import contextlib
import os
from random import Random

import duckdb
import pytest
from rig import placement
from rig.processes import wait_until
from rig.sql import REFUSED, changes
from view_queries import (
    LISTED,
    TABLES,
    Variation,
    definitions,
    exact,
    generated,
    insertion,
    network,
    over_windows,
    rounds,
    timed,
    two_rounds,
    write,
)
from view_session import RARELY, bag, in_new_schema, session

pytestmark = pytest.mark.cluster(size=1)
SEED = int(os.environ.get("MARBLE_VIEW_SEED", "0"))


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        yield own


def slow(*values):
    return pytest.param(*values, marks=pytest.mark.slow)


def fill(db, random, is_partitioned=False, options=""):
    db.run(*definitions(is_partitioned, options), *(insertion(random, each, 10) for each in TABLES))


def compare(db, refreshes=True):
    for name, query in db.queries.items():
        assert bag(db.refreshed(name) if refreshes else db.sql(f"from {name}")) == bag(db.sql(exact(query))), query
    # A full refresh rebuilds the views that read it, which follow it by name.
    rebuilt = set()
    for status in db.statuses():
        if status["refresh"] == "full" or rebuilt & set(status["sources"].split(",")):
            rebuilt.add(status["view"])
        else:
            assert status["builds"] == 1, status["query"]


def follow_random_writes(db, queries, random, is_partitioned, is_brief=False):
    fill(db, random, is_partitioned)
    for number, query in enumerate(queries):
        db.create(f"v{number}", query, f"{'partitioned by (*)' * is_partitioned} {RARELY}")
    compare(db, refreshes=not is_brief)
    for writes in two_rounds(random) if is_brief else rounds(random, 3):
        db.run(*writes)
        compare(db)


@pytest.mark.parametrize(
    ("is_partitioned", "is_brief"),
    [(False, True), slow(False, False), slow(True, False)],
    ids=["brief", "ordinary", "partitioned"],
)
@pytest.mark.parametrize("kind", LISTED)
def test_listed_views_follow_random_writes(db, kind, is_partitioned, is_brief):
    queries = [each for each in LISTED[kind] if not (is_brief and isinstance(each, Variation))]
    follow_random_writes(db, queries, Random(SEED), is_partitioned, is_brief)


@pytest.mark.parametrize(("seed", "view_count"), [(0, 2), *(slow(seed, 6) for seed in range(12))])
def test_generated_views_follow_random_writes(db, seed, view_count):
    random = Random(SEED + seed)
    follow_random_writes(db, [generated(random, 1 + each % 3) for each in range(view_count)], random, seed % 3 == 0)


@pytest.mark.parametrize("seed", [1, *map(slow, range(2, 14))])
def test_generated_windows_follow_random_writes(db, seed):
    random = Random(SEED + seed)
    follow_random_writes(db, over_windows(random, TABLES, unit=30), random, seed % 3 == 0, is_brief=seed == 1)


@pytest.mark.parametrize("seed", [0, *map(slow, range(1, 8))])
def test_rollups_on_generated_views_keep_their_history_and_follow_random_writes(db, seed):
    """The random writes are of 2024, whose buckets stay open. The rows of a century earlier are frozen, and expire."""
    random = Random(SEED + seed)
    fill(db, random, is_partitioned=seed % 2 == 1)
    db.run("insert into c select * replace (t - interval 100 years as t) from c")
    source = "c"
    for name in ("near", "middle", "far")[seed % 3 :]:
        db.create(name, timed(random, source), random.choice([RARELY, RARELY, "with (refresh = 'full')"]))
        source = name
    query = f"select date_trunc('minute', t) as m, k, count(*), sum(v), max(v) from {source} group by all"
    db.create("rollup", query, "with (freeze_after = '20000 days')")
    history = db.sql(f"from ({query}) where m < '2000-01-01'")
    db.run("alter table c set (retention = '20001 days', retention_column = 't')")
    db.wait_count("c where t < '2000-01-01'", 0)
    for writes in two_rounds(random):
        db.run(*writes)
        assert bag(db.refreshed("rollup")) == bag(history + db.sql(query)), db.queries
    assert db.status("rollup")["ignored_changes"] == 0


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "step_count"), [(0, 3), *(slow(seed, 9) for seed in range(1, 9))])
def test_generated_chains_follow_renames_wider_types_and_replacements(db, seed, step_count):
    random = Random(SEED + seed)
    fill(db, random, is_partitioned=seed % 2 == 1)
    for view in network(random, 4):
        db.create(*view)
    for step in range(step_count):
        table, column = random.choice(TABLES), random.choice(["id", "k", "v"])
        db.run(write(random))
        if step % 3 == 2:
            name = random.choice(list(db.queries))
            db.replace(name, f"from ({db.queries[name]}) where k is distinct from {random.randrange(6)}")
        else:
            db.run(f"alter table {table} rename {column} to other", f"alter table {table} rename to moved")
            db.run("alter table moved alter other type bigint" if step % 3 else "delete from moved where other = 1")
            for name in db.queries:
                assert bag(db.refreshed(name)) == bag(db.sql(db.status(name)["query"])), db.queries[name]
            db.run(f"alter table moved rename other to {column}", f"alter table moved rename to {table}")
        db.run(write(random), insertion(random, table, 2))
        for name, query in db.queries.items():
            assert bag(db.refreshed(name)) == bag(db.sql(query)), query


def observe(db, seen):
    """Records the rows of the views whose positions don't change while they are read."""
    before = {each["view"]: each["position"] for each in db.statuses()}
    rows = {name: db.sql(f"from {name}") for name in before}
    for status in db.statuses():
        name, position = status["view"], status["position"]
        assert position >= max([before[name], *(index for index, view, _ in seen if view == name)])
        if position == before[name]:
            seen.append((position, name, rows[name]))


def compare_with_history(db, seen):
    """A separate DuckDB evaluates each query on the base tables' changes up to the view's position."""
    feeds = {name: [tuple(row.values()) for row in changes(db.node, name).to_pylist()] for name in TABLES}
    with duckdb.connect() as oracle:
        oracle.execute(";".join(definitions()))
        for name, query in db.queries.items():
            oracle.execute(f"create view {name} as {query}")
        for position, view, rows in sorted(seen, key=lambda each: each[0]):
            for name, feed in feeds.items():
                while feed and feed[0][-1] <= position:
                    identity = feed[0][: 3 if name == "c" else 1]
                    *row, operation, _ = feed.pop(0)
                    if name != "c" or operation == "delete":
                        same = " and ".join(f"{each} is not distinct from ?" for each in ("id", "k", "v")[: len(identity)])
                        oracle.execute(f"delete from {name} where rowid = (select min(rowid) from {name} where {same})", identity)
                    if operation != "delete":
                        oracle.execute(f"insert into {name} (id, k, v) values (?, ?, ?)", row[:3])
            assert bag(rows) == bag(oracle.execute(db.queries[view]).fetchall()), (position, db.queries[view])


@pytest.mark.parametrize(("seed", "view_count", "step_count"), [(0, 3, 3), *(slow(seed, 6, 12) for seed in range(9))])
def test_chains_and_diamonds_equal_their_queries_over_the_base_tables(make_cluster, seed, view_count, step_count):
    random, seen = Random(SEED + seed), []
    with session(make_cluster(size=1).nodes[0]) as db:
        fill(db, random, is_partitioned=seed % 2 == 1, options="with (keep_changes = '1 hour')")
        for view in network(random, view_count):
            db.create(*view)
            db.run(write(random))
        for _ in range(step_count):
            db.run(write(random), insertion(random, random.choice(TABLES), 2))
            db.refreshed(random.choice(list(db.queries)))
            observe(db, seen)
        compare(db)
        observe(db, seen)
        compare_with_history(db, seen)


@pytest.mark.slow
@pytest.mark.parametrize(("size", "kill_count"), [(3, 1), slow(3, 6), slow(5, 6)])
def test_views_equal_their_queries_at_their_positions_while_nodes_are_killed(make_cluster, size, kill_count):
    random, seen = Random(SEED + size * kill_count), []
    cluster = make_cluster(flags=[*placement.FLAGS, "--shard-refresh-min-bytes", "0"])
    if size > 3:
        placement.distribute(cluster, size)
    with session(cluster.leader()) as db:
        fill(db, random, is_partitioned=True, options="with (keep_changes = '1 hour')")
        for view in network(random, size + 2):
            db.create(*view)

    def work():
        with db.on(cluster.leader()) as own:
            for step in range(8):
                # The feeds show whether a write with an unknown outcome has committed.
                with contextlib.suppress(*REFUSED):
                    observe(own, seen)
                    if step == 4:
                        own.refreshed(random.choice(list(db.queries)))
                    own.run(write(random), insertion(random, random.choice(TABLES), 2))

    for kill in range(kill_count):
        work()
        victim = random.choice(cluster.followers()) if kill % 2 else cluster.leader()
        victim.kill()
        work()
        wait_until(victim.start().is_serving, 60, "the node serves again")
    with db.on(cluster.leader()) as own:
        own.wait_equal()
        observe(own, seen)
        compare(own)
        compare_with_history(own, seen)
    assert len({each[:2] for each in seen}) > len(db.queries)


@pytest.mark.slow
@pytest.mark.parametrize(("key", "layout"), [("", ""), slow("primary key", "partitioned by (id)")])
def test_large_appends_are_read_from_the_journal_in_place(db, key, layout):
    db.run(f"create table t (id int {key}, index int, time uuid, e enum ('b', 'a')) {layout}")
    db.create("v", "select index, min(e), max(time), count(*) from t group by all", RARELY)
    db.create("counted", "select count(*) from t", RARELY)
    rows = "insert into t select range, range % 7, md5((range % 9)::text)::uuid, 'ab'[(range & 1) + 1] from range({}, {})"
    db.hold(rows.format(0, 1))
    # The journal of the second range is in files.
    ranges = [(1, 100_000, []), (100_000, 1_200_000, []), (-100_000, 0, ["update t set index = 9 where id = 5"])]
    for start, end, others in ranges:
        db.run(rows.format(start, end), *others)
        compare(db)


@pytest.mark.parametrize("step", [100, slow(1)])
def test_previous_rows_whose_keys_begin_alike_are_found_in_files(db, step):
    """The file has five batches, whose keys share their first eight bytes. Every `step`th customer changes."""
    db.run("create table t (k varchar, n int, v int, primary key (k, n))")
    db.run("insert into t select 'customer-' || range // 2, range % 2, 1 from range(300000)")
    db.flush("t")
    db.create("v", "select n, count(*), sum(v) from t group by n", RARELY)
    db.run(f"insert or replace into t select 'customer-' || c, n, 2 from range(0, 150000, {step}) a(c), range(3) b(n)")
    changed = 150_000 // step
    assert db.refreshed() == [(0, 150_000, 150_000 + changed), (1, 150_000, 150_000 + changed), (2, changed, 2 * changed)]
