"""Named positions, which `write_tables` sets together with rows."""

from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pytest
from rig import placement
from rig.client import act, status_of, write
from rig.commands import marble
from rig.commits import archiving, encoded, in_parts, restart, restored
from rig.grants import DENIED, SharedCluster
from rig.processes import wait_until
from rig.reasons import action, reason_of
from rig.sql import REFUSED, begin, sql

MISMATCH = "have the expected value"
KEYED, UNKEYED = "(id bigint primary key)", "(id bigint)"
DEFINITIONS = [KEYED, f"{KEYED} partitioned by (id)", UNKEYED, f"{UNKEYED} partitioned by (*)"]


@pytest.fixture(scope="module", params=["single", pytest.param("distributed", marks=pytest.mark.slow)])
def cluster(request, tmp_path_factory):
    """One node, or four with distributed shards, with an access list."""
    shared = SharedCluster(tmp_path_factory.mktemp("cluster"), size=1 if request.param == "single" else 3)
    shared.flags += ["--max-message-bytes", str(256 << 10)]
    shared.token("will", "writer", "sales.*")
    shared.token("rita", "reader", "sales.*")
    with shared:
        if request.param == "distributed":
            placement.distribute(shared, 4)
        yield shared


@pytest.fixture
def node(cluster):
    return (cluster.followers() or cluster.nodes)[-1]


def rows(table, keys, operation="upsert"):
    return [encoded(table, pa.table({"id": keys}), operation)]


def ids(node, table, **within):
    return sorted(key for (key,) in sql(node, f"from {table}", **within))


def move(node, name, expected, value, **others):
    change = {"name": name, "expected": expected, **({"remove": True} if value is None else {"value": value})}
    return act(node, "write_tables", {"positions": [change], **others})


def values(node, *names):
    return {each["name"]: each["value"] for each in act(node, "positions", {"names": names} if names else None)["positions"]}


def test_a_position_is_created_moved_and_removed_through_a_follower(make_cluster, table):
    cluster = make_cluster(size=2)
    (node,) = cluster.followers()
    for expected, value in [(None, ""), ("", 'é "\0\n'), ('é "\0\n', "x" * 65536)]:
        index = move(node, table, expected, value)["index"]
        for each in cluster.nodes:
            found = act(each, "positions", {"names": [table, table.upper()]})
            assert found == {"positions": [{"name": table, "value": value, "index": index}]}
    move(node, table, value, None)
    assert table not in values(node)
    name = begin(node)
    move(node, table, None, "again", transaction=name)
    sql(node, "commit", transaction=name)
    assert values(node) == {table: "again"}
    assert reason_of(node, action("write_tables", positions=[{"name": table, "value": "1"}])) == "position_mismatch"


@pytest.mark.parametrize("definition", DEFINITIONS)
def test_rows_a_truncation_and_positions_commit_together_or_not_at_all(node, table, definition):
    sql(node, f"create table {table} {definition}")
    move(node, table, None, "1", writes=rows(table, range(100)))
    reload = {"truncate": [table], "writes": rows(table, range(50, 150), "insert")}
    for expected in (None, "", "0"):
        positions = [{"name": f"{table}_2", "value": "1"}, {"name": table, "expected": expected, "value": "2"}]
        with pytest.raises(REFUSED, match=MISMATCH):
            act(node, "write_tables", {"positions": positions, **reload})
    assert (ids(node, table), values(node, table, f"{table}_2")) == (list(range(100)), {table: "1"})
    move(node, table, "1", "2", **reload)
    assert (ids(node, table), values(node, table)) == (list(range(50, 150)), {table: "2"})
    act(node, "write_tables", {"truncate": [table]})
    assert ids(node, table) == []


@pytest.mark.parametrize("definition", DEFINITIONS[:2])
def test_refused_rows_leave_the_position(node, table, definition):
    sql(node, f"create table {table} {definition}")
    move(node, table, None, "1", writes=rows(table, [1]))
    with pytest.raises(REFUSED, match="exists already"):
        move(node, table, "1", "2", writes=rows(table, [2, 1], "insert"))
    with pytest.raises(KeyError):
        move(node, table, "1", "2", truncate=[table, "missing"])
    assert (ids(node, table), values(node, table)) == ([1], {table: "1"})


