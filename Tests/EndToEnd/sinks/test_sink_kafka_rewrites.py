"""An appending sink that ignores deletes repeats no row when all rows of a table or view without a key are replaced."""

import pytest
from kafka_outlet import new_outlet, single_node  # noqa: F401
from rewrites import BASE, CASES, REFRESH, RELOADS, TABLE, view

ALL_CASES = CASES | {"renamed column": (TABLE, ["alter table $t rename n to m"], True)}


def deliver(out, *options, code=0):
    """Returns the IDs in the topic."""
    out.once("--ignore-deletes", *options, code=code)
    return sorted(each["id"] for each in out.values())


@pytest.mark.quick_cases("using")
@pytest.mark.parametrize("case", ALL_CASES)
def test_a_rewrite_appends_no_row_again(out, case):
    definitions, statements, stops = ALL_CASES[case]
    out.sql(*definitions)
    deliver(out)
    out.sql(*statements)
    assert deliver(out, code=int(stops)) == [1, 2]
    assert ("--append-rewrites" in out.commands[-1].output()) == stops


@pytest.mark.quick_cases("reload")
@pytest.mark.parametrize("case", RELOADS)
def test_rows_that_may_be_repeated_cause_a_warning(out, case):
    for statements, warns in zip(RELOADS[case], (False, True), strict=True):
        out.sql(*statements)
        assert ("inserted again" in out.once("--envelope", "append", "--ignore-deletes")) == warns
    assert len(out.values()) == 4


@pytest.mark.slow
def test_both_remedies_let_the_sink_continue(out):
    out.sql(*TABLE)
    deliver(out)
    out.sql("create or replace table $t as select 3 as id, 7 as n")
    assert deliver(out, code=1) == deliver(out, code=1) == [1, 2]
    assert deliver(out, "--append-rewrites") == [1, 2, 3]
    out.sql("alter table $t alter n type int using -n")
    out.topic = out.kafka.create_topic()
    assert deliver(out, "--recopy") == [3]


@pytest.mark.slow
def test_an_ordinary_full_refresh_is_no_rewrite(out):
    out.sql(*BASE, view(refresh="full"))
    deliver(out)
    out.sql("delete from $t_in where id = 1", "insert into $t_in values (3, 7)", REFRESH)
    assert deliver(out) == [1, 2, 3]


@pytest.mark.slow
def test_a_delivery_before_the_full_refresh_hides_no_rewrite(out):
    out.sql(*BASE, view(refresh="full"))
    deliver(out)
    out.sql("truncate $t_in", "insert into $t_in values (1, 500), (2, 600)")
    deliver(out)
    out.sql(REFRESH)
    assert deliver(out, code=1) == [1, 2]


@pytest.mark.slow
def test_with_a_key_appending_rewrites_only_disables_the_warning(out):
    out.sql(*TABLE)
    deliver(out, "--envelope", "append", "--key", "id")
    for options, warns in ([], True), (["--append-rewrites"], False):
        out.sql("truncate $t", TABLE[1])
        assert ("inserted again" in out.once("--envelope", "append", "--key", "id", "--ignore-deletes", *options)) == warns
