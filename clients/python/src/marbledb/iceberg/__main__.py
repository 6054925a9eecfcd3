"""The command line of the Iceberg sink."""

import argparse
import ctypes
import logging
import os
import platform
import signal
import sys
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import replace
from functools import partial
from pathlib import Path

import pyarrow as pa

from .._cluster import Cluster
from .._settings import Settings
from ..errors import Error
from ._feed import WINDOW_BYTES
from ._hold import Holds
from ._progress import Progress
from ._request import Request, SinkError

_M_ARENA_MAX = -8


class _WithoutPandas:
    def find_spec(self, name: str, path: object, target: object = None) -> None:
        if name == "pandas":
            raise ModuleNotFoundError("the sink does not use pandas", name=name)


def _limit_memory() -> None:
    """Allocators would keep freed memory for each thread, and pyarrow would load pandas without needing it."""
    pa.set_memory_pool(pa.system_memory_pool())
    if platform.libc_ver()[0] == "glibc":
        ctypes.CDLL(None).mallopt(_M_ARENA_MAX, 1)
    sys.meta_path.insert(0, _WithoutPandas())


def _parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m marbledb.iceberg",
        description="Continuously delivers a table or view to Apache Iceberg, exactly once.",
        epilog="The catalog's address and credentials come from .pyiceberg.yaml, or from variables such as "
        "PYICEBERG_CATALOG__LAKE__URI. The command runs until it receives SIGINT or SIGTERM.",
        allow_abbrev=False,
    )
    add = parser.add_argument
    add("--catalog", help="The catalog's name in pyiceberg's configuration (default: its default catalog).")
    add("--table", help="The table or materialized view to deliver.")
    add("--target", metavar="NAMESPACE.TABLE", help="The Iceberg table, which is created unless it exists.")
    add("--name", required=True, help="The sink's name, under which the cluster retains its changes.")
    add(
        "--mode",
        choices=["append", "changes", "upsert"],
        help="append adds new rows, and stops at an update or delete; changes logs every change; upsert keeps a small "
        "target equal to the table. Only upsert follows expiry (default: append, or upsert with --key).",
    )
    add("--key", metavar="COLUMNS", help="The columns that identify a row (default: the table's or view's key).")
    add("--commit-interval", metavar="SECONDS", type=float, default=60, help="The time between commits (default: 60).")
    add(
        "--expire-snapshots-after",
        metavar="SECONDS",
        type=float,
        help="Expire the target's snapshots at this age (default: only if it has history.expire.* properties).",
    )
    add("--recopy", action="store_true", help="Continue from a new snapshot. Only upsert deletes the target's rows.")
    add("--append-to-existing", action="store_true", help="Let a new sink append all rows to a target that has rows.")
    add("--ignore-deletes", action="store_true", help="With --mode append, skip deletes instead of stopping.")
    add(
        "--append-rewrites",
        action="store_true",
        help="With --ignore-deletes, neither stop nor warn at a migration, copy or rebuild that changes rows.",
    )
    add("--once", action="store_true", help="Deliver what is committed, and exit.")
    add("--remove", action="store_true", help="Remove the sink, release its retained changes, and exit.")
    add("--endpoint", action="append", help="Nodes as HOST:PORT, separated by commas (default: MARBLE_CONNECT, or localhost:5001).")
    add = parser.add_argument_group("TLS and credentials for MarbleDB").add_argument
    add("--tls", action="store_true", help="Connect with TLS, verifying nodes against the system trust store.")
    add_file = partial(add, metavar="FILE", type=Path)
    add_file("--tls-root", help="Connect with TLS, verifying nodes against these CA certificates (PEM).")
    add_file("--tls-cert", help="The client certificate for mutual TLS (PEM); requires --tls-key.")
    add_file("--tls-key", help="The private key of the client certificate (PEM).")
    add_file("--token-file", help="A file that contains the bearer token; overrides MARBLE_TOKEN.")
    options = parser.parse_args()
    if options.remove and (options.recopy or options.once):
        parser.error("--remove excludes --recopy and --once")
    parts = (options.target or "").split(".")
    if not options.remove and not (options.table and len(parts) > 1 and all(parts)):
        parser.error("--table TABLE and --target NAMESPACE.TABLE are required")
    if not 0 <= options.commit_interval <= 86400:
        parser.error("--commit-interval must be between 0 and 86400 seconds")
    if not 0 <= (options.expire_snapshots_after or 0) <= 1e10:
        parser.error("--expire-snapshots-after must be between 0 and 10000000000 seconds")
    options.mode = options.mode or ("append" if options.key is None else "upsert")
    if options.append_to_existing and options.mode == "upsert":
        parser.error("--append-to-existing requires --mode append or --mode changes")
    if options.append_rewrites and not options.ignore_deletes:
        parser.error("--append-rewrites requires --ignore-deletes")
    if options.ignore_deletes and options.mode != "append":
        parser.error("--ignore-deletes requires --mode append")
    return options


