"""Views over long series equal their queries under late, corrected and expiring rows, and read only the rows near a change."""

import contextlib
import datetime as dt
import os
import re
import time
from random import Random

import pytest
from pyarrow import flight
from rig.client import act
from rig.processes import wait_until
from rig.table_files import wait_written
from view_queries import exact, over_series, over_windows, sessions
from view_session import RARELY, bag, files, in_new_schema, session

pytestmark = pytest.mark.cluster(size=1)
SEED = int(os.environ.get("MARBLE_VIEW_SEED", "0"))
#: Four days before the clocks change in Berlin.
SPRING, AUTUMN = (int(dt.datetime(2024, *day, tzinfo=dt.UTC).timestamp()) for day in ((3, 27), (10, 23)))


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        yield own


def slow(*values):
    return pytest.param(*values, marks=pytest.mark.slow)


def compare(db, step):
    for name, query in db.queries.items():
        found, expected = bag(db.refreshed(name)), bag(db.sql(exact(query)))
        assert not list(found - expected)[:3] + list(expected - found)[:3], (step, query)
    assert {status["builds"] for status in db.statuses()} == {1}


def compare_digests(db):
    digest = "select count(*), sum(hash(r)) from ({}) r"
    for name, query in db.queries.items():
        assert db.sql(digest.format(f"from {name}")) == db.sql(digest.format(query)), query


def move_to_files(cluster, db):
    """Compacts the sources, the views and their stages."""
    # A snapshot can discard the stages' creation from the Raft log, but not from the audit log.
    _, audited = db.node.process.output().split(f'"{db.stored("p")}"', 1)
    stages = set(re.findall(r"marble\.staging\.[-0-9A-F]{36}", audited))
    for name in [*map(db.stored, ["p", "q", *db.queries]), *stages]:
        # A view's own table has lost its first name.
        with contextlib.suppress(KeyError):
            act(db.node, "compact", {"table": name})
    wait_written(cluster)
    wait_until(lambda: any(files(db.node, each) for each in stages), 20, "a stage has files")


class Series:
    """The tables `p`, with a key, and `q`, without. Their times are slots of 20 minutes, so many rows tie."""

    SLOT_SECONDS = 1200

    def __init__(self, db, random, start, is_partitioned):
        self.db, self.random, self.start = db, random, start
        self.slots, self.row_count = range(500), 0
        for name, key, layout in (("p", "primary key", "id"), ("q", "", "*")):
            db.run(
                f"create table {name} (id int {key}, k int, v int, t timestamptz) {f'partitioned by ({layout})' * is_partitioned}"
            )
            self.insert(name, 700, [each for each in self.slots if each % 90 < 80])

    def time(self, slot):
        return f"to_timestamp({self.start} + {slot} * {self.SLOT_SECONDS})"

    def insert(self, table, count, slots):
        def pick(values):
            return "null" if self.random.random() < 0.03 else self.random.choice(values)

        keys = [0, 1] * 9 + [2]
        rows = ", ".join(
            f"({self.row_count + each}, {pick(keys)}, {pick(range(-4, 9))}, {pick(slots)})" for each in range(count)
        )
        self.db.run(f"insert into {table} select id, k, v, {self.time('slot')} from (values {rows}) r(id, k, v, slot)")
        self.row_count += count

    def append(self, table):
        self.slots = range(self.slots.start, self.slots.stop + 6)
        self.insert(table, 10, self.slots[-8:])

    def arrive_late(self, table):
        self.insert(table, self.random.choice([1, 5, 40]), self.slots)

    def correct(self, table):
        for change in ("v = 3 - v", "k = 1 - k", "t = t + interval 100 minute"):
            self.db.run(f"update {table} set {change} where id % 199 = {self.random.randrange(199)}")

    def open_gap(self, table):
        slot = self.random.choice(self.slots)
        self.db.run(
            f"delete from {table} where t between {self.time(slot)} and {self.time(slot + 12)} or id % 251 = {slot % 251}"
        )

    def retract_latest(self, table):
        self.db.run(f"delete from {table} where t > (select max(t) from {table}) - interval 2 hour")

    def expire(self, table):
        """The next rows are due only after almost a whole slot."""
        last, self.slots = self.slots[14], self.slots[15:]
        seconds = int(time.time()) - self.start - last * self.SLOT_SECONDS - 60
        self.db.run(f"alter table {table} set (retention = '{seconds} seconds', retention_column = 't')")
        self.db.wait_count(f"{table} where t <= {self.time(last)}", 0)

    def mix(self, table):
        for change in (self.append, self.open_gap, self.arrive_late, self.correct):
            change(table)


