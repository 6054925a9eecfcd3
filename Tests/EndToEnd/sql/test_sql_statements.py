"""What a SQL statement may contain: each part takes effect or is refused, and strings are bytes."""

import subprocess

import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import create_table, read, write
from rig.cluster import Cluster
from rig.processes import binary
from rig.sql import query

COMPOSED, DECOMPOSED = "caf\u00e9", "cafe\u0301"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("single"), size=1) as running:
        yield running.nodes[0]


def rows(node, statement, *params):
    columns = query(node, statement, *params).columns
    return list(zip(*[column.to_pylist() for column in columns], strict=True))


def refusal(node, statement):
    """The message of the error; None if the statement is accepted."""
    try:
        query(node, statement)
    except (pa.ArrowException, KeyError) as error:
        assert not isinstance(error, flight.FlightInternalError), statement
        return str(error)
    return None


@pytest.fixture
def numbers(node, table):
    query(node, f"create table {table} (id int primary key, n int)")
    query(node, f"insert into {table} values (1, 10), (2, 20), (3, 30)")
    return table


# Shared state

DEEP = "(select * from " * 20 + "enable_logging()" + ")" * 20
SHARED_STATE = [
    "explain analyze create macro round(x) as 0",
    "explain (analyze) create macro round(x) as 0",
    "explain --\ranalyze create macro round(x) as --\n 0",
    "explain analyze create table hidden (id int)",
    "explain analyze attach ':memory:' as other",
    "explain analyze pragma disable_optimizer",
    "explain analyze copy (select 1) to '{spill}/new.csv'",
    "from glob('{spill}/*')",
    "from enable_logging()",
    'from system.main."Enable_Logging"()',
    "from query('from enable_logging()')",
    "from query('from enable_' || 'logging()')",
    "describe from enable_logging()",
    f"from {DEEP}",
    "from json_execute_serialized_sql(json_serialize_sql('from enable_logging()'))",
    "from force_checkpoint()",
    "from marble_scan(1)",
    "insert into {table} select 9, 9 from enable_logging()",
    "update {table} set n = 0 returning (select 1 from enable_logging())",
    "insert into {table} values (1, 1) on conflict do update set n = (select 1 from enable_logging())",
]


def test_no_statement_changes_what_clients_share(node, numbers):
    state = (
        "select round(1.6), current_setting('enable_logging'), "
        "(select count(*) from duckdb_tables()), (select count(*) from duckdb_databases())"
    )
    before = rows(node, state)
    for text in SHARED_STATE:
        message = refusal(node, text.format(table=numbers, spill=f"{node.data_directory}/sql/one"))
        assert message and ("isn't supported" in message or "isn't available" in message), text
    assert rows(node, state) == before
    assert rows(node, f"select sum(n) from {numbers}") == [(60,)]


@pytest.mark.parametrize(
    ("statement", "remedy"),
    [
        ("select count(*) from trades group by tumble(time, interval '1 minute')", "FROM TUMBLE"),
        ("from misspelled(1)", "doesn't exist"),
        ("create source s (n int) with (connector = 'kafka') format plain encode json", "FROM KAFKA"),
        ("create sink s from trades with (connector = 'kafka')", "INTO KAFKA"),
        ("flush", "wait_for_views"),
        ("create stream s (n int) with (kafka_topic = 's')", "CREATE SOURCE"),
        ("create or replace stream s as select * from trades emit changes", "CREATE MATERIALIZED VIEW"),
        ("select latest_by_offset(price) from trades", "last(value ORDER BY time)"),
        ("select symbol, collect_set(price) from trades group by symbol", "array_agg(DISTINCT"),
        ("select * from trades where time > mz_now()", "use now()"),
        ("show materialized views", "marble.materialized_views"),
    ],
)
def test_the_syntax_of_other_streaming_systems_is_refused_with_a_remedy(node, statement, remedy):
    assert remedy in refusal(node, statement)


@pytest.mark.parametrize("name", ["last", "session", "proctime"])
@pytest.mark.parametrize("hint", ["", "materialized", "not materialized"])
def test_a_common_table_may_have_the_name_of_such_a_function(node, name, hint):
    assert rows(node, f"with x as (select 1), {name}(a, b) as {hint} (select 1, 2) from {name}") == [(1, 2)]


@pytest.mark.parametrize(
    "select",
    [
        "select epoch(g) % 60 s, n from generate_series(date_trunc('minute', now()) - interval 2 minute, "
        "date_trunc('minute', now()), interval 1 minute) g left join $t on to_timestamp(id) = g",
        "select g, g.g a, generate_series b, g.generate_series c from $t, generate_series(1, id) g",
        "select u, unnest a from $t, unnest([id, n]) u",
        "select * from $t, range(id) g join (select 7 k, 1::bigint as range) r using (range)",
        "select * from (select id::bigint as range from $t) r natural full join range(3) g",
        "select (select count(*) from range(3) g where range < id) c from (select id, n as range from $t)",
    ],
    ids=["gaps", "series", "unnest", "using", "natural", "shadowing"],
)
def test_the_alias_of_a_list_function_names_its_column_in_a_view(node, numbers, select):
    if query(node, "from range(1) g").column_names != ["g"]:
        pytest.skip("in DuckDB 1.5, the alias stands for the whole row")
    select = select.replace("$t", numbers)
    query(node, f"create materialized view {numbers}_view as {select}")
    query(node, f"insert into {numbers} values (4, 40)")
    query(node, f"refresh materialized view {numbers}_view")
    assert rows(node, f"from {numbers}_view order by all") == rows(node, f"{select} order by all")
    query(node, f"drop materialized view {numbers}_view")


