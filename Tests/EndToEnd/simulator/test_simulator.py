"""The simulator's command line."""

import subprocess

import pytest
from rig.processes import binary


@pytest.mark.quick_cases("*--workload")
@pytest.mark.parametrize("mode", ["--workload", "--shards --distributed"])
@pytest.mark.parametrize(("seeds", "steps"), [("2", "3000"), pytest.param("3", "8000", marks=pytest.mark.slow)])
def test_seeds_replay_exactly_in_another_process(mode, seeds, steps):
    """Addresses and the order of hash tables differ between processes."""
    command = [binary("marble-sim"), *mode.split(), "--seeds", seeds, "--steps", steps, "--jobs"]
    first, second = (subprocess.check_output([*command, jobs], text=True) for jobs in ("1", "2"))
    assert "trace hash" in first
    assert first == second
