"""Random statements for `test_sql_differential.py`. Each has one correct result, apart from the order of its rows."""

import datetime
import math
import re
from dataclasses import dataclass
from decimal import Decimal

from differential_data import KINDS, quoted

COMPARISONS = ("=", "=", "<>", "<", "<=", ">", ">=", "is distinct from", "is not distinct from")
RANGES = ("=", "<", "<=", ">", ">=")
OUT_OF_RANGE = ("128", "-129", "256", "-1", "4294967296", str(2**63), str(-(2**63) - 1), str(2**64), "1e39", "-1e300")
PARSERS = {
    "float": float,
    "double": float,
    "varchar": str,
    "uuid": str,
    "enum": str,
    "boolean": "true".__eq__,
    "date": datetime.date.fromisoformat,
    "time": datetime.time.fromisoformat,
}
#: Marks a parameter by its number, because the parts of a statement are not generated from left to right.
PARAMETER = re.compile("\0(\\d+)\0")


@dataclass
class Statement:
    text: str
    parameters: list
    is_ordered: bool = False

    def __str__(self):
        return self.text + (f"\nparameters: {self.parameters!r}" if self.parameters else "")


def python_value(kind, text):
    """The value as a parameter; raises ValueError if Python has no such value."""
    if kind.name in PARSERS:
        return PARSERS[kind.name](text)
    if kind.family == "instant":
        return datetime.datetime.fromisoformat(text)
    if kind.name.startswith("decimal"):
        return Decimal(text)
    if kind.family == "number" and abs(int(text)) < 2**63:
        return int(text)
    raise ValueError(text)


def shown(column, expression=None):
    """An expression that Arrow can represent, as results limit 128-bit integers to 38 digits."""
    expression = expression or column.name
    return f"({expression})::varchar" if column.kind.name.endswith("hugeint") else expression


