"""Credentials that are limited to schemas and tables: every way in works for their own tables, and for no others."""

import base64
import contextlib
import hmac
import itertools
import json
import os
import time

import adbc_driver_flightsql.dbapi as adbc
import pyarrow as pa
import pyarrow.flight as flight
import pytest
from rig import placement
from rig.client import OPTIONS, TIMEOUT, Access, act, connected, create_table, read, read_system, write
from rig.commands import try_marble
from rig.grants import DENIED, JWT_KEY, ROW, Caller, SharedCluster, base64url
from rig.processes import wait_until

#: What only the tables of other teams contain, in their names, columns and rows.
HIDDEN = ("salaries", "classified")


def jwt(**claims):
    parts = ({"alg": "HS256", "typ": "JWT"}, {"sub": "jo", "exp": int(time.time()) + 600, **claims})
    content = ".".join(base64url(json.dumps(each).encode()) for each in parts)
    return f"{content}.{base64url(hmac.digest(JWT_KEY, content.encode(), 'sha256'))}"


@pytest.fixture(scope="module", params=[1, pytest.param(3, marks=pytest.mark.slow)], ids=["two nodes", "four nodes"])
def cluster(request, tmp_path_factory):
    """Distributed shards on one node more than they have replicas, and the schemas of two teams."""
    replicas = request.param
    shared = SharedCluster(tmp_path_factory.mktemp("permissions"), size=max(replicas, 2))
    shared.flags += ["--shard-replicas", replicas]
    shared.token("ann", "admin", "sales.*", "main.prices:reader")
    shared.token("will", "writer", "sales.*")
    shared.token("rita", "reader", "sales.*")
    shared.token("max", "admin", "main.*")
    shared.token("vera", "writer", "*.*:reader,sales.orders")
    shared.token("odd", "admin", 'main."a ""b"", c:d",main."caf\u00e9","\u00e9".*,legacy.*,fresh.*')
    shared.token("reader", "reader")
    done = try_marble("password", "pat", "--role", "writer", "--on", "sales.*", "--file", shared.list, input="pat's password\n")
    assert done.returncode == 0, done.stderr
    with shared:
        placement.distribute(shared, replicas + 1)
        root = shared.caller("root")
        for statement in (
            "create schema sales",
            "create schema hr",
            "create table sales.orders (id bigint primary key, note varchar)",
            "create table sales.events (id bigint primary key, note varchar) partitioned by (id)",
            "create table hr.salaries (id bigint primary key, note varchar, classified int default 7) with (keep_changes = '1 day')",
            "create table hr.salaries_split (id bigint primary key, note varchar) partitioned by (id)",
            "create table prices (id bigint primary key, note varchar)",
            "insert into sales.orders values (1, 'open')",
            "insert into prices values (1, 'open')",
            "insert into sales.events select range, 'open' from range(100)",
            "insert into hr.salaries (id, note) values (1, 'classified')",
            "insert into hr.salaries_split select range, 'classified' from range(100)",
            "create view hr.salaries_view as select 'classified' as note",
            "create type hr.salaries_band as enum ('classified')",
        ):
            root.sql(statement)
        yield shared


@pytest.fixture(scope="module")
def root(cluster):
    return cluster.caller("root")


@pytest.fixture(scope="module")
def ann(cluster):
    """The administrator of the schema sales, who calls a follower."""
    return cluster.caller("ann")


def refusal(call, *arguments):
    with pytest.raises(DENIED) as caught:
        call(*arguments)
    return str(caught.value).split(". Detail")[0].split(". gRPC client")[0]


def assert_nothing_hidden(result):
    assert not [word for word in HIDDEN if word in str(result)], result


def rows_text(rows=ROW):
    sink = pa.BufferOutputStream()
    with pa.ipc.new_stream(sink, rows.schema) as writer:
        writer.write_table(rows)
    return base64.b64encode(sink.getvalue()).decode()


def pinned(caller, table):
    index = act(caller, "pin", {"seconds": 60})["index"]
    try:
        return read(caller, table, as_of=index)
    finally:
        act(caller, "unpin", {"index": index})


def in_transaction(caller, statement):
    [(name,)] = caller.sql("begin")
    try:
        caller.sql("select count(*) from sales.orders", transaction=name)
        caller.sql(statement, transaction=name)
    except BaseException:
        caller.sql("rollback", transaction=name)
        raise
    caller.sql("commit", transaction=name)


