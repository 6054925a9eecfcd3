"""An error of DuckDB quotes the client's statement, whatever text DuckDB has run."""

import re

import pytest
from rig.sql import REFUSED, sql

pytestmark = pytest.mark.cluster(size=1)


@pytest.fixture
def node(cluster):
    for statement in [
        "create schema if not exists s",
        "create table if not exists s.keyed (id int primary key, n int, note text)",
        "create table if not exists s.plain as select 1 as n, 'x' as note",
        "create view if not exists numbers as select note::int as n from s.plain",
    ]:
        sql(cluster.nodes[0], statement)
    return cluster.nodes[0]


def refusal(node, statement):
    with pytest.raises(REFUSED) as raised:
        sql(node, statement)
    return str(raised.value)


@pytest.mark.parametrize(
    "marked",
    [
        "select ^nope",
        "select ^nope from numbers",
        "select 1 from s.keyed where n > 1 ^where n < 3",
        "select 'nope', 1 as nope2\nfrom s.keyed where note = 'ä' and ^nope > 1\norder by 1",
        "select n::int, note^::int from s.plain",
        "explain  select ^nope from s.keyed",
        "insert into s.keyed values (1, ^nope(2), 'x')",
        "insert into s.keyed values (1, 2, 'x') on conflict do update set n = ^nope(1)",
        "update s.keyed set n = ^nope where id > 1",
        "update s.keyed set note = 'marble_rows', n = ^nope where id > 1",
        "update s.plain set n = 1 where ^nope",
        "update s.keyed set n = 1 where id > 1 returning ^nope",
        "delete from s.plain where n = 1 and ^nope",
        "merge into s.keyed k using s.plain p on k.id = p.n when matched then update set n = ^p.nope",
    ],
)
def test_an_error_marks_its_place_in_the_written_statement(node, marked):
    ((number, line),) = [each for each in enumerate(marked.split("\n"), start=1) if "^" in each[1]]
    head, tail = line.split("^")
    left = f"LINE {number}: " + (head if len(head) <= 60 else "..." + head[-60:])
    message = refusal(node, marked.replace("^", ""))
    assert f"\n\n{left}{tail}\n{' ' * len(left)}^" in message
    assert not re.search("(?<!')marble[_:]|exception_type", message)


def test_an_error_outside_the_written_statement_has_no_excerpt(node):
    sql(node, "create table defaults (id int, n int default 'x'::int)")
    for statement in [
        "select n, n + 1, n + 2, n + 3, n + 4, n + 5, n + 6 from numbers",
        "insert into defaults (id) select range + 1 + 2 + 3 + 4 + 5 + 6 + 7 from range(1)",
    ]:
        message = refusal(node, statement)
        assert "Could not convert" in message
        assert "LINE" not in message


def test_a_late_error_of_a_streamed_result_is_plain_text(node):
    message = refusal(node, "select if(range < 999999, '1', 'x')::int from range(1000000)")
    assert "Conversion Error: Could not convert string 'x'" in message


def test_a_message_of_the_client_is_not_taken_for_an_error_of_duckdb(node):
    text = '{"exception_type": "FATAL", "exception_message": "x", "position": "-1"}'
    assert f"Invalid Input Error: {text}" in refusal(node, f"select error('{text}')")


@pytest.mark.parametrize("statement", ["update s.plain set n = 1 returning nope", "explain update s.plain set n = nope"])
def test_an_error_suggests_no_internal_column(node, statement):
    assert "marble:" not in refusal(node, statement)


def test_an_unknown_column_in_set_is_reported_with_the_known_ones(node):
    assert "its columns are id, n, note" in refusal(node, "update s.keyed set nope = 1")
