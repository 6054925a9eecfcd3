"""The derived key of a materialized view is unique, and its keyed changes reproduce it with one change for each changed key."""

import itertools
import json
import os
from random import Random

import marbledb
import pytest
from pyarrow import flight
from rig import placement
from rig.client import TIMEOUT
from rig.commits import last_index
from rig.grants import SharedCluster
from rig.processes import Process, binary, wait_until
from rig.sql import REFUSED, changes
from view_queries import LISTED, TABLES, definitions, generated, insertion, two_rounds
from view_session import RARELY, TOTALS, in_new_schema, session

pytestmark = pytest.mark.cluster(size=1)
SEED = int(os.environ.get("MARBLE_VIEW_SEED", "0"))
FULL = "with (refresh = 'full', refresh_interval = '30 days')"
KEPT = "with (refresh = 'full', refresh_interval = '30 days', keep_changes = '1 hour')"

KEYS = {
    "select v, id::bigint as n from a where v > 0": "n",
    "select id::float as n from a": None,
    "select id, unnest([k, v]) from a": None,
    "from c": None,
    "select 1": "",
    "select count(*) from c": "",
    "select s, count(*), k from c group by k, s": "s,k",
    "select s, count(*) from c group by k, s": None,
    "select k, count(*) from c where s = 'x' group by k, s": "k",
    "select k, count(*) from c where s = 'x' or v = 1 group by k, s": None,
    "select k, count(*) from c group by rollup (k)": None,
    "select k, grouping(k) as g, count(*) from c group by rollup (k)": "k,g",
    "select distinct k, v from c": "k,v",
    "select distinct on (k) id, k from a order by k, v": "k",
    "select k, v from c qualify row_number() over (partition by k order by v) = 1": "k",
    "select k, v from c qualify rank() over (partition by k order by v) = 1": None,
    "select k, v, row_number() over (partition by k order by v) as n from c qualify n <= 3": "k,n",
    "select id, sum(v) over (partition by k) from a": "id",
    "select b.id as y, a.id as x from b join a on a.k = b.id": "x",
    "select a.id as x, b.id as y from a left join b using (k)": "x,y",
    "select b.id from a join b on a.id = b.id": "id",
    "select b.id from a left join b on a.id = b.id": None,
    "select a.id from a join (select distinct s from b) x on a.k = try_cast(x.s as int)": None,
    "select id, (select max(v) from c where c.k = a.k) from a where k in (select v from c)": "id",
    "select id from a union all select id from b": None,
    "select id, 'a' as origin from a union all select id, 'b' from b": "id,origin",
    "select id, 1 as origin from a union all select id, 1 from b": None,
}
FULL_KEYS = {
    "select k, list(v) from c where t < now() and t < current_date group by k": "k",
    "select v, row_number() over (order by v) as n from c": "n",
    "from a limit 3": "id",
    "select distinct k, random() from c": None,
    "select a.id from a positional join b": None,
}


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        yield own


class Copy:
    """A copy of a view by its key. It rejects every change that is redundant."""

    def __init__(self, db, name="v", **ticket):
        self.db, self.name, self.ticket, self.rows, self.index = db, name, ticket, {}, None
        self.follow(snapshot=True)

    def open(self, **keys):
        start = {} if self.index is None else {"after": self.index}
        ticket = {"changes": self.db.stored(self.name), "keyed": True, "follow": False} | self.ticket | start | keys
        return self.db.client.do_get(flight.Ticket(json.dumps(ticket)), TIMEOUT)

    def follow(self, **keys):
        """Applies the changes since the last call, and returns their operations."""
        reader, rows = self.open(**keys), []
        key = json.loads(reader.schema.metadata[b"marble.view_key"])
        for batch, metadata in reader:
            own = batch.to_pylist()
            assert all(row["_index"] > (self.index or 0) for row in own)
            rows += own
            self.index = json.loads(metadata.to_pybytes()).get("index")
        operations = [row["_operation"] for row in rows]
        for _, commit in itertools.groupby(rows, lambda row: row.pop("_index")):
            self.apply(commit, key)
        return operations

    def apply(self, commit, key):
        seen = set()
        for row in commit:
            operation, own = row.pop("_operation"), repr([row[each] for each in key])
            if operation == "truncate":
                self.rows.clear()
                continue
            assert own not in seen
            seen.add(own)
            assert (self.rows.pop(own, None) == repr(row)) == (operation == "delete")
            if operation != "delete":
                self.rows[own] = repr(row)

    def check(self, query=None, **keys):
        self.db.run(f"refresh materialized view {self.name}")
        operations = self.follow(**keys)
        rows = self.db.query(query or f"from {self.name}").to_pylist()
        assert sorted(self.rows.values()) == sorted(map(repr, rows)), self.db.queries[self.name]
        return operations


