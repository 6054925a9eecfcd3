"""The messages of `marble sink kafka`."""

import datetime
import decimal
import io

import fastavro
import pytest
from kafka_outlet import new_outlet, single_node  # noqa: F401
from rig.processes import wait_until

FORMS = pytest.mark.parametrize("form", ["json", "avro"])
KEYED = "create table $t (id int primary key, n int)", "insert into $t values (1, 1), (2, 2), (3, 3)"
CHANGES = "update $t set n = 20 where id = 2", "delete from $t where id = 3", "insert into $t values (4, null)"
VALUES = {
    "boolean": ["true", "false"],
    "tinyint": [-128, 127],
    "uinteger": [2**32 - 1],
    "bigint": [-(2**63), 2**63 - 1],
    "ubigint": [0, 2**64 - 1],
    "hugeint": [-(2**127), 2**127 - 1, 128],
    "uhugeint": [2**128 - 1],
    "float": [0.1, "nan", 3.4e38, 1e-45],
    "double": [0.1 + 0.2, "-inf", "nan", -0.0, 5e-324, -12.000001, 1e300],
    "decimal(9, 3)": [-0.001, 0, 123456.789],
    "decimal(38, 20)": ["-123456789012345678.12345678901234567891"],
    "varchar": ["", 'é"\\\n\x01😀', "null"],
    "blob": ["", r"\x00\xFFa", "abc"],
    "uuid": ["550e8400-e29b-41d4-a716-446655440000"],
    "json": ['{"a":  1}', "null"],
    "enum('a', 'b')": ["b"],
    "date": ["2024-02-29", "infinity", "0044-03-15 (BC)", "12345-01-01"],
    "time": ["00:00:00", "23:59:59.999999", "24:00:00"],
    "timetz": ["12:00:00+05:30"],
    "timestamp": ["1969-12-31 23:59:59.5", "-infinity", "0044-03-15 (BC) 12:00:00", "12345-01-01"],
    "timestamp_s": ["2024-01-01 01:02:03", "infinity"],
    "timestamp_ns": ["2024-01-01 01:02:03.123456789"],
    "timestamptz": ["2024-01-01 01:02:03+02"],
    "interval": ["14 months -3 days 100:00:01.000001", "-0.5 seconds", "0 days"],
    "double[]": ["[]", "[1.5, NULL, nan]"],
    "int[2]": ["[1, 2]"],
    "struct(a int, b struct(c date)[])": ["{a: 1, b: [{c: 2024-01-01}, NULL]}", "{a: NULL, b: NULL}"],
    "map(varchar, int)": ["{}", "{a=1, b=NULL}"],
    "map(int, varchar)": ["{}", "{1=a, 2=NULL}"],
}


@pytest.mark.quick_cases("upsert-json", "debezium-avro")
@FORMS
@pytest.mark.parametrize("envelope", ["upsert", "debezium"])
def test_every_type_is_read_back(out, form, envelope):
    columns = ", ".join(f"c{number} {kind}" for number, kind in enumerate(VALUES))
    rows = [", ".join([str(row), *(f"'{each[row]}'" if row < len(each) else "null" for each in VALUES.values())]) for row in range(9)]
    out.sql(*(f"create table {table} (id int primary key, {columns})" for table in ["$t", "$t_back"]))
    out.sql(f"insert into $t values ({'), ('.join(rows)})")
    out.use(form)
    out.once("--envelope", envelope)
    out.sql("update $t set c0 = not c0", "delete from $t where id = 8")
    out.once("--envelope", envelope)
    out.read_back("--envelope", envelope.replace("upsert", "none"))
    assert form == "avro" or out.values()


@FORMS
def test_other_libraries_decode_the_values(out, form):
    out.sql("create table $t as select -1.28 d, timestamptz '2024-01-02 03:04:05.6Z' t, 'a'::blob b, 2.0::double f, 5::hugeint h")
    out.use(form)
    out.once()
    if form == "json":
        expected = rb'{"d":-1.28,"t":"2024-01-02T03:04:05.6Z","b":"\\x61","f":2.0,"h":5}'
        assert [(each.key(), each.value()) for each in out.kafka.consume(out.topic)] == [(None, expected)]
        return
    time = datetime.datetime(2024, 1, 2, 3, 4, 5, 600000, datetime.UTC)
    assert out.values() == [{"d": decimal.Decimal("-1.28"), "t": time, "b": b"a", "f": 2, "h": 5}]
    out.read_back()
    assert out.sql("describe $t_back") == out.sql("describe $t")


@pytest.mark.parametrize(("form", "name", "kind"), [("json", "odd", "bit[]"), ("avro", "odd", "union(a int)"), ("avro", "a b", "int")])
def test_a_column_is_refused_by_name(out, form, name, kind):
    out.sql(f'create table $t ("{name}" {kind})')
    out.use(form)
    assert f'column "{name}"' in out.once(code=1)


