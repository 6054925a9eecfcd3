"""Ibis's expressions have the same results as with its DuckDB backend. ibis_expressions.py lists them."""

import pytest
import recipes
from rig.processes import ROOT

pytestmark = pytest.mark.slow
PYTHON = ROOT / ".build/python/tools/bin/python"


def test_everyday_expressions_match_duckdb(tmp_path, installed):
    if not PYTHON.exists():
        pytest.skip("Ibis isn't installed; `make test-all` installs it")
    if not recipes.can_isolate():
        pytest.skip("the tools run in a network namespace, which requires user namespaces and iproute2")
    recipes.run_isolated(PYTHON, "ibis_expressions.py", "ibis", tmp_path, installed)
