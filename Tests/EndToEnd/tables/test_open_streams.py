"""An open write stream behaves like a new one after its table's definition has changed."""

import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, act, connected
from rig.sql import REFUSED, query, sql

TARGETS = ("leader", "forwarded", "partitioned")


class Table:
    """A table, and the node through which its streams are written."""

    def __init__(self, name, leader, gateway, partitioning):
        self.name, self.leader, self.gateway, self.partitioning = name, leader, gateway, partitioning

    def create(self, columns):
        sql(self.leader, f"create table {self.name} (id bigint primary key, {columns}) {self.partitioning}")

    def alter(self, *changes):
        for change in changes:
            sql(self.leader, f"alter table {self.name} {change}")

    def select(self, columns="*"):
        result = query(self.leader, f"select {columns} from {self.name} order by all")
        return list(zip(*(column.to_pylist() for column in result.columns), strict=True))

    @contextmanager
    def stream(self, first, operation="upsert", metadata=None):
        """Writes a first batch, and yields a function that writes the next one."""
        schema = pa.record_batch(first, metadata=metadata).schema
        with connected(self.gateway) as client:
            writer, reader = client.do_put(flight.FlightDescriptor.for_path(self.name), schema, TIMEOUT)

            def send(columns, waits=True, **options):
                options = json.dumps({"operation": operation, **options}).encode()
                writer.write_with_metadata(pa.record_batch(columns, schema=schema), options)
                if waits and reader.read() is None:
                    writer.close()

            with writer:
                send(first)
                yield send


@pytest.fixture
def target(request, cluster, table):
    gateway = cluster.leader() if request.param == "leader" else cluster.followers()[0]
    return Table(table, cluster.leader(), gateway, "partitioned by (id)" if request.param == "partitioned" else "")


def quick_on(*quick):
    """Runs a test on all targets, of which the others are slow."""
    targets = [pytest.param(each, marks=() if each in quick else pytest.mark.slow) for each in TARGETS]
    return pytest.mark.parametrize("target", targets, indirect=True)


@pytest.mark.quick_cases("leader-upsert", "forwarded-merge", "partitioned-upsert")
@pytest.mark.parametrize("operation", ["upsert", "merge"])
@quick_on(*TARGETS)
def test_omitted_columns_get_their_current_defaults(target, operation):
    target.create("a bigint, b bigint default 1")
    with target.stream({"id": [1], "a": [1]}, operation) as send:
        target.alter("add column received timestamptz default now()", "alter b set default 2")
        send({"id": [2], "a": [2]})
        target.alter("alter b drop default")
        send({"id": [3], "a": [3]})
    assert target.select("id, b") == [(1, 1), (2, 2), (3, None)]
    assert target.select("count(distinct received)") == [(3,)]


@quick_on("leader")
def test_a_merge_that_becomes_able_to_insert_is_checked(target):
    target.create("a bigint, name text not null, mail text, check (mail is not null)")
    sql(target.leader, f"insert into {target.name} values (1, 0, 'n', 'm')")
    with pytest.raises(REFUSED, match=r"batch 1 .*CHECK"), target.stream({"id": [1], "a": [1]}, "merge") as send:
        target.alter("alter name drop not null")
        send({"id": [2], "a": [2]})
    assert target.select("id, a") == [(1, 1)]


@quick_on("partitioned")
def test_dropped_constraints_no_longer_apply(target):
    target.create("a bigint not null, check (a > 0)")
    with target.stream({"id": [1], "a": [1]}) as send:
        target.alter("alter a drop not null")
        send({"id": [2], "a": [None]})
        act(target.leader, "alter_table", {"table": target.name, "reset": ["checks"]})
        send({"id": [3], "a": [-1]})
    assert target.select() == [(1, 1), (2, None), (3, -1)]


@quick_on("forwarded")
def test_dictionaries_and_sessions_follow_renamed_and_dropped_columns(target):
    target.create("a text, b text")
    words = {"a": pa.array(["a"]).dictionary_encode(), "b": pa.array(["b"]).dictionary_encode()}
    session = {"session": target.name, "sequence": 1}
    with target.stream({"id": [1], **words}, "insert", {"marble.primary_key": "id"}) as send:
        target.alter("drop column a", "rename b to a", "rename id to key", "add column b text")
        send({"id": [2], **words}, **session)
        target.alter(f"rename to {target.name}_renamed")
        target.name += "_renamed"
        send({"id": [2], **words}, **session)
        assert target.select() == [(1, "b", None), (2, "b", None)]
        target.alter("drop column a", "drop column b", "add column c text")
        send({"id": [3], **words})
    assert target.select() == [(1, None), (2, None), (3, None)]


@quick_on("forwarded")
def test_batches_in_flight_are_written_once(target):
    target.create("a bigint")
    with target.stream({"id": [0], "a": [0]}, "insert") as send:
        for number in range(1, 400):
            send({"id": [number], "a": [number]}, waits=False)
            if number == 200:
                act(target.leader, "alter_table", {"table": target.name, "partition_by": "id"})
            elif number % 50 == 0:
                target.alter(f"add column c{number} bigint default {number}")
    assert target.select("id, a, c350") == [(number, number, 350) for number in range(400)]


