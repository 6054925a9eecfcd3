"""The action `hold_changes`, and the changes that a hold retains."""

import collections
import json

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import act, connected, read, read_system, write
from rig.commands import at, marble
from rig.commits import restored
from rig.grants import SharedCluster
from rig.processes import wait_until
from rig.sql import REFUSED, TIMEOUT, changes, sql

pytestmark = pytest.mark.cluster(size=1)

LAYOUTS = {
    "keyed": "(id bigint primary key, n bigint)",
    "keyless": "(id bigint, n bigint)",
    "partitioned": "(id bigint primary key, n bigint) partitioned by (id)",
}


def hold(node, name, **body):
    return act(node, "hold_changes", {"name": name, **body})


def write_index(node, table):
    """The index of a new entry that changes no row."""
    return act(node, "compact", {"table": table})["index"]


def journal_files(node):
    return {each["file"] for each in read_system(node, "sstables").to_pylist() if each["table"].startswith("marble.changes.")}


def values(row):
    """A row without its nulls, so that an added column alone makes no difference."""
    return frozenset((name, value) for name, value in row.items() if value is not None and not name.startswith("_"))


class Copy:
    """A destination for a table's sink, which has the table's name."""

    def __init__(self, node, table):
        self.name, self.id = table, hold(node, table, table=table)["id"]
        self.rows = collections.Counter(map(values, read(node, table).to_pylist()))
        self.index = write_index(node, table)
        hold(node, table, id=self.id, delivered=0, offered=self.index)

    def changes(self, node):
        """All changes since the copy was made, across changes of the columns."""
        table = hold(node, self.name, table=self.name)["table"]
        found, index = [], self.index
        while True:
            ticket = {"changes": table, "sink": self.name, "after": index, "follow": False}
            progress = {}
            try:
                with connected(node) as client:
                    for chunk in client.do_get(flight.Ticket(json.dumps(ticket)), TIMEOUT):
                        found += chunk.data.to_pylist() if chunk.data else []
                        progress = json.loads(chunk.app_metadata.to_pybytes()) if chunk.app_metadata else progress
            except REFUSED:
                if "columns_changed" not in progress:
                    raise
            if "columns_changed" not in progress:
                return found
            index = progress["index"]

    def check(self, node):
        """Each removed row must be in the copy, which must end equal to the table."""
        rows, columns = self.rows, None
        for change in self.changes(node):
            if change.keys() != columns:
                columns = change.keys()
                rows = collections.Counter(frozenset(each for each in row if each[0] in columns) for row in rows.elements())
                latest = {dict(row)["id"]: row for row in rows}
            operation, row = change["_operation"], values(change)
            if operation != "insert":
                old = latest[change["id"]] if operation == "update" else row
                assert rows[old] > 0, change
                rows[old] -= 1
            if operation in ("insert", "update"):
                rows[row] += 1
                latest[change["id"]] = row
        table = hold(node, self.name, table=self.name)["table"]
        assert rows == collections.Counter(map(values, read(node, table).to_pylist()))


def change_in_every_way(node, table, layout, count):
    fill = f"insert into {table} select range, range % 7 from range({count})"
    partitioning = "partitioned by (*)" if layout == "partitioned" else ""
    sql(node, f"create table {table} {LAYOUTS[layout]}")
    sql(node, fill)
    copy = Copy(node, table)
    for statement in (
        f"truncate {table}",
        fill,
        f"alter table {table} alter n type bigint using n % 6",
        f"alter table {table} add column note varchar default 'x'",
        f"alter table {table} add column blank int",
        f"alter table {table} rename column note to remark",
        f"delete from {table} where id = 1",
        f"create or replace table {table} {partitioning} as select *, 1 as one from {table} where id < 9",
        f"alter table {table} rename to {table}_renamed",
        f"insert into {table}_renamed (id) values (-1)",
    ):
        sql(node, statement)
    return copy


@pytest.mark.quick_cases("keyed-20")
@pytest.mark.parametrize("count", [20, 70_000])
@pytest.mark.parametrize("layouts", [["keyed"], list(LAYOUTS)], ids=["keyed", "all"])
def test_old_rows_survive_a_replay_a_snapshot_and_a_backup(make_cluster, tmp_path, layouts, count):
    (node,) = make_cluster(size=1).nodes
    copies = [change_in_every_way(node, layout, layout, count) for layout in layouts]
    for _ in range(2):
        node.kill()
        wait_until(node.start().is_serving, 60, "the node serves")
        for copy in copies:
            copy.check(node)
        marble("store", "discard-log", *at(node))
    marble("backup", tmp_path / "backups", "--endpoint", node.endpoint)
    later = write_index(node, "keyed_renamed")
    other = restored(make_cluster, tmp_path / "backups")
    for copy in copies:
        copy.check(other)
    with pytest.raises(REFUSED, match="restored.*--recopy"):
        hold(other, "keyed", id=copies[0].id, delivered=later, offered=later)


