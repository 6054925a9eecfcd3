"""Runs a tool against three nodes: `python_tools.py dbt|dbt_cases|dbt_merge|dbt_suite|dbt_views|dlt|ibis|superset FOLDER`.

test_python_tools.py starts it in a network namespace. Each tool runs its recipe, loses the first node, and does more.
"""

import datetime
import decimal
import json
import os
import shlex
import shutil
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import marbledb
import recipes


def rows(db, query):
    return [tuple(each.values()) for each in db.sql(query).to_pylist()]


def write_files(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


def incremental(config, columns="*"):
    return f"{{{{ config(materialized='incremental', {config}) }}}} select {columns} from {{{{ ref('events') }}}}"


DBT_FILES = {
    "seeds/events.csv": "id,Kind,amount,at_day\n1,it's; --,1.5,2026-01-31\n2,b,,\n2,b,3,\n,c,4,\n",
    "models/appended.sql": incremental("incremental_strategy='append'"),
    "models/replaced.sql": incremental("unique_key=['id', 'kind'], incremental_strategy='delete+insert'"),
    "models/guarded.sql": incremental("unique_key='id', incremental_predicates=['amount > 2']"),
    "models/widened.sql": incremental("on_schema_change='sync_all_columns'", "id, {{ var('column', 'kind') }}"),
    "models/changing.sql": """
        {{ config(materialized=var('kind', 'view'), pre_hook=before_begin("select ';'; select 2 -- ;")) }}
        select {{ dbt.dateadd('day', 1, 'at_day') }} as next, {{ dbt.datediff('at_day', "'2026-03-01'", 'month') }} as n
        from {{ ref('events') }} where id = 1 -- a comment""",
    "models/keyed.sql": """
        {{ config(materialized='table', indexes=[{'columns': ['total']}]) }}
        select id, count(*) + {{ var('extra', 0) }} as total from {{ ref('events') }} where id > 0 group by id""",
    "snapshots/history.sql": """
        {% snapshot history %} {{ config(unique_key='id', strategy='check', check_cols='all') }}
        select * from {{ source('main', 'trades') }} {% endsnapshot %}""",
    "models/keyed.yml": """
models:
  - name: keyed
    config: {contract: {enforced: true}}
    columns:
      - {name: id, data_type: bigint, constraints: [{type: primary_key}]}
      - {name: total, data_type: bigint, constraints: [{type: check, expression: total < 10}]}
unit_tests:
  - name: counts
    model: keyed
    given: [{input: ref('events'), rows: [{id: 1}, {id: 1}]}]
    expect: {rows: [{id: 1, total: 2}]}
""",
}


def run_dbt(cluster, db):
    from dbt.cli.main import dbtRunner

    def dbt(command, succeeds=True):
        result = dbtRunner().invoke([*shlex.split(command), "--no-version-check"])
        assert result.success == succeeds, result.exception or command
        return result.result

    exec(recipes.blocks("Python tools", "python")[0], {})
    # The first line of each block is a comment with the name of its file.
    write_files({each.split()[1]: each for each in recipes.blocks("dbt", "(?:yaml|sql)")})
    for line in recipes.blocks("dbt", "sh")[0].splitlines():
        dbt(line.removeprefix("dbt "))
    assert rows(db, "from analytics.prices order by id") == [(1, 9.5), (2, 7.25)]
    (model,) = json.loads(Path("target/catalog.json").read_text())["nodes"].values()
    assert (model["metadata"]["type"], model["columns"]["price"]["type"]) == ("BASE TABLE", "DOUBLE"), model

    write_files(DBT_FILES)
    dbt("build")
    assert rows(db, "select next::date, n from analytics.changing") == [(datetime.date(2026, 2, 1), 2)]
    cluster.nodes[0].kill()
    db.write("trades", {"id": [2, 3], "price": [1.0, 2.0]})
    write_files({"seeds/events.csv": "id,Kind,amount,at_day\n2,b,5,\n2,b,6,\n3,d,7,\n,c,8,\n"})
    dbt("build --vars '{kind: table, column: amount}'")
    assert rows(db, "from analytics.prices order by id") == [(1, 9.5), (2, 1.0), (3, 2.0)]
    for model, amounts in {
        "appended": [1.5, 3, 4, 5, 6, 7, 8, None],
        "replaced": [1.5, 4, 5, 6, 7, 8],
        "guarded": [1.5, 4, 5, 6, 7, 8, None],
        "widened": [5, 6, 7, 8, None, None, None, None],
    }.items():
        assert db.sql(f"select amount from analytics.{model} order by 1")[0].to_pylist() == amounts, model
    assert rows(db, "select id, price from analytics.history where dbt_valid_to is not null") == [(2, 7.25)]
    tables = {each["name"]: each for each in db.tables()}
    assert "analytics.changing" in tables and tables["analytics.keyed"]["primary_key"] == ["id"]
    assert not [each for each in tables if "__dbt" in each]

    # A model or a seed that fails leaves its table as it was.
    write_files({"seeds/events.csv": "id,Kind,amount,at_day\nnone,b,5,\n"})
    dbt("build --select events", succeeds=False)
    dbt("run --select keyed --vars '{extra: 10}'", succeeds=False)
    assert rows(db, "select count(*) from analytics.events") == [(4,)]
    assert rows(db, "from analytics.keyed order by id") == [(2, 2), (3, 1)]

    send, interrupted = marbledb._statements.Statement.send, []

    def interrupt(statement, *arguments, **options):
        result = send(statement, *arguments, **options)
        if statement.kind.name != "QUERY" and statement.text not in interrupted:
            interrupted.append(statement.text)
            raise marbledb.OutcomeUnknownError("interrupted")
        return result

    # A definition is repeated, but an INSERT is not.
    marbledb._statements.Statement.send = interrupt
    dbt("run --select replaced changing --full-refresh")
    dbt("run --select appended", succeeds=False)
    assert rows(db, "select (select count(*) from analytics.replaced), count(*) from analytics.appended") == [(4, 12)]


def run_dbt_views(cluster, db):
    import dbt_views

    for scenario in dbt_views.SCENARIOS:
        scenario(dbt_views.Project(db))


def run_dbt_merge(cluster, db):
    """Updates five million rows and inserts five million in one MERGE, which loses the leader while it stages them."""
    from dbt.cli.main import dbtRunner
    from rig.commits import last_index, logged
    from rig.processes import wait_until

    def dbt(node):
        target = {"type": "marbledb", "nodes": node.endpoint}
        write_files({"profiles.yml": json.dumps({"shop": {"target": "dev", "outputs": {"dev": target}}})})
        result = dbtRunner().invoke(["run", "--no-version-check"])
        assert result.success, result.exception or result.result[0].message
        return result.result[0].adapter_response

    model = """
        {{ config(materialized='incremental', incremental_strategy='merge', unique_key='id') }}
        select range as id,
        {% if is_incremental() %} range * 3 as v from range(1000000, 11000000)
        {% else %} -range as v from range(6000000) {% endif %}"""
    write_files({"dbt_project.yml": "name: shop\nprofile: shop", "models/facts.sql": model})
    dbt(cluster.nodes[0])
    gateway, observer = cluster.followers()
    with ThreadPoolExecutor(1) as pool:
        merging = pool.submit(dbt, gateway)

        def wait_for(condition, description):
            found = wait_until(lambda: merging.done() or condition(), 300, description)
            assert not merging.done(), f"dbt returned {merging.result()} before {description}"
            return found

        # Any staging table after dbt's temporary table belongs to the MERGE.
        wait_for(lambda: any("__dbt_tmp" in each["name"] for each in db.tables()), "the source table exists")
        start = last_index(observer)
        staging = wait_for(lambda: logged(observer, "create_table", start), "a staging table exists")[0]["table"]
        assert "marble.staging." in staging
        wait_for(lambda: staging in [row["table"] for row in logged(observer, "upsert", start)], "rows are staged")
        victim = cluster.leader()
        assert victim is not gateway, "the leader changed before the kill"
        victim.kill()
        cluster.leader()
        assert not logged(gateway, "prepare_commit", start), "staging finished before the kill"
        assert merging.result()["rows_affected"] == 10_000_000

    wait_until(victim.start().is_serving, 120, "the killed node serves again")
    query = """select count(*), count(distinct id), min(id), max(id), count(*) filter (v = if(id < 1000000, -id, id * 3))
        from facts"""
    for node in cluster.nodes:
        with marbledb.connect(node.endpoint) as connection:
            assert rows(connection, query) == [(11_000_000, 11_000_000, 0, 10_999_999, 11_000_000)], node.endpoint
            assert [each["name"] for each in connection.tables()] == ["facts"]


def run_with_dbt_fixtures(name):
    """PYTEST_ADDOPTS can select tests."""
    import pytest
    from dbt_common.clients.jinja import MacroFuzzEnvironment

    # Each of several hundred invocations would compile the same macros again.
    original, compiled = MacroFuzzEnvironment.compile, {}

    def compile_once(environment, *arguments):
        key = type(environment), *arguments
        if key not in compiled:
            compiled[key] = original(environment, *arguments)
        return compiled[key]

    MacroFuzzEnvironment.compile = compile_once
    # A copy is out of the reach of this folder's conftest.py and pytest.ini.
    suite = shutil.copy(Path(__file__).with_name(name), Path.cwd())
    assert pytest.main(["-p", "dbt.tests.fixtures.project", "--quiet", "--tb=short", "--disable-warnings", suite]) == 0


def run_dbt_suite(cluster, db):
    run_with_dbt_fixtures("dbt_suite.py")


def run_dbt_cases(cluster, db):
    run_with_dbt_fixtures("dbt_cases.py")


def run_dlt(cluster, db):
    import dlt

    variables = recipes.run_recipe("dlt")
    pipeline = variables["pipeline"]
    assert rows(db, "select id, name from shop.customers") == [(1, "Ann")]
    cluster.nodes[0].kill()
    at = datetime.datetime(2026, 1, 31, 12, tzinfo=datetime.UTC)
    price = decimal.Decimal("1.25")
    first = [{"id": 1, "n": 1, "tags": ["a"], "at": at, "price": price, "raw": b"\xff"}, {"id": 2, "n": 2, "tags": ["b"]}]
    second = [{"id": 2, "n": 3, "tags": ["c", "d"], "added": True, "document": {"a": [1]}}]
    for disposition, numbers, tags in ("replace", [3], "cd"), ("append", [1, 2, 3], "abcd"), ("merge", [1, 3], "acd"):
        for data in first, second:
            options = {"primary_key": "id", "columns": {"document": {"data_type": "json"}}}
            pipeline.run(data, table_name=f"{disposition}d", write_disposition=disposition, **options)
        assert db.sql(f"select n from shop.{disposition}d order by n")[0].to_pylist() == numbers
        assert rows(db, f"select string_agg(value, '' order by value) from shop.{disposition}d__tags") == [(tags,)]
    assert rows(db, 'select "at", price, raw, document.a[0]::int from shop.merged order by id') == [
        (at, price, b"\xff", None),
        (None, None, None, 1),
    ]
    # More than a transaction holds.
    large = [{"id": each, "text": f"{each:010000}"} for each in range(2400)]
    pipeline.run(large, table_name="large")
    destination = dlt.destinations.sqlalchemy(variables["url"], engine_kwargs={"isolation_level": "AUTOCOMMIT"})
    pipeline = dlt.pipeline("shop", destination=destination, dataset_name="shop")
    pipeline.run(large, table_name="large", write_disposition="merge", primary_key="id")
    assert rows(db, "select count(distinct text), count(*) from shop.large") == [(2400, 2400)]

    rates = [{"rate": decimal.Decimal("0.000000000123")}]
    pipeline.run(rates, table_name="hinted", columns={"rate": {"data_type": "decimal", "precision": 38, "scale": 12}})
    assert db.sql("select rate from shop.hinted").to_pylist() == rates
    pipeline.run([{"rate": decimal.Decimal(1) / 3}], table_name="rounded")
    assert rows(db, "select rate from shop.rounded") == [(decimal.Decimal("0.333333333"),)]


def run_ibis(cluster, db):
    import ibis
    import pandas
    from ibis.common.exceptions import TableNotFound

    variables = recipes.run_recipe("Ibis")
    con, trades = variables["con"], variables["trades"]
    assert rows(db, "from cheap") == [(2, 7.25)]
    names = ibis.memtable({"id": [1, 2], "name": ["it's", None], "tags": [[1], None]})
    joined = trades.join(names, "id").order_by("id")
    assert joined.to_pyarrow().to_pydict()["name"] == ["it's", None]
    cluster.nodes[0].kill()
    assert joined.execute()["tags"].tolist() == [[1], None]
    assert trades.price.sum().execute() == 16.75
    assert trades.mutate(rank=ibis.rank().over(order_by="price")).order_by("id")["rank"].to_list() == [1, 0]
    assert trades.cache().count().execute() == 2
    assert con.sql("select 1.5::decimal(3, 1) as x").x.execute().tolist() == [decimal.Decimal("1.5")]

    large, rate = 1_790_000_000_999_999_999, decimal.Decimal("0.000123")
    numbers = con.create_table("numbers", pandas.DataFrame({"n": [large], "rate": [rate]}))
    for expression, expected in (
        (numbers.n // 10**9, large // 10**9),
        ((1 - numbers.n) // 7, (1 - large) // 7),
        (numbers.rate // decimal.Decimal("0.000041"), 3),
        (numbers.rate.cast("string").cast("decimal"), rate),
        (numbers.rate + rate, 2 * rate),
        (numbers.rate < rate + decimal.Decimal("1e-20"), True),
    ):
        assert expression.execute().tolist() == expression.to_list() == [expected], con.compile(expression)

    con.create_database("lab")
    assert con.list_databases(like="^(lab|main)$") == ["lab", "main"]
    copy = con.create_table("copy", pandas.DataFrame({"id": [1], "price": [1.0]}), database="lab")
    con.insert("copy", trades.filter(trades.id == 2), database="lab")
    con.upsert("copy", pandas.DataFrame({"id": [2, 3], "price": [2.0, 3.0]}), on="id", database="lab")
    assert con.create_view("total", copy.aggregate(n=copy.price.sum()), database="lab").n.to_list() == [6.0]
    con.raw_sql(f"create materialized view lab.peak as {con.compile(copy.aggregate(n=copy.price.max()))}")
    assert con.list_tables(database="lab") == ["copy", "peak", "total"]
    assert con.table("peak", database="lab").n.to_list() == [3.0]
    con.raw_sql("drop materialized view lab.peak")
    con.drop_view("total", database="lab")
    con.drop_table("copy", database="lab")
    con.drop_database("lab")
    empty = con.create_table("empty", schema={"id": "!int32", "token": "uuid"})
    assert empty.schema() == ibis.schema({"id": "!int32", "token": "uuid"}) and empty.execute().empty
    try:
        con.table("copy", database="lab")
        raise AssertionError("the table still exists")
    except TableNotFound:
        pass
    assert "trades" in ibis.connect("marbledb://localhost:5001?nodes=localhost:5002&timeout=30").list_tables()


SUPERSET_CONFIG = """
SECRET_KEY = "only for this test, and long enough for Superset"
SQLALCHEMY_DATABASE_URI = "sqlite:///{folder}/superset.db?check_same_thread=false"
WTF_CSRF_ENABLED = TALISMAN_ENABLED = False
"""


def run_superset(cluster, db):
    write_files({"superset_config.py": SUPERSET_CONFIG.format(folder=Path.cwd())})
    os.environ["SUPERSET_CONFIG_PATH"] = str(Path("superset_config.py").resolve())
    import superset
    from flask_appbuilder import Model
    from sqlalchemy import event
    from superset.app import create_app

    app = create_app()
    with app.app_context():
        # Superset commits each of its permissions by itself.
        event.listen(superset.db.engine, "checkout", lambda sqlite, *_: sqlite.execute("pragma synchronous = off"))
        Model.metadata.create_all(superset.db.engine)
        superset.appbuilder.add_permissions(update_perms=True)
        superset.security_manager.sync_role_definitions()
        admin = superset.security_manager.find_role("Admin")
        superset.security_manager.add_user("admin", "A", "B", "admin@localhost", admin, "password")
    client = app.test_client()
    client.post("/login/", data={"username": "admin", "password": "password"})

    def api(path, **body):
        response = client.post(f"/api/v1/{path}", json=body) if body else client.get(f"/api/v1/{path}")
        assert response.status_code in (200, 201), (path, response.text)
        return response.json

    db.sql("create schema shop")
    db.sql("""create table shop.sales (
        id uuid primary key default uuid(), sold timestamp, day date, amount decimal(9, 2), kind enum('a', 'b%'),
        extra json, tags varchar[], point struct(x int))""")
    db.sql("create index by_day on shop.sales (day)")
    db.sql("""insert into shop.sales (sold, day, amount, kind)
        select t, t, 1.5, 'b%' from range('2026-01-30'::timestamp, '2026-02-03', interval 1 day) r(t)""")
    db.sql("create view shop.large as from shop.sales where amount > 1")

    (uri,) = recipes.blocks("Superset", "text")
    assert "MarbleDB" in [each["name"] for each in api("database/available/")["databases"]]
    api("database/test_connection/", sqlalchemy_uri=uri.strip())
    database = api("database/", database_name="MarbleDB", sqlalchemy_uri=uri.strip(), allow_dml=True)["id"]
    cluster.nodes[0].kill()
    assert {"main", "shop"} <= set(api(f"database/{database}/schemas/")["result"])
    tables = api(f"database/{database}/tables/?q=(schema_name:shop)")["result"]
    assert [(each["value"], each["type"]) for each in tables] == [("large", "view"), ("sales", "table")]
    metadata = api(f"database/{database}/table_metadata/?name=sales&schema=shop")
    assert metadata["columns"][0]["type"] == "UUID" and "by_day" in [x["name"] for x in metadata["indexes"]]

    def sql_lab(statement):
        return api("sqllab/execute/", database_id=database, sql=statement, runAsync=False, queryLimit=10)["data"]

    assert len(sql_lab(metadata["selectStar"])) == 4
    sql_lab("update shop.sales set amount = 2 where day = '2026-02-02'")
    assert sql_lab("from shop.sales select count(*) as n where amount = 2 group by all") == [{"n": 1}]

    for table, column in ("sales", "sold"), ("large", "day"):
        dataset = api("dataset/", database=database, schema="shop", table_name=table)["id"]
        axis = {"columnType": "BASE_AXIS", "sqlExpression": column, "label": column, "expressionType": "SQL"}
        query = {
            "columns": [axis | {"timeGrain": "P1M"}],
            "metrics": [{"expressionType": "SIMPLE", "aggregate": "SUM", "column": {"column_name": "amount"}, "label": "n"}],
            "filters": [
                {"col": column, "op": "TEMPORAL_RANGE", "val": "2026-01-31 : 2026-03-01"},
                {"col": "kind", "op": "IN", "val": ["b%"]},
            ],
            "orderby": [["n", True]],
        }
        (result,) = api("chart/data", datasource={"id": dataset, "type": "table"}, queries=[query])["result"]
        assert [float(each["n"]) for each in result["data"]] == [1.5, 3.5], result

    check_sqlalchemy_1(uri.strip())


def check_sqlalchemy_1(uri):
    import sqlalchemy as sa

    assert sa.__version__.startswith("1.4")
    engine = sa.create_engine(uri, isolation_level="SERIALIZABLE", future=True)
    table = sa.Table("t", sa.MetaData(), sa.Column("n", sa.Integer, unique=True), sa.Column("document", sa.JSON))
    table.create(engine)
    with engine.connect() as connection:
        assert connection.get_isolation_level() == "SERIALIZABLE"
        connection.execute(table.insert(), {"n": 0})
    with engine.connect().execution_options(isolation_level="AUTOCOMMIT") as connection:
        connection.execute(table.insert(), [{"n": 1, "document": {"a": 2}}, {"n": 2, "document": None}])
    with engine.connect() as connection:
        assert not connection.connection.autocommit
        query = sa.select(table.c.document["a"].as_integer()).where(table.c.n.in_([0, 1]))
        assert connection.execute(query).all() == [(2,)]
        sales = sa.Table("sales", sa.MetaData(), schema="shop", autoload_with=connection)
        assert connection.execute(sales.select()).first().id.version == 4


if __name__ == "__main__":
    with recipes.cluster_of_the_manual(sys.argv[2]) as running:
        globals()[f"run_{sys.argv[1]}"](running, marbledb.connect(running.endpoints))
