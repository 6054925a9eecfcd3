"""Partitioned tables in SQL, in ADBC's bulk ingestion, and in `marble import` and `marble export`."""

import subprocess
from concurrent.futures import ThreadPoolExecutor

import adbc_driver_flightsql.dbapi as adbc
import pyarrow as pa
import pytest
from pyarrow import flight
from rig.client import act, create_table, read, read_system, write
from rig.processes import binary
from rig.sql import query

REFUSED = (pa.ArrowException, flight.FlightError)
PARTITION_BY = b"marble.partition_by"
COLUMNS = "(region int, id int, amount int, primary key (region, id))"
SALES = [(region, number, 100) for region in range(20) for number in range(3)]

pytestmark = pytest.mark.cluster(size=2)


def tuples(table):
    return list(zip(*[column.to_pylist() for column in table.columns], strict=True))


def sql(node, statement, *params, **others):
    return tuples(query(node, statement, *params, **others))


def tables(node):
    return {each["name"]: each for each in act(node, "tables")["tables"]}


def keys(node, table):
    """The primary key and the partition key."""
    listed = tables(node)[table]
    return listed["primary_key"], listed["partition_by"]


def shard_rows(node):
    """The row count of each shard, after a linearizable call has brought the node up to date."""
    tables(node)
    return read_system(node, "shards").sort_by("shard")["rows"].to_pylist()


def shards_grown(node, before):
    after = shard_rows(node)
    return sum(new > old for old, new in zip(before or [0] * len(after), after, strict=True))


@pytest.fixture
def node(cluster):
    """The follower, so that statements are forwarded."""
    return cluster.followers()[0]


@pytest.fixture
def sales(node, table):
    sql(node, f"create table {table} {COLUMNS} partitioned by (region)")
    sql(node, f"insert into {table} select range // 3, range % 3, 100 from range(60)")
    return table


@pytest.fixture
def regions(node, table):
    """An ordinary table."""
    sql(node, f"create table {table}_regions (region int primary key, budget int)")
    sql(node, f"insert into {table}_regions select range, 1000 from range(20)")
    return f"{table}_regions"


# Creating tables


def test_the_first_partitioned_table_can_be_created_in_a_transaction_on_a_follower(make_cluster):
    node = make_cluster(size=2).followers()[0]
    with adbc.connect(node.location) as connection, connection.cursor() as cursor:
        cursor.execute(f"create table sales {COLUMNS} partitioned by (region)")
        cursor.executemany("insert into sales values (?, ?, ?)", SALES)
        connection.commit()
    assert keys(node, "sales") == (["region", "id"], ["region"])
    assert tuples(read(node, "sales")) == SALES
    assert shards_grown(node, []) > 1


@pytest.mark.parametrize(
    ("definition", "key", "partition_key"),
    [
        (f"{COLUMNS} PARTITIONED BY (region)", ["region", "id"], ["region"]),
        (f'{COLUMNS} partitioned /* by (amount) */ by (ID, "Region");', ["region", "id"], ["region", "id"]),
        (f"{COLUMNS} with (partition_by = 'ID')", ["region", "id"], ["id"]),
        ('("a ""b"")" text primary key) partitioned by ("A ""b"")")', ['a "b")'], ['a "b")']),
        ('("a,b" int, c int, primary key ("a,b", c)) partitioned by (c)', ["a,b", "c"], ["c"]),
        ("(a int) partitioned by (*)", [], ["*"]),
        ("(a int) with (partition_by = '*')", [], ["*"]),
        ("(x) partitioned by (*) as select 1 with no data", [], ["*"]),
        ('("partitioned by (a)" int) -- partitioned by (*)', [], None),
        ("as select 'partitioned by (*)' as partitioned", [], None),
    ],
)
def test_a_table_gets_the_partition_key_that_the_statement_specifies(node, table, definition, key, partition_key):
    sql(node, f"create table {table} {definition}")
    assert keys(node, table) == (key, partition_key)


def test_if_not_exists_keeps_the_table(node, sales):
    sql(node, f"create table if not exists {sales} (a int) partitioned by (*)")
    assert keys(node, sales) == (["region", "id"], ["region"])
    assert tuples(read(node, sales)) == SALES