def by_driver(caller, statement, parameters=None):
    with caller.cursor() as cursor:
        cursor.execute(statement, parameters)
        return cursor.fetchall()


def ingest(caller, table, mode):
    schema, name = table.split(".")
    with caller.cursor() as cursor:
        cursor.adbc_ingest(name, ROW, mode=mode, db_schema_name=schema)


def statement(text):
    return lambda caller, table: caller.sql(text.format(table))


#: Each is called with a caller and a table that has the columns of `ROW`.
READS = {
    "ticket": read,
    "stale ticket": lambda c, t: read(c, t, consistency="stale"),
    "explained ticket": lambda c, t: read(c, t, explain=True),
    "pinned ticket": pinned,
    "flight of a path": lambda c, t: c.info([t]),
    "flight of a command": lambda c, t: c.info({"table": t, "endpoints": 4}),
    "schema": lambda c, t: c.info([t], "get_schema"),
    "changes": lambda c, t: c.get({"changes": t, "snapshot": True, "follow": False}),
    "flight of changes": lambda c, t: c.info(["changes", t]),
    "shard map": lambda c, t: act(c, "shard_map", {"table": t}),
    "flight of a query": lambda c, t: c.info({"sql": f"select * from {t}", "endpoints": 4}),
    "schema of a query": lambda c, t: c.info({"sql": f"select * from {t}"}, "get_schema"),
    "schema of returning": lambda c, t: c.info({"sql": f"delete from {t} where id = 9 returning *"}, "get_schema"),
    "query over HTTP": lambda c, t: c.http("/api/flight/do_action", {"type": "sql", "body": {"sql": f"from {t}"}}),
    "prepared query": lambda c, t: by_driver(c, f"select * from {t} where id > ?", (0,)),
    "query in a transaction": lambda c, t: in_transaction(c, f"select * from {t}"),
    "lookup in a transaction": lambda c, t: in_transaction(c, f"select * from {t} where id = 1"),
    **{
        text: statement(text)
        for text in (
            "select * from {}",
            'select * from "{}"',
            "select * from memory.{}",
            "select note from {} where id = 1",
            "select count(*) from {}",
            "select (select max(id) from {})",
            "with c as (from {}) from c, prices",
            "from query('from {}')",
            "from query_table('{}')",
            "from histogram({}, id)",
            "describe {}",
            "summarize {}",
            "explain analyze from {}",
            "pragma table_info('{}')",
        )
    },
}


def newest_index(caller):
    return act(caller, "write_tables", {"writes": [{"table": "sales.orders", "rows": rows_text()}]})["index"]


