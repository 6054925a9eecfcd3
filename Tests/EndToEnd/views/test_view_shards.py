"""In a distributed cluster, the holders of the shards refresh views, and one commit still makes each equal its query."""

import contextlib
import os
from concurrent.futures import ThreadPoolExecutor
from random import Random

import pytest
from rig import placement
from rig.monitoring import metrics_of, value
from rig.processes import wait_until
from rig.sql import REFUSED, copy_by_changes
from view_queries import COLUMNS, LISTED, TABLES, generated, insertion, rounds
from view_session import RARELY, bag, in_new_schema, session

FLAGS = [*placement.FLAGS, "--shard-refresh-min-bytes", "0"]
SEED = int(os.environ.get("MARBLE_VIEW_SEED", "0"))

pytestmark = pytest.mark.cluster(size=5, flags=FLAGS)

TABLES_BY_USER = [
    "create table events (usr uuid, id int, shop int, amount int, weight double, primary key (usr, id)) partitioned by (usr)",
    "create table visits (usr uuid, id int, shop int, primary key (usr, id)) partitioned by (usr)",
    "create table shops (id int primary key, region varchar)",
    "insert into shops select range, 'region ' || range % 3 from range(8)",
]
ON_SHARDS = {
    "per_user": "select usr, count(*) as n, sum(amount) as total, max(amount), sum(weight) from events group by all",
    "per_shop": "select usr, shop, count(distinct amount) from events group by all",
    "enriched": "select usr, e.id, amount, region from events e join shops s on shop = s.id",
    "optional": "select usr, e.id, region from events e left join shops s on shop = s.id",
    "latest": "from events qualify row_number() over (partition by usr order by id desc) = 1",
    "top_two": "select usr, id from events qualify row_number() over (partition by usr order by amount, id) <= 2",
    "paired": "select e.usr, e.id, v.id as visit from events e left join visits v on e.usr = v.usr and e.shop = v.shop",
    "united": "select usr, shop from events union all select usr, shop from visits",
}
COMBINED = {
    "total": "select count(*), sum(amount), min(amount), avg(weight) from events",
    "regions": "select region, count(*), max(amount), arg_min(e.id, e.id), bool_or(amount > 7) from events e join shops s on shop = s.id group by all",
    "busy": "select shop from events group by shop having count(*) > 3 order by count(*) desc, shop limit 3",
    "filtered": "select shop, amount from events where amount > 4",
}


def count(cluster, name):
    return [value(metrics_of(node), f"view_shard_{name}_total") for node in placement.running(cluster)]


def changes_by_user(random):
    """Few users, so that groups appear, change and vanish."""
    user, first = f"md5((hash(range, {random.random()}) % 40)::text)::uuid", random.randrange(10**6)
    return [
        f"insert or replace into events select {user}, range, nullif(range % 10, 4), hash(range) % 10, range % 8 / 4 from range({first}, {first + 60})",
        f"insert or replace into visits select {user}, range, range % 10 from range({first}, {first + 20})",
        f"update events set amount = amount - 3, shop = (shop + 1) % 10 where id % 5 = {random.randrange(5)}",
        f"delete from events where hash(usr) % 7 = {random.randrange(7)} or id % 9 = 0",
        f"delete from visits where id % 3 = {random.randrange(3)}",
        random.choice([f"update shops set region = 'moved {first}' where id = {first % 8}", f"insert or replace into shops values ({first % 10}, 'new')"]),
    ]


def create_views(db, random, options=RARELY):
    db.run(*TABLES_BY_USER, *changes_by_user(random))
    for name, query in ON_SHARDS.items():
        db.create(name, query, f"partitioned by (*) {options}")
    for name, query in COMBINED.items():
        db.create(name, query, options)


def compare(db):
    for name, query in db.queries.items():
        assert bag(db.refreshed(name)) == bag(db.sql(query)), query
    assert {each["builds"] for each in db.statuses()} == {1}


@pytest.fixture
def db(cluster, table):
    placement.create_shards(cluster)
    placement.wait_settled(cluster)
    with in_new_schema(cluster.nodes[1], table) as own:
        yield own


