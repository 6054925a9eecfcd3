"""The test run reports a failure, whatever the failed test leaves behind."""

import subprocess
import sys

import pytest
from rig.processes import ROOT

# If a finalizer raises, pytest formats its traceback, which parses source code. This finalizer parses code directly.
# Only an interpreter with the bug, such as Python 3.11.7, needs the hook in conftest.py to pass.
FAILING_TEST = """\
import ast
import gc

class Garbage:
    def __init__(self):
        self.cycle = self

    def __del__(self):
        ast.parse("1")
        Garbage()

def test_fails():
    gc.set_threshold(10)
    Garbage()
    raise ValueError("the actual cause")
"""


@pytest.mark.slow
def test_a_finalizer_that_parses_code_does_not_hide_a_failure(tmp_path):
    (tmp_path / "test_failing.py").write_text(FAILING_TEST)
    options = ["-c", "pytest.ini", "-p", "conftest", "-p", "no:cacheprovider", "--basetemp", tmp_path / "runs"]
    done = subprocess.run(
        [sys.executable, "-m", "pytest", *options, tmp_path / "test_failing.py"],
        cwd=ROOT / "Tests/EndToEnd",
        capture_output=True,
        text=True,
        timeout=120,
    )
    assert done.returncode == 1 and "ValueError: the actual cause" in done.stdout, done.stdout + done.stderr
