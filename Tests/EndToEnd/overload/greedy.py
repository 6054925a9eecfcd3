"""The kinds of greedy client.

Each is a generator that receives a `Client`, the `Ledger` and a size in KiB. At its `yield`, the client becomes idle and keeps
what it has opened. The rest runs when its wave ends.
"""

import contextlib
import functools
import json
import random
import select
from collections.abc import Callable
from dataclasses import dataclass

import pyarrow as pa
from pyarrow import flight

#: The table `pages` has this many rows of 1 KiB.
PAGE_COUNT = 20_000
#: Pairs of a number of clients and a size in KiB.
TEXTS = [(2, 30 << 10), (3, 8 << 10), (12, 2 << 10), (40, 256)]
UPLOADS = [(2, 200 << 10), (40, 30 << 10), (12, 40 << 10), (100, 4 << 10)]
BUFFERS = [(12, 30 << 10), (60, 8 << 10), (300, 1 << 10)]
READERS = [(40, 0), (150, 0), (300, 0)]


@dataclass(frozen=True)
class Kind:
    run: Callable
    shapes: list
    #: Whether one client accumulates memory, so that even an otherwise idle node may be too busy for it.
    hoards: bool


KINDS = {}


def kind(shapes, hoards=False):
    def register(run):
        KINDS[run.__name__] = Kind(run, shapes, hoards)

    return register


@functools.lru_cache(4)
def bodies(count):
    """Strings of 1 KiB that do not compress well."""
    text = random.Random(count).randbytes(512 * count).hex().encode()
    return pa.Array.from_buffers(pa.binary(1024), count, [None, pa.py_buffer(text)]).cast(pa.binary()).cast(pa.string())


def rows(batch, body):
    return pa.record_batch({"batch": pa.repeat(batch, len(body)), "n": pa.array(range(len(body))), "body": body})


def csv_chunks(batch, count):
    for first in range(0, count, 128):
        part = bodies(count)[first : first + 128].to_pylist()
        yield "".join(f"{batch},{n},{body}\n" for n, body in enumerate(part, first)).encode()


def in_list(kib):
    """A query that counts one row."""
    return (
        "select count(*) n from pages where id in (" + "".join(f"{n}," for n in range(10**6, 10**6 + 128)) * kib + "1)"
    )


def put(client, batch, **options):
    call = flight.FlightCallOptions(write_options=pa.ipc.IpcWriteOptions(**options))
    writer, _ = client.flight().do_put(flight.FlightDescriptor.for_path("uploads"), batch.schema, call)
    with writer:
        writer.write_batch(batch)


def send_chunks(session, stream, chunks):
    for chunk in chunks:
        stream.write(chunk)
        # libpq would otherwise buffer the whole upload.
        while session.pgconn.flush():
            poll = select.poll()
            poll.register(session.fileno(), select.POLLOUT)
            poll.poll(1000)


def copy(session, batch, count):
    with session.cursor().copy("copy uploads from stdin (format csv)") as stream:
        send_chunks(session, stream, csv_chunks(batch, count))


# Long statements


@kind(TEXTS)
def postgres_long_insert(client, ledger, kib):
    with ledger.write(client, kib * 50) as batch:
        client.postgres().execute(
            "insert into uploads values " + ",".join(f"({batch},{n},'abcde')" for n in range(kib * 50))
        )
    yield


@kind(TEXTS)
def postgres_long_query(client, ledger, kib):
    assert client.postgres().execute(in_list(kib)).fetchall() == [(1,)]
    yield


@kind(TEXTS)
def flight_long_query(client, ledger, kib):
    assert client.get(sql=in_list(kib)).read_all().to_pylist() == [{"n": 1}]
    yield


@kind(TEXTS)
def flight_sql_long_query(client, ledger, kib):
    cursor = client.flight_sql()
    cursor.execute(in_list(kib))
    assert cursor.fetchall() == [(1,)]
    yield


