"""Statements that replace all rows of `$t`, a table or view without a key, whose rows have the IDs 1 and 2."""

TABLE = ["create table $t (id int, n int)", "insert into $t values (1, 5), (2, 6)"]
REFRESH = "refresh materialized view $t"


def view(query="from $t_in", name="$t", refresh="incremental"):
    return f"create or replace materialized view {name} with (refresh = '{refresh}', refresh_interval = '1 day') as {query}"


BASE = [each.replace("$t", "$t_in") for each in TABLE]
SCALED = "select id, n * 100 as n from $t_in"

#: By name: the definitions, the statements, and whether those change the values of the rows.
CASES = {
    "using": (TABLE, ["alter table $t alter n type bigint using n * 100"], True),
    "same type": (TABLE, ["alter table $t alter n type int using n + 1"], True),
    "same values": (TABLE, ["alter table $t alter n type bigint using n + 0"], False),
    "dropped column": (TABLE, ["alter table $t drop n"], False),
    "added column": (TABLE, ["alter table $t add m int default 3"], False),
    "replaced table": (TABLE, ["create or replace table $t as select id, -n as n from $t"], True),
    "partitioned": ([f"{TABLE[0]} partitioned by (*)", TABLE[1]], ["alter table $t alter n type int using -n"], True),
}
for mode in "incremental", "full":
    single = [*BASE, view(refresh=mode)]
    chain = [*BASE, view(name="$t_mid", refresh=mode), view("from $t_mid")]
    CASES |= {
        f"{mode} view replaced": (single, [view(SCALED, refresh=mode), REFRESH], True),
        f"{mode} view kept": (single, [view("select id, n + 0 as n from $t_in", refresh=mode), REFRESH], False),
        f"{mode} view of replaced table": (single, [f"create or replace table $t_in as {SCALED}", REFRESH], True),
        f"{mode} upstream view replaced": (chain, [view(SCALED, "$t_mid", mode), REFRESH], True),
    }

#: By name: the definitions, and statements that bring the rows back in a way that a sink cannot tell from new rows.
RELOADS = {
    "reload": (TABLE, ["truncate $t", TABLE[1]]),
    "new keys": (
        ["create table $t_in (id int primary key, n int)", BASE[1], view("select id, sum(n)::int as n from $t_in group by id")],
        [view("select -id as id, sum(n)::int as n from $t_in group by 1"), REFRESH],
    ),
    "rewritten before the sink began": (
        [*BASE, view(refresh="full"), "truncate $t_in", "insert into $t_in values (1, 500), (2, 600)"],
        [REFRESH],
    ),
}
