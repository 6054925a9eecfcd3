"""Generates expressions over typed columns from the signatures in the rule files, so that every rule is exercised."""

import re
from dataclasses import dataclass

from rig.processes import ROOT

LIBRARY = ROOT / "Sources/SQL/MarblePostgresDialect/Library"

VALUES = {
    "bool": ["true", "false"],
    "int2": ["0", "1", "-1", "2", "7", "-300", "32767"],
    "int4": ["0", "1", "-1", "2", "3", "-2", "5", "-7", "12", "100", "65"],
    "int8": ["0", "1", "-3", "10", "86399", "1700000123456", "-9007199254740993"],
    "numeric": ["0", "0.5", "-0.5", "1", "2.5", "-1.25", "19.99", "1234.5", "0.005", "99999.995"],
    "float4": ["0", "0.5", "-2.5", "0.1", "3", "1000000"],
    "float8": ["0", "0.5", "1.5", "-2.5", "0.1", "1", "100", "-0.001", "123.456"],
    "text": ["", " ", "a", "ab", "A_b%", "a,b,,c", " Crème brûlée ", "x\ny", "12", "1.50", "it's", "a\\b", "on", "n", "b.a"],
    "bytea": ["", "\\x00ff", "abc"],
    "uuid": ["00000000-0000-4000-8000-000000000001", "f0000000-0000-4000-8000-000000000003"],
    "date": ["2024-01-31", "2024-02-29", "2023-01-01", "1999-12-31", "2024-11-03", "1969-07-20"],
    "time": ["00:00", "12:30:15.75", "23:59:59.999999", "06:45"],
    "timestamp": ["2024-01-31 23:30:15.75", "2024-02-29", "2024-03-10 02:30", "2024-11-03 01:30", "1969-12-31 23:59:59.5", "2000-01-01"],
    "timestamptz": ["2024-01-31 23:30:15.75+00", "2024-03-10 08:30+00", "2024-11-03 06:30+00", "2024-11-03 07:30+00", "1969-12-31 23:59:59.5+00"],
    "interval": ["0 seconds", "90 minutes", "1 day 2 hours", "-45 seconds", "1 month", "1 year 2 months -3 days", "40 days", "25 hours 0.5 seconds"],
    "jsonb": ["null", "3", "10.50", '"a"', "true", "[]", '[1, "a", null, [2]]', "{}", '{"n": 3, "a": {"b": null}}', '{"b":1,"ab":[1,2],"a":"x"}'],
    "int4[]": ["{}", "{1}", "{3,1,2}", "{1,NULL,1}"],
    "text[]": ["{}", "{a}", "{a,b}", '{"a b",NULL,""}', "{n,0}"],
}  # fmt: skip
DECLARED = {"numeric": "numeric(12, 3)"}
SCALARS = [name for name in VALUES if not name.endswith("]")]
# Their results are not determined by their arguments, or by the order that a query specifies.
UNDETERMINED = re.compile(
    r"now|.*_timestamp$(?<!to_timestamp)(?<!make_timestamp)|timeofday|version|current_.*|pg_.*|nextval|currval|setval|enum_.*|inet_.*|grouping|percentile_.*|mode"
)
WINDOWS = re.compile(r"row_number|(dense_|percent_)?rank|cume_dist|ntile|(first|last|nth)_value|lag|lead")
SIGNATURE = re.compile(r"(?:FOR T IN \((.*?)\) )?(FUNCTION|OPERATOR) (.*?) ?\((.*?)\) (?:RETURNS (SETOF )?(\w+(?:\[\])?)|REFUSED)")


@dataclass(frozen=True)
class Signature:
    name: str
    parameters: tuple[str, ...]
    result: str | None
    returns_set: bool