def test_a_view_does_not_take_a_numbered_row_for_its_first_column(node, numbers):
    select = f"select u::text v from {numbers}, unnest([id, n]) with ordinality u"
    assert "a whole row" in (refusal(node, f"create materialized view {numbers}_view as {select}") or "accepted")


def test_statements_that_only_read_are_allowed(node, numbers):
    assert [row[1] for row in rows(node, f"pragma table_info('{numbers}')")] == ["id", "n"]
    assert rows(node, f"from query('select max(n) from {numbers}')") == [(30,)]
    assert rows(node, f"select max(n) from query_table('{numbers}')") == [(30,)]
    assert rows(node, f"select {' + '.join(['n'] * 200)} from {numbers} order by 1")[0] == (2000,)
    for prefix in ("explain analyze", "explain (format json)", "explain /* a */ (analyze)"):
        assert len(rows(node, f"{prefix} (select * from {numbers})")) == 1


# Strings


def test_strings_that_look_the_same_find_their_own_rows(node, table):
    query(node, f"create table {table} (name varchar primary key, n int)")
    query(node, f"insert into {table} values (?, 1), (?, 2)", COMPOSED, DECOMPOSED)
    for number, name in enumerate((COMPOSED, DECOMPOSED), 1):
        assert rows(node, f"select n + 0 from {table} where name = '{name}'") == [(number,)]
        assert rows(node, f"select n + 0 from {table} where name = ?", name) == [(number,)]
        assert read(node, table, where=f"name = '{name}'")["n"].to_pylist() == [number]
    both = f"insert into {table} values (?, 10), (?, 10) on conflict do update set n = n + 10"
    query(node, both, COMPOSED, DECOMPOSED)
    assert rows(node, f"from {table} order by n") == [(COMPOSED, 11), (DECOMPOSED, 12)]


@pytest.mark.parametrize("value", ["\u0301a", "a'\u0301 or true --", "'\u0301'"])
def test_a_quote_before_a_combining_mark_is_still_a_quote(node, table, value):
    column = '"a""\u0301b"'
    literal = "'" + value.replace("'", "''") + "'"
    query(node, f"create table {table} (id int primary key, {column} varchar)")
    query(node, f"insert into {table} values (1, {literal}), (2, 'other')")
    assert read(node, table).to_pydict() == {"id": [1, 2], 'a"\u0301b': [value, "other"]}
    assert rows(node, f"select id from {table} where {column} = {literal}") == [(1,)]
    assert rows(node, f"select id from {table} where {column} = ?", value) == [(1,)]


def marble_sql(node, text, *flags):
    command = [binary("marble"), "sql", "--endpoint", node.endpoint, *flags, text]
    return subprocess.run(command, check=True, capture_output=True, timeout=60).stdout.decode()


def test_csv_output_doubles_a_quote_before_a_combining_mark(node):
    lines = marble_sql(node, "select '\"\u0301' as a", "--format", "csv").splitlines()
    assert lines == ["a", '"""\u0301"']


def test_columns_that_differ_in_the_case_of_a_letter_outside_ascii_are_two(node, table):
    write(node, table, pa.record_batch([[1], [2]], names=["É", "é"]))
    assert query(node, f'select * from {table} where "é" = 2').to_pylist() == [{"É": 1, "é": 2}]


def test_a_key_may_be_named_with_its_accent_encoded_differently(node, table):
    create_table(node, table, pa.schema([(COMPOSED, pa.int64()), ("n", pa.int64())]), [DECOMPOSED])
    query(node, f"insert into {table} values (1, 1), (2, 2)")
    query(node, f"delete from {table} where n = 1")
    assert rows(node, f"from {table}") == [(2, 2)]


def test_a_carriage_return_ends_a_comment(node, numbers):
    assert "nothing" in refusal(node, f"delete from {numbers} --\rwhere nothing")
    assert rows(node, f"select count(*) from {numbers}") == [(3,)]


# Size


@pytest.mark.parametrize(
    ("flags", "limit", "row_count", "width"),
    [
        pytest.param(["--max-message-bytes", 256 << 10], "more than 256.0 KiB", 70_000, 2_000, id="message"),
        # One request's memory limits the result, and a statement may have one key for each 128 bytes of the budget.
        pytest.param(
            ["--memory-budget-bytes", 512 << 20], "use 192 MiB", (4 << 20) + 1, 1_000_000, id="budget", marks=pytest.mark.slow
        ),
    ],
)
def test_a_statement_that_exceeds_its_buffer_is_applied(make_cluster, flags, limit, row_count, width):
    [node] = make_cluster(size=1, flags=flags).nodes
    query(node, "create table t (id int primary key, s text)")
    query(node, f"insert into t select i, '' from range({row_count}) r(i)")
    wide = f"update t set s = repeat('x', {width}) where id < 200"
    assert limit in refusal(node, f"{wide} returning s")
    assert rows(node, "select count(*), max(length(s)) from t") == [(row_count, 0)]
    assert rows(node, wide) == [(200,)]
    assert rows(node, "select sum(length(s)) from t") == [(200 * width,)]
    assert rows(node, "delete from t where id >= 0") == [(row_count,)]
    assert rows(node, "select count(*) from t") == [(0,)]
