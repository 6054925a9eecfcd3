"""`marble ingest kafka`: Avro with a schema registry, and Debezium's change events."""

import base64
import datetime
import json
import random
import uuid
from decimal import Decimal

import pytest
from kafka_pipeline import new_pipeline, single_node  # noqa: F401
from kafka_schemas import avro, logical, new_registry, record, struct, wrapped  # noqa: F401

MOMENT = datetime.datetime(1969, 12, 31, 1, 2, 3, 4000)

# The type, the value, and the stored value if it differs.
TYPES = [
    ("boolean", True),
    ("int", -(2**31)),
    ("long", 2**63 - 1),
    ("float", 0.10000000149011612),
    ("double", 5e-324),
    ("double", 0.1 + 0.2),
    ("double", float("-inf")),
    ("string", 'é"\0\n'),
    ("string", "2026-01-01"),
    ("string", ""),
    ("bytes", b'\xff\\x"\0'),
    ("bytes", b""),
    (["null", "long"], None),
    (["string", "null", "long"], 5, "5"),
    ({"type": "enum", "name": "E", "symbols": ["A", "B"]}, "B"),
    ("E", "A"),
    ({"type": "fixed", "name": "F", "size": 2}, b"\0\1"),
    ({"type": "array", "items": ["null", record("a.b.Item", x="int")]}, [{"x": 1}, None]),
    ({"type": "map", "values": "a.b.Item"}, {"k": {"x": 2}}, [("k", {"x": 2})]),
    (record("Node", next=["null", "Node"]), {"next": {"next": None}}, {"next": '{"next":null}'}),
    (logical("bytes", "decimal", precision=38, scale=4), Decimal("-0.0256")),
    (logical("bytes", "decimal", precision=50, scale=1), Decimal("9" * 49 + ".5"), "9" * 49 + ".5"),
    (logical("int", "date"), MOMENT.date()),
    (logical("int", "time-millis"), MOMENT.time()),
    (logical("long", "time-micros"), MOMENT.time()),
    (logical("long", "timestamp-millis"), MOMENT.replace(tzinfo=datetime.UTC)),
    (logical("long", "local-timestamp-micros"), MOMENT),
    (logical("long", "unknown"), 3),
]
SCHEMA = record(**{f"c{n}": each[0] for n, each in enumerate(TYPES)})
ROW = {f"c{n}": each[1] for n, each in enumerate(TYPES)}


def test_every_avro_type_arrives_exactly(pipe, registry):
    pipe.start(*registry.options)
    pipe.load(registry.message(SCHEMA, ROW))
    pipe.assert_rejected()
    assert pipe.rows() == [tuple(each[-1] for each in TYPES)]


def test_a_missing_ca_file_of_the_registry_is_not_retried(pipe, registry, tmp_path):
    (tmp_path / "properties").write_text(f"schema.registry.ssl.ca.location={tmp_path}/missing.pem")
    pipe.send(registry.message(SCHEMA, ROW))
    options = ["--format", "avro", "--schema-registry", registry.url.replace("http:", "https:")]
    output = pipe.start(*options, "--properties", tmp_path / "properties").wait_exit(1)
    assert "schema.registry.ssl.ca.location in --properties can't be read" in output


def test_avro_schemas_evolve_and_refer_to_others(pipe, registry):
    pipe.start(*registry.options, "--key", "id")
    pipe.load(*[registry.message(record(id="long"), {"id": n}) for n in range(3)])
    registry.entries["/subjects/a b/versions/1"] = {"schema": json.dumps(record("x.Part", n="int"))}
    header = registry.header(record(part="x.Part"), references=[{"name": "x.Part", "subject": "a b", "version": 1}])
    pipe.load(
        (registry.message(["null", "long"], 0), None),
        (registry.message(record(id="long"), {"id": 1}), None),
        (b"3", header + b"\2"),
    )
    assert pipe.rows() == [(2, None), (3, {"n": 1})]


