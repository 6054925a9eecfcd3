"""SQL on a cluster of three nodes, against DuckDB in the client's own process over a Parquet file of the same rows."""

import base64
import json
import os
import statistics
import subprocess
import tempfile
import threading
import time
import venv
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

import adbc_driver_flightsql.dbapi as adbc
import duckdb
import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
from pyarrow import flight
from rig.cluster import Cluster
from rig.processes import ROOT

from .cells import Goal, capitalized, column, markdown, measure_row, ratio_row, scaled
from .results import Parts

ROWS = 10_000_000
BATCH_ROWS = 50_000
SYMBOLS = 500
QUERIES = {
    "group by a text, with a sum and a mean": (
        "select symbol, count(*), sum(price), avg(price) from trades group by symbol order by symbol"
    ),
    "1 % of the rows by a value": "select * from trades where price > 99",
    "join with 500 rows, and group": (
        "select sector, sum(price) from trades join symbols using (symbol) group by sector order by sector"
    ),
    "the 10 rows with the highest price": "select * from trades order by price desc, id limit 10",
    "count": "select count(*) from trades",
}
CATALOG_TABLES = 2000
CATALOG_QUERIES = [
    "show tables",
    "select * from information_schema.tables",
    "select * from information_schema.columns",
    "pragma table_info('table_7')",
    "describe table_7",
    "select * from missing",
]
#: TPC-H's tables, with their primary keys.
KEYS = {
    "customer": "c_custkey",
    "lineitem": "l_orderkey,l_linenumber",
    "nation": "n_nationkey",
    "orders": "o_orderkey",
    "part": "p_partkey",
    "partsupp": "ps_partkey,ps_suppkey",
    "region": "r_regionkey",
    "supplier": "s_suppkey",
}


def trades() -> pa.Table:
    random = np.random.default_rng(1)
    names = pa.array([f"S{number:03}" for number in range(SYMBOLS)])
    return pa.table(
        {
            "id": np.arange(ROWS),
            "symbol": names.take(pa.array(random.integers(0, SYMBOLS, ROWS))),
            "price": random.random(ROWS) * 100,
            "at": pa.array(np.arange(ROWS) * 1000, pa.timestamp("us")),
        }
    )


def symbols() -> pa.Table:
    names = [f"S{number:03}" for number in range(SYMBOLS)]
    return pa.table({"symbol": names, "sector": [number % 11 for number in range(SYMBOLS)]})


def write(client: flight.FlightClient, name: str, rows: pa.Table, key: str) -> float:
    """Writes a table, and says how many bytes a second that were."""
    schema = rows.schema.with_metadata({"marble.primary_key": key})
    began = time.perf_counter()
    writer, results = client.do_put(flight.FlightDescriptor.for_path(name), schema)

    def receive() -> None:
        while results.read() is not None:
            pass

    drain = threading.Thread(target=receive)
    drain.start()
    writer.write_table(rows.cast(schema), max_chunksize=BATCH_ROWS)
    writer.done_writing()
    drain.join()
    writer.close()
    return rows.nbytes / (time.perf_counter() - began)


def timed(body: Callable[[], object], count: int = 3) -> float:
    """Milliseconds: the median of some runs."""
    times = []
    for _ in range(count):
        began = time.perf_counter()
        body()
        times.append(1000 * (time.perf_counter() - began))
    return statistics.median(times)


def settle(cluster: Cluster) -> None:
    """Waits until the nodes have merged what was written, as the peer's rows are at rest too."""

    def used() -> float:
        ticks = 0
        for node in cluster.nodes:
            ticks += sum(map(int, Path(f"/proc/{node.process.pid}/stat").read_text().rsplit(")", 1)[1].split()[11:13]))
        return ticks / os.sysconf("SC_CLK_TCK")

    for _ in range(60):
        before = used()
        time.sleep(1)
        if used() - before < 0.1:
            return


def compare(query: str, cursor: Any, peer: duckdb.DuckDBPyConnection) -> dict[str, float]:
    return {
        "ours": timed(lambda: cursor.execute(query).fetch_arrow_table()),
        "peer": timed(lambda: peer.sql(query).to_arrow_table()),
    }


