"""The runner of the `*.test` files fails when it should, says where, and rewrites only results."""

import subprocess
import sys

import pytest
from rig.processes import ROOT
from rig.shards import partitioned_statement
from sqllogictest.runner import FileFailure, run_file

TABLE = "# A comment.\nstatement ok\ncreate table t (id int primary key, n int)\n\n"
ROWS = TABLE + "statement ok\ninsert into t values (1, 10), (2, null)\n\n"


@pytest.fixture
def run(tmp_path, make_engine):
    """Runs a text as a file, and returns the file's text afterward."""

    def run_text(text, configuration="duckdb", engine=None, **options):
        path = tmp_path / "some.test"
        path.write_text(text)
        run_file(path, engine or make_engine(configuration), configuration, **options)
        return path.read_text()

    return run_text


@pytest.mark.parametrize(
    ("record", "message"),
    [
        ("query I\nselect 1\n----\n2", r"select 1\nthe result differs.*\n-2\n\+1"),
        ("query I\nselect 1\n----", "the result differs"),
        ("query I\nselect id from t order by id desc\n----\n1\n2", "the result differs"),
        ("query I rowsort\nselect 1 from t\n----\n1", "the result differs"),
        ("query I colnames\nselect 1 as a\n----\nb\n1", "the result differs"),
        ("query T\nselect ''\n----\nNULL", "the result differs"),
        ("query T\nselect 1\n----\n1", "have the types I"),
        ("statement ok\nfrom absent", "from absent\nthe statement failed"),
        ("statement error\nselect 1\n----\nsome", "should have failed"),
        ("statement ok\nselect 1\n----\n1", "has no result"),
        ("query I\nselect 1\n----\n1\n \nstatement ok\nselect 2", "must separate"),
        ("statement maybe\nselect 1", "unknown record"),
        ("query I valuesort\nselect 1\n----\n1", "unknown option"),
        ("statement ok", "no statement"),
        ("skipif oracle\nstatement ok\nselect 1", "requires one of"),
        ("skipif duckdb\n\nstatement ok\nselect 1", "must follow"),
        ("loop i 3 3\nendloop", "at least one value"),
        ("loop i 0 3", "no `endloop`"),
    ],
)
def test_a_failure_names_its_file_and_line(run, record, message):
    with pytest.raises(FileFailure, match=rf"(?s)some\.test:8: .*{message}"):
        run(ROWS + record + "\n")


@pytest.mark.parametrize("expected", ["", "\n----", "\n----\nanother text", "\n----\n<REGEX>:^already", "\n----\n<REGEX>:.*"])
def test_an_error_must_have_the_stated_message(run, expected):
    with pytest.raises(FileFailure, match=r"(?s)the error differs.*\+duplicate_key: (?!.*Flight returned)"):
        run(f"{ROWS}statement error\ninsert into t values (1, 1){expected}\n", "single")


def test_loops_and_conditions_select_the_statements(run):
    inserts = "loop i 0 2\n\nforeach n 5 7\nstatement ok\ninsert into t values (${n}${i}, 0)\n\nendloop\n\nendloop\n\n"
    skipped = "skipif duckdb\nstatement ok\ndrop table t\n\nonlyif marbledb\nhalt\n\n"
    with pytest.raises(FileFailure, match=r"\+\[50, 51, 70, 71\]"):
        run(f"{TABLE}{inserts}{skipped}query T\nselect list(id order by id) from t\n----\n")
    run("onlyif duckdb\nhalt\n\nstatement ok\nfrom absent\n")


def test_each_connection_has_its_own_transaction(run):
    count = "query I {}\nselect count(*) from t\n----\n{}\n\n".format
    deletion = "statement ok con1\nbegin\n\nstatement ok con1\ndelete from t\n\n"
    run(ROWS + deletion + count("con1", 0) + count("con2", 2) + "statement ok con1\ncommit\n\n" + count("con2", 0), "single")


def test_a_conflict_can_be_expected(run):
    steps = ["con1\nbegin", "con1\nupdate t set n = 1", "con2\nupdate t set n = 2"]
    text = "".join(f"statement ok {each}\n\n" for each in steps)
    run(f"{ROWS}{text}statement error con1\ncommit\n----\nconflict: \n", "single")


