"""`marbledb.local`, with the `marble` under test in PATH. `make test-wheel` tests it with the wheel."""

import gc
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from contextlib import contextmanager, suppress

import marbledb
import psutil
import psycopg
import pytest
from python_wheel import SOURCE
from rig.processes import ROOT, binary, wait_until

OWNER = """
import marbledb, os, signal, sys
signal.signal(signal.SIGINT, lambda *_: None)
db = marbledb.local(*sys.argv[1:])
os.killpg(0, signal.SIGINT)
if os.fork() == 0:
    db.close()
    sys.exit()
os.wait()
db.sql("create table t as select 1 n")
if os.fork() == 0:
    print("ready", flush=True)
sys.stdin.read()
"""


@pytest.fixture(autouse=True)
def environment(monkeypatch):
    monkeypatch.setenv("PATH", os.path.dirname(binary("marble")), prepend=os.pathsep)
    monkeypatch.setenv("PYTHONPATH", str(SOURCE / "src"))


@pytest.fixture
def temporary(monkeypatch):
    """The temporary folder. Its path is too long for a Unix socket."""
    with tempfile.TemporaryDirectory(prefix="x" * 110) as folder:
        monkeypatch.setenv("TMPDIR", folder)
        monkeypatch.setattr(tempfile, "tempdir", folder)
        yield folder


@contextmanager
def owner(*path):
    """A process with a node. It has received Ctrl-C, one of its forks has exited, and another outlives it."""
    command = [sys.executable, "-c", OWNER, *path]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True) as process:
        try:
            assert process.stdout.readline() == b"ready\n"
            yield process
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def nodes_in(folder):
    return [each for each in psutil.process_iter(["cmdline"]) if str(folder) in " ".join(each.info["cmdline"] or [])]