@kind(TEXTS)
def http_long_query(client, ledger, kib):
    assert json.load(client.http_sql(in_list(kib)))[0]["body"]["rows"] == [{"n": 1}]
    yield


@kind([(30, 1 << 10), (100, 256)], hoards=True)
def postgres_prepared_statements(client, ledger, kib):
    session = client.postgres()
    for n in range(40):
        assert session.execute(f"select {n} /* {'x' * (kib << 10)} */", prepare=True).fetchall() == [(n,)]
    yield


# Large parameters


@kind(BUFFERS)
def postgres_parameter(client, ledger, kib):
    assert client.postgres().execute("select length(%s::text)", ["x" * (kib << 10)]).fetchall() == [(kib << 10,)]
    yield


@kind(TEXTS)
def postgres_array_parameter(client, ledger, kib):
    ids = "{" + "1000000," * (kib * 128) + "1}"
    assert client.postgres().execute("select count(*) from pages where id = any(%s::bigint[])", [ids]).fetchall() == [
        (1,)
    ]
    yield


@kind(BUFFERS)
def flight_parameter(client, ledger, kib):
    assert client.get(sql="select length(?) n", params=["x" * (kib << 10)]).read_all().to_pylist() == [{"n": kib << 10}]
    yield


@kind(UPLOADS[1:])
def flight_sql_executemany(client, ledger, kib):
    with ledger.write(client, kib) as batch:
        client.flight_sql().executemany("insert into uploads values (?, ?, ?)", rows(batch, bodies(kib)))
    yield


# Uploads


@kind(UPLOADS)
def flight_upload(client, ledger, kib):
    with ledger.write(client, kib) as batch:
        put(client, rows(batch, bodies(kib)))
    yield


@kind(UPLOADS)
def flight_compressed_upload(client, ledger, kib):
    with ledger.write(client, kib) as batch:
        put(client, rows(batch, pa.repeat("x" * 1024, kib)), compression="zstd")
    yield


@kind(UPLOADS)
def flight_dictionary_upload(client, ledger, kib):
    with ledger.write(client, kib) as batch:
        put(client, rows(batch, pa.DictionaryArray.from_arrays(pa.repeat(0, kib), bodies(1))))
    yield