def test_a_replacement_has_only_the_partition_key_that_it_specifies(node, sales):
    sql(node, f"create or replace table {sales} partitioned by (*) as from {sales} where id = ?", 1)
    assert keys(node, sales) == ([], ["*"])
    assert sorted(tuples(read(node, sales))) == SALES[1::3]
    sql(node, f"create or replace table {sales} as from {sales}")
    assert keys(node, sales) == ([], None)
    assert sorted(tuples(read(node, sales))) == SALES[1::3]
    sql(node, f"create or replace table {sales} {COLUMNS} partitioned by (id)")
    assert keys(node, sales) == (["region", "id"], ["id"])
    assert read(node, sales).num_rows == 0


def test_results_and_copies_do_not_carry_the_partition_key(node, sales):
    for statement in [
        f"select * from {sales}",
        f"select * from {sales} where region = 1 and id = 1",
        f"update {sales} set amount = 100 where region = 1 and id = 1 returning *",
    ]:
        assert PARTITION_BY not in (query(node, statement).schema.metadata or {}), statement
    sql(node, f"create table {sales}_copy as select * from {sales}")
    assert keys(node, f"{sales}_copy") == ([], None)
    assert PARTITION_BY not in (read(node, f"{sales}_copy").schema.metadata or {})


def test_a_table_that_is_read_and_written_with_its_schema_keeps_both_keys(node, sales):
    write(node, f"{sales}_copy", read(node, sales))
    assert keys(node, f"{sales}_copy") == (["region", "id"], ["region"])


# Rows

CHANGES = [
    ("insert into {t} values (50, 0, 1), (51, 0, 2), (52, 0, 3)",),
    ("insert into {t} values (?, ?, ?)", 53, 0, 4),
    ("insert or replace into {t} select range, 2, range from range(15, 25)",),
    ("insert into {t} select range, 0, 5 from range(18, 22) on conflict do nothing",),
    ("insert into {t} select range, 1, 7 from range(18, 22) on conflict do update set amount = amount + 7",),
    ("update {t} set amount = amount + ? where region = ? and id = ?", 5, 3, 1),
    ("update {t} set amount = amount * 2 where id = 2 returning region, amount",),
    ("update {t} set amount = budget from {regions} r where r.region = {t}.region and id = 0 and r.region < 9",),
    ("delete from {t} where region = ? and id = ?", 4, 1),
    ("delete from {t} where region = 4 and id = 99",),
    ("delete from {t} where region in (5, 6) or amount = 7 returning *",),
    ("insert into {t} select region + 100, id, amount from {t} where id = 1",),
    ("select amount from {t} where region = ? and id = ?", 3, 1),
    ("select * from {t} where region = 7",),
    ("select * from {t} where region between 7 and 9 and id = 2",),
    ("select count(*) from {t}",),
    ("select region, sum(amount), max(budget) from {t} join {regions} using (region) group by region",),
    ("select a.region, b.id from {t} a join {t} b on a.region + 100 = b.region",),
]


@pytest.mark.parametrize("in_transaction", [False, True])
def test_statements_have_the_same_results_as_on_an_ordinary_table(cluster, node, sales, regions, in_transaction):
    ordinary = f"{sales}_ordinary"
    sql(node, f"create table {ordinary} {COLUMNS}")
    sql(node, f"insert into {ordinary} from {sales}")
    options = {"transaction": sql(node, "begin")[0][0]} if in_transaction else {}
    for statement, *params in CHANGES:
        found, expected = (
            sorted(sql(node, statement.format(t=each, regions=regions), *params, **options))
            for each in (sales, ordinary)
        )
        assert found == expected != [], statement
    if in_transaction:
        assert tuples(read(node, sales)) == SALES
        sql(node, "commit", **options)
    for each in cluster.nodes:
        assert tuples(read(each, sales)) == tuples(read(each, ordinary)) != SALES


def test_rows_written_by_sql_and_by_do_put_replace_each_other(node, sales):
    rows = read(node, sales)
    write(node, sales, rows.set_column(2, "amount", pa.array([1] * 60, pa.int32())))
    assert sql(node, f"select count(*), sum(amount) from {sales}") == [(60, 60)]
    assert sql(node, f"update {sales} set amount = 100") == [(60,)]
    assert tuples(read(node, sales)) == SALES


