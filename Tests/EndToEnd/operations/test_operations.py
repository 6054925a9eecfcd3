"""Pins, tickets, browser requests, addresses, and commands that are given several nodes."""

import json
import re
import shutil
import subprocess
import urllib.error
import urllib.request

import pandas as pd
import pyarrow as pa
import pytest
from data import EVENTS, events
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, create_table, drop_table, read, read_system, write
from rig.commands import try_marble
from rig.processes import ROOT, Process, binary, free_ports, wait_until

BROWSER = {"User-Agent": "Mozilla/5.0 (X11; Linux x86_64) Firefox/140.0"}


def plan(node, table, **keys):
    command = flight.FlightDescriptor.for_command(json.dumps({"table": table, **keys}))
    with connected(node) as client:
        return client.get_flight_info(command, TIMEOUT).endpoints


def fetch(node, endpoint):
    with connected(node) as client:
        return client.do_get(endpoint.ticket, TIMEOUT).read_all()


def pins(node):
    return {row["index"]: row["purpose"] for row in read_system(node, "pins").to_pylist()}


def pin_of(endpoints):
    return json.loads(endpoints[0].ticket.ticket)["as_of"]


@pytest.mark.parametrize("key", [["n"], pytest.param([], marks=pytest.mark.slow)])
def test_a_flight_releases_its_pin_when_its_last_endpoint_is_read(cluster, table, key):
    numbers = pa.table({"n": pa.arange(0, 70_000)})
    first = cluster.nodes[0]
    create_table(first, table, numbers.schema, key)
    write(first, table, numbers)
    unfinished, finished = plan(first, table, endpoints=3), plan(first, table, endpoints=3)
    for endpoint in (unfinished[0], unfinished[2], unfinished[0]):
        fetch(first, endpoint)
    assert sum(len(fetch(*each)) for each in zip(cluster.nodes, finished, strict=True)) == 70_000
    for node in cluster.nodes:
        wait_until(lambda node=node: pin_of(finished) not in pins(node), 30, "it is released")
        assert pins(node)[pin_of(unfinished)] == "flight"
    assert len(fetch(first, unfinished[1])) > 0


def test_readers_can_neither_exhaust_nor_release_the_pins_of_backups(make_cluster, tmp_path):
    (node,) = make_cluster(size=1).nodes
    write(node, "numbers", pa.table({"n": pa.arange(0, 70_000)}))
    assert [len(plan(node, "numbers", endpoints=2)) for _ in range(101)] == [2] * 100 + [1]
    for _ in range(100):
        act(node, "pin")
    with pytest.raises(pa.ArrowException, match="too many pinned snapshots"):
        act(node, "pin")
    assert try_marble("backup", tmp_path / "backups", "--endpoint", node.endpoint).returncode == 0
    assert sorted(pins(node).values()) == ["client"] * 100 + ["flight"] * 100

    index = act(node, "pin_backup")["index"]
    for action in ("pin", "unpin"):
        with pytest.raises(pa.ArrowException, match="is pinned by a backup"):
            act(node, action, {"index": index})
    assert pins(node)[index] == "backup"


def test_a_ticket_does_not_read_another_table_of_the_same_name(cluster, table):
    node = cluster.nodes[0]
    write(node, table, events(0, 3))
    (endpoint,) = plan(node, table)
    act(node, "truncate_table", {"table": table})
    write(node, table, events(3, 1))
    assert fetch(cluster.nodes[1], endpoint)["id"].to_pylist() == [3]
    drop_table(node, table)
    write(node, table, pa.table({"secret": [1]}))
    for each in cluster.nodes:
        with pytest.raises(KeyError, match="was replaced or altered after this ticket"):
            fetch(each, endpoint)


@pytest.mark.parametrize(
    "index", [pd.RangeIndex(100, 102), pd.RangeIndex(0, 4, 2), pd.RangeIndex(2, name="line")]
)
def test_the_range_index_of_the_first_frame_does_not_label_other_rows(cluster, table, index):
    node = cluster.nodes[0]
    write(node, table, pa.Table.from_pandas(pd.DataFrame({"n": [1, 2]}, index=index)))
    write(node, table, pa.Table.from_pandas(pd.DataFrame({"n": [3, 4]})))
    later = read(node, table, offset=2).to_pandas()
    pd.testing.assert_frame_equal(later, pd.DataFrame({"n": [3, 4]}))


def test_column_names_are_limited_at_any_depth(cluster, table):
    node, name = cluster.nodes[0], "é" * 512
    for columns in ({name + "x": [1]}, {"nested": [[{name + "x": 1}]]}):
        with pytest.raises(pa.ArrowInvalid, match="has 1025 bytes, and the limit is 1024"):
            write(node, table, pa.table(columns))
    write(node, table, pa.table({name: [1]}))
    assert read(node, table).column_names == [name]