def test_the_manuals_example_runs_and_its_view_continues_after_a_restart(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    exec("".join(re.findall(r"```python\n(.*?)```", (ROOT / "docs/usage/local.md").read_text(), re.DOTALL)), {})
    assert "7" in capsys.readouterr().out
    assert nodes_in(tmp_path) == []
    with marbledb.local((tmp_path / "shop").rename("moved 'é' $shop")) as db:
        db.sql("insert into orders values ('nut', 1)")
        db.refresh("totals")
        assert db.sql("from totals").to_pylist() == [{"item": "nut", "total": 8}]


def test_only_the_owner_can_connect(tmp_path, monkeypatch):
    monkeypatch.setenv("MARBLE_LISTEN_HOST", "127.0.0.2")
    tmp_path.chmod(0o777)
    with marbledb.local(tmp_path) as db:
        assert tmp_path.stat().st_mode & 0o777 == 0o700
        (node,) = nodes_in(tmp_path / "local.json")
        assert {each.laddr.ip for each in node.net_connections()} == {"127.0.0.1"}
        assert db.token not in str([node.cmdline(), node.environ(), *(each.read_text() for each in tmp_path.glob("local.*"))])
        for token in None, "wrong":
            with pytest.raises(marbledb.AuthenticationError):
                marbledb.connect(db.endpoint, token=token).sql("select 1")
        with pytest.raises(psycopg.OperationalError, match="password"):
            psycopg.connect(db.postgres_url, password="wrong")
        with marbledb.connect(db.endpoint, token=db.token) as other, psycopg.connect(db.postgres_url) as postgres:
            other.sql("create table t as select 1 n")
            assert postgres.execute("from t").fetchall() == [(1,)]


def test_a_folder_has_one_owner_and_is_free_once_that_is_killed(tmp_path):
    with owner(tmp_path) as process:
        with pytest.raises(marbledb.OperationalError, match="in use by another connection"):
            marbledb.local(tmp_path)
        process.kill()
        process.wait()
        with marbledb.local(tmp_path) as db:
            assert db.read("t").to_pylist() == [{"n": 1}]


def test_a_temporary_node_and_its_data_end_with_a_killed_owner(temporary):
    with owner() as process:
        assert nodes_in(temporary)
        process.kill()
        wait_until(lambda: not nodes_in(temporary), 60, "the node stops")
        assert os.listdir(temporary) == []


def test_a_node_ignores_proxies_and_ends_with_its_last_user(temporary, monkeypatch):
    monkeypatch.setenv("grpc_proxy", "http://127.0.0.1:0")
    monkeypatch.setenv("no_grpc_proxy", "")
    db = marbledb.local()
    db.sql("create table t as select 1 n")
    changes = db.subscribe("t", after=0, follow=False)
    del db
    gc.collect()
    assert sum(each.rows.num_rows for each in changes) == 1
    del changes
    gc.collect()
    assert (nodes_in(temporary), os.listdir(temporary)) == ([], [])


@pytest.mark.quick_cases("listen_host", "sql_memory_bytes")
@pytest.mark.parametrize("setting", ["listen_host", "sql_memroy_bytes", "sql_memory_bytes"])
def test_a_refused_setting_is_named_and_leaves_nothing(temporary, setting):
    with pytest.raises(marbledb.Error, match=setting):
        marbledb.local(settings={setting: 1})
    assert (nodes_in(temporary), os.listdir(temporary)) == ([], [])


def test_a_folder_with_other_files_is_left_alone(tmp_path):
    (tmp_path / "notes.txt").touch()
    with pytest.raises(marbledb.OperationalError, match="contains other files"):
        marbledb.local(tmp_path)
    with pytest.raises(marbledb.OperationalError, match="notes.txt"):
        marbledb.local(tmp_path / "notes.txt")
    assert os.listdir(tmp_path) == ["notes.txt"]


def test_a_missing_server_is_named(monkeypatch):
    monkeypatch.setenv("PATH", "")
    with pytest.raises(marbledb.InterfaceError, match="marbledb-server"):
        marbledb.local()


@pytest.mark.quick_cases("True")
@pytest.mark.parametrize("is_temporary", [False, True])
def test_a_killed_node_is_reported_and_can_be_started_again(temporary, is_temporary):
    path = None if is_temporary else temporary
    with marbledb.local(path) as db:
        (node,) = [each for each in nodes_in(temporary) if each.info["cmdline"][1] == "serve"]
        node.kill()
        with pytest.raises(marbledb.UnavailableError, match="has stopped; see .*local.log"):
            db.sql("select 1")
        marbledb.local(path).close()


def test_the_node_of_a_deleted_folder_stops_before_another_starts_there(tmp_path):
    folder = tmp_path / "data"
    with marbledb.local(folder) as old:
        with pytest.raises(marbledb.OperationalError, match="in use by another connection"):
            marbledb.local(folder)
        old.write("t", {"n": [1]})
        # Under the old name, the node could create a file during the deletion.
        shutil.rmtree(folder.rename(tmp_path / "deleted"))
        with marbledb.local(folder) as new:
            with pytest.raises(marbledb.UnavailableError, match="has stopped"):
                old.read("t")
            with pytest.raises(marbledb.TableNotFoundError):
                new.read("t")


def test_a_restored_backup_can_be_opened(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with marbledb.local() as db:
        db.write("t", {"n": [1]})
        monkeypatch.setenv("MARBLE_TOKEN", db.token)
        subprocess.check_call(["marble", "backup", "backups", "--endpoint", db.endpoint])
    subprocess.check_call(["marble", "restore", "backups", "--data-dir", "restored", "--cluster-id", "copy"])
    with pytest.raises(marbledb.OperationalError, match="contains other files"):
        marbledb.local("backups")
    with marbledb.local("restored", settings={"cluster_id": "copy"}) as db:
        assert db.read("t").to_pylist() == [{"n": 1}]


def test_a_source_may_reach_loopback_and_names_a_missing_library(monkeypatch, tmp_path):
    monkeypatch.setenv("MARBLE_LIBRDKAFKA_PATH", str(tmp_path / "missing.so"))
    with marbledb.local() as db, pytest.raises(marbledb.Error, match="librdkafka can't be loaded"):
        db.sql("create source s from kafka (brokers = 'localhost:9092', topic = 't') into t")


@pytest.mark.parametrize("path", ["", ":memory:"])
def test_sqlites_names_for_a_temporary_database_are_refused(tmp_path, monkeypatch, path):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(marbledb.InterfaceError, match="omit the path"):
        marbledb.local(path)


@pytest.mark.parametrize(("abi", "report"), [(".abi3", "UserWarning"), ("", "InterfaceError")])
def test_another_version_of_duckdb_is_reported_with_the_remedy(tmp_path, abi, report):
    shutil.copytree(ROOT / "deploy/wheel/marbledb_server", tmp_path / "marbledb_server")
    (tmp_path / "marbledb_server/abi3").mkdir()
    (tmp_path / f"_duckdb{abi}.so").touch()
    for package, field in ("duckdb", "Version: 1"), ("marbledb_server", "Requires-Dist: duckdb==2"):
        (tmp_path / f"{package}-1.dist-info").mkdir()
        (tmp_path / f"{package}-1.dist-info/METADATA").write_text(field)
    command = [sys.executable, "-c", "import marbledb; marbledb.local()"]
    output = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True).stderr
    assert re.search(f"{report}: .*pip install duckdb==2", output), output