def test_a_table_without_a_key_keeps_duplicates(node, table):
    sql(node, f"create table {table} partitioned by (*) as select range::int as n from range(5000)")
    for _ in range(3):
        sql(node, f"insert into {table} values (1), (1)")
    assert sql(node, f"select count(*), count(*) filter (n = 1) from {table}") == [(5006, 7)]
    transaction = sql(node, "begin")[0][0]
    assert sql(node, f"delete from {table}", transaction=transaction) == [(5006,)]
    sql(node, f"insert into {table} values (9)", transaction=transaction)
    sql(node, "commit", transaction=transaction)
    assert tuples(read(node, table)) == [(9,)]
    assert keys(node, table) == ([], ["*"])


@pytest.mark.parametrize("statement", ["truncate", "delete from"])
def test_an_emptied_table_stays_partitioned(node, sales, statement):
    assert sql(node, f"{statement} {sales}") == [(60,)]
    assert read(node, sales).num_rows == 0
    assert keys(node, sales) == (["region", "id"], ["region"])
    before = shard_rows(node)
    sql(node, f"insert into {sales} select range, 0, 0 from range(20)")
    assert shards_grown(node, before) > 1


# Transactions


@pytest.mark.parametrize("changed", ["sales", "regions"])
def test_a_conflict_on_either_table_discards_the_changes_of_both(cluster, node, sales, regions, changed):
    transaction = sql(node, "begin")[0][0]
    sql(node, f"update {sales} set amount = amount + 1", transaction=transaction)
    sql(node, f"update {regions} set budget = budget - 3", transaction=transaction)
    if changed == "sales":
        write(cluster.leader(), sales, pa.table({"region": [7], "id": [1], "amount": [100]}))
    else:
        write(cluster.leader(), regions, pa.table({"region": [7], "budget": [1000]}))
    with pytest.raises(REFUSED, match="ABORTED"):
        sql(node, "commit", transaction=transaction)
    assert tuples(read(node, sales)) == SALES
    assert sql(node, f"select distinct budget from {regions}") == [(1000,)]


def test_a_transaction_keeps_its_snapshot_and_does_not_conflict_with_other_keys(node, sales):
    transaction = sql(node, "begin")[0][0]
    sql(node, f"update {sales} set amount = amount + 1 where region = 1 and id = 1", transaction=transaction)
    reader = sql(node, "begin")[0][0]
    assert sql(node, f"select sum(amount) from {sales}", transaction=reader) == [(6000,)]
    write(node, sales, pa.table({"region": range(20), "id": [2] * 20, "amount": [0] * 20}))
    sql(node, "commit", transaction=transaction)
    assert sql(node, f"select sum(amount) from {sales}", transaction=reader) == [(6000,)]
    sql(node, "rollback", transaction=reader)
    assert sql(node, f"select sum(amount) from {sales}") == [(4001,)]


def test_concurrent_transfers_between_the_tables_keep_the_total(cluster, node, sales, regions):
    total = f"select (select sum(amount) from {sales}) + (select sum(budget) from {regions})"

    def transfer(node):
        committed = 0
        while committed < 4:
            transaction = sql(node, "begin")[0][0]
            try:
                sql(node, f"update {sales} set amount = amount + 1 where id = 0", transaction=transaction)
                sql(node, f"update {regions} set budget = budget - 20 where region = 0", transaction=transaction)
                sql(node, "commit", transaction=transaction)
                committed += 1
            except REFUSED as error:
                assert "ABORTED" in str(error)
                sql(node, "rollback", transaction=transaction)
            assert sql(node, total) == [(26000,)]

    with ThreadPoolExecutor(2) as pool:
        list(pool.map(transfer, cluster.nodes))
    assert sql(node, f"select distinct amount from {sales} where id = 0") == [(108,)]


# Schema changes


def assert_found_by_key(node, table, column):
    """A lookup and an upsert reach the shard that has the row."""
    for region in range(20):
        assert sql(node, f"select id from {table} where {column} = {region} and id = 1") == [(1,)]
    write(node, table, read(node, table))
    assert read(node, table).num_rows == 60


def test_columns_are_added_and_dropped(node, sales):
    sql(node, f"alter table {sales} add column note text default 'none'")
    sql(node, f"alter table {sales} drop column amount")
    assert keys(node, sales) == (["region", "id"], ["region"])
    assert tuples(read(node, sales)) == [(region, number, "none") for region, number, _ in SALES]
    assert_found_by_key(node, sales, "region")
    with pytest.raises(REFUSED, match="can't be dropped"):
        sql(node, f"alter table {sales} drop column region")


