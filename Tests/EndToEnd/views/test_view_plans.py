"""A kept plan depends on no row, and rows in the SQL process's memory give the same results as rows on the node."""

from random import Random

import pyarrow as pa
import pytest
from pyarrow import flight
from view_session import RARELY, TOTALS, in_new_schema, session

pytestmark = pytest.mark.cluster(size=1)

QUERIES = [
    TOTALS,
    "select count(*) as c, min(n) as low, max(n) as high, max(note) as last from t",
    "select note, count(*) as c from t where n > 100000 or n is null group by note",
    "select t.id, n, label from t join labels on k = labels.id",
    "select t.id, label from t left join labels on n = code",
    "select id, k, n from t qualify row_number() over (partition by k order by n desc, id) <= 3",
    "select k, n from t qualify row_number() over (partition by k order by n nulls first) <= 12",
    "select k, n from t qualify row_number() over (partition by k order by n desc) = 1",
    "select k, n from t qualify rank() over (partition by k order by n desc) <= 2",
]
GROUPS, EXTREMES, FILTERED, JOIN, OUTER_JOIN, *TOP_N = QUERIES


def with_queries(*quick):
    """Runs a test with some queries, and with all in the slow tier."""
    return pytest.mark.parametrize("queries", [quick, pytest.param(QUERIES, marks=pytest.mark.slow)], ids=["some", "all"])


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        yield own


def create_all(db, queries, count):
    db.fill(count)
    db.run(
        "create table labels (id bigint primary key, code bigint, label varchar)",
        "insert into labels select range, range * 2, 'a' from range(10)",
    )
    for number, query in enumerate(queries):
        db.create(f"v{number}", query, RARELY)


def follow(db, *changes):
    digest = "select count(*), sum(hash(r)) from ({}) r"
    for change in changes:
        db.run(change)
        for name, query in db.queries.items():
            db.run(f"refresh materialized view {name}")
            assert db.sql(digest.format(f"from {name}")) == db.sql(digest.format(query)), (change, query)
    assert {status["builds"] for status in db.statuses()} == {1}


@with_queries(EXTREMES, FILTERED, OUTER_JOIN, TOP_N[0])
def test_kept_plans_are_right_after_bounds_sizes_and_columns_change(db, queries):
    create_all(db, queries, 20_000)
    db.flush("t")
    lose_extremes = "delete from t where n in (select unnest([min(n), max(n)]) from t)"
    follow(
        db,
        lose_extremes,
        "update labels set label = 'b' where id = 1",
        # These lie outside of all earlier bounds and join keys.
        "insert into t select -range, 9, (range - 3) * 10 ** 15, repeat('z', 20 + range) from range(1, 6)",
        "insert into t values (-9, null, null, null)",
        lose_extremes,
        "update labels set label = 'c', code = 10 ** 15 where id = 9",
        "alter table t add column extra int default 1",
        lose_extremes,
        "alter table t drop column extra",
        "delete from t where id > 20",
        lose_extremes,
        "insert into t select range, range % 5000, range, 'x' from range(100, 10000)",
        "insert into labels select range, range, 'd' from range(10, 5000)",
        "update labels set label = 'e' where id = 4000",
    )


@pytest.mark.parametrize(("queries", "step_count"), [(TOP_N, 6), pytest.param(QUERIES, 32, marks=pytest.mark.slow)])
def test_a_top_n_follows_changes_around_its_last_row(db, queries, step_count):
    create_all(db, queries, 45)
    random = Random(0)

    def change():
        values = (f"({id}, {id % 3}, {random.choice(['null', *range(8)])}, '')" for id in random.sample(range(60), 4))
        return f"insert or replace into t values {', '.join(values)}"

    follow(db, *(change() if step % 4 else f"delete from t where id % 11 = {step % 11}" for step in range(step_count)))


