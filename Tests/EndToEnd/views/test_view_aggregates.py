"""Aggregates follow inserts, corrections and expiry without reading their groups again, and stay equal to DuckDB's."""

import math
import statistics
from random import Random

import pytest
from rig.sql import REFUSED
from view_session import RARELY, in_new_schema, session

pytestmark = pytest.mark.cluster(size=1)

TABLE = "create table t (id bigint primary key, k int, x double, y double, time timestamptz)"
UNARY = ["sum", "avg", "var_samp", "var_pop", "stddev", "stddev_pop", "sem"]
REGRESSIONS = ["slope", "intercept", "r2", "count", "avgx", "avgy", "sxx", "syy", "sxy"]
BINARY = ["covar_pop", "covar_samp", "corr", *(f"regr_{name}" for name in REGRESSIONS)]
STATISTICS = [f"{name}(x)" for name in UNARY] + [f"{name}(y, x)" for name in BINARY]
#: Only a query can merge the states of a grouping that has this call.
IN_SQL = "max(to_days(k))"


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        own.run(TABLE)
        yield own


def insert(first, end, groups=4):
    return f"""insert into t select range, range % {groups}, hash(range) % 1000003 / 7, nullif(range % 11, 0),
        to_timestamp(1.7e9 + range) from range({first}, {end})"""


def create(db, calls, name="v", key="k"):
    items = ", ".join(f"{call} as c{number}" for number, call in enumerate(calls))
    db.create(name, f"select {key} as g, {items} from t group by all", RARELY)


def assert_close(found, expected, context):
    if found.equals(expected):
        return
    rows = expected.to_pylist()
    for row in rows:
        for column, value in row.items():
            if isinstance(value, float):
                row[column] = pytest.approx(value, rel=1e-8, abs=1e-9, nan_ok=True)
    assert found.to_pylist() == rows, context


def follow(db, *changes, examined_max=math.inf):
    """A status has the rows of only the last refresh, so a limit requires that each change takes exactly one."""
    if examined_max < math.inf:
        # This starts the views' intervals, which rules out background refreshes.
        db.run("create or replace table held as from t order by hash(id) desc limit 1")
        follow(db, "delete from t where id in (select id from held)", "insert into t from held")
    for change in changes:
        statuses = {each["view"]: each for each in db.statuses()}
        db.run(change)
        for name, query in db.queries.items():
            db.run(f"refresh materialized view {name}")
            before, after = statuses[db.stored(name)], db.status(name)
            found, expected = (db.query(f"from ({each}) order by g") for each in (f"from {name}", query))
            assert_close(found, expected, (change, query))
            assert after["builds"] == before["builds"]
            if examined_max < math.inf:
                assert after["refreshes"] == before["refreshes"] + 1, (change, query)
                assert after["rows_examined"] <= examined_max, (change, query)


@pytest.mark.parametrize(
    ("count", "calls"), [(6000, ["avg(x)", "corr(y, x)"]), pytest.param(20_000, STATISTICS, marks=pytest.mark.slow)]
)
def test_statistics_and_estimates_read_only_the_changes(db, count, calls):
    db.run(insert(0, count))
    create(db, [*calls, "fsum(x)", "stddev(id) filter (y > 3)", "sum(x::float)", "variance(distinct y)"])
    estimates = ["(x)", "(y)", "(id::varchar) filter (y = 1)", "(id) filter (y = 99)"]
    create(db, [f"approx_count_distinct{each}" for each in estimates], "estimates")
    assert "recomputes" not in str(db.sql("explain refresh materialized view v"))
    changes = insert(count, count + 5), "update t set x = x + 1 where id < 5", "delete from t where id < 9"
    follow(db, *changes, examined_max=1000)
    follow(db, "delete from t where id % 3 > 0", "delete from t where id > 100", "delete from t where id >= 0")