@pytest.mark.parametrize(("seed", "is_brief"), [(1, True), *(slow(seed, False) for seed in range(18))])
def test_generated_views_follow_late_corrected_and_expiring_rows(cluster, db, seed, is_brief):
    random = Random(SEED + seed)
    db.run(f"set timezone = '{'UTC' if seed % 3 == 0 else 'Europe/Berlin'}'")
    series = Series(db, random, random.choice([SPRING, AUTUMN]), is_partitioned=seed % 5 == 4)
    queries = over_series(random)
    if is_brief:
        # A threshold, two windows, an ASOF join, a range join and a bucket.
        queries = [queries[each] for each in (0, 2, 3, 7, 9, 11)]
    else:
        queries += over_windows(Random(f"{SEED + seed} windows"), "pq", Series.SLOT_SECONDS)
    for number, query in enumerate(queries):
        db.create(f"v{number}", query, f"{'partitioned by (*)' * (seed % 5 == 4)} {RARELY}")
    compare(db, "build")
    steps = [series.append, series.arrive_late, series.correct, series.open_gap, series.retract_latest, series.expire]
    if is_brief:
        # The final mix has the other changes.
        steps = [series.retract_latest, series.expire]
    for number, step in enumerate([*random.sample(steps, len(steps)), series.mix]):
        if seed % 2 and number % 4 == 0:
            move_to_files(cluster, db)
        for table in random.choice(["p", "q", "pq", "pq"]):
            step(table)
        compare(db, step.__name__)


@pytest.mark.parametrize("key", ["", slow("primary key")])
def test_rows_that_cross_the_clock_pass_through_other_operators(db, key):
    db.run(f"create table p (id int {key}, k int, t timestamptz)")
    recent = "(from p where t between now() - interval 1 hour and now())"
    queries = [
        f"select k, min(t), median(id), count(*) from {recent} group by k",
        f"select id, lag(id) over w, sum(id) over w from {recent} window w as (partition by k order by t, id)",
        f"select x.id, y.t from p x asof left join {recent} y on x.k = y.k and x.t > y.t",
        "select k, count(*) filter (now() - t < interval 1 hour) as n from p group by k",
        "select x.id, y.id as other from p x left join p y on x.k = y.k and y.t > now()",
    ]
    for number, query in enumerate(queries):
        db.create(f"v{number}", query, RARELY)
    # Within 1.5 s, a third of the rows enter the last hour, and another third leave it.
    db.run(
        "insert into p select range, range % 4, now() - to_minutes(range % 3 * 30) + to_milliseconds(range * 25) from range(60)"
    )
    while db.sql("from p where t > now() - interval 100 milliseconds"):
        db.run(
            "update p set k = (k + 1) % 4 where id % 7 = 0",
            *(f"refresh materialized view {each}" for each in db.queries),
        )
    compare(db, "all rows have crossed")


def test_a_range_between_an_instant_and_a_local_time_spans_the_change_of_the_clocks(db):
    db.run("set timezone = 'Europe/Berlin'", "create table p (z timestamptz)", "create table q (t timestamp)")
    db.run("insert into p values ('2024-03-31 00:30:00+00')")
    db.create("v", "select count(*) from p join q on t between z and z + interval 1 hour", RARELY)
    db.run("insert into q values ('2024-03-31 03:15:00')")
    assert db.refreshed() == [(1,)]


