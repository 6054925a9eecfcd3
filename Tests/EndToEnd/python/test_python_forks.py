"""A forked worker works, or fails at once, and never harms its parent. python_forks.py has the scenarios."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from marbledb import _channel
from rig.processes import ROOT

pytestmark = [pytest.mark.cluster(size=1), pytest.mark.skipif(sys.platform != "linux", reason="forked workers can connect only on Linux")]
COMMON = ["pool", "retained_errors", "parent_state", "open_streams"]
RARE = ["busy_threads", "own_flight_client", "other_grpc", "older_pyarrow", "without_handlers"]


@pytest.mark.parametrize(
    "scenarios", [COMMON, *(pytest.param([x], marks=pytest.mark.slow) for x in RARE)], ids=["common", *RARE]
)
def test_a_program_forks(cluster, table, scenarios):
    done = subprocess.run(
        [sys.executable, Path(__file__).with_name("python_forks.py"), cluster.endpoints, table, *scenarios],
        env={**os.environ, "PYTHONPATH": str(ROOT / "clients/python/src")},
        capture_output=True,
        text=True,
        timeout=300,
    )
    assert done.returncode == 0 and "Traceback" not in done.stderr, done.stderr


@pytest.mark.parametrize(
    ("name", "state", "waits"), [("python", "R", True), ("grpc_shutdown", "S", True), ("python", "S", False)]
)
def test_a_fork_waits_for_a_thread_that_has_not_named_itself_yet(tmp_path, monkeypatch, name, state, waits):
    """gRPC shuts down on a new thread. A child that inherits that thread's lock hangs at its first call."""
    (tmp_path / "0").mkdir()
    (tmp_path / "0/comm").write_text(f"{name}\n")
    (tmp_path / "0/stat").write_text(f"0 ({name}) {state} 1 1\n")
    process, verdicts = _channel._Process(), []
    process.open(object)
    monkeypatch.setattr(_channel, "_THREADS", tmp_path)
    monkeypatch.setattr(_channel, "_wait_until", lambda condition: verdicts.append(condition()) or verdicts[-1])
    process.prepare_fork()
    assert verdicts == [True, not waits]