def murmur2(data):
    def mix(number):
        return number * 0x5BD1E995 % 2**32

    state, whole = 0x9747B28C ^ len(data), len(data) // 4 * 4
    for start in range(0, whole, 4):
        word = mix(int.from_bytes(data[start : start + 4], "little"))
        state = mix(state) ^ mix(word ^ word >> 24)
    if data[whole:]:
        state = mix(state ^ int.from_bytes(data[whole:], "little"))
    state = mix(state ^ state >> 13)
    return state ^ state >> 15


def test_keys_go_to_the_partitions_that_java_chooses(out):
    assert murmur2(b"foobar") == -790332482 % 2**32
    out.sql("create table $t as select repeat('é', range) || range k from range(100)")
    out.once("--key", "k")
    assert [murmur2(each.key()) % 2**31 % 3 - each.partition() for each in out.kafka.consume(out.topic)] == [0] * 100


@pytest.mark.quick_cases("json")
@FORMS
def test_debezium_events_have_both_rows(out, form):
    out.sql(*KEYED)
    out.topic = out.kafka.create_topic()
    out.use(form)
    out.once("--envelope", "debezium")
    out.sql(*CHANGES)
    assert "--envelope debezium; specify those" in out.once(code=1)
    out.once("--envelope", "debezium")
    events = out.values()
    assert [each and (each["op"], each["before"], each["after"]) for each in events] == [
        *[("r", None, {"id": n, "n": n}) for n in (1, 2, 3)],
        ("u", {"id": 2, "n": 2}, {"id": 2, "n": 20}),
        ("d", {"id": 3, "n": 3}, None),
        None,
        ("c", None, {"id": 4, "n": None}),
    ]
    assert events[0]["source"]["index"] < events[3]["source"]["index"] and events[3]["ts_ms"] > 10**12
    out.read_back("--envelope", "debezium")


@pytest.mark.parametrize(("form", "query"), [("json", "n, count(*) c from $t_base group by n"), ("avro", "sum(n) s from $t_base")])
def test_a_views_key_can_be_null_or_empty(out, form, query):
    out.sql(*(each.replace("$t", "$t_base") for each in KEYED), f"create materialized view $t as select {query}")
    out.use(form)
    out.once()
    out.sql(*(each.replace("$t", "$t_base") for each in CHANGES), "refresh materialized view $t")
    out.once()
    assert out.is_equal()
    out.read_back("--metadata", "key", "--key", "_key")


def test_changed_columns_evolve_the_schema(out):
    out.sql(*KEYED)
    out.use("avro")
    sink = out.start()
    sink.wait_until(out.is_equal, "the snapshot")
    out.sql("alter table $t add column s varchar default 'x'", *CHANGES[:2])
    sink.wait_until(out.is_equal, "the new column")
    values = sorted(each.value() for each in out.kafka.consume(out.topic) if each.value())
    old, new = out.registry.schema(values[0]), out.registry.schema(values[-1])
    assert fastavro.schemaless_reader(io.BytesIO(values[0][5:]), old, new) == {"id": 1, "n": 1, "s": None}
    assert out.registry.paths == {f"/subjects/{out.topic}-{part}/versions" for part in ("key", "value")}
    out.read_back("--key", "id")
    out.sql("alter table $t drop column n")
    sink.wait_until(out.is_equal, "the dropped column")
    out.registry.status = 409
    out.sql("alter table $t add column n date")
    assert "compatibility level" in sink.wait_exit(1)


@pytest.mark.quick_cases("append-*")
@pytest.mark.parametrize(("envelope", "tombstones"), [("append", 0), ("upsert", 1)])
def test_only_appends_ignore_expiry(out, envelope, tombstones):
    out.sql("create table $t (id int, t timestamptz)", "insert into $t values (1, '2001-01-01')")
    out.options = ["--envelope", envelope, "--key", "id"]
    out.once()
    out.sql("alter table $t set (retention = '1 day', retention_column = 't')", "insert into $t values (2, now())")
    sink = out.start()
    sink.wait_until(lambda: out.sql("select id from $t") == [(2,)], "the row expires")
    sink.wait_delivered()
    sink.stop()
    out.once()
    assert sorted(each["id"] if each else 0 for each in out.values()) == [0] * tombstones + [1, 2]


def test_debezium_events_keep_a_copy_equal_when_rows_expire(out):
    out.sql("create table $t (id int primary key, day date)", "insert into $t values (1, '2001-01-01')")
    out.once("--envelope", "debezium")
    out.sql("alter table $t set (retention = '1 day', retention_column = 'day')")
    wait_until(lambda: not out.sql("from $t"), 60, "the row expires")
    out.sql("insert into $t values (1, null)")
    out.once("--envelope", "debezium")
    assert [each and each["op"] for each in out.values()] == ["r", "d", None, "c"]


