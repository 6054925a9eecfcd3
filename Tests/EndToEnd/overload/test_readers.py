"""Readers that stall use a bounded amount of memory, and receive either all their rows or an error."""

import hashlib
import json
import random
import re
import struct
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import grpc
import psycopg
import pyarrow as pa
import pyarrow.compute as pc
import pytest
from pyarrow import flight
from rig import placement
from rig.client import OPTIONS, act, read, write
from rig.cluster import Cluster
from rig.memory_limits import limited
from rig.processes import wait_until
from rig.reasons import Reasons
from rig.sql import sql

MIB = 1 << 20
ROW_COUNT = 20_000


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with limited(Cluster(tmp_path_factory.mktemp("node"), size=1)) as watch:
        node = watch.cluster.nodes[0]
        create(node, "pages")
        write(node, "pages", [pages(0)])
        yield node


@pytest.fixture
def stack(node):
    """Closes a test's clients, and checks that the node returns their memory."""
    with ExitStack() as stack:
        yield stack
    wait_until(lambda: reserved(node) == 0, 60, "the readers' memory is returned")


def create(node, table, clause=""):
    sql(node, f"create table {table} (id bigint primary key, body varchar) {clause}")


def retain_log(node):
    """Keeps snapshots from shortening the log while subscribers read it."""
    act(node, "retain_log", {"archive": "test", "location": "nowhere", "index": 1})


def pages(version, count=ROW_COUNT):
    """Rows of 1 KiB."""
    bodies = [hashlib.sha256(f"{version} {row}".encode()).hexdigest() * 16 for row in range(count)]
    return pa.record_batch({"id": range(count), "body": bodies})


def reserved(node):
    with urllib.request.urlopen(f"http://{node.endpoint}/metrics") as response:
        pattern = r'^memory_reserved_bytes\{.*"(?:result|cursor|subscriber)".*\} (\S+)$'
        values = re.findall(pattern, response.read().decode(), re.MULTILINE)
    assert values
    return sum(map(float, values))


def resident(node):
    return int(re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[1]) << 10


def postgres(node, stack):
    session = psycopg.connect(f"postgresql://{node.endpoint}/marble", autocommit=True)
    stack.callback(session.close)
    return session


def get(node, stack, middleware=(), **ticket):
    # Otherwise gRPC enlarges its window, and accepts a whole result that the test does not read.
    options = [*OPTIONS, ("grpc.http2.bdp_probe", 0)]
    client = stack.enter_context(flight.connect(node.location, generic_options=options, middleware=list(middleware)))
    reader = client.do_get(flight.Ticket(json.dumps(ticket)), flight.FlightCallOptions(timeout=300))
    stack.callback(reader.cancel)
    return reader


def bodies(reader, count=ROW_COUNT):
    found = []
    while len(found) < count:
        found += reader.read_chunk().data["body"].to_pylist()
    return found


def receives_logged_rows(node, stalled=None):
    """Whether a subscriber of the table `logged` receives its first rows. The only permitted error is overload.

    With `stalled`, the subscriber then stays connected until that stack is closed.
    """
    reasons = Reasons()
    try:
        with ExitStack() as stack:
            return bool(bodies(get(node, stalled or stack, [reasons], changes="logged", after=0), 1))
    except (pa.ArrowException, flight.FlightError):
        assert reasons.seen == ["overloaded"]
        return False


def test_hundreds_of_idle_subscribers_fit_and_continue(node, stack):
    before = resident(node)
    for _ in range(4):
        session = postgres(node, stack)
        session.execute("begin")
        for number in range(75):
            session.execute(f"declare c{number} cursor for subscribe pages; fetch 1 from c{number}")
    assert resident(node) - before < 200 * MIB
    rest = session.execute("fetch all from c0").fetchall()
    assert [row[1] for row in rest] == [*pages(0)["body"].to_pylist()[1:], None]


