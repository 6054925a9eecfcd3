"""With `wait_for_views`, a session's materialized views include all writes that were acknowledged before a statement."""

from concurrent.futures import ThreadPoolExecutor

import adbc_driver_flightsql.dbapi as adbc
import marbledb
import pytest
from rig.client import act, read_system
from rig.commands import try_marble
from rig.commits import last_index
from rig.grants import DENIED, SharedCluster
from rig.processes import wait_until
from rig.sql import REFUSED, changes
from view_session import OFTEN, RARELY, TOTALS, in_new_schema, session

pytestmark = pytest.mark.cluster(size=1)
WAIT = "set wait_for_views = true"
NEW_GROUP = "insert into t values (100, 9, 1, '1')"
BAD_ROW = "insert into t values (101, 8, 1, 'secret')"
FRAGILE = "select id, note::int as number from t"
FULL = "with (refresh = 'full', refresh_interval = '30 days')"


@pytest.fixture
def db(cluster, table):
    """A waiting session, and the view `v` with three groups, which has no background refreshes."""
    with in_new_schema(cluster.nodes[0], table) as own:
        own.fill()
        own.create("v", TOTALS, RARELY)
        own.hold("delete from t where id = 0")
        own.run(WAIT)
        yield own


def begin(db):
    return db.sql("begin")[0][0]


@pytest.mark.quick_cases("select count(*) from V", "*query_table*", "create view*", "update*")
@pytest.mark.parametrize(
    "script",
    [
        "select count(*) from V",
        "select 4 from v where k = 9",
        "select count(k) from query_table('v')",
        "select count(k) from query('from v')",
        "create view plain as from v; select count(*) from plain",
        "create table copied as from v; select count(*) from copied",
        "create table copied (k bigint); insert into copied select k from v; select count(*) from copied",
        "update t set n = (select count(*) from v); select distinct n from t",
        "create type kinds as enum (select k::varchar from v); select len(enum_range(null::kinds))",
    ],
)
def test_a_statement_reads_earlier_writes(db, script):
    *statements, query = script.split("; ")
    db.run(NEW_GROUP, *statements)
    assert db.sql(query) == [(4,)]


def test_a_chain_has_the_writes_through_another_node(make_cluster):
    cluster = make_cluster(size=3)
    leader = cluster.leader()
    with session(leader) as writer, session(next(each for each in cluster.nodes if each is not leader)) as reader:
        reader.run(WAIT)
        writer.fill(clauses="partitioned by (id)")
        writer.create("v", TOTALS, RARELY)
        writer.create("overall", "select sum(c)::bigint as c from v", RARELY)
        for _ in range(3):
            writer.change()
            assert reader.sql("from overall") == writer.sql("select count(*) from t")


def test_only_reading_a_view_that_lacks_writes_refreshes_it(db):
    db.create("clock", "select now() as moment, count(*) as c from t", FULL)
    before = [each["refreshes"] for each in db.statuses()]
    db.run("from v", "from clock", NEW_GROUP, "from t", "describe v", "explain from v", "with v as (select 1) from v")
    with db.on(db.node) as other:
        other.run("from v")
    db.run("reset wait_for_views", "from v", WAIT)
    assert [each["refreshes"] for each in db.statuses()] == before
    assert db.sql("select c from clock") == [(30,)]


def test_doctor_accepts_a_view_within_its_interval(db):
    db.run(NEW_GROUP)
    (listed,) = act(db.node, "materialized_views")["views"]
    assert listed["state"] == "behind" and not {"late", "overdue"} & set(listed)
    assert "none is failing or far behind" in try_marble("doctor", "--endpoint", db.node.endpoint).stdout


def test_a_view_is_late_before_it_is_overdue(db):
    def late():
        return [each for each in act(db.node, "materialized_views")["views"] if each.get("late")]

    db.create("fragile", FRAGILE, OFTEN)
    db.run(BAD_ROW)
    wait_until(late, 30, "the view is late")
    assert [each["view"] for each in late()] == [db.stored("fragile")]


def test_the_setting_is_shown_and_validated(db):
    call = "current_setting('wait_for_views')"
    for text, value in ("to off", False), ("= 'TRUE'", True), ("= default", False), ("= 1", True):
        db.run(f"set session wait_for_views {text}")
        assert db.query("show wait_for_views").to_pylist() == [{"wait_for_views": value}]
        assert db.query(f"select {call}").to_pylist() == [{call: value}]
    for text in ("", "maybe", "null", "true, false"):
        db.refuses(f"set wait_for_views = {text}", "true or false")
    db.refuses("set global wait_for_views = true", "belongs to a session")
    db.run("create table wait_for_views (a int)")
    assert db.sql("show wait_for_views")[0][0] == "a"


@pytest.mark.parametrize("autocommit", [True, False])
def test_a_prepared_statement_follows_the_session_option(db, autocommit):
    option, query = "adbc.flight.sql.session.option.wait_for_views", f"select c from {db.stored('v')} where k = ?"
    flag = option.replace(".option.", ".optionbool.")
    headers = {"adbc.flight.sql.rpc.call_header.marble-endpoints": "8"}
    db.run(NEW_GROUP)
    with adbc.connect(db.node.location, db_kwargs=headers, autocommit=autocommit) as driver, driver.cursor() as cursor:
        for name, value, rows in (option, "false", []), (flag, "true", [(1,)]):
            driver.adbc_connection.set_options(**{name: value})
            assert driver.adbc_connection.get_option(flag) == value
            cursor.execute(query, (9,))
            assert cursor.fetchall() == rows
            if not autocommit:
                driver.commit()
        with pytest.raises(adbc.Error, match="invalid value"):
            driver.adbc_connection.set_options(**{option: "maybe"})


