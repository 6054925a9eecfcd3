"""A statement acts on the column or struct field that it names, or is refused.

Each statement also runs on a table whose names are distinct, which shows the right result.
"""

import json
import re

import pyarrow as pa
import pytest
from rig.client import create_table, read, write
from rig.sql import REFUSED, query, sql

pytestmark = pytest.mark.cluster(size=1)

#: The statements use the distinct names on the left.
TWINS = {"first": "t", "second": "T", "third": "T_1", "left": "f", "right": "F"}

#: DuckDB would take one name for the other.
CONFUSABLE = """
select x['second'] from {t} x
delete from {t} where id = 1 returning "second"
alter table {t} drop column "second"
alter table {t} rename column "second" to other
alter table {t} alter "second" type double
alter table {t} alter "second" type bigint using "second" * 2
alter table {t} alter n type bigint using "second"
create index {t}_i on {t} ("first", "second")
select k."right" from {t}
select k.* from {t}
select unnest(k) from {t}
select struct_extract_at(k, 2) from {t}
select k['right'] from {t}
select struct_extract(k, 'right') from {t}
select "right" from (select unnest(k) from {t})
select k::struct("right" int) from {t}
select id from {t} where k."right" = 41
update {t} set n = k."right" where id = 1
delete from {t} where k."right" = 41
alter table {t} add check (k."right" < 40)
alter table {t} alter n type bigint using k."right"
select "third" from {t}
alter table {t} drop column "third"
""".strip().splitlines()
#: These must succeed in a table whose key is `id`.
SUPPORTED = """
select "second" from {t} where id = 1
update {t} set "second" = 7 where id = 1
update {t} set "second" = "second" + 1 where id = 1
update {t} set "first" = 7 where id = 1
update {t} set n = 7
update {t} set "first" = "first" + 1
update {t} set n = i from (select 1 as i) where id = i
update {t} set id = id + 10
delete from {t} where id = 1 returning *
insert into {t} (id, "second") values (3, 7)
insert into {t} (id, "first") values (3, 7)
insert into {t} (id, "second", "first") values (3, 7, 8)
merge into {t} using (select 1 as i) on id = i when matched then update set "second" = 7
merge into {t} using (select 3 as i) on id = i when not matched then insert (id, "second") values (i, 7)
alter table {t} drop column "first"
alter table {t} drop column n
alter table {t} rename column "first" to other
alter table {t} alter "first" type bigint using "first" * 2
alter table {t} alter n type bigint using n + 1
alter table {t} alter "second" set not null
alter table {t} alter "second" set default 7; insert into {t} (id) values (3)
alter table {t} add g bigint generated always as ("second" + 1) stored
alter table {t} add check ("first" > 0)
alter table {t} add unique ("second")
alter table {t} add unique ("first", "second")
alter table {t} set (version_column = 'second')
create index {t}_i on {t} ("second")
create materialized view {t}_v as select id, "first" as x from {t}; from {t}_v
select k."left" from {t}
select k from {t}
select to_json(k)->>'right' as "right" from {t}
""".strip().splitlines()
OTHERS = """
select "second" from {t}
select id from {t} where "second" = 21
select max("second") from {t}
select * exclude ("second", k) from {t}
select x."second" from {t} x
update {t} set "second" = 7
update {t} set "first" = "second" where id = 1
update {t} set id = id + 10, "second" = 7
update {t} set n = 7 where id = 1 returning "second"
delete from {t} where "second" = 21
insert into {t} (id, "second") select 3, 7
insert into {t} (id, "first") select 3, 7
insert into {t} by name select 3 as id, 7 as "second"
insert into {t} select * replace (id + 10 as id) from {t}
insert into {t} (id, "first") values (3, 7) returning "second"
insert into {t} (id) values (1) on conflict do update set "second" = 7
insert into {t} (id) values (1) on conflict do update set n = "second"
insert into {t} (id) values (1) on conflict do update set n = 7
insert into {t} (id, "second") values (1, 7) on conflict do update set "second" = excluded."second"
insert or replace into {t} (id, "second") values (1, 7)
insert or replace into {t} (id, "first") values (1, 7)
alter table {t} alter "second" set default 7; insert into {t} (id) select 3
alter table {t} add check ("second" < 20)
alter table {t} add check (abs("second") < 20)
alter table {t} add primary key ("second")
alter table {t} add foreign key ("second") references {t} (id) not enforced; select constraint_column_names from duckdb_constraints() where table_name = '{t}' and constraint_type = 'FOREIGN KEY'
alter table {t} set partitioned by ("second")
create table {t}_c as select "second" as x from {t}; from {t}_c
create view {t}_v as select "second" as x from {t}; from {t}_v
create materialized view {t}_v as select id, "second" as x from {t}; from {t}_v
select k.* exclude ("right") from {t}
update {t} set k = {{'right': 7}} where id = 1
update {t} set k = struct_update(k, "right" := 7)
insert into {t} (id, k) values (3, {{'right': 7}})
create materialized view {t}_v as select id, k."right" as x from {t}; from {t}_v
""".strip().splitlines()


