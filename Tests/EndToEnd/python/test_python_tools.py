"""dbt, dlt, Ibis and Superset, with the package marbledb installed from its wheel. python_tools.py has the scenarios."""


import pytest
import recipes
from rig.processes import ROOT

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("tool", ["dbt", "dlt", "ibis", "superset"])
def test_a_tool_runs_its_recipe_and_survives_a_node(tmp_path, installed, tool):
    run(tool, tmp_path, installed)


def test_the_adapter_passes_the_test_suite_of_dbt(tmp_path, installed):
    run("dbt_suite", tmp_path, installed, seconds=3600)


def test_dbt_handles_failed_runs_packages_and_foreign_keys(tmp_path, installed):
    run("dbt_cases", tmp_path, installed)


def test_dbt_maintains_materialized_views(tmp_path, installed):
    run("dbt_views", tmp_path, installed)


def test_dbt_merges_ten_million_rows_while_the_leader_is_killed(tmp_path, installed):
    run("dbt_merge", tmp_path, installed)


def run(tool, tmp_path, installed, **options):
    python = ROOT / ".build/python" / ("superset" if tool == "superset" else "tools") / "bin/python"
    if not python.exists():
        pytest.skip(f"{tool} isn't installed; `make test-all` installs it")
    if not recipes.can_isolate():
        pytest.skip("the tools run in a network namespace, which requires user namespaces and iproute2")
    recipes.run_isolated(python, "python_tools.py", tool, tmp_path, installed, **options)