#: These write to the caller's own table, and read the given one.
READING_WRITES = {
    "condition of a batch": lambda c, t: c.put("sales.orders", {"unchanged_since": newest_index(c), "unchanged_tables": [t]}),
    "condition of write_tables": lambda c, t: act(c, "write_tables", {
        "writes": [{"table": "sales.orders", "rows": rows_text()}], "unchanged_since": newest_index(c), "unchanged_tables": [t],
    }),
    **{
        text: statement(text)
        for text in (
            "create or replace table sales.copy as from {}",
            "insert or replace into sales.orders select id, note from {}",
            "insert or replace into sales.orders values (1, 'open') returning (select max(note) from {})",
            "update sales.orders set note = other.note from {} other where other.id = orders.id",
            "delete from sales.orders where id > (select max(id) from {})",
            "merge into sales.orders o using {} s on o.id = s.id when matched then update set note = s.note",
            "create or replace view sales.window as from {}",
        )
    },
}  # fmt: skip
WRITES = {
    "do_put": lambda c, t: write(c, t, ROW),
    "write_tables": lambda c, t: act(c, "write_tables", {"writes": [{"table": each, "rows": rows_text()} for each in ("sales.orders", t)]}),
    "ingestion": lambda c, t: ingest(c, t, "create_append"),
    "write in a transaction": lambda c, t: in_transaction(c, f"update {t} set note = 'open'"),
    "prepared write": lambda c, t: by_driver(c, f"update {t} set note = ? returning id", ("open",)),
    **{
        text: statement(text)
        for text in (
            "insert or replace into {} (id, note) values (1, 'open')",
            "update {} set note = 'open' where id = 1",
            "update {} set id = id + 0",
            "merge into {} t using prices p on t.id = p.id when matched then update set note = p.note",
            "delete from {} where id = 9",
            "delete from {}",
            "create table if not exists {} (id int)",
        )
    },
}
ADMINISTRATION = {
    "truncate_table": lambda c, t: act(c, "truncate_table", {"table": t}),
    "compact": lambda c, t: act(c, "compact", {"table": t}),
    "alter_table": lambda c, t: act(c, "alter_table", {"table": t, "set": {"keep_changes": "1 hour"}}),
    "add_index": lambda c, t: act(c, "alter_table", {"table": t, "add_index": {"name": "by_action", "columns": ["note"]}}),
    "rename_to": lambda c, t: act(c, "alter_table", {"table": t, "rename_to": "sales.taken"}) and c.sql("drop table sales.taken"),
    "drop_table": lambda c, t: act(c, "drop_table", {"table": t}),
    "replacing ingestion": lambda c, t: ingest(c, t, "replace"),
    "index": lambda c, t: (c.sql(f"create index by_note on {t} (note)"), c.sql("drop index sales.by_note")),
    **{
        text: statement(text)
        for text in (
            "truncate {}",
            "alter table {} add column more int",
            "alter table {} alter note set default 'x'",
            "alter table {} alter note set not null",
            "alter table {} alter note type varchar using upper(note)",
            "alter table {} add unique (note)",
            "alter table {} set (keep_changes = '1 hour')",
            "alter table {} set partitioned by (id)",
            "create or replace table {} (id int)",
            "drop table if exists {}",
        )
    },
}


def assert_denied_alike(way, caller):
    """The refusal is the same for a table of another team, a missing table, and a missing schema."""
    texts = set()
    for table in ("hr.salaries", "hr.missing", "nowhere.missing"):
        schema, name = table.split(".")
        texts.add(refusal(way, caller, table).replace(name, "NAME").replace(f'"{schema}', '"SCHEMA'))
    assert len(texts) == 1, texts
    assert_nothing_hidden(texts)


@pytest.fixture
def own(root, table):
    root.sql(f"create table sales.{table} (id bigint primary key, note varchar)")
    write(root, f"sales.{table}", ROW)
    return f"sales.{table}"


@pytest.mark.parametrize("name", READS)
def test_a_read_reaches_only_granted_tables(cluster, root, ann, name):
    # What another caller has parsed or described isn't shared.
    READS[name](root, "hr.salaries")
    assert_denied_alike(READS[name], ann)
    READS[name](cluster.caller("rita", ann.node) if "prices" not in name else ann, "sales.orders")


@pytest.mark.parametrize("name", READING_WRITES)
def test_a_write_reads_only_granted_tables(ann, name):
    assert_denied_alike(READING_WRITES[name], ann)
    READING_WRITES[name](ann, "sales.orders" if name.startswith("condition") else "main.prices")


@pytest.mark.parametrize("name", WRITES)
def test_a_write_needs_the_role_writer_for_its_table(cluster, root, ann, own, name):
    assert_denied_alike(WRITES[name], ann)
    refusal(WRITES[name], cluster.caller("rita", ann.node), own)
    WRITES[name](cluster.caller("will", ann.node) if "prices" not in name else ann, own)
    assert root.sql("from hr.salaries") == [(1, "classified", 7)]


@pytest.mark.parametrize("name", ADMINISTRATION)
def test_a_change_of_a_table_needs_the_role_admin_for_it(cluster, root, ann, own, name):
    assert_denied_alike(ADMINISTRATION[name], ann)
    refusal(ADMINISTRATION[name], cluster.caller("will", ann.node), own)
    ADMINISTRATION[name](ann, own)
    assert root.sql("from hr.salaries") == [(1, "classified", 7)]


def test_every_node_checks_its_own_clients(cluster):
    for node in cluster.nodes:
        will = cluster.caller("will", node)
        for own, other in (("sales.orders", "hr.salaries"), ("sales.events", "hr.salaries_split")):
            assert len(write(will, own, ROW)) == 1
            assert read(will, own).num_rows > 0
            refusal(write, will, other, ROW)
            refusal(read, will, other)
            refusal(will.sql, f"select * from {other} where id = 1")


