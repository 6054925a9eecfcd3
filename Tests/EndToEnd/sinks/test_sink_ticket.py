"""The stream of a sink reproduces its table at every index, with at most one change for each key and commit."""

import itertools
import json
import os
from collections import Counter
from random import Random

import pytest
from pyarrow import flight
from rig.client import TIMEOUT, act, connected
from rig.grants import DENIED, SharedCluster
from rig.processes import wait_until
from rig.reasons import get, reason_of
from rig.sql import REFUSED, begin, sql

pytestmark = pytest.mark.cluster(size=1)
SEED = int(os.environ.get("SEED", "1"))
REMOVALS = ("delete", "expire")
names = (f"sink_{number}" for number in itertools.count())


@pytest.fixture
def node(cluster):
    return cluster.nodes[0]


def run(node, *statements):
    for each in statements:
        sql(node, each)


def values(row):
    """Omits nulls, so that an added column changes no row by itself."""
    return repr(sorted((name, value) for name, value in row.items() if value is not None and not name.startswith("_")))


def state(node, table):
    """An index, and the table's rows at that index."""
    with connected(node) as client:
        messages = list(client.do_get(flight.Ticket(json.dumps({"table": table})), TIMEOUT))
    rows = Counter(values(row) for batch, _ in messages for row in batch.to_pylist())
    return json.loads(messages[-1].app_metadata.to_pybytes())["index"], rows


class Copy:
    """A destination that rejects every redundant or misplaced change."""

    def __init__(self, node, table, **ticket):
        self.node, self.table, self.name, self.ticket = node, table, next(names), ticket
        self.rows, self.index, self.key, self.expected = Counter(), None, None, []
        act(node, "hold_changes", {"name": self.name, "table": table})
        self.follow()

    def request(self, **keys):
        start = {"snapshot": True} if self.index is None else {"after": self.index}
        return {"changes": self.table, "sink": self.name, "follow": False, "previous": True} | start | self.ticket | keys

    def messages(self, **keys):
        """Applies each message, and yields its rows and metadata."""
        with connected(self.node) as client:
            reader, pending = client.do_get(flight.Ticket(json.dumps(self.request(**keys))), TIMEOUT), []
            self.key = json.loads((reader.schema.metadata or {}).get(b"marble.key", "null"))
            for batch, metadata in reader:
                assert batch.nbytes <= 4 << 20
                progress, rows = json.loads(metadata.to_pybytes()), batch.to_pylist()
                pending += rows
                if progress.get("index") != self.index:
                    for index, commit in itertools.groupby(pending, lambda row: row["_index"]):
                        assert (self.index or 0) < index <= progress["index"]
                        self.reach(index - 1)
                        self.apply(list(commit))
                        self.reach(index)
                    pending = []
                    self.reach(progress.get("columns_changed", progress["index"]))
                yield rows, progress
                if "columns_changed" in progress:
                    break
            assert not pending

    def reach(self, index):
        self.index = index
        while self.expected and self.expected[0][0] <= index:
            assert +self.rows == self.expected.pop(0)[1], (self.table, self.key, index)

    def apply(self, commit):
        removals = [row["_operation"] in REMOVALS for row in commit]
        assert removals == sorted(removals, reverse=True)
        if self.key is not None:
            assert len({repr([row[each] for each in self.key]) for row in commit}) == len(commit)
        old = Counter(values(row["_previous"]) for row in commit if row["_operation"] in (*REMOVALS, "update"))
        new = Counter(values(row) for row in commit if row["_operation"] in ("snapshot", "insert", "update"))
        for row in commit:
            assert (row["_commit_time"] is None) == (row["_operation"] == "snapshot")
            if row["_operation"] == "update":
                assert all(row[each] == row["_previous"][each] for each in self.key)
            elif row["_operation"] in REMOVALS:
                assert values(row) == values(row["_previous"])
            else:
                assert row["_operation"] in ("snapshot", "insert") and row["_previous"] is None
        assert old <= self.rows and not old & new
        self.rows = self.rows - old + new

    def follow(self):
        """Applies the changes since the last call, compares the result with the table, and counts the operations."""
        if self.index is not None:
            self.expected.append(state(self.node, self.table))
        operations = Counter()
        while True:
            messages = list(self.messages())
            operations.update(row["_operation"] for rows, _ in messages for row in rows)
            if "columns_changed" not in messages[-1][1]:
                return operations


