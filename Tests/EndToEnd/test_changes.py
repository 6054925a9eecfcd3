"""Following what is written to a table: `{"changes": …}` and `marble watch`."""

import base64
import json
import threading

import pyarrow as pa
import pytest
from data import EVENTS, events
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, create_table, read, write
from rig.commits import last_index
from rig.processes import Process, binary, wait_until
from rig.sql import sql


def ticket(table, **keys):
    return flight.Ticket(json.dumps({"changes": table, **keys}))


def index_of(chunk):
    return json.loads(chunk.app_metadata.to_pybytes())["index"]


def delete(node, table, ids):
    keys = pa.record_batch([pa.array(ids, pa.int64())], schema=pa.schema([EVENTS.field("id")]))
    write(node, table, keys, operation="delete")


class Follower(threading.Thread):
    """Keeps a copy of a table, from one node after the other as they go."""

    def __init__(self, nodes, table):
        super().__init__(daemon=True)
        self.nodes, self.table = nodes, table
        self.index, self.breaks, self.rows = 0, 0, {}
        self.stopping = threading.Event()

    def run(self):
        while not self.stopping.is_set():
            node = self.nodes[self.breaks % len(self.nodes)]
            try:
                with connected(node) as client:
                    for chunk in client.do_get(ticket(self.table, after=self.index)):
                        self.take(chunk)
            except flight.FlightUnavailableError:
                pass
            self.breaks += 1

    def take(self, chunk):
        rows = dict(self.rows)
        for row in chunk.data.to_pylist():
            if row["_operation"] == "delete":
                rows.pop(row["id"], None)
            else:
                rows[row["id"]] = row["value"]
        self.rows, self.index = rows, index_of(chunk)


def values(node, table):
    rows = read(node, table)
    return dict(zip(rows["id"].to_pylist(), rows["value"].to_pylist(), strict=True))


def test_changes_since_an_index_come_as_one_table(cluster, table):
    node = cluster.nodes[0]
    create_table(node, table, EVENTS, ["id"])
    write(node, table, events(0, 3))
    with connected(cluster.nodes[1]) as client:
        first = client.do_get(ticket(table, after=0, follow=False)).read_all()
        assert first["id"].to_pylist() == [0, 1, 2]
        assert first["_operation"].to_pylist() == ["upsert"] * 3
        since = first["_index"][-1].as_py()
        delete(node, table, [1])
        write(node, table, events(2, 1))
        later = client.do_get(ticket(table, after=since, follow=False, columns=["id"])).read_all()
    assert [list(row.values())[:2] for row in later.to_pylist()] == [[1, "delete"], [2, "upsert"]]
    info = None
    with connected(node) as client:
        info = client.get_flight_info(flight.FlightDescriptor.for_path("changes", table))
        assert info.schema.names == [*EVENTS.names, "_operation", "_index"]
        reader = client.do_get(info.endpoints[0].ticket)
        begin = index_of(reader.read_chunk())
        write(node, table, events(7, 1))
        chunk = reader.read_chunk()
        assert (chunk.data["id"].to_pylist(), index_of(chunk) > begin) == ([7], True)
        reader.cancel()


def add_column(node, table, name):
    """The index at which the table has one more column."""
    with connected(node) as client:
        fields = client.get_schema(flight.FlightDescriptor.for_path(table)).schema
    columns = pa.schema([*fields, pa.field(name, pa.utf8())]).serialize().to_pybytes()
    schema = base64.b64encode(columns).decode()
    return act(node, "alter_table", {"table": table, "schema": schema})["index"]


def test_the_last_message_says_where_other_columns_begin(cluster, table):
    node = cluster.nodes[0]
    create_table(node, table, EVENTS, ["id"])
    write(node, table, events(0, 3))
    altered = add_column(node, table, "more")
    write(node, table, events(3, 1).append_column("more", pa.array(["x"])))
    seen, progress = [], {}
    with connected(cluster.nodes[1]) as client:
        reader = client.do_get(ticket(table, after=0))
        with pytest.raises(pa.ArrowException, match="subscribe again after that index"):
            for chunk in reader:
                seen += chunk.data["id"].to_pylist()
                progress = json.loads(chunk.app_metadata.to_pybytes())
        assert seen == [0, 1, 2]
        assert progress == {"index": altered - 1, "columns_changed": altered}
        later = client.do_get(ticket(table, after=altered, follow=False)).read_all()
        assert (later["id"].to_pylist(), later["more"].to_pylist()) == ([3], ["x"])