def test_all_holders_refresh_a_group_in_one_commit(cluster, db):
    random = Random(SEED)
    unbuilt = count(cluster, "refreshes")
    create_views(db, random, "with (refresh_interval = '30 days', keep_changes = '1 hour')")
    assert all(new - old >= len(ON_SHARDS) for new, old in zip(count(cluster, "refreshes"), unbuilt, strict=True))
    for name in db.queries:
        place = "the holders of the shards" + ", and one node that combines their results" * (name in COMBINED)
        assert f"Runs on: {place}\n" in db.sql(f"explain refresh materialized view {name}")[0][-1], name
    db.run(*changes_by_user(random))
    compare(db)
    before, fallbacks = count(cluster, "refreshes"), count(cluster, "fallbacks")
    for _ in range(3):
        db.run(*changes_by_user(random))
        compare(db)
        assert len({each["position"] for each in db.statuses()}) == 1
    assert [new - old for new, old in zip(count(cluster, "refreshes"), before, strict=True)] == [3 * len(db.queries)] * 5
    assert count(cluster, "fallbacks") == fallbacks
    # The row without a user is the truncation with which the build began.
    copy = [row for row in copy_by_changes(cluster.nodes[3], db.stored("united")) if row[0] is not None]
    assert bag(copy) == bag(db.sql("from united"))


def create_totals(db, total="sum(text::int)"):
    db.run("create table t (id int primary key, text varchar) partitioned by (id)", "insert into t select range, '1' from range(500)")
    db.create("v", f"select id % 3, {total} from t group by all", RARELY)
    db.hold("update t set text = '2'")


def test_the_nodes_take_turns_at_combining(cluster, db):
    create_totals(db)
    before = count(cluster, "turns")
    for number in range(10):
        db.hold(f"update t set text = '{number}'")
    assert [new - old for new, old in zip(count(cluster, "turns"), before, strict=True)] == [2, 0, 2, 2, 2]
    assert db.status("v")["builds"] == 1


def test_a_bad_row_is_reported_in_any_turn(db):
    create_totals(db)
    for number in range(5):
        db.run(f"update t set text = 'x' where id = {300 + number}")
        db.refuses("refresh materialized view v", f'"?id"? = {300 + number}')
        db.hold(f"update t set text = '{number}'")


def test_a_refresh_that_is_cancelled_in_another_nodes_turn_is_not_repeated(cluster, db):
    create_totals(db, "sum(levenshtein(repeat('a', text::int), repeat('b', text::int)))")
    for number in range(3, 8):
        turns = sum(count(cluster, "turns"))
        db.hold(f"update t set text = '{number}'")
        # The node's own turn is followed by that of another one.
        if sum(count(cluster, "turns")) == turns:
            break
    listing = "select pid from marble.activity where kind = 'refresh'"
    db.run("update t set text = (20000 + id)::text")
    with ThreadPoolExecutor(1) as pool, db.on(cluster.nodes[1]) as own:
        running = pool.submit(own.run, "refresh materialized view v")
        try:
            wait_until(lambda: db.sql(listing), 30, "the refresh is listed")
            assert sum(count(cluster, "turns")) == turns + 1
            db.run(f"select pg_cancel_backend(pid) from ({listing})")
            assert "cancelled" in str(running.exception(30))
        finally:
            db.run("drop materialized view v")


@pytest.mark.slow
@pytest.mark.parametrize("victim", [0, 2, 3, 4])
def test_the_turn_of_a_frozen_node_is_taken_back(cluster, db, victim):
    create_totals(db)
    for number in range(5):
        db.run(f"update t set text = '{number}'")
        cluster.nodes[victim].pause()
        try:
            rows = db.refreshed("v")
        finally:
            cluster.nodes[victim].resume()
        assert bag(rows) == bag(db.sql(db.queries["v"]))
        placement.wait_settled(cluster)


def test_a_bad_row_on_a_holder_fails_the_view_with_its_key(cluster, db):
    db.run("create table t (id int primary key, text varchar) partitioned by (id)", "insert into t select range, '1' from range(500)")
    db.create("v", "select id, text::int as n from t", f"partitioned by (*) {RARELY}")
    db.hold("update t set text = '2'")
    before = sum(count(cluster, "fallbacks"))
    db.run("update t set text = if(id = 321, 'x', '3')")
    db.refuses("refresh materialized view v", '"?id"? = 321')
    assert sum(count(cluster, "fallbacks")) > before
    db.run("update t set text = '4' where id = 321")
    compare(db)


def test_a_truncation_rebuilds_the_view(db):
    db.run("create table t (id int primary key, n int) partitioned by (id)", "insert into t select range, 1 from range(500)")
    db.create("v", "select id, n + 1 from t", f"partitioned by (*) {RARELY}")
    db.hold("update t set n = 2")
    db.run("truncate t", "insert into t select range, 3 from range(250, 600)")
    db.check()


