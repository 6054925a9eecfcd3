"""What defines, advances and holds back the watermark of a table."""

import json
from datetime import UTC, datetime, timedelta

import marbledb
import pyarrow as pa
import pytest
from rig.client import act, read_system, write
from rig.clocks import SharedClock
from rig.commands import at, marble, try_marble
from rig.commits import archiving, encoded, in_parts, last_index, restart, restored
from rig.disks import SmallDisk
from rig.grants import DENIED, SharedCluster
from rig.processes import wait_until
from rig.sql import REFUSED, begin
from view_session import in_new_schema, session
from window_model import moment

pytestmark = pytest.mark.cluster(size=1)
CLAUSE = "watermark for taken as taken - interval '5' second"
COUNTS = "select window_start, count(*) from tumble(t, taken, interval '10' second) group by 1"
each_layout = pytest.mark.parametrize("layout", ["", "partitioned by (*)"], ids=["ordinary", "partitioned"])


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        yield own


def create(db, clauses="", table="t"):
    db.run(f"create table {table} (taken timestamptz, {CLAUSE}) {clauses}")


def add(db, *seconds, table="t"):
    db.run(f"insert into {table} select to_timestamp(unnest({list(seconds)}))")


def status(db, table="t"):
    (row,) = (each for each in read_system(db.node, "watermarks").to_pylist() if each["table"] == db.stored(table))
    return row


def watermark(db, table="t"):
    db.sql(f"select count(*) from {table}")
    time = status(db, table)["watermark"]
    return time and time.timestamp()


def set_bound(db, old, new, *seconds):
    values = [None if each is None else f"marble.watermark_bound={each * 10**6} the feed" for each in (old, new)]
    rows = {db.stored("t"): {"taken": [moment(each) for each in seconds]}} if seconds else {}
    with marbledb.connect(db.node.endpoint) as client:
        client.write_tables(rows, positions={db.stored("feed"): tuple(values)})


@each_layout
def test_a_watermark_follows_the_highest_time_and_never_decreases(db, layout):
    create(db, layout)
    db.run("insert into t values (null), ('-infinity')")
    assert (watermark(db), status(db)["held_by"]) == (None, "no rows")
    add(db, 100, 90)
    assert (watermark(db), status(db)["held_by"]) == (95, "no later rows")
    db.run("update t set taken = to_timestamp(110) where taken = to_timestamp(90)")
    transaction = begin(db.node)
    for statement in (f"insert into {db.stored('t')} values (to_timestamp(500))", "rollback"):
        db.query(statement, transaction=transaction)
    db.run("delete from t", "truncate t", "alter table t set (watermark_delay = '1 minute')")
    add(db, 120)
    assert watermark(db) == 105
    db.run("alter table t set (watermark_delay = '0 seconds')")
    assert watermark(db) == 120


@pytest.mark.parametrize("unit", ["s", "ms", "us", "ns"])
def test_every_unit_of_a_timestamp_counts(db, unit):
    db.run(f"create table t (taken {'timestamp' if unit == 'us' else f'timestamp_{unit}'}, {CLAUSE})")
    db.create("v", COUNTS + " emit on window close")
    write(db.node, db.stored("t"), pa.table({"taken": pa.array([moment(100), moment(115)], pa.timestamp(unit))}))
    assert (watermark(db), db.refreshed()) == (110, [(moment(100).replace(tzinfo=None), 1)])


@each_layout
def test_a_row_from_the_far_future_closes_nothing_and_is_reported(db, layout):
    create(db, layout)
    db.create("v", COUNTS + " emit on window close")
    add(db, 100)
    db.run("insert into t values ('2099-01-01'), ('infinity')")
    assert (watermark(db), status(db)["rows_ahead"], status(db)["held_by"]) == (95, 2, "rows too far ahead")
    findings = json.loads(try_marble("doctor", "--json", *at(db.node)).stdout)["findings"]
    assert any(db.stored("v") in str(each) and "rows_ahead" in str(each) for each in findings)
    add(db, 101, 115)
    assert db.refreshed() == [(moment(100), 2)]


@each_layout
def test_a_commit_in_parts_advances_the_watermark_once(db, layout):
    db.run(f"create table t (taken timestamptz, note text, {CLAUSE}) {layout}")
    db.create("v", COUNTS + " emit on window close")
    with in_parts(db.node):
        db.run("insert into t select to_timestamp(99 - range // 1000), repeat(md5(range::text), 12) from range(100000)")
    assert (watermark(db), [row[1] for row in db.refreshed()]) == (94, [10_000] * 9)


@each_layout
def test_a_watermark_can_be_added_to_existing_rows(db, layout):
    db.run(f"create table t (taken timestamptz, other timestamptz) {layout}", "insert into t values (to_timestamp(100), to_timestamp(50))")
    db.run(f"alter table t add {CLAUSE}")
    assert watermark(db) == 95
    db.run("alter table t modify watermark for other as other")
    assert watermark(db) == 50
    db.run("alter table t rename other to seen", "alter table t rename to u")
    assert (watermark(db, "u"), status(db, "u")["column"]) == (50, "seen")
    db.run("alter table u drop watermark")
    assert db.sql("from marble.watermarks where \"table\" = $1", params=[db.stored("u")]) == []


