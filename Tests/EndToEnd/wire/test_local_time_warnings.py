"""Retention and rollups read times without a zone as UTC, so their definitions warn if writers may store local times."""

import json
import os
from random import Random

import psycopg
import pytest
from rig.client import act
from rig.sql import query
from wire import url

pytestmark = pytest.mark.cluster(size=1)
SEED = int(os.environ.get("SEED", "1"))
RETENTION = "(retention = '30 days', retention_column = 'taken')"
BUCKETS = "as select date_trunc('day', taken) as day, count(*) as n from {} group by 1"
ROLLUP = "materialized view $t_v with (freeze_after = '2 days') " + BUCKETS
TABLE = "create table $t (n int, taken $type default $default)"
PLAIN = "create table $t (n int, taken $type)"
SET_DEFAULT = "alter table $t alter taken set default $default"
#: The last statement of each completes the definition.
PATHS = [
    [f"{TABLE} with {RETENTION}"],
    [f"{TABLE} with {RETENTION}", f"{TABLE.replace('create', 'create or replace')} with {RETENTION}"],
    [TABLE, f"alter table $t set {RETENTION}"],
    [f"{PLAIN} with {RETENTION}", SET_DEFAULT],
    [TABLE, "create " + ROLLUP.format("$t")],
    [TABLE, "create " + ROLLUP.format("$t"), "create or replace " + ROLLUP.format("$t")],
    [TABLE, "create materialized view $t_v " + BUCKETS.format("$t"), "alter materialized view $t_v set (freeze_after = '2 days')"],
    [PLAIN, "create " + ROLLUP.format("$t"), SET_DEFAULT],
    [TABLE, "create materialized view $t_u as from $t", "create " + ROLLUP.format("$t_u")],
]
LOCAL = [
    ("timestamp", "now()"),
    ("timestamp", "current_timestamp"),
    ("timestamp", "localtimestamp"),
    ("timestamp", "(now() at time zone 'America/Lima')"),
    ("date", "current_date"),
]
SAFE = [("timestamptz", "now()"), ("timestamp", "(now() at time zone 'UTC')"), ("timestamp", "'2200-01-01'")]


@pytest.fixture
def warnings_of(cluster, table):
    """Runs a statement over PostgreSQL's protocol, and returns its warnings about zones."""
    with psycopg.connect(url(cluster.nodes[0]), autocommit=True) as db:
        found = []
        db.add_notice_handler(lambda notice: found.append(notice.message_primary))

        def run(statement):
            found.clear()
            db.execute(statement.replace("$t", table))
            return [each for each in found if "has no time zone" in each]

        yield run


@pytest.mark.parametrize("is_exhaustive", [False, pytest.param(True, marks=pytest.mark.slow)])
@pytest.mark.parametrize("number", range(len(PATHS)))
def test_each_way_to_a_local_default_warns_once(warnings_of, number, is_exhaustive):
    random = Random(SEED * 100 + number)
    for position, (kind, default) in enumerate(LOCAL + SAFE if is_exhaustive else [random.choice(LOCAL), *SAFE[number : number + 1]]):
        for statement in PATHS[number]:
            found = warnings_of(statement.replace("$type", kind).replace("$default", default).replace("$t", f"$t_{position}"))
        assert len(found) == ((kind, default) in LOCAL), (kind, default)
        assert not warnings_of(f"alter table $t_{position} add other int")


def test_a_column_without_a_default_warns_for_a_short_period_or_in_another_zone(warnings_of):
    creation = f"create or replace table $t (taken timestamp) with {RETENTION}"
    assert not warnings_of(creation)
    assert "writers in other zones" in warnings_of("alter table $t set (retention = '1 hour')")[0]
    warnings_of("set timezone = 'America/New_York'")
    assert "America/New_York" in warnings_of(creation)[0]
    warnings_of("create table $t_zoned (taken timestamptz)")
    warnings_of("create materialized view $t_u as select taken::timestamp as taken from $t_zoned")
    assert "ignore new rows" in warnings_of("create " + ROLLUP.format("$t_u"))[0]


def test_tickets_and_actions_return_the_warning(cluster, table):
    creation = f"create or replace table {table} (taken timestamp default now()) with {RETENTION}"
    (notice,) = json.loads(query(cluster.nodes[0], creation).schema.metadata[b"marble.notices"])
    assert "TIMESTAMPTZ" in notice
    assert act(cluster.nodes[0], "sql", {"sql": creation})["notices"] == [notice]