def test_avro_schemas_can_be_deep_and_have_binary_defaults(pipe, registry):
    schema = "int"
    for level in range(10):
        schema = record(f"Level{level}", b="bytes", inner=["null", schema])
    schema["fields"][0]["default"] = "\0"
    pipe.start(*registry.options)
    pipe.load(registry.message(schema, {"b": b"\0", "inner": None}))
    assert pipe.rows() == [(b"\0", None)]


def test_invalid_avro_goes_to_the_error_table(pipe, registry):
    huge, text = avro("long", 2**60), registry.header(record(s="string"))
    bad = [
        (b"{}", "schema ID"),
        ((999).to_bytes(5), "has no schemas/ids/999"),
        (text + huge, "exceeds the message"),
        (text + b"\1", "exceeds the message"),
        (text + b"\0\0", "bytes follow"),
        (text + b"\2\xff", "UTF-8"),
        (registry.header(record(a={"type": "array", "items": "null"})) + huge, "values"),
        (registry.header(record(a=["null", "Row"])) + b"\2" * 100_000, "levels"),
        (registry.header(record(a="Row")), "levels"),
        (registry.header(record(a="Unknown")), "schema is invalid"),
        (registry.header({}, schemaType="PROTOBUF"), "not an Avro schema"),
    ]
    pipe.start(*registry.options)
    pipe.load(*[value for value, _ in bad], text + b"\2a")
    assert pipe.rows() == [("a",)]
    pipe.assert_rejected(*bad)


def test_a_failing_registry_rejects_no_messages(pipe, registry, tmp_path):
    pipe.send(registry.message(record(n="int"), {"n": 1}))
    assert "status 404" in pipe.start(*registry.options[:-1], registry.url + "/wrong").wait_exit(1)
    registry.authorization = "Basic " + base64.b64encode(b"user:hunter2").decode()
    assert "status 401" in pipe.start(*registry.options).wait_exit(1)
    (path := tmp_path / "properties").write_text("basic.auth.user.info=user:hunter2")
    registry.failure = 503
    pipe.start(*registry.options, "--properties", path).process.wait_for_line("status 503")
    registry.failure = None
    pipe.load()
    assert pipe.rows() == [(1,)]
    assert "hunter2" not in pipe.command.output()


