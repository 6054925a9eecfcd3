"""Final results under retention, rebuilds, replacements and late rows, and the work and state of windows."""

import random
import threading
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from rig.commits import last_index
from rig.monitoring import lines
from rig.processes import wait_until
from view_session import RARELY, in_new_schema
from window_model import moment

pytestmark = pytest.mark.cluster(size=1)
SOURCES = {
    "tumble": "tumble(t, taken, interval '10' second)",
    "hop": "hop(t, taken, interval '5' second, interval '10' second)",
    "session": "session(t partition by k, taken, interval '10' second)",
}
each_window = pytest.mark.parametrize("kind", SOURCES)


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        own.run("create table t (taken timestamptz, k int default 1, n int default 1, watermark for taken as taken)")
        yield own


def query(kind, value="sum(n)"):
    return f"select window_start, window_end, k, {value} as total from {SOURCES[kind]} group by all"


def create(db, kind, value="sum(n)", clauses="", name="v"):
    db.run(f"create or replace materialized view {name} {clauses} as {query(kind, value)} emit on window close")


def add(db, *seconds):
    db.run(f"insert into t (taken) select to_timestamp(unnest({list(seconds)}))")


def closed(db, kind, until, value="sum(n)"):
    return sorted(row for row in db.sql(query(kind, value)) if row[1] <= moment(until))


def results(db):
    return sorted(db.refreshed())


@each_window
def test_results_appear_once_and_outlive_their_rows(db, kind):
    create(db, kind, clauses="with (keep_changes = '1 hour')")
    start = last_index(db.node)
    add(db, 100, 104, 130, 200)
    expected = closed(db, kind, 200)
    assert results(db) == expected
    db.run("delete from t where taken = to_timestamp(104)", "update t set n = 5 where taken = to_timestamp(130)")
    assert results(db) == expected
    db.run("truncate t")
    assert results(db) == expected
    add(db, 201, 300)
    expected += closed(db, kind, 300)
    assert results(db) == expected
    assert sorted(db.changes("v", start)) == [(*row, "upsert") for row in expected]


@each_window
def test_a_replacement_keeps_the_closed_windows(db, kind):
    create(db, kind)
    add(db, 100, 200)
    expected = results(db)
    db.run("delete from t where taken < to_timestamp(200)")
    create(db, kind, "sum(2 * n)")
    add(db, 300)
    assert results(db) == expected + closed(db, kind, 300, "sum(2 * n)")


def test_a_rollup_that_becomes_final_loses_its_open_windows(db):
    add(db, 100, 111)
    db.create("v", query("tumble"), "with (freeze_after = '1 ms')")
    create(db, "tumble")
    add(db, 112, 125)
    assert results(db) == closed(db, "tumble", 125)


REBUILDS = {
    "replacement": f"create or replace materialized view v {RARELY} as {{}} emit on window close",
    "conversion": "alter table t alter k type bigint",
    "constraint": "alter table t add check (n > 0)",
}


@pytest.mark.quick_cases("session-*", "tumble-conversion")
@pytest.mark.parametrize("rebuild", REBUILDS)
@each_window
def test_a_rebuild_changes_no_result(db, kind, rebuild):
    found = []
    for rebuilds in (False, True):
        db.run("drop materialized view if exists v", "drop table t", "create table t (taken timestamptz, k int, n int default 1, watermark for taken as taken)")
        create(db, kind, clauses=RARELY)
        # The first refresh starts the interval. The rows at 109, 103 and 95 are late.
        for commit in ([(100, 1), (90, 3), (99, 3), (108, 3)], [], [(112, 2)], [(109, 1), (103, 1)], [(105, 2), (95, 4)], None, [(107, 1), (113, 2)], [(200, 1)]):
            if commit:
                db.run("insert into t (taken, k) values " + ", ".join(f"(to_timestamp({time}), {k})" for time, k in commit))
            elif commit is not None:
                db.refreshed()
            elif rebuilds:
                db.run(REBUILDS[rebuild].format(query(kind)))
        found.append(results(db))
    assert found[0] == found[1]


