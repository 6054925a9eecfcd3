"""Creating a view whose refreshes grow with its tables gives a notice, and listings show the version of its plan."""

import json

import marbledb
import pytest
from adbc_driver_flightsql import dbapi
from rig.client import act
from rig.commands import at, marble
from rig.monitoring import lines
from rig.processes import wait_until
from view_session import in_new_schema

pytestmark = pytest.mark.cluster(size=1)
CAUSE = "reads all rows of each changed group"
COUNTS = "select k, count(*) from t group by k"


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        own.fill()
        yield own


def creation(db):
    return f"create or replace materialized view {db.stored('v')} as select k, median(n) from {db.stored('t')} group by k"


def test_the_result_and_the_log_name_the_construct(cluster, db):
    result = db.query(creation(db))
    (notice,) = json.loads(result.schema.metadata[b"marble.notices"])
    assert all(each in notice for each in (db.stored("v"), "median", CAUSE))
    assert result.to_pylist() == [{"rows": 0}]
    assert act(db.node, "sql", {"sql": creation(db)})["notices"] == [notice]
    wait_until(lambda: lines(cluster, db.stored("v"), CAUSE), 30, "the notice is logged")
    for statement in (creation(db), "refresh materialized view v"):
        last = db.sql(f"explain {statement}")[0][-1].splitlines()[-1]
        assert last.startswith("Grows with its tables: ") and CAUSE in last


def test_a_stored_date_does_not_bound_a_group(db):
    db.run("create table visits (signup date, n int)")
    result = db.query("create materialized view v as select signup, median(n) from visits group by 1")
    assert CAUSE in result.schema.metadata[b"marble.notices"].decode()


def test_other_statements_have_no_notice(db):
    assert not db.query(f"create materialized view v as {COUNTS}").schema.metadata
    assert "Grows" not in str(db.sql("explain refresh materialized view v"))
    skipped = creation(db).replace("or replace materialized view", "materialized view if not exists")
    assert "notices" not in act(db.node, "sql", {"sql": skipped})


def test_clients_show_or_ignore_a_notice(db):
    done = marble("sql", creation(db), *at(db.node))
    assert "notice: " in done.stderr and CAUSE in done.stderr and CAUSE not in done.stdout
    with marbledb.connect(db.node.endpoint) as client, pytest.warns(marbledb.Warning, match=CAUSE):
        assert client.sql(creation(db)).to_pylist() == [{"rows": 0}]
    with dbapi.connect(db.node.location, autocommit=True) as connection, connection.cursor() as cursor:
        cursor.execute(creation(db))
        cursor.fetchall()


def test_the_listing_has_the_version_of_each_plan(db):
    db.run("create table events (taken timestamptz)")
    db.create("old", COUNTS)
    db.create("recent", "from events where taken > now() - interval 1 hour")
    db.create("whole", COUNTS, "with (refresh = 'full')")
    assert [db.status(name)["plan_version"] for name in db.queries] == [1, 2, None]


def test_a_refused_replacement_is_audited_without_a_failed_drop(cluster, db):
    db.create("v", COUNTS)
    db.create("reader", "from v")
    db.refuses("create or replace materialized view v as from reader", "depends on it")
    db.run("drop materialized view reader")
    wait_until(lambda: lines(cluster, "marble.audit", "drop_object", db.stored("reader")), 30, "the drop is logged")
    assert lines(cluster, "marble.audit", "action=drop_object", "error=") == []


@pytest.mark.parametrize("refresh", ["full", "incremental"])
def test_a_rollup_on_a_full_refresh_states_the_limit_of_its_reports(db, refresh):
    db.run("create table events (taken timestamptz)")
    db.create("copied", "from events", f"with (refresh = '{refresh}')")
    result = db.query("create materialized view v with (freeze_after = '2 days') as select taken::date, count(*) from copied group by 1")
    assert ("may not report a late row" in str(result.schema.metadata)) == (refresh == "full")
