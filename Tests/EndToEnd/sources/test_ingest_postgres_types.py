"""Each built-in type of PostgreSQL arrives exactly, in the snapshot and in the stream, or is refused by name."""

import psycopg
import pytest
from postgres_pipeline import Pipeline, literal, shared_pipeline, single_node  # noqa: F401

STRINGS = ["", " a ", "NULL", "\\N", "\\.", "a\tb\nc\rd\b\f\v\x01\\", "{\"a\",'b'}", "é😀\u0301\ufeff"]
INFINITE = ["infinity", "-infinity"]
TIMESTAMPS = [*INFINITE, "1969-12-31 23:59:59.999999", "1880-02-03 04:05:06.7", "294246-12-31 23:59:59.999999"]
#: The type in MarbleDB, and values. A pair has the literals of PostgreSQL and of MarbleDB.
NATIVE = {
    "bool": ("boolean", ["true", "false"]),
    "int2": ("smallint", ["-32768", "32767", "0"]),
    "int4": ("integer", ["-2147483648", "2147483647"]),
    "int8": ("bigint", ["-9223372036854775808", "9223372036854775807"]),
    "oid": ("uinteger", ["0", "4294967295"]),
    "float4": ("float", [*INFINITE, "NaN", "-0", "1e-45", "3.4028235e38", "7.038531e-26"]),
    "float8": ("double", [*INFINITE, "NaN", "-0", "5e-324", "1.7976931348623157e308", "0.30000000000000004"]),
    "numeric(38)": ("decimal(38, 0)", ["9" * 38, "-" + "9" * 38]),
    "numeric(38, 38)": ("decimal(38, 38)", ["0." + "9" * 38, "-0." + "0" * 37 + "1", "0"]),
    "numeric(4, 2)": ("decimal(4, 2)", ["-0.05", "99.99", "10"]),
    "money": ("bigint", [("-92233720368547758.08", str(-(2**63))), ("1234.5", "123450"), ("-0.01", "-1")]),
    "date": ("date", [*INFINITE, "2024-02-03", "1582-10-10", "5874897-12-31", ("4714-11-24 BC", "4714-11-24 (BC)"),
                      ("0001-02-29 BC", "0001-02-29 (BC)")]),
    "time": ("time", ["00:00:00", "23:59:59.999999", "01:02:03.04"]),
    "timestamp": ("timestamp", [*TIMESTAMPS, ("4714-11-24 00:00:00.5 BC", "4714-11-24 (BC) 00:00:00.5")]),
    "timestamptz": ("timestamptz", [*INFINITE, "1880-02-03 04:05:06.7+05:45", "20000-01-01 00:00:00+00",
                                    ("0044-03-15 12:00:00+00 BC", "0044-03-15 (BC) 12:00:00+00")]),
    "interval": ("interval", ["0 days", "-1 microsecond", "-14 months 3 days -4 hours -5 microseconds", "2000000 hours",
                              "2147483647 months", "-2147483647 days", "1 year -1 day 61 seconds"]),
    "uuid": ("uuid", ["00000000-0000-0000-0000-000000000001", "ffeeddcc-bbaa-9988-7766-554433221100"]),
    "json": ("json", ['{"b": 1,\n "b":  2}', "null", '"\\u0000"', "1e400", '"\\uD83D\\ude00 \\\\ud83d"']),
    "jsonb": ("json", ['{"a": [1.10, "\\n"]}', "null", "1" + "0" * 50]),
    "bytea": ("blob", ["", ("\\x00ff5c27", "\\x00\\xFF\\x5C\\x27")]),
    "text": ("varchar", STRINGS),
    "char(3)": ("varchar", ["a", "", " b", "c\t"]),
    "nested_price": ("decimal(6, 2)", ["1234.56"]),
}  # fmt: skip
#: These arrive in PostgreSQL's canonical text.
TEXTUAL = {
    "numeric": [*INFINITE, "NaN", "1.500", "1e200", "-1e-200"],
    "numeric(39)": ["9" * 39],
    "varchar(30)": STRINGS,
    '"char"': ["a", "", "\\377"],
    "name": ["a b"],
    "mood": ["sad", "NULL", "so, so"],
    "pair": ['("2024-02-03 04:05:06+07","\\\\x00",0.30000000000000004)', "(,,)"],
    "timetz": ["24:00:00-15:59", "01:02:03.4+05:45"],
    "bit(3)": ["010"],
    "varbit": ["", "1" * 70],
    "inet": ["192.0.2.1", "2001:db8::1/64"],
    "cidr": ["192.0.2.0/24"],
    "macaddr": ["08:00:2b:01:02:03"],
    "macaddr8": ["08:00:2b:01:02:03:04:05"],
    "point": ["(0.30000000000000004,NaN)"],
    "line": ["{1,2,3}"],
    "lseg": ["[(1,2),(3,4)]"],
    "box": ["(3,4),(1,2)", "(1,1),(0,0)"],
    "path": ["[(1,2),(3,4)]"],
    "polygon": ["((1,2),(3,4),(5,0))"],
    "circle": ["<(1,2),3>"],
    "int4range": ["empty", "[1,5]"],
    "int8range": ["(,)"],
    "numrange": ["(1.50,2]"],
    "daterange": ["[2024-02-03,infinity)"],
    "tsrange": ["[2024-02-03,)"],
    "tstzrange": ["[2024-02-03 04:05+06,)"],
    "datemultirange": ["{}", "{[2024-02-03,2024-02-05),[2025-01-02,)}"],
    "tsvector": ["a:1A 'b c'"],
    "tsquery": ["a & !b"],
    "xml": ["<a>\n&amp;</a>"],
    "jsonpath": ["$.a[*] ? (@ > 1)"],
    "pg_lsn": ["FFFFFFFF/FFFFFFFF"],
    "pg_snapshot": ["10:20:10,14"],
    "tid": ["(1,2)"],
    "xid": ["4294967295"],
    "xid8": ["18446744073709551615"],
    "regclass": ["pg_class"],
    "regtype": ["int"],
    "int2vector": ["1 2"],
    "oidvector": ["1 2"],
    "aclitem": ["postgres=r/postgres"],
}
DEFINITIONS = """create type mood as enum ('sad', 'NULL', 'so, so'); create type pair as (t timestamptz, b bytea, f float8);
    create domain price as numeric(6, 2); create domain nested_price as price"""
