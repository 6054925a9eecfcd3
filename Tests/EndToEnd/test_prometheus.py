"""A node's metrics: read as text, by promtool, and scraped by a real Prometheus."""

import json
import re
import shutil
import subprocess
import urllib.parse
import urllib.request

import pytest
import yaml
from data import events
from rig.client import act, read_system, write
from rig.monitoring import fetch, metrics_of, value
from rig.processes import ROOT, Process, binary, free_ports, wait_until

needs_prometheus = pytest.mark.skipif(
    shutil.which("prometheus") is None, reason="needs Debian's prometheus"
)


def test_writes_and_calls_are_counted(cluster, table):
    leader = cluster.leader()
    before = value(metrics_of(leader), "raft_proposals_total") or 0
    index = write(leader, table, events(0, 10))[0]["index"]
    text = metrics_of(leader)
    assert value(text, "raft_proposals_total") > before
    assert value(text, "raft_commit_index", group="1") >= index
    assert value(text, "raft_applied_index", group="1") >= index
    assert value(text, "raft_role", group="1", role="leader") == 1
    assert value(text, "raft_role", group="1", role="follower") == 0
    assert value(text, "raft_has_leader", group="1") == 1
    assert value(text, "flight_server_calls_total", method="DoPut", status="OK") >= 1
    assert value(text, "flight_server_messages_received_total", method="DoPut") >= 2
    assert value(text, "flight_server_bytes_received_total", method="DoPut") > 0
    assert value(text, "log_sync_duration_seconds_count") >= 1
    for node in cluster.nodes:
        if node is not leader:
            peer = node.endpoint
            assert value(text, "raft_messages_sent_total", peer=peer) >= 1
            assert value(text, "raft_messages_received_total", peer=peer) >= 1
            assert value(text, "raft_peer_connected", peer=peer) == 1


def test_what_a_failed_call_ends_with_is_counted(cluster):
    node = cluster.nodes[0]
    with pytest.raises(Exception, match="nonsense"):
        act(node, "nonsense")
    text = metrics_of(node)
    assert value(text, "flight_server_calls_total", method="DoAction", status="UNIMPLEMENTED") >= 1


def test_a_dead_peer_shows(make_cluster):
    cluster = make_cluster(size=2)
    leader = cluster.leader()
    dead = next(node for node in cluster.nodes if node is not leader)
    dead.kill()

    def is_seen():
        text = metrics_of(leader)
        return value(text, "raft_peer_connected", peer=dead.endpoint) == 0

    wait_until(is_seen, 30, "the dead peer shows in the metrics")
    assert value(metrics_of(leader), "raft_peer_connect_failures_total", peer=dead.endpoint) >= 1


def test_a_node_tells_of_its_disk_memory_and_files(cluster):
    text = metrics_of(cluster.nodes[0])
    for name in (
        "log_bytes",
        "data_disk_bytes",
        "data_disk_free_bytes",
        "process_resident_memory_bytes",
        "process_open_fds",
        "flight_server_connections_max",
    ):
        assert value(text, name) > 0, name
    assert value(text, "process_max_fds") > value(text, "process_open_fds")
    assert value(text, "data_disk_bytes") > value(text, "data_disk_free_bytes")
    assert value(text, "raft_voter", group="1") == 1


def test_the_leader_tells_how_far_its_peers_are(cluster, table):
    leader = cluster.leader()
    write(leader, table, events(0, 10))
    peers = [node.endpoint for node in cluster.nodes if node is not leader]

    def have_all():
        text = metrics_of(leader)
        return all(
            value(text, "raft_peer_lag_entries", peer=peer) == 0
            and value(text, "raft_peer_round_trip_seconds_count", peer=peer)
            for peer in peers
        )

    wait_until(have_all, 30, "all peers have everything, and answer heartbeats")
    follower = next(node for node in cluster.nodes if node is not leader)
    assert "raft_peer_lag_entries" not in metrics_of(follower)


def test_a_table_is_counted_whatever_it_is_called(cluster):
    name = 'a "table" with \\ and ü'
    node = cluster.leader()
    write(node, name, events(0, 10))
    found = {
        each["name"]: each["value"]
        for each in act(node, "metrics")["metrics"]
        if each["labels"].get("table") == name
    }
    assert found["table_rows"] == 10
    assert found["table_bytes"] > 0
    assert 'table="a \\"table\\" with \\\\ and ü"' in metrics_of(node)


def test_the_action_and_the_system_flight_show_the_same_metrics(cluster):
    node = cluster.nodes[0]
    names = {each["name"] for each in act(node, "metrics")["metrics"]}
    rows = read_system(node, "metrics").to_pylist()
    assert names <= {row["name"] for row in rows}
    term = next(row for row in rows if row["name"] == "raft_term")
    assert term["value"] >= 1
    assert json.loads(term["labels"]) == {"group": "1"}


def test_every_metric_is_in_the_documentation(cluster, table):
    write(cluster.leader(), table, events(0, 10))
    documented = (ROOT / "docs/reference/metrics.md").read_text()
    for node in cluster.nodes:
        text = metrics_of(node)
        names = re.findall(r"^# TYPE (\w+) ", text, re.MULTILINE)
        assert "marble_info" in names
        for name in names:
            plain = re.sub("^flight_client_(?!(re)?connect|link_)", "flight_server_", name)
            assert f"`{plain}`" in documented, name
        assert "Recorded as" not in text


