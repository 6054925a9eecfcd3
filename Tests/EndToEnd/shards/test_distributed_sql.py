"""SQL on nodes that each lack some shards. Most tests compare a partitioned table with an ordinary twin."""

import itertools
import json
import re
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import adbc_driver_flightsql.dbapi as adbc
import pyarrow as pa
import pytest
from pyarrow import flight
from rig import placement
from rig.client import TIMEOUT, act, connected, create_table, keyed, read, read_system, write
from rig.processes import binary, wait_until
from rig.sql import REFUSED, query, rows_of, sql

COLUMNS = "(id bigint primary key, kind int, amount int, note varchar)"
ROWS = "select range, range % 7, range * 10, case when range % 5 > 0 then 'n' || range end from range(400)"
ENDPOINTS_HEADER = "adbc.flight.sql.rpc.call_header.marble-endpoints"


def begin(node, isolation="serializable"):
    return sql(node, f"begin isolation level {isolation}")[0][0]


def outcome(node, statement, table, **others):
    """The schema and the rows of a result, or the error, without the table's name."""
    try:
        result = query(node, statement.format(t=table), **others)
    except REFUSED as error:
        message = str(error).split(". gRPC")[0].split(". Detail")[0].replace(table, "t")
        # A shard doesn't know the position of a duplicate in the batch.
        return type(error), re.sub(r"the (key .* of the batch)'s row \d+", r"a \1", message)
    return result.schema, rows_of(result)


def create_twins(node, name):
    sql(node, f"create table {name}_p {COLUMNS} partitioned by (id)")
    sql(node, f"create table {name}_o {COLUMNS}")
    for each in (f"{name}_p", f"{name}_o"):
        sql(node, f"insert into {each} {ROWS}")
    placement.wait_placed(node)
    return f"{name}_p", f"{name}_o"


def keys_on(node, table, count, is_held=True):
    """Keys of `ROWS` in different shards that the node holds, or doesn't hold."""
    shard_map = placement.ShardMap.of(node, table)
    shards = [each["shard"] for each in placement.balance_of(node)["shards"] if (node.number in each["replicas"]) == is_held]
    keys = [shard_map.keys(shard)[0] for shard in shards[:count]]
    assert len(keys) == count and max(keys) < 400
    return keys


@pytest.fixture
def cluster(spread_cluster):
    return spread_cluster


@pytest.fixture
def node(cluster):
    """A node that joined later: it doesn't lead, and lacks several shards."""
    return cluster.nodes[-1]


@pytest.fixture
def new_twins(node, table):
    """For tests that alter or truncate the tables."""
    return create_twins(node, table)


@pytest.fixture(scope="module")
def reused_twins(spread_cluster):
    return create_twins(spread_cluster.nodes[-1], "reused")


@pytest.fixture
def twins(node, reused_twins):
    """Tables that have their initial rows again. Unlike those of new tables, their shards are already placed."""
    for each in reused_twins:
        sql(node, f"delete from {each} where id >= 400")
        sql(node, f"insert or replace into {each} {ROWS}")
    return reused_twins


@pytest.fixture(scope="module")
def constant_twins(spread_cluster):
    """Tables that no test changes."""
    return create_twins(spread_cluster.nodes[-1], "constant")


QUERIES = [
    "select * from {t}",
    "select count(*) from {t}",
    "select count(*), 1 from {t}",
    "select count(*) from {t} where amount > 1000",
    "select kind, sum(amount), count(note) from {t} group by kind",
    "select note from {t} where id between 100 and 180",
    "select id from {t} where note in ('n1', 'n77', 'n399')",
    "select id from {t} where kind = '3'",
    "select * from {t} order by amount desc limit 7 offset 3",
    "select a.id, b.note from {t} a join {t} b on a.amount = b.id",
    "select id, rank() over (partition by kind order by id) from {t}",
    "select exists (select 1 from {t} where id = 399) as a, (select max(id) from {t}) as b",
    "select count(*) from (select * from {t} limit 390)",
    "select * from {t} where id = 1000",
    *(f"select note, id from {{t}} where id = {key}" for key in range(1, 100, 8)),
]

