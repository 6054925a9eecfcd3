"""The workload of the soak: two streams, four views, a subscriber and a dashboard, with a model of their rows."""

import itertools
import random
import threading
import time
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator

import psycopg
import pyarrow as pa
from pyarrow import flight
from rig.client import connected
from rig.cluster import Node
from rig.postgres import Database
from rig.processes import wait_until
from rig.sql import Row, sql

BATCHES_PER_SECOND = 2
EVENT_BATCH_ROWS = 500
ACCOUNT_BATCH_ROWS = 50
ACCOUNT_COUNT = 2000
DEVICE_COUNT = 200
EVENT_SECONDS = 180
RECENT_SECONDS = 60
ROLLUP_SECONDS = 300
BUCKET_SECONDS = 10
#: How long expiry and the delivery of changes may lag.
PATIENCE_SECONDS = 60
INTERVAL = "refresh_interval = '1 second'"
DEFINITIONS = (
    "create table events (taken timestamptz, device bigint, value bigint, note varchar)"
    f" with (retention = '{EVENT_SECONDS} seconds', retention_column = 'taken')",
    "create table accounts (id bigint primary key, device bigint, balance bigint)",
    "create table devices (device bigint primary key, site varchar)",
    f"insert into devices select i, 's' || i % 9 from range({DEVICE_COUNT}) t(i)",
    f"create materialized view buckets with ({INTERVAL}, freeze_after = '1 minute') as"
    f" select time_bucket(interval {BUCKET_SECONDS} seconds, taken) as bucket, device, count(*) n, max(value) peak"
    " from events group by all",
    f"alter table buckets set (retention = '{ROLLUP_SECONDS} seconds', retention_column = 'bucket')",
    f"create materialized view recent with ({INTERVAL}) as select device, count(*) n, sum(value) total"
    f" from events where taken > now() - interval {RECENT_SECONDS} seconds group by all",
    f"create materialized view joined with ({INTERVAL}) as select a.*, site from accounts a join devices using (device)",
    f"create materialized view top with ({INTERVAL}) as select * from accounts order by balance desc, id limit 10",
)
#: The views, each with a column whose sum changes with its refreshes.
VIEWS = {"buckets": "peak", "recent": "total", "joined": "balance", "top": "balance"}


def connect(node: Node) -> psycopg.Connection[Row]:
    return psycopg.connect(f"postgresql://{node.endpoint}/marble", autocommit=True)


def grouped(pairs: Iterable[tuple[Row, int]], aggregate: Callable[[list[int]], int]) -> Counter[Row]:
    """Each key with the count and the aggregate of its values."""
    groups: dict[Row, list[int]] = {}
    for key, value in pairs:
        groups.setdefault(key, []).append(value)
    return Counter((*key, len(values), aggregate(values)) for key, values in groups.items())