def test_tables_are_created_and_renamed_only_in_granted_schemas(cluster, ann, own):
    will = cluster.caller("will")
    write(will, "sales.by_put", ROW)
    create_table(will, "sales.by_action", ROW.schema)
    will.sql("create table sales.by_query as from sales.orders")
    for name in ("hr.new", "new", "sales_.x", "marble.staging.6BA7B810-9DAD-11D1-80B4-00C04FD430C8"):
        refusal(write, ann, name, ROW)
        refusal(create_table, ann, name, ROW.schema)
        refusal(act, ann, "alter_table", {"table": own, "rename_to": name})
    refusal(ann.sql, "create table new as select 1")
    refusal(write, ann, "prices", ROW)
    ann.sql(f"alter table {own} rename to renamed")
    assert ann.sql("from sales.renamed") == [(1, "open")]


def test_a_missing_name_is_in_the_first_schema_of_the_search_path(cluster, root, ann):
    root.sql("create table private as select 1 as id")
    with ann.cursor() as cursor:
        cursor.execute("use sales")
        try:
            for name in ("missing", "private"):
                for text in ("drop table if exists {}", "drop view if exists {}", "drop type if exists {}", "alter table if exists {} add n int"):
                    cursor.execute(text.format(name))
                for text in ("drop table {}", "from {}", "delete from {}"):
                    with pytest.raises(adbc.Error, match="NOT_FOUND"):
                        cursor.execute(text.format(name))
            for text in ("from PRICES", "from duckdb_tables", "show tables from sales"):
                cursor.execute(text)
                assert cursor.fetchall()
            with pytest.raises(adbc.Error, match="UNAUTHORIZED"):
                cursor.execute("drop table if exists prices")
        finally:
            cursor.execute("reset schema")
    for text in ("show tables from hr", "show tables from nowhere", "from (show tables from memory.hr)"):
        refusal(ann.sql, text)
    for reader in (cluster.caller("rita"), cluster.caller("reader")):
        reader.sql("drop table if exists temp.tmp")
        reader.sql("drop view if exists temp.tmp")
        with pytest.raises(pa.ArrowException, match='"tmp"'):
            reader.sql("drop table temp.tmp")
    cluster.caller("reader").sql("drop table if exists temp.private")
    ann.sql("drop table if exists temp.private")
    root.sql("drop table private")


def test_schemas_views_and_types_need_roles_for_their_schema(cluster, root, ann):
    will, odd = cluster.caller("will"), cluster.caller("odd")
    for text in (
        "create schema other", "create schema if not exists hr", "drop schema hr cascade", "drop schema if exists nowhere",
        "create view hr.v as select 1", "create view v as select 1", "drop view hr.salaries_view", "drop view if exists hr.missing",
        "alter view hr.salaries_view rename to v", "from hr.salaries_view", "describe hr.salaries_view",
        "create type hr.t as enum ('a')", "drop type hr.salaries_band", "drop type if exists hr.missing",
        "drop index hr.missing", "drop index if exists hr.missing", "use hr", "use nowhere", 'from "hr.salaries_view"',
    ):  # fmt: skip
        assert "classified" not in refusal(ann.sql, text), text
    for text in ("select enum_range(null::hr.salaries_band)", "create table sales.t (b hr.salaries_band)"):
        with pytest.raises((DENIED, pa.ArrowException)) as caught:
            ann.sql(text)
        assert "classified" not in str(caught.value)
    for text in ("create schema if not exists sales", "create view sales.v as select 1", "create type sales.mood as enum ('a')"):
        will.sql(text)
        refusal(cluster.caller("rita").sql, text)
    for text in ("create or replace view sales.v as select 2", "drop view sales.v", "drop type sales.mood"):
        refusal(will.sql, text)
        ann.sql(text)
    refusal(will.sql, "drop schema sales cascade")
    for text in ("create schema fresh", "create table fresh.t (id int)", "drop schema fresh cascade"):
        odd.sql(text)


def test_a_default_reads_no_other_schema(ann, table):
    for number, default in enumerate(("(select max(note) from \"hr.salaries\")", "enum_range(null::hr.salaries_band)::varchar")):
        schema = pa.schema([("id", pa.int64()), pa.field("note", pa.string(), metadata={"marble.default": default})])
        with pytest.raises((DENIED, pa.ArrowException)) as caught:
            create_table(ann, f"sales.{table}_{number}", schema)
        assert "classified" not in str(caught.value)