def test_a_difference_with_nan_exceeds_any_limit(db):
    db.run("create table p (x double, y double)", "create table q as select 'nan'::double as z")
    db.create("v", "select count(*) from p join q on x - z > 5 and z > y", RARELY)
    db.run("insert into p values (10, 0)")
    assert db.refreshed() == [(1,)]
    db.refuses("create materialized view w as from q where epoch(now()) - z < 3600", "outside a comparison")


#: Both tables have one row per minute, and five keys.
CONSTRUCTS = {
    "clock": "select id from p where t > now() - interval 1 hour",
    "two_filters": "select id from p where t <= (select max(t) from q) and t > (select max(t) from q) - interval 1 hour",
    "recent_median": "select k, median(v) from p where t > (select max(t) from p) - interval 1 hour group by k",
    "moving_seconds": "select id, count(*) over (partition by k order by epoch(t) range 3600 preceding) as x from p",
    "followed": "select id from p where exists (from q where q.k = p.k and q.t between p.t and p.t + interval 5 minute)",
    "counted_minutes": "select p.id, q.v from p join q on p.k = q.k and date_diff('minute', p.t, q.t) between 0 and 9",
    "latest": "select id from p where t > (select max(t) from p) - interval 1 hour",
    "latest_of_key": "select id from p where t > (select max(t) from q where q.k = p.k) - interval 1 hour",
    "average": "select id from p where id > (select avg(id) from q)",
    "filtered": "select k, count(*) filter (t > (select max(t) from q) - interval 1 hour) as n from p group by k",
    "neighbors": "select id, lag(v) over w as x, lead(v, 2) over w as y from p window w as (partition by k order by t)",
    "descending": "select id, lead(v) over (partition by k order by t desc) as x from p",
    "running": "select id, sum(v) over (partition by k order by t) as x from p",
    "numbered": "select id, row_number() over (order by t) as x from p",
    "moving_rows": "select id, max(v) over (partition by k order by t rows 9 preceding) as x from p",
    "moving_range": "select id, sum(v) over (order by t range interval 1 hour preceding) as x from p",
    "moving_groups": "select id, sum(v) over (order by t groups between 2 preceding and 2 following) as x from p",
    "visits": sessions("(from p where id % 100 < 80)", "interval 10 minute"),
    "preceding_match": "select p.id, q.v from p asof join q using (k, t)",
    "following_match": "select p.id, q.v from p asof left join q on p.t < q.t",
    "ranged": "select p.id, q.v from p join q on p.k = q.k and q.t between p.t - interval 10 minute and p.t",
    "outer_ranged": "select p.id, q.v from p left join q on q.t > p.t and q.t <= p.t + interval 2 minute",
    "outer_keyed": "select r.k, q.id from (select distinct k from p) r left join q using (k)",
    "computed": "select p.id, q.v from p join q on md5(p.id::varchar) = md5(q.id::varchar)",
    "mapped": "select p.id, q.id as other from p join q on p.id // 2 = q.id // 2",
    "computed_time": "select to_timestamp(epoch_ms(t) // 600000 * 600) as b, median(v) from p group by b",
    "deviation": "select k, round(stddev(v), 4) as x, round(corr(v, id % 7) + 2, 4) as y from p group by k",
    "approximate": "select k, approx_count_distinct(v) from p group by k",
}


def readings(table, start, end):
    return (
        f"insert into {table} select range, range % 5, range % 97, to_timestamp(range * 60) from range({start}, {end})"
    )


def create_readings(db, count, names, key="primary key"):
    for table in "pq":
        db.run(f"create table {table} (id bigint {key}, k int, v int, t timestamptz)", readings(table, 0, count))
    for name in names:
        db.create(name, CONSTRUCTS[name], RARELY)


def examined(db, *writes):
    """One transaction keeps a background refresh from splitting the writes."""
    ((transaction,),) = db.sql("begin")
    for statement in (*writes, "commit"):
        db.query(statement, transaction=transaction)
    counts = {}
    for name in db.queries:
        db.run(f"refresh materialized view {name}")
        counts[name] = db.status(name)["rows_examined"]
    return counts


