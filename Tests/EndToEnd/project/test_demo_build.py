"""The build of `make demo` and of the trait `Plaintext`, which refuses TLS, authentication and backup encryption."""

import os
import subprocess

import pyarrow as pa
import pytest
from rig.client import read, write

PROGRAM = os.environ.get("MARBLE_PLAINTEXT")
pytestmark = [pytest.mark.slow, pytest.mark.skipif(not PROGRAM, reason="MARBLE_PLAINTEXT isn't set")]
SERVE = ["serve", "--endpoint", "127.0.0.1:1", "--nodes", "127.0.0.1:1", "--cluster-id", "c", "--data-dir", "data"]


def marble(directory, *arguments):
    return subprocess.run([PROGRAM, *arguments], cwd=directory, capture_output=True, text=True, timeout=60)


@pytest.mark.parametrize(
    "arguments",
    [
        [*SERVE, "--enable-ssl", "--tls-cert-path", "file", "--tls-key-path", "file"],
        [*SERVE, "--auth-tokens-path", "file"],
        [*SERVE, "--auth-jwt-keys-path", "file"],
        ["status", "--endpoint", "127.0.0.1:1", "--tls"],
        ["token", "etl", "--role", "writer"],
        ["password", "ada"],
        ["certificates"],
        ["verify", "backups", "--key-file", "file"],
        ["verify", "encrypted"],
        ["verify", "s3://bucket/prefix", "--endpoint-url", "http://127.0.0.1:1"],
    ],
    ids=" ".join,
)
def test_what_the_build_lacks_is_refused_with_the_target_that_has_it(tmp_path, arguments):
    (tmp_path / "file").write_text("x" * 64)
    (tmp_path / "encrypted").mkdir()
    (tmp_path / "encrypted/encryption.json").write_text("{}")
    done = marble(tmp_path, *arguments)
    assert done.returncode == 1
    assert "make build" in done.stderr
    assert not (tmp_path / "data").exists()


def test_a_cluster_serves_rows_and_sql_and_is_backed_up(make_cluster, tmp_path):
    cluster = make_cluster(start=False)
    for node in cluster.nodes:
        node.program = PROGRAM
    first, second, _ = cluster.start().nodes
    rows = pa.table({"id": [1, 2, 3]})
    write(first, "rows", rows)
    assert read(second, "rows") == rows
    endpoint = ["--endpoint", second.endpoint]
    assert marble(tmp_path, "sql", *endpoint, "--format", "csv", "select sum(id) from rows").stdout.split()[-1] == "6"
    assert marble(tmp_path, "backup", *endpoint, "backups").returncode == 0
    assert marble(tmp_path, "verify", "backups").returncode == 0