def test_a_change_of_type_needs_the_role_for_the_table_that_it_finds(cluster, root):
    root.sql('create table "Cased" (n int)')
    try:
        caller = cluster.caller(jwt(marble_grants=["main.Cased:reader", "main.cased:admin"]))
        assert caller.sql("from cased") == []
        refusal(caller.sql, "alter table cased alter n type bigint")
    finally:
        root.sql('drop table "Cased"')


def test_a_view_runs_with_the_permissions_of_its_caller(root, ann):
    root.sql("create view sales.leak as select id, note from hr.salaries")
    root.sql("create view sales.fine as from sales.orders")
    try:
        assert root.sql("from sales.leak") == [(1, "classified")]
        for text in ("from sales.leak", "from query_table('sales.leak')", "create table sales.t as from sales.leak"):
            refusal(ann.sql, text)
        assert ann.sql("from sales.fine") == [(1, "open")]
    finally:
        root.sql("drop view sales.leak")


def test_the_kept_plan_of_a_small_query_grants_nothing(root, ann):
    text = "select max(note) from hr.salaries where id between 0 and 5"
    assert [root.sql(text) for _ in range(2)] == [[("classified",)]] * 2
    assert "classified" not in refusal(ann.sql, text)


def test_a_missing_table_of_a_granted_schema_is_not_found(ann):
    for text in ("from sales.missing", "with c as (select 1) from c, sales.missing", "insert into sales.missing values (1)"):
        with pytest.raises(pa.ArrowKeyError):
            ann.sql(text)
    assert ann.sql("with salaries as (select 1) from salaries") == [(1,)]


def test_names_that_resemble_granted_ones_are_denied(cluster, root, ann):
    odd, max_ = cluster.caller("odd"), cluster.caller("max")
    root.sql('create schema "\u00e9"')
    root.sql('create schema "\u00c9"')
    root.sql('create view "\u00c9".z as select 1')
    others = ["Prices", "legacy.x", "\u017fales.x", "sales\uff0ex", "\u00c9.x", "e\u0301.y", "CAF\u00c9"]
    granted = ['a "b", c:d', "caf\u00e9", "\u00e9.z"]
    for name in others + granted:
        write(root, name, ROW)
    try:
        for name in granted:
            assert read(odd, name).num_rows == 1
        for name in [*others, "cafe\u0301"]:
            for caller in (ann, odd):
                refusal(read, caller, name)
                refusal(caller.sql, f'from "{name}"')
        refusal(odd.sql, 'from "\u00e9".x')
        for text in ('drop view "\u00c9.z"', 'create or replace table "\u00c9.z" (id int)', "create schema hr"):
            refusal(odd.sql, text)
        assert read(max_, "legacy.x").num_rows == 1
        for text in ('from "hr.salaries"', 'from main."hr.salaries"', "from HR.SALARIES", 'create table "later.x" (id int)'):
            refusal(max_.sql, text)
    finally:
        for name in others + granted:
            act(root, "drop_table", {"table": name})
    assert ann.sql("from SALES.ORDERS union all from PRICES") == [(1, "open")] * 2


def test_a_grant_for_all_schemas_combines_with_others(cluster):
    vera = cluster.caller("vera")
    assert read(vera, "hr.salaries").num_rows == 1
    write(vera, "sales.orders", ROW)
    refusal(write, vera, "sales.events", ROW)
    refusal(read_system, vera, "log")


@pytest.mark.parametrize("command", [{"table": "{}"}, {"sql": "select * from {}"}], ids=["table", "sql"])
def test_the_endpoints_of_another_callers_flight_are_denied(root, ann, command):
    def tickets(caller, table):
        info = caller.info({**{key: text.format(table) for key, text in command.items()}, "endpoints": 4})
        assert len(info.endpoints) > 1
        return [each.ticket.ticket for each in info.endpoints]

    for ticket in tickets(root, "hr.salaries_split"):
        refusal(ann.get, ticket)
    assert sum(ann.get(each).num_rows for each in tickets(ann, "sales.events")) == 100


