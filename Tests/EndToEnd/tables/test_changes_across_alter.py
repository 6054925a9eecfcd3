"""A subscription binds its columns and its filter to the definition that the table had at its position."""

import json

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import act, connected

pytestmark = pytest.mark.cluster(size=1)

SOURCES = pytest.mark.parametrize("is_journaled", [False, True], ids=["memory", "journal"])


@pytest.fixture
def node(cluster):
    return cluster.nodes[0]


def sql(node, statement):
    return act(node, "sql", {"sql": statement})


def create(node, table, columns, is_journaled):
    sql(node, f"create table {table} ({columns})" + (" with (keep_changes = '1 hour')" if is_journaled else ""))


def feed(node, table, **keys):
    """The changes without their indexes, and the index at which the columns changed, if they did."""
    found, changed = [], None
    with connected(node) as client:
        try:
            for chunk in client.do_get(flight.Ticket(json.dumps({"changes": table, "follow": False, **keys}))):
                found += [tuple(row.values())[:-1] for row in chunk.data.to_pylist()]
                changed = json.loads(chunk.app_metadata.to_pybytes()).get("columns_changed")
        except pa.ArrowException:
            if changed is None:
                raise
    return found, changed


@SOURCES
def test_each_position_has_its_own_key_and_columns(node, table, is_journaled):
    create(node, table, "spare int, tenant int, id int, v int, primary key (tenant, id)", is_journaled)
    # The names of the three columns, and the change that ends their period.
    periods = [
        (("tenant", "id", "v"), "rename column tenant to customer"),
        (("customer", "id", "v"), "drop column spare"),
        (("customer", "id", "v"), "rename column v to tenant"),
        (("customer", "id", "tenant"), "rename column id to v"),
        (("customer", "v", "tenant"), "alter column tenant type bigint"),
        (("customer", "v", "tenant"), "add column id int default 7"),
    ]
    for number, ((owner, key, value), change) in enumerate(periods):
        sql(node, f"insert into {table} ({owner}, {key}, {value}) values (1, {number}, 10), (2, {number}, 20)")
        sql(node, f"delete from {table} where {key} = {number}")
        sql(node, f"alter table {table} {change}")
    after = 0
    for number, ((owner, key, value), _) in enumerate(periods):
        expected = [(10, number, "insert"), (None, number, "delete")]
        keys = {"after": after, "columns": [value, key]}
        if is_journaled:
            assert feed(node, table, where=f"{value} = 10", **keys)[0] == expected
        else:
            # Memory has only the keys of deleted rows, even if a key column has this name later.
            with pytest.raises(pa.ArrowException, match="keep_changes"):
                feed(node, table, where=f"{value} = 10", **keys)
        found, after = feed(node, table, where=f"{owner} = 1", **keys)
        assert found == expected


@SOURCES
def test_a_filter_uses_the_declared_type_of_a_dropped_column(node, table, is_journaled):
    create(node, table, "id int, token uuid", is_journaled)
    token = "550E8400-E29B-41D4-A716-446655440000"
    sql(node, f"insert into {table} values (1, null), (2, '{token}')")
    # The stored text is in lowercase, so it matches only as a UUID.
    keys = {"after": 0, "columns": ["id"], "where": f"token = '{token}'"}
    before, _ = feed(node, table, **keys)
    assert [row[0] for row in before] == [2]
    sql(node, f"alter table {table} drop column token")
    act(node, "alter_table", {"table": table, "reset": ["sql_types"]})
    assert feed(node, table, **keys)[0] == before
