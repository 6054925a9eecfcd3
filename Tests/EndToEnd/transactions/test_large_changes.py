"""Changes that exceed a log entry are committed in parts, with the results that DuckDB gives."""

import collections
import json
import os
from concurrent.futures import ThreadPoolExecutor

import adbc_driver_flightsql.dbapi as adbc
import duckdb
import pyarrow as pa
import pyarrow.compute as pc
import pytest
from pyarrow import flight
from rig import placement
from rig.client import TIMEOUT, act, connected, drop_table, read, write
from rig.cluster import Cluster
from rig.commands import marble
from rig.commits import SMALL_ENTRIES, archiving, in_parts, last_index, logged, repeating, restart, restored, setting
from rig.disks import FaultyDisk, SmallDisk
from rig.processes import wait_until
from rig.sql import REFUSED, begin, changes, rows_of, sql

pytestmark = pytest.mark.cluster(flags=SMALL_ENTRIES)
#: So many rows spill, and half of their keys exceed an entry's share.
COUNT = 6000
LAYOUTS = ["ordinary", "partitioned", "distributed"]
KEYED, UNKEYED = ([f"{key}-{each}" for each in LAYOUTS] for key in ("keyed", "unkeyed"))
UNDISTRIBUTED = KEYED[:2] + UNKEYED[:2]
KEEP_CHANGES = "with (keep_changes = '1 hour')"
#: Begins the paths of all journals' files, whose table IDs start at 2⁶².
JOURNAL_FILES = "tables/t46116860184"
#: The kinds on a single node. The others run on three nodes, or on five if they are distributed.
ONE_KEYED, ONE_UNKEYED, ONE_KEYED_PARTITIONED, ONE_UNKEYED_PARTITIONED = (
    f"{key}-{layout}-single" for layout in LAYOUTS[:2] for key in ("keyed", "unkeyed")
)


def slow(*values, **options):
    return pytest.param(*values, marks=pytest.mark.slow, **options)


def on(*quick, others=()):
    """Runs a test on some kinds of table, and on the others in the slow tier."""
    return pytest.mark.parametrize("kind", [*quick, *(slow(each) for each in others if each not in quick)])


def source(first=0, count=COUNT, note="a"):
    return f"select range id, (range % 7)::int v, '{note}' || range % 100 note from range({first}, {first + count})"


class Twins:
    """A table in MarbleDB and in DuckDB, which statements call `$t`."""

    def __init__(self, cluster, name, kind, more="", options="", is_filled=True):
        self.cluster, self.name, self.is_keyed = cluster, name, kind.startswith("keyed")
        self.node = (cluster.followers() or cluster.nodes)[-1]
        self.duck, self.within = duckdb.connect(), {}
        create = f"create table {name} (id bigint {'primary key' * self.is_keyed}, v int, note varchar {more})"
        self.duck.execute(create)
        layout = "" if "ordinary" in kind else f"partitioned by ({'id' if self.is_keyed else '*'})"
        self.sql(f"{create} {layout} {options}")
        if is_filled:
            self.duck.execute(f"insert into {name} by name {source()}")
            write(self.node, name, pa.table(self.duck.sql(f"from {name}")).to_batches(1000))

    def sql(self, text):
        """Runs a statement in MarbleDB alone."""
        return sql(self.node, text.replace("$t", self.name), **self.within)

    def expected(self, text="from $t"):
        return sorted(self.duck.execute(text.replace("$t", self.name)).fetchall(), key=repr)

    def run(self, text):
        assert_same(self.sql(text), self.expected(text), text)

    def define(self, text):
        self.sql(text)
        self.expected(text)

    def elsewhere(self, text):
        """Runs a statement as another client."""
        sql(self.cluster.leader(), text.replace("$t", self.name))
        self.expected(text)

    def change(self, text, query="from $t"):
        with in_parts(self.node):
            self.run(text)
        assert_same(self.sql(query), self.expected(query), f"after {text}")

    def begin(self):
        self.within = {"transaction": begin(self.node)}

    def end(self, statement="commit"):
        within, self.within = self.within, {}
        sql(self.node, statement, **within)

    def check(self):
        """Compares the committed rows on all running nodes."""
        first, *others = (read(node, self.name) for node in placement.running(self.cluster))
        assert_same(rows_of(first), self.expected())
        assert all(each.equals(first) for each in others), "the replicas differ"
        self.run("select count(*) from $t")