def test_what_is_not_kept_is_refused_with_the_way_on(make_cluster):
    node = make_cluster(size=1).nodes[0]
    create_table(node, "rows", EVENTS, ["id"])
    write(node, "rows", events(0, 3))
    altered = add_column(node, "rows", "more")
    with connected(node) as client:
        assert client.do_get(ticket("rows", after=altered, follow=False)).read_all().num_rows == 0
        with pytest.raises(pa.ArrowException, match="read the table, then resume after the index"):
            client.do_get(ticket("rows", after=altered - 1)).read_all()
        with pytest.raises(pa.ArrowException, match="the log ends at index"):
            client.do_get(ticket("rows", after=altered + 9)).read_all()
        with pytest.raises(pa.ArrowException, match='"follow": false needs "after"'):
            client.do_get(ticket("rows", follow=False)).read_all()


def test_a_copy_elsewhere_follows_through_the_failure_of_nodes(make_cluster, request):
    cluster = make_cluster(
        flags=["--election-timeout-ms", "600", "--heartbeat-interval-ms", "100"]
    )
    first, second, third = cluster.nodes
    create_table(first, "rows", EVENTS, ["id"])
    write(first, "rows", events(0, 1000))
    follower = Follower(cluster.nodes, "rows")
    # The ports of stopped nodes go to the servers of later tests.
    request.addfinalizer(follower.stopping.set)
    follower.start()
    wait_until(lambda: len(follower.rows) == 1000, 30, "the first rows are there")
    first.kill()
    write(second, "rows", events(500, 1000))
    delete(second, "rows", range(100))
    wait_until(lambda: len(follower.rows) == 1400, 60, "the other nodes' changes are there")
    first.start()
    wait_until(first.is_serving, 60, "the node serves again")
    second.terminate()
    write(third, "rows", events(2000, 10))
    wait_until(lambda: follower.rows == values(third, "rows"), 60, "both have the same rows")
    assert follower.breaks >= 2


def test_a_terminal_shows_changes_line_by_line(cluster, table, tmp_path):
    node = cluster.nodes[0]
    create_table(node, table, EVENTS, ["id"])
    write(node, table, events(1, 1))
    command = [binary("marble"), "watch", table, "--after", "0", "--endpoint", node.endpoint]
    watch = Process(command, tmp_path / "watch.log")
    try:
        wait_until(lambda: watch.output().count("\n") == 1, 30, "the first row is shown")
        delete(node, table, [1])
        wait_until(lambda: watch.output().count("\n") == 2, 30, "its end is shown")
        first, last = map(json.loads, watch.output().splitlines())
        add_column(node, table, "more")
        write(node, table, events(2, 1).append_column("more", pa.array(["x"])))
        wait_until(lambda: watch.output().count("\n") == 3, 30, "it goes on with other columns")
        assert json.loads(watch.output().splitlines()[2])["more"] == "x"
        assert (first["name"], first["_operation"]) == ("name 1", "upsert")
        assert (last["id"], last["name"], last["_operation"]) == (1, None, "delete")
    finally:
        watch.kill()


@pytest.mark.parametrize("options", [{}, {"marble.partition_by": "id"}], ids=["ordinary", "partitioned"])
def test_a_delete_that_is_sent_with_whole_rows_has_only_the_key(cluster, table, options):
    node = cluster.nodes[0]
    write(node, table, pa.record_batch({"value": [5], "id": [1]}, metadata={"marble.primary_key": "id", **options}))
    write(node, table, pa.record_batch({"value": [77], "id": [1]}), operation="delete")
    with connected(node) as client:
        changes = client.do_get(ticket(table, after=0, follow=False)).read_all()
    assert changes.select(["id", "value"]).to_pydict() == {"id": [1, 1], "value": [5, None]}


@pytest.mark.quick_cases("kept")
@pytest.mark.parametrize("options", ["", "with (keep_changes = '1 hour')"], ids=["in memory", "kept"])
def test_a_subscription_resumes_after_a_change_of_the_members(make_cluster, options):
    cluster = make_cluster(size=1)
    (node,) = cluster.nodes
    sql(node, f"create table t (id bigint primary key) {options}")
    sql(node, "insert into t values (1)")
    wait_until(cluster.add().is_serving, 60, "the new member serves")
    start = last_index(node)
    with connected(node) as client:
        chunks = list(client.do_get(ticket("t", after=start, follow=False), TIMEOUT))
        assert not any(chunk.data for chunk in chunks)
        with pytest.raises(pa.ArrowException, match="the log ends at index"):
            client.do_get(ticket("t", after=start + 1000, follow=False), TIMEOUT).read_all()
        live = client.do_get(ticket("t", after=start), TIMEOUT)
        sql(node, "insert into t values (2)")
        assert next(chunk.data for chunk in live if chunk.data)["id"].to_pylist() == [2]
        live.cancel()
