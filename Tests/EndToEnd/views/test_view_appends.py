"""Views over bulk appends, which a journal's tail leaves in their table."""

import random

import pyarrow as pa
import pytest
from rig.client import act, write
from rig.commands import marble
from rig.commits import SMALL_ENTRIES, repeating, restart, restored
from rig.processes import wait_until
from view_session import OFTEN, RARELY, files, in_new_schema, session

pytestmark = pytest.mark.cluster(size=1, flags=SMALL_ENTRIES)
DIGEST = "select k, count(*) as c, sum(hash(id, n, note)) as digest from t group by k"
SEGMENTS = "marble.changes.*"
#: A refresh copies the first number of rows, and reads the second in place.
FEW, MANY = 3000, 150_000


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        yield own


def append(db, count=FEW):
    ids = random.sample(range(100, 1 << 40), count)
    notes = [str(each % 50) if each % 7 else None for each in ids]
    rows = pa.table({"id": ids, "k": [each % 3 for each in ids], "n": range(count), "note": notes})
    write(db.node, db.stored("t"), rows.to_batches(1500))


def create(db, *names):
    db.fill(key="")
    for name in names:
        db.create(name, DIGEST, RARELY)
    db.hold("delete from t where id = 3")


def check_incremental(db):
    db.check()
    assert {each["builds"] for each in db.statuses()} == {1}


def test_appended_rows_are_stored_once_until_another_change_follows(make_cluster):
    with session(make_cluster(size=1).nodes[0]) as db:
        create(db, "v")
        write(db.node, "t", pa.concat_tables([db.query("select t.* from t, range(2000)")] * 20))
        db.flush("t")
        assert files(db.node, SEGMENTS) == []
        db.run("delete from t where id = 5")
        wait_until(lambda: files(db.node, SEGMENTS), 60, "the journal has files")
        check_incremental(db)


@pytest.mark.quick_cases("150000")
@pytest.mark.parametrize("count", [FEW, MANY])
def test_views_at_different_positions_read_appends_from_files_and_memory(db, count):
    create(db, "prompt", "late")
    db.create("counted", "select count(*) from t", RARELY)
    db.hold("delete from t where id = 4")
    # The range of `late` begins in the segment.
    db.run("delete from t where id = 5")
    for _ in range(2):
        db.check("prompt", "counted")
        append(db, count)
        db.flush("t")
        append(db, 5)
        db.run("insert into t values (1, 1, 1, 'x')")
    check_incremental(db)


@pytest.mark.quick_cases("delete*", "insert*", "*add column*", "*keep_changes*")
@pytest.mark.parametrize(
    "change",
    [
        "delete from t where n = 7",
        "update t set k = 5 where n = 7",
        "update t set note = repeat('x', 1000) where n % 2 = 0",
        "insert into t select range, 1, 1, repeat('x', 1000) from range(3000)",
        "alter table t set partitioned by (*)",
        "alter table t add column extra int default 1",
        "alter table t set (keep_changes = '1 hour')",
    ],
)
def test_unconsumed_appends_survive_another_change(db, change):
    create(db, "prompt", "late")
    append(db)
    db.check("prompt")
    append(db)
    db.run(change)
    append(db)
    check_incremental(db)


def test_unconsumed_appends_are_truncated(db):
    create(db, "v")
    append(db)
    db.run("truncate t")
    append(db)
    db.check()


def test_a_transaction_replaces_unconsumed_appends(db):
    create(db, "v")
    append(db)
    transaction = db.sql("begin")[0][0]
    for statement in ["delete from t", "insert into t values (1, 1, 1, 'x')", "commit"]:
        db.query(statement, transaction=transaction)
    db.check()


def test_more_appends_than_a_tail_holds(db):
    create(db, "v")
    append(db)
    write(db.node, db.stored("t"), db.query("from t limit 1").to_batches() * 4200)
    check_incremental(db)


def test_unconsumed_appends_expire(db):
    db.run("create table t (taken timestamp, n bigint) with (retention = '1 minute', retention_column = 'taken')")
    db.create("v", "select count(*), sum(n) from t", RARELY)
    db.hold("insert into t values ('2200-01-01', 1)")
    rows = db.query(f"select if(n % 2, '2000-01-01', '2200-01-01')::timestamp as taken, n from range({FEW}) r(n)")
    write(db.node, db.stored("t"), rows.combine_chunks())
    db.wait_count("t", 1 + FEW // 2)
    check_incremental(db)


def test_unconsumed_appends_survive_crashes(make_cluster):
    cluster, queries = make_cluster(size=1, flags=["--snapshot-distance", "2"]), {}
    with session(cluster.nodes[0], queries=queries) as db:
        create(db, "v")
    for change in ["insert into t (id) values (1)", "delete from t where n = 7"]:
        with session(cluster.nodes[0], queries=queries) as db:
            db.hold("insert into t (id) values (2)")
            for _ in range(5):
                append(db)
            db.flush("t")
            db.run(change)
        restart(cluster)
    with session(cluster.nodes[0], queries=queries) as db:
        check_incremental(db)


def test_a_backup_has_the_unconsumed_appends(make_cluster, tmp_path):
    with session(make_cluster(size=1).nodes[0]) as db:
        create(db, "v")
        append(db)
        marble("backup", tmp_path / "backup", "--endpoint", db.node.endpoint)
    with db.on(restored(make_cluster, tmp_path / "backup")) as copy:
        check_incremental(copy)


@pytest.mark.slow
def test_all_replicas_refresh_while_appends_and_deletes_alternate(make_cluster):
    cluster = make_cluster(size=3, flags=["--snapshot-distance", "20"])
    with session(cluster.leader()) as db:
        db.fill(key="")
        for number in range(3):
            db.create(f"v{number}", DIGEST, OFTEN)
        with repeating(lambda _: append(db)):
            for number in range(3):
                follower = cluster.followers()[0]
                follower.kill()
                act(db.node, "compact", {"table": "t"})
                follower.start()
                db.run(f"delete from t where id = {number}")
        check_incremental(db)