@pytest.mark.quick_cases("scan")
@pytest.mark.parametrize(
    "ticket",
    [{"table": "pages"}, {"changes": "pages", "snapshot": True}, {"changes": "pages", "after": 0}],
    ids=["scan", "snapshot", "changes"],
)
def test_stalled_streams_get_small_batches_instead_of_a_refusal(node, stack, ticket):
    before = resident(node)
    readers = [get(node, stack, **ticket) for _ in range(80)]
    assert bodies(readers[-1]) == bodies(readers[0]) == pages(0)["body"].to_pylist()
    assert resident(node) - before < 300 * MIB


@pytest.mark.slow
def test_a_stalled_query_returns_all_rows_or_is_refused_as_busy(node, stack):
    started = []
    for _ in range(60):
        reasons = Reasons()
        try:
            started.append((get(node, stack, [reasons], sql="select * from pages"), reasons))
        except (pa.ArrowException, flight.FlightError):
            assert reasons.seen == ["overloaded"]
    assert read(node, "pages", limit=1).num_rows == 1
    counts = set()
    for reader, reasons in started:
        try:
            counts.add(reader.read_all().num_rows)
        except (pa.ArrowException, flight.FlightError):
            assert reasons.seen == ["overloaded"]
    assert counts == {ROW_COUNT}


@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(2, 9))])
def test_small_batches_keep_all_rows_and_report_only_complete_commits(node, stack, seed):
    draw, table, model = random.Random(seed), f"mixed_{seed}", {}
    create(node, table, ["with (keep_changes = '1 hour')", "", "partitioned by (id)"][seed % 3])

    def commit():
        count, width = draw.choice([(1, 10), (3, 300_000), (500, 2000), (12_000, 2)])
        rows = {key: draw.randbytes(draw.randrange(width)).hex() for key in draw.sample(range(20_000), count)}
        write(node, table, [pa.record_batch({"id": list(rows), "body": list(rows.values())})])
        model.update(rows)
        return dict(model)

    for step in range(6):
        states = [commit()]
        if step == 3:
            act(node, "compact", {"table": table})
    session = postgres(node, stack)
    session.execute(f"begin; declare c cursor for subscribe {table}")
    rows = session.execute("fetch 1 from c").fetchall()
    states += [commit() for _ in range(6)]
    copy = {}
    while copy != model:
        rows += session.execute("fetch all from c").fetchall()
        for key, body, operation, _ in rows:
            if operation == "progress":
                assert copy in states
            else:
                copy[key] = body
        rows = []


@pytest.mark.quick_cases("3-*")
@pytest.mark.parametrize(("count", "clause"), [(3, ""), (40, ""), (12, "partitioned by (id)")])
def test_pins_scans_and_transactions_read_their_memtables_from_temporary_files(node, stack, count, clause):
    table, held = f"versions_{count}", []
    create(node, table, clause)
    for version in range(count):
        write(node, table, [pages(version)])
        session = postgres(node, stack)
        session.execute(f"begin isolation level repeatable read; select body from {table} where id = 0")
        pin = act(node, "pin", {"seconds": 600})["index"]
        stack.callback(act, node, "unpin", {"index": pin})
        held.append((session, pin, get(node, stack, table=table)))
    sql(node, f"truncate {table}")

    def spilled():
        maps = Path(f"/proc/{node.process.pid}/maps").read_text()
        return sum(
            int(end, 16) - int(start, 16)
            for start, end in re.findall(r"^(\w+)-(\w+) .*\.part \(deleted\)", maps, re.MULTILINE)
        )

    wait_until(lambda: spilled() > (count * 19 - 32) * MIB, 60, "the retained rows are in temporary files")
    for version in (0, count - 1):
        session, pin, scan = held[version]
        expected = pages(version)["body"].to_pylist()
        assert session.execute(f"select body from {table} where id = 77").fetchall() == [(expected[77],)]
        assert read(node, table, as_of=pin)["body"].to_pylist() == expected
        assert bodies(scan) == expected


