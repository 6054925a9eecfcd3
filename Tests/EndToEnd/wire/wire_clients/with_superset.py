"""Uses Superset's API as its pages do. The file `snippet` has the database's URI."""

import os
from pathlib import Path

from steps import step

CONFIGURATION = f"""
SECRET_KEY = "only for this test, and long enough for Superset"
SQLALCHEMY_DATABASE_URI = "sqlite:///{Path.cwd()}/superset.db?check_same_thread=false"
WTF_CSRF_ENABLED = TALISMAN_ENABLED = False
"""
RANGE = "2025-12-28T06:30:00 : 2026-03-02"
GRAINS = "PT1S PT5S PT30S PT1M PT5M PT10M PT15M PT30M PT1H P1D P1W P1M P3M P1Y".split()


def log_in():
    Path("superset_config.py").write_text(CONFIGURATION)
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
    browser = app.test_client()
    browser.post("/login/", data={"username": "admin", "password": "password"})
    return browser


def api(path, **body):
    response = client.post(f"/api/v1/{path}", json=body) if body else client.get(f"/api/v1/{path}")
    assert response.status_code in (200, 201), response.text
    return response.json


def describe(name):
    metadata = api(f"database/{database}/table_metadata/?name={name}&schema=public")
    return [(each["name"], each["type"]) for each in metadata["columns"]], metadata["primaryKey"].get("column_names")


def add_dataset(name, **options):
    created = api("dataset/", database=database, schema="public", table_name=name, **options)
    datasets[name] = created["id"]
    return [(each["column_name"], each["type"], each["is_dttm"]) for each in created["data"]["columns"]]


def metric(aggregate, column):
    return {"expressionType": "SIMPLE", "aggregate": aggregate, "column": {"column_name": column}, "label": aggregate}


def expression(sql):
    return {"expressionType": "SQL", "sqlExpression": sql, "label": "custom"}


def axis(column, grain):
    return expression(column) | {"columnType": "BASE_AXIS", "label": column, "timeGrain": grain}


def chart(dataset, time, columns, metrics, *filters, **options):
    filters = [{"col": col, "op": op, "val": val} for col, op, val in [(time, "TEMPORAL_RANGE", RANGE), *filters]]
    query = {"columns": columns, "metrics": metrics, "filters": filters, "orderby": [[each, True] for each in columns]}
    source = {"id": datasets[dataset], "type": "table"}
    (result,) = api("chart/data", datasource=source, queries=[query | options])["result"]
    assert result["data"], result
    return result["coltypes"], result["data"]


def sql_lab(sql):
    result = api("sqllab/execute/", database_id=database, schema="public", sql=sql, runAsync=False, queryLimit=10)
    return [(each["name"], each["type"]) for each in result["columns"]], result["data"]


client, datasets, uri = log_in(), {}, Path("snippet").read_text().strip()
step("connection", api, "database/test_connection/", sqlalchemy_uri=uri)
database = api("database/", database_name="Shop", sqlalchemy_uri=uri)["id"]
step("schemas", lambda: sorted(api(f"database/{database}/schemas/")["result"]))
step("relations", api, f"database/{database}/tables/?q=(schema_name:public)")
for name in "sales", "revenue", "days":
    step(f"metadata of {name}", describe, name)
    step(f"dataset {name}", add_dataset, name)
step("virtual dataset", add_dataset, "halves", sql="select hour, orders / 2 as pairs, total from revenue")
step("filter values", lambda: sorted(api(f"datasource/table/{datasets['revenue']}/column/city/values/")["result"], key=str))

total = metric("SUM", "total")
for grain in GRAINS:
    step(f"grain {grain}", chart, "sales", "sold", [axis("sold", grain)], [metric("SUM", "amount")])
step("weeks", chart, "revenue", "hour", [axis("hour", "P1W"), "city"], [total])
for column in "day", "midnight":
    step(f"months of {column}", chart, "days", column, [axis(column, "P1M")], [metric("SUM", "orders")])
aggregates = [metric(each, "orders") for each in ("AVG", "COUNT", "COUNT_DISTINCT", "MAX", "MIN", "SUM")]
step("aggregates", chart, "revenue", "hour", ["city"], aggregates)
step("custom metric", chart, "revenue", "hour", ["city"], [expression("round(sum(total) / sum(orders), 2)")])
step("custom column", chart, "revenue", "hour", [expression("to_char(hour, 'Dy')")], [total])
step("top series", chart, "revenue", "hour", [axis("hour", "P1M"), "city"], [total],
     series_columns=["city"], series_limit=2, series_limit_metric=total)
step("raw rows", chart, "revenue", "hour", ["hour", "city", "total"], None, row_limit=5, row_offset=3)
step("integer division", chart, "halves", "hour", ["pairs"], [total])
for condition in ("IN", ["St. John's", None]), ("NOT IN", ["Oslo"]), ("ILIKE", "zÜ%"), ("LIKE", "%_off"), ("IS NULL", None):
    step(f"filter {condition[0]}", chart, "revenue", "hour", ["city"], [total], ("city", *condition))
step("SQL Lab", sql_lab, "select hour::date, sum(orders) / 2 as half, max(hour) - min(hour) from revenue group by 1 order by 1")