def twinned(text):
    return re.sub(rf"\b({'|'.join(TWINS)})\b", lambda found: TWINS[found[0]], text)


def values(value):
    if isinstance(value, dict):
        return [values(each) for each in value.values()]
    return value


def outcome(node, table, key, statements, spell):
    """The last result, and the table's rows and definition; None if a statement is refused."""
    columns = {"id": [1, 2], "first": [11, 12], "second": [21, 22], "n": [0, 0]}
    if re.search(r"\bk\b", statements):
        columns["k"] = [{spell("left"): 31 + row, spell("right"): 41 + row} for row in range(2)]
        if "second" not in statements:
            del columns["second"]
    if "third" in statements:
        columns["third"] = [51, 52]
    rows = pa.table({spell(name): column for name, column in columns.items()})
    create_table(node, table, rows.schema.with_metadata({"marble.add_columns": "true"}), [spell(each) for each in key if each in columns])
    write(node, table, rows)
    try:
        for statement in statements.split("; "):
            result = query(node, spell(statement).format(t=table))
    except REFUSED:
        return None
    stored = read(node, table)
    options = {name.decode(): value.decode() for name, value in (stored.schema.metadata or {}).items()}
    for name in {"marble.checks", "marble.unique", "marble.indexes"} & options.keys():
        options[name] = [each["columns"] for each in json.loads(options[name])]
    contents = [
        sorted(zip(*(map(values, column.to_pylist()) for column in each.columns), strict=True), key=repr)
        for each in (result, stored)
    ]
    return twinned(repr([contents, [(str(field), field.metadata) for field in stored.schema], sorted(options.items())]))


def failures(node, table, key, statements, may_refuse=True):
    wrong = []
    for number, statement in enumerate(statements):
        found = outcome(node, f"{table}_{number}", key, statement, twinned)
        if found is None and may_refuse:
            continue
        if found is None or found != outcome(node, f"{table}_{number}_distinct", key, statement, str):
            wrong.append(statement)
    return "\n".join(wrong)


def test_no_statement_acts_on_the_other_name(cluster, table):
    assert failures(cluster.nodes[0], table, ["id"], CONFUSABLE) == ""


@pytest.mark.parametrize("statements", [SUPPORTED[::6], pytest.param(SUPPORTED, marks=pytest.mark.slow)], ids=["some", "all"])
def test_statements_that_can_distinguish_the_names_succeed(cluster, table, statements):
    assert failures(cluster.nodes[0], table, ["id"], statements, may_refuse=False) == ""


@pytest.mark.slow
@pytest.mark.parametrize("key", [["id"], [], ["first", "second"], ["second"], ["first"]], ids=str)
def test_with_any_key_a_statement_is_right_or_refused(cluster, table, key):
    assert failures(cluster.nodes[0], table, key, CONFUSABLE + SUPPORTED + OTHERS) == ""


def test_the_refusal_advises_a_rename_that_works(cluster, table):
    node = cluster.nodes[0]
    write(node, table, pa.table({"t": [1], "T": [2]}))
    with pytest.raises(REFUSED, match='only in case.*"T_1"'):
        sql(node, f"insert into {table} select 3, 4")
    with pytest.raises(REFUSED, match="T_1"):
        sql(node, f'alter table {table} drop column "T"')
    sql(node, f'alter table {table} rename column "T_1" to other')
    assert read(node, table).to_pylist() == [{"t": 1, "other": 2}]


def test_an_update_of_many_keys_keeps_both_columns(cluster, table):
    assert failures(cluster.nodes[0], table, ["id"], ['update {t} set "first" = n + 1'], may_refuse=False) == ""
