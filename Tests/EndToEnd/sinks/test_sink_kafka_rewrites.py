"""An appending sink that ignores deletes repeats no row when the columns of a table without a key change."""

import pytest
from kafka_outlet import new_outlet, single_node  # noqa: F401


@pytest.mark.parametrize(
    ("action", "stops"),
    [
        ("rename n to m", True),
        pytest.param("alter n type varchar using n + 1", True, marks=pytest.mark.slow),
        pytest.param("drop n", False, marks=pytest.mark.slow),
    ],
)
def test_a_change_of_columns_appends_no_row_again(out, action, stops):
    out.sql("create table $t (id int, n int)", "insert into $t values (1, 5)")
    out.once("--ignore-deletes")
    out.sql(f"alter table $t {action}", "insert into $t (id) values (2)")
    out.once("--ignore-deletes", code=int(stops))
    assert sorted(each["id"] for each in out.values()) == ([1] if stops else [1, 2])
