"""Real PostgreSQL servers on loopback, configured for logical replication, with standbys and PgBouncer."""

import contextlib
import functools
import os
import re
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Self

import psycopg

from .processes import Process, free_ports, wait_until

#: PostgreSQL refuses to run as root.
_OWNER = "postgres" if os.geteuid() == 0 else None
_AS_OWNER = ["setpriv", f"--reuid={_OWNER}", f"--regid={_OWNER}", "--clear-groups"] if _OWNER else []


def program(name: str) -> str:
    """A program of the newest PostgreSQL from Debian, or of the directory that MARBLE_POSTGRES_BIN names."""
    if directory := os.environ.get("MARBLE_POSTGRES_BIN"):
        return str(Path(directory, name))
    servers = list(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    if not servers:
        raise FileNotFoundError("PostgreSQL is missing: run `Scripts/setup.sh test`, or set MARBLE_POSTGRES_BIN")
    return str(max(servers, key=lambda path: float(path.parts[-3])).with_name(name))


@functools.cache
def major_version() -> int:
    """The version of the servers that this module starts, such as 18."""
    output = subprocess.check_output([program("postgres"), "--version"], text=True)
    return int(re.findall(r"\d+", output)[0])


@dataclass(frozen=True)
class Database:
    """One database of a server, as one user reaches it."""

    port: int
    name: str = "postgres"
    user: str = "postgres"
    #: PgBouncer refuses a connection with session settings.
    is_pooled: bool = False

    @property
    def url(self) -> str:
        return f"postgresql://{self.user}@127.0.0.1:{self.port}/{self.name}"

    def connect(self) -> psycopg.Connection[tuple[Any, ...]]:
        """A session in autocommit mode, whose text formats don't depend on the database's settings."""
        options = "-cDateStyle=ISO -cTimeZone=UTC -cIntervalStyle=postgres -cextra_float_digits=3 -cbytea_output=hex"
        options = "" if self.is_pooled else f"{options} -cstatement_timeout=600s"
        return psycopg.connect(self.url, autocommit=True, client_encoding="UTF8", options=options or None)

    def sql(self, *texts: str) -> list[tuple[Any, ...]]:
        """Runs each text as one transaction, and returns the rows of the last text's first statement."""
        with self.connect() as connection, connection.cursor() as cursor:
            for text in texts:
                cursor.execute(text.encode())
            return cursor.fetchall() if cursor.description else []

    def value(self, query: str) -> Any:
        ((value,),) = self.sql(query)
        return value

    def pgbench(self, *arguments: object) -> list[str]:
        """The command line of pgbench for this database."""
        return [program("pgbench"), *map(str, arguments), self.url]


class Postgres:
    """A server that exists inside a `with` block. It logs to `directory`, and `settings` go to postgresql.conf.

    Its data is in a temporary directory, because its user may be unable to reach `directory`.
    The user `postgres` is trusted; other users need a password.
    """

    process: Process
    data_directory: Path

    def __init__(self, directory: Path, **settings: object) -> None:
        self.port: int = free_ports(1)[0]
        self.log = directory / f"postgres-{self.port}.log"
        self.database = Database(self.port)
        self.settings = {
            "listen_addresses": "127.0.0.1",
            "port": self.port,
            "unix_socket_directories": "",
            "wal_level": "logical",
            **settings,
        }

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as stack:
            home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="marble-postgres-")))
            if _OWNER:
                shutil.chown(home, _OWNER)
            self.data_directory = home / "data"
            self.initialize()
            self.start()
            stack.callback(self.crash)
            self._cleanup = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._cleanup.close()

    def initialize(self) -> None:
        """Replaces the data of a stopped server with an empty cluster, which has a new system identifier."""
        self._run("rm", "-rf", "data")
        self._run(program("initdb"), "-Ddata", "-Upostgres", "--auth=trust", "-EUTF8", "--locale=C", "--no-sync")
        self._write_settings()
        rules = "host all,replication postgres 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n"
        (self.data_directory / "pg_hba.conf").write_text(rules)

    def start(self) -> None:
        command = [*_AS_OWNER, program("postgres"), "-Ddata"]
        self.process = Process(command, self.log, directory=self.data_directory.parent)
        try:
            wait_until(self._is_ready, 120, "PostgreSQL accepts connections")
        except BaseException:
            self.crash()
            raise

    def stop(self) -> None:
        """A fast shutdown, which waits for replication clients to confirm what they have received."""
        self.process.signal(signal.SIGINT)
        self.process.wait(60)

    def crash(self) -> None:
        """An immediate shutdown: all processes exit without a checkpoint, and the next start replays the log."""
        self.process.signal(signal.SIGQUIT)
        self.process.wait(60)

    def back_up(self) -> None:
        """Copies the files of a stopped server, including its replication slots."""
        self._run("rm", "-rf", "backup")
        self._run("cp", "-a", "data", "backup")

    def restore(self) -> None:
        """Replaces the files of a stopped server with those of `back_up`."""
        self._run("rm", "-rf", "data")
        self._run("mv", "backup", "data")

    def create_database(self, name: str, options: str = "") -> Database:
        self.database.sql(f"create database {name} {options}")
        return Database(self.port, name)

    def move_to(self, port: int) -> None:
        """Restarts the server on another port, such as that of a failed primary."""
        self.stop()
        self.settings["port"] = self.port = port
        self.database = Database(port)
        self._write_settings()
        self.start()

    def _write_settings(self) -> None:
        with open(self.data_directory / "postgresql.conf", "a") as configuration:
            configuration.writelines(f"{name} = '{value}'\n" for name, value in self.settings.items())

    def _run(self, *command: str) -> None:
        home = self.data_directory.parent
        subprocess.run([*_AS_OWNER, *command], cwd=home, check=True, stdout=subprocess.DEVNULL, timeout=300)

    def _is_ready(self) -> bool:
        if not self.process.alive:
            raise RuntimeError(f"PostgreSQL exited:\n{self.process.output()}")
        return bool(re.search("ready to accept (read.only )?connections", self.process.output()))


