"""The action `write_tables` has the effect of its writes in the order given."""

import base64
import json
import random

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, read

REFUSED = (pa.ArrowException, flight.FlightError)
COLUMNS = ("id", "tenant", "code")
PLAIN = "id bigint, tenant bigint, code bigint"
KEYED = f"{PLAIN}, primary key (tenant, id)"
UNIQUE = "unique (tenant, code)"
DEFINITIONS = [
    f"({KEYED})",
    f"({KEYED}, {UNIQUE}) with (keep_changes = '1 day')",
    f"({KEYED}) partitioned by (id) with (keep_changes = '1 day')",
    f"({KEYED}, {UNIQUE}) partitioned by (tenant)",
    f"({PLAIN})",
    f"({PLAIN}, {UNIQUE})",
]


def get(node, **ticket):
    with connected(node) as client:
        return client.do_get(flight.Ticket(json.dumps(ticket)), TIMEOUT).read_all().to_pylist()


def encoded(table, operation, rows, names=COLUMNS, kind="int64"):
    batch = pa.record_batch({name: pa.array([row[COLUMNS.index(name)] for row in rows], kind) for name in names})
    sink = pa.BufferOutputStream()
    with pa.ipc.new_stream(sink, batch.schema) as writer:
        writer.write_batch(batch)
    return {"table": table, "operation": operation, "rows": base64.b64encode(sink.getvalue()).decode()}


def stored(node, table):
    return [tuple(row.values()) for row in read(node, table).to_pylist()]


def modelled(definitions, tables, writes):
    """The tables after the writes, and the number of changed rows; None if there is a duplicate."""
    tables, count = dict(tables), 0
    for name, operation, rows in writes:
        for row in rows:
            others = [each for each in tables[name] if "primary" not in definitions[name] or each[:2] != row[:2]]
            exists = len(others) < len(tables[name])
            if operation == "insert" and exists:
                return None
            tables[name] = others if operation == "delete" else [*others, row]
            count += exists or operation != "delete"
    if any(UNIQUE in definitions[name] and len({row[1:] for row in rows}) < len(rows) for name, rows in tables.items()):
        return None
    return tables, count


def test_a_key_can_be_inserted_only_while_it_is_absent(cluster, table):
    node = cluster.followers()[0]
    get(node, sql=f"create table {table} ({KEYED})")

    def run(*operations):
        return act(node, "write_tables", {"writes": [encoded(table, each, [(1, 1, code)]) for code, each in enumerate(operations)]})["rows"]

    for first in ("upsert", "insert"):
        with pytest.raises(REFUSED, match=r"key \(1, 1\) .* exists already"):
            run(first, "insert")
    assert (run("delete", "insert"), stored(node, table)) == (1, [(1, 1, 1)])
    assert (run("delete", "insert", "delete", "insert"), stored(node, table)) == (4, [(1, 1, 3)])


@pytest.mark.parametrize(
    ("fixture", "rounds"),
    [("cluster", 80), *(pytest.param(each, 200, marks=pytest.mark.slow) for each in ("cluster", "distributed_cluster"))],
)
def test_random_writes_match_a_model(request, fixture, rounds, table):
    node, chance = request.getfixturevalue(fixture).followers()[-1], random.Random(fixture)
    definitions = {f"{table}_{number}": each for number, each in enumerate(DEFINITIONS)}
    for name, definition in definitions.items():
        get(node, sql=f"create table {name} {definition}")
    tables, accepted = {name: [] for name in definitions}, 0

    def assert_same(name, rows, context):
        ordered = sorted if "primary" in definitions[name] else list
        assert ordered(rows) == ordered(tables[name]), context

    for _ in range(rounds):
        names, writes, body = chance.sample(list(tables), chance.choice([1, 1, 2])), [], []
        for name in chance.choices(names, k=chance.randint(2, 5)):
            is_keyed = "primary" in definitions[name]
            operation = chance.choice(["insert", "insert", "upsert"] + 3 * ["delete"] * is_keyed)
            count = chance.randrange(8 if operation == "delete" else 3)
            rows = [(chance.randrange(3), chance.randrange(2), chance.randrange(6 if is_keyed else 99)) for _ in range(count)]
            columns = chance.sample(COLUMNS[:2], 2) if operation == "delete" and chance.random() < 0.7 else chance.sample(COLUMNS, 3)
            writes.append((name, operation, rows))
            body.append(encoded(name, operation, rows, columns, chance.choice(["int64", "int16"])))
        if expected := modelled(definitions, tables, writes):
            tables, count = expected
            assert act(node, "write_tables", {"writes": body})["rows"] == count, writes
            accepted += 1
        else:
            with pytest.raises(REFUSED, match=r"no row of the batch was inserted|violates the UNIQUE"):
                act(node, "write_tables", {"writes": body})
        for name in names:
            assert_same(name, stored(node, name), writes)
    assert 0.25 < accepted / rounds < 0.85

    for name in tables:
        changes = [(name, row["_operation"], [tuple(row[each] for each in COLUMNS)]) for row in get(node, changes=name, after=0, follow=False)]
        assert_same(name, modelled(definitions, {name: []}, changes)[0][name], "the change stream")