class Workload:
    """Random changes of a table whose column `code` is unique without a constraint, and of two views."""

    def __init__(self, node, table, random, key, layout):
        self.node, self.table, self.random, self.key, self.numbers = node, table, random, key, itertools.count(1)
        self.definition = f"(id int {key}, code varchar, k int, v int, t timestamp) {layout}"
        self.definition += " with (retention = '2 seconds', retention_column = 't')"
        self.run("create table {t} " + self.definition, self.insertion())
        self.views, self.added = [], ""

    def run(self, *statements):
        run(self.node, *(each.format(t=self.table) for each in statements))

    def insertion(self):
        pick = self.random.choice
        rows = [
            f"({number}, '{'x' * pick([0, 50])}{number}', {pick([1, 2, 'null'])}, {pick([1, 2, 3])})"
            for number in itertools.islice(self.numbers, self.random.randint(1, 8))
        ]
        return "insert into {t} (id, code, k, v) values " + ", ".join(rows)

    def replace_views(self):
        self.added = self.added or self.random.choice(["", "", ", 7 as seven"])
        where = f"where v <> {self.random.randint(0, 3)}"
        options = self.random.choice(["", "with (refresh = 'full', refresh_interval = '30 days')"])
        self.views = [f"{self.table}_sums", f"{self.table}_bag"]
        self.run(
            f"create or replace materialized view {{t}}_sums {options} as select k, sum(v) as s {self.added} from {{t}} {where} group by k",
            f"create or replace materialized view {{t}}_bag {options} as select k, v from {{t}} {where}",
        )

    def change(self):
        some = f"where id % 3 = {self.random.randrange(3)}"
        return self.random.choice(
            [
                self.insertion(),
                self.insertion(),
                f"update {{t}} set v = {self.random.randint(1, 3)} {some}",
                f"update {{t}} set id = -id {some}",
                f"update {{t}} set code = code || 'y', k = null {some}",
                f"delete from {{t}} {some}",
            ]
        )

    def write(self):
        self.run(self.change())

    def transact(self):
        transaction = begin(self.node)
        for each in self.change(), self.change(), self.change(), "commit":
            sql(self.node, each.format(t=self.table), transaction=transaction)

    def truncate(self):
        self.run("truncate {t}", self.insertion())

    def add_column(self):
        self.run(f"alter table {{t}} add column c{next(self.numbers)} int {self.random.choice(['', 'default 5'])}")

    def expire(self):
        self.run("update {t} set t = '2000-01-01' where id % 2 = 0")
        wait_until(lambda: not sql(self.node, f"from {self.table} where t is not null"), 60, "the expiry")

    def replace(self):
        if self.views:
            self.replace_views()
        else:
            self.run("alter table {t} alter v type int using v % 2 + 1")


def check_random_changes(nodes, table, seed, key, layout, has_views, restart=lambda: None, is_brief=False):
    random = Random(SEED * 100 + seed)
    work = Workload(nodes[0], table, random, key, layout)
    if has_views:
        work.replace_views()
    copies = [Copy(nodes[0], table, key=["code"]), *(Copy(nodes[-1], each) for each in (table, *work.views))]
    assert [each.key for each in copies] == [["code"], ["id"] if key else None, ["k"], None][: len(copies)]
    steps = [*[work.write] * 10, *[work.transact, work.replace, work.add_column] * 3, work.truncate, work.expire, restart]
    if is_brief:
        steps = list(dict.fromkeys(steps))
    random.shuffle(steps)
    for step in steps:
        step()
        work.run(*(f"refresh materialized view {each}" for each in work.views))
        for copy in copies:
            copy.node = random.choice(nodes)
            copy.expected.append(state(copy.node, copy.table))
            if random.random() < 0.25:
                copy.follow()
    work.run(work.insertion())
    for copy in copies:
        copy.follow()
        assert not copy.expected