@pytest.mark.slow
def test_the_history_of_a_lagging_subscriber_is_reserved_and_returned(node, stack):
    create(node, "history")
    reader = get(node, stack, changes="history")
    for version in range(12):
        write(node, "history", [pages(version)])
    assert 32 * MIB < reserved(node) < 160 * MIB
    for version in range(12):
        assert bodies(reader) == pages(version)["body"].to_pylist()
    wait_until(lambda: reserved(node) < MIB, 60, "the idle subscriber has returned its memory")


@pytest.mark.slow
@pytest.mark.parametrize("clause", ["", "partitioned by (id)"])
@pytest.mark.parametrize("shape", ["parts", "one entry"])
def test_subscribers_that_read_a_large_batch_from_the_log_get_it_or_are_refused_as_busy(tmp_path, clause, shape):
    batch = pages(0, 90_000) if shape == "parts" else pa.record_batch({"id": [0], "body": ["x" * 40 * MIB]})
    with limited(Cluster(tmp_path, size=1, flags=["--changes-memory-bytes", MIB])) as watch, ExitStack() as stack:
        (node,) = watch.cluster.nodes
        retain_log(node)
        create(node, "logged", clause)
        write(node, "logged", [batch, pages(1, 2000)])
        with ThreadPoolExecutor(60) as pool:
            assert any(list(pool.map(receives_logged_rows, [node] * 60)))
        wait_until(lambda: reserved(node) == 0, 60, "the subscribers' memory is returned")
        found = bodies(get(node, stack, changes="logged", after=0), len(batch) + 2000)
        assert sorted(found[: len(batch)]) == sorted(batch["body"].to_pylist())


@pytest.fixture
def logged_upsert(tmp_path):
    """Two nodes, and the index of a large upsert that has left their memory. Only one node has its rows' identities."""
    flags = [*placement.FLAGS, "--shard-replicas", "1", "--changes-memory-bytes", MIB]
    with limited(Cluster(tmp_path, size=1, flags=flags)) as watch:
        placement.distribute(watch.cluster, 2)
        nodes = watch.cluster.nodes
        for node in nodes:
            retain_log(node)
        columns = "site bigint, id bigint, kept bigint generated always as identity, body varchar"
        sql(nodes[0], f"create table logged ({columns}, primary key (site, id)) partitioned by (site)")
        indexes = [
            write(nodes[0], "logged", [pages(version, count).append_column("site", pa.array([0] * count))])[0]["index"]
            for version, count in enumerate([30_000, 4000, 1])
        ]
        yield nodes, indexes[0]


@pytest.mark.slow
def test_subscribers_that_resume_from_the_log_reserve_the_upserts_of_other_nodes(logged_upsert):
    nodes, _ = logged_upsert
    for node in nodes:
        with ExitStack() as stalled, ThreadPoolExecutor(60) as pool:
            assert any(list(pool.map(receives_logged_rows, [node] * 60, [stalled] * 60)))
        wait_until(lambda: sum(map(reserved, nodes)) == 0, 60, "the subscribers' memory is returned")
        with ExitStack() as stack:
            found = bodies(get(node, stack, changes="logged", after=0), 30_000)
        assert found[:30_000] == pages(0, 30_000)["body"].to_pylist()


@pytest.mark.slow
def test_a_node_that_stalls_while_it_fetches_logged_upserts_delays_no_other(logged_upsert):
    nodes, index = logged_upsert
    # This is the request of a node that has no shards.
    request = b"marble.changes/" + struct.pack("<3Q", index - 1, index, 2**64 - 1) + b'{"changes": "logged"}'
    with ExitStack() as stack:
        for node in nodes:
            channel = stack.enter_context(grpc.insecure_channel(node.endpoint, [("grpc.http2.bdp_probe", 0)]))
            do_get = channel.unary_stream("/arrow.flight.protocol.FlightService/DoGet")
            stack.callback(do_get(bytes([10, len(request)]) + request).cancel)
        wait_until(lambda: sum(map(reserved, nodes)) > 25 * MIB, 60, "the holder counts the stalled answer")
        assert all(receives_logged_rows(node) for node in nodes)


