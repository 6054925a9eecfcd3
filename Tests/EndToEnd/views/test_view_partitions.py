"""The rows of a partitioned view are assigned to shards by their values, and refreshes find them without a scan."""

import json
from random import Random

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import act
from rig.commands import at, marble
from rig.processes import wait_until
from view_session import RARELY, bag, in_new_schema, session

pytestmark = pytest.mark.cluster(size=1)

ORDERS = "create table orders (usr bigint, id bigint, shop bigint, amount bigint, primary key (usr, id)) partitioned by (usr)"
FILL = "insert into orders select range % 500, range, nullif(range % 97, 0), range % 11 from range({})"
PER_USER = "select usr, count(*) as n, sum(amount)::bigint as total from orders group by all"


@pytest.fixture
def db(cluster, table):
    with in_new_schema(cluster.nodes[0], table) as own:
        yield own


def by_shard(db, name, column):
    """The distinct values of a column in each shard."""
    count = act(db.node, "shard_map")["shard_count"]
    tickets = [{"table": db.stored(name), "columns": [column], "shards": [shard], "shard_count": count} for shard in range(count)]
    return [set(db.client.do_get(flight.Ticket(json.dumps(each))).read_all()[column].to_pylist()) for each in tickets]


def explained(db, statement):
    return dict(line.split(": ", 1) for line in db.sql(f"explain {statement}")[0][-1].splitlines() if ": " in line)


@pytest.mark.parametrize(
    ("layout", "query", "columns", "place"),
    [
        ("*", PER_USER, '"usr"', "the holders of the shards"),
        ("USR", PER_USER, '"usr"', "the holders of the shards"),
        ("*", "select id, usr as who from orders where amount > 1", '"who"', "the holders of the shards"),
        ("*", "from orders qualify row_number() over (partition by usr order by id desc) = 1", '"usr"', "the holders of the shards"),
        ("n", PER_USER, '"n"', "the holders of the shards, and one node that combines their results"),
        ("*", "select shop, max(amount) from orders group by all", '"shop"', "the holders of the shards, and one node that combines their results"),
        ("*", "select shop, [amount] as amounts from orders", '"shop"', "the holders of the shards, and one node that combines their results"),
        ("*", "select [amount] as amounts from orders", "no columns", "the holders of the shards, and one node that combines their results"),
        ("*", "select shop, list(id order by id) from orders group by all", '"shop"', "one node, because its rows depend on several shards"),
        ("*", "select a.usr, b.id from orders a join orders b on a.id = b.shop and b.usr = 1", '"usr", "id"', "one node, because its rows"),
    ],
)
def test_explain_names_the_partition_columns_and_the_nodes(db, layout, query, columns, place):
    db.run(ORDERS, FILL.format(2000))
    before = explained(db, f"create materialized view v partitioned by ({layout}) as {query}")
    db.create("v", query, f"partitioned by ({layout}) {RARELY}")
    for lines in before, explained(db, "refresh materialized view v"):
        assert lines["Partitioned by"] == columns
        assert lines["Runs on"].startswith(place) if "because" in place else lines["Runs on"] == place
    db.run("update orders set amount = amount + 1 where id % 7 = 0", "delete from orders where id % 13 = 0")
    assert bag(db.refreshed()) == bag(db.sql(query))
    assert db.status()["builds"] == 1


@pytest.mark.parametrize(
    ("clauses", "query", "reason"),
    [
        ("", "select count(*) from plain", "none of its tables is partitioned"),
        ("with (refresh = 'full')", PER_USER, "it has a full refresh"),
        ("", "select usr from orders where to_timestamp(id) < now()", "its result changes with the time"),
    ],
)
def test_explain_states_why_one_node_computes_a_view(db, clauses, query, reason):
    db.run(ORDERS, "create table plain (id int)")
    lines = explained(db, f"create materialized view v {clauses} as {query}")
    assert lines["Runs on"] == f"one node, because {reason}" and "Partitioned by" not in lines


@pytest.mark.parametrize("source", ["partitioned by (usr)", "partitioned by (usr, id)"])
def test_a_view_shares_the_shards_of_its_source(db, source):
    db.run(ORDERS.replace("partitioned by (usr)", source), FILL.format(5000))
    db.create("v", "select amount * 2 as gross, id, usr from orders", "partitioned by (*)")
    shards = by_shard(db, "v", "id")
    assert shards == by_shard(db, "orders", "id") and all(shards)


def test_a_read_by_partition_columns_finds_the_rows_of_any_condition(db):
    db.run(ORDERS, FILL.format(3000))
    query = "select shop, nullif(amount, 0) as amount, (amount - 5) * 0.0::double as zero, count(*) as n from orders group by 1, 2, 3"
    for name, columns in ("one", "shop"), ("two", "amount, shop"), ("floats", "zero"):
        db.create(name, query, f"partitioned by ({columns})")
    terms = ["{} = 3", "{} is null", "({0} = 3 or {0} is null)", "{} in (1, 2, null)", "{} is not distinct from 4", "{} is distinct from 4"]
    conditions = [f"{a.format('shop')} {joint} {b.format('amount')}" for a in terms for b in terms for joint in ("and", "or")]
    for condition in [*conditions, "zero = 0", "zero = '-0.0'::double"]:
        expected = bag(db.sql(f"select shop, amount, n from ({query}) where {condition}"))
        for name in db.queries:
            assert bag(db.sql(f"select shop, amount, n from {name} where {condition}")) == expected, (name, condition)


