"""The definitions of all tables stay within a share of the memory budget."""

import psycopg
import pyarrow as pa
import pytest
from pyarrow import flight

from .client import Client

MIB = 1 << 20
pytestmark = pytest.mark.cluster(size=1, flags=["--memory-budget-bytes", str(512 * MIB)])


def fill(client):
    """Creates ever smaller definitions, until none fits."""
    connection = client.flight()
    for size in (4 * MIB, MIB // 2, MIB // 16, 8 << 10, 1 << 10):
        schema = pa.schema({"id": pa.int64()}, metadata={"comment": "x" * size})
        with pytest.raises((pa.ArrowException, flight.FlightError), match="memory_budget_bytes"):
            for number in range(10):
                writer, _ = connection.do_put(flight.FlightDescriptor.for_path(f"filler_{size}_{number}"), schema)
                writer.close()


def test_only_growth_is_refused_at_the_limit(cluster):
    names = [f"c{number}" for number in range(20)]
    columns = ", ".join(f"{name} int" for name in names)
    with Client(cluster.nodes[0], "user") as client:
        session = client.postgres()
        session.execute(f"create table t({columns})")
        fill(client)
        for growing in (
            f"create table u({columns})",
            "create table u as from t",
            "create materialized view v as from t",
            f"alter table t add column note text default '{'x' * 4000}'",
        ):
            with pytest.raises(psycopg.errors.OutOfMemory, match="drop tables"):
                session.execute(growing)
        session.execute("insert into t(c0) values (1)")
        session.execute("alter table t rename column c1 to d1")
        session.execute("create or replace table t as from t")
        session.execute("alter table t drop column c2")
        session.execute(f"drop table filler_{4 * MIB}_0")
        session.execute(f"create table u({columns})")