@pytest.mark.parametrize("further", [[], [IN_SQL]])
def test_special_values_come_and_go(db, further):
    groups = [
        [(None, 1)],
        [(1, 2)],
        [(0.1, 2), (0.1, 3), (0.1, 5)],
        [(1, 0.1), (3, 0.1)],
        [("nan", 1)],
        [(1, "inf")],
        [("inf", 1), (2, 3)],
        [("inf", 1), ("-inf", 3)],
        [(2, 3), (1, "nan")],
        [(1e300, 1), (1e-3, 2)],
        [(1e308, 1), (1e308, 1)],
    ]
    rows = [(k, *pair) for k, group in enumerate(groups) for pair in group]
    values = ", ".join(f"({n}, {k}, '{x}', '{y}')" for n, (k, x, y) in enumerate(rows)).replace("'None'", "null")
    create(db, STATISTICS + further)
    follow(db, f"insert into t (id, k, x, y) values {values}")
    db.run(insert(100, 200, len(groups)), "refresh materialized view v")
    follow(db, "delete from t where id >= 100")
    db.run(insert(100, 200, len(groups)), "refresh materialized view v")
    follow(db, "delete from t where id < 100")


def test_removed_terms_leave_no_rounding_error(db):
    random = Random(0)
    groups = [
        [1e9 + random.random() / 1000 for _ in range(50)],
        [0.1] * 50,
        [random.uniform(-1, 1) * 10.0 ** random.randint(-150, 150) for _ in range(50)],
        [5e-324, 1e-310],
        [1.0, 2.0**-53, 2.0**-200],
        [-1.0, -(2.0**-53)],
    ]
    create(db, ["sum(x)", "var_samp(x)"])
    values = ", ".join(f"({100 * k + n}, {k}, '{x}')" for k, group in enumerate(groups) for n, x in enumerate(group))
    db.run(f"insert into t (id, k, x) values {values}", "insert into t (id, k, x) select -1 - id, k, 1e300 / id from t")
    db.run("refresh materialized view v", "delete from t where id < 0", "refresh materialized view v")
    for row, group in zip(db.query("from v order by g").to_pylist(), groups, strict=True):
        assert row["c0"] == math.fsum(group)
        assert math.isclose(row["c1"], statistics.variance(group), rel_tol=1e-15)


def test_a_reserve_replaces_a_removed_extreme(db):
    db.run(insert(0, 20_000))
    calls = ["min(x)", "max(x)", "max(y)", "bool_or(y > 1)", "arg_max(id, x)", "count(time)"]
    calls += ["first(y order by time)", "last(x order by time)"]
    create(db, calls)
    create(db, calls, "whole", key="0")
    follow(
        db,
        "insert into t values (-1, 1, 1e30, 99, '2100-01-01'), (-2, 1, 'nan', '-inf', null)",
        "delete from t where id < 0",
        "update t set x = 50000 where x = (select max(x) from t)",
        "update t set y = 5 where x = (select min(x) from t)",
        "update t set x = x + 1 where id > 19995",
        "delete from t where y = 10 and id between 1000 and 2000",
        "delete from t where id < 4",
        examined_max=1000,
    )


def test_reserves_hold_each_type(db):
    db.run(insert(0, 200, 1))
    signed = ["tinyint", "smallint", "int", "hugeint", "float", "decimal(4, 1)", "decimal(12, 2)", "decimal(30, 5)"]
    values = [f"(id - 100)::{each}" for each in signed]
    values += [f"id::{each}" for each in ["utinyint", "usmallint", "uinteger", "ubigint", "varchar", "varchar::blob"]]
    times = ["date", "timestamp_s", "timestamp_ms", "timestamp_ns", "timestamptz"]
    values += [f"(timestamp '1969-12-01' + to_days(id::int))::{each}" for each in times]
    values += ["printf('%02x%030d', id, 0)::uuid", "id = 199"]
    for number, call in enumerate(["min({})", "max({})", "arg_min({}, id)"]):
        create(db, [call.format(value) for value in values], f"v{number}")
    follow(db, "delete from t where id in (0, 199)", examined_max=100)


def test_calls_agree_on_one_of_tied_rows(db):
    db.run(insert(0, 4000))
    create(db, ["arg_max(id, y)", "arg_max(x, y)"])
    for _ in range(3):
        db.run("delete from t where id in (select c0 from v)", "refresh materialized view v")
        assert db.status()["rows_examined"] < 100
        assert db.sql("select count(*) from v join t on (c0, c1, 10) = (id, x, y)") == [(4,)]


