"""`marble ingest kafka`: tables follow compatible changes of their messages."""

from decimal import Decimal

import pytest
from kafka_pipeline import Pipeline, new_pipeline, single_node  # noqa: F401
from kafka_schemas import logical, new_registry, record  # noqa: F401
from rig.kafka import Kafka
from rig.grants import SharedCluster


def test_nested_avro_records_gain_fields_at_any_depth(pipe, registry):
    def message(n, part, **fields):
        inner = record("Inner", parts={"type": "array", "items": {"type": "map", "values": record("Part", **fields)}})
        return registry.message(record(id="int", inner=["null", inner]), {"id": n, "inner": {"parts": [{"k": part}]}})

    pipe.start(*registry.options, "--key", "id")
    pipe.load(message(1, {"a": 1}, a="int"))
    pipe.load(
        message(2, {"a": 2**40, "b": "2026-01-01"}, b=["null", "string"], a="long"), message(3, {"a": 3}, a="int")
    )
    assert pipe.rows("id, unnest(\"inner\".parts[1]['k'])") == [(1, 1, None), (2, 2**40, "2026-01-01"), (3, 3, None)]


# The old type and value, the new ones, and the old value after the change.
PROMOTIONS = [
    ("int", 2**31 - 1, "long", 2**40, 2**31 - 1),
    ("int", 2**24 + 1, "float", 0.5, 2**24 + 1),
    ("long", 1, "double", 1e300, 1),
    ("long", 2**53 + 1, "double", 0.5, 2**53 + 1),
    ("float", 0.1, "double", 0.1, 0.10000000149011612),
    ("string", "é\\n", "bytes", b"\xff", "é\\n".encode()),
    ("bytes", b"\xff", "string", "é", b"\xff"),
    (
        logical("bytes", "decimal", precision=2),
        Decimal(99),
        logical("bytes", "decimal", precision=2, scale=2),
        Decimal("0.25"),
        99,
    ),
]


def test_avros_promotions_keep_all_values(pipe, registry):
    def message(n, side):
        columns = {f"c{number}": each[side:] for number, each in enumerate(PROMOTIONS)}
        schema = record(id="long" if side else "int", **{name: each[0] for name, each in columns.items()})
        return registry.message(schema, {"id": n} | {name: each[1] for name, each in columns.items()})

    pipe.start(*registry.options, "--key", "id")
    pipe.load(message(1, 0))
    pipe.load(message(2**40, 2), message(2, 0))
    pipe.assert_rejected()
    old = [each[4] for each in PROMOTIONS]
    new = [each[3].encode() if each[2] == "string" else each[3] for each in PROMOTIONS]
    assert sorted(pipe.rows()) == [(1, *old), (2, *old), (2**40, *new)]


def test_json_values_widen_columns_without_changing_stored_ones(pipe):
    large = 2**53 + 1
    pipe.start("--key", "id")
    pipe.load({"id": 1, "n": 5, "stored": large, "sent": 1, "items": [{"a": 1}], "kept": 1})
    bad = [({"id": 1.5}, "1.5"), ({"id": 9, "n": "text", "kept": 0.5}, "text")]
    pipe.load(
        {"id": 2, "sent": large},
        *[value for value, _ in bad],
        {"id": 3, "n": 5.5, "stored": 0.25, "sent": 0.5, "items": [{"a": 0.5, "b": {"c": True}, "d": None}]},
    )
    assert pipe.rows("id, n, stored, sent, items") == [
        (1, 5, large, 1, [{"a": 1, "b": None}]),
        (2, None, None, large, None),
        (3, 5.5, 0.25, 0.5, [{"a": 0.5, "b": {"c": True}}]),
    ]
    assert [pipe.types()[name] for name in ("id", "n", "stored", "kept")] == [
        "BIGINT",
        "DOUBLE",
        "DECIMAL(38,18)",
        "BIGINT",
    ]
    pipe.assert_rejected(*bad)


def test_columns_widen_under_materialized_views(pipe):
    pipe.start("--key", "id")
    pipe.load({"id": 1, "n": 5, "place": {"city": "Brno"}})
    pipe.sql("create materialized view $t_sums as select place.city as city, sum(n) as total from $t group by all")
    pipe.sql("create materialized view $t_top as select max(total) as total from $t_sums")
    pipe.load({"id": 2, "n": 5.5, "place": {"city": "Brno", "floor": 4}})
    pipe.assert_rejected()
    pipe.command.wait_until(lambda: pipe.sql("select total from $t_top") == [(10.5,)], "the views follow")


