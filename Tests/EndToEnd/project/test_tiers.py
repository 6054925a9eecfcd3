"""The mark `quick_cases` divides the cases of a test between the tiers."""

import os
import re
import subprocess
import sys

from rig.processes import ROOT

TEST = """
import pytest

@pytest.mark.quick_cases{patterns}
@pytest.mark.parametrize("size", [1, 2, pytest.param(3, marks=pytest.mark.slow)])
@pytest.mark.parametrize("kind", ["a", "b"])
def test_it(kind, size): ...
"""


def collect_quick(directory, *patterns):
    (directory / "test_it.py").write_text(TEST.format(patterns=patterns))
    command = [sys.executable, "-m", "pytest", "-p", "tiers", "--collect-only", "-q", "-m", "not slow", directory]
    environment = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    return subprocess.run(command, cwd=ROOT / "Tests/EndToEnd", env=environment, capture_output=True, text=True, check=False)


def test_only_the_matching_cases_are_quick(tmp_path):
    assert re.findall(r"test_it\[(.*)\]", collect_quick(tmp_path, "a-*", "b-2").stdout) == ["a-1", "a-2", "b-2"]


def test_a_pattern_without_a_quick_case_is_an_error(tmp_path):
    done = collect_quick(tmp_path, "a-1", "*-3")
    assert done.returncode != 0 and "no quick case that matches '*-3'" in done.stdout