@pytest.mark.parametrize(
    ("positions", "message"),
    [
        ([{"name": "", "value": "1"}], "invalid name"),
        ([{"name": "marble.p", "value": "1"}], "reserved name"),
        ([{"name": "Marble.\u0301p", "value": "1"}], "reserved name"),
        ([{"name": "p", "value": "1"}] * 2, "set twice"),
        ([{"name": "p", "value": "x" * 65537}], "more than 65536 bytes"),
        ([{"name": "p"}], "needs either"),
        ([{"name": "p", "value": "1", "remove": True}], "needs either"),
        ([{"name": "p", "value": 1}], "string"),
        ([{"name": "p", "value": "1", "expect": "0"}], "expect"),
        ({"p": "1"}, "array of objects"),
    ],
)
def test_an_invalid_position_is_refused(node, positions, message):
    with pytest.raises(pa.ArrowInvalid, match=message):
        act(node, "write_tables", {"positions": positions})
    assert values(node, "p") == {}


@pytest.mark.parametrize("definition", DEFINITIONS[2:])
def test_racing_consumers_store_each_row_once(cluster, node, table, definition):
    sql(node, f"create table {table} {definition}")
    move(node, table, None, "0")

    def consume(through):
        while (offset := int(values(through, table)[table])) < 120:
            try:
                move(through, table, str(offset), str(offset + 10), writes=rows(table, range(offset, offset + 10)))
            except REFUSED as error:
                assert MISMATCH in str(error)

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(consume, (cluster.nodes * 4)[:4]))
    assert ids(node, table) == list(range(120))


@pytest.mark.parametrize("definition", DEFINITIONS)
def test_a_transaction_takes_a_load_in_several_calls(node, table, definition):
    sql(node, f"create table {table} {definition}")
    sql(node, f"insert into {table} values (-1), (0)")
    name = begin(node)
    move(node, table, None, "loaded", truncate=[table], transaction=name)
    for first in range(0, 20_000, 5000):
        body = {"writes": rows(table, range(first, first + 5000), "insert"), "transaction": name}
        assert act(node, "write_tables", body) == {"rows": 5000}
    assert sql(node, f"select count(*), min(id) from {table}", transaction=name) == [(20_000, 0)]
    assert (ids(node, table), values(node, table)) == ([-1, 0], {})
    with in_parts(node):
        sql(node, "commit", transaction=name)
    assert (ids(node, table), values(node, table)) == (list(range(20_000)), {table: "loaded"})


@pytest.mark.parametrize("count", [1, 20_000])
def test_only_the_first_transaction_moves_a_position(node, table, count):
    sql(node, f"create table {table} (id bigint)")
    abandoned, first, second = (begin(node) for _ in range(3))
    move(node, table, None, "first", transaction=first)
    for name in (abandoned, second):
        move(node, table, None, "other", writes=rows(table, range(count)), transaction=name)
    sql(node, "rollback", transaction=abandoned)
    sql(node, "commit", transaction=first)
    with pytest.raises(REFUSED, match=MISMATCH):
        sql(node, "commit", transaction=second)
    assert (ids(node, table), values(node, table)) == ([], {table: "first"})


def test_a_read_only_transaction_sets_no_position(node, table):
    name = sql(node, "begin read only")[0][0]
    with pytest.raises(REFUSED, match="(?i)read.only"):
        move(node, table, None, "1", transaction=name)
    sql(node, "commit", transaction=name)
    assert values(node, table) == {}


def test_grants_treat_a_position_like_a_table(cluster, node):
    will, rita = cluster.caller("will", node), cluster.caller("rita", node)
    for schema in ("sales", "hr"):
        sql(node, f"create schema {schema}")
        sql(node, f"create table {schema}.t as select 1::bigint id")
    move(node, "hr.offset", None, "classified")
    move(will, "sales.offset", None, "1", truncate=["sales.t"], writes=rows("sales.t", [2]))
    assert values(will) == values(rita) == {"sales.offset": "1"}
    for name in ("hr.offset", "hr.missing"):
        with pytest.raises(DENIED):
            values(rita, name)
    for caller, name, others in (
        (rita, "sales.offset", {}),
        (will, "hr.offset", {}),
        (will, "sales.offset", {"truncate": ["hr.t"]}),
        (will, "sales.offset", {"writes": rows("hr.t", [2])}),
    ):
        for within in ({}, {"transaction": begin(caller)}):
            with pytest.raises(DENIED) as refusal:
                move(caller, name, "1", "2", **others, **within)
            assert "classified" not in str(refusal.value)
    with pytest.raises(REFUSED, match="transaction"):
        move(will, "sales.offset", "1", "2", transaction=begin(node))
    assert (ids(node, "hr.t"), ids(node, "sales.t")) == ([1], [2])

    # Staging tables need no grant.
    name = begin(will)
    move(will, "sales.offset", "1", "2", writes=rows("sales.t", range(20_000)), transaction=name)
    with in_parts(node):
        sql(will, "commit", transaction=name)
    assert (len(ids(rita, "sales.t")), values(rita)) == (20_001, {"sales.offset": "2"})