@pytest.mark.parametrize("changes_shops", [False, True])
def test_a_row_without_a_key_comes_and_goes_between_refreshes(cluster, db, changes_shops):
    """Its delete is journaled in any shard, so usually another holder sees it."""
    db.run("create table clicks (shop int, n int) partitioned by (*)", *TABLES_BY_USER[2:], "insert into clicks select range % 9, range from range(50)")
    for name, join in ("plain", "join"), ("outer", "left join"):
        db.create(name, f"select region, count(*), min(n), max(n) from clicks {join} shops on shop = id group by all", RARELY)
    db.create("rows", "select region, n from clicks left join shops on shop = id", RARELY)
    db.hold("insert into clicks values (1, 1)")
    fallbacks = sum(count(cluster, "fallbacks"))
    for number in range(6):
        for n in range(100, 103):
            db.run(f"insert into clicks values ({number}, {n}), ({number}, -{n}), ({number + 1}, {number})")
        db.run("delete from clicks where abs(n) >= 100", *[f"update shops set region = region || id where id = {number}"] * changes_shops)
        compare(db)
    assert sum(count(cluster, "fallbacks")) > fallbacks


def test_a_source_may_be_partitioned_by_15_columns(db):
    names = ", ".join(f"c{each}" for each in range(15))
    db.run(f"create table t ({names.replace(',', ' int,')} int, id int, primary key ({names}, id)) partitioned by ({names})")
    db.create("v", f"from t qualify row_number() over (partition by {names} order by id) <= 2", f"partitioned by (*) {RARELY}")
    db.hold(f"insert into t select {'range % 3, ' * 15} range from range(9)")
    db.check()


def follow_random_writes(db, queries, random, key):
    """With `(k, id)` as its key, a table is partitioned by the column that most queries group and join by."""
    for name in TABLES:
        layout = {"a": f", primary key ({key})) partitioned by ({key.split(',')[0]})", "b": ", primary key (id))", "c": ") partitioned by (*)"}
        db.run(f"create table {name} (id int, {COLUMNS}{layout[name]}")

    def run(statements):
        for statement in statements:
            # A key can't be null, or be changed to that of another row.
            with contextlib.suppress(*REFUSED):
                db.run(statement)

    run(insertion(random, each, 3) for each in TABLES * 8)
    for number, query in enumerate(queries):
        db.create(f"v{number}", query, f"{'partitioned by (*)' * (random.random() < 0.7)} {RARELY}")
    for writes in rounds(random, 3):
        run([*writes, *(insertion(random, "a", 2) for _ in range(4))])
        # The queries rely on `id` to break ties.
        db.run("delete from a where (id, k) in (select l.id, l.k from a l join a r on l.id = r.id and l.k > r.k)")
        compare(db)


@pytest.mark.parametrize(("seed", "view_count"), [(1, 6), *(pytest.param(seed, 12, marks=pytest.mark.slow) for seed in range(2, 14))])
def test_generated_views_follow_random_writes(db, seed, view_count):
    random = Random(SEED + seed)
    follow_random_writes(db, [generated(random, 1 + each % 3) for each in range(view_count)], random, "k, id" if seed % 2 else "id")


@pytest.mark.slow
@pytest.mark.parametrize("key", ["id", "k, id"])
@pytest.mark.parametrize("kind", LISTED)
def test_listed_views_follow_random_writes(db, kind, key):
    follow_random_writes(db, LISTED[kind], Random(SEED), key)


@pytest.mark.slow
def test_views_stay_exact_while_holders_die_hang_and_split(make_cluster):
    random, cluster = Random(SEED), make_cluster(flags=FLAGS)
    shard_count = placement.distribute(cluster, 4)["shard_count"]
    with session(cluster.nodes[0]) as db:
        create_views(db, random, "with (refresh_interval = '100 milliseconds')")

    def work(count=2):
        for statement in [each for _ in range(count) for each in changes_by_user(random)]:
            with contextlib.suppress(*REFUSED), db.on(cluster.nodes[0]) as own:
                own.run(statement)

    for victim in cluster.nodes[1:]:
        work()
        victim.kill()
        work()
        wait_until(victim.start().is_serving, 60, "the node serves again")
    cluster.nodes[2].pause()
    work(1)
    cluster.nodes[2].resume()
    placement.join(cluster, 4)
    wait_until(lambda: work(1) or placement.balance_of(cluster.nodes[0])["shard_count"] > shard_count, 180, "the shards are split")
    placement.wait_settled(cluster)
    before = count(cluster, "refreshes")
    wait_until(lambda: work(1) or all(map(float.__gt__, count(cluster, "refreshes"), before)), 60, "all nodes refresh their shards")
    with db.on(cluster.nodes[-1]) as own:
        compare(own)
