"""Settings of nodes that run."""

import json
import signal
import subprocess

import pytest
from data import events
from pyarrow import flight
from rig.client import connected, status_of, write
from rig.processes import binary, wait_until

pytestmark = pytest.mark.cluster(size=1)


def config(node, *arguments):
    return subprocess.run(
        [binary("marble"), "config", *map(str, arguments), "--endpoint", node.endpoint],
        check=False, capture_output=True, text=True, timeout=60,
    )  # fmt: skip


def settings(node):
    answer = json.loads(config(node, "--json").stdout)
    return {each["setting"]: each for each in answer["settings"]}


@pytest.fixture
def file(tmp_path):
    path = tmp_path / "node.json"
    path.write_text('{"snapshot_distance": 100000, "heartbeat_interval_ms": 100}')
    return path


@pytest.fixture
def node(make_cluster, file):
    # As a service, the node has no terminal.
    return make_cluster(size=1, flags=["--config", file], launcher=["setsid"]).nodes[0]


def test_a_setting_changes_until_the_node_ends(node, file):
    done = config(node, "set", "snapshot_distance", 50)
    assert done.returncode == 0, done.stderr
    first, lasting, common = done.stdout.splitlines()
    assert first == "snapshot_distance of node 1 is now 50 (was 100000)"
    assert "until the node restarts" in lasting and str(file) in lasting
    assert "change it on the other nodes too" in common
    assert settings(node)["snapshot_distance"]["source"] == "changed"
    write(node, "rows", [events(i, 1) for i in range(200)])
    wait_until(
        lambda: status_of(node)["groups"][0]["first_index"] > 1, 30, "a snapshot was made"
    )
    assert "action=change_setting" in node.process.output()
    node.terminate()
    node.start()
    assert settings(node)["snapshot_distance"]["value"] == 100000


def test_statements_get_a_changed_limit(node):
    def limit():
        with connected(node) as client:
            sql = b'{"sql": "select current_setting(\'memory_limit\') as bytes"}'
            return client.do_get(flight.Ticket(sql)).read_all().to_pylist()[0]["bytes"]

    assert limit() != "44.7 MiB"
    assert config(node, "set", "sql_memory_bytes", 200_000_000).returncode == 0
    assert limit() == "44.7 MiB"


@pytest.mark.parametrize(
    ("setting", "value", "reason"),
    [
        ("election_timeout_ms", 3000, "restart the node"),
        ("leader_priority", 1001, "from 0 to 1000"),
        ("snapshot_distanze", 5, "there is no setting"),
    ],
)
def test_what_can_not_change_is_refused(cluster, setting, value, reason):
    done = config(cluster.nodes[0], "set", setting, value)
    assert done.returncode == 1
    assert reason in done.stderr


def test_the_configuration_file_is_read_again(node, file):
    file.write_text('{"snapshot_distance": 70, "heartbeat_interval_ms": 200}')
    done = config(node, "reload")
    assert done.stdout.splitlines() == [
        "snapshot_distance is now 70",
        "heartbeat_interval_ms requires a restart to become 200",
    ]
    assert settings(node)["heartbeat_interval_ms"]["value"] == 100
    file.write_text('{"leader_priority": "high"}')
    assert "must be an integer" in config(node, "reload").stderr
    file.write_text('{"leader_priority": 3}')
    node.process.signal(signal.SIGHUP)
    node.process.wait_for_line("settings reloaded")
    assert settings(node)["leader_priority"] == {
        "setting": "leader_priority", "value": 3, "source": "file", "can_change": True,
    }  # fmt: skip