def explained_key(db, query, clauses=""):
    plan = db.sql(f"explain create materialized view w {clauses} as {query}")[0][1]
    (text,) = (line.removeprefix("Key: ") for line in plan.splitlines() if line.startswith("Key: "))
    return {"none": None, "empty (at most one row)": ""}.get(text, text.replace('"', "").replace(" ", ""))


@pytest.mark.parametrize(("keys", "clauses"), [(KEYS, ""), (KEYS | FULL_KEYS, FULL)], ids=["incremental", "full"])
def test_explain_shows_the_derived_key(db, keys, clauses):
    db.run(*definitions())
    assert {query: explained_key(db, query, clauses) for query in keys} == keys


def follow_random_writes(db, queries, random, clauses=RARELY):
    db.run(*definitions(), *(insertion(random, each, 10) for each in TABLES))
    for number, query in enumerate(queries):
        if explained_key(db, query, clauses) is not None:
            db.create(f"v{number}", query, clauses)
    copies = [Copy(db, name) for name in db.queries]
    assert copies
    rebuild = [*(f"truncate {each}" for each in TABLES), *(insertion(random, each, 12) for each in TABLES)]
    for writes in [*two_rounds(random), rebuild]:
        db.run(*writes)
        for copy in copies:
            assert "truncate" not in copy.check()


@pytest.mark.slow
@pytest.mark.parametrize("clauses", [RARELY, pytest.param(FULL, marks=pytest.mark.slow)], ids=["incremental", "full"])
@pytest.mark.parametrize("kind", [each if each == "windows" else pytest.param(each, marks=pytest.mark.slow) for each in LISTED])
def test_keyed_changes_reproduce_listed_views(db, kind, clauses):
    follow_random_writes(db, LISTED[kind], Random(SEED), clauses)


@pytest.mark.parametrize("seed", [0, *(pytest.param(each, marks=pytest.mark.slow) for each in range(1, 6))])
def test_keyed_changes_reproduce_generated_views(db, seed):
    random = Random(SEED + seed)
    queries = ["from a", *(generated(random, 1 + each % 3) for each in range(20 if seed else 8))]
    follow_random_writes(db, queries, random, f"{'partitioned by (*)' * (seed % 2)} {RARELY}")


def test_keys_pass_through_views_and_outlast_changes_of_their_source(db):
    db.fill()
    db.create("near", "select id as number, n from t", FULL)
    db.create("one", "select max(n) as top from t")
    db.create("far", "select top - n as gap, number from near, one")
    db.create("none", "select n from near")
    db.run("alter table t rename id to other", "alter table t alter n type double")
    keys = dict(db.sql("select view, key from marble.materialized_views"))
    assert [keys[db.stored(each)] for each in db.queries] == ["number", "", "number", None]
    assert 'Key: "number"' in db.sql("explain refresh materialized view far")[0][1]
    db.run("create table zeros (x double primary key)")
    assert explained_key(db, "from zeros") is None


def test_the_key_of_a_rollup_also_identifies_the_frozen_rows_of_its_predecessor(db):
    db.run(*definitions(), insertion(Random(0), "a", 16))
    frozen = "with (freeze_after = '1 day')"
    db.replace("v", "select t::date as day, id, count(*) as n from a group by all", frozen)
    assert db.status()["key"] == "day,id"
    db.replace("v", "select t::date as day, max(id) as id, count(*) as n from a group by all", frozen)
    assert db.status()["key"] == "day,id"
    Copy(db).check()


@pytest.mark.quick_cases("incremental", "kept")
@pytest.mark.parametrize("clauses", [RARELY, FULL, KEPT], ids=["incremental", "full", "kept"])
def test_a_changed_row_is_one_upsert_and_the_default_stream_is_unaffected(db, clauses):
    db.fill()
    db.create("v", TOTALS, clauses)
    db.create("one", "select sum(n) from t", clauses)
    db.create("nested", "select [k, null] as l, to_days(k) as i, repeat('x', 9000) || k as s, sum(n) from t group by all", clauses)
    copy, one, nested = (Copy(db, each) for each in db.queries)
    narrow = Copy(db, columns=["c", "k"], where="top < 100")
    start = copy.index
    db.run("update t set n = 50 where id = 0")
    assert copy.check() == one.check() == nested.check() == ["upsert"]
    assert narrow.follow() == []
    plain = ["delete", "upsert"] if clauses == RARELY else ["truncate", "upsert", "upsert", "upsert"]
    assert [row[-1] for row in db.changes("v", start)] == plain
    db.run("update t set k = null, n = 100 where k = 1")
    assert copy.check() == nested.check() == ["delete", "upsert"]
    assert narrow.check("select c, k from v where top < 100") == ["delete"]
    db.run("update t set note = 'unused'")
    assert copy.check() == []