@pytest.mark.parametrize("cleanup", ["truncate t", "delete from t", "truncate d", "create or replace table d (k int)"])
@pytest.mark.parametrize("is_paused", [False, True])
def test_a_cleanup_loses_no_closed_window_silently(db, cleanup, is_paused):
    db.run("create table d as select 1 as k")
    db.create("v", query("tumble").replace("group", "join d using (k) group") + " emit on window close", RARELY)
    add(db, 100)
    db.refreshed()
    db.run(*["alter materialized view v pause"] * is_paused)
    add(db, 101, 120)
    db.run(cleanup, *["alter materialized view v resume"] * is_paused)
    add(db, 130, 200)
    assert ((moment(100), moment(110), 1, 2) in results(db), db.status()["late_from"] is None) == (not is_paused, not is_paused)


def test_a_rebuild_reports_the_late_rows_that_it_skips(db):
    add(db, 100, 120)
    create(db, "tumble")
    db.run("alter materialized view v pause")
    add(db, 103)
    create(db, "tumble", "sum(2 * n)")
    assert db.status()["late_from"] == moment(103)


CHANGES = {
    "conversion": "alter table t alter n type bigint",
    "key": "alter table t alter k type bigint",
    "replacement": "create or replace materialized view v as {} emit on window close",
}


@pytest.mark.quick_cases("session-conversion-0", "tumble-key-0", "hop-replacement-0")
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize(("kind", "change"), [(kind, change) for kind in SOURCES for change in CHANGES if (kind, change) != ("hop", "key")])
def test_a_rebuild_replays_the_pending_changes(db, kind, change, seed):
    draw, value = random.Random(f"{kind}{change}{seed}"), "sum(n) * 100 + max(n)"
    db.run("create table u (taken timestamptz, k int, n int, watermark for taken as taken)")
    create(db, kind, value)
    db.run(f"create materialized view w as {query(kind, value).replace('(t', '(u')} emit on window close")
    for step in range(24):
        if step == 6:
            db.run("refresh materialized view v", "alter materialized view v pause")
        if step == 16:
            db.run(CHANGES[change].format(query(kind, value)))
        time = 100 + 7 * step
        rows = ", ".join(f"(to_timestamp({time - draw.choice([0, 0, 4, 25])}), {draw.randrange(4)}, {draw.randrange(1, 9)})" for _ in range(2))
        cleanup = draw.choice(["delete from {} where", "update {} set n = n + 1 where"]) + f" taken < to_timestamp({time - draw.randrange(30)})"
        for table in "tu":
            db.run(f"insert into {table} values {rows}", cleanup.format(table))
    db.run("alter materialized view v resume", "refresh materialized view w")
    assert results(db) == sorted(db.sql("from w")) != []


@pytest.mark.parametrize(
    "change",
    [*REBUILDS.values(), CHANGES["conversion"], REBUILDS["replacement"].replace("{}", query("tumble", "sum(n + 0 * x)"))],
    ids=[*REBUILDS, "value", "further column"],
)
def test_a_rebuild_loses_no_window_whose_rows_are_being_deleted(db, cluster, change):
    db.run("alter table t add x int default 1")
    create(db, "tumble")
    seconds, stop = [], threading.Event()

    def write():
        with psycopg.connect(f"postgresql://{db.node.endpoint}/marble", autocommit=True) as connection:
            while not stop.is_set():
                second = 100 + 10 * len(seconds)
                connection.execute(f"insert into {db.stored('t')} (taken) values (to_timestamp({second}))")
                connection.execute(f"delete from {db.stored('t')} where taken < to_timestamp({second})")
                seconds.append(second)
                stop.wait(0.01)

    with ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            wait_until(lambda: len(seconds) > 3, 30, "the first writes")
            db.run(change.format(query("tumble")))
        finally:
            stop.set()
        writer.result()
    assert [row[0] for row in results(db)] == [moment(second) for second in seconds[:-1]]
    assert db.status()["late_from"] is None


def test_a_copy_of_a_table_reports_the_windows_that_a_paused_view_lacks(db):
    add(db, 100)
    create(db, "tumble")
    db.run("alter materialized view v pause")
    add(db, 120)
    db.run("delete from t where taken < to_timestamp(120)", REBUILDS["constraint"], "alter materialized view v resume")
    assert (results(db), db.status()["late_from"]) == ([], moment(100))