CHANGES = [
    "insert into {t} values (1000, 1, 1, 'a'), (1010, 2, 2, 'b'), (1020, 3, 3, 'c'), (1030, 4, 4, 'd')",
    *(f"insert into {{t}} values (2000, 0, 0, ''), ({key}, 0, 0, '')" for key in range(0, 48, 8)),
    "insert into {t} select id + 5000, kind, amount, note from {t} where kind = 2",
    "insert or replace into {t} select range * 9, 9, 9, 'replaced' from range(60)",
    "insert or ignore into {t} select range * 11, 8, 8, 'ignored' from range(60)",
    "insert into {t} select range * 13, 7, 7, '' from range(40) on conflict do update set amount = amount + excluded.amount",
    "insert into {t} select range * 3, 6, 6, '' from range(200) on conflict do update set kind = 6 returning id, amount",
    *(f"update {{t}} set amount = amount + 1 where id = {key}" for key in range(1, 48, 8)),
    "update {t} set note = 'none' where id = 9999",
    "update {t} set amount = -amount where kind = 4 returning *",
    "update {t} set kind = (select count(*) from {t}) where id % 50 = 0",
    *(f"delete from {{t}} where id = {key}" for key in [*range(2, 48, 8), 2, 10, 9999]),
    *(f"insert into {{t}} values ({key}, 0, 0, 'back')" for key in range(2, 32, 8)),
    "delete from {t} where amount < 0 returning id",
    "delete from {t} where note like 'n1%'",
    "select count(*) from {t}",
    "select count(*), sum(amount) from {t} where kind < 5",
    *(f"select * from {{t}} where id = {key}" for key in range(1, 48, 8)),
    *(f"select * from {{t}} where id = {key}" for key in range(2, 48, 8)),
    "select * from {t}",
]


def test_every_node_answers_queries_as_for_an_ordinary_table(cluster, constant_twins):
    partitioned, ordinary = constant_twins
    for statement in QUERIES:
        expected = outcome(cluster.nodes[0], statement, ordinary)
        assert isinstance(expected[0], pa.Schema), expected
        for node in cluster.nodes:
            assert outcome(node, statement, partitioned) == expected, (node.number, statement)


def test_the_list_of_tables_has_the_rows_of_all_shards(cluster, constant_twins):
    for node in cluster.nodes:
        rows = {each["name"]: each["rows"] for each in act(node, "tables")["tables"]}
        assert rows[constant_twins[0]] == 400


def test_changes_have_the_same_effect_as_on_an_ordinary_table(cluster, new_twins):
    partitioned, ordinary = new_twins
    for node, statement in zip(itertools.cycle(cluster.nodes), [*CHANGES, "delete from {t}", "select * from {t}"]):
        assert outcome(node, statement, partitioned) == outcome(node, statement, ordinary), statement


@pytest.mark.parametrize("isolation", ["serializable", pytest.param("repeatable read", marks=pytest.mark.slow)])
def test_a_transaction_sees_its_changes_of_remote_rows(cluster, node, twins, isolation):
    before = sql(node, f"select * from {twins[0]}")
    transactions = [begin(node, isolation) for _ in twins]
    for statement in [*CHANGES, "commit"]:
        if statement == "commit":
            assert sql(node, f"select * from {twins[0]}") == before
        found, expected = (outcome(node, statement, t, transaction=name) for t, name in zip(twins, transactions, strict=True))
        assert found == expected, statement
    assert rows_of(read(cluster.nodes[0], twins[0])) == rows_of(read(node, twins[1])) != before


