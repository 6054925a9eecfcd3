"""A view evaluates an expression only for the rows that reach it in its query, wherever the planner moves that expression."""

import itertools
from random import Random

import pytest
from view_session import RARELY, bag, in_new_schema

pytestmark = pytest.mark.cluster(size=1)
#: Each fails for the rows whose `kind` is not 'ok'.
CONDITIONS = [
    "seen::timestamptz > now() - interval 1 hour",
    "now() - seen::timestamptz < interval 1 hour",
    "date_diff('hour', seen::timestamptz, now()) < 3",
    "seen::timestamptz between '2001-01-01' and now()",
    "now() between seen::timestamptz and (body->>'seen')::timestamptz + interval 20 days",
    "strptime(seen[:10], '%Y-%m-%d')::date >= current_date",
    "taken + to_days(amount::int) > now()",
    "taken between seen::timestamptz and now()",
    "amount::int > (select avg(k) from u)",
    "amount::int + (select min(k) from u) > 2",
    "make_date(2001, 1, year(taken) // 1000 - 1) < current_date",
    "coalesce(try_cast(seen as timestamptz), error('bad time: ' || seen), taken) > now()",
    "amount::int > any (select k from u)",
]
#: Each fails if the setting is not a number.
THRESHOLDS = [
    "taken > now() - to_days((select days from settings where k = 0)::int)",
    "taken between now() - to_days((select days from settings where k = id % 2)::int) and now()",
    "taken > now() - to_days(coalesce(try_cast((select max(days) from settings) as int), error((select min(days) from settings))))",
    "id < (select max(length(days))::int from settings) * 1000000000",
]
GUARDS = [
    "case when kind = 'ok' then {} end",
    "case when kind <> 'ok' then null when {} then true else false end",
    "case kind when 'ok' then not ({}) else true end",
    "if(kind = 'ok', {}, false)",
    "coalesce(nullif(kind = 'ok', true), {})",
    "case when kind = 'ok' and {} then true end",
    "try({})",
]
PLACES = [
    "select id, {} as x from t",
    "select id from t where {}",
    "select count(*) filter ({}) as x from t",
    "select id % 2 as g, median(({})::int) as x from t group by 1",
    "select {} as x, count(*) as c from t group by 1",
    "select kind from t group by kind, seen, body, amount, taken having {}",
    "select id, k from t join u on id % 3 = k where {}",
    "select id, k from t left join u on id % 3 = k and {}",
    "select id, k from u left join t on id % 3 = k and {}",
    "select id, lag({}) over (order by id) as x from t",
    "select k from u where exists (from t where id = k and {})",
]


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        own.run(
            "create table t (id int primary key, kind text, seen text, body json, amount text, taken timestamptz)",
            "create table u as select range::int as k from range(3)",
        )
        add(own, 0)
        yield own


def add(db, start):
    """Adds valid rows that are days away from every threshold, a row of nulls, and a row that no conversion accepts."""
    db.run(
        f"""insert into t select {start} + range, 'ok', (now() + to_days(range::int * 10 - 25))::text as own,
            json_object('seen', own), (range * 10)::text, now() - interval 8 days from range(5)
            union all values ({start} + 5, 'ok', null, null, null, null),
            ({start} + 6, 'new', 'never', '{{"seen": "never"}}', 'n/a', timestamptz '1999-06-01')"""
    )


def queries(random):
    """They use every condition, guard and place."""
    shuffled = (random.sample(each, len(each)) for each in (CONDITIONS, GUARDS, PLACES))
    for condition, guard, place in itertools.islice(zip(*map(itertools.cycle, shuffled), strict=False), len(CONDITIONS)):
        # DuckDB has neither subqueries nor error() within TRY.
        is_invalid = "try" in guard and ("select" in condition or "error" in condition)
        yield place.format((GUARDS[0] if is_invalid else guard).format(condition))


@pytest.mark.parametrize("seed", [0, *(pytest.param(each, marks=pytest.mark.slow) for each in range(1, 12))])
def test_a_guarded_expression_sees_only_its_own_rows(db, seed):
    for number, query in enumerate(queries(Random(seed))):
        db.create(f"v{number}", query, RARELY)
    add(db, 10)
    db.run("delete from t where id in (1, 6)", "update t set kind = 'old', seen = '?' where id = 2", "update u set k = 16 where k = 0")
    for name, query in db.queries.items():
        assert bag(db.refreshed(name)) == bag(db.sql(query)), query
        assert db.status(name)["builds"] == 1, query


@pytest.mark.parametrize(
    ("condition", "value"), [(CONDITIONS[0], "never"), (CONDITIONS[-2], "bad time: never"), (CONDITIONS[-1], "n/a")]
)
def test_a_bad_row_that_reaches_its_branch_stops_the_view(db, condition, value):
    db.create("v", PLACES[0].format(GUARDS[0].format(condition)), RARELY)
    db.run("update t set kind = 'ok' where id = 6")
    db.refuses("refresh materialized view v", value)
    db.run("update t set seen = null, amount = null where id = 6")
    db.check()


@pytest.mark.parametrize("seed", [0, *(pytest.param(each, marks=pytest.mark.slow) for each in range(1, 22))])
def test_a_bad_threshold_stops_the_view_only_while_a_row_reaches_it(db, seed):
    random = Random(seed)
    guarded = random.choice(GUARDS[:5]).format(THRESHOLDS[seed % len(THRESHOLDS)])
    places = [each for each in PLACES if "having" not in each or "id" not in guarded]
    db.run("create table settings as select range as k, '9' as days from range(2)")
    db.create("v", places[seed % len(places)].format(guarded), RARELY)
    for change, fails in [
        ("update settings set days = null", False),
        ("update settings set days = 'never'", True),
        ("update t set kind = 'old'", False),
        ("update t set kind = 'ok' where id = 1", True),
        ("update settings set days = '7'", False),
    ]:
        db.run(change)
        if fails:
            for statement in (db.queries["v"], "refresh materialized view v"):
                db.refuses(statement, "never|Overflow")
        else:
            db.check()
    assert db.status()["builds"] == 1


def test_a_threshold_that_can_fail_moves_without_reading_all_rows(db):
    db.run("insert into t (id, kind, taken) select range, 'ok', now() - to_days(range::int) from range(100, 3000)")
    query = PLACES[0].format(GUARDS[0].format("taken > now() - to_days((select max(k) from u))"))
    db.create("v", query, RARELY)
    db.run("insert into u values (9)")
    db.check()
    assert db.status()["rows_examined"] < 2000
    assert "Grows" not in str(db.sql("explain refresh materialized view v"))
