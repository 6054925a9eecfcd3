"""Makes each `*.test` file a test in every configuration. docs/internals/sql-tests.md describes the format."""

import contextlib
import types

import pytest
from rig import placement
from rig.cluster import Cluster
from sqllogictest.engines import DuckDBEngine, MarbleEngine
from sqllogictest.runner import CONFIGURATIONS, FileFailure, run_file

QUICK = ("single", "duckdb")


def pytest_addoption(parser):
    parser.addoption(
        "--rewrite",
        choices=QUICK,
        help="store the results of this configuration in the selected .test files, and run nothing else",
    )


class SQLFile(pytest.Module):
    """Its only test is `test_file` below."""

    def _getobj(self):
        # With this whole module, pytest would register its fixtures again for each file, and share no nodes.
        module = types.ModuleType(self.path.stem)
        module.test_file = test_file
        return module


def pytest_collect_file(file_path, parent):
    if file_path.suffix == ".test":
        return SQLFile.from_parent(parent, path=file_path)


def pytest_collection_modifyitems(config, items):
    if rewriting := config.getoption("rewrite"):
        items[:] = [each for each in items if each.path.suffix == ".test" and each.name == f"test_file[{rewriting}]"]


@pytest.fixture(scope="session")
def sql_file_nodes(tmp_path_factory):
    """The nodes of a cluster of a size, which all files of a process share. It starts when it is first needed."""
    clusters = {}
    with contextlib.ExitStack() as stack:

        def nodes(size):
            if size not in clusters:
                directory = tmp_path_factory.mktemp("shared-sql")
                cluster = stack.enter_context(Cluster(directory, size=min(size, 3), flags=placement.FLAGS))
                if size > 3:
                    placement.distribute(cluster, size)
                clusters[size] = cluster
            return clusters[size].nodes

        yield nodes


@pytest.fixture
def make_engine(sql_file_nodes):
    """Creates the engine of a configuration, and closes it with the test."""
    with contextlib.ExitStack() as stack:

        def make(configuration):
            labels = CONFIGURATIONS[configuration]
            if "duckdb" in labels:
                engine = DuckDBEngine()
            else:
                engine = MarbleEngine(sql_file_nodes(5 if "distributed" in labels else 1), "partitioned" in labels)
            return stack.enter_context(contextlib.closing(engine))

        yield make


@pytest.mark.sql_file
@pytest.mark.parametrize(
    "configuration", [pytest.param(each, marks=() if each in QUICK else pytest.mark.slow) for each in CONFIGURATIONS]
)
def test_file(request, make_engine, configuration):
    rewrites = bool(request.config.getoption("rewrite"))
    engine = make_engine(configuration)
    try:
        statement_count = run_file(request.path, engine, configuration, rewrites)
    except FileFailure as failure:
        for node in getattr(engine, "nodes", ()):
            print(f"log of {node.endpoint}:", *node.process.output().splitlines()[-20:], sep="\n")
        raise pytest.fail.Exception(str(failure), pytrace=False) from None
    if statement_count == 0:
        assert configuration != "single", f"{request.path} has no statement"
        pytest.skip("the file has no statement for this configuration")
