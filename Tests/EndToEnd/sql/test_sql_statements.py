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


def rows(node, statement, *params, **others):
    columns = query(node, statement, *params, **others).columns
    return list(zip(*[column.to_pylist() for column in columns], strict=True))


def refusal(node, statement, **others):
    """The message of the error; None if the statement is accepted."""
    try:
        query(node, statement, **others)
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


def test_statements_that_only_read_are_allowed(node, numbers):
    assert [row[1] for row in rows(node, f"pragma table_info('{numbers}')")] == ["id", "n"]
    assert rows(node, f"from query('select max(n) from {numbers}')") == [(30,)]
    assert rows(node, f"select max(n) from query_table('{numbers}')") == [(30,)]
    assert rows(node, f"select {' + '.join(['n'] * 200)} from {numbers} order by 1")[0] == (2000,)
    for prefix in ("explain analyze", "explain (format json)", "explain /* a */ (analyze)"):
        assert len(rows(node, f"{prefix} (select * from {numbers})")) == 1


# Conditions that go down to scans

OTHER_USES = [
    "{0}",
    "main.{0}",
    "'{0}'",
    "query_table('{0}')",
    "query('from {0}')",
    "(" + "select * from (" * 20 + "from {0}" + ")" * 21,
]


@pytest.mark.parametrize("use", OTHER_USES, ids=lambda use: use[:20])
def test_a_condition_reaches_only_its_own_use_of_a_table(node, numbers, use):
    other = use.format(numbers.upper())
    text = f"select n, (select sum(n) from {other}) from {numbers} where id = 1"
    assert rows(node, text) == [(10, 60)]


def test_a_condition_of_a_change_does_not_reach_its_subqueries(node, numbers):
    total = f"(select sum(n) from {numbers})"
    assert rows(node, f"update {numbers} set n = n where id = 1 returning {total}") == [(60,)]
    first, last = (f"select id + 10, n from {numbers} where id = {key}" for key in (1, 3))
    assert rows(node, f"insert into {numbers} (id, n) ({first}) union all {last}") == [(2,)]


def test_aliases_that_differ_in_a_letter_outside_ascii_are_two_tables(node, numbers):
    query(node, f"create table {numbers}_b as from {numbers}")
    text = f'select sum("é".n) from {numbers} "É", {numbers}_b "é" where "É".id = 1'
    assert rows(node, text) == [(60,)]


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


# Clauses

REFUSED_CLAUSES = {
    "alter table {0} add column a int check (false)": "CHECK",
    "alter table {0} add column a int unique": "unique",
    "create table {0}_new (a int references {0} (id))": "FOREIGN KEY",
    "create table {0}_new (a int using compression rle)": "USING",
    "create table {0}_new (a int) on commit preserve rows": "on commit",
    "create table {0}_new as select 'a' collate nocase as a": "COLLATE",
    "create table temp.{0}_new (a int)": "temporary",
    "create or replace table if not exists {0}_new (a int)": "IF NOT EXISTS",
    "create materialized view {0}_new as select 1 with no data": "WITH NO DATA",
    "create unique index i on {0} (n) where n > 0": "WHERE",
    "copy {0} from 'a.csv'": "COPY",
    "alter table {0} add column a varchar collate nocase": "COLLATE",
    "alter table {0} alter n type varchar collate nocase": "COLLATE",
    "alter table {0} add column a int default (1 + currval('s'))": "currval()",
    "alter table {0} add column a int default (select 1)": "DEFAULT",
    "delete from {0} where n > 0 order by id limit 1": "ORDER",
    "delete from {0} where false union select 1": "UNION",
    "delete from {0} a, {0} b where a.id = 1": "USING or WHERE",
    "delete from {0} /* where id = 1": "unbalanced",
    "delete from {0} --\rwhere nothing": "nothing",
    "with nonsense delete from {0}": "syntax error",
    "with gone as (delete from {0} returning id) select * from gone": "DELETE inside WITH",
    "update {0} set n = 0 limit 1": "LIMIT",
    "update {0} set n = 1) + (2": "unbalanced",
    "update {0} set n = row_number() over ()": "window function",
    "update {0} set n = unnest([1, 2])": "UNNEST",
    "insert or ignore into {0} values (1, 0) on conflict do update set n = 0": "ON CONFLICT",
    "begin; delete from {0}; rollback": "one by one",
    "begin immediate": "immediate",
    "begin isolation level chaos": "chaos",
    "begin read only, read write": "read write",
    "select " + "[" * 100 + "1" + "]" * 100: "Arrow",
}