def test_a_transaction_reads_remote_shards_at_its_snapshot(cluster, node, twins):
    table = twins[0]
    transaction = begin(node)
    sql(node, f"select count(*) from {twins[1]}", transaction=transaction)
    sql(cluster.nodes[0], f"update {table} set amount = 0 where kind < 3")
    sql(cluster.nodes[1], f"delete from {table} where kind = 5")
    for statement in QUERIES:
        assert outcome(node, statement, table, transaction=transaction) == outcome(node, statement, twins[1])
    sql(node, "commit", transaction=transaction)


@pytest.mark.slow
def test_a_transaction_empties_and_refills_a_table_without_a_key(cluster, node, table):
    sql(node, f"create table {table} (n bigint) partitioned by (*)")
    for number in range(24):
        write(cluster.nodes[0], table, pa.table({"n": [number]}))
    placement.wait_placed(node)
    transaction = begin(node)
    sql(node, f"insert into {table} values (100)", transaction=transaction)
    assert sql(node, f"select count(*) from {table}", transaction=transaction) == [(25,)]
    assert sql(node, f"delete from {table}", transaction=transaction) == [(25,)]
    sql(node, f"insert into {table} values (101)", transaction=transaction)
    assert sql(node, f"select * from {table}", transaction=transaction) == [(101,)]
    sql(node, "commit", transaction=transaction)
    assert sql(cluster.nodes[1], f"select * from {table}") == [(101,)]


@pytest.mark.slow
def test_runs_of_a_prepared_statement_see_each_other(node, twins):
    with adbc.connect(node.location, autocommit=True) as connection, connection.cursor() as cursor:
        for table in twins:
            cursor.executemany(f"update {table} set amount = amount + ? where id = ?", [(n, n * 8 % 96) for n in range(24)])
            cursor.executemany(f"update {table} set note = ? where id = ?", [(str(n), n * 7) for n in range(70)])
            cursor.executemany(f"delete from {table} where id = ?", [(n * 5,) for n in range(100)])
            assert cursor.rowcount == 80
    assert rows_of(read(node, twins[0])) == rows_of(read(node, twins[1]))


def test_an_update_keeps_the_nanoseconds_of_remote_rows(node, table):
    spans = pa.array(range(1001, 1101), pa.duration("ns"))
    rows = pa.table({"id": range(100), "span": spans, "n": [0] * 100})
    write(node, table, rows.replace_schema_metadata({"marble.primary_key": "id", "marble.partition_by": "id"}))
    placement.wait_placed(node)
    assert sql(node, f"update {table} set n = 1 where n = 0") == [(100,)]
    assert read(node, table)["span"].combine_chunks() == spans


def test_tables_are_copied_and_altered_with_all_their_shards(node, new_twins):
    for statement in [
        "create table {t}_copy partitioned by (*) as select * from {t} where kind > 1",
        "select count(*), sum(amount) from {t}_copy",
        "create or replace table {t}_copy as select * from {t}_copy where kind > 2",
        "select * from {t}_copy",
        "alter table {t} add column extra int default 5",
        "alter table {t} drop column kind",
        "alter table {t} alter column amount type bigint",
        "alter table {t} rename column note to remark",
        "select * from {t}",
        "truncate {t}",
        "select count(*) from {t}",
    ]:
        expected = outcome(node, statement, new_twins[1])
        assert isinstance(expected[0], pa.Schema), expected
        assert outcome(node, statement, new_twins[0]) == expected, statement


@pytest.mark.slow
def test_an_ingestion_in_a_transaction_replaces_remote_rows(node, twins):
    rows = pa.table({"id": range(300, 500), "kind": [0] * 200, "amount": [1] * 200, "note": ["new"] * 200})
    with adbc.connect(node.location) as connection, connection.cursor() as cursor:
        for table in twins:
            cursor.execute(f"delete from {table} where id < 50")
            assert cursor.adbc_ingest(table, rows, mode="append") == 200
            cursor.execute(f"select count(*), count(distinct id) from {table}")
            assert cursor.fetchall() == [(450, 450)]
        connection.commit()
    assert rows_of(read(node, twins[0])) == rows_of(read(node, twins[1]))