ODD_SETTINGS = {
    "DateStyle": "SQL, DMY",
    "TimeZone": "Asia/Kathmandu",
    "IntervalStyle": "sql_standard",
    "bytea_output": "escape",
    "extra_float_digits": "-10",
    "client_encoding": "LATIN1",
    "standard_conforming_strings": "off",
    "quote_all_identifiers": "on",
    "search_path": "nowhere",
    "default_transaction_isolation": "serializable",
    "statement_timeout": "50ms",
    "idle_in_transaction_session_timeout": "50ms",
    "idle_session_timeout": "500ms",
}


def cases(pipeline):
    """Each upstream type with its target type, and its values as pairs of literals."""
    for kind, (target, values) in NATIVE.items():
        yield kind, target, [(each, each) if isinstance(each, str) else each for each in values]
    for kind, values in TEXTUAL.items():
        (texts,) = pipeline.upstream("select " + ", ".join(f"format('%s', {literal(each)}::{kind})" for each in values))
        yield kind, "varchar", list(zip(values, texts, strict=True))


def test_extreme_values_and_their_arrays_arrive_exactly_under_any_settings(pipeline):
    pipeline.upstream(DEFINITIONS, "create role odd login superuser password 'odd'")
    pipeline.upstream(*(f"alter role odd set {name} = '{value}'" for name, value in ODD_SETTINGS.items()))
    pipeline.url = pipeline.url.replace("postgres@", "odd@")
    pipeline.environment = {"PGPASSWORD": "odd", "PGTZ": "Pacific/Chatham", "PGDATESTYLE": "German"}
    columns = []
    for kind, target, pairs in cases(pipeline):
        values = [(f"{literal(old)}::{kind}", f"{literal(new)}::{target}") for old, new in pairs]
        columns.append((kind, target, values))
        if kind not in ("int2vector", "oidvector", "box"):
            array = tuple(f"array[{', '.join(side)}, null]" for side in zip(*values, strict=True))
            columns.append((f"{kind}[]", f"{target}[]", [array, ("'{}'", "[]")]))

    def row(number, side):
        return [f"({each[2][number][side] if number < len(each[2]) else 'null'})::{each[side]}" for each in columns]

    def described(expressions, rest=""):
        (found,) = pipeline.sql(
            f"select {', '.join(f'[typeof({each}), {each}::varchar]' for each in expressions)} {rest}"
        )
        return {column[0]: value for column, value in zip(columns, found, strict=True)}

    names, numbers = [f"c{number}" for number in range(len(columns))], range(len(STRINGS) + 1)
    pipeline.follow(
        f"create table t (id int, {', '.join(f'{name} {each[0]}' for name, each in zip(names, columns, strict=True))})",
        "alter table t replica identity full; create table streamed (like t, primary key (id))",
        *(f"insert into t values ({number}, {', '.join(row(number, 0))})" for number in numbers),
    )
    pipeline.upstream("insert into streamed table t")
    pipeline.catch_up()
    for number in numbers:
        expected = described(row(number, 1))
        for table in ("t", "streamed"):
            assert described(names, f"from {pipeline.target(table)} where id = {number}") == expected, table
    pipeline.verify()
    # Without a key, each value must match the stored one.
    for change in ("update t set id = id + 100", "delete from t"):
        pipeline.upstream(change)
        pipeline.check(columns="id")