CASES = [("primary key", "", True), ("", "partitioned by (*)", False)]
MORE_CASES = [pytest.param(*each, marks=pytest.mark.slow) for each in [("", "", True), ("primary key", "partitioned by (id)", False)]]


@pytest.mark.parametrize("is_brief", [True, pytest.param(False, marks=pytest.mark.slow)])
@pytest.mark.parametrize(("key", "layout", "has_views"), CASES + MORE_CASES)
def test_the_stream_equals_the_table_at_each_index(make_cluster, key, layout, has_views, is_brief):
    (node,) = make_cluster(size=1).nodes

    def restart():
        node.kill() if key else node.terminate()
        wait_until(node.start().is_serving, 60, "the node serves")

    check_random_changes([node], "t", len(key + layout), key, layout, has_views, restart, is_brief)


@pytest.mark.slow
@pytest.mark.parametrize("has_views", [False, True])
@pytest.mark.parametrize("key", ["primary key", ""])
def test_every_node_serves_the_stream_of_a_distributed_table(distributed_cluster, table, key, has_views):
    layout = f"partitioned by ({'id' if key else '*'})"
    check_random_changes(distributed_cluster.nodes, table, len(key) + has_views, key, layout, has_views)


@pytest.mark.quick_cases("given key")
@pytest.mark.parametrize("ticket", [{}, {"key": ["id"]}], ids=["no key", "given key"])
def test_a_large_commit_is_netted_and_divided(node, table, ticket):
    rows = "select range as id, repeat('x', 2000) || ({}) as text from range({}, {})"
    run(node, f"create table {table} (id bigint, text varchar)")
    copy = Copy(node, table, **ticket)
    run(node, f"insert into {table} values (-1, '')", f"insert into {table} {rows.format('false', 0, 3000)}")
    assert copy.follow() == {"insert": 3001}
    run(node, f"create or replace table {table} as {rows.format('range % 2 = 0', 1000, 3010)}")
    assert copy.follow() == ({"delete": 1001, "update": 1000, "insert": 10} if ticket else {"delete": 2001, "insert": 1010})


def test_identical_rows_are_counted(node, table):
    rows = f"create or replace table {table} as select [range % 2] as n, repeat('x', 1000) as text from range({{}})"
    run(node, rows.format(3000))
    copy = Copy(node, table)
    for count, operations in (3004, {"insert": 4}), (3004, {}), (1, {"delete": 3003}):
        run(node, rows.format(count))
        assert copy.follow() == operations


def test_a_view_with_one_row_has_the_empty_key(node, table):
    run(node, f"create table {table} (id int)", f"create materialized view {table}_n as select count(*) as n from {table}")
    copy = Copy(node, f"{table}_n")
    run(node, f"insert into {table} values (1)", f"refresh materialized view {table}_n")
    assert (copy.follow(), copy.key) == ({"update": 1}, [])


@pytest.mark.quick_cases("null")
@pytest.mark.parametrize("value", ["7", "null"])
def test_a_duplicate_key_ends_the_stream(node, table, value):
    def refused():
        return pytest.raises(REFUSED, match=rf"(?i)key \(k\) is not unique.*\({value}\)")

    run(node, f"create table {table} (id int primary key, k int)", f"insert into {table} values (1, 7), (2, null)")
    live, stopped = Copy(node, table, key=["k"]), Copy(node, table, key=["k"])
    messages = live.messages(follow=True)
    run(node, f"insert into {table} values (3, 3)")
    next(rows for rows, _ in messages if rows)
    run(node, f"update {table} set k = {value} where id = 3")
    with refused():
        list(messages)
    with refused():
        Copy(node, table, key=["k"])
    # Delivering this delete would remove the other row with that key.
    run(node, f"delete from {table} where id = 3", f"alter table {table} alter k type bigint")
    with refused():
        stopped.follow()