@kind(UPLOADS)
def flight_stream(client, ledger, kib):
    body = bodies(kib // 16)
    batches = [ledger.begin(len(body)) for _ in range(16)]
    writer, results = client.flight().do_put(flight.FlightDescriptor.for_path("uploads"), rows(0, body).schema)
    with writer:
        for batch in batches:
            writer.write_batch(rows(batch, body))
        for batch in batches:
            if results.read() is None:
                return
            ledger.acknowledge(batch)
        yield


@kind(UPLOADS)
def flight_sql_ingestion(client, ledger, kib):
    with ledger.write(client, kib) as batch:
        client.flight_sql().adbc_ingest("uploads", rows(batch, bodies(kib)), mode="append")
    yield


@kind(UPLOADS)
def http_upload(client, ledger, kib):
    with ledger.write(client, kib) as batch:
        client.http("/api/tables/uploads?format=csv", b"".join([b"batch,n,body\n", *csv_chunks(batch, kib)]))
    yield


@kind(UPLOADS)
def postgres_copy(client, ledger, kib):
    with ledger.write(client, kib) as batch:
        copy(client.postgres(), batch, kib)
    yield


@kind(BUFFERS)
def postgres_stalled_copy(client, ledger, kib):
    session = client.postgres()
    with ledger.write(client, kib) as batch, session.cursor().copy("copy uploads from stdin (format csv)") as stream:
        send_chunks(session, stream, csv_chunks(batch, kib))
        yield


@kind(UPLOADS)
def postgres_merge(client, ledger, kib):
    with ledger.write(client, kib) as batch:
        client.postgres().execute(
            f"merge into uploads using range({kib}) source(i) on batch = {batch} and n = i "
            f"when not matched then insert values ({batch}, i, repeat(sha256(i::varchar), 16))"
        )
    yield


# Open transactions


@kind(BUFFERS)
def postgres_late_commit(client, ledger, kib):
    session = client.postgres()
    with ledger.write(client, kib) as batch:
        session.execute("begin")
        copy(session, batch, kib)
        yield
        session.execute("commit")


@kind(BUFFERS)
def postgres_abandoned_transaction(client, ledger, kib):
    session = client.postgres()
    session.execute("begin")
    copy(session, ledger.begin(0), kib)
    yield


@kind(BUFFERS)
def flight_transaction(client, ledger, kib):
    transaction = client.get(sql="begin").read_all()[0][0].as_py()
    try:
        insert = f"insert into uploads select {ledger.begin(0)}, i, repeat('x', 1024) from range({kib}) t(i)"
        client.get(sql=insert, transaction=transaction).read_all()
        yield
    finally:
        client.get(sql="rollback", transaction=transaction).read_all()


# Unread results and idle cursors


@kind(READERS)
def postgres_unread_result(client, ledger, kib):
    client.postgres().pgconn.send_query(b"select * from pages")
    yield


@kind(READERS)
def postgres_unread_copy(client, ledger, kib):
    client.postgres().pgconn.send_query(b"copy pages to stdout")
    yield


@kind(READERS)
def flight_unread_scan(client, ledger, kib):
    reader = client.get(table="pages")
    yield
    assert sum(len(chunk.data) for chunk in reader) == PAGE_COUNT


@kind(READERS)
def flight_unread_result(client, ledger, kib):
    client.get(sql="select id + 1, body from pages")
    yield


@kind(READERS)
def http_unread_result(client, ledger, kib):
    client.http_sql("select * from pages where id < 6000")
    yield


@kind([(1, 0), (3, 0), (10, 0)], hoards=True)
def postgres_idle_cursors(client, ledger, kib):
    session = client.postgres()
    session.execute("begin")
    for n in range(60):
        session.execute(f"declare c{n} cursor for select * from pages; fetch 10 from c{n}")
    yield


@kind(READERS)
def postgres_idle_cursor(client, ledger, kib):
    session = client.postgres()
    session.execute("begin; declare c cursor for select * from pages; fetch 10 from c")
    yield
    assert session.execute("fetch 3000 from c").rowcount == 3000


# Stalled subscribers


@kind(READERS)
def postgres_subscriber(client, ledger, kib):
    client.postgres().execute("begin; declare c cursor for subscribe pages; fetch 100 from c")
    yield


@kind(READERS)
def flight_subscriber(client, ledger, kib):
    client.get(changes="pages", snapshot=True)
    yield


@kind(READERS)
def flight_lagging_subscriber(client, ledger, kib):
    client.get(changes="uploads")
    yield


# Slow queries and idle connections


@kind(READERS)
def postgres_slow_query(client, ledger, kib):
    client.postgres().pgconn.send_query(b"select pg_sleep(3600)")
    yield


@kind([(4, 0), (20, 0)])
def flight_impatient_query(client, ledger, kib):
    ticket = flight.Ticket(json.dumps({"sql": "select sum(hash(i)) from range(1000000000000) t(i)"}))
    with contextlib.suppress(flight.FlightTimedOutError):
        client.flight().do_get(ticket, flight.FlightCallOptions(timeout=1)).read_all()
    yield


@kind([(4, 200 << 10), (40, 30 << 10)])
def postgres_large_grouping(client, ledger, kib):
    query = f"select count(distinct repeat(sha256(i::varchar), 16)) from range({kib}) t(i)"
    assert client.postgres().execute(query).fetchall() == [(kib,)]
    yield


@kind([(300, 0), (500, 0)])
def postgres_idle_connection(client, ledger, kib):
    client.postgres()
    yield


@kind([(300, 0), (500, 0)])
def flight_idle_connection(client, ledger, kib):
    client.get(table="pages", limit=1).read_all()
    yield
