"""A view's error names a row that causes it, and both of its remedies work. Only readers of the sources see it."""

import json
import os
import random
import re

import pytest
from rig.client import act
from rig.grants import SharedCluster
from rig.processes import wait_until
from rig.sql import REFUSED
from view_session import RARELY, in_new_schema

pytestmark = pytest.mark.cluster(size=1)
SEED = int(os.environ.get("MARBLE_VIEW_SEED", "0"))
#: Each fails for a note that starts with "bad".
EXPRESSIONS = [
    "note::int",
    "(note::json->>'$')::bigint",
    "year(strptime('2' || lpad(note, 3, '0'), '%Y'))",
    "if(note like 'bad%', 1000, 4)::decimal(2)",
    "2147483647 + (note like 'bad%')::int",
]
QUERIES = {
    "sum": "select k, sum({}) as x from t group by k",
    "join": "select name, {} as x from names join t using (k)",
    "full": "select id, {} as x from t",
    "latest": "select id, {} as x from (from t qualify row_number() over (partition by id order by n) = 1)",
    "filter": "select n from t where {} > 0",
    "outer": "select name, max({}) as x from names left join t using (k) group by name",
    "condition": "select name, id from names join t on names.k = {}",
    "union": "select k as x from names union all select {} from t",
    "window": "select id, sum({}) over (partition by k order by id) as x from t",
    "subquery": "select name from names where k in (select {} from t)",
    "distinct": "select distinct {} as x from t",
}
CASES = [
    pytest.param(shape, seed, marks=[pytest.mark.slow] * (number > 3 or seed > SEED))
    for number, shape in enumerate(QUERIES)
    for seed in range(SEED, SEED + 3)
]


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        yield own


def error_of(db, statement="refresh materialized view v"):
    with pytest.raises(REFUSED) as refusal:
        db.sql(statement)
    return str(refusal.value).split(". gRPC client")[0]


def named(message, table="t"):
    """The conditions that identify the rows of a table."""
    found = re.findall(r'the row with (.*?) in (?:table|materialized view) "\w+\.(\w+)"', message)
    return [condition for condition, name in found if name == table]


@pytest.mark.parametrize(("shape", "seed"), CASES)
def test_following_the_errors_removes_exactly_the_bad_rows(db, shape, seed):
    draw = random.Random(f"{shape} {seed}")
    db.fill(40, *draw.choice([("primary key", ""), ("", ""), ("primary key", "partitioned by (id)")]))
    db.run("create table names as select range as k, 'name ' || range as name from range(3)")
    options = "with (refresh = 'full', refresh_interval = '30 days')" if shape == "full" else RARELY
    expression = draw.choice(EXPRESSIONS)
    query = QUERIES[shape].format(expression)
    db.create("v", query, options)
    db.create("tolerant", QUERIES[shape].format(f"try({expression})"), options)
    corrected, *bad = draw.sample(range(80), 3)
    db.run(
        "insert into t select range, range % 3, range, range from range(40, 80)",
        f"update t set note = 'bad''' || id where id in {(corrected, *bad)}",
        f"update t set note = '1' where id = {corrected}",
    )
    db.check("tolerant")
    for statement in draw.sample(["refresh materialized view v", f"create materialized view w {options} as {query}"], 2):
        message = error_of(db, statement)
        assert "TRY" in message and len(named(message)) == 1, message
        ((removed,),) = db.sql(f"delete from t where {named(message)[0]} returning id")
        bad.remove(removed)
        assert "likely" in message or not any(re.search(rf"bad'{other}\b", message) for other in bad)
    db.check()


def test_a_join_names_an_old_row_that_a_new_one_has_reached(db):
    db.fill()
    db.run("create table u (id int primary key, t_id bigint)", "update t set note = 'bad' where id in (4, 17)")
    db.create("v", "select u.id, note::int + u.id as x from u join t on t.id = t_id", RARELY)
    db.run("insert into u values (1, 1), (2, 17), (3, 3)")
    message = error_of(db)
    assert (named(message), named(message, "u")) == (['"id" = 17'], ['"id" = 2'])


