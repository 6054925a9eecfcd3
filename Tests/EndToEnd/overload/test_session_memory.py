"""What a session keeps between its statements is reserved, and a lone statement can use the node's SQL memory."""

import psycopg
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


def test_a_transaction_joins_its_small_writes(client):
    session = client.postgres()
    session.execute(f"create table wide(id int primary key, {', '.join(f'c{number} int' for number in range(200))})")
    with session.transaction():
        session.cursor().executemany("insert into wide(id, c0) values (%s, %s)", [(key, key) for key in range(400)])
        assert reserved(client, "transaction") < 10 * MIB
    assert session.execute("select count(*), sum(c0) from wide").fetchone() == (400, sum(range(400)))


@pytest.mark.parametrize("key", ["primary key", ""])
def test_joined_writes_keep_their_effect(client, key):
    session = client.postgres()
    session.execute(f"create or replace table t(id int {key}, v int); insert into t select i, 0 from range(10) r(i)")
    expected = dict.fromkeys(range(10), 0)

    def write(steps, rows):
        for step in steps:
            row = step * 7 % 20 if key or step % 80 == 0 else 100 + step
            if row not in rows:
                session.execute("insert into t values (%s, %s)", [row, step])
            elif step % 3:
                session.execute("update t set v = %s where id = %s", [step, row])
            else:
                session.execute("delete from t where id = %s", [row])
                del rows[row]
                continue
            rows[row] = step
        assert sorted(session.execute("from t")) == sorted(rows.items())

    with session.transaction():
        write(range(90), expected)
        with session.transaction(force_rollback=True):
            write(range(90, 140), dict(expected))
        write(range(140, 190), expected)
    write([], expected)


@pytest.mark.parametrize("statement", ["set time zone '{}'", "set datestyle = '{}'", "set role = '{}'", "set {} = 1"])
def test_an_error_repeats_only_the_beginning_of_a_setting(client, statement):
    with pytest.raises(psycopg.Error, match="xxx…") as raised:
        client.postgres().execute(statement.format("x" * SETTING_BYTES))
    assert len(str(raised.value)) < 1000
