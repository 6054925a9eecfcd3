"""The guarantee that all sinks share."""

import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

import marbledb
import pytest
from destinations import IcebergTable, KafkaTopic, PostgresTable
from lakes import Lake, SeaweedLake
from rig.commands import at, marble
from rig.commits import restored
from rig.kafka import Kafka
from rig.processes import wait_until
from rig.sql import query

pytestmark = pytest.mark.cluster(size=1)
SLOW = pytest.mark.slow
ACCOUNTS = "create table $t (id int primary key, n int)", "insert into $t select range, 0 from range(6)"
VIEW = (
    "create table $t_source as select range::int % 4 as id, range::int as n from range(12)",
    "create materialized view $t as select id, max(n) as n from $t_source group by id",
)


def comparable(rows):
    """A message that precedes a column lacks it, which equals a null."""
    return sorted(sorted((name, value) for name, value in row.items() if value is not None) for row in rows)


class Pipeline:
    """A table, for which statements have `$t`, with its destination and the commands in between."""

    def __init__(self, cluster, table, destination):
        self.cluster, self.table, self.destination, self.sinks = cluster, table, destination, []

    def sql(self, *statements):
        return [query(self.cluster.nodes[0], each.replace("$t", self.table)) for each in statements][-1].to_pylist()

    def start(self, *options):
        self.sinks.append(self.destination.sink(self.cluster, *options))
        return self.sinks[-1]

    def delivered(self):
        return comparable(self.destination.rows())

    def is_equal(self):
        return self.delivered() == comparable(self.sql("from $t"))

    def follow(self, *options):
        sink = self.start(*options)
        sink.wait_state("following")
        sink.wait_until(self.is_equal, "the destination equals the table")
        return sink

    def once(self, *options):
        self.start("--once", *options).wait_exit(0)
        assert self.delivered() == comparable(self.sql("from $t"))

    def requires_recopy(self):
        before = self.delivered()
        assert "--recopy" in self.start().wait_exit(1)
        assert self.delivered() == before
        self.once("--recopy")

    @contextlib.contextmanager
    def transfers(self, pause_seconds):
        """Keeps changing `ACCOUNTS` by commits that preserve the sum."""
        done = threading.Event()

        def write():
            with marbledb.connect(self.cluster.endpoints) as db:
                while not done.wait(pause_seconds):
                    with contextlib.suppress(marbledb.OperationalError):
                        db.sql(f"update {self.table} set n = n + if(id = 0, 5, -1)")

        with ThreadPoolExecutor(1) as pool:
            writing = pool.submit(write)
            try:
                yield
            finally:
                done.set()
            writing.result()

    def wait_for_transfer(self, sink):
        goal = self.sql("from $t where id = 0")[0]["n"]

        def has_arrived():
            balances = [row["n"] for row in self.destination.rows()]
            assert sum(balances) == 0 or not self.destination.reads_atomically
            return max(balances, default=0) > goal

        sink.wait_until(has_arrived, "a new transfer arrives")


@pytest.fixture(scope="module")
def seaweed(tmp_path_factory):
    with SeaweedLake(tmp_path_factory.mktemp("seaweed")) as lake:
        yield lake


@pytest.fixture(
    params=[
        *("postgres", "kafka", "iceberg-changes"),
        *(pytest.param(each, marks=SLOW) for each in ("iceberg-upsert", "seaweed-changes", "seaweed-upsert")),
    ]
)
def pipe(request, cluster, table, tmp_path):
    with contextlib.ExitStack() as stack:
        match request.param.split("-"):
            case ["postgres"]:
                destination = PostgresTable(request.getfixturevalue("server"), table)
            case ["kafka"]:
                destination = KafkaTopic(stack.enter_context(Kafka()), table)
            case ["iceberg", mode]:
                destination = IcebergTable(Lake(tmp_path / "lake"), table, mode)
            case ["seaweed", mode]:
                destination = IcebergTable(request.getfixturevalue("seaweed"), table, mode)
        yield (pipeline := Pipeline(cluster, table, destination))
        for sink in pipeline.sinks:
            sink.kill()
            print(sink.log.read_text(errors="replace"))


@pytest.mark.parametrize(("rounds", "pause_seconds"), [(1, 0.4), pytest.param(4, 0.05, marks=SLOW)])
def test_killing_any_party_loses_and_repeats_nothing(pipe, make_cluster, rounds, pause_seconds):
    pipe.cluster = make_cluster(size=1)
    pipe.destination.prepare_crash()
    pipe.sql(*ACCOUNTS)
    sink = pipe.follow()
    with pipe.transfers(pause_seconds):
        for _ in range(rounds):
            pipe.wait_for_transfer(sink)
            sink.kill()
            sink.start()
            pipe.wait_for_transfer(sink)
            pipe.cluster.stop()
            pipe.cluster.start()
            pipe.wait_for_transfer(sink)
            pipe.destination.crash()
        pipe.wait_for_transfer(sink)
    sink.wait_until(pipe.is_equal, "all transfers arrive")
    if pipe.destination.is_log:
        logged = sorted(row["n"] for row in pipe.destination.lake.rows(pipe.table) if row["id"] == 0)
        assert logged == list(range(0, logged[-1] + 1, 5))


@pytest.mark.quick_cases("kafka-*", "iceberg-*")
@pytest.mark.parametrize("pause_seconds", [0.4, pytest.param(0.05, marks=SLOW)])
def test_two_copies_are_safe(pipe, pause_seconds):
    if not pipe.destination.is_transactional:
        pytest.skip("the mock fences no producer; set MARBLE_KAFKA_BROKERS")
    pipe.sql(*ACCOUNTS)
    with pipe.transfers(pause_seconds):
        copies = [pipe.start(), pipe.start()]
        waiting, *_ = wait_until(lambda: [x for x in copies if x.is_standing_by()], 60, "a copy stands by")
        (active,) = set(copies) - {waiting}
        pipe.wait_for_transfer(active)
        active.stop()
        pipe.wait_for_transfer(waiting)
    waiting.wait_until(pipe.is_equal, "all transfers arrive")


