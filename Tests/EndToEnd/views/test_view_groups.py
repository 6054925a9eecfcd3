"""Related materialized views share a snapshot and a commit, and a failing or slow one doesn't hold back the others."""

import pyarrow as pa
import pytest
from rig.client import create_table
from rig.commits import SMALL_ENTRIES, in_parts, repeating
from rig.sql import changes
from view_session import OFTEN, RARELY, in_new_schema

pytestmark = pytest.mark.cluster(flags=SMALL_ENTRIES)
KEPT = "with (refresh_interval = '20 ms', keep_changes = '1 hour')"
FULL = "with (refresh = 'full', refresh_interval = '70 ms')"


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.followers()[0], table) as own:
        yield own


def positions(db):
    return {each["position"] for each in db.statuses()}


@pytest.mark.quick_cases("slower-sources")
@pytest.mark.parametrize(
    ("first", "second", "last"),
    [(OFTEN, OFTEN, OFTEN), (FULL, f"partitioned by (*) {RARELY}", OFTEN), (OFTEN, OFTEN, RARELY)],
    ids=["one-group", "slower-sources", "faster-sources"],
)
def test_a_view_of_a_table_and_its_views_sees_them_at_one_index(cluster, db, first, second, last):
    db.fill()
    db.create("one", "select sum(n) as x from t", first)
    db.create("two", "select sum(n) as y from t", second)
    query = "select x, y, z from one, two, (select sum(n) as z from t)"
    with db.on(cluster.leader()) as writer, repeating(lambda _: writer.run("update t set n = n + 1 where id = 0")):
        for node in cluster.nodes:
            with db.on(node) as own:
                own.replace("v", query, last)
                assert own.sql("select x = y and y = z from v") == [(True,)]
                ((written,),) = own.sql("select sum(n) from t")
                ((x, y, z),) = own.refreshed()
                assert x == y == z >= written
    db.check()


def test_views_of_one_table_share_a_commit_of_any_size(db):
    db.fill(0)
    for number in range(6):
        db.create(f"v{number}", f"select {'id, n' if number % 2 else 'k, id'} from t", KEPT)
    db.create("reader", "select count(*) from v0", KEPT)
    with in_parts(db.node):
        db.run("insert into t (id, k, n) select range, 1, 1 from range(800)")
        db.check()

    def last_entry(name):
        return changes(db.node, db.stored(name), after=start).columns[-1][-1].as_py()

    start = db.status("v0")["position"]
    assert len({last_entry(name) for name in db.queries}) == 1


def test_a_failing_view_leaves_its_group_with_its_readers_and_rejoins(db):
    db.fill(3)
    db.create("healthy", "select id from t", OFTEN)
    db.create("failing", "select id, note::int as number from t", OFTEN)
    db.create("reader", "select id, number from healthy left join failing using (id)", OFTEN)
    for count in (4, 5):
        db.run(f"insert into t (id, note) values ({count}, 'n/a')")
        db.wait_count("healthy", count)
    db.refuses("refresh materialized view reader", "keeps its rows.*n/a")
    db.refuses("create materialized view other as from t join failing using (id)", "an upstream materialized view")
    assert [db.status(name)["state"] for name in db.queries] == ["current", "failed", "behind"]
    assert len(db.sql("from reader")) == 3
    db.run("update t set note = '7'")
    db.check()
    db.run("delete from t where id = 0")
    db.wait_equal()
    assert len(positions(db)) == 1


def test_a_view_of_a_lagging_view_reports_the_position_of_that_view(db):
    db.fill(3)
    db.create("failing", "select note::int as number from t")
    db.run("update t set note = 'n/a'")
    db.create("reader", "from failing")
    assert len(positions(db)) == 1


def test_a_slow_view_holds_back_neither_its_group_nor_its_source(db):
    db.fill(1)
    db.create("quick", "select id, n from t", OFTEN)
    endless = "select id, (select sum(hash(x)) from range(quick.n) r(x)) from quick join t using (id)"
    db.create("slow", endless, "with (refresh = 'full', refresh_interval = '20 ms')")
    for count in (2, 3):
        db.run(f"insert into t (id, n) values ({count}, 1e15)")
        db.wait_count("quick", count)
    db.check("quick")
    assert db.status("slow")["state"] == "behind"


@pytest.mark.slow
def test_slow_views_in_all_slots_of_a_round_do_not_hold_back_a_waiting_view(db):
    db.fill(1)
    # It takes longer than the others at first, so it starts last.
    finite = "select id, (select sum(hash(x)) from range(20_000_000) r(x)) from t"
    db.create("waiting", finite, "with (refresh = 'full', refresh_interval = '20 ms')")
    endless = "select id, (select sum(hash(x)) from range(t.n) r(x)) from t"
    for number in range(4):
        db.create(f"slow{number}", endless, "with (refresh = 'full', refresh_interval = '20 ms')")
    db.run("update t set k = 1")
    db.wait_equal()
    for count in (2, 3):
        db.run(f"insert into t (id, n) values ({count}, 1e15)")
        db.wait_count("waiting", count)


def test_a_round_reads_tables_whose_names_differ_only_in_case(db):
    for name in "Tt":
        create_table(db.node, db.stored(name), pa.schema([("n", pa.int64())]))
    db.create("a", 'select sum(n) as x from "T"', RARELY)
    db.create("b", 'select sum(n) as y from "t"', "with (refresh_interval = '29 days')")
    # The first writes can still be refreshed in the background, one view at a time.
    for count in (1, 2, 3):
        db.run('insert into "T" values (1)', 'insert into "t" values (10)')
        db.replace("c", "from a, b")
        assert db.sql("from c") == [(count, count * 10)]