@pytest.mark.slow
@pytest.mark.parametrize("clause", ["", "partitioned by (id)"])
def test_subscribers_keep_no_large_entry_of_another_table_that_they_pass_in_the_log(tmp_path, clause):
    with limited(Cluster(tmp_path, size=1, flags=["--changes-memory-bytes", MIB])) as watch, ExitStack() as stack:
        (node,) = watch.cluster.nodes
        retain_log(node)
        for table in "small", "large":
            create(node, table, clause)
        for version, count in enumerate([1, 3000, 1000]):
            write(node, "small", [pages(version, count)])
            write(node, "large", [pa.record_batch({"id": [version], "body": ["x" * 40 * MIB]})])
        write(node, "small", [pages(3, 2000)])
        before = resident(node)
        watch.peaks.clear()
        with ThreadPoolExecutor(20) as pool:
            readers = list(pool.map(lambda _: get(node, stack, changes="small", after=0), range(20)))
            assert set(pool.map(lambda reader: len(bodies(reader, 6001)), readers)) == {6001}
        assert watch.peaks[node] - before < 400 * MIB


@pytest.mark.slow
def test_stalled_keyed_subscribers_spill_their_scratch_tables(node, stack):
    create(node, "drafts")
    sql(node, "create materialized view copies as select id, body from drafts")
    readers = [get(node, stack, changes="copies", keyed=True) for _ in range(12)]
    write(node, "drafts", [pages(0, 12_000)])
    expected = pages(0, 12_000)["body"].to_pylist()
    firsts = [bodies(reader, 1) for reader in readers]
    for first, reader in zip(firsts, readers, strict=True):
        assert first + bodies(reader, 12_000 - len(first)) == expected


@pytest.mark.slow
def test_very_wide_rows_are_sent_or_refused_as_too_large(node, stack):
    create(node, "wide")
    write(node, "wide", [pa.record_batch({"id": [size], "body": ["x" * size * MIB]}) for size in (20, 55)])
    session = postgres(node, stack)
    assert len(session.execute("select body from wide where id = 20").fetchone()[0]) == 20 * MIB
    with pytest.raises(psycopg.errors.OutOfMemory):
        session.execute("select body from wide where id = 55")
    assert read(node, "wide").num_rows == 2


@pytest.mark.slow
def test_a_subscriber_passes_the_update_of_a_very_wide_row(node, stack):
    create(node, "rewritten", "with (keep_changes = '1 hour')")
    reader = get(node, stack, changes="rewritten", previous=True)
    for letter in "ab":
        write(node, "rewritten", [pa.record_batch({"id": [1], "body": [letter * 40 * MIB]})])
        assert [body[0] for body in bodies(reader, 1)] == [letter]


@pytest.mark.slow
def test_a_table_with_many_overlapping_files_is_read_in_key_order(node, stack):
    sql(node, "create table scattered (id bigint primary key) partitioned by (id)")
    count, run_count = 1 << 20, 7
    multiples = pa.array(range(0, count * run_count, run_count))
    for run in range(run_count):
        write(node, "scattered", pa.table({"id": pc.add(multiples, run)}).to_batches(count // 4))
    ids = read(node, "scattered")["id"]
    assert len(ids) == count * run_count
    assert pc.all(pc.less(ids[:-1], ids[1:])).as_py()


def test_a_captured_system_table_is_reserved_until_its_query_ends(node, stack):
    key = [f"{'k' * 1000}{number}" for number in range(16)]
    for number in range(4):
        sql(node, f"create table listed_{number} ({' int, '.join(key)} int, primary key ({', '.join(key)}))")
    # The query returns nothing, so only the table can take memory for results.
    query = "select count(*) from marble.tables, range(1000000000000) where hash(primary_key, range) = 0"
    session = postgres(node, stack)
    session.pgconn.send_query(query.encode())
    stack.callback(session.cancel)
    wait_until(lambda: reserved(node) >= 64_000, 30, "the table is reserved")
