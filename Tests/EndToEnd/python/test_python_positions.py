"""The package marbledb commits the rows of several tables together with named positions."""

import marbledb
import pandas
import pyarrow as pa
import pytest
from marbledb._cluster import Node
from rig.cluster import Cluster

IDS = list(range(1000))
sizes = pytest.mark.parametrize("batch_bytes", [1 << 20, 2048], ids=["one message", "transaction"])


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    flags = ["--max-message-bytes", str(5 << 20)]
    with Cluster(tmp_path_factory.mktemp("positions"), size=1, flags=flags) as running:
        yield running


@pytest.fixture
def db(cluster):
    with marbledb.connect(cluster.endpoints) as connection:
        yield connection


def ids(db, table):
    return sorted(db.read(table, columns=["id"])["id"].to_pylist())


def test_a_position_is_created_changed_and_removed(db, table):
    assert db.write_tables() == 0
    db.write_tables(positions={table: (None, "")})
    assert db.positions(table, "missing") == {table: ""}
    db.write_tables(positions={table: ("", "1")})
    assert db.positions()[table] == "1"
    db.write_tables(positions={table: ("1", None)})
    assert db.positions(table) == {}


@sizes
def test_rows_and_their_position_are_committed_once(db, table, batch_bytes):
    log = f"{table}_log"
    db.write(table, {"id": [-1]}, primary_key="id")
    db.write(log, {"id": [-1]})
    writes = [(table, {"id": IDS}), (log, pandas.DataFrame({"id": IDS}), "insert"), (table, {"id": [0]}, "delete")]
    db.write_tables(writes, truncate=table, positions={table: (None, "1")}, batch_bytes=batch_bytes)
    with pytest.raises(marbledb.PositionMismatchError):
        db.write_tables(writes, positions={table: (None, "2")}, batch_bytes=batch_bytes)
    assert (ids(db, table), ids(db, log), db.positions(table)) == (IDS[1:], [-1, *IDS], {table: "1"})


def test_a_reader_above_the_message_limit_is_invisible_until_it_ends(db, table):
    rows = pa.table({"id": IDS, "text": ["x" * 12_000] * len(IDS)})
    db.write(table, rows.slice(0, 0), primary_key="id")

    def batches():
        yield from rows.to_batches(500)
        assert (ids(db, table), db.positions(table)) == ([], {})

    reader = pa.RecordBatchReader.from_batches(rows.schema, batches())
    assert db.write_tables({table: reader}, positions={table: (None, "1")}) == len(IDS)
    assert (ids(db, table), db.positions(table)) == (IDS, {table: "1"})


@sizes
def test_a_failing_source_changes_nothing(db, table, batch_bytes):
    def frames():
        yield {"id": IDS}
        raise EOFError

    db.write(table, {"id": [-1]}, primary_key="id")
    with pytest.raises(EOFError):
        db.write_tables({table: frames()}, truncate=table, positions={table: (None, "1")}, batch_bytes=batch_bytes)
    assert (ids(db, table), db.positions(table)) == ([-1], {})


@pytest.mark.parametrize(
    ("batch_bytes", "method", "marker", "error", "written"),
    [
        (1 << 20, "action", b'"writes"', marbledb.OutcomeUnknownError, IDS),
        (2048, "action", b'"writes"', marbledb.TransactionLostError, []),
        (2048, "get", b'"COMMIT"', marbledb.OutcomeUnknownError, IDS),
    ],
)
def test_a_call_without_a_response_is_not_repeated(db, table, monkeypatch, batch_bytes, method, marker, error, written):
    original = getattr(Node, method)

    def lose_response(node, *arguments, **options):
        result = original(node, *arguments, **options)
        if any(isinstance(each, bytes) and marker in each for each in arguments):
            monkeypatch.setattr(Node, method, original)
            raise marbledb.UnavailableError("the connection broke")
        return result

    db.write(table, {"id": [-1]})
    monkeypatch.setattr(Node, method, lose_response)
    with pytest.raises(error):
        db.write_tables({table: {"id": IDS}}, batch_bytes=batch_bytes)
    assert ids(db, table) == [-1, *written]


@sizes
def test_a_version_column_drops_late_rows(db, table, batch_bytes):
    db.write(table, {"id": [0], "v": [2]}, primary_key="id", table_options={"version_column": "v"})
    assert db.write_tables({table: {"id": IDS, "v": [1] * len(IDS)}}, batch_bytes=batch_bytes) == len(IDS) - 1
    assert db.read(table, where="id = 0")["v"].to_pylist() == [2]


@pytest.mark.parametrize(
    "arguments", [{"positions": {"p": "12"}}, {"positions": {"p": (1, 2)}}, {"writes": "t"}, {"batch_bytes": 0}]
)
def test_invalid_arguments_are_rejected(db, arguments):
    with pytest.raises(marbledb.InterfaceError):
        db.write_tables(**arguments)
