"""The Python, SQL and curl of the manual, as they stand, against `marble demo`."""

import multiprocessing
import os
import re
import signal
import subprocess
import sys

import pyarrow as pa
import pytest
from rig.client import act, create_table, drop_table, read, read_system, write
from rig.processes import ROOT, Process, binary

NODE = "grpc://localhost:5001"
FIRST_STEPS = ROOT / "docs/usage/first-steps.md"
BLOCK = re.compile(r"^```python\n(.*?)^```", re.MULTILINE | re.DOTALL)
SQL_BLOCK = re.compile(r"^```sql\n(.*?)^```", re.MULTILINE | re.DOTALL)
# Importing these takes longer than any example, so the examples are forked from a process that has imported them.
FORKS = multiprocessing.get_context("forkserver")
FORKS.set_forkserver_preload(["pandas", "pyarrow.dataset", "pyarrow.flight"])
FORKED = """
import os, sys
os.chdir(directory)
sys.stdout, sys.stderr = open("stdout", "w"), open("stderr", "w")
exec(program, {"__name__": "__main__"})
"""


def run_forked(program, directory):
    process = FORKS.Process(target=exec, args=(FORKED, {"program": program, "directory": directory}))
    process.start()
    process.join(120)
    process.kill()
    process.join()
    outputs = [(directory / name).read_text() for name in ("stdout", "stderr")]
    return subprocess.CompletedProcess(program, process.exitcode, *outputs)


def run_in_new_process(program, directory):
    return subprocess.run(
        [sys.executable, "-c", program],
        capture_output=True,
        text=True,
        timeout=120,
        cwd=directory,
        env={**os.environ, "PYTHONPATH": str(ROOT / "clients/python/src")},
    )


@pytest.fixture(scope="module", params=[run_forked, pytest.param(run_in_new_process, marks=pytest.mark.slow)])
def run_python(request):
    return request.param


@pytest.fixture(scope="module")
def running_demo(run_python, tmp_path_factory):
    """One demo for each way to run Python, because a page's positions and sessions outlast its tables."""
    process = Process([binary("marble"), "demo"], tmp_path_factory.mktemp("demo") / "demo.log")
    try:
        process.wait_for_line("Ctrl-C", 60)
        yield process
    finally:
        if process.alive:
            process.signal(signal.SIGINT)
            process.wait()


@pytest.fixture
def demo(running_demo):
    """The shared demo, without the tables of earlier tests."""
    for table in act(NODE, "tables")["tables"]:
        drop_table(NODE, table["name"])
    return running_demo


def test_the_sql_of_the_pages_about_statements_runs_from_top_to_bottom(make_cluster, tmp_path):
    """On a node of its own, because the pages create more than tables."""
    node = make_cluster(size=1).endpoints
    pages = (
        "catalog",
        "changing-rows",
        "constraints",
        "generated-values",
        "indexes",
        "query-performance",
        "schemas",
        "sql",
        "table-options",
        "tables",
        "time-zones",
        "transactions",
        "types",
    )
    for page in pages:
        blocks = SQL_BLOCK.findall((ROOT / f"docs/usage/{page}.md").read_text())
        assert blocks, f"{page} shows no SQL"
        script = tmp_path / f"{page}.sql"
        script.write_text("\n".join(blocks))
        command = [binary("marble"), "sql", "--endpoint", node, "--file", script]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120)
        assert done.returncode == 0, (page, done.stderr)


def test_the_recipes_for_python_tools_run(demo, run_python, tmp_path):
    """test_python_parallel.py covers the distributed engines, which need a network namespace."""
    page, _ = (ROOT / "docs/usage/python-tools.md").read_text().split("## Distributed engines")
    # Installing the package would register the dialect.
    register = """
from sqlalchemy.dialects import registry
registry.register("marbledb", "marbledb.sqlalchemy", "MarbleDialect")
"""
    check = 'assert sorted(db.read("expensive")["id"].to_pylist()) == [1, 2, 3]'
    done = run_python("\n".join([register, *BLOCK.findall(page), check]), tmp_path)
    assert done.returncode == 0, done.stderr


def test_the_program_that_keeps_a_copy_reads_a_table_anew_that_has_other_columns(demo, run_python, tmp_path):
    change = """
db.sql("alter table quotes add column more varchar")
db.write("quotes", {"id": [3], "price": [3.5]})
keep(until=lambda: len(copy) == 3)
assert all("more" in row for row in copy.values())
"""
    blocks = BLOCK.findall((ROOT / "docs/usage/changes.md").read_text())
    done = run_python("\n".join([*blocks, change]), tmp_path)
    assert done.returncode == 0, done.stderr


def described(node):
    """Names, keys and numbers of rows of all tables."""
    return read_system(node, "tables").drop(["created_index"]).sort_by("table")


def test_what_the_backup_program_saves_the_other_one_brings_back(demo, run_python, tmp_path):
    node = NODE
    save, restore = BLOCK.findall((ROOT / "docs/operations/backup.md").read_text())
    # A read returns these in two batches.
    numbers = pa.table({"id": range(70_000), "text": pa.repeat("a", 70_000)})
    write(node, "in the schema", numbers.replace_schema_metadata({"marble.primary_key": "id"}))
    create_table(node, "by/the action", numbers.schema, ["text", "id"])
    write(node, "by/the action", numbers)
    write(node, "without a key", pa.table({"n": [1, 1]}))
    create_table(node, "empty", numbers.schema)
    tables = described(node)
    rows = {name: read(node, name) for name in tables["table"].to_pylist()}
    assert len(rows) == 4

    assert run_python(save, tmp_path).returncode == 0
    refused = run_python(restore, tmp_path)
    assert "exists already" in refused.stderr
    for name in rows:
        drop_table(node, name)
    done = run_python(restore, tmp_path)
    assert done.returncode == 0, done.stderr
    assert described(node) == tables
    assert {name: read(node, name) for name in rows} == rows


def test_the_curl_lines_run_as_they_stand(demo):
    lines = re.findall(r"^curl .*$", FIRST_STEPS.read_text(), re.MULTILINE)
    assert lines, "the first steps show no curl"
    answers = []
    for line in lines:
        done = subprocess.run(
            ["bash", "-c", f"{line} -sS --fail-with-body --retry 5 --retry-all-errors"],
            capture_output=True,
            text=True,
            timeout=120,
        )
        assert done.returncode == 0, (line, done.stdout, done.stderr)
        answers.append(done.stdout)
    assert '"type":"status"' in answers[0]
    assert '"ready":true' in answers[1]
    assert "# TYPE raft_term gauge" in answers[2]


# The tests with partitioned tables come last, because shards use CPU time while they are idle.
@pytest.mark.parametrize(
    "page",
    [
        "docs/usage/changes.md",
        "docs/usage/constraints.md",
        "docs/usage/indexes.md",
        "docs/usage/parameters.md",
        "docs/usage/python.md",
        "docs/usage/reading.md",
        "docs/usage/large-changes.md",
        "docs/usage/positions.md",
        "docs/usage/postgresql-clients.md",
        "docs/usage/retention.md",
        "docs/usage/sql.md",
        "docs/usage/table-options.md",
        "docs/usage/tables.md",
        "docs/usage/transactions.md",
        "docs/usage/writing.md",
        "docs/usage/partitions.md",
    ],
)
def test_the_python_of_a_page_runs_from_top_to_bottom(demo, run_python, tmp_path, page):
    blocks = BLOCK.findall((ROOT / page).read_text())
    assert blocks, f"{page} shows no Python"
    done = run_python("\n".join(blocks), tmp_path)
    assert done.returncode == 0, done.stderr