@with_queries(GROUPS, JOIN, TOP_N[0])
def test_intermediate_results_can_exceed_their_memory(make_cluster, queries):
    with session(make_cluster(size=1, flags=["--sql-memory-bytes", 192 << 20]).nodes[0]) as db:
        create_all(db, queries, 10)
        follow(
            db,
            "insert into t select range, range % 30000, range * 2, md5(range::varchar) from range(10, 120000)",
            "update t set n = n - 7 where id % 2 = 0",
        )


#: Views of wide rows, each with an equivalent query that needs no memory. Consecutive rows share their `pair` and their `k`.
WIDE = {
    "top": (
        "select id, pair, note from t qualify row_number() over (partition by pair order by id desc) = 1",
        "select id, pair, note from t where id % 2 = 1",
    ),
    "top_with_a_stage": (
        "select id, k, note from t qualify row_number() over (partition by k order by id desc) = 1",
        "select id, k, note from t where id % 2 = 1",
    ),
    "groups": ("select note, count(*) as c from t group by note", "select note, 1::bigint from t"),
    "running": (
        "select id, note, count(*) over (partition by k order by id) as c from t",
        "select id, note, id % 2 + 1 from t",
    ),
    "sessions": (
        "select note, window_start, count(*) as c from session(t partition by note, taken, interval 1 second) group by all",
        "select note, taken, 1::bigint from t",
    ),
}


@pytest.mark.quick_cases("top")
@pytest.mark.parametrize("name", WIDE)
def test_a_build_can_exceed_what_duckdb_can_spill(make_cluster, name):
    flags = ["--sql-memory-bytes", 128 << 20, "--sql-spill-bytes", 8 << 20]
    query, equivalent = WIDE[name]
    digest = "select count(*), sum(hash(r)) from ({}) r"
    with session(make_cluster(size=1, flags=flags).nodes[0]) as db:
        db.options = flight.FlightCallOptions(timeout=600)
        db.run("create table t (id bigint primary key, pair bigint, k double, taken timestamp, note varchar)")
        for start in range(0, 120_000, 10_000):
            # Both zeros are one key, as are the nulls.
            db.run(
                "insert into t select range, range // 2, case when range = 1 then '-0.0'::double else nullif(range // 2, 1) end,"
                f" '2024-01-01', repeat(md5(range::varchar), 32) from range({start}, {start + 10_000})"
            )
        db.refuses(digest.format(query), "Out of Memory")
        db.create(query=query, clauses=RARELY)
        assert db.sql(digest.format("from v")) == db.sql(digest.format(equivalent))


@pytest.mark.parametrize(("kind", "old", "new"), [("interval", "1 month", "30 days"), ("double", "-0.0", "0.0")])
def test_an_extreme_follows_an_update_to_an_equal_value(db, kind, old, new):
    db.run(f"create table t (id int primary key, d {kind})", f"insert into t values (1, '{old}')")
    db.create(query="select id, max(d)::varchar as top from t group by id", clauses=RARELY)
    follow(db, f"update t set d = '{new}'")


def test_a_row_with_an_interval_that_sql_rounds_is_removed(db):
    rows = pa.table({"id": [1, 2, 3], "d": pa.array([(0, 0, 1500)] * 3, pa.month_day_nano_interval())})
    rows = rows.replace_schema_metadata({"marble.primary_key": "id"})
    writer, _ = db.client.do_put(flight.FlightDescriptor.for_path(db.stored("t")), rows.schema)
    with writer:
        writer.write_table(rows)
    db.create("plain", "from t", RARELY)
    db.create("top", "from t order by id limit 2", RARELY)
    follow(db, "delete from t where id = 1")


def test_a_sum_near_the_limit_of_its_type_follows_an_update(db):
    zeros = "0" * 37
    db.run("create table t (id int primary key, n decimal(38))")
    db.run(f"insert into t values (1, '6{zeros}'), (2, '-6{zeros}'), (3, '6{zeros}')")
    db.create(query="select sum(n) as total from t", clauses=RARELY)
    follow(db, f"update t set n = '-5{zeros}' where id = 2")