def rate(location: str, body: Callable[[flight.FlightClient, int], None]) -> float:
    """How often 64 clients do something in a second, each one after the other."""
    counts = [0] * 64
    end = time.perf_counter() + 5

    def repeat(worker: int) -> None:
        with flight.connect(location) as client:
            while time.perf_counter() < end:
                body(client, worker * 1_000_000 + counts[worker])
                counts[worker] += 1

    threads = [threading.Thread(target=repeat, args=(worker,)) for worker in range(64)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return sum(counts) / 5


def single_rows(location: str) -> dict[str, float]:
    """Latencies in milliseconds, and rows a second."""
    found = {}
    with flight.connect(location) as client:
        found["an empty action"] = timed(
            lambda: list(client.do_action(flight.Action("health", b"{}"))), 500
        )
        numbers = iter(range(1000, 10_000))

        def read() -> None:
            ticket = {"sql": "select * from trades where id = ?", "params": [next(numbers)]}
            client.do_get(flight.Ticket(json.dumps(ticket).encode())).read_all()

        found["select … where id = ?, as a ticket"] = timed(read, 500)
    with adbc.connect(location, autocommit=True) as connection, connection.cursor() as cursor:
        found["the same, prepared, with ADBC"] = timed(
            lambda: cursor.execute(
                "select * from trades where id = ?", (next(numbers),)
            ).fetchall(),
            500,
        )
        cursor.execute("create table singles (id bigint primary key, price double)")
    schema = pa.schema([("id", pa.int64()), ("price", pa.float64())])

    def put(client: flight.FlightClient, number: int) -> None:
        writer, results = client.do_put(flight.FlightDescriptor.for_path("singles"), schema)
        writer.write_batch(pa.record_batch([[number], [1.0]], schema=schema))
        results.read()
        writer.close()

    def insert(client: flight.FlightClient, number: int) -> None:
        ticket = {"sql": "insert into singles values (?, 1.0)", "params": [-1 - number]}
        client.do_get(flight.Ticket(json.dumps(ticket).encode())).read_all()

    found["do_put of one row, 64 clients, rows a second"] = rate(location, put)
    found["insert of one row, 64 clients, rows a second"] = rate(location, insert)
    return found


def catalog() -> dict[str, float]:
    """Milliseconds of catalog queries, on a cluster with many tables of ten columns."""
    types = [pa.int64(), pa.utf8(), pa.float64(), pa.timestamp("us"), pa.decimal128(12, 2)]
    with (
        tempfile.TemporaryDirectory(dir=ROOT / "bench-results") as directory,
        Cluster(Path(directory)) as cluster,
        flight.connect(cluster.leader().location) as client,
    ):

        def create(number: int) -> None:
            schema = pa.schema((f"column_{number}_{each}", types[each % len(types)]) for each in range(10))
            encoded = base64.b64encode(schema.serialize().to_pybytes()).decode()
            body = {"table": f"table_{number}", "schema": encoded, "primary_key": schema.names[:1]}
            list(client.do_action(flight.Action("create_table", json.dumps(body).encode())))

        def ask(query: str) -> None:
            try:
                client.do_get(flight.Ticket(json.dumps({"sql": query}).encode())).read_all()
            except KeyError:
                if not query.endswith("missing"):
                    raise

        with ThreadPoolExecutor(8) as pool:
            list(pool.map(create, range(CATALOG_TABLES)))
        ask("select 1")
        return {query: timed(partial(ask, query), 9) for query in CATALOG_QUERIES}


#: Run by the DuckDB that the extension on PyPI is for.
GENERATOR = """
import sys, duckdb, duckdb_extension_tpch as tpch
connection = duckdb.connect(config={"allow_unsigned_extensions": True})
folder = f"{tpch.__path__[0]}/extensions/v{duckdb.__version__}"
connection.execute(f"load '{folder}/tpch.duckdb_extension'; call dbgen(sf = {sys.argv[2]})")
for table in [*sys.argv[3:], "tpch_queries()"]:
    name = table.removesuffix("()")
    connection.execute(f"copy (from {table}) to '{sys.argv[1]}/{name}.parquet'")
"""


def generate(scale: float = 1) -> Path:
    """The folder with TPC-H's tables at a scale, and its queries, as Parquet files."""
    folder = ROOT / ".build" / "tpch"
    data = folder / f"scale-{scale:g}"
    if not (data / "tpch_queries.parquet").exists():
        venv.create(folder / "venv", with_pip=True)
        python = str(folder / "venv" / "bin" / "python")
        packages = ["duckdb==1.5.5", "duckdb-extension-tpch==1.5.5"]
        subprocess.run([python, "-m", "pip", "install", "--quiet", *packages], check=True)
        data.mkdir(exist_ok=True)
        subprocess.run([python, "-c", GENERATOR, str(data), str(scale), *KEYS], check=True)
    return data


def measure() -> dict[str, Any]:
    rows = trades()
    folder = ROOT / "bench-results"
    folder.mkdir(exist_ok=True)
    with (
        tempfile.TemporaryDirectory(dir=folder) as directory,
        Cluster(Path(directory)) as cluster,
    ):
        location = cluster.leader().location
        pq.write_table(rows, f"{directory}/trades.parquet")
        peer = duckdb.connect()
        peer.execute(f"create view trades as from '{directory}/trades.parquet'")
        peer.register("symbols", symbols())
        with (
            flight.connect(location) as client,
            adbc.connect(location, autocommit=True) as connection,
            connection.cursor() as cursor,
        ):
            put = write(client, "trades", rows, "id")
            write(client, "symbols", symbols(), "symbol")
            part = rows.slice(0, ROWS // 10)
            began = time.perf_counter()
            cursor.adbc_ingest("ingested", part.to_reader(BATCH_ROWS), mode="create")
            ingest = part.nbytes / (time.perf_counter() - began)
            settle(cluster)
            return {
                "analytics": {
                    name: compare(query, cursor, peer) for name, query in QUERIES.items()
                },
                "single": single_rows(location),
                "put_bytes_per_s": put,
                "ingest_bytes_per_s": ingest,
            }


def run(rounds: int) -> list[dict[str, Any]]:
    return [{**measure(), "catalog": catalog()} for _ in range(rounds)]


def statement_table(parts: Parts) -> str:
    runs = parts["sql"]["runs"]
    queries = []
    for name in QUERIES:
        ours, peer = (column(runs, "analytics", name, side) for side in ("ours", "peer"))
        queries.append(ratio_row(capitalized(name), ours, peer, None if name == "count" else Goal("≤", 1.5, "×")))
    action, ticket, prepared, puts, inserts = (
        column(runs, "single", name)
        for name in (
            "an empty action",
            "select … where id = ?, as a ticket",
            "the same, prepared, with ADBC",
            "do_put of one row, 64 clients, rows a second",
            "insert of one row, 64 clients, rows a second",
        )
    )
    ingested, put = (scaled(column(runs, key), 1e-6) for key in ("ingest_bytes_per_s", "put_bytes_per_s"))
    calls = [
        ratio_row("Select by key as a ticket, against an empty action, p50 ms", ticket, action, Goal("≤", 3, "×")),
        ratio_row("The same, prepared, in ADBC's three calls", prepared, action),
        ratio_row("Single-row `INSERT` by 64 clients, against `do_put`, rows/s", inserts, puts, Goal("≥", 0.7, "×")),
        ratio_row("ADBC bulk ingestion, against `do_put`, MB/s", ingested, put, Goal("≥", 0.8, "×")),
    ]
    return "\n\n".join([
        markdown(["Query", "MarbleDB, ms", "DuckDB, ms", "Ratio", "Goal"], queries),
        markdown(["Operation", "SQL", "Baseline", "Ratio", "Goal"], calls),
    ])


def catalog_table(parts: Parts) -> str:
    goals = {"show tables": Goal("≤", 200)}
    rows = [
        measure_row(f"`{query}`", column(parts["sql"]["runs"], "catalog", query), goals.get(query))
        for query in CATALOG_QUERIES
    ]
    return markdown([f"{CATALOG_TABLES:,} tables", "Time, ms", "Goal"], rows)


def table(parts: Parts) -> str:
    return f"{statement_table(parts)}\n\n{catalog_table(parts)}"