def test_the_default_stream_sends_a_delete_and_an_upsert(db):
    db.run(ORDERS, "insert into orders values (1, 1, 1, 5), (2, 2, 1, 6)")
    db.create("v", PER_USER, "partitioned by (usr) with (keep_changes = '1 hour', refresh_interval = '30 days')")
    db.hold("insert into orders values (3, 3, 1, 7)")
    after = act(db.node, "status")["groups"][0]["applied_index"]
    db.run("insert into orders values (1, 4, 1, 10)", "refresh materialized view v")
    assert db.changes("v", after) == [(1, 1, 5, "delete"), (1, 2, 15, "upsert")]


def test_a_copy_of_a_view_is_an_ordinary_partitioned_table(db):
    db.run(ORDERS, FILL.format(100))
    db.create("v", PER_USER, "partitioned by (usr)")
    rows = db.client.do_get(flight.Ticket(json.dumps({"table": db.stored("v")}))).read_all()

    def write(schema):
        writer, _ = db.client.do_put(flight.FlightDescriptor.for_path(db.stored("copy")), schema)
        writer.write_table(rows.replace_schema_metadata(schema.metadata))
        writer.close()

    with pytest.raises(pa.ArrowInvalid, match="reserved for materialized views"):
        write(rows.schema.with_metadata({**rows.schema.metadata, "marble.row_hash": "0,0"}))
    write(rows.schema)
    assert sorted(map(len, by_shard(db, "copy", "usr"))) == [0] * 11 + [100]
    db.refuses("alter table v set partitioned by (*)", r"already partitioned by \(usr\)")


def test_a_replacement_changes_the_partition_columns(db):
    db.run(ORDERS, FILL.format(2000))
    db.create("v", PER_USER, "partitioned by (usr)")
    db.replace("v", PER_USER, "partitioned by (n)")
    assert sorted(map(len, by_shard(db, "v", "n"))) == [0] * 11 + [1]
    db.run("alter table orders alter amount type decimal(20, 0)", "delete from orders where id < 100")
    db.check()
    assert explained(db, "refresh materialized view v")["Partitioned by"] == '"n"'


@pytest.mark.quick_cases("False-", "True-partitioned*")
@pytest.mark.parametrize("layout", ["", "partitioned by (*)"])
@pytest.mark.parametrize("is_flushed", [False, True])
def test_a_small_refresh_does_not_scan_its_view(db, layout, is_flushed):
    """The groups are scattered, so that no statistics rule out a batch. One of them is null."""
    db.run("create table visits (visitor varchar)", "insert into visits select nullif(md5(range::text), md5('7')) from range(200000)")
    db.create("v", "select visitor, count(*) as n from visits group by all", f"{layout} {RARELY}")
    db.hold("insert into visits from visits")
    if is_flushed:
        db.flush("v")
    random = Random(0)

    def examined():
        numbers = ", ".join(f"(md5('{random.randrange(8, 200_000)}'))" for _ in range(10))
        db.run(f"insert into visits values {numbers}, (null)", "refresh materialized view v")
        return db.status()["rows_examined"]

    # Index files are built in the background.
    wait_until(lambda: examined() < 1000, 60, "a refresh examines few rows")
    db.check()


@pytest.mark.slow
def test_a_large_refresh_deletes_rows_by_value_and_survives_a_restart(make_cluster):
    """A third of the message limit is the most that a refresh logs directly. The view has identical rows."""
    node = make_cluster(size=1, flags=["--max-message-bytes", str(1 << 20)]).nodes[0]
    with session(node) as db:
        db.run(ORDERS, FILL.format(150_000))
        db.create("v", "select shop, id // 3 as third, amount from orders", f"partitioned by (shop) {RARELY}")
        db.create("reader", "select shop, count(*), sum(amount) from v group by all", "with (refresh_interval = '29 days')")
        for change in "update orders set amount = 1 where id % 5 < 3", "delete from orders where id % 2 = 0":
            db.run(change)
            db.check()
        assert [each["builds"] for each in db.statuses()] == [1, 1]
        shards = by_shard(db, "v", "shop")
    for has_snapshot in False, True:
        if has_snapshot:
            marble("store", "discard-log", *at(node))
        node.kill()
        wait_until(node.start().is_serving, 60, "the node serves again")
        with db.on(node) as own:
            own.run("update orders set amount = amount + 1 where id % 100 = 1")
            own.check()
            assert by_shard(own, "v", "shop") == shards
