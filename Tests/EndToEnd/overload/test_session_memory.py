"""What a session keeps between its statements is reserved, and a lone statement can use the node's SQL memory."""

import pytest
from rig.monitoring import metrics_of, value
from rig.processes import wait_until

from .client import Client

MIB = 1 << 20
SETTING_BYTES = 200 << 10
pytestmark = pytest.mark.cluster(size=1, flags=["--sql-memory-bytes", str(256 * MIB)])


@pytest.fixture
def client(cluster):
    with Client(cluster.nodes[0], "user") as client:
        yield client


def reserved(client, purpose):
    return value(metrics_of(client.node), "memory_reserved_bytes", pool="clients", purpose=purpose)


def set_large(session):
    session.execute("select set_config('app.claims', %s, false)", ["x" * SETTING_BYTES])


def test_large_settings_are_reserved_until_their_connection_ends(client):
    session = client.postgres()
    set_large(session)
    assert reserved(client, "connection") >= SETTING_BYTES
    session.close()
    wait_until(lambda: reserved(client, "connection") < SETTING_BYTES, 30, "the settings' memory is returned")


@pytest.mark.parametrize("end", ["rollback to s0", "release s0", "commit"])
def test_savepoints_reserve_the_settings_that_they_keep(client, end):
    session = client.postgres()
    session.execute("begin")
    for number in range(10):
        set_large(session)
        session.execute(f"savepoint s{number}")
    for _ in range(10):
        session.execute("savepoint unchanged")
    assert 10 * SETTING_BYTES <= reserved(client, "transaction") < 15 * SETTING_BYTES
    session.execute(end)
    wait_until(lambda: reserved(client, "transaction") < 3 * SETTING_BYTES, 30, "the savepoints' memory is returned")


def test_a_lone_sort_of_few_wide_rows_is_not_limited_to_the_memory_of_small_statements(client):
    rows = client.postgres().execute("select i, repeat('x', 10000) || i from range(4000) t(i) order by -i")
    assert [number for number, _ in rows] == list(reversed(range(4000)))