@pytest.mark.quick_cases("tumble-once")
@pytest.mark.parametrize("later", [[], ["alter table t add check (k > 0)"], [CHANGES["replacement"]]], ids=["once", "twice", "replaced"])
@each_window
def test_a_copy_of_a_table_reports_the_late_rows_that_a_paused_view_lacks(db, kind, later):
    add(db, 50, 200)
    create(db, kind)
    expected = results(db)
    db.run("alter materialized view v pause")
    add(db, 53, 201)
    db.run(REBUILDS["constraint"])
    add(db, 73)
    db.run(*(each.format(query(kind)) for each in later), "alter materialized view v resume")
    assert results(db) == expected
    assert db.status()["late_from"] == moment(53) and db.status()["late_to"] > moment(73)


def test_a_copy_of_a_table_reports_no_punctual_rows_of_a_paused_view(db):
    add(db, 50, 200)
    create(db, "tumble")
    db.run("alter materialized view v pause")
    add(db, 201)
    db.run(REBUILDS["constraint"], "alter materialized view v resume", "refresh materialized view v")
    assert db.status()["late_from"] is None


@pytest.mark.slow
def test_a_range_whose_start_is_unknown_can_be_recomputed(db):
    create(db, "tumble")
    db.run("alter materialized view v pause")
    add(db, 100, 120)
    db.run(REBUILDS["constraint"], "alter materialized view v resume", "refresh materialized view v")
    ((start, end),) = db.sql(f"select late_from::text, late_to::text from marble.materialized_views where view = '{db.stored('v')}'")
    assert start.startswith("0001-01-01")
    db.run(f"refresh materialized view v from '{start}' to '{end}' force")
    assert (results(db), db.status()["late_from"]) == (closed(db, "tumble", 120), None)


@pytest.mark.parametrize("columns", ["window_start, count(*)", "count(*)"])
def test_the_log_advises_a_recomputation_only_if_the_view_has_bounds(db, cluster, columns):
    db.create("v", f"select {columns} from {SOURCES['tumble']} group by window_start emit on window close")
    add(db, 200)
    add(db, 100)
    db.refreshed()
    (line,) = wait_until(lambda: lines(cluster, "node", "has ignored rows", db.stored("v")), 30, "the late row is logged")
    assert ("run REFRESH" in line) == ("window_start" in columns)


@pytest.mark.parametrize("change", ["conversion", "replacement"])
def test_a_rebuild_remembers_a_closed_session_whose_rows_are_gone(db, change):
    create(db, "session")
    add(db, 100)
    db.run("insert into t (taken, k) values (to_timestamp(112), 2)", "refresh materialized view v", "delete from t where k = 1")
    db.run(CHANGES[change].format(query("session")))
    add(db, 105)
    add(db, 300)
    assert [(row[0], row[2]) for row in results(db)] == [(moment(100), 1), (moment(112), 2)]


def test_a_rebuild_replays_across_renames(db):
    db.run("create table u (taken timestamptz, k int default 1, n int default 1, watermark for taken as taken)")
    db.create("v", query("tumble").replace("(t,", "((from t union all from u),") + " emit on window close")
    db.run("alter materialized view v pause")
    for second in (100, 200):
        db.run(*(f"insert into {table} (taken) values (to_timestamp({second}))" for table in "tu"))
    db.run("delete from t where taken < to_timestamp(200)", "alter table t rename n to m", "alter table t rename to z")
    db.run("alter table z alter m type bigint", "alter materialized view v resume")
    assert (results(db), db.status()["late_from"]) == ([(moment(100), moment(110), 1, 2)], None)


def test_a_rebuild_reports_the_skipped_changes_of_a_joined_stream(db):
    db.run("create table u (taken timestamptz, watermark for taken as taken)")
    pairs = "(select t.* from t join u on u.taken between t.taken and t.taken + interval 30 second)"
    text = query("tumble", "{}").replace("(t,", f"({pairs},")
    db.create("v", text.format("sum(k)") + " emit on window close")
    add(db, 10)
    db.run("insert into u values (to_timestamp(50))", "refresh materialized view v", "alter materialized view v pause")
    for table, second in (("t", 105), ("u", 130), ("t", 145), ("u", 145)):
        db.run(f"insert into {table} (taken) values (to_timestamp({second}))")
    db.run("delete from u where taken = to_timestamp(130)", CHANGES["replacement"].format(text.format("sum(n)")))
    assert db.status()["late_from"] <= moment(100) < db.status()["late_to"]