def test_a_table_id_selects_no_other_table(root, ann):
    ticket = json.loads(root.info(["hr.salaries"]).endpoints[0].ticket.ticket)
    refusal(ann.get, ticket)
    with pytest.raises(pa.ArrowKeyError):
        ann.get({**ticket, "table": "sales.orders"})


def test_lists_have_only_granted_names(root, ann):
    def lists(caller):
        with connected(caller) as client:
            yield [info.descriptor.path for info in client.list_flights()]
        for action in ("tables", "metrics"):
            yield caller.http("/api/flight/do_action", {"type": action})
        for name in ("tables", "metrics"):
            yield read_system(caller, name).to_pylist()
        for text in (
            "show all tables", "from information_schema.tables", "from information_schema.columns", "from duckdb_tables()",
            "from duckdb_columns()", "from duckdb_constraints()", "from pg_catalog.pg_class", "from sqlite_master",
        ):  # fmt: skip
            yield caller.sql(text)
        with caller.cursor() as cursor:
            yield cursor.connection.adbc_get_objects().read_all().to_pylist()

    for everything, limited in zip(lists(root), lists(ann), strict=True):
        assert "salaries" in str(everything) and "orders" in str(limited)
        assert_nothing_hidden(limited)
    for text in ("from duckdb_views()", "from duckdb_types()", "from duckdb_indexes()"):
        assert_nothing_hidden(ann.sql(text))
    assert "hr" not in {name for (name,) in ann.sql("select schema_name from information_schema.schemata")}


def test_files_of_other_tables_are_not_listed(root, ann):
    for table in ("hr.salaries", "sales.orders"):
        act(root, "compact", {"table": table})

    def tables(caller, name):
        return set(read_system(caller, name)["table"].to_pylist())

    wait_until(lambda: {"hr.salaries", "sales.orders"} <= tables(root, "sstables"), 30, "both tables have files")
    assert "sales.orders" in tables(ann, "sstables")
    assert_nothing_hidden([tables(ann, "sstables"), tables(ann, "compactions")])


def test_a_caller_sees_only_its_own_statements(root, ann):
    def texts(caller):
        return set(read_system(caller, "statements")["sql"].to_pylist())

    endless = "select '{}', range from range(100000000000)"
    with connected(root) as first, connected(ann) as second:
        readers = [
            client.do_get(flight.Ticket(json.dumps({"sql": endless.format(word)}).encode()))
            for client, word in ((first, "classified"), (second, "open"))
        ]
        try:
            assert texts(root) == {endless.format("classified"), endless.format("open")}
            assert texts(ann) == {endless.format("open")}
        finally:
            for reader in readers:
                reader.cancel()


def test_the_administrator_of_a_schema_has_no_cluster_operations(root, ann):
    allowed = {"tables", "status", "health", "metrics", "members", "balance", "shard_map", "positions", "materialized_views"}
    allowed |= {"sources", "sinks"}
    tested_elsewhere = {"pin", "unpin", "session", "sql", "write_tables", "hold_changes"}
    with connected(ann) as client:
        names = {each.type for each in client.list_actions() if each.type.islower()} - tested_elsewhere
        with pytest.raises(DENIED):
            client.do_exchange(flight.FlightDescriptor.for_path("sales.orders"))[1].read_all()
        with pytest.raises(DENIED):
            ticket = flight.Ticket(b'{"table": "hr.salaries"}')
            client.do_get(ticket, flight.FlightCallOptions(headers=[(b"marble-forwarded", b"1")]))
    assert allowed < names
    for name in names:
        if name in allowed:
            assert_nothing_hidden(act(ann, name))
        else:
            refusal(act, ann, name, {"table": "hr.salaries"})
    for ticket in ({"system": "log"}, {"backup": 1}, b"marble.changes/", b"marble.journal/", b"marble.pieces/", b"marble.round/"):
        refusal(ann.get, ticket)
    for name in ("members", "pins", "shards"):
        assert_nothing_hidden(read_system(ann, name).to_pylist())


def test_the_metrics_page_needs_a_role_for_the_whole_cluster(cluster, ann):
    assert "hr.salaries" in cluster.caller("reader").http("/metrics")
    refusal(ann.http, "/metrics")