def assert_same(found, expected, context=""):
    if found != expected:
        ours, theirs = (collections.Counter(map(repr, each)) for each in (found, expected))
        extra, missing = list(ours - theirs)[:5], list(theirs - ours)[:5]
        pytest.fail(f"{context}: {len(found)} rows for {len(expected)}, with {extra} and without {missing}")


def staging_tables(node, after):
    return [each["table"] for each in logged(node, "create_table", after) if "marble.staging." in each["table"]]


def exists(node, table):
    try:
        act(node, "shard_map", {"table": table})
    except KeyError:
        return False
    return True


def wait_discarded(node, after):
    names = staging_tables(node, after)
    assert names, "nothing was staged"
    wait_until(lambda: not any(exists(node, each) for each in names), 30, "the staging tables are dropped")


@pytest.fixture(scope="module")
def distributed_cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("distributed"), flags=[*SMALL_ENTRIES, *placement.FLAGS]) as running:
        placement.distribute(running, 5)
        yield running


@pytest.fixture(scope="module")
def single_cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("single"), size=1, flags=SMALL_ENTRIES) as running:
        yield running


@pytest.fixture
def make_twins(request, table, kind):
    fixtures = {"single": "single_cluster", "distributed": "distributed_cluster"}
    cluster = request.getfixturevalue(fixtures.get(kind.split("-")[-1], "cluster"))
    yield lambda **definition: Twins(cluster, table, kind, **definition)
    # Later tests back up and restore the whole cluster.
    drop_table(cluster.nodes[0], table)


@pytest.fixture
def t(make_twins):
    return make_twins()


# Statements


@on(ONE_KEYED, ONE_UNKEYED, others=KEYED + UNKEYED)
def test_inserts_updates_and_deletes_match_duckdb(make_twins):
    t = make_twins(is_filled=False)
    # DuckDB checks keys after every 2,048 rows, and would refuse `id + 1`.
    t.expected("create or replace table $t (id bigint, v int, note varchar)")
    start = last_index(t.node)
    t.change(f"insert into $t {source()}")
    t.change("update $t set v = v + 1, note = nullif(note, 'a7') where id % 3 = 0")
    t.change("update $t set id = id + 1")
    act(t.node, "compact", {"table": t.name})
    t.change("insert into $t select -id, v, note from $t")
    # A delete stages only keys, and only if they exceed `max_message_bytes`.
    (t.change if t.is_keyed else t.run)("delete from $t where id % 8 <> 0")
    t.check()
    wait_discarded(t.node, start)


@on("keyed-distributed")
def test_an_update_moves_rows_between_distributed_shards(t):
    start = last_index(t.node)
    t.change("update $t set id = -id - 1 where id < 2000")
    t.check()
    wait_discarded(t.node, start)


@on(ONE_KEYED, others=KEYED)
def test_a_merge_that_keeps_only_the_key_matches_duckdb(t):
    t.change(
        f"""merge into $t t using ({source(2000, note="m")}) s on t.id = s.id
        when matched then update set note = s.note, v = nullif(t.v + s.v, 2)"""
    )
    t.check()


@on(ONE_KEYED, ONE_UNKEYED_PARTITIONED, others=KEYED + UNKEYED)
def test_a_merge_with_all_kinds_of_clauses_matches_duckdb(t):
    t.change(
        f"""merge into $t t using ({source(2000, note="m")}) s on t.id = s.id
        when matched and s.v = 0 then delete
        when matched and s.v = 1 then do nothing
        when matched and s.v = 2 then update set id = -t.id
        when matched and s.v = 3 then update
        when matched then update set v = t.v + s.v, note = default
        when not matched and s.v < 3 then insert by name
        when not matched then insert (id, note) values (s.id, 'new')
        when not matched by source and t.v < 3 then delete
        when not matched by source then update set note = 'stale'"""
    )
    t.check()


@on(ONE_KEYED, others=KEYED)
def test_conflict_clauses_match_duckdb(t):
    t.change(f"insert into $t {source(5000, 3000, 'b')} on conflict do nothing")
    t.change(f"insert into $t {source(6000, 3000, 'c')} on conflict do update set note = note || excluded.note where v > 1")
    t.change(f"insert or replace into $t {source(-1000, 2000, 'd')}")
    t.check()