@pytest.mark.slow
def test_an_export_and_an_import_have_all_rows(cluster, constant_twins, table, tmp_path):
    def marble(node, *arguments):
        command = [binary("marble"), *arguments, "--endpoint", node.endpoint]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == 0, done.stderr
        return done.stderr

    marble(cluster.nodes[-2], "export", constant_twins[0], "rows.arrow")
    marble(cluster.nodes[-1], "import", table, "rows.arrow")
    assert "nothing was written" in marble(cluster.nodes[-3], "import", table, "rows.arrow")
    assert rows_of(read(cluster.nodes[0], table)) == rows_of(read(cluster.nodes[0], constant_twins[1]))


# Isolation


@pytest.mark.slow
def test_concurrent_increments_are_not_lost(cluster, node, twins):
    table = twins[0]
    first, second = keys_on(node, table, 2, is_held=False)
    sql(node, f"update {table} set amount = 0, kind = 99 where id in ({first}, {second})")

    def increment(through):
        for _ in range(2):
            sql(through, f"update {table} set amount = amount + 1 where id = {first}")
            sql(through, f"update {table} set amount = amount + 1 where kind = 99")

    with ThreadPoolExecutor(5) as pool:
        list(pool.map(increment, cluster.nodes))
    count = 2 * len(cluster.nodes)
    assert dict(sql(node, f"select id, amount from {table} where kind = 99")) == {first: 2 * count, second: count}


@pytest.mark.parametrize(("isolation", "left"), [("serializable", 1), ("repeatable read", 0)])
def test_write_skew_on_remote_rows_is_refused_if_serializable(node, twins, isolation, left):
    table = twins[0]
    keys = keys_on(node, table, 2, is_held=False)
    sql(node, f"update {table} set note = 'on call' where id in {tuple(keys)}")
    count = f"select count(*) from {table} where note = 'on call'"
    transactions = [begin(node, isolation) for _ in keys]
    for key, transaction in zip(keys, transactions, strict=True):
        assert sql(node, count, transaction=transaction) == [(2,)]
        sql(node, f"update {table} set note = 'off' where id = {key}", transaction=transaction)
    sql(node, "commit", transaction=transactions[0])
    if isolation == "serializable":
        with pytest.raises(REFUSED, match="has changed since"):
            sql(node, "commit", transaction=transactions[1])
    else:
        sql(node, "commit", transaction=transactions[1])
    assert sql(node, count) == [(left,)]


@pytest.mark.parametrize(
    ("other", "conflicts"),
    [
        ("delete from {t} where id = {read}", True),
        ("update {t} set kind = 99 where id = {unread}", True),
        ("update {t} set amount = 1 where id = {unread}", False),
    ],
)
def test_a_condition_is_validated_in_remote_shards(cluster, node, twins, other, conflicts):
    table = twins[0]
    matching, unread = keys_on(node, table, 2, is_held=False)
    sql(node, f"update {table} set kind = 99 where id = {matching}")
    transaction = begin(node)
    assert sql(node, f"select id from {table} where kind = 99", transaction=transaction) == [(matching,)]
    sql(node, f"delete from {twins[1]} where id = 1", transaction=transaction)
    sql(cluster.nodes[1], other.format(t=table, read=matching, unread=unread))
    if conflicts:
        with pytest.raises(REFUSED, match="has changed since"):
            sql(node, "commit", transaction=transaction)
    else:
        assert sql(node, "commit", transaction=transaction) == [(1,)]


# Failures


