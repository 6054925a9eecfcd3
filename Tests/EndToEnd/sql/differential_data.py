"""The tables of `test_sql_differential.py`: their types, their rows, and the history that scatters those rows."""

import random
from dataclasses import dataclass, field

from duckdb_version import has_types

#: The most rows in a batch of a table file.
BATCH_ROWS = 65_536
#: From this number of rows on, scans use column bounds and ordered ranges.
SUMMARIZED_ROWS = 16_384
#: Limits a batch to about 240 rows, and a file to about 4,000.
PADDING_BYTES = 16_384
#: Rows of `expiring` expire before this time, and no row is between it and the present.
EXPIRY = "2100-01-01 00:00:00+00"


def quoted(text):
    return "'" + text.replace("'", "''") + "'"


@dataclass(frozen=True)
class Kind:
    """A SQL type, and ascending values in their text form. The types of one family can be compared."""

    name: str
    sql: str
    family: str
    values: tuple[str, ...]

    def literal(self, text):
        if text == "-nan":
            return f"(-('nan'::{self.sql}))"
        return f"{quoted(text)}::{self.sql}"


def integers(sql, bits, is_signed):
    low, high = (-(2 ** (bits - 1)), 2 ** (bits - 1) - 1) if is_signed else (0, 2**bits - 1)
    limits = {sign * 2**power + step for power in (7, 8, 16, 24, 31, 32, 53, 63, 64) for sign in (-1, 1) for step in (-1, 0, 1)}
    values = {low, low + 1, high - 1, high, *range(-3, 6), 100, *limits}
    return Kind(sql, sql, "number", tuple(str(each) for each in sorted(values) if low <= each <= high))


def floats(sql, largest, smallest):
    middle = f"-16777216 -2.5 -1 -0.1 -{smallest} -0.0 0.0 {smallest} 0.1 0.3 1 1.5 2 100 16777216 9007199254740992"
    return Kind(sql, sql, "number", ("-inf", f"-{largest}", *middle.split(), largest, "inf", "nan", "-nan"))


def decimals(width, scale):
    largest, unit = "9" * (width - scale) + "." + "9" * scale, "0." + "1".rjust(scale, "0")
    values = (f"-{largest}", "-100", "-2.5", "-1", f"-{unit}", "0", unit, "0.3", "1", "1.5", "2", "100", largest)
    return Kind(f"decimal{width}", f"decimal({width}, {scale})", "number", values)


# Around the epoch, the new year, and the clock changes of New York, Berlin, Lord Howe and São Paulo, in UTC and locally.
INSTANTS = """
    1700-01-01T00:00:00 1883-11-18T16:59:59 1969-12-31T00:00:00 1969-12-31T23:59:58.5 1969-12-31T23:59:59.999999999
    1970-01-01T00:00:00 1970-01-01T00:00:00.000000001 2018-02-18T01:59:59 2018-02-18T02:30:00 2018-11-04T00:00:00
    2018-11-04T03:00:00 2025-12-31T13:00:00 2025-12-31T23:59:59.999 2026-01-01T00:00:00 2026-01-01T00:00:00.000001
    2026-01-01T04:59:59.9999995 2026-03-08T02:30:00 2026-03-08T05:00:00 2026-03-08T06:59:59.999999 2026-03-08T07:00:00
    2026-03-29T00:59:59 2026-03-29T01:00:00 2026-04-04T14:45:00 2026-04-04T15:15:00 2026-10-03T15:30:00
    2026-10-25T00:30:00 2026-10-25T01:30:00 2026-11-01T01:30:00 2026-11-01T04:00:00 2026-11-01T05:30:00
    2026-11-01T06:00:00 2026-11-01T06:30:00 2026-11-02T04:30:00 2200-01-01T00:00:00
""".split()


def timestamps(sql, offset=""):
    return Kind(sql, sql, "instant", ("-infinity", *(each + offset for each in INSTANTS), "infinity"))