def test_appends_are_never_repeated_or_changed(out):
    out.sql("create table $t as select 1 n")
    assert "requires a key" in out.once("--envelope", "upsert", code=1)
    out.once()
    assert "new or empty --topic" in out.once("--recopy", code=1)
    out.sql("insert into $t values (1), (2)")
    out.once()
    out.read_back()
    out.sql("delete from $t where n = 2")
    assert "appends can't express" in out.once(code=1)
    assert len(out.values()) == 3


def test_appends_of_a_view_can_ignore_expiry_but_not_updates(out):
    out.sql("create table $t_in (id int primary key, day date, n int)", "insert into $t_in values (1, '2001-01-01', 0)")
    out.sql("create materialized view $t as select id, day, sum(n) n from $t_in group by all")
    assert "requires --envelope append" in out.once("--ignore-deletes", code=1)
    out.options = ["--envelope", "append"]
    assert "can update its rows" in out.once()
    out.sql("alter table $t_in set (retention = '1 day', retention_column = 'day')")
    wait_until(lambda: not out.sql("from $t"), 60, "the row expires")
    said = out.once(code=1)
    assert "deletes rows as they expire" in said and "Add --ignore-deletes" in said
    out.sql("insert into $t_in values (2, null, 0)", "refresh materialized view $t")
    out.once("--ignore-deletes")
    out.sql("update $t_in set n = 1", "refresh materialized view $t")
    assert "updates a row" in out.once("--ignore-deletes", code=1)
    assert sorted((each["id"], each["n"]) for each in out.values()) == [(1, 0), (2, 0)]


def test_a_new_sink_repeats_a_removed_sinks_rows_only_on_request(out):
    out.sql("create table $t as select 1 n")
    out.once()
    out.start("--remove").wait_exit(0)
    assert "--append-to-existing" in out.once(code=1)
    assert "requires --envelope append" in out.once("--append-to-existing", "--key", "n", code=1)
    assert len(out.values()) == 1
    for _ in range(2):
        out.once("--append-to-existing")
    assert len(out.values()) == 2


def test_a_new_copy_leaves_no_stale_keys(out):
    out.sql(*KEYED)
    out.once()
    assert "the key has changed" in out.once("--key", "n", code=1)
    out.start("--remove").wait_exit(0)
    out.sql(*CHANGES)
    assert "--recopy to replace" in out.once(code=1)
    assert "another kind of key" in out.once("--recopy", "--key", "n", code=1)
    out.once("--recopy")
    assert out.is_equal()


@pytest.mark.quick_cases("options0")
@pytest.mark.parametrize("options", [[], ["--envelope", "append", "--key", "id"]])
def test_appends_pass_over_the_values_of_an_added_column(out, options):
    out.options = options
    out.sql("create table $t as select range id, 0 n from range(2)")
    out.once()
    out.sql("alter table $t add unit text default 'C'", "insert into $t values (2, 0, 'F')")
    out.once()
    assert sorted(tuple(each.values()) for each in out.values()) == [(0, 0), (1, 0), (2, 0, "F")]
    out.sql("create or replace table $t as select id, n + 1 n, unit, 1 more from $t")
    assert "appends can't express" in out.once(code=1)
    assert len(out.values()) == 3


def test_upserts_follow_a_converted_column(out):
    out.sql("create table $t (id int primary key, n int)", "insert into $t values (1, 1)")
    out.once()
    out.sql("alter table $t alter n type varchar")
    out.once()
    assert out.compacted() == [(1, "1")]


def test_a_refused_topic_receives_no_schema(out):
    out.sql(*KEYED)
    out.use("avro")
    out.kafka.produce(out.topic, [(b"key", b"value")])
    assert "has messages" in out.once(code=1)
    assert not out.registry.paths


def test_a_new_copy_deletes_only_the_keys_that_have_vanished(out):
    def tombstones():
        return [out.decode(each.key()) for each in out.kafka.consume(out.topic) if each.value() is None]

    out.sql(*KEYED)
    out.once()
    out.sql("alter table $t drop column n")
    out.once()
    assert out.is_equal() and tombstones() == []
    out.sql("delete from $t where id = 2")
    out.once("--recopy")
    assert out.is_equal() and tombstones() == [{"id": 2}]


def test_an_existing_topic_must_have_the_requested_partitions(out):
    out.sql(*KEYED)
    assert "3 partitions instead of 5" in out.once("--partitions", 5, code=1)
    out.once("--partitions", 3)
    assert out.is_equal()