REPLACE = "create or replace materialized view $t as select id, "
CHANGES = {
    "rebuild": (VIEW, [
        ["create or replace table $t_source as from $t_source where id > 0 and n < 11"],
        ["truncate $t_source", "insert into $t_source values (1, 9), (7, 7)", "refresh materialized view $t"],
    ]),
    "replacement": (VIEW, [
        [REPLACE + "min(n) as n from $t_source where id > 0 group by id"],
        [REPLACE + "min(n) as n, count(*) as copies from $t_source where id < 3 group by id"],
        ["insert into $t_source values (1, -1)", "refresh materialized view $t"],
    ]),
    "added_column": (ACCOUNTS, [
        ["update $t set n = 1 where id = 1", "alter table $t add note text", "insert into $t values (9, 9, 'new')"],
        ["alter table $t add unit text default 'C'"],
        ["delete from $t where id = 2"],
    ]),
}  # fmt: skip


@pytest.mark.quick_cases("postgres-rebuild", "postgres-replacement", "kafka-added_column")
@pytest.mark.parametrize("change", CHANGES)
def test_a_running_sink_follows_a_change_of_the_definition(pipe, change):
    definition, steps = CHANGES[change]
    pipe.sql(*definition)
    sink = pipe.follow()
    for statements in steps:
        pipe.sql(*statements)
        sink.wait_until(pipe.is_equal, f"the result of {statements} arrives")


@SLOW
@pytest.mark.parametrize("change", CHANGES)
def test_a_stopped_sink_catches_up_with_it_after_a_restart(pipe, make_cluster, change):
    pipe.cluster = make_cluster(size=1)
    definition, steps = CHANGES[change]
    pipe.sql(*definition)
    pipe.once()
    for statements in steps:
        pipe.sql(*statements)
    pipe.cluster.stop()
    pipe.cluster.start()
    pipe.once()


@pytest.mark.quick_cases("postgres")
def test_only_a_log_ignores_expiry(pipe):
    pipe.sql("create table $t (id int primary key, day date)", "insert into $t values (1, '2001-01-01'), (2, null)")
    sink = pipe.start()
    sink.wait_state("following")
    pipe.sql("alter table $t set (retention = '1 day', retention_column = 'day')")
    wait_until(lambda: len(pipe.sql("from $t")) == 1, 60, "a row expires")
    pipe.sql("insert into $t values (3, null)")
    expected = [1, 2, 3] if pipe.destination.is_log else [2, 3]
    sink.wait_until(lambda: sorted(row["id"] for row in pipe.destination.rows()) == expected, f"it has {expected}")


@pytest.mark.quick_cases("postgres")
def test_a_duplicate_key_stops_the_sink(pipe):
    pipe.sql("create table $t as select 1 as id, 1 as n")
    sink = pipe.follow("--key", "id")
    pipe.sql("insert into $t values (2, 2), (1, 3)")
    assert "(id) is not unique" in sink.wait_exit(1)
    assert sink.status()["state"] == "failed"
    assert pipe.destination.rows() == [{"id": 1, "n": 1}]


@pytest.mark.quick_cases("postgres")
def test_a_sink_stops_beyond_the_limit(pipe):
    pipe.sql(*ACCOUNTS, "alter table $t set (keep_changes = '1 day', keep_changes_bytes = '1 kB')")
    pipe.once()
    pipe.sql("insert into $t select range, 0 from range(6, 500)", "delete from $t where id > 3")
    index = pipe.sql("from marble.sinks where sink = '$t'")[0]["position"]
    with marbledb.connect(pipe.cluster.endpoints) as db, pytest.raises(marbledb.ChangesUnavailableError):
        wait_until(lambda: not list(db.subscribe(pipe.table, after=index, follow=False)), 60, "changes are lost")
    pipe.requires_recopy()


@pytest.mark.quick_cases("postgres")
def test_a_sink_stops_after_a_restore_of_marbledb(pipe, make_cluster, tmp_path):
    pipe.cluster = make_cluster(size=1)
    pipe.sql(*ACCOUNTS)
    sink = pipe.follow()
    marble("backup", tmp_path / "backup", *at(pipe.cluster.nodes[0]))
    pipe.sql("insert into $t values (9, 9)")
    sink.wait_until(pipe.is_equal, "the row arrives")
    sink.stop()
    pipe.once()
    pipe.cluster = restored(make_cluster, tmp_path / "backup").cluster
    # The new history passes the destination's index.
    with marbledb.connect(pipe.cluster.endpoints) as db:
        for number in range(1, 61):
            db.write(pipe.table, {"id": [0], "n": [number]})
    pipe.requires_recopy()


@pytest.mark.quick_cases("postgres", "kafka")
def test_a_sink_stops_after_a_restore_of_the_destination(pipe):
    pipe.sql(*ACCOUNTS)
    pipe.once()
    with pipe.destination.restored_afterwards():
        pipe.sql("delete from $t where id = 1")
        pipe.once()
    pipe.requires_recopy()


@pytest.mark.quick_cases("postgres", "kafka")
def test_removing_a_sink_keeps_its_rows(pipe):
    pipe.sql(*ACCOUNTS)
    pipe.once()
    assert pipe.table in str(pipe.sql("from marble.sinks"))
    pipe.start("--remove").wait_exit(0)
    assert pipe.table not in str(pipe.sql("from marble.sinks"))
    assert pipe.is_equal()