@on(ONE_UNKEYED, others=UNKEYED)
def test_identical_rows_keep_their_number(make_twins):
    t = make_twins(is_filled=False)
    t.change("insert into $t select range % 40, 0, 'same' from range(4000)")
    t.change("update $t set id = id + 1 where id < 20")
    t.begin()
    t.run("delete from $t where id = 3")
    t.run("insert into $t select range % 40, 0, 'same' from range(3000)")
    t.run("delete from $t where id % 2 = 0")
    t.run("insert into $t values (2, 0, 'same'), (2, 0, 'same')")
    with in_parts(t.node):
        t.end()
    t.check()


@on(ONE_KEYED, others=KEYED[:2] + UNKEYED[::2])
def test_nested_declared_and_added_columns_keep_their_values(make_twins):
    more = ", tags int[], place struct(x double, y varchar), counts map(varchar, int), u uuid, j json, e enum('a', 'b'), d decimal(20, 2)"
    t, as_text = make_twins(more=more, is_filled=False), "select columns(*)::varchar from $t"
    t.change(
        f"""insert into $t select *, if(v > 0, [v, null], null), {{x: id / 2, y: note}}, map {{note: v}},
        md5(note)::uuid, '[' || v || ']', if(v > 3, 'a', 'b'), id * 1.25 from ({source(count=800)})""",
        as_text,
    )
    t.define("alter table $t add column added int default 5")
    t.define("alter table $t drop column note")
    t.define("alter table $t rename column v to w")
    t.change("update $t set added = added + w, tags = tags || [1] where id % 3 > 0", as_text)
    t.run("select typeof(u), typeof(j), e, sum(added)::int from $t group by all")


@on(ONE_KEYED, others=KEYED + UNKEYED[:1])
def test_an_index_finds_the_changed_rows(t):
    t.sql("create index $t_note on $t (note)")
    t.change("update $t set note = 'n' || id where id % 3 = 0")
    for note in ("a3", "n3", "n4", "n5997"):
        assert rows_of(read(t.node, t.name, where=f"note = '{note}'")) == t.expected(f"from $t where note = '{note}'")


@on(ONE_KEYED, others=KEYED + UNKEYED[:1])
def test_unique_values_can_move_but_not_repeat(make_twins, kind):
    t = make_twins(is_filled=False)
    # A constraint must include the partition key.
    create = f"create or replace table $t (id bigint, v int, note varchar {', primary key (note, id)' * t.is_keyed})"
    t.expected(create)
    t.sql(create + " partitioned by (note)" * ("ordinary" not in kind))
    t.sql("alter table $t add unique (note, v)")
    t.change("insert into $t select range, range, range % 10 from range(2000)")
    t.change("update $t set v = v + 10")
    start = last_index(t.node)
    for repeated in (19, 5009):
        with pytest.raises(REFUSED, match="violates the UNIQUE"):
            t.sql(f"insert into $t select range, if(range = 6999, {repeated}, range), range % 10 from range(5000, 7000)")
    with pytest.raises(REFUSED, match="violates the UNIQUE"):
        t.sql("insert into $t values (2000, 2000, '0')")
    t.run("insert into $t values (2000, 0, '0')")
    t.check()
    wait_discarded(t.node, start)


@on(ONE_KEYED_PARTITIONED, others=KEYED)
def test_a_duplicate_key_in_the_last_part_changes_nothing(t):
    for statement in (
        f"insert into $t {source(1 - COUNT)}",
        f"insert into $t {source(COUNT)} union all {source(COUNT, 1)}",
        f"update $t set id = id + 1 where id < {COUNT - 1}",
        "update $t set id = id % 5999 + 10000",
    ):
        with pytest.raises(REFUSED, match="already exists error"):
            t.sql(statement)
    t.check()


@on(ONE_KEYED, others=["keyed-ordinary", "unkeyed-ordinary"])
def test_returning_keeps_the_limit_of_a_statement(t):
    with pytest.raises(REFUSED, match=r"RETURNING would return more than 64\.0 KiB"):
        t.sql("update $t set v = -1 returning *")
    t.change("update $t set v = v + 1 where id < 3000 returning v")


# Transactions


