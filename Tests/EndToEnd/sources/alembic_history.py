"""A seeded history of an application's schema, as the bodies of Alembic revisions.

Tables and columns have a stable role, such as `accounts`. A rename gives them the name `ROLE_NUMBER`.
Every revision keeps the sum of the accounts' balances equal to the sum of the entries' amounts.
"""

import copy
import itertools
import random
from dataclasses import dataclass
from decimal import Decimal

WIDER = {
    "SmallInteger()": "Integer()",
    "Integer()": "BigInteger()",
    "Numeric(18, 2)": "Numeric(24, 4)",
    "String(8)": "Text()",
    "REAL()": "Double()",
}
#: A value for each positive integer. The values of a wider type do not fit in the narrower one.
VALUES = {
    "SmallInteger()": lambda n: n % 2**15,
    "Integer()": lambda n: 2**15 + n,
    "BigInteger()": lambda n: 2**31 + n,
    "Numeric(18, 2)": lambda n: Decimal(n) / 100,
    "Numeric(24, 4)": lambda n: Decimal(n) / 10_000,
    "String(8)": lambda n: f"s{n % 4}",
    "Text()": lambda n: f"a longer string {n % 4}",
    "REAL()": lambda n: n % 1000 / 4,
    "Double()": lambda n: n / 3,
}
#: The columns that views use, with their first types.
VIEWED = {
    "accounts": {"id": "Integer()", "region": "String(8)", "balance": "Numeric(18, 2)"},
    "entries": {"id": "Integer()", "account": "Integer()", "amount": "SmallInteger()"},
}
ACCOUNT_COUNT = 8


@dataclass
class Column:
    name: str
    type: str


@dataclass
class Table:
    name: str
    columns: dict[str, Column]


@dataclass
class Revision:
    kind: str
    lines: list[str]
    #: The schema after the revision, by role.
    tables: dict[str, Table]


def names(tables):
    """The current names, for templates such as `select {accounts_id} from {accounts}`."""
    columns = {f"{role}_{key}": each.name for role, table in tables.items() for key, each in table.columns.items()}
    return columns | {role: table.name for role, table in tables.items()}


def revisions(seed, round_count):
    """The first revision, and then rounds that each have every kind of migration in a random order."""
    history = _History(seed)
    kinds = [kind for _ in range(round_count) for kind in history.random.sample(history.KINDS, len(history.KINDS))]
    return [Revision(kind.__name__, list(kind(history)), copy.deepcopy(history.tables)) for kind in [_History.begin, *kinds]]