def test_rewriting_changes_only_what_differs(run):
    kept = ROWS + "statement error\nfrom absent\n----\nabsent\n\n# Stays.\n"
    stale = "query rowsort\nselect *, 'a' || chr(9), '' from t\n\nquery T\nselect 1.5\n----\nx\ny\n\nstatement error\nselect error('no')\n"
    rows = "1\t10\ta\\t\t(empty)\n2\tNULL\ta\\t\t(empty)"
    fresh = f"query IITT rowsort\nselect *, 'a' || chr(9), '' from t\n----\n{rows}\n\nquery R\nselect 1.5\n----\n1.5\n\n"
    text = run(kept + stale, "single", rewrites=True)
    assert text.startswith(f"{kept}{fresh}statement error\nselect error('no')\n----\n")
    assert text.endswith("no\n")


def test_rewriting_loses_no_comment(run):
    with pytest.raises(FileFailure, match="would be lost"):
        run("query I\nselect 1\n----\n1\n# A comment.\n", rewrites=True)


def test_a_fault_during_the_check_of_views_names_the_write(run, make_engine):
    engine = make_engine("duckdb")
    engine.view_differences = lambda: 1 / 0
    with pytest.raises(FileFailure, match=r"some\.test:2: create table.*\n.*ZeroDivisionError"):
        run(TABLE, engine=engine)


def test_a_record_with_several_outcomes_is_not_rewritten(run):
    with pytest.raises(FileFailure, match="between the iterations"):
        run("loop i 0 2\n\nquery I\nselect ${i}\n----\n0\n\nendloop\n", rewrites=True)


def test_a_view_that_differs_from_its_query_fails_the_write(run):
    """A frozen view ignores the late row on purpose, which makes it differ."""
    view = "create materialized view v with (freeze_after = '1 hour') as select date_trunc('day', ts) d, count(*) from s.e group by d"
    late = "insert into s.e values ('2001-01-01')"
    records = ["create schema s", 'create table s.e (ts timestamptz)', view, late]
    text = "".join(f"statement ok\n{each}\n\n" for each in records)
    with pytest.raises(FileFailure, match=r"(?s)some\.test:10: insert.*\"v\" differs from its query:\n- 2001-01-01"):
        run(text, "single")


def test_a_file_leaves_no_objects(run, make_engine):
    objects = [
        "schema s", "type e as enum ('a')", "sequence q", "table t (id int primary key default nextval('q'), e e)",
        "table u (id int references t not enforced)", "table s.t (id int)", "view w as from s.t", "materialized view v as from w",
        "materialized view s.v as from main.v",
    ]  # fmt: skip
    text = "".join(f"statement ok\ncreate {each}\n\n" for each in objects) + "statement ok\nbegin\n"
    engine = make_engine("single")
    run(text, "single", engine)
    engine.close()
    run(text, "single")


def test_all_files_share_their_nodes():
    files = ["views/names.test", "views/rollups.test"]
    command = [sys.executable, "-m", "pytest", "--setup-plan", "-p", "no:cacheprovider", *files, "-m", "sql_file"]
    plan = subprocess.check_output(command, cwd=ROOT / "Tests/EndToEnd", text=True)
    assert plan.count("::test_file[single]") > 1
    assert plan.count("SETUP    S sql_file_nodes") == 1


def test_the_partitioned_configuration_partitions_tables(run):
    run(TABLE + "query T\nselect sql ilike '%partitioned by (%id%)%' from duckdb_tables()\n----\ntrue\n", "partitioned")


@pytest.mark.parametrize(
    ("before", "key", "after"),
    [
        ("create table t (a int, b decimal(4, 1) primary key)", "b", ""),
        ("create or replace table s.\"t (\" (a text default ')', b int, primary key (a, b))", "a, b", " with (x = '1')"),
        ("create table t ", "*", "as select f(1)"),
        ("create materialized view v (a)", "*", " as from t"),
    ],
)
def test_the_partition_key_follows_the_columns(before, key, after):
    assert partitioned_statement(before + after) == f"{before} partitioned by ({key}) {after}"