@pytest.mark.parametrize("step_count", [2, pytest.param(3, marks=pytest.mark.slow)])
def test_steady_expiry_reads_only_the_oldest_rows(db, step_count):
    db.run("alter table t add column debt decimal(12, 2)")
    for first in range(0, 600_000, 50_000):
        db.run(f"""insert into t select range, range % 4, hash(range) % 1000003 / 7, range / 1e9,
            to_timestamp(1.7e9 + range), -range / 100 from range({first}, {first + 50_000})""")
    create(db, ["min(time)", "max(x)", "avg(x)"])
    create(db, ["first(x order by time)"], "opening")
    create(db, ["min(id)"], "whole", key="0")
    create(db, ["min(y)"], "rising")
    create(db, ["max(debt)"], "falling", key="0")
    # Each range examines a whole batch.
    follow(db, *(f"delete from t where id < {end}" for end in (2000, 4000, 6000)[:step_count]), examined_max=300_000)


def test_ranges_of_floats_include_special_values(db):
    db.run(insert(0, 4000, 1), "update t set x = ['nan', 'inf', '-inf', '-0.0', '1e308'][1 + id % 5] where id < 500")
    create(db, ["min(x)", "max(x)", "first(id order by x, id)", "last(id order by x, id)"])
    orders = ["x, id", "x desc, id desc"] * 6
    follow(db, *(f"delete from t where id in (select id from t order by {order} limit 70)" for order in orders))


def test_a_refilled_reserve_outlasts_large_removals(db):
    db.run(insert(0, 20_000))
    create(db, ["min(id / 7 + k)", "max((k - id)::decimal(12, 2))"])
    follow(db, "delete from t where id < 200")
    follow(db, *(f"delete from t where id < {end}" for end in (400, 600, 800)), examined_max=1000)


@pytest.mark.quick_cases("mixed")
@pytest.mark.parametrize("names", [["mixed"], ["wide", "small", "mixed"]], ids=["mixed", "all"])
def test_refills_of_many_extremes_fit_into_memory(make_cluster, names):
    with session(make_cluster(size=1, flags=["--sql-memory-bytes", 192 << 20]).nodes[0]) as db:
        db.run(TABLE, insert(0, 12_000))
        calls = [f"min(id / 7 + k + {number})" for number in range(70)]
        keys = {"wide": "k", "small": "id % 2000", "mixed": "if(k = 0, 0, id % 2000)"}
        for name in names:
            create(db, calls if name == "wide" else calls[:20], name, keys[name])
        follow(db, "delete from t where id < 8000")


def test_many_groups_do_without_reserves_if_memory_is_short(make_cluster):
    with session(make_cluster(size=1, flags=["--sql-memory-bytes", 192 << 20]).nodes[0]) as db:
        calls = [f"{name}(id + {number})" for number in range(4) for name in ("min", "max")]
        db.run(TABLE)
        create(db, calls, "refreshed")
        db.run(insert(0, 100_000, 50_000), "refresh materialized view refreshed")
        create(db, calls, "built")
        follow(db, insert(100_000, 100_005), "delete from t where id < 9 or id > 99990")


@pytest.mark.quick_cases("signup-*", "time_bucket*")
@pytest.mark.parametrize(
    ("key", "has_reserve"),
    [
        ("signup", True),
        ("date_trunc('month', time)", True),
        ("time_bucket(interval 2 days, time)::date", True),
        ("date_trunc('week', to_timestamp(id))", True),
        ("time::date", False),
        ("date_trunc('day', time)", False),
        ("time_bucket(interval 1 minute, time)", False),
        ("time", False),
    ],
)
def test_only_short_buckets_lack_reserves(db, key, has_reserve):
    db.run(insert(0, 2000), "alter table t add column signup date")
    create(db, ["max(x)", "min(id)"], key=key)
    assert ("lowest or highest values" in str(db.sql("explain refresh materialized view v"))) == has_reserve
    follow(db, "delete from t where x = (select max(x) from t)", examined_max=100 if has_reserve else math.inf)
    follow(db, "delete from t where id < 100")


