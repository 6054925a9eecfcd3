"""A statement neither fails because of a column that it doesn't use, nor changes it, whatever the column's type."""

import itertools
from decimal import Decimal

import pyarrow as pa
import pytest
from data import KEYLESS, TYPES
from rig.client import read, write
from rig.cluster import Cluster
from rig.sql import query

# DuckDB lacks these types, or rounds or rejects these values.
UNUSUAL = {
    **{f"duration_{unit}": (pa.duration(unit), [2**63 - 1, -1, 1001]) for unit in ("s", "ms", "us", "ns")},
    **{f"instant_{unit}": (pa.timestamp(unit, "UTC"), [2**63 - 2, -1, 1001]) for unit in ("s", "ms", "us", "ns")},
    **{f"local_{unit}": (pa.timestamp(unit), [2**63 - 2, -1, -(2**63)]) for unit in ("s", "ms", "us", "ns")},
    "far_date": (pa.date64(), [86_400_000 * 2**35]),
    "float16": (pa.float16(), [1.5]),
    "narrow_decimal256": (pa.decimal256(20, 2), [Decimal("1.25")]),
    "hundreds": (pa.decimal128(5, -2), [Decimal("1200")]),
    "large_list_view": (pa.large_list_view(pa.int8()), [[1], []]),
    "repeated_keys": (pa.map_(pa.utf8(), pa.int8()), [[("a", 1), ("a", 2)]]),
    "namesakes": (pa.struct([("a", pa.int8()), ("A", pa.int8())]), [{"a": 1, "A": 2}]),
    "no_fields": (pa.struct([]), [{}]),
    "no_items": (pa.list_(pa.int8(), 0), [[]]),
    "uuid": (pa.uuid(), [b"0123456789abcdef"]),
    "bool8": (pa.bool8(), [0, 7]),
    "json": (pa.json_(), ['{ "a":1 }']),
    "dictionary": (pa.dictionary(pa.int8(), pa.utf8()), ["a", "b"]),
    "runs": (pa.run_end_encoded(pa.int32(), pa.int64()), [1, 1, 2]),
}
OFFSETS = pa.array(range(5), pa.int32())
SHAPES = {
    "plain": lambda values: values,
    "list": lambda values: pa.ListArray.from_arrays(OFFSETS, values),
    "struct": lambda values: pa.StructArray.from_arrays([values], ["member"]),
    "map_of_arrays": lambda values: pa.MapArray.from_arrays(OFFSETS, list("abcd"), pa.FixedSizeListArray.from_arrays(values, 1)),
}


def columns():
    """Four values of each type."""
    made = {name: pa.array([*(values * 3)[:3], None], kind) for name, (kind, values) in (TYPES | KEYLESS | UNUSUAL).items()}
    members, choices = [made["duration_ns"], made["utf8"]], pa.array([0, 1, 0, 1], pa.int8())
    made["sparse_union"] = pa.UnionArray.from_sparse(choices, members)
    made["dense_union"] = pa.UnionArray.from_dense(choices, OFFSETS[:4], members)
    return made


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), size=1) as running:
        yield running.nodes[0]


STATEMENTS = [
    "update {t} set rank = rank + 1 where id >= 0",
    "update {t} set rank = rank + 1 where id = 0",
    "update {t} t set rank = rank + 1 from range(2) where id = range returning t.rank * 2",
    "update {t} set id = id * 1 returning id",
    "insert into {t} (id, code) values (7, 7), (0, 0), (8, 8) on conflict (id) do update set rank = rank + 1 returning id",
    "insert into {t} (id, code) values (0, 0), (9, 9) on conflict (code) do update set rank = rank + 1",
    "insert into {t} (id, code) values (0, 0), (10, 10) on conflict (id) do nothing",
    "merge into {t} using (values (0), (11)) s(id) using (id) when matched then update set rank = rank + 1 when not matched then insert (id) values (s.id) returning rank",
    "delete from {t} using range(2) where id > 3 returning id",
    "drop index {t}_code",
    "insert or replace into {t} (id, code) values (0, 5)",
    "alter table {t} add column extra double default random()",
    "alter table {t} alter extra type int using rank + 1",
    "alter table {t} alter extra set not null",
    "alter table {t} alter extra set default 1",
    "alter table {t} rename extra to other",
    "alter table {t} drop other",
]
QUICK = [("plain", False), ("map_of_arrays", True)]
LAYOUTS = [
    pytest.param(*each, marks=() if each in QUICK else pytest.mark.slow) for each in itertools.product(SHAPES, [True, False])
]


@pytest.mark.parametrize(("shape", "is_keyed"), LAYOUTS)
def test_other_columns_stay_as_they_are(node, table, shape, is_keyed):
    others = {f"of_{name}": SHAPES[shape](values) for name, values in columns().items()}
    write(node, table, pa.table({"id": range(4), "code": range(4), "rank": [0] * 4, **others}, metadata={"marble.primary_key": "id"} if is_keyed else None))
    for column in ["code"] if is_keyed else ["id", "code"]:
        query(node, f"create unique index {table}_{column} on {table} ({column})")
    before = read(node, table)
    for statement in STATEMENTS:
        query(node, statement.format(t=table))
        after = read(node, table)
        positions = [after["id"].to_pylist().index(each) for each in before["id"].to_pylist()]
        after = pa.concat_tables(after.slice(each, 1) for each in positions)
        assert [name for name in others if not after[name].equals(before[name])] == [], statement
    assert sorted(query(node, f"delete from {table} where id >= 0 returning rank")["rank"].to_pylist()) == [1, 1, 2, 6]


def test_a_column_that_is_only_read_has_its_values_and_keeps_them(node, table):
    laps = pa.array([[1001, 2002]], pa.list_(pa.duration("ns")))
    write(node, table, pa.table({"id": [1], "n": [0], "laps": laps}, metadata={"marble.primary_key": "id"}))
    assert query(node, f"insert into {table} (id) values (1) on conflict do update set n = len(LAPS) returning n")["n"].to_pylist() == [2]
    for returned in "*", "laps", "t", "columns('l.*')", "t.*":
        assert query(node, f"update {table} t set n = 3 returning {returned}").to_pylist() == query(node, f"select {returned} from {table} t").to_pylist()
    assert read(node, table)["laps"].combine_chunks() == laps