@pytest.mark.parametrize("ticket", [{}, {"key": ["id"]}])
def test_a_duplicate_key_is_found_after_the_view_has_become_unique_again(node, table, ticket):
    view = f"{table}_view"
    define, refresh = f"create or replace materialized view {view} as select id, max(n) as n from {table} group by id", f"refresh materialized view {view}"
    run(node, f"create table {table} as select 1 as id, range as n from range(2)", define)
    copy = Copy(node, view, **ticket)
    # Deleting the duplicate by its key would remove the other row from a destination.
    run(node, f"{define}, {table}.n", refresh, define, refresh)
    with pytest.raises(REFUSED, match="not unique"):
        copy.follow()


@pytest.mark.parametrize("count", [5000, pytest.param(70_000, marks=pytest.mark.slow)])
def test_the_keys_of_many_rows_are_remembered_and_forgotten(node, table, count):
    fill = f"insert into {table} from range({count})"
    run(node, f"create table {table} (id bigint)")
    copy = Copy(node, table, key=["id"])
    run(node, fill, f"delete from {table} where id > 0", f"{fill} where range > 0")
    with connected(node) as client:
        assert get(**copy.request())(client).num_rows == 3 * count - 2
        run(node, f"insert into {table} values (0)", f"truncate {table}")
        with pytest.raises(REFUSED, match=r"not unique.*\(0\)"):
            get(**copy.request())(client)


def test_a_connected_sink_learns_of_a_replacement_a_rename_and_a_drop(node, table):
    def during(statement):
        messages = copy.messages(follow=True)
        next(messages)
        run(node, statement)
        return list(messages)[-1][1]

    run(node, f"create table {table} as select 1 as id")
    copy = Copy(node, table, key=["id"])
    assert "columns_changed" in during(f"create or replace table {table} as select 1 as id, 2 as v")
    assert copy.follow() == {"update": 1}
    with pytest.raises(flight.FlightUnavailableError, match="hold_changes"):
        during(f"alter table {table} rename to {table}_new")
    copy.table += "_new"
    assert not copy.follow()
    with pytest.raises(REFUSED, match=r"was dropped.*--recopy"):
        during(f"drop table {copy.table}")


def test_the_stream_has_the_declared_types(node, table):
    run(node, f"create table {table} (id uuid, mood enum('sad', 'glad'), body json, name varchar(5))")
    copy = Copy(node, table)
    run(node, f"insert into {table} values (uuid(), 'sad', '[]', 'a')", f"update {table} set mood = 'glad'")
    with connected(node) as client:
        schema = client.get_flight_info(flight.FlightDescriptor.for_command(json.dumps(copy.request())), TIMEOUT).schema
        assert all(field.equals(schema.field(field.name), check_metadata=True) for field in get(table=table)(client).schema)
    assert copy.follow() == {"insert": 2, "delete": 1}


def test_wrong_tickets_are_refused(node, table):
    run(node, f"create table {table} (id int)")
    copy = Copy(node, table)
    for keys, pattern in [
        ({"sink": "absent"}, "no changes are held"),
        ({"key": ["absent"]}, 'no column "absent"'),
        ({"key": ["id", "id"]}, "distinct columns"),
        ({"where": "id > 0"}, "can't be combined"),
    ]:
        with pytest.raises(REFUSED, match=pattern):
            list(copy.messages(**keys))
    for index in 0, 2**63 - 1:
        assert reason_of(node, get(**copy.request(after=index))) == "changes_unavailable"


def test_the_stream_requires_grants_on_the_table_and_the_sink(tmp_path):
    shared = SharedCluster(tmp_path, size=1)
    grants = {"table": ["main.t"], "sink": ['main."app.sink"'], "both": ["main.t", 'main."app.sink"']}
    for name, own in grants.items():
        shared.token(name, "writer", *own)
    shared.token("viewer", "reader", *grants["both"])
    shared.token("analyst", "reader")
    with shared:
        (node,) = shared.nodes
        run(node, "create table t as select 1 as id")
        act(node, "hold_changes", {"name": "app", "table": "t"})
        ticket = {"changes": "t", "sink": "app", "snapshot": True, "follow": False}
        assert shared.caller("both", node).get(ticket).num_rows == 1
        for name in "table", "sink", "viewer", "analyst":
            with pytest.raises(DENIED):
                shared.caller(name, node).get(ticket)
