"""Random table definitions, rows and SQL statements."""

import datetime
import decimal
import json

import pyarrow as pa

from .model import CHECKS, DEFAULTS, FUTURE, KEY, PAST, TIME, Column, Table, key_of

MINUTE = datetime.timedelta(minutes=1)
#: Columns that no statement assigns, and that must keep their values.
PASSENGERS = [
    (pa.duration("s"), MINUTE),
    (pa.duration("ms"), MINUTE),
    (pa.decimal256(50, 1), decimal.Decimal("1" * 45 + ".5")),
    (pa.uint64(), 2**64 - 1),
    (pa.binary(2), b"\0\xff"),
    (pa.time32("s"), datetime.time(1, 2, 3)),
    (pa.date64(), datetime.date(1960, 2, 3)),
    (pa.large_utf8(), "é"),
]
STATEMENTS = ("insert", "update", "update_key", "delete", "merge")
#: Longer than a run, so that rows with the default `now()` stay.
RETENTION = "1 hour"


def passenger(random):
    kind, value = random.choice(PASSENGERS)
    for _ in range(random.randrange(3)):
        kind, value = random.choice(
            [
                (pa.list_(kind), [value, None]),
                (pa.struct([("f", kind)]), {"f": value}),
                (pa.map_(pa.utf8(), kind), [("m", value)]),
            ]
        )
    return Column("p", kind, values=(value, value, None))


def table(random, name, features):
    def has(feature):
        return feature in features and random.random() < 0.9

    keyed, partitioned, retains = not has("keyless"), has("partitions"), has("retention") and "expiry" not in features
    columns = {each: Column(each, nullable=False) for each in KEY}
    for each in "abc":
        columns[each] = Column(each, default=random.choice(list(DEFAULTS)) if has("defaults") else None)
    columns["c"].nullable = not has("not_null")
    columns["u"] = Column("u")
    if retains or "expiry" in features:
        values = (FUTURE, None) if retains else random.choice([(PAST,), (PAST, PAST, FUTURE, None)])
        columns["t"] = Column("t", TIME, "now()" if retains and has("defaults") else None, values=values)
    if has("passengers"):
        columns["p"] = passenger(random)
    checks = random.sample(list(CHECKS), random.randint(1, 3)) if has("checks") else []
    unique = has("unique") and (keyed or not partitioned)
    return Table(name, columns, keyed, checks, partitioned, unique, has("indexes"), has("keep_changes"), retains)


def schema(table):
    """The schema that creates a table."""
    options = {
        "primary_key": table.keyed and "k,id",
        "partition_by": table.partitioned and ("k" if table.keyed else "*"),
        "checks": table.checks and json.dumps([{"expression": each} for each in table.checks]),
        "unique": table.unique and json.dumps([{"name": "one_u", "columns": ["k", "u"]}]),
        "indexes": table.indexed and json.dumps([{"name": f"{table.name}_a", "columns": ["a"]}]),
        "keep_changes": table.keeps_changes and "1 day",
        "retention": table.retains and RETENTION,
        "retention_column": table.retains and "t",
    }
    fields = [
        pa.field(each.name, each.type, each.nullable, each.default and {"marble.default": each.default})
        for each in table.columns.values()
    ]
    return pa.schema(fields, {f"marble.{name}": value for name, value in options.items() if value})


def columns(random, table, operation):
    """The columns that a write specifies."""
    if operation == "delete":
        return list(KEY)
    share = 0.3 if operation == "merge" else 0.8
    required = {name for name, each in table.columns.items() if not each.nullable and operation != "merge"}
    return [name for name in table.columns if name in {*KEY, "u", *required} or random.random() < share]


def rows(random, table, names, most=3):
    keys = random.sample([(k, number) for k in range(3) for number in range(5)], random.randint(1, most))
    return [
        {name: random.choice(table.columns[name].values) for name in names} | dict(zip(KEY, key, strict=True))
        for key in keys
    ]


def batch(table, rows):
    columns = {name: table.columns[name] for name in rows[0]}
    return pa.record_batch(
        {each.name: pa.array([row[name] for row in rows], each.type) for name, each in columns.items()}
    )


def literal(value):
    return "null::int" if value is None else str(value)


def statement(random, table, kind):
    """A SQL statement and its effect."""
    k, number = (table.columns[each].name for each in KEY)
    if kind in ("insert", "merge"):
        names = [each for each in columns(random, table, "insert") if each not in ("t", "p")]
        new, listed = rows(random, table, names), table.names(names)
        values = ", ".join(f"({', '.join(map(literal, row.values()))})" for row in new)
        if kind == "insert":
            return f"insert into {table.name} ({listed}) values {values}", table.write("insert", new)
        source, u = {key_of(row): row for row in new}, table.names("u")
        old = [row for row in table.rows if key_of(row) in source]
        added = [row | {"u": source[key_of(row)]["u"]} for row in old]
        added += [table.completed(row) for row in new if key_of(row) not in map(key_of, old)]
        return (
            f"merge into {table.name} d using (values {values}) s ({listed}) on d.{k} = s.{k} and d.{number} = s.{number}"
            f" when matched then update set {u} = s.{u}"
            f" when not matched then insert ({listed}) values (s.{listed.replace(', ', ', s.')})"
        ), table.change(old, added)
    by, bound = random.choice(KEY), random.randrange(3)
    where, old = f"where {table.names([by])} <= {bound}", [row for row in table.rows if row[by] <= bound]
    if kind == "delete":
        return f"delete from {table.name} {where}", table.change(old, [])
    target = random.choice(KEY if kind == "update_key" else "abcu")
    name = table.names([target])
    added = [row | {target: None if row[target] is None else row[target] + 1} for row in old]
    return f"update {table.name} set {name} = {name} + 1 {where}", table.change(old, added)