@pytest.mark.slow
def test_each_type_of_key_finds_its_large_values(pipeline):
    pipeline.upstream(DEFINITIONS)
    tables = []
    for number, (kind, _, pairs) in enumerate([*cases(pipeline), ("int[]", "", [("{1,2}", ""), ("{{1},{2}}", "")])]):
        table = f"t{number}"
        try:
            pipeline.upstream(f"create table {table} (k {kind} primary key, n int, v text)")
        except psycopg.errors.UndefinedObject:
            continue  # PostgreSQL can't index the type.
        rows = ", ".join(f"({literal(key)}, {n}, repeat('{n}', 3000))" for n, (key, _) in enumerate(pairs))
        pipeline.upstream(f"alter table {table} alter v set storage external; insert into {table} values {rows}")
        tables.append(table)
    pipeline.follow()
    for change in ("update {} set n = n + 1", "delete from {}"):
        pipeline.upstream(*map(change.format, tables))
        pipeline.check(*tables, columns="n, md5(v)")


def test_large_values_of_other_types_survive_updates(pipeline):
    values = {
        "a": "(select array_agg(nullif(i, 5)) from generate_series(1, 2000) i)",
        "b": "array[repeat('\"', 3000), null, 'NULL']",
        "c": "to_jsonb(repeat('x', 3000))",
        "d": "array_fill('infinity'::timestamptz, array[500])",
        "e": "array_fill(gen_random_uuid(), array[500])",
        "f": "array_fill('1 month -1 microsecond'::interval, array[500])",
        "g": "array_fill(1.5, array[500])::numeric(4, 2)[]",
        "h": "array_fill(true, array[5000])",
        "i": "array_fill('{}'::jsonb, array[500])",
    }
    query = "select 1 as id, " + ", ".join(f"{value} as {name}" for name, value in values.items())
    storage = ", ".join(f"alter {name} set storage external" for name in values)
    pipeline.follow(
        f"create table t as {query} limit 0; alter table t add primary key (id), {storage}; insert into t {query}"
    )
    digests = "md5(columns(* exclude id)::varchar)"
    (before,) = pipeline.rows(columns=digests)
    pipeline.upstream("update t set id = 2")
    pipeline.check(columns="id, a, b")
    assert pipeline.rows(columns=digests) == [before]


def test_unusual_declarations_keep_their_values(pipeline):
    row = "insert into t values (12000, 0.00012, '{{1,2},{3,4}}', '{5}', '{(1,1),(0,0);NULL}')"
    pipeline.follow(
        "create domain ints as int[]; create table t (a numeric(2, -3), b numeric(2, 5), c int[][], d ints, e box[])",
        row,
    )
    pipeline.upstream(row)
    pipeline.catch_up()
    assert pipeline.rows() == [("12000", "0.00012", "{{1,2},{3,4}}", [5], "{(1,1),(0,0);NULL}")] * 2


@pytest.mark.slow
@pytest.mark.parametrize("is_streamed", [False, True])
@pytest.mark.parametrize(
    ("kind", "fitting", "unfit"),
    [
        ("numeric(5, 2)", "1.50", "NaN"),
        ("int[]", "{1,2}", "{{1},{2}}"),
        ("text[]", "{a}", "[0:1]={a,b}"),
        ("time", "01:00:00", "24:00:00"),
        ("interval", "P1M", "PT2562047788H"),
        ("timestamp", "2024-01-01 00:00:00", "294276-12-31 23:59:59"),
        ("timestamp", "infinity", "294247-01-10 04:00:54.775807"),
    ],
)
def test_a_value_that_does_not_fit_stops_its_table_until_its_column_is_text(
    pipeline, kind, fitting, unfit, is_streamed
):
    pipeline.publish(f"create table odd (id int primary key, unusual {kind}); insert into odd values (1, '{fitting}')")
    pipeline.may_fall_back = True
    if is_streamed:
        pipeline.start()
        pipeline.catch_up()
        pipeline.command.stop()
    pipeline.upstream(f"insert into odd values (2, '{unfit}')")
    pipeline.start()
    pipeline.apply_remedy("odd", "unusual", has_exited=not is_streamed)
    pipeline.wait_rows([(1, fitting), (2, unfit)], "odd")


@pytest.mark.slow
def test_a_key_that_does_not_fit_has_a_remedy(pipeline):
    pipeline.publish("create table t (k time primary key); insert into t values ('24:00')")
    pipeline.start()
    pipeline.apply_remedy('"k"', has_exited=True)
    pipeline.wait_rows([("24:00:00",)])


@pytest.mark.slow
@pytest.mark.parametrize(("encoding", "text"), [("LATIN1", "größe"), ("EUC_JP", "表示"), ("SQL_ASCII", "größe")])
def test_names_and_values_are_converted_from_the_database_encoding(cluster, server, encoding, text):
    with Pipeline(cluster, server, f"template template0 encoding '{encoding}'") as pipeline:
        pipeline.publication = text
        pipeline.follow(f"create table {text} as select '{text}' as {text}")
        pipeline.upstream(f"insert into {text} table {text}")
        pipeline.check(text, columns=text)


@pytest.mark.slow
def test_text_that_is_not_utf8_stops_the_source(cluster, server):
    with Pipeline(cluster, server, "template template0 encoding 'SQL_ASCII'") as pipeline:
        pipeline.follow("create table t (v text)")
        pipeline.upstream("insert into t values (E'\\xff')")
        pipeline.fails("UTF8")