def test_a_clause_that_would_have_no_effect_is_refused_by_name(node, numbers):
    messages = {text: refusal(node, text.replace("{0}", numbers)) for text in REFUSED_CLAUSES}
    wrong = {text: each for text, each in messages.items() if REFUSED_CLAUSES[text] not in (each or "")}
    assert wrong == {}
    assert rows(node, f"from {numbers} order by id") == [(1, 10), (2, 20), (3, 30)]
    assert refusal(node, f"from {numbers}_new")


@pytest.mark.parametrize("text", ["rollback to savepoint a", "commit and chain", "commit prepared 'a'"])
def test_a_refused_end_leaves_the_transaction_open(node, numbers, text):
    [(name,)] = rows(node, "begin")
    query(node, f"delete from {numbers} where id = 1", transaction=name)
    assert "isn't supported" in refusal(node, text, transaction=name)
    assert rows(node, f"select count(*) from {numbers}") == [(3,)]
    query(node, "commit work", transaction=name)
    assert rows(node, f"select count(*) from {numbers}") == [(2,)]


def test_other_forms_of_changes_take_effect(node, numbers):
    for text in (
        "create table {0}_copy (key, value) as from {0} with no data",
        "insert into {0}_copy default values",
        "with a as (select 4 as id) insert into {0} with b as (from a) select id, 40 from b",
        "insert or replace into {0} by position (id, n) (select id, n + 1 from {0} where id = 1)",
        "insert into {0} values (2, 21) on conflict (id) do update set id = excluded.id, n = excluded.n",
        "delete\u00a0from\u00a0{0}\u00a0where id = 3",
    ):
        query(node, text.format(numbers))
    assert query(node, f"from {numbers}_copy").to_pylist() == [{"key": None, "value": None}]
    assert rows(node, f"from {numbers} order by id") == [(1, 11), (2, 21), (4, 40)]


def test_the_default_of_an_added_column_applies_to_later_rows(node, numbers):
    for text in (
        "alter table {0} add column state varchar default 'ne' || 'w'",
        "alter table {0} rename state to phase",
        "insert into {0} (id) values (4)",
        "insert into {0} values (5, 0, default), (6, 0, null), (7, 0, 'old')",
        "insert into {0} (id, n) values (8, 0) on conflict do update set n = 1",
        "update {0} set phase = default where id = 7",
    ):
        query(node, text.format(numbers))
    assert rows(node, f"select id from {numbers} where phase is distinct from 'new'") == [(6,)]
    assert rows(node, f"select count(*) from {numbers}") == [(8,)]


def test_a_table_is_not_found_by_a_name_that_only_looks_the_same(node):
    query(node, f"create table {COMPOSED} as select 1 as a")
    assert refusal(node, f"drop table {DECOMPOSED}")
    assert rows(node, f"from {COMPOSED.upper()}") == [(1,)]


def test_a_constraint_may_name_its_columns_in_another_case(node, table):
    query(node, f"create table {table} (a int, b int, primary key (A))")
    query(node, f"insert or replace into {table} (A, B) values (1, 1)")
    query(node, f"insert into {table} (B, A) values (2, 1) on conflict do update set b = excluded.b")
    assert rows(node, f"from {table}") == [(1, 2)]


def test_a_statement_that_exceeds_its_share_of_the_memory_budget_is_applied(tmp_path, monkeypatch):
    budget = 512 << 20
    monkeypatch.setenv("MARBLE_MEMORY_BUDGET_BYTES", str(budget))
    limit = budget // 128
    with Cluster(tmp_path, size=1) as cluster:
        node = cluster.nodes[0]
        query(node, "create table t (id int primary key, s text)")
        query(node, f"insert into t select i, '' from range({limit + 1}) r(i)")
        wide = "update t set s = repeat('x', 1000000) where id < 200"
        assert f"more than {budget // 4 >> 20}.0 MiB" in refusal(node, f"{wide} returning s")
        assert rows(node, "select count(*), max(length(s)) from t") == [(limit + 1, 0)]
        assert rows(node, wide) == [(200,)]
        assert rows(node, "select sum(length(s)) from t") == [(200_000_000,)]
        assert rows(node, "delete from t where id >= 0") == [(limit + 1,)]
        assert rows(node, "select count(*) from t") == [(0,)]