@pytest.mark.quick_cases("keyed-ordinary-single")
@on(ONE_KEYED, "unkeyed-distributed", others=KEYED + UNKEYED)
def test_a_transaction_reads_its_small_and_large_changes(t):
    before = t.expected()
    t.sql("create table $t_audit (loads int)")
    t.begin()
    for statement in (
        "insert into $t values (-1, 1, 'small'), (-2, 2, 'small')",
        "update $t set v = 100 where id = 5",
        "delete from $t where id = 6",
        f"insert into $t {source(COUNT, note='b')}",
        "update $t set v = v + 1 where id = 6001",
        "delete from $t where id between 3000 and 11000 and id <> 6001",
        "insert into $t values (6, 6, 'again'), (4000, 0, 'again'), (7000, 0, 'again')",
        "update $t set note = note || '!' where id % 2 <> 0",
        "delete from $t where id = -2",
    ):
        t.run(statement)
        t.run("select count(*), bit_xor(hash(id, v, note)) from $t")
        t.run("from $t where id in (-2, -1, 5, 6, 4000, 6001, 7000)")
    t.run("select count(*) from $t")
    t.run("from $t order by id desc limit 3")
    t.sql("insert into $t_audit values (1)")
    assert_same(rows_of(read(t.node, t.name)), before)
    with in_parts(t.node):
        t.end()
    t.check()
    assert t.sql("from $t_audit") == [(1,)]


@on(ONE_KEYED, others=KEYED[::2] + UNKEYED[::2])
def test_failed_statements_and_rollbacks_change_nothing(make_twins):
    t = make_twins(more=", check (v < 50)")
    t.begin()
    t.sql("update $t set note = 'rolled back'")
    t.end("rollback")
    t.begin()
    t.run("update $t set note = 'kept' where id < 2000")
    for value, message in (("50", "CHECK"), ("error('bad row')", "bad row")):
        with pytest.raises(REFUSED, match=message):
            t.sql(f"update $t set v = if(id = {COUNT - 1}, {value}, -1)")
    t.run("from $t")
    with in_parts(t.node):
        t.end()
    t.check()


@on(ONE_KEYED, others=KEYED + UNKEYED)
def test_a_delete_and_an_ingestion_replace_the_rows_together(t):
    rows = pa.table(t.duck.sql(source(5000, 3000, "loaded")))
    with adbc.connect(t.node.location) as connection, connection.cursor() as cursor:
        cursor.execute(f"delete from {t.name}")
        assert cursor.adbc_ingest(t.name, rows.to_reader(500), mode="append") == 3000
        assert cursor.execute(f"select count(*), min(id) from {t.name}").fetchall() == [(3000, 5000)]
        t.run("from $t")
        with in_parts(t.node):
            connection.commit()
    t.expected(f"delete from $t; insert into $t {source(5000, 3000, 'loaded')}")
    t.check()


# Other clients


@on(ONE_KEYED, ONE_UNKEYED, others=KEYED + UNKEYED)
def test_writes_of_other_rows_do_not_conflict(t):
    t.begin()
    t.run("update $t set v = -1 where id between 1000 and 3000")
    t.elsewhere("insert into $t values (-1, 0, 'other')")
    if t.is_keyed:
        t.elsewhere("update $t set note = 'other' where id = 999")
        t.elsewhere("delete from $t where id > 3000")
    act(t.node, "compact", {"table": t.name})
    with in_parts(t.node):
        t.end()
    t.check()


@pytest.mark.quick_cases("unkeyed-ordinary-single")
@on(ONE_UNKEYED, "keyed-distributed", others=KEYED + UNKEYED)
def test_a_write_of_the_same_row_aborts_the_commit(t):
    start = last_index(t.node)
    cases = [
        ("update $t set v = -1 where id < 1500", "delete from $t where id = 1499"),
        ("delete from $t where id < 4000", "update $t set v = 9 where id = 7"),
        ("update $t set v = -1 where id < 1500", "update $t set v = -2 where id between 1400 and 3000"),
    ]
    if t.is_keyed:
        cases.append((f"insert into $t {source(COUNT, 1500)}", "insert into $t values (7000, 0, 'first')"))
    for ours, theirs in cases:
        t.begin()
        t.sql(ours)
        t.elsewhere(theirs)
        with pytest.raises(REFUSED, match="has changed since"):
            t.end()
    t.check()
    wait_discarded(t.node, start)


@on(ONE_KEYED, others=["keyed-ordinary", "unkeyed-partitioned"])
@pytest.mark.parametrize("other", ["truncate $t", "alter table $t add column more int"])
def test_a_redefined_table_aborts_the_commit(t, other):
    t.begin()
    t.sql(f"insert into $t {source(COUNT, 1500)}")
    t.elsewhere(other)
    with pytest.raises(REFUSED, match="has changed since"):
        t.end()
    t.check()


@on(ONE_KEYED, others=KEYED + UNKEYED[:1])
def test_a_statement_loses_no_update_of_a_busy_row(t):
    with repeating(lambda _: t.sql("update $t set v = v + 1 where id = 0")) as updates, in_parts(t.node):
        t.run("update $t set v = v + 1000 where id < 1500")
    t.expected(f"update $t set v = v + {len(updates)} where id = 0")
    t.check()