PREFIX = "https://example.org/a/long/path/that/exceeds/any/truncated/bound/of/a/batch/"
STRINGS = sorted(
    ["", " ", "%", "'", "1", "10", "9", "A", "ABC", "Abd", "O'Neil", "Z", "\\", "_", "a", "a ", "a%c", "a_c", "ab", "abc"]
    + ["abcdefg", "abcdefgh", "abcdefghi", "abcdefghijkl", "abcdefghijklm", "z", "\x7f", "É", "ß", "é", "ÿ", "日本"]
    + [PREFIX + each for each in ("", "A", "a", "ab", "b", "é", "z" * 300)]
    + [PREFIX.upper(), "a" * 63 + "é", "\uffff", "🙂", "\U0010ffff" * 20]
)
BLOBS = ("", r"\x00", r"\x00\x00", r"\x00\x01", "A", "a", r"a\x00", "ab", "k" * 80, "k" * 80 + r"\x00", r"\x7F", r"\x80")
UUIDS = [f"{high:08x}-0000-0000-{low:04x}-000000000000" for high in (0, 1, 2**31 - 1, 2**31) for low in (0, 2**15)]
# Not in alphabetical order, which is that of the stored values.
LABELS = ("low", "mid", "high", "it's", "Critical", "a")
DATES = ("-infinity", "0001-01-01", *sorted({each[:10] for each in INSTANTS}), "9999-12-31", "infinity")
TIMES = ("00:00:00", "00:00:00.000001", "01:30:00", "11:59:59.999", "12:00:00", "23:59:59", "23:59:59.999999")

KINDS = {
    each.name: each
    for each in (
        *(
            integers(prefix + name, bits, not prefix)
            for name, bits in {"tinyint": 8, "smallint": 16, "integer": 32, "bigint": 64, "hugeint": 128}.items()
            for prefix in ("", "u")
        ),
        floats("float", "3.4028235e38", "1e-45"),
        floats("double", "1.7976931348623157e308", "5e-324"),
        *(decimals(width, scale) for width, scale in ((4, 1), (9, 2), (18, 6), (38, 10))),
        Kind("varchar", "varchar", "string", tuple(STRINGS)),
        Kind("blob", "blob", "blob", (*BLOBS, r"\xFF", r"\xFF" * 80)),
        Kind("uuid", "uuid", "uuid", (*UUIDS, "ffffffff-ffff-ffff-ffff-ffffffffffff")),
        Kind("enum", f"enum({', '.join(map(quoted, LABELS))})", "enum", LABELS),
        Kind("boolean", "boolean", "boolean", ("false", "true")),
        Kind("date", "date", "instant", DATES),
        Kind("time", "time", "time", TIMES),
        *map(timestamps, ("timestamp_s", "timestamp_ms", "timestamp", "timestamp_ns")),
        *(timestamps(each, "+00") for each in ("timestamptz", "timestamptz_ns") if has_types(each)),
    )
}


@dataclass
class Column:
    name: str
    kind: Kind
    #: The value in the row number `i`. It can depend on `salt`, which differs between writes.
    value: str
    #: Stored values in their text form, and values that were stored earlier.
    seen: list[str] = field(default_factory=list)


@dataclass
class Table:
    """Every table has a unique `id` and a small integer `amount`. The primary key is a function of `id`."""

    name: str
    row_count: int
    key: tuple[str, ...]
    columns: list[Column]
    is_padded: bool = False

    def __getitem__(self, name):
        return next(each for each in self.columns if each.name == name)

    @property
    def names(self):
        return ", ".join(each.name for each in self.columns)

    @property
    def changeable(self):
        return [each for each in self.columns if each.name not in ("id", "expires", *self.key)]

    def rows(self, numbers, salt, names=None):
        """A query for the rows whose numbers another query returns, with all columns or the named ones."""
        columns = [each for each in self.columns if names is None or each.name in names]
        values = ", ".join(f"({each.value})::{each.kind.sql} as {each.name}" for each in columns)
        return f"select {values} from (select i, {salt} as salt from ({numbers}) numbers(i))"


def element(kind, values, position):
    return f"[{', '.join(map(kind.literal, values))}][1 + ({position})::bigint]"


def scattered(chance, kind, name=None):
    """Random values and nulls. Half of these columns lack the type's extremes, so that files can narrow them."""
    cut = len(kind.values) // 3 * chance.randrange(2)
    values, draw = kind.values[cut : len(kind.values) - cut], f"hash(i * 1009 + salt * 31 + {chance.randrange(10**6)})"
    value = f"case when {draw} % 11 > 0 then {element(kind, values, f'{draw} // 11 % {len(values)}')} end"
    return Column(name or f"r_{kind.name}", kind, value)


