"""Transactions, conditional writes and ALTERs whose table is redefined, replaced or expired while they are open."""

import base64
import json
from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import TIMEOUT, act, connected, write
from rig.processes import wait_until

pytestmark = pytest.mark.cluster(size=1)
REFUSED = (pa.ArrowException, flight.FlightError)


def sql(node, statement, **others):
    with connected(node) as client:
        result = client.do_get(flight.Ticket(json.dumps({"sql": statement, **others})), TIMEOUT).read_all()
    return sorted(tuple(row.values()) for row in result.to_pylist())


def begin(node):
    return {"transaction": sql(node, "begin isolation level serializable")[0][0]}


def conflict():
    return pytest.raises(REFUSED, match="has changed since index")


@pytest.fixture(params=["single", *(pytest.param(each, marks=pytest.mark.slow) for each in ("ordinary", "distributed"))])
def place(request):
    """A single node or a follower, and the clause that places a table's rows."""
    if request.param == "single":
        return request.getfixturevalue("cluster").nodes[0], ""
    follower = request.getfixturevalue("distributed_cluster").followers()[0]
    return follower, "partitioned by (id)" * (request.param == "distributed")


def test_a_conditional_write_fails_on_a_table_that_was_renamed_into_place(place, table):
    node, clause = place
    for name in f"{table}_next", table:
        sql(node, f"create table {name} (id bigint primary key, n bigint, unique (id, n)) {clause}")
        index = write(node, name, pa.record_batch({"id": [1], "n": [10]}))[0]["index"]
    sql(node, f"drop table {table}")
    renamed = act(node, "alter_table", {"table": f"{table}_next", "rename_to": table})["index"]

    def write_unchanged_since(index):
        batch = pa.record_batch({"id": [1], "n": [9]})
        with connected(node) as client:
            writer, _ = client.do_put(flight.FlightDescriptor.for_path(table), batch.schema, TIMEOUT)
            writer.write_with_metadata(batch, json.dumps({"unchanged_since": index}).encode())
            writer.close()

    with conflict():
        write_unchanged_since(index)
    write_unchanged_since(renamed)
    assert sql(node, f"select n from {table}") == [(9,)]


def test_only_one_transaction_claims_a_row_that_expires(place, table):
    node, clause = place
    sql(node, f"create table {table} (id bigint primary key, issued timestamp) {clause}")
    sql(node, f"insert into {table} values (1, '2001-01-01'), (2, '2001-01-01')")
    first, second, unrelated = (begin(node) for _ in range(3))
    for own, key in (first, 1), (second, 1), (unrelated, 2):
        assert sql(node, f"delete from {table} where id = {key} returning id", **own) == [(key,)]
    sql(node, f"alter table {table} set (retention = '1 day', retention_column = 'issued')")
    wait_until(lambda: not sql(node, f"select id from {table}"), 30, "the rows have expired")
    sql(node, "commit", **first)
    with conflict():
        sql(node, "commit", **second)
    sql(node, "commit", **unrelated)


@pytest.mark.parametrize("round_count", [3, pytest.param(10, marks=pytest.mark.slow)])
def test_partitioning_beside_other_changes_loses_none_of_them(cluster, table, round_count):
    node, rows = cluster.leader(), pa.record_batch({"id": [1, 2]})
    wider = base64.b64encode(rows.schema.append(pa.field("note", pa.utf8())).serialize()).decode()
    changes = [{"partition_by": "*"}, {"schema": wider}, {"set": {"compression": "none"}}]
    with ThreadPoolExecutor(len(changes)) as pool:
        for name in (f"{table}_{number}" for number in range(round_count)):
            write(node, name, rows)
            list(pool.map(lambda body: act(node, "alter_table", body), [{"table": name, **change} for change in changes]))
            (listed,) = (each for each in act(node, "tables")["tables"] if each["name"] == name)
            assert (listed["partition_by"], listed["options"].get("compression")) == (["*"], "none")
            sql(node, f"delete from {name} where id = 1")
            assert sql(node, f"select id, note from {name}") == [(2, None)]
            sql(node, f"drop table {name}")


@pytest.mark.parametrize(
    "change",
    [
        "n set default 'x'",
        "n set default now()",
        "n type tinyint",
        "n type int[] using [n]",
        "s type int",
        "s type enum('1')",
        "code set default 'abc'",
    ],
)
def test_a_change_after_which_a_default_would_not_fit_its_column_is_refused(cluster, table, change):
    node = cluster.nodes[0]
    write(node, table, pa.record_batch({"id": [1], "n": [1], "s": ["1"], "code": pa.array([b"ab"], pa.binary(2))}))
    sql(node, f"alter table {table} alter n set default 1000")
    sql(node, f"alter table {table} alter s set default 'x'")
    with pytest.raises(pa.ArrowInvalid, match=r"(?i)default"):
        sql(node, f"alter table {table} alter {change}")
    write(node, table, pa.record_batch({"id": [2]}))
    assert sql(node, f"select n, s, code from {table} where id = 2") == [(1000, "x", None)]


@pytest.mark.parametrize("in_transaction", [False, True])
def test_concurrent_statements_all_add_their_columns(cluster, table, in_transaction):
    node = cluster.leader()
    sql(node, f"create table {table} (id int)")

    def add(number):
        own = begin(node) if in_transaction else {}
        sql(node, f"alter table {table} add c{number} double default {'1' if number % 2 else 'random()'}", **own)
        if own:
            sql(node, "commit", **own)

    with ThreadPoolExecutor(3) as pool:
        list(pool.map(add, range(8)))
    assert len(sql(node, f"describe {table}")) == 9