@on(ONE_KEYED, others=KEYED + UNKEYED[1:2])
def test_readers_see_all_of_a_commit_or_nothing(t):
    t.sql("create table $t_moved (id bigint, v int, note varchar)")
    counts = f"select count(note), (select count(*) from {t.name}_moved) from {t.name}"
    nodes = t.cluster.nodes
    t.begin()
    t.sql("insert into $t_moved from $t where id < 4000")
    t.sql("delete from $t where id < 4000")
    with repeating(lambda turn: sql(nodes[turn % len(nodes)], counts)[0]) as seen, in_parts(t.node):
        t.end()
    assert set(seen) == {(COUNT, 0), (COUNT - 4000, 4000)}
    assert seen == sorted(seen, reverse=True)


@on("keyed-distributed")
def test_a_distributed_read_that_began_before_a_commit_does_not_see_it(t):
    """Sends a gateway's calls to a holder, because a real read leaves too little time between them for a commit."""

    def held_rows(action, **body):
        sizes = act(t.node, f"marble.{action}", body)["tables"][t.name]["sizes"]
        return sum(each["rowCount"] for each in sizes if each)

    start = last_index(t.node)
    before, _ = (held_rows("open_cut", cut=cut, kind="watch", index=start, tables=[t.name]) for cut in (1, 2))
    with in_parts(t.node):
        t.run(f"insert into $t {source(COUNT, 1500)}")
    index = logged(t.node, "transaction", start)[0]["index"]
    assert before == held_rows("fix_cut", cut=1, index=index - 1) < held_rows("fix_cut", cut=2, index=index)


def replayed(feed, is_keyed):
    """The rows of a copy that has applied a change stream."""
    copy = collections.defaultdict(list)
    for change in feed.to_pylist():
        row = (change["id"], change["v"], change["note"])
        if is_keyed:
            copy[row[0]] = []
        if change["_operation"] != "delete":
            copy[row[0]].append(row)
        elif not is_keyed:
            copy[row[0]].remove(row)
    return sorted((row for rows in copy.values() for row in rows), key=repr)


@pytest.mark.quick_cases("in memory-keyed-*", "kept-unkeyed-*")
@on(ONE_KEYED, ONE_UNKEYED, others=KEYED + UNKEYED)
@pytest.mark.parametrize("options", ["", KEEP_CHANGES], ids=["in memory", "kept"])
def test_a_feed_delivers_the_commit_under_one_index(make_twins, options):
    t = make_twins(options=options)
    start = last_index(t.node)
    with connected(t.node) as client:
        live = client.do_get(flight.Ticket(json.dumps({"changes": t.name, "after": start})), TIMEOUT)
        t.change("update $t set id = -id - 1 where id < 1500")
        batches = []
        while sum(map(len, batches)) < 3000:
            batches.append(live.read_chunk().data)
        live.cancel()
    delivered = pa.Table.from_batches(batches)
    assert delivered["_index"].unique().to_pylist() == [logged(t.node, "transaction", start)[0]["index"]]
    assert_same(rows_of(delivered), rows_of(changes(t.node, t.name, after=start)))
    assert_same(replayed(changes(t.cluster.leader(), t.name), t.is_keyed), t.expected())


@pytest.mark.quick_cases("keyed-ordinary-single")
@on(ONE_KEYED, ONE_UNKEYED_PARTITIONED, others=[ONE_UNKEYED, ONE_KEYED_PARTITIONED])
def test_nothing_waits_for_the_journal_of_a_commit_and_a_restart_writes_it(make_cluster, kind, tmp_path):
    cluster = make_cluster(start=False, size=1, flags=SMALL_ENTRIES)
    disk = FaultyDisk(cluster.nodes[0])
    cluster.start()
    t, other = Twins(cluster, "t", kind, options=KEEP_CHANGES), Twins(cluster, "other", kind)
    totals = "select v, count(*) n from t group by v"
    t.sql(f"create materialized view totals as {totals}")
    t.change("update $t set v = 8 where id >= 4000")
    changes(t.node, "t")
    marble("backup", tmp_path / "backup", "--endpoint", t.node.endpoint)

    disk.fail(["write"], JOURNAL_FILES)
    t.change("update $t set id = -id - 1, v = 9 where id < 2000")
    start = last_index(t.node)
    for each in (other, t):
        each.run("delete from $t where id = -1 or id = 1")
        each.check()
    assert changes(t.node, "t", after=start)["id"].to_pylist() == [-1]
    with connected(t.node) as client:
        jobs = client.do_get(flight.Ticket(json.dumps({"system": "compactions"})), TIMEOUT).read_all().to_pylist()
    assert any(each["table"].startswith("marble.changes.") and each["state"] != "done" for each in jobs)

    cluster.stop()
    disk.slow(500, folder=JOURNAL_FILES)
    cluster.start()
    marble("backup", tmp_path / "backup", "--endpoint", t.node.endpoint)
    disk.heal()
    marble("verify", tmp_path / "backup")
    for node in (t.node, restored(make_cluster, tmp_path / "backup")):
        assert_same(replayed(changes(node, "t"), t.is_keyed), t.expected())
    wait_until(lambda: t.sql("from totals") == t.expected(totals), 30, "the view has all changes")