def clustered(chance, kind, row_count):
    """Runs of equal values and of nulls, with rare outliers. Most values are thus the bound of some batch."""
    values, draw = kind.values[:: chance.choice((1, 1, -1))], f"hash(i * 1013 + salt * 37 + {chance.randrange(10**6)})"
    count, gap = len(values), chance.randrange(row_count)
    is_outlier = f"salt > 0 or i not between 0 and {row_count - 1} or {draw} % {row_count // 3} = 0"
    position = f"case when {is_outlier} then {draw} // 7 % {count} else i * {count} // {row_count} end"
    nulls = chance.choice(("false", f"i between {gap} and {gap + row_count // 8}", f"{draw} % 97 = 1"))
    return Column(f"c_{kind.name}", kind, f"case when not ({nulls}) then {element(kind, values, position)} end")


def define_tables(chance, is_partitioned, is_small):
    """Small tables still have several batches if they are padded, but only one file and one run."""

    def table(name, row_count, key, *others, kinds=5, is_padded=False):
        columns = [
            Column("id", KINDS["bigint"], "i"),
            Column("amount", KINDS["integer"], "nullif((hash(i + salt) % 201)::integer - 100, 7)"),
            *others,
        ]
        columns += [clustered(chance, each, row_count) for each in chance.sample(list(KINDS.values()), kinds)]
        columns += [scattered(chance, each) for each in chance.sample(list(KINDS.values()), kinds)]
        # The shards of a partitioned table already have separate files.
        return Table(name, row_count, key, columns, is_padded and not is_partitioned)

    def computed(name, kind, value):
        return Column(name, KINDS[kind], value)

    moment = "timestamptz '2026-10-24 00:00:00+00' + to_seconds(i * 6)"
    taken = "timestamp '1969-12-29' + to_minutes(i // 7 * 30)"
    name = f"['', 'User ', 'user ', 'é''', {quoted(PREFIX)}][1 + abs(i) % 5] || i"
    year = "case when i < 300 or i % 9 = 0 then 1990 else 2190 end"
    expires = f"case when i % 50 <> 1 then make_timestamptz({year}, 1, 1, 0, 0, 0, 'UTC') + to_hours(i) end"
    return [
        table("expiring", 1500, ("id",), computed("expires", "timestamptz", expires)),
        table("wide", 800 if is_small else 4400, ("id",), kinds=len(KINDS), is_padded=True),
        table(
            "long",
            SUMMARIZED_ROWS + 4000 if is_small else 2 * BATCH_ROWS + 12_000,
            ("id",),
            computed("moment", "timestamptz", moment),
            computed("price", "double", "i / 4 + hash(i + salt) % 3"),
            computed("code", "integer", "hash(i - salt) % 50000"),
            kinds=1,
        ),
        table(
            "pairs",
            3000,
            ("tenant", "taken"),
            computed("tenant", "smallint", "i % 7 - 3"),
            computed("taken", "timestamp", f"{taken} - to_days((i < 0)::integer)"),
        ),
        table("named", 2500, ("name",), computed("name", "varchar", name), scattered(chance, KINDS["varchar"], "code")),
        table("tagged", 2500, ("tag",), computed("tag", "uuid", "md5(i::varchar)")),
        table("keyless", 450 if is_small else 1200, (), kinds=8, is_padded=True),
        table(
            "altered",
            600 if is_small else 1200,
            ("id",),
            computed("widened", "smallint", "i - 600"),
            computed("rounded", "double", "i / 8 - 20"),
            computed("earlier", "integer", "i * 2"),
            computed("reused", "integer", "i + 5000"),
            is_padded=True,
        ),
        table("layered", 1000 if is_small else 8400, ("id",), is_padded=not is_small),
        # Without dead rows or rows in memory, so that the bounds of its batches are exact.
        table("pristine", 600, ("id",), kinds=5 if is_small else len(KINDS), is_padded=True),
        table("few", 60, ("id",), kinds=len(KINDS)),
    ]


