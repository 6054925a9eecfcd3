"""Changes of a definition. Each function returns an `Alter`, or None if it doesn't apply to the table."""

from collections.abc import Callable
from dataclasses import dataclass, field

import pyarrow as pa

from .calls import encoded_schema
from .model import DEFAULTS, FUTURE, KEY, NULL_REASONS, TIME, Column


@dataclass
class Alter:
    clause: str
    apply: Callable
    #: "columns" fails transactions and ends feeds, "layout" ends streams that no longer fit, and "copy" loses the history.
    events: tuple = ("columns",)
    refusals: set = field(default_factory=set)
    #: Returns the equivalent body of the action `alter_table`, given the table's schema.
    action: Callable | None = None


def setting(target, name, value):
    return lambda: setattr(target, name, value)


def refusals_with(table, constraint):
    trial = table.snapshot()
    setattr(trial, constraint, True)
    return trial.change([], []).refusals


def add_column(random, table):
    if "t" not in table.columns and random.random() < 0.5:
        column, kind = Column("t", TIME, "now()", values=(FUTURE, None)), "timestamptz"
    else:
        column, kind = Column(f"x{random.randrange(10**6)}", default=random.choice([None, None, *DEFAULTS])), "int"
    value = column.filler()

    def apply():
        table.columns[column.name] = column
        table.rows = [row | {column.name: value} for row in table.rows]

    def action(schema):
        wider = schema.append(pa.field(column.name, column.type))
        return {"schema": encoded_schema(wider), "columns_unchanged_since": table.index}

    if column.default:
        return Alter(f"add column {column.name} {kind} default {column.default}", apply)
    return Alter(f"add column {column.name} {kind}", apply, action=action)


def drop_column(random, table):
    if not (names := [name for name in table.columns if name[0] in "xp"]):
        return None
    name = random.choice(names)

    def apply():
        del table.columns[name]
        table.rows = [table.completed(row) for row in table.rows]

    return Alter(f"drop column {table.names([name])}", apply)


def rename_column(random, table):
    column = table.columns[random.choice([*KEY, *table.columns])]
    return Alter(f"rename column {column.name} to {column.name}_", setting(column, "name", f"{column.name}_"))


def default(random, table):
    column = table.columns[random.choice("abc")]
    value = random.choice([each for each in DEFAULTS if each != column.default])
    action = f"set default {value}" if value else "drop default"
    return Alter(f"alter column {column.name} {action}", setting(column, "default", value))


def nullability(random, table):
    column = table.columns["c"]
    if not column.nullable:
        return Alter(f"alter column {column.name} drop not null", setting(column, "nullable", True))
    refusals = NULL_REASONS if any(row["c"] is None for row in table.rows) else set()
    clause = f"alter column {column.name} set not null"
    return Alter(clause, setting(column, "nullable", False), ("columns", "layout"), refusals)


def column_type(random, table):
    column = table.columns["c"]
    name, kind = ("bigint", pa.int64()) if column.type == pa.int32() else ("int", pa.int32())
    using, events = random.choice([("", ()), (f" using {column.name} + 0", ("copy",))])
    clause = f"alter column {column.name} type {name}{using}"
    return Alter(clause, setting(column, "type", kind), ("columns", "layout", *events))


def partition(random, table):
    if table.partitioned or (table.unique and not table.keyed):
        return None
    by, apply = table.names("k") if table.keyed else "*", setting(table, "partitioned", True)
    return Alter(f"set partitioned by ({by})", apply, (), action=lambda _: {"partition_by": by})


def add_unique(random, table):
    if table.unique or (table.partitioned and not table.keyed):
        return None
    clause = f"add unique ({table.names('ku')})"
    return Alter(clause, setting(table, "unique", True), (), refusals_with(table, "unique"))


def add_key(random, table):
    if table.keyed or table.partitioned:
        return None
    clause = f"add primary key ({table.names(KEY)})"
    return Alter(clause, setting(table, "keyed", True), ("columns", "layout", "copy"), refusals_with(table, "keyed"))


def keep_changes(random, table):
    clause = "reset (keep_changes)" if table.keeps_changes else "set (keep_changes = '1 day')"
    return Alter(clause, setting(table, "keeps_changes", not table.keeps_changes), ("copy",))


#: Any two of these have the same result in either order.
COMMUTING = [add_column, partition, default]
ALL = [*COMMUTING, drop_column, rename_column, nullability, column_type, add_unique, add_key, keep_changes]