def signatures():
    text = re.sub(r"(?m)^\s*--.*", "", "\n".join(path.read_text() for path in sorted(LIBRARY.glob("*.sql"))))
    for statement in re.split(r";\s*\n", text):
        statement = " ".join(statement.split())
        if not (match := SIGNATURE.match(statement)) or " VOLATILE " in statement:
            continue
        for value in (match[1] or "T").split(", "):
            names, parameters, result = (re.sub(r"\bT\b", value, part or "") for part in match.group(3, 4, 6))
            for name in names.split(", "):
                listed = tuple(re.findall(r"(?:[^,(]|\(.*?\))+", parameters))
                yield Signature(name, tuple(each.strip() for each in listed), result or None, bool(match[5]))


def column(type, number):
    return f"{type.replace('[]', 's')}_{number}"


def quoted(text):
    return "'" + text.replace("'", "''") + "'"


class Generator:
    def __init__(self, random, aggregates):
        self.random, self.aggregates = random, aggregates
        usable = [
            each
            for each in signatures()
            if each.result not in (None, "TABLE") and each.name[0] != "_" and not UNDETERMINED.fullmatch(each.name)
            and (each.name, len(each.parameters)) != ("age", 1)
        ]  # fmt: skip
        self.signatures = usable
        self.scalars = [each for each in usable if not self.is_aggregate(each) and not each.returns_set]

    def is_aggregate(self, signature):
        return signature.name in self.aggregates or WINDOWS.fullmatch(signature.name)

    def table(self, name):
        columns = (f"{column(type, n)} {DECLARED.get(type, type)}" for type in VALUES for n in range(3))
        return f"create table {name} (id int primary key, {', '.join(columns)})"

    def rows(self, name, ids):
        def value(type):
            return "null" if self.random.random() < 0.12 else quoted(self.random.choice(VALUES[type]))

        rows = (f"({id}, {', '.join(value(type) for type in VALUES for _ in range(3))})" for id in ids)
        return f"insert into {name} values {', '.join(rows)}"

    def literal(self, type):
        value = self.random.choice(VALUES[type])
        return f"({value})" if type in ("int4", "numeric", "bool") else f"{quoted(value)}::{type}"

    def value(self, type, depth):
        """An expression of a type, or sometimes of one that converts to it."""
        if type == "json":
            return f"{self.value('jsonb', depth)}::text::json"
        if type not in VALUES:
            return f"null::{type}"
        choice = self.random.random()
        calls = [each for each in self.scalars if each.result == type] if depth and choice < 0.5 else []
        if calls:
            return self.call(self.random.choice(calls), depth - 1)
        if depth and choice < 0.6:
            return self.choice(type, depth - 1)
        return self.literal(type) if choice > 0.8 else column(type, self.random.randrange(3))

    def choice(self, type, depth):
        first, second = self.value(type, depth), self.value(self.relative(type), depth)
        return self.random.choice(
            [f"coalesce({first}, {second})", f"case when {self.condition(depth)} then {first} else {second} end"]
            + [f"{name}({first}, {second})" for name in ("nullif", "greatest", "least")]
        )

    def relative(self, type):
        narrower = {"int8": "int4", "numeric": "int4", "float8": "numeric", "int4": "int2", "timestamp": "date", "timestamptz": "timestamp"}
        return self.random.choice([type, narrower.get(type, type)])

    def argument(self, parameter, element, depth):
        _, type, *rest = parameter.removeprefix("VARIADIC ").split(" ", 2)
        restriction = "".join(rest)
        if restriction.startswith("IN"):
            chosen = self.random.choice(re.findall(r"'.*?'", restriction))
            return chosen.strip("'") if type == "numeric" else chosen
        if type.startswith("element"):
            type = type.replace("element", element)
        elif type == "output[]":
            type = element + "[]"
        elif type in ("any", "printable", "output", "as_json", "as_json_item", "is_null"):
            type = self.random.choice(SCALARS)
        if type in VALUES and restriction.startswith(("LITERAL", "NONZERO", "NATURAL")):
            return self.literal(type)
        return self.value(self.relative(type) if self.random.random() < 0.3 else type, depth)

    def call(self, signature, depth):
        has_arrays = "[]" in f"{signature.parameters} {signature.result}"
        element = self.random.choice(["int4", "text"] if has_arrays else SCALARS)
        parameters = [each for each in signature.parameters if "DEFAULT" not in each or self.random.random() < 0.7]
        parameters += [each for each in parameters if each.startswith("VARIADIC")] * self.random.randrange(3)
        arguments = [self.argument(each, element, depth) for each in parameters]
        name = signature.name
        if name.startswith(("corr", "covar_", "regr_")):
            # For constant fractions, PostgreSQL returns its rounding errors.
            arguments = [self.value("int4", 0) for _ in arguments]
        if not name[0].isalpha():
            return f"({' '.join([*arguments[:-1], name, arguments[-1]])})"
        if name == "extract":
            field = self.random.choice(["year", "month", "day", "hour", "second", "epoch", "dow", "week"])
            return f"extract({arguments[0] if 'IN' in parameters[0] else field} from {arguments[1]})"
        if name == "overlaps":
            return "(({}, {}) overlaps ({}, {}))".format(*arguments)
        return f"pg_catalog.{name}({', '.join(arguments)})" if name == "position" else f"{name}({', '.join(arguments)})"

    def condition(self, depth):
        type = self.random.choice(list(VALUES))
        a, b, c = self.value(type, depth), self.value(self.relative(type), depth), self.value(type, 0)
        sign = self.random.choice(["=", "<>", "<", "<=", ">", ">="])
        item = self.random.choice(["int4", "text"])
        quantifier = self.random.choice(["any", "all"])
        return "({})".format(
            self.random.choice([
                f"{a} {sign} {b}", f"{a} {sign} {quoted(self.random.choice(VALUES[type]))}", f"{a} not in ({b}, {c})",
                f"{a} between symmetric {b} and {c}", f"{a} is distinct from {b}", f"({a}, int4_0) {sign} ({b}, int4_1)",
                f"{self.value(item, depth)} {sign} {quantifier} ({self.value(item + '[]', depth)})",
                f"not ({self.value(item, 0)} = any ({self.value(item + '[]', 0)}))",
                f"{self.value('text', depth)} {self.random.choice(['like', 'not ilike', 'similar to'])} {self.value('text', 0)}",
            ])
        )  # fmt: skip

    def query(self, signature, table, depth):
        """A query that calls a function, with `{}` in the place of its filter."""
        call = self.call(signature, depth).replace("{", "{{").replace("}", "}}")
        if not self.is_aggregate(signature):
            return f"select id, {call} from {table} where {{}} order by id" + ", 2" * signature.returns_set
        if WINDOWS.fullmatch(signature.name) or self.random.random() < 0.3:
            return f"select id, {call} over (order by bool_0 desc, id) from {table} where {{}} order by id"
        order = " order by id" if signature.name.endswith("agg") else ""
        return f"select bool_0, {call[:-1]}{order}) from {table} where {{}} group by 1 order by 1"

    def queries(self, table, share):
        """Calls a share of all rules, and adds casts, conditions, choices and orders."""
        for signature in self.signatures:
            if self.random.random() < share:
                yield self.query(signature, table, depth=self.random.choice([0, 0, 1]))
        for _ in range(int(400 * share)):
            source, target = self.random.choice(list(VALUES)), self.random.choice([*VALUES, "text", "text", "varchar(3)", "numeric(10, 1)"])
            key = f"{self.value(source, 0)} {self.random.choice(['', 'desc'])}"
            item = self.random.choice([f"{self.value(source, 1)}::{target}", self.condition(1), self.choice(source, 1)])
            item, key = (each.replace("{", "{{").replace("}", "}}") for each in (item, key))
            yield f"select id, {item} from {table} where {{}} order by {key if key[0].isalpha() else 'true::int'}, id"