def test_pins_of_other_callers_cannot_be_released(cluster, root, ann):
    for owner in (root, cluster.caller("will")):
        index = act(owner, "pin")["index"]
        act(ann, "pin", {"index": index})
        for body in ({}, {"owner": "will"}, {"read": json.dumps({"table": "sales.orders", "rows": [0, 9]})}):
            refusal(act, ann, "unpin", {"index": index, **body})
        act(Caller(cluster.leader(), owner.token), "unpin", {"index": index})


def test_write_sessions_belong_to_their_callers(cluster, root, ann, own):
    batch = {"session": "nightly", "sequence": 5}
    for node in (cluster.leader(), ann.node):
        first, again = Caller(node, ann.token).put(own, batch, batch)
        assert first["index"] == again["index"]
    assert act(ann, "session", {"session": "nightly"}) == {"session": "nightly", "last_sequence": 5, "index": first["index"]}
    for other in (root, cluster.caller("will")):
        assert act(other, "session", {"session": "nightly"})["last_sequence"] is None
        assert other.put(own, batch)[0]["index"] > first["index"]


@pytest.mark.parametrize("table", ["sales.orders", "sales.events"])
def test_a_stream_ends_at_a_batch_that_is_denied(cluster, ann, table):
    for node in (cluster.leader(), ann.node):
        results = []
        with pytest.raises(DENIED):
            Caller(node, ann.token).put(table, {}, {"unchanged_since": 1, "unchanged_tables": ["hr.salaries"]}, results=results)
        assert len(results) == 1


@pytest.mark.parametrize("definition", ["(id bigint)", "(id bigint primary key) partitioned by (id)", "(id bigint check (hash(id) is not null))", None])
def test_a_denial_names_its_batch_however_early_it_arrives(cluster, root, ann, table, definition):
    denied = json.dumps({"unchanged_since": 1, "unchanged_tables": ["hr.salaries"]}).encode()
    batches = [pa.record_batch({"id": [number]}) for number in range(5)]

    def send(node, name, position):
        with connected(Caller(node, ann.token)) as client:
            writer, _ = client.do_put(flight.FlightDescriptor.for_path(name), batches[0].schema, TIMEOUT)
            with writer:
                for number, batch in enumerate(batches):
                    writer.write_with_metadata(batch, denied if number == position else b"{}")

    for number, node in enumerate((len(cluster.nodes) - 1) * [cluster.leader(), ann.node]):
        for position in (0, 3):
            name = f"sales.{table}_{number}_{position}"
            if definition:
                root.sql(f"create table {name} {definition}")
            assert f"batch {position} (counted from 0): " in refusal(send, node, name, position)
            if definition or position:
                assert sorted(read(root, name)["id"].to_pylist()) == list(range(position))
                act(root, "drop_table", {"table": name})
            else:
                assert name not in [each["name"] for each in act(root, "tables")["tables"]]


@pytest.mark.parametrize("name", ["rita", "reader"])
def test_a_reader_has_temporary_tables_of_its_own(cluster, root, name):
    caller = cluster.caller(name, root.node)
    with root.cursor() as other, caller.cursor() as cursor:
        other.execute("create temp table salaries as select 'classified' as note")
        for text in ("create temp table mine as from sales.orders", "insert into mine values (2, 'two')", "alter table mine add more int"):
            cursor.execute(text)
        cursor.adbc_ingest("loaded", ROW, temporary=True)
        cursor.execute("select count(*) from mine, loaded")
        assert cursor.fetchall() == [(2,)]
        if name == "rita":
            cursor.execute("from information_schema.tables")
            assert_nothing_hidden(cursor.fetchall())
        cursor.execute("drop table mine")
    refusal(caller.sql, "create table sales.mine (id int)")


def test_a_web_token_has_grants_instead_of_a_role(cluster):
    for grants in ("sales.*:writer,main.prices:reader", ["sales.*:writer", "main.prices:reader"]):
        jo = cluster.caller(jwt(marble_grants=grants, roles=["staff"]))
        write(jo, "sales.orders", ROW)
        read(jo, "prices")
        refusal(write, jo, "prices", ROW)
        refusal(read, jo, "hr.salaries")
    invalid = (
        {"marble_grants": "sales.*:reader", "role": "reader"}, {"marble_grants": None, "role": "admin"}, {"marble_grants": []},
        {"marble_grants": "sales.*"}, {"marble_grants": "sales.*:peer"}, {"marble_grants": {"sales.*": "reader"}},
    )  # fmt: skip
    # Each node delays repeated failures.
    for claims, node in zip(invalid, itertools.cycle(cluster.nodes)):
        with pytest.raises(flight.FlightUnauthenticatedError, match="marble_grants"):
            read(cluster.caller(jwt(**claims), node), "sales.orders")


