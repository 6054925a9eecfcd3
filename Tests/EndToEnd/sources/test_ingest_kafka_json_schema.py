"""`marble ingest kafka`: the types of a registry's JSON Schemas."""

import datetime
import json
from decimal import Decimal

from kafka_pipeline import encoded, new_pipeline, single_node  # noqa: F401
from kafka_schemas import new_registry  # noqa: F401

TEXT, INTEGER = {"type": "string"}, {"type": "integer"}


def row(**properties):
    return {"type": "object", "properties": properties}


def optional(schema):
    return {"oneOf": [{"type": "null"}, schema]}


# The schema, a value, and the column's type.
TYPES = [
    (TEXT, "2026-01-01", "VARCHAR"),
    ({"type": ["null", "number"]}, 5, "DOUBLE"),
    (INTEGER, 10.0, "BIGINT"),
    (optional({"type": "boolean"}), None, "BOOLEAN"),
    ({**TEXT, "format": "date-time"}, "2026-01-01T00:00:00.123456789Z", "TIMESTAMP WITH TIME ZONE"),
    ({"anyOf": [{**TEXT, "format": "date"}, TEXT]}, "2026-01-01", "VARCHAR"),
    ({"enum": [1, 2]}, 1, "BIGINT"),
    ({"type": "array", "items": {"$ref": "#/$defs/a~1b"}}, [], "BIGINT[]"),
    ({"type": "object", "additionalProperties": INTEGER}, {"k": 1}, "MAP(VARCHAR, BIGINT)"),
    ({"allOf": [{"$ref": "other.json"}, row(b=TEXT)]}, {"a": 1}, "STRUCT(a BIGINT, b VARCHAR)"),
    ({"$ref": "#"}, {"c0": "x"}, "VARCHAR"),
    (True, [1], "VARCHAR"),
]


def test_declared_types_are_not_guessed(pipe, registry):
    registry.entries["/subjects/other/versions/1"] = {"schema": json.dumps(row(a=INTEGER)), "schemaType": "JSON"}
    schemas, values, types = ({f"c{n}": each[part] for n, each in enumerate(TYPES)} for part in range(3))
    references = [{"name": "other.json", "subject": "other", "version": 1}]
    header = registry.header(row(**schemas) | {"$defs": {"a/b": INTEGER}}, schemaType="JSON", references=references)
    pipe.start("--schema-registry", registry.url)
    pipe.load(header + encoded(values))
    assert pipe.types() == types
    bad = [registry.header({"type": "array"}, schemaType="JSON") + b'["', header, header + b'{},"a":1']
    pipe.load(header + encoded({"c9": {"undeclared": 1}, "extra": 2}), {"extra": 3}, *bad)
    assert pipe.rows("c2, c9.undeclared, extra") == [(10, None, None), (None, 1, 2), (None, None, 3)]
    pipe.assert_rejected(*[(value, "invalid JSON") for value in bad])


def test_debeziums_types_arrive_through_the_json_schema_converter(pipe, registry):
    small = {**INTEGER, "connect.type": "int32"}
    decimal = {"type": "number", "title": "org.apache.kafka.connect.data.Decimal", "connect.type": "bytes"}
    price = decimal | {"connect.parameters": {"scale": "2"}}
    state = optional(row(id=small, day=optional(small | {"title": "io.debezium.time.Date"}), price=price))
    key, value = (registry.header(each, schemaType="JSON") for each in (row(id=small), row(op=TEXT, after=state)))
    pipe.start("--schema-registry", registry.url, "--envelope", "debezium")
    for n, sent in enumerate([0, "ew==", 1.23]):
        pipe.send((key + encoded({"id": n}), value + encoded({"op": "c", "after": {"id": n, "day": 1, "price": sent}})))
    pipe.load((key + encoded({"id": 0}), None))
    assert pipe.rows() == [(n, datetime.date(1970, 1, 2), Decimal("1.23")) for n in (1, 2)]


def test_schema_ids_without_a_registry_cause_a_warning(pipe):
    pipe.start()
    pipe.load(b'\0\0\0\0\1{"n": 1}')
    assert "specify --schema-registry" in pipe.command.output()
