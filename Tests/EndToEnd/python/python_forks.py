"""Programs that fork: `python_forks.py NODES PREFIX SCENARIO…`. pytest's own process has Flight clients, so it can't."""

import contextlib
import ctypes
import faulthandler
import gc
import multiprocessing
import os
import signal
import sys
import threading

import marbledb
import pyarrow as pa
from marbledb import _channel
from pyarrow import flight


def in_child(function, fork=os.fork):
    """The child unwinds its stack and runs its exit handlers, as a Gunicorn worker does."""
    if (child := fork()) == 0:
        signal.alarm(60)
        function()
        sys.exit()
    assert os.waitpid(child, 0)[1] == 0


def refused(*functions, error=marbledb.ForkError):
    for function in functions:
        try:
            function()
        except error as raised:
            assert "fork" in str(raised)
        else:
            raise AssertionError("the call succeeded")


def connect():
    return marbledb.connect(NODES)


def numbers():
    return sorted(db.read(TABLE)["n"].to_pylist())


def work(number):
    db.write(TABLE, {"n": [number]})
    return connect().sql("select ?", [number])[0][0].as_py()


def pool():
    with multiprocessing.get_context("fork").Pool(2, maxtasksperchild=1) as workers:
        assert workers.map(work, [1, 2, 3, 4]) == [1, 2, 3, 4]
    in_child(lambda: (work(5), in_child(lambda: work(6)), work(7)))
    assert numbers() == list(range(8))


def retained_errors():
    kept = [db.scan(TABLE), db.subscribe(TABLE)]
    kept[0].read_all()
    kept[1].close()
    for call in (
        lambda: db.write(TABLE, {"other": [1]}),
        lambda: db.write_tables({"missing": {"n": [1]}}),
        lambda: db.cursor().executemany(f"insert into {TABLE} values (?)", [["x"], ["y"]]),
        lambda: db.sql("from missing"),
        lambda: db.scan("missing"),
        lambda: next(db.subscribe(TABLE, after=10**9)),
    ):
        try:
            call()
        except marbledb.Error as error:
            kept.append(error)
    assert len(kept) == 8
    in_child(lambda: work(1))


def parent_state():
    def child():
        refused(lambda: cursor.execute("select 1"), db.commit)
        refused(lambda: db.sql("drop table mine"), error=marbledb.SessionLostError)
        db.sql("create temp table mine as select 2 as n")
        assert numbers() == [0]

    db.sql("create temp table mine as select 1 as n")
    with db.snapshot() as index:
        cursor = db.cursor().execute(f"insert into {TABLE} values (1)")
        in_child(child)
        in_child(lambda: None)
        db.commit()
        assert db.read(TABLE, as_of=index).num_rows == 1
    assert numbers() == [0, 1] and db.sql("from mine").to_pydict() == {"n": [1]}


def open_streams():
    def frames():
        yield {"n": [1]}
        in_child(lambda: refused(connect, numbers, scan.read_all, lambda: next(changes)))
        in_child(lambda: None)
        yield {"n": [2]}

    with db.subscribe(TABLE) as changes:
        scan = db.scan(TABLE)
        db.write(TABLE, frames())
        assert next(changes).rows["n"][0].as_py() == 1 and scan.read_all().num_rows == 1
    in_child(lambda: work(3))
    assert numbers() == [0, 1, 2, 3]


@contextlib.contextmanager
def background(function, stop):
    thread = threading.Thread(target=function, daemon=True)
    thread.start()
    yield
    stop()
    thread.join()


def busy_threads():
    def query():
        while not done.is_set():
            db.sql("select ?", [b"prepared"])
            connect().close()

    done = threading.Event()
    with background(query, done.set):
        for _ in range(3):
            in_child(lambda: work(1))
    changes = db.subscribe(TABLE)
    with background(lambda: list(changes), changes.close):
        in_child(lambda: refused(connect))


def own_flight_client():
    _channel._WAIT_SECONDS = 0.01
    client = flight.connect(f"grpc://{NODES}")
    client.list_actions()
    in_child(lambda: (refused(connect, numbers), os._exit(0)))
    assert client.list_actions() and numbers() == [0]


def other_grpc():
    os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"  # grpcio's own handlers can crash the child.
    import grpc

    in_child(lambda: None)
    with grpc.insecure_channel(NODES) as channel:
        grpc.channel_ready_future(channel).result()
        in_child(lambda: (work(1), os._exit(0)))
    assert numbers() == [0, 1]


def older_pyarrow():
    _channel._CAN_RESTART = False
    in_child(lambda: refused(connect, numbers))
    assert numbers() == [0]


def without_handlers():
    in_child(lambda: refused(connect, numbers), fork=ctypes.PyDLL(None).fork)
    assert numbers() == [0]


if __name__ == "__main__":
    NODES, PREFIX, *SCENARIOS = sys.argv[1:]
    faulthandler.register(signal.SIGALRM, chain=True)
    _channel._WAIT_SECONDS = 30  # For a loaded machine.
    # Each child would otherwise traverse all modules when it exits. The first array makes pyarrow import pandas.
    pa.array([0])
    gc.freeze()
    for scenario in SCENARIOS:
        TABLE = f"{PREFIX}_{scenario}"
        with connect() as db:
            db.write(TABLE, {"n": [0]})
            globals()[scenario]()