def test_only_statements_that_need_an_unavailable_shard_fail(make_cluster):
    cluster = make_cluster(size=1, flags=[*placement.FLAGS, "--shard-replicas", "1"])
    placement.distribute(cluster, 3)
    node, _, lost = cluster.nodes
    table, ordinary = create_twins(node, "t")
    (kept,), (gone,) = (keys_on(cluster.nodes[number], table, 1) for number in (1, 2))
    earlier = begin(node)
    assert sql(node, f"select count(*) from {table}", transaction=earlier) == [(400,)]
    lost.kill()

    for transaction in ({"transaction": earlier}, {"transaction": begin(node)}, {}):
        assert sql(node, f"select count(*) from {ordinary}", **transaction) == [(400,)]
        assert sql(node, f"select amount from {table} where id = {kept}", **transaction) == [(kept * 10,)]
        assert sql(node, f"select amount + 1 from {table} where id in ({kept})", **transaction) == [(kept * 10 + 1,)]
        for statement in (
            f"select sum(amount) from {table}",
            f"select * from {table} where id = {gone}",
            f"update {table} set amount = 0 where kind = 1",
        ):
            with pytest.raises(flight.FlightUnavailableError, match=r"shards? \d") as raised:
                sql(node, statement, **transaction)
            assert ("roll it back" in str(raised.value)) == bool(transaction)
    for statement in (f"select count(*) from {table}", f"select count(*), 1 from {table}"):
        with pytest.raises(flight.FlightUnavailableError, match=r"shards? \d"):
            sql(node, statement)
    assert sql(node, f"update {table} set amount = -1 where id = {kept}") == [(1,)]
    assert sql(node, f"select amount from {table} where id = {kept}") == [(-1,)]


def test_a_transaction_fails_with_the_cause_if_its_conflicts_are_unknown_after_a_move(make_cluster):
    cluster = make_cluster(size=1, flags=[*placement.FLAGS, "--shard-replicas", "1"])
    placement.distribute(cluster, 2)
    node = cluster.nodes[0]
    table, _ = create_twins(node, "t")
    transaction = begin(node, "repeatable read")
    sql(node, f"update {table} set amount = 0 where id < 200 and id % 2 = 0", transaction=transaction)
    write(node, table, pa.table({"id": range(1, 400, 2), "amount": [1] * 200}))
    placement.remove(cluster, cluster.nodes[1])
    with pytest.raises(REFUSED, match="has changed since.*a shard has moved"):
        sql(node, "commit", transaction=transaction)


# Endpoints


def flight_of(node, statement, *params, **others):
    command = json.dumps({"sql": statement, "params": params, **others})
    with connected(node) as client:
        return client.get_flight_info(flight.FlightDescriptor.for_command(command), TIMEOUT)


def read_endpoint(place, endpoint):
    with connected(place) as client:
        return client.do_get(endpoint.ticket, TIMEOUT).read_all()


def test_a_filter_has_one_pinned_endpoint_per_shard_at_its_replicas(cluster, node, twins):
    statement = "select id, upper(note) as u, amount / 3, nullif(kind, 2) from {} x where amount > ? and id % 3 > 0"
    expected = query(node, statement.format(twins[1]), 50)
    info = flight_of(node, statement.format(twins[0]), 50, endpoints=64)
    sql(node, f"delete from {twins[0]} where kind < 4")

    shards = placement.balance_of(node)["shards"]
    shard_map = placement.ShardMap.of(node, twins[0])
    assert len(info.endpoints) == len(shards)
    assert (info.schema, info.ordered) == (expected.schema, False)
    parts = []
    for endpoint in info.endpoints:
        places = [each.uri.decode() for each in endpoint.locations]
        parts.append(read_endpoint(places[0], endpoint))
        (shard,) = {shard_map.shard(key) for key in parts[-1]["id"].to_pylist()}
        replicas = {placement.node_with_id(cluster, each).endpoint for each in shards[shard]["replicas"]}
        assert {place.split("//")[1] for place in places} == replicas
    assert all(part.schema == expected.schema for part in parts)
    assert rows_of(pa.concat_tables(parts)) == rows_of(expected)


def test_any_node_reads_any_endpoint_and_the_pin_is_then_released(node, constant_twins):
    def pins():
        return set(read_system(node, "pins")["index"].to_pylist())

    before = pins()
    info = flight_of(node, f"select 1 from {constant_twins[0].upper()}", endpoints=64)
    (pin,) = pins() - before
    assert sum(read_endpoint(node, endpoint).num_rows for endpoint in info.endpoints) == 400
    wait_until(lambda: pin not in pins(), 30, "the pin is released")