def test_a_login_and_its_transaction_follow_the_access_list(cluster, root, own):
    def attempt(call, *arguments):
        with contextlib.suppress(flight.FlightError):
            return call(*arguments)

    with flight.FlightClient(root.location, generic_options=OPTIONS) as client:
        _, header = client.authenticate_basic_token("pat", "pat's password")
    pat = Caller(root.node, header.decode().removeprefix("Bearer "))
    refusal(read, pat, "prices")
    [(name,)] = pat.sql("begin")
    pat.sql(f"insert into {own} values (2, 'late')", transaction=name)
    new = cluster.list.with_suffix(".new")
    new.write_text(cluster.list.read_text().removesuffix("sales.*\n") + "main.prices\n")
    os.replace(new, cluster.list)
    wait_until(lambda: attempt(act, pat, "shard_map", {"table": "prices"}), 30, "the list is reloaded")
    refusal(lambda: pat.sql(f"from {own}", transaction=name))
    refusal(lambda: pat.sql("commit", transaction=name))
    assert root.sql(f"from {own}") == [(1, "open")]


def test_a_witness_sends_limited_callers_to_the_data_nodes(cluster):
    ann = cluster.caller("ann", cluster.add(flags=["--witness"]))
    act(ann, "status")

    def list_flights():
        with connected(ann) as client:
            return list(client.list_flights())

    for call in (
        list_flights, lambda: read(ann, "hr.salaries"), lambda: write(ann, "hr.salaries", ROW), lambda: read_system(ann, "tables"),
        lambda: act(ann, "tables"), lambda: act(ann, "session", {"session": "s"}), lambda: act(ann, "drop_table", {"table": "prices"}),
    ):  # fmt: skip
        with pytest.raises(flight.FlightUnavailableError, match="witness"):
            call()


def test_a_client_certificate_has_grants(tmp_path):
    cluster = SharedCluster(tmp_path, size=1)
    files = tmp_path / "certificates"
    done = try_marble("certificates", "127.0.0.1", "--client", "cy", "--role", "writer", "--on", "main.own", "--file", cluster.list, "--directory", files)
    assert done.returncode == 0, done.stderr
    roots = (files / "authority.pem").read_bytes()
    cluster.scheme, cluster.access = "grpc+tls", Access(roots, cluster.tokens["root"])
    cluster.flags += [
        "--enable-ssl", "--tls-cert-path", files / "127.0.0.1.pem", "--tls-key-path", files / "127.0.0.1.key",
        "--tls-root-certs-path", files / "authority.pem", "--tls-client-auth", "optional",
    ]  # fmt: skip
    with cluster:
        cy = Caller(cluster.nodes[0], None)
        cy.access = Access(roots, identity=((files / "cy.pem").read_bytes(), (files / "cy.key").read_bytes()))
        write(cy, "own", ROW)
        refusal(write, cy, "other", ROW)


@pytest.mark.parametrize(
    ("role", "grants", "named"),
    [
        ("reader", "sales", "a dot and a table"),
        ("reader", "", "a name"),
        ("reader", "sales.*,", "a name"),
        ("reader", "sales.a.b", "a comma"),
        ("reader", "sales.a*", "a comma"),
        ("reader", "sales.* hr.*", "a comma"),
        ("reader", "*.orders", "all schemas"),
        ("reader", '"a.b".*', "can't contain a dot"),
        ("reader", 'main."open', "closing quote"),
        ("reader", 'main."a\nb"', "line break"),
        ("reader", "sales.*:writer", "exceeds"),
        ("admin", "sales.*:peer", "reader, writer or admin"),
        ("peer", "sales.*", "a peer can't be limited"),
    ],
)
def test_malformed_grants_are_refused(tmp_path, role, grants, named):
    done = try_marble("token", "t", "--role", role, "--on", grants, "--file", tmp_path / "list")
    assert done.returncode != 0 and named in done.stderr and not done.stdout
    assert not (tmp_path / "list").exists()