@needs_prometheus
def test_promtool_finds_nothing_to_complain_about(cluster):
    headers, text = fetch(f"http://{cluster.nodes[0].endpoint}/metrics")
    assert headers["content-type"].startswith("text/plain; version=0.0.4")
    done = subprocess.run(
        ["promtool", "check", "metrics"], input=text, capture_output=True, text=True, timeout=60
    )
    assert (done.returncode, done.stdout + done.stderr) == (0, "")


ALERTS = ROOT / "deploy" / "prometheus" / "marble.rules.yml"
DASHBOARD = ROOT / "deploy" / "grafana" / "marble.json"


def rules_for(case, groups):
    """Omits the rules that cannot fire without their metrics, because promtool evaluates every rule at every step."""
    inputs = {each["series"].partition("{")[0] for each in case["input_series"]}
    inputs |= {"absent", "absent_over_time", "vector", "ALERTS"}
    return [
        {**group, "rules": [rule for rule in group["rules"] if inputs & set(re.findall(r"\w+", rule["expr"]))]}
        for group in groups
    ]


@needs_prometheus
@pytest.mark.parametrize("name", ["alerts.yml", "alerts_hourly.yml"])
def test_alerts_fire_when_something_is_wrong(tmp_path, name):
    cases = yaml.safe_load((ROOT / "Tests" / "EndToEnd" / name).read_text())
    groups = yaml.safe_load(ALERTS.read_text())["groups"]
    command = ["promtool", "test", "rules"]
    for number, case in enumerate(cases["tests"]):
        rules_file, case_file = f"rules{number}.yml", f"case{number}.yml"
        (tmp_path / rules_file).write_text(yaml.safe_dump({"groups": rules_for(case, groups)}))
        (tmp_path / case_file).write_text(yaml.safe_dump({**cases, "rule_files": [rules_file], "tests": [case]}))
        command.append(case_file)
    options = {"cwd": tmp_path, "capture_output": True, "text": True, "timeout": 60}
    done = subprocess.run(command, check=False, **options)
    assert done.returncode == 0, done.stdout + done.stderr


@needs_prometheus
def test_prometheus_scrapes_a_cluster(cluster, table, tmp_path):
    (port,) = free_ports(1)
    targets = json.dumps([node.endpoint for node in cluster.nodes])
    configuration = tmp_path / "prometheus.yml"
    configuration.write_text(
        "global: {scrape_interval: 500ms, scrape_timeout: 500ms}\n"
        f"scrape_configs: [{{job_name: marble, static_configs: [{{targets: {targets}}}]}}]\n"
        f"rule_files: [{ALERTS}]\n"
    )
    prometheus = Process(
        [
            "prometheus", f"--config.file={configuration}",
            f"--storage.tsdb.path={tmp_path / 'data'}",
            f"--web.listen-address=127.0.0.1:{port}",
        ],
        tmp_path / "prometheus.log",
    )  # fmt: skip

    def query(expression):
        url = f"http://127.0.0.1:{port}/api/v1/query?" + urllib.parse.urlencode(
            {"query": expression}
        )
        try:
            answer = json.loads(fetch(url)[1])
        except OSError:
            return []
        return [each["value"][1] for each in answer["data"]["result"]]

    write(cluster.leader(), table, events(0, 10))
    partitioned = events(0, 10).replace_schema_metadata({"marble.partition_by": "*"})
    write(cluster.leader(), f"{table}_partitioned", partitioned)
    act(cluster.leader(), "compact", {"table": table})
    location = [tmp_path / "backups", "--endpoint", cluster.leader().endpoint]
    subprocess.run([binary("marble"), "backup", *location], check=True, timeout=60)
    archiver = Process([binary("marble"), "archive", *location], tmp_path / "archive.log")
    try:
        wait_until(lambda: query('up{job="marble"}') == ["1"] * 3, 60, "all nodes are scraped")
        wait_until(
            lambda: query('sum(raft_role{group="1",role="leader"})') == ["1"],
            60,
            "one leader is seen",
        )
        # The panel shows the root's leader, not those of the shards.
        panels = {panel["title"]: panel for panel in json.loads(DASHBOARD.read_text())["panels"]}
        wait_until(lambda: query("sum(shard_leaders)") == ["12"], 60, "all shards have a leader")
        assert query(panels["Leader"]["targets"][0]["expr"]) == ["1"]
        assert query("count(log_sync_duration_seconds_bucket) > 0")
        # An expression that Prometheus can't read is an error, and none of the alerts is for a healthy cluster.
        assert query('ALERTS{alertname!="MarbleDiskFillsUp"}') == []
        for panel in panels.values():
            for target in panel["targets"]:
                expression = target["expr"].replace("$__rate_interval", "5s")
                # Nothing has failed, and a cluster may elect its leader at once. No scrub is due yet.
                if "status!=" not in expression and "scrub_age" not in expression:
                    wait_until(lambda text=expression: query(text), 30, panel["title"])
    finally:
        prometheus.kill()
        archiver.kill()