class Pipeline:
    """A sink must deliver the view `joined` to `destination`."""

    def __init__(self, nodes: list[Node], destination: Database) -> None:
        self.nodes = nodes
        self.destination = destination
        self.errors: list[str] = []
        self.counts: dict[str, int] = {"writer": 0, "dashboard": 0, "subscriber": 0}
        self.stopped = threading.Event()
        self.clients: list[threading.Thread] = []
        #: The latest acknowledged events: the time in microseconds, the device and the value.
        self.events: deque[Row] = deque(maxlen=2 * ROLLUP_SECONDS * BATCHES_PER_SECOND * EVENT_BATCH_ROWS)
        self.accounts: dict[int, Row] = {}
        self.subscribed: Counter[Row] = Counter()
        for statement in DEFINITIONS:
            sql(nodes[0], statement)

    def start(self) -> None:
        self.clients = [self.spawn(self.write), self.spawn(self.query)]
        # The subscription ends with its node.
        self.spawn(self.subscribe)

    def stop(self) -> None:
        self.stopped.set()
        for client in self.clients:
            client.join(PATIENCE_SECONDS)
            if client.is_alive():
                self.errors.append(f"{client.name} hangs")

    def spawn(self, work: Callable[[], None]) -> threading.Thread:
        def guarded() -> None:
            try:
                work()
            except Exception as error:
                self.errors.append(f"{work.__name__} failed: {error!r}")
                self.stopped.set()

        thread = threading.Thread(target=guarded, name=work.__name__, daemon=True)
        thread.start()
        return thread

    def write(self) -> None:
        draws = random.Random(1)
        with connected(self.nodes[0]) as client:
            streams = {}

            def put(name: str, rows: list[Row], **types: pa.DataType) -> None:
                batch = pa.record_batch(list(zip(*rows, strict=True)), pa.schema(types))
                if name not in streams:
                    streams[name] = client.do_put(flight.FlightDescriptor.for_path(name), batch.schema)
                writer, results = streams[name]
                writer.write_batch(batch)
                if results.read() is None:
                    writer.close()
                    raise RuntimeError(f"the stream into {name} has ended")

            def row(first: int) -> Row:
                return first, draws.randrange(DEVICE_COUNT), draws.randrange(10**6)

            began = time.monotonic()
            while not self.stopped.wait(began + self.counts["writer"] / BATCHES_PER_SECOND - time.monotonic()):
                events = [row(now) for now in [time.time_ns() // 1000] * EVENT_BATCH_ROWS]
                noted = [(*each, draws.randbytes(16).hex()) for each in events]
                put("events", noted, taken=pa.timestamp("us", "UTC"), device=pa.int64(), value=pa.int64(), note=pa.utf8())
                self.events += events
                accounts = {key: row(key) for key in draws.sample(range(ACCOUNT_COUNT), ACCOUNT_BATCH_ROWS)}
                put("accounts", list(accounts.values()), id=pa.int64(), device=pa.int64(), balance=pa.int64())
                self.accounts |= accounts
                self.counts["writer"] += 1
            for writer, _ in streams.values():
                writer.close()

    def query(self) -> None:
        """Uses short connections, and never repeats a statement's text, so that every cache fills."""
        views = itertools.cycle(VIEWS)
        for node in itertools.cycle(self.nodes):
            with connect(node) as session:
                for view in itertools.islice(views, 2):
                    number = self.counts["dashboard"]
                    session.execute(f"select count(*) as c{number} from {view} where device <> {number}")
                    lookup = f"select balance as b{number} from accounts where id = %s"
                    session.execute(lookup, [number % ACCOUNT_COUNT], prepare=True)
                    self.counts["dashboard"] += 1
                    if self.stopped.wait(1):
                        return

    def subscribe(self) -> None:
        rows: Counter[Row] = Counter()
        with connect(self.nodes[-1]) as session:
            for *row, operation, _ in session.cursor().stream("subscribe top"):
                if operation == "progress":
                    rows = Counter({each: count for each, count in rows.items() if count})
                    self.subscribed = rows.copy()
                elif operation == "truncate":
                    rows.clear()
                else:
                    rows[tuple(row)] += -1 if operation == "delete" else 1
                    self.counts["subscriber"] += 1

    def progress(self) -> dict[str, int]:
        sums = {view: sql(self.nodes[0], f"select sum({column}) from {view}")[0][0] for view, column in VIEWS.items()}
        sums["sink"] = self.destination.value("select sum(balance) from joined")
        return self.counts | {stage: int(total or 0) for stage, total in sums.items()}

    def window(self, row_count: int, seconds: int, read_after: float) -> list[Row]:
        """The events of a sliding window. Its cutoff isn't known exactly, so any plausible row count is accepted."""
        cutoffs = time.time() - seconds, read_after - seconds - PATIENCE_SECONDS
        least, most = (sum(taken > cutoff * 10**6 for taken, _, _ in self.events) for cutoff in cutoffs)
        return list(self.events)[len(self.events) - min(max(row_count, least), most) :]

    def wrong_windows(self, node: Node) -> Iterator[str]:
        now = time.time()
        found = sql(node, "select epoch_us(taken), device, value from events")
        if Counter(found) != Counter(self.window(len(found), EVENT_SECONDS, now)):
            yield "events"
        found = sql(node, "select device, n, total from recent")
        events = self.window(sum(each[1] for each in found), RECENT_SECONDS, now)
        if Counter(found) != grouped((((device,), value) for _, device, value in events), sum):
            yield "recent"
        found = sql(node, "select epoch_us(bucket), device, n, peak from buckets")
        events = self.window(sum(each[2] for each in found), ROLLUP_SECONDS - BUCKET_SECONDS, now)
        width = BUCKET_SECONDS * 10**6
        if Counter(found) != grouped((((taken - taken % width, device), value) for taken, device, value in events), max):
            yield "buckets"

    def wrong_results(self) -> Iterator[str]:
        """After `stop`, names whatever differs from the acknowledged writes."""
        for view in VIEWS:
            sql(self.nodes[0], f"refresh materialized view {view}")
        accounts = Counter(self.accounts.values())
        joined = Counter((*each, f"s{each[1] % 9}") for each in accounts)
        top = Counter(sorted(accounts, key=lambda each: (-each[2], each[0]))[:10])
        for node in self.nodes:
            expected = {"accounts": accounts, "joined": joined, "top": top}
            wrong = [name for name, rows in expected.items() if Counter(sql(node, f"from {name}")) != rows]
            yield from (f"{name} on node {node.number}" for name in (*wrong, *self.wrong_windows(node)))
        for name, agrees in {
            "the subscriber": lambda: self.subscribed == top,
            "the sink": lambda: Counter(self.destination.sql("select id, device, balance, site from joined")) == joined,
        }.items():
            try:
                wait_until(agrees, PATIENCE_SECONDS, f"{name} has all changes")
            except TimeoutError:
                yield name