def test_a_view_keeps_its_watermark(db):
    db.run(f"create table t (taken timestamptz, other timestamptz, {CLAUSE})")
    db.refuses("alter table t drop column taken", "watermark")
    db.refuses("alter table t alter taken type text", "watermark")
    db.create("v", COUNTS + " emit on window close")
    db.refuses("alter table t reset (watermark_column)", "watermark")
    db.refuses("alter table t set (watermark_column = 'other')", "watermark")
    db.refuses("create or replace table t as from t", "watermark")
    db.refuses("alter table v add watermark for window_start as window_start", "materialized view")
    db.run("alter table t rename taken to seen", "insert into t (seen) values (to_timestamp(100)), (to_timestamp(115))")
    assert db.refreshed() == [(moment(100), 1)]


@pytest.mark.parametrize(
    ("definition", "cause"),
    [
        ("(taken int, watermark for taken as taken)", "timestamp column"),
        ("(taken timestamp, watermark for other as other)", "other"),
        ("(taken timestamp, watermark for taken as taken + interval 1 second)", "expected WATERMARK FOR"),
        ("(taken timestamp, watermark for taken as taken - interval 1 month)", "expected WATERMARK FOR"),
        (f"(taken timestamp, {CLAUSE}, {CLAUSE})", "only one"),
        (f"(taken timestamp, {CLAUSE}) with (watermark_delay = '1 second')", "watermark_delay"),
        ("(taken timestamp) with (idle_after = '1 second')", "watermark_column"),
        (f"(taken timestamp, {CLAUSE}) with (idle_after = 'soon')", "idle_after"),
    ],
)
def test_an_invalid_watermark_is_refused(db, definition, cause):
    db.refuses(f"create table t {definition}", cause)


@each_layout
def test_a_bound_holds_the_watermark_back_until_it_is_removed(db, layout):
    create(db, layout)
    set_bound(db, None, 50, 100)
    add(db, 200)
    assert (watermark(db), status(db)["held_by"]) == (45, f"position {db.stored('feed')}: the feed")
    set_bound(db, 50, 150)
    assert watermark(db) == 145
    set_bound(db, 150, None)
    assert watermark(db) == 195


@pytest.mark.parametrize(
    ("value", "expected"),
    [("17", 95), ('{"table": "t"}', 95), ('{"topic": "events", "table": "t", "partitions": []}', None)],
    ids=["number", "object", "checkpoint"],
)
def test_only_a_checkpoint_holds_the_watermark_back_by_its_name(db, value, expected):
    create(db)
    with marbledb.connect(db.node.endpoint) as client:
        client.write_tables({db.stored("t"): {"taken": [moment(100)]}}, positions={db.stored("feed.source"): (None, value)})
    assert watermark(db) == expected


def test_the_clock_advances_an_idle_table_up_to_its_bound(db):
    create(db, "with (idle_after = '100 ms')")
    db.create("v", COUNTS + " emit on window close")
    set_bound(db, None, 1000, 100, 2000)
    db.wait_count("v", 1)
    set_bound(db, 1000, 3000)
    db.wait_count("v", 2)
    assert watermark(db) == 2995
    set_bound(db, 3000, None)
    wait_until(lambda: status(db)["watermark"] > datetime.now(UTC) - timedelta(minutes=1), 30, "the clock counts")


@pytest.mark.slow
def test_an_outage_of_the_cluster_is_no_idleness(make_cluster):
    cluster = make_cluster(size=1)
    with session(cluster.nodes[0]) as db:
        create(db, "with (idle_after = '3 seconds')")
        db.create("v", COUNTS + " emit on window close")
        add(db, 100)
    cluster.stop()
    due = datetime.now(UTC) + timedelta(seconds=3)
    wait_until(lambda: datetime.now(UTC) > due, 30, "the period has passed")
    started = datetime.now(UTC)
    cluster.start()
    with session(cluster.leader()) as db:
        wait_until(lambda: watermark(db) > 100, 30, "the clock counts")
        assert status(db)["highest_time"] >= started + timedelta(seconds=3)


