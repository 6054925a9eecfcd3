"""`Scripts/duckdb.sh` provides only the tested version of DuckDB."""

import os
import subprocess
from pathlib import Path

import pytest
from rig.processes import ROOT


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
