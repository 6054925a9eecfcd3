"""A journal that only views read records only the columns that they need, and every later reader still gets its own."""

import json

import pytest
from pyarrow import flight
from rig.commits import last_index
from rig.processes import wait_until
from rig.sql import REFUSED
from view_session import RARELY, files, in_new_schema

pytestmark = pytest.mark.cluster(size=1)

TOTALS = "select k, count(*), sum(n) from t group by k"


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        yield own


def test_unused_columns_take_no_room(make_cluster):
    """A write of 80 MB of incompressible notes seals the journal, whose files show what it has recorded."""
    node = make_cluster(size=1).nodes[0]
    with in_new_schema(node, "s") as db:
        db.fill()
        db.create("v", TOTALS, RARELY)
        db.hold("update t set n = 1")
        note = " || ".join(f"md5((range + {part})::text || '{part}')" for part in range(32))
        for _ in range(10):
            db.run(f"insert or replace into t select range, range % 3, range, {note} from range(8000)")
        wait_until(lambda: files(node, "marble.changes.*"), 60, "the journal has a file")
        assert sum(each["bytes"] for each in files(node, "marble.changes.*")) < 2 << 20
        db.check()


@pytest.mark.parametrize("layout", ["", "partitioned by (id)"])
def test_later_readers_get_their_columns(db, layout):
    db.fill(clauses=layout)
    db.create("v", TOTALS, RARELY)
    db.create("counted", "select count(*) from t", "with (refresh_interval = '29 days')")
    db.hold("update t set n = n + 1")
    db.run("update t set note = 'before', n = 2 where id < 9")
    db.create("notes", "select note, count(*), max(id) from t group by note", "with (refresh_interval = '28 days')")
    db.hold("update t set note = 'after' where id % 2 = 0")
    db.run("alter table t rename note to remark", "update t set remark = 'renamed' where id < 4", "alter table t rename remark to note")
    db.run("delete from t where id % 5 = 0")
    db.check()
    assert [each["builds"] for each in db.statuses()] == [1, 1, 1]
    db.run("drop materialized view notes", "update t set note = 'hidden' where id = 1", "alter table t set (keep_changes = '1 hour')")
    db.check("v")
    after = db.status()["position"]
    db.run("update t set note = 'shown' where id = 1")
    assert db.changes("t", after) == [(1, 1, 2, "shown", "upsert")]


def test_a_subscription_continues_when_the_source_of_a_view_keeps_its_changes(db):
    db.fill(1)
    db.create("v", TOTALS)
    start = last_index(db.node)
    live = db.client.do_get(flight.Ticket(json.dumps({"changes": db.stored("t"), "after": start})), db.options)
    db.run("update t set note = 'before'", "alter table t set (keep_changes = '1 hour')", "update t set note = 'after'")
    notes = []
    while len(notes) < 2:
        notes += live.read_chunk().data["note"].to_pylist()
    live.cancel()
    assert notes == [row[3] for row in db.changes("t", start)] == ["before", "after"]


def test_a_rename_shows_no_subscriber_the_changes_that_lack_columns(db):
    db.fill(1)
    db.create("v", TOTALS)
    db.run("alter materialized view v pause")
    start = last_index(db.node)
    db.run("update t set note = 'hidden'", "alter table t set (keep_changes = '1 hour')")
    kept = last_index(db.node)
    db.run("update t set note = 'kept'", "alter table t rename to u")
    assert [row[3] for row in db.changes("u", kept)] == ["kept"]
    with pytest.raises(REFUSED, match="changes"):
        print(db.changes("u", start))


def test_an_error_names_the_key_of_a_bad_row_although_the_view_does_not_use_it(db):
    db.fill()
    db.create("v", "select sum(note::int) from t", RARELY)
    db.hold("update t set n = 1")
    db.run("update t set note = 'x' where id = 17")
    db.refuses("refresh materialized view v", '"?id"? = 17')