def connect(payload):
    row = struct(
        id={"type": "int32"},
        price={"type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "2"}},
        at={"type": "int64", "name": "io.debezium.time.MicroTimestamp"},
        free={
            **struct(scale={"type": "int32"}, value={"type": "bytes"}),
            "name": "io.debezium.data.VariableScaleDecimal",
        },
    )
    schema = struct(before=row, after=row, op={"type": "string"}) if "op" in payload else struct(id={"type": "int32"})
    return json.dumps(
        {"schema": schema, "payload": payload}, default=lambda value: base64.b64encode(value).decode()
    ).encode()


def connect_avro(registry, payload):
    row = record(
        "Value",
        id="int",
        price=logical("bytes", "decimal", precision=9, scale=2),
        at={"type": "long", "connect.name": "io.debezium.time.MicroTimestamp"},
        free={**record("Free", scale="int", value="bytes"), "connect.name": "io.debezium.data.VariableScaleDecimal"},
    )
    envelope = {
        **record("Envelope", before=["null", row], after=["null", "Value"], op="string"),
        "namespace": "shop.public",
    }
    return registry.message(envelope if "op" in payload else record("Key", id="int"), payload)


def event(op, n, at=0):
    row = {"id": n, "price": b"\xff", "at": at, "free": {"scale": 1, "value": b"\1\0"}}
    return {"op": op, "before": row if op == "d" else None, "after": None if op == "d" else row}


@pytest.mark.parametrize("is_avro", [False, True])
def test_debezium_events_with_a_schema_keep_their_types(pipe, registry, is_avro):
    def encode(payload):
        return connect_avro(registry, payload) if is_avro else connect(payload)

    pipe.start("--envelope", "debezium", *(registry.options if is_avro else []))
    steps = [("r", 1), ("c", 2), ("c", 3), ("u", 1), ("d", 2)]
    pipe.load(
        *[(encode({"id": n}), encode(event(op, n, at))) for at, (op, n) in enumerate(steps)], (encode({"id": 3}), None)
    )
    pipe.assert_rejected()
    assert pipe.rows() == [(1, Decimal("-0.01"), datetime.datetime(1970, 1, 1, 0, 0, 0, 3), "25.6")]


def test_debezium_events_without_a_schema(pipe):
    pipe.start("--envelope", "debezium", "--key", "id")
    pipe.load({"op": "r", "after": {"id": 0, "s": "old"}})
    partial = {"op": "u", "after": {"id": 3, "s": "__debezium_unavailable_value"}}
    misfit = {"op": "u", "before": {"id": 3}, "after": {"id": "x"}}
    pipe.load(
        {"op": "c", "after": {"id": 9}},
        {"op": "t"},
        *[{"op": "c", "after": {"id": n}} for n in (1, 2)],
        {"op": "u", "before": {"id": 1}, "after": {"id": 3, "s": "new"}},
        {"op": "d", "before": {"id": 2}},
        None,
        partial,
        misfit,
        {"id": 1},
    )
    assert pipe.rows() == [(3, "new")]
    numbers = b'{"op":"u","after":{"id":3,"a":[%s]}}' % b",".join(b"%d" % n for n in b"__debezium_unavailable_value")
    unkeyed = {"op": "u", "after": {"id": 4}}
    pipe.load(numbers, unkeyed)
    pipe.assert_rejected(
        (partial, "omitted"),
        (misfit, "int64"),
        ({"id": 1}, "not a Debezium"),
        (numbers, "omitted"),
        (unkeyed, "old value"),
    )


@pytest.mark.parametrize("count", [200, pytest.param(2000, marks=pytest.mark.slow)])
@pytest.mark.parametrize("kind", ["avro", "debezium", "json"])
def test_every_mutated_message_is_stored_or_rejected(pipe, registry, kind, count):
    seed, options = {
        "avro": (registry.message(SCHEMA, ROW), registry.options),
        "debezium": (connect(event("c", 1)), ["--envelope", "debezium"]),
        "json": (json.dumps(ROW, default=str).encode(), []),
    }[kind]
    generator, messages = random.Random(1), []
    pieces = [b"", b"\\", b"\\ud800", b"9" * 18, b"e999", avro("long", -(2**63)), avro("long", 2**63 - 1)]
    for _ in range(count):
        at = generator.randrange(5, len(seed))
        piece = generator.choice([generator.randbytes(1), generator.choice(pieces)])
        messages.append(seed[:at] + piece + seed[at + generator.choice([0, 1, 1, 4, 6]) :])
    pipe.start(*options)
    pipe.load(seed)
    pipe.load(*messages)
    assert pipe.sql("select (select count(*) from $t) + (select count(*) from $t_errors)") == [(count + 1,)]


def test_avro_names_can_have_any_letters(pipe, registry):
    schema = record("Größe", größe="int", část=record("Část", číslo="int"), jiná="Část")
    pipe.start(*registry.options)
    pipe.load(registry.message(schema, {"größe": 1, "část": {"číslo": 2}, "jiná": {"číslo": 3}}))
    assert pipe.rows("größe, část.číslo, jiná.číslo") == [(1, 2, 3)]


def test_schema_ids_and_guids_can_be_in_headers(pipe, registry):
    schema, guid = record(n="int", s="string"), uuid.uuid4()
    registry.entries[f"/schemas/guids/{guid}"] = {"schema": json.dumps(schema)}
    # This value looks as if it began with a schema ID.
    value, key = avro(schema, {"n": 0, "s": "text"}), registry.header("long")
    pipe.start(*registry.options, "--key", "id")
    for n, header in enumerate([b"\1" + guid.bytes, registry.header(schema), registry.header(schema), b"\1short"]):
        pipe.load_with_headers(avro("long", n), value, __key_schema_id=key, __value_schema_id=header)
    pipe.load_with_headers(avro("long", 2), None, __key_schema_id=key)
    pipe.load((b"4", b"\1" + guid.bytes + value))
    assert pipe.rows("id, s") == [(0, "text"), (1, "text"), (4, "text")]
    pipe.assert_rejected((value, "no valid schema ID"))


def test_the_types_of_keys_and_of_unions_of_records_are_not_guessed(pipe, registry):
    pipe.start(*registry.options, "--key", "id")
    key = registry.message(record(ID="string"), {"ID": "2026-01-01"})
    pipe.load((key, registry.message([record("A", s="string"), record("B", n="int")], {"s": "10:00:00"})))
    pipe.load((key, registry.message({"type": "map", "values": "float"}, {"m": 1})))
    assert pipe.types() == {"ID": "VARCHAR", "s": "VARCHAR", "n": "INTEGER", "m": "FLOAT"}


def test_connect_json_is_unwrapped_and_keeps_its_types(pipe):
    schema = struct(payload={"type": "string"}, n={"type": "double"}, later={"type": "boolean"})
    keys = [wrapped(struct(id={"type": "int32"}), {"id": n}) for n in range(4)]
    pipe.start("--key", "id")
    pipe.load(*[(key, wrapped(schema, {"payload": "2026-01-01", "n": 1})) for key in keys])
    pipe.load((keys[0], None), (keys[1], wrapped(None, None)), (b"Struct{id=2}", None))
    pipe.load((wrapped({"type": "int32"}, 3), wrapped(schema, {"payload": "a"})), (4, wrapped(None, {"n": 2})))
    assert pipe.types() == {"id": "INTEGER", "payload": "VARCHAR", "n": "DOUBLE", "later": "BOOLEAN"}
    assert pipe.rows("id, payload, n") == [(3, "a", None), (4, None, 2)]
    pipe.assert_rejected()


def test_a_table_with_columns_for_the_wrapper_still_receives_it(pipe):
    pipe.start()
    pipe.load(wrapped("v1", {"n": 1}))
    pipe.load(wrapped(struct(n={"type": "int32"}), {"n": 2}))
    assert pipe.rows("payload.n") == [(1,), (2,)]


def test_a_debezium_delete_removes_the_row_of_its_event_whatever_the_key(pipe):
    keys = [b"Struct{id=0}", b"\xff\0", b"\0\0\0\0\7\2", b"{id=3}", None, {"id": "kept"}, b"kept"]
    pipe.start("--envelope", "debezium", "--key", "id")
    pipe.load(*[{"op": "c", "after": {"id": str(n)}} for n in [*range(len(keys)), "kept"]])
    deletes = [[(key, {"op": "d", "before": {"id": str(n)}}), (key, None)] for n, key in enumerate(keys)]
    *messages, tombstone = [message for pair in deletes for message in pair]
    pipe.load(*messages)
    pipe.command.stop()
    pipe.command.start()
    unnamed = {"op": "d", "before": {"id": None, "other": "kept"}}
    pipe.load(tombstone, (b"kept", unnamed))
    assert pipe.rows() == [("kept",)]
    pipe.assert_rejected((unnamed, "requires a message key"))


def test_the_keys_of_the_string_converter_name_their_columns(pipe):
    def change(op, n, v):
        return b"Struct{shop=a,b,id=%d}" % n, {"op": op, "after": v and {"shop": "a,b", "id": n, "v": v}}

    pipe.start("--envelope", "debezium")
    pipe.load(*[change("c", n, 1) for n in range(3)], change("u", 0, 2), change("d", 1, None))
    pipe.load((b"Struct{shop=a,b,id=2}", None), (b"Struct{shop=a,b,c=d,id=0}", None))
    assert pipe.rows() == [("a,b", 0, 2)]
    pipe.assert_rejected((None, "ambiguous"))


# Debezium's name, the value, and the column's type and value.
TIMES = [
    ("Date", 1, "date", "1970-01-02"),
    ("Date", -2147472692, "date", "infinity"),
    ("Time", 1, "time", "00:00:00.001"),
    ("MicroTime", 1, "time", "00:00:00.000001"),
    ("NanoTime", 100, "time_ns", "00:00:00.0000001"),
    ("Timestamp", -1, "timestamp", "1969-12-31 23:59:59.999"),
    ("Timestamp", -9223372036832400000, "timestamp", "-infinity"),
    ("MicroTimestamp", 9223372036825200000, "timestamp", "infinity"),
    ("NanoTimestamp", 100, "timestamp_ns", "1970-01-01 00:00:00.0000001"),
    ("ZonedTimestamp", "9999-12-31T23:59:59.9999999+01:00", "timestamptz", "9999-12-31 22:59:59.999999+00"),
    ("ZonedTimestamp", "+10000-01-01T00:00:00Z", "timestamptz", "10000-01-01 00:00:00+00"),
    ("ZonedTimestamp", "-infinity", "timestamptz", "-infinity"),
    ("ZonedTime", "10:00:00.5Z", "timetz", "10:00:00.5+00"),
    ("ZonedTime", "10:00:00+05:30", "timetz", "10:00:00+05:30"),
    ("IsoDate", "2026-01-02Z", "date", "2026-01-02"),
    ("IsoTime", "10:00:00.5Z", "time", "10:00:00.5"),
    ("IsoTimestamp", "2026-01-02T10:00:00Z", "timestamp", "2026-01-02 10:00:00"),
    ("MicroDuration", -1500000, "interval", "-1.5 seconds"),
    ("MicroDuration", 2e6, "interval", "2 seconds"),
    ("MicroDuration", 200_000 * 86_400_000_000, "interval", "200000 days"),
    ("NanoDuration", 1000, "interval", "1 microsecond"),
    ("Interval", "P1Y2M-3DT4H5M-0.5S", "interval", "14 months -3 days 04:04:59.5"),
    ("Year", 2026, "bigint", "2026"),
]
CHOSEN_TIMES = [
    ("MicroTime", 25 * 3600 * 10**6, "varchar", "25:00:00"),
    ("MicroTime", -3600 * 10**6, "interval", "-1 hour"),
    ("MicroDuration", 5, "bigint", "5"),
    ("Timestamp", 5, "bigint", "5"),
    ("IsoDate", "2026-01-02Z", "varchar", "2026-01-02Z"),
    ("ZonedTime", "10:00:00Z", "varchar", "10:00:00Z"),
    ("IsoTimestamp", "2026-01-02T10:00:00.1234567Z", "timestamp_ns", "2026-01-02 10:00:00.1234567"),
]


@pytest.mark.quick_cases("times0-False", "times1-True")
@pytest.mark.parametrize("is_avro", [False, True])
@pytest.mark.parametrize("times", [TIMES, CHOSEN_TIMES])
def test_all_of_debeziums_time_types_arrive(pipe, registry, times, is_avro):
    bases = {int: "long" if is_avro else "int64", float: "double", str: "string"}
    columns = {f"c{n}": each for n, each in enumerate(times)}
    fields = {
        column: {"type": bases[type(value)], "connect.name" if is_avro else "name": f"io.debezium.time.{name}"}
        for column, (name, value, *_) in columns.items()
    }
    change = {"op": "c", "after": {column: each[1] for column, each in columns.items()}}
    if times is CHOSEN_TIMES:
        pipe.sql(f"create table $t ({', '.join(f'{column} {each[2]}' for column, each in columns.items())})")
    pipe.start("--envelope", "debezium", *(registry.options if is_avro else []))
    pipe.load(
        registry.message(record("Envelope", op="string", after=record(**fields)), change)
        if is_avro
        else wrapped(struct(op={"type": "string"}, after=struct(**fields)), change)
    )
    pipe.assert_rejected()
    for column, (_, _, kind, text) in columns.items():
        expected = pipe.sql(f"select typeof(v), v::varchar from (select '{text}'::{kind} as v)")
        assert pipe.rows(f"typeof({column}), {column}::varchar") == expected
    assert ("truncated to microseconds" in pipe.command.output()) == (times is TIMES)
