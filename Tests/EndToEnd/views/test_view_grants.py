"""The views of a caller that may only read a table don't bind the table's administrator."""

import pytest
from rig.client import act, read_system
from rig.commands import at, marble
from rig.commits import restored
from rig.grants import DENIED, SharedCluster
from rig.processes import wait_until
from rig.sql import REFUSED, sql


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    shared = SharedCluster(tmp_path_factory.mktemp("grants"), size=1)
    shared.token("sales", "admin", "sales.*")
    shared.token("guest", "admin", "guest.*", "sales.*:reader")
    shared.token("outsider", "admin", "other.*")
    with shared:
        yield shared


@pytest.fixture
def callers(cluster):
    """The administrator and a reader of the table `sales.visits`."""
    root, sales, guest = (cluster.caller(name, cluster.nodes[0]) for name in ("root", "sales", "guest"))
    sales.sql("create schema sales")
    sales.sql("create table sales.visits (taken timestamptz, amount varchar)")
    guest.sql("create schema guest")
    yield sales, guest
    for schema in ("guest", "sales"):
        root.sql(f"drop schema if exists {schema} cascade")


def states(caller):
    return {row["view"]: row["state"] for row in read_system(caller, "materialized_views").to_pylist()}


def create_rollup(guest, source, options):
    query = f"select time_bucket(interval 1 second, taken) as bucket, sum(amount::int) as n from {source} group by all"
    guest.sql(f"create materialized view guest.rollup with ({options}) as {query}")


def source_of(guest, is_direct):
    if is_direct:
        return "sales.visits"
    guest.sql("create materialized view guest.copied with (refresh_interval = '30 days') as from sales.visits")
    return "guest.copied"


def set_retention(sales):
    sales.sql("alter table sales.visits set (retention = '2 seconds', retention_column = 'taken')")


def wait_expired(sales):
    wait_until(lambda: not sales.sql("from sales.visits where taken is not null"), 60, "the rows expire")


each_depth = pytest.mark.parametrize(
    "is_direct", [True, pytest.param(False, marks=pytest.mark.slow)], ids=["direct", "indirect"]
)


@each_depth
def test_a_long_interval_does_not_suspend_retention(callers, is_direct):
    sales, guest = callers
    set_retention(sales)
    create_rollup(guest, source_of(guest, is_direct), "freeze_after = '1 second', refresh_interval = '30 days'")
    sales.sql("insert into sales.visits values (now(), '1')")
    wait_expired(sales)
    wait_until(lambda: states(guest)["guest.rollup"] == "current", 60, "the rollup is refreshed early")


def test_a_refused_rollup_does_not_reveal_why_a_hidden_view_fails(cluster, callers):
    _, guest = callers
    root = cluster.caller("root", cluster.nodes[0])
    root.sql("create schema hidden")
    try:
        root.sql("create table hidden.raw (taken timestamptz, amount varchar)")
        root.sql("create materialized view sales.typed as select taken, amount::int as amount from hidden.raw")
        root.sql("insert into hidden.raw values (now(), 'secret')")
        with pytest.raises(REFUSED, match="can't be created.*shown only to readers") as refusal:
            create_rollup(guest, "sales.typed", "freeze_after = '1 day'")
        assert "secret" not in str(refusal.value) and "hidden.raw" not in str(refusal.value)
    finally:
        root.sql("drop schema hidden cascade")


def test_a_rollup_keeps_its_backlog_while_expiry_is_suspended(cluster, callers, make_cluster, tmp_path):
    sales, guest = callers
    guest.sql("create materialized view guest.typed as select taken, amount::int as amount from sales.visits")
    create_rollup(guest, "guest.typed", "freeze_after = '1 second'")
    sales.sql("insert into sales.visits values (null, 'n/a'), (now(), '7')")
    (tmp_path / "token").write_text(cluster.tokens["root"])
    marble("backup", tmp_path / "backup", *at(cluster.nodes[0]), "--token-file", tmp_path / "token")
    node = restored(make_cluster, tmp_path / "backup", "--suspend-expiry")
    sql(node, "alter table sales.visits set (retention = '2 seconds', retention_column = 'taken')")
    overdue = "from sales.visits where taken < now() - interval 7 seconds"
    wait_until(lambda: sql(node, overdue), 60, "expiry would no longer wait for the rollup")
    sql(node, "delete from sales.visits where taken is null")
    sql(node, "refresh materialized view guest.rollup")
    assert sql(node, "select n from guest.rollup") == [(7,)]


def test_a_rollup_reports_the_buckets_whose_rows_expired_during_a_pause(callers):
    sales, guest = callers
    set_retention(sales)
    create_rollup(guest, source_of(guest, is_direct=False), "freeze_after = '1 second'")
    guest.sql("alter materialized view guest.copied pause")
    [(taken,)] = sales.sql("insert into sales.visits values (now() + interval 1 second, '1') returning taken")
    wait_expired(sales)
    guest.sql("alter materialized view guest.copied resume")
    guest.sql("refresh materialized view guest.rollup")
    [(start, end)] = guest.sql("select late_from, late_to from marble.materialized_views where view = 'guest.rollup'")
    assert start and start <= taken < end


