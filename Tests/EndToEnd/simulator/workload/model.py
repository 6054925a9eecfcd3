"""What the manual promises about a table. Rows use the original column names, which a rename doesn't change."""

import copy
import datetime
from dataclasses import dataclass, field

import pyarrow as pa

KEY = ("k", "id")
TIME = pa.timestamp("us", "UTC")
PAST = datetime.datetime(2001, 1, 1, tzinfo=datetime.UTC)
FUTURE = datetime.datetime(2201, 1, 1, tzinfo=datetime.UTC)
#: The node evaluates literals and simple comparisons, and DuckDB the other expressions.
DEFAULTS = {None: None, "2": 2, "5": 5, "length('abc')": 3}
CHECKS = {
    "a < 8": ({"a"}, lambda row: row["a"] is None or row["a"] < 8),
    "b % 7 <> 6": ({"b"}, lambda row: row["b"] is None or row["b"] % 7 != 6),
    "a is not null or b is not null": ({"a", "b"}, lambda row: (row["a"], row["b"]) != (None, None)),
}
NULL_REASONS = {"not_null_violation", "schema_mismatch", "invalid_argument"}


@dataclass(frozen=True)
class Now:
    """A value of `now()`, of which only a lower bound is known."""

    earliest: datetime.datetime = field(default_factory=lambda: datetime.datetime.now(datetime.UTC))


@dataclass
class Column:
    name: str
    type: pa.DataType = pa.int32()
    default: str | None = None
    nullable: bool = True
    values: tuple = (*range(9), None)

    def filler(self, now=None):
        return (now or Now()) if self.default == "now()" else DEFAULTS[self.default]


@dataclass
class Effect:
    """The rows that a write removes and adds, or the reasons with which it can be refused."""

    removed: list = field(default_factory=list)
    added: list = field(default_factory=list)
    refusals: set = field(default_factory=set)


def key_of(row):
    return row["k"], row["id"]


def has_duplicates(values):
    return len(set(values)) < len(values)


@dataclass(eq=False)
class Table:
    name: str
    columns: dict
    keyed: bool
    checks: list
    partitioned: bool
    unique: bool
    indexed: bool
    keeps_changes: bool
    retains: bool
    rows: list = field(default_factory=list)
    #: What has happened to the table, as (kind, identities of the rows that were updated or deleted).
    events: list = field(default_factory=list)
    #: The log index of the latest scan.
    index: int = 0

    def snapshot(self):
        other = copy.copy(self)
        other.columns = {name: copy.copy(column) for name, column in self.columns.items()}
        other.rows, other.events = list(self.rows), list(self.events)
        return other

    def record(self, *kinds):
        self.events += [(kind, set()) for kind in kinds]

    def since(self, snapshot):
        return {kind for kind, _ in self.events[len(snapshot.events) :]}

    def touched_since(self, snapshot):
        return set().union(*(rows for _, rows in self.events[len(snapshot.events) :]))

    def names(self, columns):
        return ", ".join(self.columns[each].name for each in columns)

    def identity(self, row):
        return key_of(row) if self.keyed else repr(row)

    def completed(self, row, now=None):
        return {name: row.get(name, column.filler(now)) for name, column in self.columns.items()}

    def rows_after(self, effect):
        rows = list(self.rows)
        for removed in map(self.identity, effect.removed):
            if matches := [row for row in rows if self.identity(row) == removed]:
                rows.remove(matches[0])
        return rows + effect.added

    def apply(self, effect):
        rows = self.rows_after(effect)
        kind = "rows" if sorted(map(repr, rows)) != sorted(map(repr, self.rows)) else "attempt"
        self.events.append((kind, set(map(self.identity, effect.removed))))
        self.rows = rows

    def violations(self, rows):
        reasons = set()
        if any(row[name] is None for row in rows for name, column in self.columns.items() if not column.nullable):
            reasons |= NULL_REASONS
        if not all(CHECKS[check][1](row) for row in rows for check in self.checks):
            reasons.add("check_violation")
        return reasons

    def change(self, removed, added):
        effect = Effect(removed, added, self.violations(added))
        rows = self.rows_after(effect)
        keys = [key_of(row) for row in rows if self.keyed]
        values = [(row["k"], row["u"]) for row in rows if self.unique and row["u"] is not None]
        if has_duplicates(keys) or has_duplicates(values):
            effect.refusals.add("duplicate_key")
        return effect

    def write(self, operation, rows, now=None):
        """The effect of a batch whose rows have distinct keys."""
        if not self.keyed and operation in ("merge", "delete"):
            return Effect(refusals={"no_primary_key"})
        keys = set(map(key_of, rows)) if self.keyed and operation != "insert" else ()
        old = {key_of(row): row for row in self.rows if key_of(row) in keys}
        if operation == "delete":
            return Effect(list(old.values()))
        kept = old if operation == "merge" else {}
        effect = self.change(list(old.values()), [self.completed(kept.get(key_of(row), {}) | row, now) for row in rows])
        if operation == "merge":
            # A merge that omits a required column can't insert, so the defaults of the other columns don't matter.
            omitted = [column for name, column in self.columns.items() if name not in rows[0]]
            can_insert = all(column.nullable or column.default for column in omitted)
            for used, passes in map(CHECKS.get, self.checks):
                if used & rows[0].keys() and used - rows[0].keys():
                    effect.refusals.add("schema_mismatch")
                elif can_insert and not passes(self.completed(rows[0])):
                    effect.refusals.add("check_violation")
        return effect

    def difference(self, actual, where=lambda row: True):
        """Describes how rows that were read differ from the table's; None if they don't."""
        found = sorted(map(comparable, actual))
        wanted = sorted(
            comparable({column.name: row[name] for name, column in self.columns.items()})
            for row in filter(where, self.rows)
        )
        texts, wanted_texts = [each[0] for each in found], [each[0] for each in wanted]
        if texts != wanted_texts:
            extra, missing = sorted(set(texts) - set(wanted_texts)), sorted(set(wanted_texts) - set(texts))
            return f"{len(found)} rows for {len(wanted)}; unexpected {extra[:3]}, missing {missing[:3]}"
        for (text, stamp), (_, earliest) in zip(found, wanted, strict=True):
            if stamp < earliest - datetime.timedelta(milliseconds=1):
                return f"now() is {stamp} in {text}, which was written after {earliest}"
        return None


def comparable(row):
    """The row as a string without its value of `now()`, and that value."""
    values, stamp = {}, PAST
    for name, value in sorted(row.items()):
        value = value.earliest if isinstance(value, Now) else value
        if isinstance(value, datetime.datetime) and PAST < value < FUTURE:
            value, stamp = "now", value
        values[name] = value
    return " ".join(f"{name}={value}" for name, value in values.items()), stamp