class Generator:
    def __init__(self, chance, tables, reference):
        self.chance, self.tables, self.reference = chance, tables, reference
        self.pick = chance.choice
        self.values = []
        #: The tables that queries read, each as often as it is listed.
        self.favourites = [*tables.values(), *[tables["wide"]] * 4]

    def maybe(self, probability):
        return self.chance.random() < probability

    def finish(self, text, is_ordered=False):
        parameters = [self.values[int(each)] for each in PARAMETER.findall(text)]
        return Statement(PARAMETER.sub("?", text), parameters, is_ordered)

    def table(self):
        return self.pick(self.favourites)

    def column(self, table, family=None):
        if family is None and self.maybe(0.25):
            return table[self.pick([each.name for each in table.columns if each.name[:2] not in ("c_", "r_")])]
        return self.pick([each for each in table.columns if family in (None, each.kind.family)] or [None])

    # Constants

    def stored(self, column):
        return self.pick(column.seen if column.seen and self.maybe(0.85) else column.kind.values)

    def constant(self, column):
        """A stored value or a neighbour, in the column's type or another, as a literal or a parameter."""
        kind, text, draw = column.kind, self.stored(column), self.chance.random()
        if draw < 0.02:
            return "null"
        if draw < 0.14:
            try:
                self.values.append(python_value(kind, text))
                return f"\0{len(self.values) - 1}\0"
            except ValueError:
                pass
        if draw < 0.5:
            return kind.literal(text)
        if draw < 0.6:
            return quoted(text)
        if draw < 0.72:
            other = self.pick([each for each in KINDS.values() if each.family == kind.family])
            return f"try_cast({kind.literal(text)} as {other.sql})"
        return self.neighbour(kind, text)

    def neighbour(self, kind, text):
        sign = self.pick((-1, 1))
        if kind.name in ("float", "double"):
            nearest = f"nextafter({kind.literal(text)}, '{sign * math.inf}'::{kind.sql})"
            return self.pick((nearest, f"'{text}'::double", f"-{kind.literal(text)}", kind.literal("-nan"), "0"))
        if kind.family == "number":
            step = Decimal(self.pick(("0.5", "0.05", "0.000001", "0.00000000001")))
            whole = int(Decimal(text))
            choices = (text, whole + sign, f"{Decimal(text) + sign * step:f}", f"'{text}'::double", self.pick(OUT_OF_RANGE))
            return f"({self.pick(choices)})"
        if kind.family == "string":
            return quoted(self.pick((text[:-1], text + " ", text + "\x01", text.swapcase(), text[:8], text[:64])))
        if kind.family == "blob":
            return kind.literal(text + self.pick((r"\x00", r"\xFF")))
        if kind.family == "uuid":
            return quoted(self.pick((text.upper(), text.replace("-", ""), text[:-1] + self.pick("01ef"))))
        if kind.family == "instant" and text[0].isdigit() and self.maybe(0.5):
            local = text.split("+")[0] + " 00:00:00" * (len(text) == 10)
            exact = f"{local[:19]}.{self.pick(('000000001', '0000005', '4999', '5', '999999999'))}"
            iso = local.replace(" ", "T") + self.pick(("Z", "+05:30", "-04"))
            return self.pick((quoted(iso), quoted(exact), f"'{exact}'::timestamp_ns", f"date '{text[:10]}'", quoted(local)))
        if kind.family in ("instant", "time"):
            return f"({kind.literal(text)} + interval ({sign}) {self.pick(('microsecond', 'second', 'hour', 'day'))})"
        return kind.literal(text)

    # Conditions

    def condition(self, table, prefix="", depth=2):
        draw = self.chance.random()
        if depth == 0 or draw < 0.62:
            return self.predicate(table, prefix)
        if draw < 0.68:
            return f"not ({self.condition(table, prefix, depth - 1)})"
        parts = [self.condition(table, prefix, depth - 1) for _ in range(2)]
        return "(" + (" and " if draw < 0.85 else " or ").join(parts) + ")"

    def predicate(self, table, prefix):
        column = self.column(table)
        name, negation, draw = prefix + column.name, self.pick(("", "", "not ")), self.chance.random()
        if column.kind.family == "instant" and self.maybe(0.35):
            return self.calendar(column, name)
        if column.kind.family == "string" and self.maybe(0.45):
            return self.pattern(column, name)
        if draw < 0.42:
            sides = (name, self.constant(column))[:: self.pick((1, 1, -1))]
            return f"({sides[0]} {self.pick(COMPARISONS)} {sides[1]})"
        if draw < 0.52:
            return f"{name} {negation}between {self.constant(column)} and {self.constant(column)}"
        if draw < 0.66:
            return f"{name} {negation}in ({', '.join(self.constant(column) for _ in range(self.pick((1, 2, 3, 8))))})"
        if draw < 0.69:
            return self.long_list(table, prefix, negation)
        if draw < 0.75:
            return f"{name} is {negation}null"
        if draw < 0.87:
            return self.tuples(table, prefix)
        if draw < 0.92:
            first, second = (f"{name} {self.pick(RANGES)} {self.constant(column)}" for _ in range(2))
            return f"({first} or {second}{self.pick(('', f' or {name} is null'))})"
        if draw < 0.94:
            return f"{name} {self.pick(RANGES)} {prefix}{self.partner(column, table).name}"
        other = self.pick([each for each in KINDS.values() if each.family in (column.kind.family, "string")])
        # DuckDB's own tables ignore an update that changes only the sign of zero, which a text would show.
        if other.family == "string" and column.kind.name in ("float", "double"):
            other = column.kind
        value = f"try_cast({column.kind.literal(self.stored(column))} as {other.sql})"
        return f"{self.pick(('cast', 'try_cast'))}({name} as {other.sql}) {self.pick(RANGES)} {value}"

    def calendar(self, column, name):
        value = column.kind.literal(self.stored(column))
        unit = self.pick(("second", "hour", "day", "day", "week", "month", "year"))
        width = self.pick(("15 minutes", "1 hour", "1 day", "1 month"))
        span = f"interval '{self.pick(('', '-'))}{self.pick((width, '13 months', '1 month -1 day', '1 microsecond'))}'"
        other = column.kind.literal(self.stored(column))
        function = self.pick(
            (
                f"date_trunc('{unit}', {{}})",
                f"date_trunc('{unit}', {{}})",
                f"time_bucket(interval '{width}', {{}})",
                f"time_bucket(interval '{width}', {{}}, {span})",
                f"time_bucket(interval '{width}', ({{}})::timestamptz, 'Pacific/Apia')",
                "year({})",
                "({})::date",
                "({})::timestamp",
                "({})::timestamptz",
                f"({{}} {self.pick('+-')} {span})",
                f"({span} + {{}})",
                self.pick((f"({{}} - {other})", f"({other} - {{}})")),
                self.pick((f"date_diff('{unit}', {{}}, {other})", f"date_sub('{unit}', {other}, {{}})")),
                f"{self.pick(('epoch', 'epoch_ms', 'epoch_us'))}({{}}){self.pick(('', '::bigint', '::double'))}",
                "({} at time zone 'Europe/Berlin')",
            )
        )
        if self.maybe(0.1):
            # No stored value is near this time.
            return f"{name} {self.pick('<>')} now() + interval 30 year"
        if self.maybe(0.15):
            return f"{function.format(name)} in ({function.format(value)}, {function.format(other)})"
        is_comparable = not function.startswith(("year", "epoch", "date_diff", "date_sub")) and self.maybe(0.4)
        return f"{function.format(name)} {self.pick(RANGES)} {self.constant(column) if is_comparable else function.format(value)}"

    def pattern(self, column, name):
        text = self.stored(column)
        start = text[: self.pick((1, 2, 8, 70, len(text)))]
        return self.pick(
            (
                f"{name} {self.pick(('like', 'like', 'not like', 'ilike'))} {quoted(start + self.pick(('%', '_%', '')))}",
                f"{name} like {quoted('%' + text[-2:])}",
                f"starts_with({name}, {quoted(start)})",
                f"{name} collate nocase {self.pick(RANGES)} {quoted(text.swapcase())}",
                f"{name} collate nocase in ({quoted(text.upper())}, {quoted(start)})",
                f"{name} {self.pick(RANGES)} {quoted(text.upper())} collate nocase",
                f"lower({name}) = {quoted(text.lower())}",
            )
        )

    def numbers(self, table, count):
        """Distinct row numbers, some of which the table lacks, as a query."""
        step = self.pick((1, 3, max(1, table.row_count // count)))
        start = self.pick((-25, table.row_count - count // 2, self.chance.randrange(table.row_count)))
        return f"from range({start}, {start + count * step}, {step})"

    def actual(self, table, columns, count):
        """Literals of the values that some rows were first written with."""
        values = ", ".join(f"{each.name}::varchar" for each in columns)
        source = table.rows(self.numbers(table, count), 0, [each.name for each in columns])
        rows = self.reference.execute(f"select {values} from ({source})").fetchall()
        return [
            ["null" if text is None else each.kind.literal(text) for each, text in zip(columns, row, strict=True)]
            for row in rows
        ]

    def long_list(self, table, prefix, negation):
        column = table[self.pick([each.name for each in table.columns if each.name in ("id", "code", *table.key)])]
        items = [each for (each,) in self.actual(table, [column], self.pick((65, 300, 1001, 2500)))]
        if column.kind.family == "number":
            items = [each.split("::")[0].strip("'") for each in items]
        return f"{prefix}{column.name} {negation}in ({', '.join(items)})"

    def tuples(self, table, prefix):
        is_key = len(table.key) > 1 and self.maybe(0.8)
        columns = [table[each] for each in table.key] if is_key else [self.column(table), self.pick(table.columns)]
        self.chance.shuffle(columns)
        names = [prefix + each.name for each in columns]
        rows, draw = self.actual(table, columns, self.pick((1, 2, 5, 70 if is_key else 9))), self.chance.random()
        if draw < 0.5:
            return f"({', '.join(names)}) {self.pick(('', '', 'not '))}in ({', '.join(f'({a}, {b})' for a, b in rows)})"
        if draw < 0.65:
            return f"({', '.join(names)}) {self.pick(RANGES)} ({', '.join(rows[0])})"
        operator = self.pick(("=", "=", ">=", "<"))
        return "(" + " or ".join(f"({names[0]} = {a} and {names[1]} {operator} {b})" for a, b in rows) + ")"

    def where(self, table, prefix="", probability=0.6):
        return f" where {self.condition(table, prefix)}" if self.maybe(probability) else ""

    # Queries

    def source(self, table):
        """The table, or some of its rows under the same column names."""
        name, draw = table.name, self.chance.random()
        if draw < 0.7:
            return name
        if draw < 0.82:
            return f"{name}_view"
        select = f"select {table.names} from {name}"
        if draw < 0.88:
            return f"({select}{self.where(table)})"
        if draw < 0.92:
            # A filter must not pass the limit.
            return f"({select} order by id {self.pick(('asc', 'desc'))} limit {self.pick((10, 700))})"
        return f"({select} where id % 2 = 0 and {self.condition(table)} union all {select}_view where id % 2 <> 0)"

    def output(self, table, prefix=""):
        """A select list that depends on each row."""
        column = self.column(table)
        if table.row_count > 10_000 or self.maybe(0.5):
            return f"count(*), sum(hash({prefix}id) % 1000003), count({prefix}{column.name})"
        return f"{prefix}id, {shown(column, prefix + column.name)}"

    def filtered(self):
        table = self.table()
        return f"select {self.output(table)} from {self.source(table)} where {self.condition(table)}"

    def common_table(self):
        table = self.table()
        hint = self.pick(("", "", "materialized", "not materialized"))
        start = f"with c as {hint} (select {table.names} from {self.source(table)}{self.where(table, probability=0.3)})"
        branches = [f"select id from c where {self.condition(table)}" for _ in range(self.pick((1, 2, 2)))]
        operator = self.pick((" union all ", " union all ", " except ", " intersect "))
        return f"{start} select count(*), sum(hash(id) % 1000003) from ({operator.join(branches)})"

    def partner(self, column, table):
        """A column of the table that can be compared with this one, usually of the same type."""
        same = [each for each in table.columns if each.kind is column.kind]
        return self.pick(same) if same and self.maybe(0.75) else self.column(table, column.kind.family)

    def join_sides(self):
        """A table, a source of few or thousands of keys, and a pair of columns for each key column."""
        table = self.table()
        if table.key and self.maybe(0.35):
            names = self.pick((table.key, table.key, table.key[:1] if len(table.key) == 1 else ("taken",)))
            keys = table.rows(self.numbers(table, self.pick((1, 10, 70, 3000))), 0, ["id", *names])
            nulls = f" union all by name select null as {names[0]}" * self.maybe(0.3)
            return table, f"({keys}{nulls})", [(each, each) for each in names]
        column, other = self.column(table), self.pick((table, self.tables["few"], self.table()))
        if (partner := self.partner(column, other)) is None:
            other, partner = table, column
        # One row for each value limits the size of the join.
        rows = f"{self.source(other)}{self.where(other, probability=0.8)}"
        keys = f"select min(id) as id, {partner.name} as k from {rows} group by {partner.name}"
        if column.name == partner.name == "id" or other.name == "few" and table.row_count < 10_000:
            keys = f"select id, {partner.name} as k from {rows}"
        elif self.maybe(0.4):
            keys += f" order by 1 limit {self.pick((1, 3, 20))}"
        return table, f"({keys})", [(column.name, "k")]

    def joined(self):
        table, keys, pairs = self.join_sides()
        operator = self.pick(("=", "=", "=", "=", "is not distinct from"))
        on = " and ".join(f"a.{left} {operator} b.{right}" for left, right in pairs)
        if self.maybe(0.2):
            on += f" and {self.condition(table, 'a.', 0)}"
        kind = self.pick(("", "", "", "left", "right", "full", "semi", "anti"))
        tables = f"{self.source(table)} a {kind} join {keys} b on {on}{self.where(table, 'a.', 0.3)}"
        other = "0" if kind in ("semi", "anti") else "b.id"
        if self.maybe(0.25):
            column = self.column(table)
            order = f"{self.direction('a.' + column.name)}, a.id, {other} + 0"
            return f"select a.id, {other} from {tables} order by {order} {self.limit()}", True
        return f"select count(*), count(a.id), sum(hash(a.id, {other}) % 1000003) from {tables}"

    def inequality_join(self):
        table, few = self.table(), self.tables["few"]
        column = self.column(table)
        keys = f"(select id, {self.partner(column, few).name} as k from few where id % 29 = {self.chance.randrange(29)})"
        on = f"a.{column.name} {self.pick(RANGES[1:])} b.k"
        return f"select b.id, count(*), sum(a.id) from {self.source(table)} a join {keys} b on {on} group by b.id"

    def self_join(self):
        table = self.table()
        on = f"a.id = b.id + {self.pick((0, 1, 240))}"
        tables = f"{table.name} a {self.pick(('', 'left', 'full'))} join {self.source(table)} b on {on}"
        where = f"{self.condition(table, 'a.', 1)} {self.pick(('and', 'and', 'or'))} {self.condition(table, 'b.', 1)}"
        return f"select count(*), sum(a.id), sum(b.amount) from {tables} where {where}"

    def subquery(self):
        table, keys, pairs = self.join_sides()
        negation, (left, right), draw = self.pick(("", "", "not ")), pairs[0], self.chance.random()
        if draw < 0.45:
            lefts, rights = (", ".join(each) for each in zip(*pairs, strict=True))
            test = f"({lefts}) {negation * (len(pairs) == 1)}in (select {rights} from {keys})"
        elif draw < 0.8:
            on = " and ".join(f"a.{each} = b.{other}" for each, other in pairs)
            test = f"{negation}exists (select 1 from {keys} b where {on})"
        else:
            test = f"{left} {self.pick(RANGES)} (select {self.pick(('min', 'max'))}({right}) from {keys})"
        if self.maybe(0.25):
            test += f" {self.pick(('and', 'or'))} {self.condition(table, 'a.', 0)}"
        return f"select {self.output(table, 'a.')} from {self.source(table)} a where {test}"

    def direction(self, expression):
        return f"{expression} {self.pick(('asc', 'desc'))}{self.pick(('', '', ' nulls first', ' nulls last'))}"

    def limit(self):
        return f"limit {self.pick((1, 1, 3, 10, 50, 400))}{self.pick(('', '', '', ' offset 1', ' offset 300'))}"

    def top(self):
        table = self.table()
        column = self.column(table)
        name = f"t.{column.name}"
        expressions = {
            "number": (f"-({name}::double)", f"abs({name}::double)", f"abs({name}::double)::varchar"),
            "string": (f"{name} collate nocase", f"length({name})"),
            "instant": (f"{name}::date", f"{name}::timestamp", f"date_trunc('day', {name})"),
        }.get(column.kind.family, (f"{name}::varchar",))
        order = [self.pick(expressions) if self.maybe(0.2) else name]
        order += [f"t.{self.column(table).name}"] * self.maybe(0.2) + [f"t.{each}" for each in table.key or ["id"]]
        rows = f"{self.source(table)} t{self.where(table, probability=0.45)}"
        return f"select id, {shown(column)} from {rows} order by {', '.join(map(self.direction, order))} {self.limit()}", True

    def unordered_limit(self):
        table = self.table()
        return f"select count(*) from (select id from {self.source(table)}{self.where(table)} {self.limit()})"

    def extreme(self, table):
        column = self.column(table)
        return shown(column, f"{self.pick(('min', 'max'))}({column.name})")

    def bounds(self):
        table = self.table()
        choices = (self.extreme(table), self.extreme(table), "count(*)", f"count({self.column(table).name})")
        items = self.chance.sample(choices, self.chance.randint(1, 4))
        return f"select {', '.join(items)} from {self.source(table)}{self.where(table, probability=0.35)}"

    def aggregate(self, table):
        column = self.column(table)
        name = column.name
        # The sum of other numbers can overflow, or depend on the order of the rows.
        exact = [each.name for each in table.columns if re.fullmatch("u?(tiny|small|big)?int(eger)?|decimal(4|9|18)", each.kind.name)]
        call = self.pick(
            (
                "count(*)",
                f"count({name})",
                f"count(distinct {name})",
                f"sum({self.pick(exact)})",
                f"avg({self.pick(exact)})",
                "sum(distinct amount)",
                "sum(amount / 4)",
                f"{self.pick(('stddev', 'var_pop', 'median'))}(amount)",
                f"bool_or({name} is null)",
                f"{self.pick(('arg_max', 'arg_min', 'arg_max_null'))}({shown(column)}, id)",
                self.extreme(table),
            )
        )
        if self.maybe(0.2) and not call.endswith("::varchar"):
            call += f" filter (where {self.condition(table, depth=0)})"
        return call

    def group_key(self, table):
        column = self.column(table)
        if column.name[:2] in ("c_", "r_") or table.row_count < 10_000 and self.maybe(0.3):
            return shown(column)
        if column.kind.family == "instant":
            return self.pick((f"date_trunc('day', {column.name})", f"{column.name}::date"))
        return self.pick(("amount", "id % 7", "amount > 0"))

    def grouped(self):
        table = self.table()
        keys = sorted({self.group_key(table) for _ in range(self.pick((0, 1, 1, 1, 2)))})
        items, grouping = list(keys), ", ".join(keys)
        if keys and self.maybe(0.2):
            items, grouping = [*keys, f"grouping({grouping})"], f"rollup ({grouping})"
        items += [self.aggregate(table) for _ in range(self.chance.randint(1, 3))]
        text = f"select {', '.join(items)} from {self.source(table)}{self.where(table)}"
        having = self.pick(("", "", "", " having count(*) > 3", " having sum(amount) < 0", " having max(id) % 2 = 0"))
        return text + f" group by {grouping}" * bool(keys) + having

    def distinct(self):
        table = self.table()
        keys = [self.group_key(table) for _ in range(self.pick((1, 1, 2)))]
        rows = f"{self.source(table)}{self.where(table)}"
        if self.maybe(0.25):
            return f"select distinct on ({keys[0]}) id from {rows} order by {keys[0]}, {self.direction('id')}"
        if self.maybe(0.3):
            order = ", ".join(self.direction(each + 1) for each in range(len(keys)))
            return f"select distinct {', '.join(keys)} from {rows} order by {order} {self.limit()}", True
        return f"select distinct {', '.join(keys)} from {rows}"

    def query(self):
        weights = {
            self.filtered: 30,
            self.common_table: 5,
            self.joined: 11,
            self.inequality_join: 2,
            self.self_join: 3,
            self.subquery: 8,
            self.top: 15,
            self.unordered_limit: 1,
            self.bounds: 10,
            self.grouped: 11,
            self.distinct: 4,
        }
        made = self.chance.choices(list(weights), list(weights.values()))[0]()
        return self.finish(made) if isinstance(made, str) else self.finish(*made)

    # Changes

    def change(self, table):
        """A change of the table, and a query that evaluates the change's condition on every row."""
        name, salt = table.name, self.chance.randrange(3, 1000)
        # Padded rows must fit in a transaction.
        count = self.pick((1, 10, 65, 100) if table.is_padded or table.row_count < 100 else (1, 10, 65, 300, 1100))
        key = table.key if table.key and self.maybe(0.75) else ("id",)
        on = " and ".join(f"t.{each} = s.{each}" for each in key)
        condition = self.condition(table, "t.", 1) if self.maybe(0.5) else "true"
        changed = self.chance.sample(table.changeable, 3)
        names = list(dict.fromkeys(["id", *table.key, *(each.name for each in changed)]))
        rows = f"({table.rows(self.numbers(table, count), salt, names)})"
        assign = ", ".join(f"{each.name} = s.{each.name}" for each in changed)
        insert = f"insert ({', '.join(names)}) values ({', '.join(f's.{each}' for each in names)})"
        merge = f"merge into {name} t using {rows} s on {on}"
        forms = [
            f"update {name} t set {assign} from {rows} s where {on} and {condition}",
            f"update {name} t set amount = amount + 1 where id in (select id from {rows}) and {condition}",
            f"delete from {name} t using {rows} s where {on} and {condition} and s.id % 3 = 0",
            f"{merge} when matched and {condition} then update set {assign} when not matched then {insert}",
            f"{merge} when matched and s.id % 4 = 0 then delete when matched and {condition} then update set {assign}",
            f"{merge} when not matched then {insert} when not matched by source and t.id % 97 = {salt % 97} and {condition} then delete",
        ]
        if table.key:
            upsert = f"insert into {name} as t by name from {rows} on conflict ({', '.join(table.key)}) do"
            excluded = ", ".join(f"{each.name} = excluded.{each.name}" for each in changed)
            forms += [f"{upsert} update set {excluded}", f"{upsert} update set {excluded} where t.amount > 0", f"{upsert} nothing"]
        return self.finish(self.pick(forms)), self.finish(f"select count(*), sum(id) from {name} t where {condition}")
