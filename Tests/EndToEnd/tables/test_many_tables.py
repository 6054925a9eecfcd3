"""A cluster at the limit of 10,000 tables. MARBLE_TEST_TABLES sets another count, and `-s` shows how long each step takes."""

import os
import subprocess
import time
import urllib.request
from contextlib import contextmanager

import pyarrow as pa
import pytest
from rig import many_tables, placement
from rig.client import act, connected, create_table, read, read_system
from rig.processes import binary, wait_until

LIMIT = 10_000
COUNT = int(os.environ.get("MARBLE_TEST_TABLES", str(LIMIT)))
ROWS = 20
SECONDS = 900


@contextmanager
def step(name):
    began = time.monotonic()
    yield
    print(f"{time.monotonic() - began:6.1f} s  {name}", flush=True)


def marble(*arguments, codes=(0,)):
    with step(f"marble {arguments[0]} {arguments[1]}"):
        done = subprocess.run([binary("marble"), *map(str, arguments)], check=False, capture_output=True, text=True, timeout=SECONDS)
    assert done.returncode in codes, done.stdout[-2000:] + done.stderr
    return done.stdout


def assert_complete(node, names):
    with step("the action tables"):
        assert {table["name"]: table["rows"] for table in act(node, "tables")["tables"]} == dict.fromkeys(names, ROWS)
    for name in names[:: max(COUNT // 20, 1)]:
        assert sorted(read(node, name)["id"].to_pylist()) == list(range(ROWS))


def use_tools(node, names, folder):
    at = ("--endpoint", node.endpoint)
    for command in ("status", "balance", "members", "config"):
        marble(command, *at)
    # Its findings include those about the machine.
    assert marble("doctor", *at, codes=(0, 2))
    marble("top", "--count", 1, *at)
    marble("store", "scrub", *at)
    assert str(COUNT) in marble("sql", "SELECT count(*) FROM information_schema.tables", *at)
    assert names[-1] in marble("sql", "SHOW TABLES", "--format", "csv", *at)
    marble("sql", "BEGIN; DELETE FROM t0 WHERE id = 0; INSERT INTO t0 VALUES (0); COMMIT", *at)
    marble("export", "t1", folder / "t1.arrow", *at)
    marble("import", "t1", folder / "t1.arrow", *at)
    with step("list_flights"), connected(node) as client:
        assert sum(1 for _ in client.list_flights()) >= COUNT
    with step("the system flight tables"):
        assert read_system(node, "tables").num_rows == COUNT
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    for path in ("/metrics", "/health/ready", "/"):
        with step(f"GET {path}"), direct.open(f"http://{node.endpoint}{path}", timeout=60) as response:
            assert len(response.read()) < 1 << 20


@pytest.mark.slow
def test_a_restart_a_repair_a_backup_and_the_tools(make_cluster, tmp_path):
    cluster = make_cluster(size=4, flags=["--election-timeout-ms", "3000", "--scrub-bytes-per-second", str(1 << 30)])
    node, lost = cluster.nodes[0], cluster.nodes[3]
    with step("creating the tables"):
        names = many_tables.create(node, COUNT, ROWS)
    if COUNT == LIMIT:
        with pytest.raises(pa.ArrowException, match="limit of 10000 tables"):
            create_table(node, "extra", pa.schema([("id", pa.int64())]))
    with step("flushing some of them"):
        # At the limit, a node then has more files than the usual 1,024 descriptors.
        for name in names[::40]:
            act(node, "compact", {"table": name})
        placement.wait_settled(cluster, SECONDS)
    use_tools(node, names, tmp_path)

    with step("restart"):
        for each in cluster.nodes:
            each.kill()
        for each in cluster.nodes:
            each.start(wait=False)
        for each in cluster.nodes:
            each.wait_ready(SECONDS)
        placement.wait_settled(cluster, SECONDS)
    assert_complete(node, names)

    backups = tmp_path / "backups"
    marble("backup", backups, "--endpoint", node.endpoint)
    assert "are intact" in marble("verify", backups)

    with step("repair"):
        lost.kill()
        for each in placement.running(cluster):
            act(each, "change_setting", {"setting": "repair_after_ms", "value": 6000})
        wait_until(lambda: placement.balance_of(node, 60)["nodes"][3]["replicas"] == 0, SECONDS, "the repair")
    assert_complete(node, names)
    if os.path.isdir(descriptors := f"/proc/{node.process.pid}/fd"):
        assert len(os.listdir(descriptors)) < 500
    cluster.stop()
    for command in ("inspect", "verify"):
        marble("store", command, node.data_directory)

    restored = make_cluster(start=False, size=1, cluster_id="restored")
    marble("restore", backups, "--data-dir", restored.nodes[0].data_directory, "--cluster-id", "restored")
    assert_complete(restored.start().nodes[0], names)
