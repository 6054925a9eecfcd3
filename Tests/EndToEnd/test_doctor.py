"""`marble doctor` and `marble top`: what an operator is told."""

import json
import os
import socket
import subprocess
from pathlib import Path

import pytest
from pyarrow import flight
from rig.client import act
from rig.cluster import CLUSTER_ID
from rig.processes import binary, free_ports


def marble(*arguments):
    command = [binary("marble"), *map(str, arguments)]
    return subprocess.run(command, check=False, capture_output=True, text=True, timeout=60)


def examine(*arguments):
    """The exit code, and by severity the subjects and texts."""
    done = marble("doctor", "--json", *arguments)
    assert done.returncode in (0, 2), done.stderr
    found = {"good": [], "warning": [], "problem": []}
    for finding in json.loads(done.stdout)["findings"]:
        found[finding["severity"]].append(f"{finding['subject']}: {finding['text']}")
    assert (done.returncode == 2) == bool(found["problem"])
    return found


def test_a_cluster_that_is_well_has_no_problem(cluster):
    found = examine("--endpoint", cluster.nodes[1].endpoint)
    assert found["problem"] == []
    assert [text for text in found["warning"] if "disk" not in text] == []
    assert any("3 nodes" in text for text in found["good"])


def test_a_dead_node_and_settings_that_differ_are_named(make_cluster, settings):
    cluster = make_cluster(start=False)
    cluster.nodes[1].flags = ["--snapshot-distance", "5000"]
    cluster.start()
    dead = next(node for node in cluster.followers() if node is not cluster.nodes[1])
    dead.kill()
    other = next(node for node in cluster.nodes if node is not dead)
    found = examine("--endpoint", other.endpoint)
    assert any(text.startswith(f"node {dead.number}: ") for text in found["problem"])
    assert any("5000 on node 2" in text for text in found["warning"])

    path = settings(
        endpoint=dead.endpoint,
        node_endpoints=[each.endpoint for each in cluster.nodes],
        cluster_id=CLUSTER_ID,
        data_dir=str(dead.data_directory),
    )
    found = json.loads(marble("doctor", "--json", "--config", path).stdout)["findings"]
    (remedy,) = (each["remedy"] for each in found if each["subject"] == f"node {dead.number}")
    # What was just run isn't the next step.
    assert "start the node" in remedy and "log" in remedy and "doctor" not in remedy


@pytest.fixture
def settings(tmp_path):
    """Writes a configuration file of a node that isn't started yet."""

    def write(**others):
        path = tmp_path / "node.json"
        endpoint = f"127.0.0.1:{free_ports(1)[0]}"
        values = {
            "endpoint": endpoint,
            "node_endpoints": [others.get("endpoint", endpoint)],
            "cluster_id": "prices",
            "data_dir": str(tmp_path / "data"),
        }
        path.write_text(json.dumps({**values, **others}))
        return path

    return write


def test_a_machine_that_is_fit_for_a_node_has_no_problem(settings, tmp_path):
    found = examine("--config", settings())
    assert found["problem"] == []
    assert any("is free for the node" in text for text in found["good"])
    assert not (tmp_path / "data").exists()


def test_a_duckdb_library_without_scan_hooks_is_reported(settings, tmp_path, monkeypatch):
    def warnings():
        return [text for text in examine("--config", settings())["warning"] if text.startswith("SQL: ")]

    assert warnings() == []
    library = Path(os.environ["MARBLE_SQL_LIBRARY_PATH"])
    for each in library, *library.parent.glob("_duckdb*"):
        (tmp_path / each.name).symlink_to(each)
    monkeypatch.setenv("MARBLE_SQL_LIBRARY_PATH", str(tmp_path / library.name))
    (warning,) = warnings()
    assert "libmarble-duckdb-scans.so" in warning