def test_the_most_positions_survive_a_snapshot_and_a_crash(make_cluster):
    cluster = make_cluster(size=1, flags=["--snapshot-distance", "10"])
    (node,) = cluster.nodes
    index = act(node, "write_tables", {"positions": [{"name": f"p{n}", "value": str(n)} for n in range(10_000)]})["index"]

    def has_left_the_log():
        write(node, "filler", [pa.record_batch({"n": [0]})] * 10)
        return status_of(node)["groups"][0]["first_index"] > index

    wait_until(has_left_the_log, 60, "the positions are only in a snapshot")
    move(node, "p1", "1", "in the log")
    before = act(node, "positions")
    restart(cluster)
    assert act(node, "positions") == before
    with pytest.raises(REFUSED, match="at most 10000 positions"):
        move(node, "more", None, "1")
    move(node, "p0", "0", None)
    move(node, "more", None, "1")


def test_the_positions_of_a_commit_and_of_the_database_are_limited(make_cluster):
    (node,) = make_cluster(size=1).nodes
    largest = "x" * 65536
    for count, change in ((10_001, {"remove": True}), (257, {"value": largest}), (257, {"expected": largest, "value": ""})):
        with pytest.raises(REFUSED, match="a commit can set at most"):
            act(node, "write_tables", {"positions": [{"name": f"p{n}", **change} for n in range(count)]})
    assert values(node) == {}

    sql(node, "create table t (id bigint)")
    act(node, "write_tables", {"positions": [{"name": f"p{n}", "value": largest} for n in range(256)]})
    with pytest.raises(REFUSED, match='schema "main" has at most .* 16777216 bytes'):
        move(node, "more", None, "1", writes=rows("t", [1]))
    move(node, "p0", largest, largest[1:])
    move(node, "more", None, "1", writes=rows("t", [2]))
    assert ids(node, "t") == [2]


@pytest.mark.quick_cases("count")
@pytest.mark.parametrize(("count", "value"), [(10_000, ""), (256, "x" * 65536)], ids=["count", "bytes"])
def test_a_schema_without_room_for_positions_stops_nothing_else(make_cluster, count, value):
    cluster = make_cluster(size=1)
    (node,) = cluster.nodes
    act(node, "write_tables", {"positions": [{"name": f"guest.p{n}", "value": value} for n in range(count)]})
    sql(node, "create table t (id bigint generated always as identity primary key, n int)")
    sql(node, "create materialized view v as select count(*) as total from t")
    move(node, "sales.offset", None, "1")
    move(node, "offset", None, "1")
    restart(cluster)
    with pytest.raises(REFUSED, match='schema "guest" has at most'):
        move(node, "Guest.more", None, "1")
    sql(node, "insert into t (n) from range(1000)")
    sql(node, "refresh materialized view v")
    assert sql(node, "from v") == [(1000,)]


def test_positions_that_exceed_a_log_entry_are_refused(cluster, table):
    node = cluster.leader()
    name, names = begin(node), [f"{table}_{n}" for n in range(5)]
    for each in names:
        move(node, each, None, "x" * 65536, transaction=name)
    with pytest.raises(REFUSED, match="exceed the limit of"):
        sql(node, "commit", transaction=name)
    assert values(node, *names) == {}


@pytest.mark.slow
def test_a_restore_has_the_position_of_its_rows(make_cluster, tmp_path):
    (node,) = make_cluster(size=1).nodes
    sql(node, "create table t (id bigint)")
    move(node, "p", None, "1", writes=rows("t", [1]))
    with archiving(node, tmp_path / "archive"):
        index = move(node, "p", "1", "2", writes=rows("t", [2]))["index"]
        move(node, "p", "2", "3", writes=rows("t", [3]))
    marble("backup", tmp_path / "later", "--endpoint", node.endpoint)
    copy = restored(make_cluster, tmp_path / "later")
    assert (ids(copy, "t"), values(copy)) == ([1, 2, 3], {"p": "3"})
    copy = restored(make_cluster, tmp_path / "archive", "--at-index", index)
    assert (ids(copy, "t"), values(copy)) == ([1, 2], {"p": "2"})
    ahead = action("write_tables", positions=[{"name": "p", "expected": "3", "value": "4"}])
    assert reason_of(copy, ahead) == "position_mismatch"