@pytest.mark.parametrize(("seed", "step_count"), [(0, 4), *(pytest.param(seed, 40, marks=pytest.mark.slow) for seed in range(6))])
def test_extremes_under_random_changes(db, seed, step_count):
    random, end = Random(seed), 6000
    db.run(insert(0, end))
    calls = ["min(time)", "max(time) filter (y = 3)", "max(id)", "first(y order by time, id)"]
    calls += ["last(x order by time, id)", "first(x order by time desc, id)", "arg_min(y, id)"]
    create(db, calls, key="nullif(k, 0)")
    create(db, [*calls, "count(distinct y)"], "whole", key="0")
    create(db, ["min(x)", "max(y)", "max(id || repeat('é', id % 150))"], "others")
    create(db, [*calls, IN_SQL], "in_sql")
    for _ in range(step_count):
        count = random.choice([1, 5, 60, 300])
        order = random.choice(["id", "id desc", "x", "time desc nulls first", f"hash(id, {end})"])
        change = random.choice(["time = null", "time = time - interval 1 hour", "x = -x", "y = null", "k = 3 - k"])
        verb = random.choice(["delete from t", f"update t set {change}"])
        if random.random() < 0.4:
            db.run(insert(end, end := end + count))
        follow(db, f"{verb} where id in (select id from t order by {order} limit {count})")


def test_clients_cannot_harm_the_functions_for_states(db):
    for call in "marble_state_sum(range) over ()", "marble_state_min(range order by -range)":
        db.refuses(f"select {call} from range(5000)", "internal function")
    query = "select k, marble_state_min_refilled(x) as state from t group by k"
    for statement in (
        query,
        f"from query('{query}')",
        f"explain analyze {query}",
        f"create table u as {query}",
        f"delete from t where k in (select k from ({query}))",
        f"create materialized view v as {query}",
        f"create materialized view v with (refresh = 'full') as {query}",
    ):
        db.refuses(statement, "internal function")
    db.refuses("select marble_rounded('abc'::blob)", "not the state of an aggregate")
    # This function finds an aggregate by a computed name, and keeps its states outside DuckDB's blocks.
    db.refuses("select list_aggregate([[1]], 'marble_state_min')", "values of this type")
    db.run("select list_aggregate(range(range % 400), 'marble_state_max_refilled') from range(3000)")
    random = Random(0)
    calls = ["deviations({}, {}, {}, 9223372036854775807)", "merge_sums({}, {}, {})", "merge_reserves({}, {}, {}, 99)"]
    for call in calls * 30:
        blobs = [bytes(random.choices([0, 0, 0, 1, 1, 127, 128, 255], k=random.choice([0, 2, 30]))) for _ in range(3)]
        try:
            db.run("select marble_" + call.format(*(f"unhex('{blob.hex()}')" for blob in blobs)))
        except REFUSED as error:
            assert "not the state of an aggregate" in str(error)


@pytest.mark.slow
def test_millions_of_changes(db):
    create(db, [*STATISTICS, "min(time)", "max(x)", "approx_count_distinct(x)"])
    create(db, ["sum(x)", "stddev(x)", "max(x)"], "many", key="id // 20")
    for first in range(0, 1_000_000, 100_000):
        for change in (
            insert(first, first + 100_000),
            "update t set x = [1e300, -1e150, 1e-300, 'nan', 'inf'][1 + id % 5] where id % 3 = 0",
            "update t set x = 1e-3 * id where id % 3 = 0",
            f"delete from t where id < {first}",
        ):
            db.run(change, "refresh materialized view v", "refresh materialized view many")
    follow(db, "delete from t where id < 990000")


def test_extremes_of_a_sliding_range(db):
    db.run(insert(0, 6000))
    recent = "from t where time > (select max(time) from t) - interval 1 hour"
    db.create("v", f"select k as g, min(time) as since, max(x) as high, avg(x) as mean {recent} group by k", RARELY)
    follow(db, insert(6000, 6005), insert(6005, 6500), "delete from t where id > 6100")