def test_a_journal_whose_old_rows_are_lost_fails_instead_of_waiting(make_cluster):
    cluster = make_cluster(size=1, flags=SMALL_ENTRIES)
    t = Twins(cluster, "t", ONE_KEYED, options="with (compression = 'none')", is_filled=False)
    t.run("insert into $t select range, 0, repeat('x', 1000) from range(200)")
    t.sql("alter table $t set (keep_changes = '1 hour')")
    marble("store", "discard-log", "--endpoint", t.node.endpoint)
    (path,) = (t.node.data_directory / "tables").glob("*.arrow")
    with path.open("r+b") as file:
        file.seek(path.stat().st_size // 2)
        file.write(b"y")
    # After a restart, a lookup verifies the whole column, and not only the blocks of its rows.
    restart(cluster)
    start = last_index(t.node)
    t.run("delete from $t where id < 100")
    with pytest.raises(REFUSED, match="damaged"):
        changes(t.node, "t", after=start)
    Twins(cluster, "other", ONE_KEYED).check()
    t.sql("drop table $t")
    wait_until(lambda: not path.exists(), 60, "a snapshot has released the damaged file")


@on(ONE_KEYED, others=KEYED)
def test_few_keys_with_large_old_rows_are_committed_in_parts(make_twins):
    t = make_twins(options=KEEP_CHANGES, is_filled=False)
    t.run("insert into $t select range, 0, repeat('x', 1000) from range(200)")
    t.change("delete from $t where id < 50")
    with in_parts(t.node):
        t.begin()
        for first in range(50, 100, 10):
            t.run(f"delete from $t where id between {first} and {first + 9}")
        t.end()
    t.change("update $t set note = ''")
    assert_same(replayed(changes(t.node, t.name), t.is_keyed), t.expected())


@on(ONE_KEYED)
def test_a_transaction_with_large_old_rows_continues_after_a_duplicate(make_twins):
    t = make_twins(more=", unique (v)", options=KEEP_CHANGES, is_filled=False)
    t.run("insert into $t select range, range, repeat('x', 1000) from range(200)")
    with in_parts(t.node):
        t.begin()
        t.run("delete from $t where id < 100")
        with pytest.raises(REFUSED, match="(?i)unique|duplicate"):
            t.sql("insert into $t values (200, 150, '')")
        t.run("insert into $t values (200, 200, '')")
        t.end()
    t.check()


# Limits


@on(ONE_KEYED, others=["keyed-ordinary", "unkeyed-partitioned"])
def test_max_transaction_bytes_limits_statements_and_transactions(t):
    def insert(first, count):
        return f"insert into $t select range, 0, repeat('x', 4000) from range({first}, {first + count})"

    with setting(t.node, "max_transaction_bytes", 1 << 20):
        with pytest.raises(REFUSED, match=r"limit of 1\.0 MiB.*max_transaction_bytes"):
            t.sql(insert(10_000, 300))
        t.begin()
        t.run(insert(10_000, 150))
        with pytest.raises(REFUSED, match=r"limit of 1\.0 MiB.*max_transaction_bytes"):
            t.sql(insert(20_000, 150))
    t.run(insert(20_000, 150))
    t.end()
    t.check()


@pytest.mark.skipif(not SmallDisk.is_available(), reason="needs a mount namespace for a small disk")
def test_a_change_that_does_not_fit_on_the_disk_is_refused(make_cluster):
    cluster = make_cluster(start=False, size=1, flags=["--max-message-bytes", str(4 << 20)])
    disk = SmallDisk(cluster.nodes[0], 600)
    t = Twins(cluster.start(), "t", "keyed-ordinary")
    statement, transaction = "update $t set note = repeat(md5(id::varchar), 500)", begin(t.node)
    sql(t.node, statement.replace("$t", t.name), transaction=transaction)
    for step in (lambda: t.sql(statement), lambda: sql(t.node, "commit", transaction=transaction)):
        disk.fill()
        with pytest.raises(REFUSED, match="fit on the disk|is full"):
            step()
    t.check()
    disk.heal()

    def is_accepted():
        try:
            return t.sql(f"{statement} where id < 500")
        except REFUSED as error:
            assert "is full" in str(error)

    assert wait_until(is_accepted, 30, "the node accepts writes again") == [(500,)]


@pytest.mark.slow
@pytest.mark.skipif(not SmallDisk.is_available(), reason="needs a mount namespace for a small disk")
@pytest.mark.parametrize("options", [slow(""), "with (version_column = 'v')"], ids=["plain", "versioned"])
def test_a_delete_whose_keys_fit_in_the_statement_buffer_works_on_a_full_disk(make_cluster, options):
    cluster = make_cluster(start=False, size=1, flags=["--max-message-bytes", str(4 << 20)])
    (node,) = cluster.nodes
    disk = SmallDisk(node, 600)
    cluster.start()
    sql(node, f"create table t (id bigint primary key, v bigint not null) {options}")
    # The keys take 2.4 MB, and other changes are staged from 1.4 MB.
    write(node, "t", pa.table({"id": pa.arange(0, 300_000), "v": pa.arange(0, 300_000)}).to_batches(50_000))
    with pytest.raises(REFUSED, match="is full"):
        for _ in range(600):
            disk.fill()
            write(node, "filler", pa.table({"bytes": [os.urandom(1 << 20)]}))
    assert sql(node, "delete from t where id > 0") == [(299_999,)]
    assert sql(node, "from t") == [(0, 0)]


@pytest.fixture
def journal_on_small_disk(make_cluster):
    """A node and its disk, with 6 MB of incompressible rows in a table that keeps its changes."""
    if not SmallDisk.is_available():
        pytest.skip("needs a mount namespace for a small disk")
    cluster = make_cluster(start=False, size=1, flags=["--max-message-bytes", str(4 << 20)])
    (node,) = cluster.nodes
    disk = SmallDisk(node, 600)
    cluster.start()
    sql(node, f"create table t (id bigint primary key, v blob) {KEEP_CHANGES}")
    write(node, "t", pa.table({"id": pa.arange(0, 600), "v": [os.urandom(10_000) for _ in range(600)]}).to_batches(100))
    return node, disk


@pytest.mark.quick_cases("True")
@pytest.mark.parametrize("in_transaction", [False, True])
def test_a_delete_of_large_old_rows_works_on_a_full_disk(journal_on_small_disk, in_transaction):
    node, disk = journal_on_small_disk
    with pytest.raises(REFUSED, match="is full"):
        for _ in range(600):
            disk.fill()
            write(node, "filler", pa.table({"bytes": [os.urandom(1 << 20)]}))
    within = {"transaction": begin(node)} if in_transaction else {}
    assert sql(node, "delete from t where id > 0", **within) == [(599,)]
    if in_transaction:
        sql(node, "commit", **within)
    assert sql(node, "select id from t") == [(0,)]


def test_the_health_report_has_the_remedy_for_a_journal_on_a_full_disk(journal_on_small_disk):
    node, disk = journal_on_small_disk
    # The staged keys fit, but the old rows do not.
    disk.fill(free_bytes=4 << 20)
    with in_parts(node):
        sql(node, "delete from t where id > 0")
    wait_until(lambda: "reset its keep_changes" in json.dumps(act(node, "health")), 30, "the remedy is reported")
    sql(node, "alter table t reset (keep_changes, keep_changes_bytes)")

    def is_cancelled():
        with connected(node) as client:
            jobs = client.do_get(flight.Ticket(json.dumps({"system": "compactions"})), TIMEOUT).read_all().to_pylist()
        return all(each["state"] == "done" for each in jobs if each["table"].startswith("marble.changes."))

    wait_until(is_cancelled, 30, "the journal's jobs are cancelled")


def test_a_delete_from_a_versioned_table_can_exceed_a_log_entry(make_cluster):
    (node,) = make_cluster(size=1).nodes
    sql(node, "create table t (id varchar primary key, v bigint not null) with (version_column = 'v')")
    # The keys take 64 MB, which fit in the statement buffer and are not staged. A lower `max_message_bytes` would stage them.
    numbers = pa.arange(0, 64_000)
    write(node, "t", pa.table({"id": pc.ascii_rpad(numbers.cast("string"), 1000), "v": numbers}).to_batches(8000))
    assert sql(node, "delete from t where v > 0") == [(63_999,)]
    assert sql(node, "select v from t") == [(0,)]


@on(ONE_KEYED, others=KEYED[:2])
def test_deletes_around_the_size_of_the_largest_message_commit(make_twins):
    t = make_twins(is_filled=False)
    for count in (4096, 4097, 8150, 8192, 8193):
        write(t.node, t.name, pa.table(t.duck.sql(source(count=count))).to_batches(1000))
        assert t.sql("delete from $t where id >= 0") == [(count,)]
    t.check()


# Backups and crashes


@on(ONE_UNKEYED, others=["keyed-distributed", "unkeyed-ordinary"])
def test_a_restore_has_all_of_a_commit_or_nothing(t, make_cluster, tmp_path):
    before, start = t.expected(), last_index(t.node)
    with archiving(t.node, tmp_path / "archive"):
        t.change("update $t set id = -id - 1 where id < 2000")
    marble("backup", tmp_path / "later", "--endpoint", t.node.endpoint)
    index = logged(t.node, "transaction", start)[0]["index"]
    for arguments, expected in (
        ([tmp_path / "archive", "--at-index", index - 1], before),
        ([tmp_path / "archive", "--at-index", index], t.expected()),
        ([tmp_path / "later"], t.expected()),
    ):
        copy = restored(make_cluster, *arguments)
        assert_same(rows_of(read(copy, t.name)), expected, arguments)
        copy.kill()


@pytest.mark.parametrize(
    ("distance", "kinds"),
    [
        pytest.param(20, [KEYED[0], UNKEYED[0]], id="ordinary tables from a snapshot"),
        slow(20, UNDISTRIBUTED, id="from a snapshot"),
        slow(1_000_000, UNDISTRIBUTED, id="from the log"),
    ],
)
def test_commits_survive_a_crash_and_reach_a_node_that_was_down(make_cluster, distance, kinds):
    cluster = make_cluster(flags=["--max-message-bytes", "65536", "--snapshot-distance", distance, *placement.FLAGS])
    cluster.followers()[0].kill()
    tables = [Twins(cluster, kind.replace("-", "_"), kind, options=KEEP_CHANGES) for kind in kinds]
    for t in tables:
        t.run("update $t set id = -id - 1 where id < 2000")
    restart(cluster)
    for t in tables:
        t.check()
        assert_same(replayed(changes(t.node, t.name), t.is_keyed), t.expected())


@pytest.fixture(scope="module")
def fragile(tmp_path_factory):
    """Three nodes and their disks. A test restarts the nodes that it kills."""
    cluster = Cluster(tmp_path_factory.mktemp("fragile"), flags=[*SMALL_ENTRIES, *placement.FLAGS])
    disks = [FaultyDisk(node) for node in cluster.nodes]
    with cluster:
        yield cluster, disks


@pytest.mark.quick_cases("leader-*")
@pytest.mark.parametrize(
    ("role", "kind"), [("leader", "unkeyed-ordinary"), ("gateway", "keyed-ordinary"), slow("leader", "unkeyed-partitioned")]
)
def test_a_crash_while_staging_leaves_no_parts(fragile, table, kind, role):
    cluster, disks = fragile
    t = Twins(cluster, table, kind)
    victim, observer = cluster.leader() if role == "leader" else t.node, cluster.followers()[0]
    statement, start = "update $t set note = repeat('x', 100)", last_index(observer)
    # Slow disks keep the commit from ending before the crash.
    for disk in disks:
        disk.slow(30)
    with ThreadPoolExecutor(1) as pool:
        outcome = pool.submit(t.sql, statement)
        try:
            wait_until(
                lambda: any("marble.staging." in (each["table"] or "") for each in logged(observer, "upsert", start)),
                30,
                "some rows are staged",
            )
        finally:
            victim.kill()
            for disk in disks:
                disk.heal()
    wait_until(victim.start().is_serving, 30, "the node serves again")
    if role == "leader":
        assert outcome.result() == t.expected(statement)
    else:
        assert isinstance(outcome.exception(), flight.FlightUnavailableError)
    wait_discarded(observer, start)
    t.check()