def status_for(address, host, headers, body=None):
    path = "/metrics" if body is None else "/api/flight/do_action"
    request = urllib.request.Request(f"http://{address}{path}", body, {"Host": host, **headers})
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as answer:
            return answer.status
    except urllib.error.HTTPError as refusal:
        return refusal.code


def test_browsers_must_address_an_open_node_by_a_known_name(make_cluster):
    (node,) = make_cluster(size=1, flags=["--allowed-hosts", "db.example"]).nodes

    def statuses(host):
        action = status_for(node.endpoint, host, {"Origin": f"http://{host}"}, b'{"type":"tables"}')
        return action, status_for(node.endpoint, host, BROWSER)

    for host in ("page.example:5001", "localhost.page.example", "127.0.0.1.page.example"):
        assert statuses(host) == (403, 403), host
    for host in (node.endpoint, "localhost:1", "[::1]:1", "DB.example.:5001"):
        assert statuses(host) == (200, 200), host
    assert status_for(node.endpoint, "any.example", {"User-Agent": "Prometheus/3"}) == 200


def test_a_node_listens_on_another_address_than_its_name(make_cluster):
    cluster = make_cluster(start=False, size=1, flags=["--listen-host", "127.0.0.1"])
    (node,) = cluster.nodes
    forwarded = f"grpc://{node.endpoint}"
    node.endpoint = node.endpoint.replace("127.0.0.1", "127.0.0.2")
    node.start()
    write(forwarded, "events", events(0, 2))
    assert read(forwarded, "events").num_rows == 2


@pytest.mark.parametrize("spelling", ["localhost:{}", "LOCALHOST:{}", "127.0.0.1:0{}"])
def test_another_spelling_of_a_member_is_not_added(cluster, spelling):
    member = cluster.nodes[1]
    other = spelling.format(member.endpoint.split(":")[1])
    refused = try_marble("members", "add", other, "--endpoint", cluster.nodes[0].endpoint)
    assert refused.returncode == 1
    assert f"node 2 runs at {member.endpoint} and is a member already" in refused.stderr
    assert len(act(member, "members")["members"]) == 3


def test_commands_use_the_first_available_endpoint(cluster, table, tmp_path):
    up, down = cluster.nodes[0].endpoint, f"127.0.0.1:{free_ports(1)[0]}"
    write(cluster.nodes[0], table, events(0, 2))
    for command in (
        ["status"],
        ["members"],
        ["store", "compact", table],
        ["sql", f"select count(*) from {table}"],
        ["export", table, tmp_path / "rows.arrow"],
        ["import", f"{table}_copy", tmp_path / "rows.arrow"],
        ["backup", tmp_path / "backups"],
    ):
        done = try_marble(*command, "--endpoint", f"{down},{up}", "--endpoint", down)
        assert done.returncode == 0, (command, done.stderr)
    refused = try_marble("status", "--endpoint", f"{down},{down}")
    assert (refused.returncode, "no node is available" in refused.stderr) == (1, True)


@pytest.mark.quick_cases("3")
@pytest.mark.parametrize("size", [1, 3])
def test_watch_resumes_when_its_node_stops(make_cluster, tmp_path, size):
    cluster = make_cluster(size=size)
    watched, other = cluster.nodes[0], cluster.nodes[-1]
    create_table(watched, "events", EVENTS)
    command = [binary("marble"), "watch", "events", "--after", "0", "--endpoint", watched.endpoint]
    watch = Process(command, tmp_path / "watch.log")

    def ids():
        return [int(each) for each in re.findall(r'"id": ?(\d+),', watch.output())]

    try:
        write(other, "events", events(0, 3))
        wait_until(lambda: len(ids()) >= 3, 30, "the first rows are printed")
        watched.kill()
        if size == 1:
            watched.start()
        cluster.leader()
        write(other, "events", events(3, 3))
        wait_until(lambda: len(ids()) >= 6, 30, "the later rows are printed")
        assert ids() == list(range(6))
    finally:
        watch.kill()


@pytest.mark.skipif(shutil.which("curl") is None, reason="needs curl")
@pytest.mark.parametrize("setting", ["false", "0", ""])
def test_the_health_check_of_the_container_works_without_tls(cluster, setting):
    text = (ROOT / "deploy/Containerfile").read_text().replace("\\\n", "")
    command = re.search(r"^HEALTHCHECK .*? CMD (.*)$", text, re.MULTILINE)[1]

    def check(endpoint):
        environment = {"MARBLE_ENABLE_SSL": setting, "MARBLE_ENDPOINT": endpoint}
        return subprocess.run(command, shell=True, env=environment, check=False).returncode

    assert check(cluster.nodes[0].endpoint) == 0
    assert check(f"127.0.0.1:{free_ports(1)[0]}") == 1