def test_what_keeps_a_node_from_starting_is_found(settings, tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        found = examine("--config", settings(endpoint=f"127.0.0.1:{port}"))
        assert any("a process listens" in text for text in found["problem"])
    # An address for documentation, which no machine has.
    found = examine("--config", settings(endpoint="192.0.2.1:5001"))
    assert any("not an address of this machine" in text for text in found["problem"])
    (tmp_path / "file").write_text("")
    found = examine("--config", settings(data_dir=str(tmp_path / "file" / "data")))
    assert any(text.startswith("disk: ") for text in found["problem"])
    found = examine("--config", settings(election_timeout_ms=-1))
    assert any("election_timeout_ms" in text for text in found["problem"])


def test_a_node_that_runs_is_examined_with_its_settings(cluster, settings):
    node = cluster.nodes[0]
    path = settings(
        endpoint=node.endpoint,
        node_endpoints=[each.endpoint for each in cluster.nodes],
        cluster_id=CLUSTER_ID,
        data_dir=str(node.data_directory),
    )
    found = examine("--config", path)
    assert found["problem"] == []
    assert f"endpoint: the node answers at {node.endpoint}" in found["good"]
    assert any("can be reached" in text for text in found["good"])


def test_a_node_that_starts_says_so(make_cluster, settings):
    # A node that waits for the one through which it joins starts for as long as it takes.
    cluster = make_cluster(size=2, start=False)
    node, missing = cluster.nodes
    node.joined = missing
    node.start(wait=False)
    node.process.wait_for_line("can't join yet")
    shown = marble("status", "--endpoint", node.endpoint)
    assert shown.returncode != 0 and "is still starting; try again" in shown.stderr
    with pytest.raises(flight.FlightUnavailableError, match="still starting"):
        act(node, "status")
    path = settings(
        endpoint=node.endpoint,
        node_endpoints=[node.endpoint],
        cluster_id=CLUSTER_ID,
        data_dir=str(node.data_directory),
    )
    found = examine("--config", path)
    assert any("is still starting" in text for text in found["warning"])
    assert found["problem"] == []


def test_what_a_start_would_refuse_is_found_before(make_cluster, settings, tmp_path):
    cluster = make_cluster()
    node = cluster.followers()[0]
    others = {
        "node_endpoints": [each.endpoint for each in cluster.nodes],
        "cluster_id": CLUSTER_ID,
        "data_dir": str(node.data_directory),
    }
    peer = next(each for each in cluster.nodes if each is not node)
    found = examine("--config", settings(endpoint=peer.endpoint, **others))
    assert any("belongs to node" in text for text in found["problem"])
    node.kill()
    found = examine("--config", settings(endpoint=node.endpoint, **{**others, "cluster_id": "other"}))
    assert any(CLUSTER_ID in text for text in found["problem"])
    (tmp_path / "list").write_text("token somebody reader sha256:" + 64 * "0")
    (tmp_path / "token").write_text("unknown")
    access = {"auth_tokens_path": str(tmp_path / "list"), "auth_peer_token_path": str(tmp_path / "token")}
    found = examine("--config", settings(endpoint=node.endpoint, **others, **access))
    assert any("peer" in text for text in found["problem"] if text.startswith("start: "))
    assert marble("members", "remove", node.number, "--endpoint", peer.endpoint).returncode == 0
    found = examine("--config", settings(endpoint=peer.endpoint, **{**others, "data_dir": str(peer.data_directory)}))
    # Nobody is told to start the removed one.
    assert not any(node.endpoint in text for text in found["warning"] + found["problem"])


def test_a_certificate_that_others_would_refuse_is_named(settings, tmp_path):
    first, second = tmp_path / "first", tmp_path / "second"
    for directory in (first, second):
        done = marble("certificates", "127.0.0.1", "db1.example", "--directory", directory)
        assert done.returncode == 0, done.stderr

    def found(certificate, key, roots):
        path = settings(
            enable_ssl=True,
            tls_cert_path=str(certificate),
            tls_key_path=str(key),
            tls_root_certs_path=str(roots / "authority.pem"),
        )
        return examine("--config", path)

    good = first / "127.0.0.1.pem", first / "127.0.0.1.key"
    assert found(*good, first)["problem"] == []
    assert "signed" in found(*good, second)["problem"][0]
    assert "key" in found(good[0], second / "127.0.0.1.key", first)["problem"][0]
    other = first / "db1.example.pem", first / "db1.example.key"
    assert "db1.example" in found(*other, first)["problem"][0]
    assert "can't be read" in found(tmp_path / "missing", good[1], first)["problem"][0]


def test_top_shows_what_nodes_do(cluster):
    node = cluster.nodes[0]
    done = marble("top", "--endpoint", node.endpoint, "--interval", 0.3, "--count", 2, "--json")
    assert done.returncode == 0, done.stderr
    looks = [json.loads(line) for line in done.stdout.splitlines()]
    assert len(looks) == 2
    for look in looks:
        assert [each["node_id"] for each in look["nodes"]] == [1, 2, 3]
        # Looking is calling.
        assert all(each["calls_per_second"] > 0 for each in look["nodes"])
        assert "DoAction" in [each["method"] for each in look["methods"]]
    table = marble("top", "--endpoint", node.endpoint, "--interval", 0.1, "--count", 1).stdout
    assert all(each.endpoint in table for each in cluster.nodes)