def check_expiry(nodes, table, count, clauses=""):
    node = nodes[0]
    sql(node, f"create table {table} (id bigint primary key, day date) {clauses}")
    sql(node, f"insert into {table} select range, if(range < 3, date '2999-01-01', date '2000-01-01') from range({count})")
    copy = Copy(node, table)
    sql(node, f"create materialized view {table}_count as select count(*) as n from {table}")
    sql(node, f"alter table {table} set (retention = '1 day', retention_column = 'day')")
    wait_until(lambda: sql(node, f"from {table}_count") == [(3,)], 60, "the rows expire")
    for each in nodes:
        copy.check(each)


@pytest.mark.quick_cases("10")
@pytest.mark.parametrize("count", [10, 70_000])
def test_sinks_and_views_receive_expired_rows(cluster, table, count):
    check_expiry(cluster.nodes, table, count)


@pytest.mark.slow
def test_every_node_has_the_old_rows_of_a_distributed_table(distributed_cluster):
    nodes = distributed_cluster.nodes
    copies = [change_in_every_way(nodes[0], layout, layout, 500) for layout in ("partitioned", "keyless")]
    sql(nodes[0], "create or replace table keyless_renamed partitioned by (*) as from keyless_renamed limit 2")
    for node in nodes:
        for copy in copies:
            copy.check(node)
    check_expiry(nodes, "expiring", 100, "partitioned by (id)")
    sql(nodes[0], "create or replace table partitioned_renamed as select 1::bigint as id")
    with pytest.raises(REFUSED, match="--recopy"):
        copies[0].changes(nodes[1])


@pytest.mark.quick_cases("partitioned*", "with*")
@pytest.mark.parametrize("clauses", ["", "with (refresh = 'full')", "partitioned by (*)"])
def test_a_hold_follows_rebuilds_and_replacements_of_a_view(cluster, table, clauses):
    (node,), view = cluster.nodes, f"{table}_view"
    sql(node, f"create table {table} as select range as n from range(10)")
    define = f"create or replace materialized view {view} {clauses} as select n % 4 as id, {{}} from {table} group by 1"
    sql(node, define.format("max(n) as n"))
    source, copy = hold(node, table, table=table), Copy(node, view)
    for statement in (
        f"create or replace table {table} as select range as n from range(11)",
        define.format("min(n) as n"),
        define.format("min(n) as n, count(*) as size"),
        f"truncate {table}",
    ):
        sql(node, statement)
        sql(node, f"refresh materialized view {view}")
        copy.check(node)
    assert sql(node, f"from {view}") == []
    sql(node, f"drop materialized view {view}")
    assert hold(node, table, table=table) == source
    with pytest.raises(REFUSED, match="dropped.*--recopy"):
        copy.changes(node)


def test_other_subscribers_receive_no_old_rows_and_cannot_cross_a_replacement(cluster, table):
    (node,), options = cluster.nodes, "with (keep_changes = '1 hour')"
    sql(node, f"create table {table} {options} as select 1 as id")
    copy = Copy(node, table)
    sql(node, f"truncate {table}")
    assert changes(node, table, after=copy.index)["_operation"].to_pylist() == ["truncate"]
    sql(node, f"create or replace table {table} {options} as select 2 as id")
    with pytest.raises(REFUSED, match="snapshot"):
        changes(node, table, after=copy.index)


@pytest.mark.parametrize("statements", [["drop table {0}", "create table {0} (id int)"], ["create or replace table {0} as select date '2000-01-01' as id"]])
def test_a_change_that_cannot_be_recorded_stops_the_sink(cluster, table, statements):
    (node,) = cluster.nodes
    sql(node, f"create table {table} as select 1 as id")
    copy = Copy(node, table)
    for statement in statements:
        sql(node, statement.format(table))
    with pytest.raises(REFUSED, match="--recopy"):
        copy.changes(node)
    hold(node, table, remove=True)
    Copy(node, table).check(node)


