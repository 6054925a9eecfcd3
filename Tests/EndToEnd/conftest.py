"""Fixtures: a shared healthy cluster, clusters of a test's own, and table names."""

import gc
import itertools
import os
import shutil
import subprocess
import time
import zlib

import partitioning
import pytest
from rig import network, placement, processes, regions
from rig.cluster import Cluster
from rig.postgres import Postgres
from rig.processes import Process, binary, build_folder
from rig.wan import WanCluster

pytest_plugins = ["browser_fixtures", "sql_files", "tiers"]
numbers = itertools.count(1)
# The files that take longest in the quick tier.
LONGEST = [
    f"test_{name}.py"
    for name in (
        *("pipelines", "sink_guarantee", "released_pipelines", "rollup_life", "view_aggregates", "view_changes"),
        *("view_results", "large_changes", "distributed_operations", "view_lifecycle", "partitions", "sql_scans"),
        *("member_changes", "view_operation", "distributed_sql", "page", "security", "full_disk", "repair"),
        *("distributed_backups", "sql_differential", "page_panels", "readme", "distributed", "sql_permissions"),
        *("scrubbing", "table_files", "archived_log", "sql_isolation", "ingest_postgres_operation"),
        *("distributed_reads", "retention", "distributed_feeds", "import_export", "witness", "workload"),
        *("ingest_postgres_schema", "membership", "operations", "python_alembic", "sql_parameter_values", "backups"),
        *("assessment", "zones", "object_stores", "partitions_sql", "archive_gaps", "generated_values"),
        *("sql_constraints", "wan", "swift_documentation", "multipath", "sql_indexes", "durable_changes", "overload"),
    )
]

# The tests compute their expected values in UTC, also with DuckDB.
os.environ["TZ"] = "UTC"
time.tzset()
processes.poll_backoff_seconds_max = 0.1
# Until the tests are collected, which creates little garbage.
gc.disable()


@pytest.fixture(autouse=True)
def command_line_regions(request):
    """Each run of `marble` has another time zone and locale, unless it is given a zone. The test's name decides which."""
    turns = itertools.count(zlib.crc32(request.node.name.encode()))
    program, start = str(build_folder() / "marble"), subprocess.Popen.__init__

    def start_in_region(process, args, *others, env=None, **options):
        given = os.environ if env is None else env
        if isinstance(args, list | tuple) and program in map(str, args) and given.get("TZ") == "UTC":
            env = {**given, **regions.environment(next(turns))}
        start(process, args, *others, env=env, **options)

    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setattr(subprocess.Popen, "__init__", start_in_region)
        yield


@pytest.fixture(scope="module", autouse=True)
def partitioned_tables():
    """With `make test-partitioned`, the tables that tests create are partitioned."""
    with pytest.MonkeyPatch.context() as monkeypatch:
        if partitioning.IS_ON:
            partitioning.install(monkeypatch)
        yield


@pytest.fixture(scope="module", autouse=True)
def files_of_passed_tests(request, tmp_path_factory):
    """Deletes a file's shared folders after its other fixtures have ended, unless a test failed. pytest deletes only `tmp_path`."""
    base = tmp_path_factory.getbasetemp()
    earlier, failures = set(base.iterdir()), request.session.testsfailed
    yield
    if request.session.testsfailed == failures:
        for folder in set(base.iterdir()) - earlier - set(base.glob("shared-*")):
            shutil.rmtree(folder, ignore_errors=True)


@pytest.fixture(scope="module")
def cluster(request, tmp_path_factory):
    """Healthy nodes that the tests of one file share; none of them harms it. The file's mark `cluster` has the settings."""
    mark = request.node.get_closest_marker("cluster")
    with Cluster(tmp_path_factory.mktemp("cluster"), **(mark.kwargs if mark else {})) as running:
        yield running


@pytest.fixture(scope="module")
def distributed_cluster(tmp_path_factory):
    """Five healthy data nodes, three of them voters, with balanced shards; the tests of one file share them."""
    with Cluster(tmp_path_factory.mktemp("distributed"), flags=placement.FLAGS) as running:
        placement.distribute(running, 5)
        yield running


@pytest.fixture(scope="session")
def server(tmp_path_factory):
    """A PostgreSQL server that all files of a process share. Each test or file creates a database of its own."""
    settings = {"fsync": "off", "autovacuum": "off", "max_replication_slots": 200, "max_prepared_transactions": 2}
    with Postgres(tmp_path_factory.mktemp("shared-postgres"), timezone="UTC", **settings) as running:
        yield running


@pytest.fixture
def make_cluster(tmp_path):
    """Starts clusters of the test's own, with flags of its own; they end with the test."""
    made = []

    def make(start=True, **settings):
        each = Cluster(tmp_path / f"cluster{len(made)}", **settings)
        made.append(each)
        return each.start() if start else each

    yield make
    for each in made:
        each.stop()


@pytest.fixture
def make_wan_cluster(tmp_path):
    """Like `make_cluster`, with the nodes on an emulated network; skips the test where there can be none."""
    if reason := network.unavailable_reason():
        pytest.skip(reason)
    made = []

    def make(link, start=True, **settings):
        each = WanCluster(tmp_path / f"wan{len(made)}", link, **settings)
        made.append(each)
        return each.start() if start else each

    yield make
    for each in made:
        each.stop()


@pytest.fixture
def start(tmp_path):
    """Starts `marble` with some arguments; ends it with the test."""
    started = []

    def begin(*arguments, environment=None):
        log = tmp_path / f"process{len(started)}.log"
        process = Process([binary("marble"), *arguments], log, environment)
        started.append(process)
        return process

    yield begin
    for process in started:
        if process.alive:
            process.kill()


@pytest.fixture
def table():
    """A table name that no other test uses."""
    return f"table_{next(numbers)}"


def pytest_collection_modifyitems(items):
    """The longest files start first, so that no worker is left with one at the end. The SQL files share nodes, and come last."""
    items.sort(key=lambda item: item.path.suffix == ".test")
    items.sort(key=lambda item: LONGEST.index(item.path.name) if item.path.name in LONGEST else len(LONGEST))


def pytest_collection_finish():
    """The collector would otherwise traverse all imported modules and collected tests again and again."""
    gc.freeze()
    gc.enable()


def pytest_itemcollected(item):
    if partitioning.IS_ON and (reason := partitioning.reason_to_skip(item.path.name, item.originalname)):
        item.add_marker(pytest.mark.skip(reason=reason))


@pytest.hookimpl(specname="pytest_runtest_makereport", wrapper=True)
def pytest_report_without_gc():
    """Disables garbage collection, because Python 3.11.7 aborts the run if a finalizer parses code while pytest does."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        return (yield)
    finally:
        if was_enabled:
            gc.enable()


def pytest_runtest_makereport(item, call):
    """A failed test shows the last lines that its nodes logged."""
    if call.excinfo is None or call.when != "call":
        return
    fixture = next((each for each in item.funcargs.values() if isinstance(each, Cluster)), None)
    if fixture is None:
        return
    for node in fixture.nodes:
        if node.process is not None:
            lines = node.process.output().splitlines()[-20:]
            item.add_report_section("call", f"log of {node.endpoint}", "\n".join(lines))