#: One construct for each way in which a refresh limits the rows that it reads.
BASIC = ["clock", "latest", "neighbors", "running", "moving_range", "preceding_match", "ranged", "outer_keyed", "computed"]


@pytest.mark.parametrize(
    ("names", "size", "is_filed"),
    [(BASIC, 1000, False), slow(CONSTRUCTS, 1000, False), slow(CONSTRUCTS, 10_000, True)],
    ids=["basic", "memory", "files"],
)
def test_rows_examined_stay_flat_at_ten_times_the_history(cluster, table, names, size, is_filed):
    def costs(count):
        with in_new_schema(cluster.nodes[0], f"{table}_{count}") as db:
            create_readings(db, count, names)
            if is_filed:
                move_to_files(cluster, db)
            found = {}
            for step, (start, end) in {"appended": (5, 10), "late": (0, 5)}.items():
                counts = examined(db, *(readings(each, count + start, count + end) for each in "pq"))
                found |= {(name, step): rows for name, rows in counts.items()}
            if count == size:
                compare_digests(db)
            return found

    small, large = costs(size), costs(10 * size)
    assert {key: (small[key], rows) for key, rows in large.items() if rows > 1.2 * small[key] + 50} == {}
    assert all(rows for (name, _), rows in large.items() if name != "clock")


@pytest.mark.slow
def test_ranges_of_a_table_without_a_key_read_only_their_batches(db):
    count = 2_000_000
    create_readings(db, count, ["clock", "latest", "latest_of_key", "filtered", "outer_ranged"], key="")
    db.create("daily", "select time_bucket(interval 1 day, t, 'Asia/Tokyo') as b, median(v) from p group by b", RARELY)
    counts = examined(db, *(readings(each, count, count + 5) for each in "pq"))
    assert {name: rows for name, rows in counts.items() if rows > count / 5} == {}


@pytest.mark.slow
@pytest.mark.parametrize("name", ["running", "neighbors", "moving_range", "preceding_match", "outer_ranged", "average"])
def test_a_refresh_over_time_can_exceed_its_memory(make_cluster, name):
    with session(make_cluster(size=1, flags=["--sql-memory-bytes", 192 << 20]).nodes[0]) as db:
        db.options = flight.FlightCallOptions(timeout=600)
        create_readings(db, 10, [name])
        for writes in (
            [readings(each, 10, 200_000) for each in "pq"],
            ["update p set v = v + 1 where id % 3 = 0", "delete from q where id % 2 = 0 or id > 150000"],
        ):
            examined(db, *writes)
            compare_digests(db)
        assert db.status(name)["builds"] == 1


@pytest.mark.parametrize(
    ("query", "cause"),
    [
        ("select rank() over (order by v) from p", "rows that follow"),
        ("select sum(v) over (order by t) from q", "first rows expire"),
        ("select count(distinct v) over (partition by k order by t) from p", "each changed partition"),
        ("select p.id from p left join q on p.k = q.k and q.t < p.t", "history of each changed key"),
        ("select p.id from p join q on p.v + q.v = 3", "scans all of"),
        ("select k, median(v) from p where v > (select avg(v) from q) group by k", "median"),
        ("select date_trunc('year', t), median(v) from p group by 1", "median"),
        ("select t::date, median(v) from p group by 1", None),
        ("select rank() over (order by sum(v) desc) from p group by k", "rows that follow"),
        ("select sum(sum(v)) over (order by t::date) from q group by t::date", "first rows expire"),
        ("select sum(sum(v)) over (order by t::date) from p group by t::date", None),
        ("select p.id from p left join q on p.id = q.id and p.v > q.v", None),
        *((CONSTRUCTS[name], None) for name in ("recent_median", "running", "ranged", "preceding_match", "computed")),
    ],
)
def test_explain_names_what_grows_with_the_tables(db, query, cause):
    create_readings(db, 0, [])
    db.run("alter table q set (retention = '1 day', retention_column = 't')")
    growth = db.sql(f"explain create materialized view v as {query}")[0][-1].partition("Grows with its tables")[2]
    assert cause in growth if cause else not growth