def test_the_repair_of_a_value_reports_the_windows_that_see_later_changes_of_a_joined_table(db):
    db.run("create table d as select 1 as k, 'a' as label")
    value = "sum((n || if(n < 0, 'x', ''))::int), label"
    db.create("v", query("tumble", value).replace("group", "join d using (k) group") + " emit on window close")
    add(db, 50)
    db.run("refresh materialized view v", "alter materialized view v pause")
    add(db, 100, 200)
    db.run("update d set label = 'b'", "insert into t values (to_timestamp(201), 1, -1)")
    add(db, 300)
    db.run("update t set n = 1 where n < 0", "alter materialized view v resume", "refresh materialized view v")
    assert db.status()["late_from"] <= moment(100)


def test_a_rebuild_replays_the_changes_that_follow_a_truncation(db):
    create(db, "tumble")
    db.run("alter materialized view v pause", "truncate t")
    add(db, 100, 101)
    add(db, 120)
    db.run("delete from t where taken < to_timestamp(120)", "alter materialized view v resume")
    assert (results(db), db.status()["late_from"]) == ([(moment(100), moment(110), 1, 2)], None)


def test_a_replacement_that_fails_on_a_pending_row_leaves_its_predecessor(db):
    create(db, "tumble", "sum(n)::int")
    db.run("alter materialized view v pause", "insert into t values (to_timestamp(100), 1, -1)")
    failing = query("tumble", "sum((n || if(n < 0, 'x', ''))::int)::int")
    db.refuses(CHANGES["replacement"].format(failing), "-1x")
    add(db, 200)
    db.run("alter materialized view v resume")
    assert results(db) == [(moment(100), moment(110), 1, -1)]


def test_an_extreme_time_stops_no_session(db):
    create(db, "session", clauses=RARELY)
    add(db, 120)
    db.refreshed()
    db.run("insert into t (taken) values (to_timestamp(115)), (make_timestamptz(9223372036854775000))")
    db.run("delete from t where taken > now()")
    add(db, 200)
    assert results(db) == closed(db, "session", 200)


@each_window
def test_nanoseconds_have_final_results(db, kind):
    db.run("drop table t", "create table t (taken timestamp_ns, k int default 1, n int default 1, watermark for taken as taken)")
    create(db, kind)
    for second in (100, 102, 200):
        db.run(f"insert into t (taken) values (make_timestamp({second * 10**6}))")
    assert {row[-1] for row in results(db)} == {2}


def test_a_joined_table_may_have_a_column_with_the_name_of_the_time(db):
    db.run("create table d (k int primary key, taken text)", "insert into d values (1, 'a')")
    db.create("v", f"select window_start, d.taken from {SOURCES['tumble']} join d using (k) group by all emit on window close")
    add(db, 100)
    db.run("update d set taken = 'b'", "refresh materialized view v", "alter table d rename taken to label")
    add(db, 200)
    assert db.refreshed() == [(moment(100), "b")]


@each_window
def test_late_rows_are_reported_and_a_refresh_of_their_range_includes_them(db, kind):
    create(db, kind)
    add(db, 100, 150, 200)
    expected = results(db)
    add(db, 103, 120)
    assert results(db) == expected
    status = db.status()
    assert (status["ignored_changes"], status["late_from"]) == (2, moment(103))
    db.run(f"refresh materialized view v from '{status['late_from']}' to '{status['late_to']}'")
    assert (results(db), db.status()["late_from"]) == (closed(db, kind, 200), None)
    add(db, 201, 300)
    assert results(db) == closed(db, kind, 300)


@pytest.mark.quick_cases("session")
@each_window
def test_expiry_waits_for_open_windows(db, kind):
    db.run("alter table t set (retention = '1 minute', retention_column = 'taken')")
    create(db, kind, "median(n)")
    add(db, 100, 200, 201)
    db.wait_count("t", 2)
    add(db, 202, 300)
    db.wait_count("t", 1)
    assert {moment(100), moment(200)} <= {row[0] for row in results(db)}
    assert db.status()["ignored_changes"] == 0


def test_retention_must_cover_a_window(db):
    create(db, "tumble")
    db.refuses("alter table t set (retention = '5 seconds', retention_column = 'taken')", "retention")