def test_a_subscriber_that_has_applied_a_truncation_resumes_with_all_rows(db):
    db.fill()
    db.create("v", TOTALS, KEPT)
    copy = Copy(db)
    for _ in range(2):
        db.hold("update t set n = n + 1 where id = 0")
    assert copy.open(commit_time=True).read_all()["_commit_time"].is_valid().to_pylist() == [True, True]
    assert copy.check(truncated=True) == ["truncate", *["upsert"] * 4]


def test_former_rows_are_kept_only_once_a_view_has_had_a_keyed_subscriber(db):
    db.fill()
    db.create("v", TOTALS, KEPT)
    for expected in (["truncate", *["upsert"] * 3], ["upsert"]):
        start = last_index(db.node)
        db.run("update t set n = n + 100 where id = 0", "refresh materialized view v")
        assert changes(db.node, db.stored("v"), after=start, keyed=True)["_operation"].to_pylist() == expected


def test_explain_inherits_a_key_only_when_replacing_a_readable_rollup(tmp_path):
    shared = SharedCluster(tmp_path, size=1)
    shared.token("guest", "reader", "main.a")
    rollup = "materialized view v with (freeze_after = '1 day') as select t::date as day, {} as id, count(*) from a group by all"
    with (
        shared,
        session(shared.caller("root", shared.nodes[0])) as root,
        session(shared.caller("guest", shared.nodes[0])) as guest,
    ):
        root.run(*definitions(), f"create {rollup.format('id')}")
        for verb in "create", "create or replace":
            statement = f"explain {verb} {rollup.format('max(id)')}"
            guest.refuses(statement, "lacks the role reader")
            plan = root.sql(statement)[0][1]
            (key,) = (line for line in plan.splitlines() if line.startswith("Key: "))
            assert ("id" in key) == (verb != "create")


def test_keyed_changes_are_refused_without_the_whole_key_of_a_view(db):
    db.fill()
    db.create()
    db.create("w", "select k from t")
    for name, ticket, pattern in [
        ("w", {}, "has no key"),
        ("t", {}, "requires a materialized view"),
        ("v", {"columns": ["c"]}, "require the whole key"),
        ("v", {"previous": True}, "can't be combined"),
        ("v", {"truncated": True}, "resumes keyed changes"),
    ]:
        with pytest.raises(REFUSED, match=pattern):
            Copy(db, name, **ticket)


def test_watch_prints_keyed_changes(db, tmp_path):
    db.fill()
    db.create("v", TOTALS, FULL)
    arguments = ["watch", db.stored("v"), "--keyed", "--snapshot", "--endpoint", db.node.endpoint]
    watch = Process([binary("marble"), *arguments], tmp_path / "watch.log")
    try:
        wait_until(lambda: watch.output().count("\n") == 3, 30, "the view is shown")
        db.hold("delete from t where k = 0 or id = 1")
        wait_until(lambda: watch.output().count("\n") == 5, 30, "the changes are shown")
        rows = [json.loads(line) for line in watch.output().splitlines()[3:]]
    finally:
        watch.kill()
    assert [(row["_operation"], row["k"]) for row in rows] == [("delete", 0), ("upsert", 1)]


def test_a_build_beyond_the_budgets_is_compared_for_a_connected_subscriber_and_sent_whole_to_a_late_one(make_cluster):
    node = make_cluster(size=1, flags=["--max-message-bytes", "262144", "--changes-memory-bytes", "1048576"]).nodes[0]
    with session(node) as db, marbledb.connect(node.endpoint) as client:
        db.fill(20_000)
        db.create("v", "select id, n, md5(note) as digest from t", KEPT)
        late = Copy(db)
        with client.subscribe("v", keyed=True) as subscription:
            for statement, operation in [("update t set n = -1", "upsert"), ("delete from t", "delete")]:
                db.run(f"{statement} where id % 1000 = 7", "refresh materialized view v")
                rows = next(subscription).rows
                assert rows["id"].to_pylist() == list(range(7, 20_000, 1000))
                assert set(rows["_operation"].to_pylist()) == {operation}
        assert late.check() == ["truncate", *["upsert"] * 20_000, *["delete"] * 20]


@pytest.mark.slow
def test_keyed_changes_of_distributed_views_resume_on_any_node(make_cluster):
    cluster = make_cluster(flags=placement.FLAGS)
    placement.distribute(cluster, 5)
    with session(cluster.leader()) as db:
        db.fill(200, clauses="partitioned by (id)")
        db.create("v", "from t", f"partitioned by (*) {RARELY}")
        db.create("w", "from t", f"partitioned by (*) {KEPT}")
        copies = [Copy(db, each) for each in db.queries]
        for node in cluster.nodes:
            db.change()
            with db.on(node) as other:
                for copy in copies:
                    copy.db = other
                    copy.check()
