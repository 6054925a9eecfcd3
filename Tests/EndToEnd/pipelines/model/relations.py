"""The definitions of tables and views, and the writes that each table has acknowledged."""

from dataclasses import dataclass, field
from datetime import datetime

import pyarrow as pa

from .shapes import Shape
from .times import HOUR

BAD_AMOUNT = "n/a"
_ARROW_TYPES = {"int": pa.int32(), "bigint": pa.int64(), "text": pa.string(), "timestamptz": pa.timestamp("us", "UTC")}
_FIRST_COLUMNS = {"id": "bigint", "taken": "timestamptz", "site": "text", "amount": "text", "quantity": "int", "price": "int"}


def with_clause(options):
    listed = ", ".join(f"{name} = '{value}'" for name, value in options.items() if value)
    return f" with ({listed})" if listed else ""


@dataclass(eq=False)
class Change:
    """A row that was added or removed. An update does both."""

    row: dict
    is_removal: bool
    #: The latest time at which the change can have reached MarbleDB.
    arrival: datetime


@dataclass(eq=False)
class Table:
    name: str
    #: The name of the input that writes the table.
    input: str
    has_key: bool
    is_partitioned: bool
    is_append_only: bool
    keeps_changes: bool
    retention_hours: int | None
    columns: dict = field(default_factory=_FIRST_COLUMNS.copy)
    #: The current name of the column `quantity`, which migrations rename.
    quantity: str = "quantity"
    #: The columns that were added without a default, which changes no row.
    unfilled: set = field(default_factory=set)
    #: The result of the acknowledged writes, including the rows that have expired.
    rows: list = field(default_factory=list)
    #: The changes since the last check.
    changes: list = field(default_factory=list)
    #: The IDs of the deleted rows.
    deleted: set = field(default_factory=set)
    #: The IDs of the rows that were written ahead of their time.
    early: set = field(default_factory=set)
    #: The IDs of the rows that sinks and rollups may lack, because the source has reported that a copy omitted expired rows.
    omitted: set = field(default_factory=set)
    #: The IDs of the rows that sinks may repeat, once for each copy that has reported loading expired rows.
    reloaded: list = field(default_factory=list)
    #: The IDs of the bad rows that remain, because the views were changed to accept them.
    tolerated: set = field(default_factory=set)
    #: The highest time that any row has had.
    highest: datetime | None = None
    #: The times of the changes that a watermark may have passed before their commit.
    late_times: set = field(default_factory=set)

    kind = "table"
    upstream_views = ()

    @property
    def tables(self):
        return [self]

    @property
    def bad_rows(self):
        return [row for row in self.rows if row["amount"] == BAD_AMOUNT and row["id"] not in self.tolerated]

    def is_due(self, time, now):
        """Whether a row with this time may have expired."""
        return bool(self.retention_hours) and time < now - self.retention_hours * HOUR

    def live_rows(self, now):
        return [row for row in self.rows if not self.is_due(row["taken"], now)]

    def migrate(self, convert):
        self.rows = [convert(row) for row in self.rows]
        for change in self.changes:
            change.row = convert(change.row)

    def arrow(self, rows):
        return pa.Table.from_pylist(rows, pa.schema({name: _ARROW_TYPES[kind] for name, kind in self.columns.items()}))

    def plain_definition(self):
        """The statement without the clauses that PostgreSQL lacks."""
        columns = ", ".join(f"{name} {kind}" for name, kind in self.columns.items())
        return f"create table {self.name} ({columns}{', primary key (id)' * self.has_key})"

    def definition(self):
        options = {"keep_changes": self.keeps_changes and "30 days"}
        if self.retention_hours:
            options |= {"retention": f"{self.retention_hours} hours", "retention_column": "taken"}
        partitioning = f" partitioned by ({'id' if self.has_key else '*'})" * self.is_partitioned
        return self.plain_definition() + partitioning + with_clause(options)


@dataclass(eq=False)
class View:
    name: str
    shape: Shape
    sources: list
    zone: str
    #: The expression that computes a bucket, with `{}` for the time.
    bucket: str
    #: A constant of the query, which a replacement can change.
    constant: int
    is_partitioned: bool
    is_full: bool
    is_lagging: bool
    keeps_changes: bool
    cast: str = "cast"

    @property
    def kind(self):
        return self.shape.kind

    @property
    def is_rollup(self):
        return bool(self.shape.freeze_hours)

    @property
    def tables(self):
        return list(dict.fromkeys(table for source in self.sources for table in source.tables))

    @property
    def upstream_views(self):
        """The views that this one depends on, followed by itself."""
        return [*dict.fromkeys(view for source in self.sources for view in source.upstream_views), self]

    @property
    def refresh_interval(self):
        return "10 days" if self.is_lagging else "1 second"

    def query(self):
        first = self.sources[0]
        quantities = [each.quantity if each.kind == "table" else "quantity" for each in self.sources]
        return self.shape.template.format(
            *(each.name for each in self.sources),
            amount=f"{self.cast}(amount as int)",
            quantity=quantities,
            price="price" if first.kind == "table" and "price" in first.columns else "0",
            bucket=self.bucket.format("start" if first.kind == "buckets" else "taken"),
            constant=self.constant,
        )

    def definition(self, verb="create"):
        options = {
            "refresh": self.is_full and "full",
            "refresh_interval": self.refresh_interval,
            "freeze_after": self.is_rollup and f"{self.shape.freeze_hours} hours",
            "keep_changes": self.keeps_changes and "30 days",
        }
        partitioning = " partitioned by (*)" * self.is_partitioned
        return f"{verb} materialized view {self.name}{partitioning}{with_clause(options)} as {self.query()}"