@pytest.mark.slow
@pytest.mark.skipif(not SmallDisk.is_available(), reason="needs a mount namespace for a small disk")
def test_the_clock_advances_no_watermark_while_the_disk_is_full(make_cluster):
    def is_refused():
        # The node frees some space by itself.
        disk.fill()
        try:
            db.run("insert into other select repeat(md5(range::text), 300) from range(500)")
        except REFUSED as error:
            assert "is full" in str(error)
            return True

    def is_still_refused():
        assert is_refused() and watermark(db) == 95
        return datetime.now(UTC) > due

    cluster = make_cluster(start=False, size=1)
    disk = SmallDisk(cluster.nodes[0], 600)
    with session(cluster.start().leader()) as db:
        # Filling the whole disk can take longer than the period.
        disk.fill(free_bytes=100 << 20)
        db.run("create table other (note text)")
        create(db, "with (idle_after = '5 seconds')")
        db.create("v", COUNTS + " emit on window close")
        add(db, 100)
        wait_until(is_refused, 60, "the node refuses writes")
        due = datetime.now(UTC) + timedelta(seconds=7)
        wait_until(is_still_refused, 30, "the period has passed")
        healed = datetime.now(UTC)
        disk.heal()
        wait_until(lambda: watermark(db) > 100, 30, "the clock counts")
        assert status(db)["highest_time"] >= healed + timedelta(seconds=4)


def test_doctor_warns_of_rows_that_do_not_advance_the_watermark(make_cluster, tmp_path):
    def warnings_after(minutes):
        clock.set(datetime.now(UTC) + timedelta(minutes=minutes))
        add(db, 200 + minutes)
        db.refreshed()
        findings = json.loads(try_marble("doctor", "--json", *at(db.node)).stdout)["findings"]
        return [each["text"] for each in findings if each["subject"] == "views" and each["severity"] == "warning"]

    clock = SharedClock(tmp_path)
    (node,) = make_cluster(size=1, launcher=["env", f"LD_PRELOAD={clock.library}"]).nodes
    with session(node) as db:
        create(db)
        db.create("v", COUNTS + " emit on window close")
        set_bound(db, None, 50, 100)
        add(db, 200)
        assert warnings_after(4) == []
        (text,) = warnings_after(6)
        assert 'without advancing the watermark of materialized view "v"' in text
        set_bound(db, 50, None)
        assert warnings_after(7) == []


def test_a_view_names_its_slowest_table(db):
    for table in "tu":
        create(db, table=table)
    db.create("v", COUNTS.replace("(t,", "((from t union all from u),") + " emit on window close")
    add(db, 100, 200)
    add(db, 125, table="u")
    assert (db.refreshed(), db.status()["closed_until"]) == ([(moment(100), 1)], moment(120))
    assert db.stored("u") in db.status()["held_by"]


def test_a_rollup_that_follows_the_clock_gives_a_notice(db):
    def notices(statement):
        return str((db.query(statement).schema.metadata or {}).get(b"marble.notices", ""))

    def rollup(name, source):
        query = f"select date_trunc('minute', taken), count(*) from {source} group by 1"
        return notices(f"create or replace materialized view {name} with (freeze_after = '1 hour') as {query}")

    db.run("create table t (taken timestamptz)")
    assert not rollup("v", "t")
    assert "follows the clock" in notices(f"alter table t add {CLAUSE}")
    assert not notices("alter table t set (watermark_delay = '1 second')")
    assert not rollup("v", "t")
    db.create("copied", "from t")
    assert "follows the clock" in rollup("w", "copied")


def test_watermarks_survive_restarts_and_restores(make_cluster, tmp_path):
    cluster = make_cluster(size=1)
    with session(cluster.nodes[0]) as db:
        create(db, "partitioned by (*)")
        db.create("v", COUNTS + " emit on window close")
        set_bound(db, None, 150, 100, 200)
        db.refreshed()
        with archiving(db.node, tmp_path / "archive"):
            add(db, 101, 145, 300, 4e9)
            index = last_index(db.node)
        marble("backup", tmp_path / "backup", "--endpoint", db.node.endpoint)
        expected = status(db)
    restart(cluster)
    for node in (cluster.leader(), restored(make_cluster, tmp_path / "backup"), restored(make_cluster, tmp_path / "archive", "--at-index", index)):
        with session(node) as db:
            assert (watermark(db), status(db)) == (145, expected)
            set_bound(db, 150, None)
            assert db.refreshed() == [(moment(each), 1) for each in (100, 140, 200)]


def test_only_readers_see_a_watermark_and_only_administrators_change_it(tmp_path):
    cluster = SharedCluster(tmp_path, size=1)
    cluster.token("writer", "writer", "main.t")
    cluster.token("outsider", "admin", "other.*")
    with cluster:
        root, writer, outsider = (cluster.caller(name, cluster.nodes[0]) for name in ("root", "writer", "outsider"))
        root.sql(f"create table t (taken timestamptz, {CLAUSE})")
        assert [len(each.sql("from marble.watermarks")) for each in (writer, outsider)] == [1, 0]
        rows = [encoded("t", pa.table({"taken": [moment(100)]}))]
        act(root, "write_tables", {"writes": rows, "positions": [{"name": "feed", "value": "marble.watermark_bound=0 secret"}]})
        held = [each.sql("select held_by from marble.watermarks") for each in (root, writer)]
        assert held == [[("position feed: secret",)], [("a producer's position",)]]
        assert not read_system(outsider, "watermarks")
        with pytest.raises(DENIED):
            writer.sql("alter table t modify watermark for taken as taken")