def test_the_partition_key_follows_a_renamed_column_and_table(node, sales):
    sql(node, f"alter table {sales} rename column region to area")
    sql(node, f"alter table {sales} rename to {sales}_renamed")
    assert keys(node, f"{sales}_renamed") == (["area", "id"], ["area"])
    rows = read(node, f"{sales}_renamed")
    assert (tuples(rows), rows.schema.metadata[PARTITION_BY]) == (SALES, b"area")
    assert_found_by_key(node, f"{sales}_renamed", "area")


def test_a_partition_column_moves_when_an_earlier_column_is_dropped(node, table):
    sql(node, f"create table {table} (note text, region int, id int, primary key (id, region)) partitioned by (region)")
    sql(node, f"insert into {table} select 'x', range // 3, range % 3 from range(60)")
    sql(node, f"alter table {table} drop column note")
    assert_found_by_key(node, table, "region")


def test_rows_are_found_after_the_type_of_the_partition_column_has_changed(node, sales):
    sql(node, f"alter table {sales} alter column region type bigint")
    assert tuples(read(node, sales)) == SALES
    assert_found_by_key(node, sales, "region")


@pytest.mark.parametrize(
    ("action", "words"),
    [
        ("set partitioned by (id)", "already partitioned by.*new table"),
        ("set (partition_by = 'id')", "already partitioned by.*new table"),
        ("reset partitioned by", "RESET PARTITIONED BY isn't supported"),
        ('rename column region to "a,b"', "partition"),
        ('rename column region to "*"', "partition"),
    ],
)
def test_the_partition_key_cannot_be_changed(node, sales, action, words):
    with pytest.raises(REFUSED, match=words):
        sql(node, f"alter table {sales} {action}")
    assert keys(node, sales) == (["region", "id"], ["region"])


def test_an_ordinary_table_is_partitioned_and_keeps_its_rows(node, table):
    sql(node, f"create table {table} {COLUMNS}")
    sql(node, f"insert into {table} select range // 3, range % 3, 100 from range(60)")
    before = shard_rows(node)
    sql(node, f"alter table {table} set partitioned by (Region)")
    assert keys(node, table) == (["region", "id"], ["region"])
    assert shards_grown(node, before) > 1
    assert tuples(read(node, table)) == SALES
    assert_found_by_key(node, table, "region")
    sql(node, f"alter table if exists {table}_missing set partitioned by (id)")


@pytest.mark.parametrize(
    ("body", "words"),
    [
        ({"partition_by": "budget"}, "not in the primary key"),
        ({"partition_by": "*"}, "without a primary key"),
        ({"partition_by": ["region"]}, "must be a string"),
        ({"partition_by": "region", "rename_to": "other"}, "can't be combined"),
    ],
)
def test_an_invalid_partition_key_leaves_the_table_ordinary(node, regions, body, words):
    with pytest.raises(REFUSED, match=words):
        act(node, "alter_table", {"table": regions, **body})
    assert keys(node, regions) == (["region"], None)


# Bulk ingestion


def numbers(start, **metadata):
    rows = pa.table({"id": range(start, start + 100), "n": [1] * 100})
    return rows.replace_schema_metadata({f"marble.{key}": value for key, value in metadata.items()})


def test_an_ingestion_takes_the_partition_key_from_its_schema(node, table):
    with adbc.connect(node.location, autocommit=True) as connection, connection.cursor() as cursor:
        before = shard_rows(node)
        assert cursor.adbc_ingest(table, numbers(0, primary_key="id", partition_by="id"), mode="create") == 100
        assert shards_grown(node, before) > 1
        assert cursor.adbc_ingest(table, numbers(50), mode="append") == 100
        assert keys(node, table) == (["id"], ["id"])
        assert read(node, table)["id"].to_pylist() == list(range(150))

        with pytest.raises(adbc.Error, match="partition"):
            cursor.adbc_ingest(table, numbers(0, primary_key="id", partition_by="n"), mode="replace")
        assert read(node, table).num_rows == 150
        cursor.adbc_ingest(table, numbers(0, partition_by="*"), mode="replace")
        assert (keys(node, table), read(node, table).num_rows) == (([], ["*"]), 100)
        cursor.adbc_ingest(table, numbers(0), mode="replace")
        assert keys(node, table) == ([], None)