def has_stopped(copy, node):
    try:
        copy.changes(node)
    except REFUSED as error:
        return "--recopy" in str(error)
    return False


def test_changes_expire_only_after_delivery_or_beyond_the_limit(cluster, table):
    (node,), copies = cluster.nodes, []
    for name, limit in ((table, ""), (f"{table}_small", "with (keep_changes = '1 second', keep_changes_bytes = '1 kB')")):
        sql(node, f"create table {name} (id bigint) {limit}")
        copies.append(Copy(node, name))
        for _ in range(2):
            sql(node, f"insert into {name} from range(500)")
    kept, limited = copies
    wait_until(lambda: has_stopped(limited, node), 30, "the limit removes changes")
    kept.check(node)
    index = write_index(node, table)
    for delivered in (kept.index, index):
        hold(node, table, id=kept.id, delivered=delivered, offered=index)
    wait_until(lambda: has_stopped(kept, node), 30, "the delivered changes expire")


def test_a_hold_only_advances_and_refuses_another_history(cluster, table):
    (node,) = cluster.nodes
    sql(node, f"create table {table} (id int)")
    first, index = hold(node, table, table=table), write_index(node, table)
    own = {"id": first["id"], "delivered": 0, "offered": 0}
    assert first == own | {"table": table}
    for delivered, offered in ((0, index), (index, index), (0, 1)):
        last = hold(node, table, id=first["id"], delivered=delivered, offered=offered)
    assert last == first | {"delivered": index, "offered": index} == hold(node, table, table=table)
    for body in (own | {"id": "other"}, own | {"delivered": index + 1}, own | {"offered": 2**62}, {"table": "other"}):
        with pytest.raises(REFUSED, match="--recopy"):
            hold(node, table, **body)
    for name in ("", "x" * 70_000, "marble.x"):
        with pytest.raises(REFUSED, match="name"):
            hold(node, name, table=table)
    assert hold(node, table, remove=True) == hold(node, table, remove=True) == {}
    assert hold(node, table, table=table)["id"] != first["id"]


def test_the_sinks_of_one_schema_leave_room_for_others(cluster, table):
    (node,) = cluster.nodes
    sql(node, f"create table {table} (id int)")
    for number in range(200):
        hold(node, f"crowd.s{number}", table=table)
    for name in "crowd", "Crowd.other":
        with pytest.raises(REFUSED, match="one schema"):
            hold(node, name, table=table)
    hold(node, table, table=table)


def test_a_position_with_the_same_name_is_no_hold(cluster, table):
    (node,) = cluster.nodes
    sql(node, f"create table {table} (id int)")
    name, value = f"{table}.sink", json.dumps({"id": "mine", "table": table})
    act(node, "write_tables", {"positions": [{"name": name, "value": value}]})
    assert hold(node, table) == {}
    assert hold(node, table, table=table)["id"] != "mine"
    hold(node, table, remove=True)
    assert act(node, "positions", {"names": [name]})["positions"][0]["value"] == value


def test_replicas_write_the_same_old_rows_and_drop_them_with_the_hold(make_cluster):
    nodes = make_cluster(size=3).nodes
    sql(nodes[0], "create table large (id bigint)")
    hold(nodes[0], "app", table="large")
    # The append opens the journal's tail. That and the old rows each become a file.
    write(nodes[0], "large", pa.table({"id": range(70_000)}))
    sql(nodes[0], "create or replace table large as select 1::int as id")
    wait_until(lambda: all(len(journal_files(node)) == 2 for node in nodes), 30, "the journals are written")
    # A file's name ends with the checksum of its rows.
    assert journal_files(nodes[0]) == journal_files(nodes[1]) == journal_files(nodes[2])
    hold(nodes[0], "app", remove=True)
    wait_until(lambda: not any(map(journal_files, nodes)), 30, "the journals are dropped")


def test_a_hold_requires_grants_on_its_name_and_its_table(tmp_path):
    shared = SharedCluster(tmp_path / "shared", size=1)
    shared.token("team", "writer", "team.*")
    with shared:
        (node,) = shared.nodes
        for statement in ("create schema team", "create table team.own (id int)", "create table other (id int)"):
            sql(node, statement)
        caller, foreign = shared.caller("team", node), hold(node, "foreign", table="other")
        hold(caller, "team", table="team.own")
        for name, body in (("team.b", {"table": "other"}), ("foreign", {"remove": True}), ("foreign", {"id": foreign["id"]})):
            with pytest.raises(flight.FlightUnauthorizedError):
                hold(caller, name, **body)