def test_a_failed_view_fails_only_the_statements_that_read_it(db):
    db.create("fragile", FRAGILE, RARELY)
    db.run(BAD_ROW)
    assert len(db.sql("from v", transaction=begin(db))) == 4
    db.refuses("from fragile", "can't be refreshed.*secret")
    db.run("delete from t where id > 1")
    assert db.sql("from fragile") == [(1, 1)]


@pytest.mark.parametrize("first", ["from v", "from t", "insert into t values (200, 20, 1, '1')"])
def test_a_transaction_waits_once_before_its_snapshot(db, first):
    db.run(NEW_GROUP)
    transaction = begin(db)
    db.sql(first, transaction=transaction)
    db.run("delete from t where k < 2", "from v")
    assert len(db.sql("from v", transaction=transaction)) == 4


def test_a_transaction_refuses_an_outdated_view_that_it_has_not_waited_for(db):
    db.create("whole", TOTALS, FULL)
    db.run(NEW_GROUP)
    transaction = begin(db)
    db.sql("from t", transaction=transaction)
    assert len(db.sql("from whole", transaction=begin(db))) == 4
    with pytest.raises(REFUSED, match="may lack earlier writes"):
        db.sql("from WHOLE", transaction=transaction)


@pytest.mark.parametrize("relation", ["sibling", "reader", "volatile_source"])
def test_a_transaction_recomputes_no_view_that_it_does_not_read(db, relation):
    if relation == "volatile_source":
        db.run("create table u as select 1 as k")
        db.create("whole", "select k, now() as moment from u", FULL.replace("30", "29"))
        db.create("joined", "select id, moment from t join whole using (k)", RARELY)
    else:
        db.create("whole", TOTALS if relation == "sibling" else "from v", FULL)
    db.run(NEW_GROUP)
    before = db.status("whole")["refreshes"]
    db.sql("select 1", transaction=begin(db))
    assert db.status("whole")["refreshes"] == before


def test_a_chain_is_refreshed_in_one_commit(db):
    db.create("overall", "select sum(c)::bigint as c from v", "with (refresh_interval = '29 days')")
    db.run(NEW_GROUP)
    start = last_index(db.node)
    assert db.sql("from overall") == [(30,)]
    first, second = (set(changes(db.node, db.stored(each), after=start)["_index"].to_pylist()) for each in db.queries)
    assert first == second


def test_a_snapshot_from_before_the_setting_has_only_its_current_views(db):
    db.run("reset wait_for_views", NEW_GROUP)
    # With the same interval, its creation would refresh v too.
    db.create("fresh", "select distinct k from t", FULL.replace("30 days", "29 days"))
    transaction = begin(db)
    for statement in ("from t", WAIT):
        db.sql(statement, transaction=transaction)
    assert len(db.sql("from fresh", transaction=transaction)) == 4
    with pytest.raises(REFUSED, match="may lack earlier writes"):
        db.sql("from v", transaction=transaction)


def test_a_wait_can_be_cancelled(db):
    def running():
        return [each for each in read_system(db.node, "statements").to_pylist() if each["sql"] == "from endless"]

    db.create("endless", "select id, (select sum(hash(x)) from range(n) r(x))::varchar from t", FULL)
    db.run("update t set n = 1e15 where id = 1")
    with ThreadPoolExecutor(1) as pool:
        reading = pool.submit(db.sql, "from endless")
        wait_until(lambda: reading.done() or running(), 60, "the statement waits")
        act(db.node, "cancel_statement", {"id": running()[0]["id"]})
        with pytest.raises(REFUSED, match=r"(?i)cancel"):
            reading.result()


def test_the_loss_of_the_setting_is_reported(make_cluster):
    [node] = make_cluster(size=1).nodes
    with marbledb.connect(node.endpoint) as db:
        db.sql(WAIT)
        node.kill()
        node.start()
        with pytest.raises(marbledb.SessionLostError, match="settings"):
            db.sql("select 1")


def test_a_reader_refreshes_only_its_views_and_sees_no_rows_of_their_sources(tmp_path):
    shared = SharedCluster(tmp_path, size=1)
    shared.token("guest", "reader", "main.v")
    with (
        shared,
        session(shared.caller("root", shared.nodes[0])) as root,
        session(shared.caller("guest", shared.nodes[0])) as guest,
    ):
        root.fill()
        root.create("hidden", FRAGILE, RARELY)
        root.create("v", "select count(*) as c from hidden", RARELY)
        root.run(NEW_GROUP)
        guest.run(WAIT)
        with pytest.raises(DENIED):
            guest.sql("from hidden")
        assert root.status("hidden")["state"] == "behind"
        assert guest.sql("from v") == [(31,)]
        root.run(BAD_ROW)
        with pytest.raises(REFUSED, match="only to readers of all its sources") as refusal:
            guest.sql("from v")
        assert "secret" not in str(refusal.value)