def test_a_failing_rollup_does_not_suspend_retention(callers):
    sales, guest = callers
    set_retention(sales)
    create_rollup(guest, "sales.visits", "freeze_after = '1 second'")
    sales.sql("insert into sales.visits values (null, 'n/a'), (now() + interval 1 second, 'expires')")
    wait_expired(sales)
    assert states(guest) == {"guest.rollup": "failed"}
    # No one can repair the row that has expired, so it must not stop the rollup.
    sales.sql("delete from sales.visits where taken is null")
    wait_until(lambda: states(guest) == {"guest.rollup": "current"}, 60, "the rollup resumes")


@each_depth
def test_a_rollup_fails_and_keeps_its_rows_if_the_retention_becomes_too_short(callers, is_direct):
    sales, guest = callers
    sales.sql("insert into sales.visits values (now(), '7')")
    create_rollup(guest, source_of(guest, is_direct), "freeze_after = '100 days'")
    set_retention(sales)
    wait_expired(sales)
    with pytest.raises(REFUSED, match="keeps its rows.*would expire before"):
        guest.sql("refresh materialized view guest.rollup")
    assert guest.sql("select n from guest.rollup") == [(7,)]
    conflicts = [each for each in act(guest, "metrics")["metrics"] if each["name"] == "view_retention_conflict"]
    assert [each["labels"]["view"] for each in conflicts if each["value"]] == ["guest.rollup"]


@pytest.mark.parametrize("dropped", ["table sales.visits", "view sales.plain", "schema sales"])
def test_cascade_drops_the_views_of_a_reader(callers, dropped):
    sales, guest = callers
    sales.sql("create view sales.plain as from sales.visits")
    guest.sql("create materialized view guest.copied as from sales.plain")
    create_rollup(guest, "guest.copied", "freeze_after = '1 day'")
    with pytest.raises(REFUSED, match="can't be dropped"):
        sales.sql(f"drop {dropped}")
    sales.sql(f"drop {dropped} cascade")
    assert states(guest) == {}


def test_the_administrator_of_a_table_can_drop_only_the_views_that_depend_on_it(cluster, callers):
    sales, guest = callers
    guest.sql("create materialized view guest.copied as from sales.visits")
    guest.sql("create materialized view guest.total as select count(*) from guest.copied")
    guest.sql("create materialized view guest.unrelated as select 1")
    sales.sql("create materialized view sales.own as from sales.visits")
    for caller, statement in [
        (sales, "drop materialized view guest.unrelated"),
        (sales, "drop materialized view if exists guest.missing"),
        (sales, "from guest.copied"),
        (guest, "drop materialized view sales.own"),
        (cluster.caller("outsider", cluster.nodes[0]), "drop materialized view guest.copied cascade"),
    ]:
        with pytest.raises(DENIED):
            caller.sql(statement)
    sales.sql("drop materialized view sales.own")
    with pytest.raises(REFUSED, match=r"guest\.copied.*depends on it"):
        sales.sql("alter table sales.visits drop column amount")
    sales.sql("drop materialized view guest.total")
    sales.sql("drop materialized view guest.copied")
    sales.sql("alter table sales.visits drop column amount")
    assert list(states(guest)) == ["guest.unrelated"]


def test_a_table_s_administrator_needs_no_role_for_the_views_that_follow(callers):
    sales, guest = callers
    sales.sql("create table sales.numbers as select 1 as n")
    guest.sql("create materialized view guest.shifted as select n << 1 as hidden from sales.numbers")
    sales.sql("alter table sales.numbers rename n to m")
    sales.sql("alter table sales.numbers alter m type bigint")
    with pytest.raises(REFUSED, match="shown only to readers"):
        sales.sql("alter table sales.numbers alter m type double")
    sales.sql("create materialized view sales.own as from sales.numbers")
    for action in "set (refresh = 'full')", "rename to taken":
        with pytest.raises(DENIED):
            guest.sql(f"alter materialized view sales.own {action}")
    guest.sql("alter materialized view guest.shifted set (refresh = 'full')")
    assert states(guest)["guest.shifted"] == "current"


@pytest.mark.quick_cases("sum-closed")
@pytest.mark.parametrize("is_open", [False, True], ids=["closed", "open"])
@pytest.mark.parametrize("function", ["sum", "median"])
def test_expiry_is_reported_only_for_sessions_that_may_need_the_rows(callers, function, is_open):
    sales, guest = callers
    sales.sql("alter table sales.visits add watermark for taken as taken")
    source = "session(sales.visits, taken, interval 10 second)"
    guest.sql(f"create materialized view guest.v as select window_start, window_end, {function}(amount::int) from {source} group by all emit on window close")
    guest.sql("alter materialized view guest.v pause")
    sales.sql(f"insert into sales.visits values (to_timestamp(100), '1'), ({'to_timestamp(200)' if is_open else 'now()'}, '2')")
    sales.sql("alter table sales.visits set (retention = '1 hour', retention_column = 'taken')")
    wait_until(lambda: len(sales.sql("from sales.visits")) == (not is_open), 60, "the rows expire")
    guest.sql("alter materialized view guest.v resume")
    guest.sql("refresh materialized view guest.v")
    ((start,),) = guest.sql("select epoch(late_from) from marble.materialized_views")
    if function == "median":
        assert start <= 100
    else:
        assert [row[2] for row in guest.sql("from guest.v")] == [1]
        assert 100 < start <= 200 if is_open else start is None
