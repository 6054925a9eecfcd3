"""Superset, Django, ActiveRecord and dlt get the same results from a node as from PostgreSQL.

They connect with the snippets of docs/usage/dashboards.md. Their programs in wire_clients print one line for each step.
"""

import os
import re
import shutil
import subprocess
from pathlib import Path

import psycopg
import pytest
from rig.processes import ROOT

pytestmark = pytest.mark.slow

CLIENTS = Path(__file__).with_name("wire_clients")
PAGE = ROOT / "docs/usage/dashboards.md"
TOOLS = ROOT / ".build/python/tools/bin/python"
NO_TELEMETRY = {"DO_NOT_TRACK": "1", "RUNTIME__DLTHUB_TELEMETRY": "false"}

#: For each heading of the page: the interpreter, its arguments that check the installation, and the program.
PROGRAMS = {
    "Superset": (ROOT / ".build/python/superset/bin/python", ["-c", "import psycopg2"], "with_superset.py"),
    "Django": (TOOLS, ["-c", "import django"], "with_django.py"),
    "Rails": ("ruby", ["-e", "gem 'activerecord'; gem 'pg'"], "with_active_record.rb"),
    "dlt": (TOOLS, ["-c", "import psycopg2"], "with_dlt.py"),
}

#: The differences that the page lists, as PostgreSQL's text in a result and the node's.
DIFFERENCES = {
    "('total', 'NUMERIC', False)": "('total', 'NUMERIC(38, 2)', False)",
    "max_digits=10, decimal_places=5": "max_digits=38, decimal_places=2",
    "  # max_digits and decimal_places have been guessed, as this database handles decimal fields as float": "",
    "CharField(unique=True, max_length=20)": "TextField(unique=True)",
    '["name", :string': '["name", :text',
}


def replaced(text, replacements):
    return re.sub("|".join(map(re.escape, replacements)), lambda match: replacements[match[0]], text)


def snippet(heading):
    """The first code block after a heading."""
    return re.search(rf"^#+ {heading}\n.*?^```\w+\n(.*?)^```", PAGE.read_text(), re.MULTILINE | re.DOTALL)[1]


def run(tool, folder, port, user, database):
    """Creates the page's view, and returns what the tool's program prints for each step."""
    options = "-cmarble.dialect=postgresql"
    with psycopg.connect(host="127.0.0.1", port=port, user=user, dbname=database, options=options, autocommit=True) as db:
        for statement in (snippet("Dashboards and frameworks") + (CLIENTS / "revenue.sql").read_text()).split(";")[:-1]:
            db.execute(statement)
    address = {"localhost": "127.0.0.1", "5001": str(port), "//marble": f"//{user}", "/marble": f"/{database}"}
    address |= {'"USER": "marble"': f'"USER": "{user}"', '"NAME": "marble"': f'"NAME": "{database}"'}
    folder.mkdir()
    (folder / "snippet").write_text(replaced(snippet(tool), address))
    interpreter, _, program = PROGRAMS[tool]
    # As root, dlt would keep its pipelines in /var.
    environment = os.environ | NO_TELEMETRY | {"HOME": str(folder), "DLT_DATA_DIR": str(folder), "LC_ALL": "C.UTF-8"}
    command = [interpreter, CLIENTS / program]
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, timeout=900)
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr[-6000:]
    steps = dict(line.split(": ", 1) for line in done.stdout.splitlines() if ": " in line)
    assert len(steps) > 10
    assert {name: result for name, result in steps.items() if result.startswith("FAILED")} == {}
    return steps


@pytest.mark.parametrize("tool", PROGRAMS)
def test_a_tool_gets_the_results_of_postgresql(server, make_cluster, tmp_path, tool):
    interpreter, check, _ = PROGRAMS[tool]
    if not shutil.which(interpreter) or subprocess.run([interpreter, *check], capture_output=True).returncode:
        pytest.skip(f"{tool} isn't installed; `Scripts/setup.sh drivers` installs it")
    # Unlike the locale C, this one knows the cases of letters outside ASCII. It also orders by code points.
    reference = server.create_database(f"with_{tool.lower()}", "template template0 locale 'C.UTF-8'")
    expected = run(tool, tmp_path / "postgresql", reference.port, reference.user, reference.name)
    (node,) = make_cluster(size=1).nodes
    found = run(tool, tmp_path / "marble", node.endpoint.rpartition(":")[2], "marble", "marble")
    assert found == {name: replaced(result, DIFFERENCES) for name, result in expected.items()}


def test_the_configuration_of_the_page_selects_the_dialect(make_cluster, tmp_path):
    (tmp_path / "node.json").write_text(snippet("Tools without connection options"))
    (node,) = make_cluster(size=1, flags=["--config", str(tmp_path / "node.json")]).nodes
    for database, dialect in ("dashboards", "postgresql"), ("marble", "duckdb"):
        with psycopg.connect(f"postgresql://marble@{node.endpoint}/{database}") as db:
            assert db.execute("SHOW marble.dialect").fetchone() == (dialect,)