@each_window
@pytest.mark.quick_cases("session")
def test_the_state_of_closed_windows_is_freed(db, kind):
    def add_windows(start):
        db.run(f"insert into t select to_timestamp(range), range % 1000, 1 from range({start}, {start + 50_000})")
        db.refreshed()
        with psycopg.connect(f"postgresql://{db.node.endpoint}/marble", autocommit=True) as connection:
            return connection.execute(f"select pg_table_size('{name}') - pg_relation_size('{name}')").fetchone()[0]

    create(db, kind, "avg(n)")
    name = db.stored("v")
    # The state of all these windows would take several megabytes.
    assert 0 < max(add_windows(start) for start in range(0, 150_000, 50_000)) < 500_000


@each_window
def test_a_value_that_fails_a_closed_window_can_be_repaired(db, kind):
    create(db, kind, "sum((n || if(n < 0, 'x', ''))::int)", RARELY)
    db.run("insert into t values (to_timestamp(100), 1, -1)")
    add(db, 101, 200)
    db.refuses("refresh materialized view v", "-1x")
    db.run("update t set n = 2 where n < 0")
    assert results(db) == closed(db, kind, 200)


def test_removing_the_oldest_rows_of_a_key_rereads_only_their_sessions(db):
    db.run("insert into t (taken) select to_timestamp(range // 5 * 100 + range % 5) from range(1000000)")
    db.flush("t")
    db.create("v", query("session"), RARELY)
    db.hold("delete from t where taken < to_timestamp(102)")
    assert db.status()["rows_examined"] < 100_000


@pytest.mark.parametrize(
    ("form", "counts"),
    [("join u on {}", [2]), ("where exists (from u where {})", [1]), ("where not exists (from u where {} and u.taken > to_timestamp(130))", [])],
    ids=["join", "exists", "not exists"],
)
def test_an_interval_join_keeps_a_window_open_for_its_range(db, form, counts):
    db.run("create table u (taken timestamptz, watermark for taken as taken)")
    pairs = f"(select t.taken from t {form.format('u.taken between t.taken and t.taken + interval 30 second')})"
    db.create("v", f"select window_start, count(*) from tumble({pairs}, taken, interval 10 second) group by 1 emit on window close")
    add(db, 105, 1000)
    for second, expected in ((120, []), (135, []), (140, [(moment(100), each) for each in counts])):
        db.run(f"insert into u values (to_timestamp({second}))")
        assert db.refreshed() == expected


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("select k, count(*) from t group by k", "must group or rank"),
        (f"select *, sum(total) over (order by window_start) from ({query('tumble')})", "must group or rank|different windows"),
        (query("tumble").replace("group", "where taken < now() group"), "clock"),
        (query("session").replace("group", "where n > 0 group"), "directly"),
        (query("tumble").replace("(t,", "(copied,"), "materialized view has no watermark"),
        (query("tumble").replace("(t,", "(plain,"), "ADD WATERMARK"),
    ],
)
def test_a_query_without_final_results_is_refused(db, text, cause):
    db.run("create materialized view copied as from t", "create table plain as from t")
    db.refuses(f"create materialized view v as {text} emit on window close", cause)


@pytest.mark.parametrize("kind", ["int", "double", "decimal(12, 3)"])
def test_percentiles_stay_within_one_percent_under_changes(db, kind):
    draw, fractions = random.Random(kind), (0, 0.01, 0.5, 0.95, 1)
    db.run(f"create table m (id int primary key, k int, x {kind})")
    columns = ", ".join(f"approx_quantile(x, {each})" for each in fractions)
    db.create("v", f"select k, {columns} from m group by k", RARELY)
    for _ in range(8):
        values = (f"({id}, {id % 3}, {draw.choice([-1, 0, 1, 1, 1]) * 10 ** draw.uniform(-2, 8)})" for id in draw.sample(range(600), 200))
        db.run(f"insert or replace into m values {', '.join(values)}", f"delete from m where id % 7 = {draw.randrange(7)}")
        exact = db.sql(db.queries["v"].replace("approx_quantile", "quantile_disc") + " order by k")
        for found, expected in zip(sorted(db.refreshed()), exact, strict=True):
            assert list(map(float, found)) == pytest.approx(list(map(float, expected)), rel=0.01)
    assert db.status()["builds"] == 1
