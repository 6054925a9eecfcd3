"""The setting `rdma` where RDMA is unavailable: no RDMA device has a loopback address. `make test-rdma` covers the rest."""

import ctypes
import subprocess

import pytest
from data import by_id, events
from rig.client import act, read, write
from rig.processes import wait_until


@pytest.fixture(scope="module")
def cause():
    """The metric's label for this machine, and a part each of the cause and the remedy."""
    try:
        ctypes.CDLL("librdmacm.so.1")
    except OSError:
        return "library_missing", "the RDMA libraries can't be loaded", "install rdma-core's libraries"
    return "no_device", "there is no RDMA device for the address 127.0.0.1", "`rdma link`"


def rdma_gauges(node):
    """The gauges that aren't 0."""
    samples = act(node, "metrics")["metrics"]
    return {
        (each["name"], *each["labels"].values()): each["value"]
        for each in samples
        if each["name"].startswith("rdma_") and each["value"]
    }


def test_auto_uses_tcp_and_reports_why(make_cluster, cause):
    label, what, remedy = cause
    cluster = make_cluster(start=False, size=2)
    auto, off = cluster.nodes
    auto.flags = ["--rdma", "auto"]
    cluster.start()

    write(auto, "rows", events(0, 100))
    assert by_id(read(off, "rows")).to_batches() == [events(0, 100)]

    health = act(auto, "health")
    assert health["ready"]
    component = health["components"]["rdma"]
    assert not component["healthy"]
    assert f"use TCP because {what}" in component["reason"] and remedy in component["reason"]
    assert auto.process.output().count(what) == 1
    wait_until(lambda: rdma_gauges(auto) == {("rdma_failing_peers", label): 1}, 30, "the metric counts the peer")

    assert "rdma" not in act(off, "health")["components"]
    assert auto.terminate() == 0


def test_required_refuses_to_start(make_cluster, cause):
    _, what, remedy = cause
    (node,) = make_cluster(start=False, size=1, flags=["--rdma", "required"]).nodes
    done = subprocess.run(node.arguments(), capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode != 0
    assert f"rdma (--rdma) is required, but {what}" in done.stderr
    assert remedy in done.stderr and "set rdma to auto or off" in done.stderr
    assert "ready endpoint=" not in done.stdout + done.stderr