@pytest.mark.slow
def test_schemas_views_and_temporary_tables_work_on_distributed_tables(cluster, node, table):
    sql(node, f"create schema {table}")
    divided, _ = create_twins(node, f"{table}.t")
    sql(node, f"create view {table}.v as from t_p where kind = 3")
    expected = sql(node, f"from {table}.t_o where kind = 3")
    assert sql(cluster.nodes[0], f"from {table}.v") == expected
    info = flight_of(node, f"from {divided} where {divided}.kind = 3", endpoints=64)
    assert len(info.endpoints) > 1
    assert rows_of(pa.concat_tables(read_endpoint(node, each) for each in info.endpoints)) == expected
    with adbc.connect(node.location, autocommit=True) as connection, connection.cursor() as cursor:
        cursor.execute(f"create temp table own partitioned by (*) as from {table}.v")
        cursor.execute("from own")
        assert rows_of(cursor.fetch_arrow_table()) == expected
    sql(node, f"drop schema {table} cascade")
    assert not [each for each in act(node, "tables")["tables"] if each["name"].startswith(f"{table}.")]
    placement.wait_placed(node)


def test_a_divided_query_can_be_cancelled(node, constant_twins):
    info = flight_of(node, f"select * from {constant_twins[0]}", endpoints=64)
    serialized, length = info.serialize(), bytearray()
    rest = len(serialized)
    while rest > 127:
        length.append(rest & 127 | 128)
        rest >>= 7
    with connected(node) as client:
        list(client.do_action(("CancelFlightInfo", bytes([10, *length, rest]) + serialized), TIMEOUT))
    act(node, "tables")
    with pytest.raises(REFUSED, match="pinned snapshot"):
        read_endpoint(node, info.endpoints[0])


@pytest.mark.parametrize(
    "statement",
    [
        "select sum(amount) from {t}",
        "select geomean(amount + 1) from {t}",
        "select distinct kind from {t}",
        "select kind from {t} group by all",
        "select id from {t} order by id",
        "select id from {t} limit 5",
        "select id from {t} using sample 5",
        "select id from {t} tablesample 5",
        "select row_number() over () from {t}",
        "select id from {t} where amount > (select 5)",
        "select id from {t} where id in (select amount from {t})",
        "select a.id from {t} a, range(2)",
        "select id from {t} union all select 1",
        "with {t} as (select 1 as id) select id from {t}",
        "select id, now() from {t}",
        "select id, current_timestamp from {t}",
        "select * from {t} where id = 5",
        "explain select * from {t}",
        "describe {t}",
        "select * from {o}",
    ],
)
def test_other_statements_have_one_endpoint(node, constant_twins, statement):
    text = statement.format(t=constant_twins[0], o=constant_twins[1])
    (endpoint,) = flight_of(node, text, endpoints=64).endpoints
    assert read_endpoint(node, endpoint).num_rows > 0


def test_a_driver_gets_several_endpoints_only_with_the_header_and_outside_a_transaction(node, constant_twins):
    statement = "select note, id + ? from {} where kind <> 3"
    expected = sql(node, statement.format(constant_twins[1]), 1)
    shard_count = placement.balance_of(node)["shard_count"]
    header = {ENDPOINTS_HEADER: "64"}
    for options, autocommit, count in [({}, True, 1), (header, True, shard_count), (header, False, 1)]:
        with adbc.connect(node.location, options, autocommit=autocommit) as connection, connection.cursor() as cursor:
            cursor.execute(statement.format(constant_twins[0]), (1,))
            assert rows_of(cursor.fetch_arrow_table()) == expected
            partitions, _ = cursor.adbc_execute_partitions(f"select * from {constant_twins[0]}")
            assert len(partitions) == count