def test_indexed_columns_and_partition_keys_widen_in_a_schema(pipe, registry):
    pipe.sql("create schema $t")
    pipe.name += ".t"
    pipe.sql(
        "create table $t (id int primary key, n int check (n > 0), m int) partitioned by (id) with (add_columns = true)"
    )
    pipe.sql("create index by_m on $t (m)")
    pipe.sql("insert into $t values (1, 1, 1)")
    pipe.start(*registry.options)
    pipe.load(registry.message(record(id="long", n="double", m="long"), {"id": 2**40, "n": 0.5, "m": 2**40}), b"junk")
    assert pipe.rows() == [(1, 1, 1), (2**40, 0.5, 2**40)]
    assert "replayed 0 of 1" in pipe.replay(*registry.options)


def test_a_refused_widening_rejects_only_the_messages_that_need_it(pipe):
    pipe.start()
    pipe.load({"n": 10**37})
    pipe.load({"n": 0.25}, {"n": 2})
    assert set(pipe.rows()) == {(10**37,), (2,)}
    pipe.assert_rejected(({"n": 0.25}, "can't be widened"))


@pytest.mark.parametrize("options", [[], ["--ignore-unknown-fields"]])
def test_a_table_without_add_columns_keeps_its_types(pipe, options):
    pipe.sql("create table $t (s struct(a int))")
    pipe.start(*options)
    pipe.load({"s": {"a": 1, "b": None}}, {"s": {"a": 2, "b": 1}}, {"s": {"a": 0.5}})
    assert pipe.rows("s.a") == ([(1,), (2,)] if options else [(1,)])


def test_a_table_without_add_columns_converts_values_as_an_import_does(pipe, registry):
    pipe.sql("create table $t (id varchar primary key, b blob, f double)")
    pipe.start(*registry.options)
    pipe.load(registry.message(record(id="bytes", b="string", f="float"), {"id": "é".encode(), "b": r"\xFF", "f": 0.1}))
    assert pipe.rows() == [(r"\xC3\xA9", b"\xff", 0.1)]


@pytest.mark.parametrize("envelope", ["none", "debezium"])
def test_a_field_with_an_alias_keeps_its_column(pipe, registry, envelope):
    def message(schema, value):
        if envelope == "debezium":
            schema, value = record("Envelope", op="string", after=schema), {"op": "c", "after": value}
        return registry.message(schema, value)

    old, part = record(id="int", s=record("Part", a="int")), record("Part", b="long", c="int")
    new = record(key="int", t=["null", part])
    for field, alias in zip(new["fields"] + part["fields"], ["id", "s", "a", "b"], strict=True):
        field["aliases"] = [alias]
    first, last = (message(old, {"id": n, "s": {"a": n}}) for n in (1, 3))
    pipe.send(first, message(new, {"key": 2, "t": {"b": 2**40, "c": 0}}), last)
    pipe.start(*registry.options, "--key", "id", "--envelope", envelope)
    pipe.load()
    assert pipe.rows() == [(1, {"a": 1, "c": None}), (2, {"a": 2**40, "c": 0}), (3, {"a": 3, "c": None})]


def test_a_writer_loads_what_fits_and_learns_that_widening_needs_admin(registry, tmp_path):
    cluster = SharedCluster(tmp_path / "cluster", size=1)
    (tmp_path / "token").write_text(cluster.token("loader", "writer"))
    options = [*registry.options, "--key", "id", "--token-file", tmp_path / "token"]
    wider = record(id="long", s="bytes", new="int")
    fitting, large, binary = (
        registry.message(wider, {"id": n, "s": s, "new": 1}) for n, s in [(2, b"b"), (2**40, b"c"), (3, b"\xff")]
    )
    with cluster, Kafka() as kafka, Pipeline(cluster, kafka) as pipe:
        pipe.start(*options)
        pipe.load(registry.message(record(id="int", s="string"), {"id": 1, "s": "a"}))
        pipe.load(fitting, large, binary)
        assert pipe.rows() == [(1, "a", None), (2, "b", 1), (3, r"\xFF", 1)]
        pipe.assert_rejected((large, "admin"))
        pipe.sql("alter table $t alter id type bigint")
        assert "replayed 1 of 1" in pipe.replay(*options)