def test_a_self_join_names_both_rows(db):
    db.fill()
    db.create("v", "select (a.note || b.note)::int as x from t a join t b on a.id = b.id + 30", RARELY)
    db.run("insert into t values (35, 0, 0, 'bad')")
    assert sorted(named(error_of(db))) == ['"id" = 35', '"id" = 5']


def test_a_union_of_two_bad_tables_names_a_row(db):
    db.fill()
    db.run("update t set note = 'bad' where id = 7", "create table u as from t")
    message = error_of(db, "create materialized view v as select note::int as x from (from t union all from u)")
    assert '"id" = 7' in message


def test_a_chain_names_the_key_of_the_upstream_view(db):
    db.fill()
    db.create("sums", "select k, sum(n) as total from t group by k", RARELY)
    db.create("v", "select total::smallint as x from sums", RARELY)
    db.run("insert into t values (99, 2, 100000, '')")
    assert named(error_of(db), "sums") == ['"k" = 2']


def test_the_condition_for_a_wide_row_without_a_key_matches_no_good_row(db):
    db.run(f"create table t ({', '.join(f'c{each} int' for each in range(9))}, note varchar)")
    db.run("insert into t (note) values ('1'), ('bad')")
    (condition,) = named(error_of(db, "create materialized view v as select note::int from t"))
    assert db.sql(f"select note from t where {condition}") == [("bad",)]


def test_an_error_of_many_rows_blames_none(db):
    db.fill(10)
    db.create("v", "select count(*)::tinyint as x from t", RARELY)
    db.run("insert into t (id) from range(100, 300)")
    assert f'no single row of table "{db.stored("t")}"' in error_of(db)


def test_the_status_has_a_renamed_composite_key_despite_a_long_value(db):
    db.run("create table old (a varchar, day date, note varchar, primary key (a, day))")
    db.create("v", "select note::int as x from old", RARELY)
    db.run("alter table old rename to t", 'alter table t rename a to "a""b"')
    db.run("insert into t values ('it''s', '2026-01-02', repeat('é', 5000))")
    error_of(db)
    db.wait_state("failed")
    message = db.status()["error"]
    assert "TRY" in message and named(message) == ["\"a\"\"b\" = 'it''s' AND \"day\" = '2026-01-02'"]


@pytest.mark.slow
@pytest.mark.parametrize("key", ["primary key", ""])
def test_one_row_is_found_among_a_million(db, key):
    db.fill(1, key)
    db.create("v", "select sum(note::int) as x from t", RARELY)
    db.run("insert into t select range, 0, 0, if(range = 987654, 'bad', '1') from range(1, 1000000)")
    assert '"id" = 987654' in error_of(db)
    assert '"id" = 987654' in error_of(db, f"create materialized view w as {db.queries['v']}")


def test_a_reader_of_only_a_view_sees_neither_the_key_nor_the_value(tmp_path):
    cluster = SharedCluster(tmp_path / "cluster", size=1)
    for name in ("hidden", "report"):
        cluster.token(name, "reader", f"main.{name}")
    with cluster:
        root = cluster.caller("root", cluster.nodes[0])
        root.sql("create table t (id varchar primary key, note varchar)")
        root.sql("create materialized view hidden as select note::int as x from t")
        root.sql("create materialized view report as from hidden")
        root.sql("insert into t values ('secret key', 'secret value')")
        wait_until(lambda: "secret key" in str(root.sql("from marble.materialized_views")), 60, "the view fails")
        for name in ("hidden", "report"):
            reader = cluster.caller(name, cluster.nodes[0])
            seen = [error_of(reader, f"refresh materialized view {name}"), reader.sql("from marble.materialized_views")]
            seen += [act(reader, "materialized_views"), act(reader, "positions", {})]
            for ticket in ({"table": name}, {"sql": f"from {name}"}):
                (warning,) = json.loads(reader.get(ticket).schema.metadata[b"marble.notices"])
                assert ("hidden" in warning) == (name == "hidden")
                seen.append(warning)
            assert "secret" not in str(seen)