@pytest.mark.parametrize("value", ["0", "257", "all"])
def test_an_invalid_number_of_endpoints_is_refused(node, value):
    connection = adbc.connect(node.location, {ENDPOINTS_HEADER: value}, autocommit=True)
    with connection, connection.cursor() as cursor, pytest.raises(adbc.Error, match="integer from 1 to 256"):
        cursor.execute("select 1")


# Online partitioning


def partition_key(node, table):
    (listed,) = (each for each in act(node, "tables")["tables"] if each["name"] == table)
    return listed["partition_by"]


def test_a_table_is_partitioned_while_a_stream_writes_to_it(cluster, node, table):
    schema = keyed(pa.schema([("id", pa.int64()), ("round", pa.int64())]), "id")
    create_table(node, table, schema, ["id"])
    expected = {}
    has_rows, is_partitioned = threading.Event(), threading.Event()

    def stream():
        with connected(cluster.nodes[-2]) as client:
            writer, results = client.do_put(flight.FlightDescriptor.for_path(table), schema, TIMEOUT)
            left = 10
            for number in itertools.count():
                ids = list(range(number * 30, number * 30 + 100))
                writer.write_batch(pa.record_batch([ids, [number] * 100], schema=schema))
                assert results.read() is not None
                expected.update(dict.fromkeys(ids, number))
                if number == 5:
                    has_rows.set()
                left -= is_partitioned.is_set()
                if left == 0:
                    break
            writer.close()

    with ThreadPoolExecutor(1) as pool:
        streaming = pool.submit(stream)
        try:
            assert has_rows.wait(60)
            sql(node, f"alter table {table} set partitioned by (ID)")
        finally:
            is_partitioned.set()
        streaming.result()
    assert partition_key(node, table) == ["id"]
    placement.wait_placed(node)
    for each in cluster.nodes:
        assert sql(each, f"select * from {table}") == sorted(expected.items(), key=repr)
        assert sql(each, f"select count(*) from {table}") == [(len(expected),)]
    assert len(flight_of(node, f"select * from {table}", endpoints=64).endpoints) > 1


@pytest.mark.quick_cases("*primary key*")
@pytest.mark.parametrize(("columns", "key"), [(COLUMNS, "id"), (COLUMNS.replace(" primary key", ""), "*")])
def test_the_action_partitions_a_table_once(cluster, node, table, columns, key):
    sql(node, f"create table {table} {columns}")
    sql(node, f"insert into {table} {ROWS}")
    expected = sql(node, f"select * from {table}")
    for _ in range(2):
        assert act(node, "alter_table", {"table": table, "partition_by": key})["table"] == table
        sql(node, f"alter table {table} set partitioned by ({key})")
        assert partition_key(node, table) == [key]
    placement.wait_placed(node)
    for each in cluster.nodes:
        assert sql(each, f"select * from {table}") == expected


def test_a_commit_is_refused_if_no_holder_can_validate_its_reads(make_cluster):
    cluster = make_cluster(size=1, flags=[*placement.FLAGS, "--shard-replicas", "1"])
    balance = placement.distribute(cluster, 2)
    node, holder = cluster.nodes
    shard = next(each["shard"] for each in balance["shards"] if each["replicas"] == [holder.number])
    write(node, "seats", [pa.record_batch({"id": [-1]}, metadata={"marble.primary_key": "id", "marble.partition_by": "id"})])
    sql(node, "create table offers (id bigint)")
    seat = placement.ShardMap.of(node, "seats").keys(shard)[0]
    transaction = begin(node)
    assert sql(node, f"select * from seats where id = {seat}", transaction=transaction) == []
    sql(node, f"insert into offers values ({seat})", transaction=transaction)
    write(node, "seats", [pa.record_batch({"id": [seat]})])
    holder.kill()
    with pytest.raises(flight.FlightUnavailableError, match=f"shard {shard}"):
        sql(node, "commit", transaction=transaction)
    assert sql(node, "select * from offers") == []