def _read_token(path: Path) -> str:
    try:
        return path.read_text("ascii", errors="replace")
    except OSError as error:
        raise SinkError(f"can't read --token-file: {error.strerror}") from None


def _settings(options: argparse.Namespace) -> Settings:
    return Settings.of(
        ",".join(options.endpoint or [os.environ.get("MARBLE_CONNECT") or "localhost:5001"]),
        token=partial(_read_token, options.token_file) if options.token_file else os.getenv("MARBLE_TOKEN") or None,
        tls=options.tls or None,
        tls_root_certs=options.tls_root,
        tls_cert=options.tls_cert,
        tls_key=options.tls_key,
        timeout=30,
        retry_seconds=2,
    )


def _run(options: argparse.Namespace) -> None:
    cluster = Cluster(replace(_settings(options), window_bytes=WINDOW_BYTES))
    progress = Progress(cluster, options.name, options.commit_interval)
    if options.remove:
        Holds(cluster, options.name).remove()
        progress.remove()
        print(f'the sink "{options.name}" is removed; the delivered rows remain', flush=True)
        return
    signals: list[int] = []
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, lambda received, _: signals.append(received))
    try:
        from ._sink import Sink
    except ImportError as error:
        raise SinkError(f"{error}; install the package with its extra, as marbledb[iceberg]") from None
    except Exception as error:
        # pyiceberg parses its configuration when it is imported, and the parser's message quotes the file.
        raise SinkError(f"pyiceberg failed to load ({type(error).__name__}); check .pyiceberg.yaml") from None
    request = Request(
        name=options.name,
        table=options.table,
        catalog=options.catalog,
        target=options.target,
        mode=options.mode,
        key=None if options.key is None else [each.lstrip() for each in options.key.split(",") if each],
        commit_seconds=options.commit_interval,
        recopies=options.recopy,
        follows=not options.once,
        appends_to_existing=options.append_to_existing,
        ignores_deletes=options.ignore_deletes,
        appends_rewrites=options.append_rewrites,
        snapshot_seconds=options.expire_snapshots_after,
    )
    # Reports and signals must not wait for a slow destination.
    work = ThreadPoolExecutor(1).submit(Sink(request, cluster, progress).run)
    while not signals and not wait([work], 0.25).done:
        progress.report_if_due()
    failure = work.exception() if work.done() else None
    progress.report("failed" if failure else "stopped")
    if failure:
        raise failure
    if options.once and signals:
        raise SinkError("interrupted before the work was complete; run the command again")


def main() -> None:
    # The libraries' messages can quote credentials.
    logging.disable()
    _limit_memory()
    code = 0
    try:
        _run(_parse())
    except (SinkError, Error) as error:
        print(f"Error: {error}", file=sys.stderr, flush=True)
        code = 1
    # A normal exit would wait for threads that the destination blocks. An interrupted commit is atomic.
    os._exit(code)


if __name__ == "__main__":
    main()