class Standby(Postgres):
    """A physical standby of a running server, with the primary's settings. It streams through the physical slot `slot`."""

    def __init__(self, primary: Postgres, **settings: object) -> None:
        super().__init__(primary.log.parent, **settings)
        self.primary, self.slot = primary, f"standby_{self.port}"
        # The synchronization of failover slots requires all three.
        self.settings = {
            "primary_conninfo": primary.database.url,
            "primary_slot_name": self.slot,
            "hot_standby_feedback": "on",
            **self.settings,
        }

    def initialize(self) -> None:
        options = ["--checkpoint=fast", "--no-sync", "--create-slot", f"--slot={self.slot}"]
        self._run(program("pg_basebackup"), "-Ddata", f"--dbname={self.primary.database.url}", *options)
        self._run("touch", "data/standby.signal")
        self._write_settings()

    def catch_up(self) -> None:
        """Waits until the standby has replayed all that the primary has flushed."""
        end = self.primary.database.value("select pg_current_wal_flush_lsn()::text")
        wait_until(lambda: self.database.value(f"select pg_last_wal_replay_lsn() >= '{end}'"), 60, "the standby has caught up")

    def copy_slot(self, name: str) -> None:
        """Gives a stopped standby the primary's logical slot, as failover tools do before PostgreSQL 17."""
        self._run("cp", "-a", str(self.primary.data_directory / "pg_replslot" / name), "data/pg_replslot")

    def promote(self) -> None:
        self._run(program("pg_ctl"), "-Ddata", "promote")


@contextlib.contextmanager
def pgbouncer(server: Postgres, database: Database, **settings: object) -> Iterator[Database]:
    """Yields the database as the user `postgres` reaches it through PgBouncer, by default with transaction pooling.

    `Database.connect` works there, but without its session settings.
    """
    with pooler(f"port={server.port}", server.data_directory.parent, server.log.parent, **settings) as port:
        yield replace(database, port=port, user="postgres", is_pooled=True)


@contextlib.contextmanager
def pooler(target: str, home: Path, logs: Path, **settings: object) -> Iterator[int]:
    """Yields the port of a PgBouncer in front of a local server. The user `postgres` must be able to read `home`."""
    port = free_ports(1)[0]
    users, configuration = home / "pgbouncer-users", home / f"pgbouncer-{port}.ini"
    users.write_text('"postgres" ""\n')
    settings = {
        "listen_addr": "127.0.0.1",
        "listen_port": port,
        "unix_socket_dir": "",
        "auth_type": "trust",
        "auth_file": users,
        "pool_mode": "transaction",
        **settings,
    }
    lines = "".join(f"{name} = {value}\n" for name, value in settings.items())
    configuration.write_text(f"[databases]\n* = host=127.0.0.1 {target}\n[pgbouncer]\n{lines}")
    command = [*_AS_OWNER, shutil.which("pgbouncer") or "/usr/sbin/pgbouncer", configuration]
    process = Process(command, logs / f"pgbouncer-{port}.log", directory=home)
    try:
        wait_until(lambda: not process.alive or "process up" in process.output(), 60, "PgBouncer accepts connections")
        if not process.alive:
            raise RuntimeError(f"PgBouncer exited:\n{process.output()}")
        yield port
    finally:
        process.kill()