class History:
    """Writes the same tables to both sides of a `Twins`."""

    def __init__(self, twins, seed, is_partitioned, is_small):
        self.twins, self.is_partitioned = twins, is_partitioned
        self.chance = random.Random(seed)
        self.tables = {each.name: each for each in define_tables(self.chance, is_partitioned, is_small)}

    def write(self):
        # `few` stays in memory.
        stored = [each for each in self.tables.values() if each.name != "few"]
        for table in self.tables.values():
            self.create(table)
        self.retype(self.tables["altered"])
        self.twins.ours("create index long_code on long (code)")
        self.twins.ours("create index named_code on named (code)")
        self.twins.compact([each.name for each in stored])
        self.twins.ours("alter table expiring set (retention = '1 minute', retention_column = 'expires')")
        self.add_run(self.tables["layered"])
        for table in self.tables.values():
            self.sample(table)
        self.alter(self.tables["altered"])
        for table in stored:
            if table.name not in ("expiring", "pristine"):
                self.disturb(table)
        self.twins.expire("expiring", f"expires < '{EXPIRY}'")
        for table in self.tables.values():
            self.sample(table)
            self.twins.run(f"create view {table.name}_view as select {table.names} from {table.name} where id % 11 <> 3")

    def create(self, table):
        parts = [f"{each.name} {each.kind.sql}" for each in table.columns]
        parts += ["padding varchar"] * table.is_padded + [f"primary key ({', '.join(table.key)})"] * bool(table.key)
        definition = f"create table {table.name} ({', '.join(parts)})"
        is_partitioned = self.is_partitioned and table.name != "few"
        self.twins.ours(definition + f" partitioned by ({(*table.key, '*')[0]})" * is_partitioned)
        self.twins.reference.execute(definition)
        self.insert(table, range(0, table.row_count, 5 if table.name == "layered" else 1))

    def insert(self, table, numbers, verb="insert"):
        # Without a key, all rows of a statement go to one shard.
        count = 150 if not table.key else 1100 if table.is_padded else BATCH_ROWS
        for part in (numbers[start : start + count] for start in range(0, len(numbers), count)):
            rows = table.rows(f"from range({part.start}, {part.stop}, {part.step})", 0)
            for run, size in (self.twins.ours, PADDING_BYTES), (self.twins.reference.execute, 0):
                padding = f", repeat('x', {size})" * table.is_padded
                run(f"{verb} into {table.name} select * {padding} from ({rows})")

    def add_run(self, table):
        """Fills the memtable of a padded table. Its flush writes a second run, which overlaps the compacted one."""
        self.insert(table, range(0, table.row_count, 2), "insert or replace")
        if table.is_padded:
            self.twins.wait_for_second_run(table.name)

    def retype(self, table):
        for name, kind in ("widened", "bigint"), ("rounded", "integer"):
            self.twins.run(f"alter table {table.name} alter column {name} type {kind}")
            table[name].kind = KINDS[kind]

    def alter(self, table):
        """Changes only metadata, so the files keep the earlier columns and their bounds."""
        added = scattered(self.chance, KINDS["varchar"], "added")
        for change in (
            "rename column earlier to renamed",
            "drop column reused",
            "add column reused integer",
            "add column earlier integer default -7",
            "add column added varchar default 'abc'",
        ):
            self.twins.run(f"alter table {table.name} {change}")
        table["earlier"].name = "renamed"
        table.columns += [Column("earlier", KINDS["integer"], "i % 9"), added]

    def disturb(self, table):
        """Leaves dead rows in the files, among them the extremes, and newer rows in memory."""
        name, count = table.name, table.row_count
        first = self.chance.randrange(count)
        appended = f"from range({count}, {count + 150}) union all from range(-20, 0)"
        self.twins.run(f"insert into {name} ({table.names}) {table.rows(appended, 1)}")
        changed = self.chance.sample(table.changeable, len(table.changeable) // 2)
        rows = table.rows(f"from range(3, {count + 150}, {count // 40})", 2, ["id", *(each.name for each in changed)])
        assignments = ", ".join(f"{each.name} = s.{each.name}" for each in changed)
        self.twins.run(f"update {name} set {assignments} from ({rows}) s where {name}.id = s.id")
        self.twins.run(f"delete from {name} where id between {first} and {first + count // 12} or id % 101 = 5")
        self.twins.run(f"delete from {name} where id in (-20, 0, {BATCH_ROWS}, {count - 1}, {count + 149})")
        # Deleting the extremes of a type with few values would leave few rows.
        for column in self.chance.sample([each for each in table.changeable if len(each.kind.values) > 12], 2):
            extreme = f"select {self.chance.choice(('min', 'max'))}({column.name}) from {name}"
            self.twins.run(f"delete from {name} where {column.name} = ({extreme})")

    def sample(self, table):
        """Remembers the bounds of the table and of its full batches, and the values of some rows."""
        bounds = f"select {{}}(columns(*)) from (select {table.names} from {table.name}) group by id // {BATCH_ROWS}"
        some = f"select {table.names} from {table.name} where id % {table.row_count // 50} = 0"
        for query, weight in (bounds.format("min"), 2), (bounds.format("max"), 2), (some, 1):
            rows = self.twins.reference.execute(f"select columns(*)::varchar from ({query})").fetchall()
            for column, values in zip(table.columns, zip(*rows, strict=True), strict=True):
                column.seen += sorted(set(values) - {None}) * weight