@pytest.mark.parametrize("autocommit", [True, False])
def test_an_ingestion_with_another_partition_key_is_refused(node, table, autocommit):
    sql(node, f"create table {table} (id bigint, n bigint, primary key (id, n)) partitioned by (id)")
    with adbc.connect(node.location, autocommit=autocommit) as connection, connection.cursor() as cursor:
        cursor.execute(f"insert into {table} values (-1, 1)")
        with pytest.raises(adbc.Error, match="partition"):
            cursor.adbc_ingest(table, numbers(0, partition_by="n"), mode="append")
        cursor.adbc_ingest(table, numbers(100, partition_by="id"), mode="append")
        if not autocommit:
            assert read(node, table).num_rows == 0
            connection.commit()
    assert read(node, table)["id"].to_pylist() == [-1, *range(100, 200)]


# Import and export


@pytest.fixture
def marble(node, tmp_path):
    """Runs a command in a folder that has sales.csv, checks its exit code, and returns its report."""
    lines = ["region,id,amount", *(",".join(map(str, row)) for row in SALES)]
    (tmp_path / "sales.csv").write_text("\n".join(lines))

    def run(*arguments, code=0):
        command = [binary("marble"), *arguments, "--endpoint", node.endpoint]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == code, done.stderr
        return done.stderr

    return run


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        (["--key", "region,id", "--partition-by", "Region"], (["region", "id"], ["region"])),
        pytest.param(
            ["--key", "region,id", "--partition-by", "id,region"],
            (["region", "id"], ["region", "id"]),
            marks=pytest.mark.slow,
        ),
        (["--partition-by", "*"], ([], ["*"])),
    ],
)
def test_an_import_creates_a_partitioned_table_and_is_not_repeated(node, table, marble, options, expected):
    marble("import", table, "sales.csv", *options)
    assert keys(node, table) == expected
    assert "nothing was written" in marble("import", table, "sales.csv", *options)
    assert "nothing was written" in marble("import", table, "sales.csv")
    assert tuples(read(node, table)) == SALES


@pytest.mark.parametrize(
    ("options", "words"),
    [
        (["--partition-by", "region"], "specify --key"),
        (["--key", "region,id", "--partition-by", "amount"], "columns of the primary key"),
        (["--key", "region,id", "--partition-by", "id,id"], "each once"),
        (["--key", "region,id", "--partition-by", "*"], "columns of the primary key"),
    ],
)
def test_an_import_with_an_invalid_partition_key_creates_nothing(node, table, marble, options, words):
    assert words in marble("import", table, "sales.csv", *options, code=1)
    assert table not in tables(node)


def test_an_import_does_not_change_the_partitioning_of_a_table(node, sales, marble):
    assert 'is partitioned by "region"' in marble("import", sales, "sales.csv", "--partition-by", "id", code=1)
    sql(node, f"create or replace table {sales} {COLUMNS}")
    assert "is not partitioned" in marble("import", sales, "sales.csv", "--partition-by", "id", code=1)
    assert read(node, sales).num_rows == 0


def test_an_exported_arrow_file_restores_both_keys_unless_they_are_overridden(node, sales, marble):
    marble("export", sales, "sales.arrow")
    cases = [
        ([], (["region", "id"], ["region"]), "like the exported table"),
        (["--partition-by", "id"], (["region", "id"], ["id"]), ""),
        (["--partition-by", ""], (["region", "id"], None), ""),
        (["--key", ""], ([], None), "is not partitioned"),
    ]
    for number, (options, expected, note) in enumerate(cases):
        assert note in marble("import", f"{sales}_{number}", "sales.arrow", *options)
        assert keys(node, f"{sales}_{number}") == expected
        assert tuples(read(node, f"{sales}_{number}")) == SALES

    sql(node, f"create or replace table {sales} {COLUMNS}")
    marble("import", sales, "sales.arrow")
    assert (keys(node, sales), tuples(read(node, sales))) == ((["region", "id"], None), SALES)


@pytest.mark.parametrize("partition_key", [None, ["id"]])
def test_an_export_names_a_primary_key_that_is_not_in_the_schema(node, table, marble, partition_key):
    rows = numbers(0, partition_by="id") if partition_key else numbers(0)
    create_table(node, table, rows.schema, ["id"])
    write(node, table, rows)
    marble("export", table, "rows.arrow")
    marble("import", f"{table}_copy", "rows.arrow")
    assert keys(node, f"{table}_copy") == (["id"], partition_key)