@pytest.mark.parametrize("change", ["a set not null", "a type int", "a type int using a + 0"])
@quick_on("leader")
def test_a_stream_continues_after_a_rewrite_or_copy(target, change):
    target.create("a bigint")
    session = {"session": target.name, "sequence": 1}
    with target.stream({"id": [0], "a": [0]}, "insert") as send:
        send({"id": [1], "a": [1]}, **session)
        target.alter(f"alter {change}", "add column u uuid default uuid()")
        send({"id": [1], "a": [1]}, **session)
        target.alter("rename a to z")
        send({"id": [2], "a": [2]})
    assert target.select("id, z") == [(0, 0), (1, 1), (2, 2)]


@quick_on("partitioned")
def test_batches_that_race_with_rewrites_and_copies_are_written_once(target):
    target.create("a bigint")
    with target.stream({"id": [0], "a": [0]}, "insert") as send, ThreadPoolExecutor(1) as pool:
        changes = pool.submit(target.alter, *["alter a type int", "alter a type bigint using a + 0"] * 2)
        count = 1
        while not changes.done():
            send({"id": [count], "a": [count]}, waits=count > 8)
            count += 1
        changes.result()
    assert target.select() == [(number, number) for number in range(count)]


@pytest.mark.parametrize(
    "statements",
    [
        "alter table {0} alter a type bigint[] using [a]",
        "alter table {0} alter a type int; truncate {0}",
        "alter table {0} alter a type int; drop table {0}; create table {0} (id bigint, a bigint)",
        "alter table {0} rename to {0}_other; alter table {0}_other alter a type int",
    ],
    ids=["misfit", "truncated", "recreated", "renamed"],
)
@quick_on("forwarded")
def test_a_stream_ends_without_a_successor_that_fits(target, statements):
    target.create("a bigint")
    with pytest.raises(REFUSED, match=r"batch 1 .*got other columns"), target.stream({"id": [1], "a": [1]}) as send:
        for statement in statements.format(target.name).split(";"):
            sql(target.leader, statement)
        send({"id": [2], "a": [2]})


@quick_on("partitioned")
def test_a_column_that_is_added_again_gets_the_values_that_fit_its_type(target):
    target.create("a bigint, b bigint")
    with target.stream({"id": [1], "a": [1], "b": [1]}) as send:
        target.alter("drop column a", "drop column b", "add column b bigint[]", "add column a int")
        send({"id": [2], "a": [2], "b": [2]})
        target.alter("rename a to z")
        send({"id": [3], "a": [3], "b": [3]})
    assert target.select("id, z, b") == [(1, None, None), (2, 2, None), (3, 3, None)]


@pytest.mark.parametrize(
    "change",
    ["alter secret drop default", "alter id drop default", "alter id set default 1"],
    ids=["column", "key", "duplicate"],
)
@quick_on("leader")
def test_errors_reveal_nothing_about_a_renamed_table(target, change):
    target.create("a bigint, b bigint not null default 1")
    target.alter("alter id set default 0 + 1")
    with pytest.raises(REFUSED, match=r"batch 1 .*was renamed") as error, target.stream({"a": [1]}, "insert") as send:
        target.alter(f"rename to {target.name}_secret")
        target.name += "_secret"
        target.alter("rename b to secret", change)
        send({"a": [2]})
    assert "secret" not in str(error.value)


@quick_on("leader")
def test_replaced_dictionaries_do_not_count_against_the_limit(target):
    def batch(number):
        return {"id": [number], "a": pa.DictionaryArray.from_arrays([0], [b"a", bytes([number]) * (8 << 20)])}

    target.create("a blob")
    with target.stream(batch(0)) as send:
        for number in range(1, 9):
            send(batch(number))
        target.alter("add column b bigint")
        send(batch(9))
    assert target.select("a") == [(b"a",)] * 10


@quick_on("leader")
def test_a_large_batch_is_prepared_again(target):
    target.create("a blob, b bigint default 1")
    with target.stream({"id": [0], "a": [b""]}, "insert") as send:
        target.alter("alter b set default 1 + 1")
        send({"id": range(1, 18), "a": [bytes(1 << 20)] * 17})
    assert target.select("b") == [(1,)] + [(2,)] * 17


@pytest.mark.parametrize("is_corrected", [False, True])
def test_group_commit_names_the_batch_that_violates_a_unique_constraint(cluster, table, is_corrected):
    target = Table(table, cluster.leader(), cluster.followers()[0], "")
    columns = "tenant bigint, id bigint, code bigint, primary key (tenant, id), unique (tenant, code)"
    sql(target.leader, f"create table {table} ({columns}) partitioned by (tenant)")
    rows = [(number, number) for number in range(1, 150)] + [(150, 3), (150 if is_corrected else 151, 151)]
    stream = target.stream({"tenant": [0], "id": [0], "code": [0]}, metadata={"marble.group_commit": "true"})
    with pytest.raises(REFUSED, match="batch 150 "), stream as send:
        for number, code in rows:
            send({"tenant": [0], "id": [number], "code": [code]}, waits=False)
    assert target.select("count(*)") == [(150,)]