class _History:
    """Each kind of migration changes the model of the schema, and yields the lines that do the same in Alembic."""

    def __init__(self, seed):
        self.random, self.numbers, self.tables = random.Random(seed), itertools.count(1), {}

    def begin(self):
        for role, columns in VIEWED.items():
            yield self._create(role, columns | {"note": "String(8)", "rank": "SmallInteger()"})
        yield "op.create_foreign_key('owner', 'entries', 'accounts', ['account'], ['id'])"
        yield self._execute(f"insert into accounts select n, 's' || n % 4, n from generate_series(1, {ACCOUNT_COUNT}) n")
        yield self._execute("insert into entries select id, id, balance from accounts")
        yield from self.create_table()
        yield from self.create_table()

    def create_table(self):
        role = f"extra{next(self.numbers)}"
        yield self._create(role, {"id": "Integer()", "note": self.random.choice(list(WIDER))})
        yield self._execute(f"insert into {role} (id) values (1), (2)")

    def drop_table(self):
        yield f"op.drop_table({self.tables.pop(self._unviewed_table()).name!r})"

    def rename_table(self):
        yield self._rename_table(self._unviewed_table())

    def rename_viewed_table(self):
        yield self._rename_table(self.random.choice(list(VIEWED)))

    def add_column(self):
        yield self._add(*self._new_column())

    def add_column_with_default(self):
        table, column = self._new_column()
        yield self._add(table, column, f", nullable=False, server_default='{VALUES[column.type](7)}'")

    def add_and_fill_column(self):
        table, column = self._new_column()
        yield self._add(table, column)
        yield from self._require(table, column)

    def drop_column(self):
        table, role = self._column(is_viewed=False)
        yield f"op.drop_column({table.name!r}, {table.columns.pop(role).name!r})"

    def rename_column(self):
        yield self._rename_column(*self._column(is_viewed=False))

    def rename_viewed_column(self):
        yield self._rename_column(*self._column(is_viewed=True))

    def widen_column(self):
        yield self._widen(*self._column(is_viewed=False))

    def widen_viewed_columns(self):
        yield self._widen(self.tables["accounts"], self.random.choice(["region", "balance"]))
        yield self._widen(self.tables["entries"], "amount")

    def widen_key(self):
        yield self._widen(self.tables["entries"], "id")

    def widen_referenced_key(self):
        yield self._widen(self.tables["accounts"], "id")
        yield self._widen(self.tables["entries"], "account")

    def require_column(self):
        table, role = self._column(is_viewed=False)
        column = table.columns[role]
        yield self._alter(table, column, f"server_default='{VALUES[column.type](5)}'")
        yield from self._require(table, column)

    def create_index(self):
        table, role = self._column(is_viewed=True)
        yield f"op.create_index('index{next(self.numbers)}', {table.name!r}, [{table.columns[role].name!r}])"

    def rewrite_balances(self):
        """PostgreSQL's log has only the second half of this transaction."""
        table = self.tables["accounts"]
        column = table.columns["balance"]
        yield self._alter(table, column, f"type_=sa.{column.type}, postgresql_using='-{column.name}'")
        yield self._execute("update {entries} set {entries_amount} = -{entries_amount}")

    KINDS = (
        create_table, drop_table, rename_table, rename_viewed_table, add_column, add_column_with_default, add_and_fill_column,
        drop_column, rename_column, rename_viewed_column, widen_column, widen_viewed_columns, widen_key, widen_referenced_key,
        require_column, create_index, rewrite_balances,
    )  # fmt: skip

    def _unviewed_table(self):
        return self.random.choice([role for role in self.tables if role not in VIEWED])

    def _column(self, is_viewed):
        """A table, and the role of one of its columns."""
        if is_viewed:
            return self.random.choice([(self.tables[key], role) for key, roles in VIEWED.items() for role in roles])
        tables = self.tables.items()
        return self.random.choice([(each, role) for key, each in tables for role in each.columns if role not in VIEWED.get(key, ["id"])])

    def _new_column(self):
        return self.random.choice(list(self.tables.values())), Column(f"added{next(self.numbers)}", self.random.choice(list(WIDER)))

    def _create(self, role, types):
        self.tables[role] = Table(role, {name: Column(name, each) for name, each in types.items()})
        columns = ", ".join(f"sa.Column({name!r}, sa.{each}, primary_key={name == 'id'})" for name, each in types.items())
        return f"op.create_table({role!r}, {columns})"

    def _add(self, table, column, options=""):
        table.columns[column.name] = column
        return f"op.add_column({table.name!r}, sa.Column({column.name!r}, sa.{column.type}{options}))"

    def _require(self, table, column):
        yield self._execute(f"update {table.name} set {column.name} = '{VALUES[column.type](3)}' where {column.name} is null")
        yield self._alter(table, column, "nullable=False")

    def _rename_table(self, role):
        table = self.tables[role]
        old, table.name = table.name, f"{role}_{next(self.numbers)}"
        return f"op.rename_table({old!r}, {table.name!r})"

    def _rename_column(self, table, role):
        old = table.columns[role]
        table.columns[role] = Column(f"{role}_{next(self.numbers)}", old.type)
        return self._alter(table, old, f"new_column_name={table.columns[role].name!r}")

    def _widen(self, table, role):
        column = table.columns[role]
        column.type = WIDER.get(column.type, column.type)
        return self._alter(table, column, f"type_=sa.{column.type}")

    def _alter(self, table, column, options):
        return f"op.alter_column({table.name!r}, {column.name!r}, {options})"

    def _execute(self, template):
        return f"op.execute({template.format(**names(self.tables))!r})"
