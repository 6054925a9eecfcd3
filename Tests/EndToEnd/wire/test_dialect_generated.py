"""Generated expressions give PostgreSQL's result in the dialect `postgresql`, or an error."""

import os
import random

import duckdb
import pytest
from dialect_generator import VALUES, Generator, signatures
from dialect_peers import Result

pytestmark = pytest.mark.cluster(size=1)

FIRST = int(os.environ.get("SEED", "1"))
SEEDS = [FIRST, *(pytest.param(FIRST + each, marks=pytest.mark.slow) for each in range(1, int(os.environ.get("COUNT", "12"))))]
ZONES = ["UTC", "America/Chicago", "Asia/Kolkata"]
ROW_COUNT = 24


def generator(peers, seed):
    aggregates = {name for (name,) in peers.reference.execute("select proname from pg_proc where prokind = 'a'")}
    made = Generator(random.Random(seed), aggregates)
    peers.run(f"set timezone = '{ZONES[seed % len(ZONES)]}'", made.table("t"), made.rows("t", range(ROW_COUNT)))
    return made


@pytest.mark.parametrize("seed", SEEDS)
def test_expressions(peers, seed):
    made = generator(peers, seed)
    # Some series and repetitions are too long to compare.
    peers.reference.execute("set statement_timeout = '500ms'")
    differences, refusals, answered = [], [], 0
    for query in made.queries("t", share=0.4 if seed == FIRST else 1):
        # One row can fail a whole query, so some are then tried alone.
        for condition in ["true", *(f"id = {id}" for id in made.random.sample(range(ROW_COUNT), 3))]:
            expected = Result(peers.reference, statement := query.format(condition))
            if expected.error or len(expected.rows) > 2000:
                continue
            found = Result(peers.node, statement)
            if not found.error:
                answered += 1
                if difference := expected.difference(found):
                    differences.append(f"{statement}\n    {difference}")
                if condition == "true" or difference:
                    break
            elif condition != "true":
                refusals.append(f"{statement}\n    {found.error.splitlines()[0]}")
                break
    print(*refusals, sep="\n")
    assert not differences, "\n".join(differences)
    assert len(refusals) < 0.1 * answered


@pytest.mark.parametrize("seed", SEEDS)
def test_views_follow_their_tables(peers, seed):
    made = generator(peers, seed)
    views = {}
    while len(views) < 6:
        key = made.value(made.random.choice(["int4", "text", "date", "bool"]), 1)
        number, any_type = (made.value(made.random.choice(types), 1) for types in (["int4", "int8", "numeric"], list(VALUES)))
        query = made.random.choice([
            f"select {key} as k, sum({number}), avg({number}), count(*) from t where {made.condition(0)} group by 1",
            f"select id as k, {any_type} as v from t where {made.condition(1)}",
        ])  # fmt: skip
        if not any(each.error for each in peers.results(query)):
            peers.node.execute(f"create materialized view v{len(views)} as {query}".encode())
            views[f"v{len(views)}"] = query
    # The rows keep their values, so no expression begins to fail.
    peers.run("create table spare as select * from t where id % 3 = 0", "delete from t where id % 3 = 0 or id < 5")
    for change in ["insert into t select * from spare", "delete from t where id > 15"]:
        peers.run(change)
        for view, query in views.items():
            peers.node.execute(f"refresh materialized view {view}".encode())
            expected = Result(peers.reference, f"select * from ({query}) v order by k")
            assert expected.difference(Result(peers.node, f"select * from {view} order by k")) is None, query


def test_each_shared_name_has_rules(peers):
    theirs = {name for (name,) in peers.reference.execute("select proname from pg_proc")}
    shared = theirs & {name for (name,) in duckdb.sql("select function_name from duckdb_functions()").fetchall()}
    volatile = {"random", "gen_random_uuid", "nextval", "currval", "setval", "clock_timestamp"}
    # The catalog has its own versions of PostgreSQL's functions.
    catalog = {name for name in shared if name.startswith(("pg_", "has_")) or name.endswith("_description")}
    catalog |= {"format_type", "current_schemas", "current_user", "session_user"}
    missing = shared - catalog - volatile - {each.name for each in signatures()}
    assert not missing, " ".join(sorted(missing))
