"""SQL that worked with the DuckDB of a released package keeps working: 2.0.1 in 0.2.0, and 1.5.1 in 0.3.0."""

import os
import subprocess
from pathlib import Path

import pytest
from rig.cluster import Cluster
from rig.processes import ROOT
from rig.sql import query, sql


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), size=1) as running:
        query(running.nodes[0], "create table numbers as select 7 as n, 0 as zero, [1, 2] as list")
        yield running.nodes[0]


@pytest.mark.parametrize(
    ("statement", "expected"),
    [
        ("select list_transform(list, x -> x + n) from numbers", [8, 9]),
        ("select list_transform(list, lambda x: x + n) from numbers", [8, 9]),
        ("select list_reduce(list, (a, b) -> a + b) from numbers", 3),
        ("select ('{\"a\": 1}'::json -> 'a')::int", 1),
        ("select n // zero from numbers", None),
        ("select n % zero from numbers", None),
        ("select n / zero from numbers", float("inf")),
        ("from repeat(word, 1)", "word"),
    ],
)
def test_both_dialects_work_in_queries_and_views(node, table, statement, expected):
    assert sql(node, statement) == [(expected,)]
    query(node, f"create view {table} as {statement}")
    assert sql(node, f"from {table}") == [(expected,)]


def test_an_arrow_lambda_changes_rows(node, table):
    query(node, f"create table {table} (id int primary key, list int[])")
    query(node, f"insert into {table} values (1, list_filter([1, 2, 3], x -> x > 1))")
    query(node, f"update {table} set list = list_transform(list, x -> x * 2)")
    assert sql(node, f"from {table}") == [(1, [4, 6])]


@pytest.mark.skipif(os.uname().sysname != "Linux", reason="the script provides the library on Linux only")
def test_a_given_library_is_preferred_if_it_has_the_tested_version(tmp_path):
    pinned = (ROOT / "Scripts/requirements-demo.txt").read_text().split("duckdb==")[1].split()[0]
    given, provided = Path(tmp_path, "libduckdb.so"), Path(tmp_path, "provided/libduckdb.so")
    # Scripts/setup.sh compiles the real scan hooks, which takes long. These also need a function that the library lacks.
    compiler = Path(tmp_path, "clang++")
    compiler.write_text(
        '#!/bin/sh\nwhile [ "$1" != -o ]; do shift; done\n'
        'echo "void lacking(void); void hook(void) { lacking(); }" | clang -shared -fPIC -o "$2" -x c -\n'
    )
    compiler.chmod(0o755)

    def provide(version):
        source = f'const char *duckdb_library_version(void) {{ return "v{version}"; }}'
        subprocess.run(["clang", "-shared", "-fPIC", "-o", given, "-x", "c", "-"], input=source, text=True, check=True)
        environment = {**os.environ, "DUCKDB": str(tmp_path), "DUCKDB_VERSION": ""}
        environment["PATH"] = f"{tmp_path}:{os.environ['PATH']}"
        command = [ROOT / "Scripts/duckdb.sh", provided.parent]
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)

    refused = provide("1.5.1")
    assert refused.returncode == 1 and f"is DuckDB 1.5.1, not {pinned}" in refused.stderr
    assert not provided.exists()
    accepted = provide(pinned)
    assert accepted.returncode == 0 and "gets no scan hooks" in accepted.stderr
    assert provided.read_bytes() == given.read_bytes()
