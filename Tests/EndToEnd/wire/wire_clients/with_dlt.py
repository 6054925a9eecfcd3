"""Loads tables with dlt, and loads them again with new columns. The file `snippet` creates the pipeline."""

import os
import runpy
import shutil
from datetime import UTC, date, datetime
from decimal import Decimal

import dlt
from steps import step

pipeline = runpy.run_path("snippet")["pipeline"]


def load(data, table, **options):
    pipeline.run(data, table_name=table, **options)
    return read(table)


def read(table):
    with pipeline.sql_client() as client, client.execute_query(f"select * from {table}") as cursor:
        names = [each[0] for each in cursor.description]
        rows = [[bytes(each) if isinstance(each, memoryview) else each for each in row] for row in cursor.fetchall()]
    # The columns of dlt itself have times and random values.
    kept = [index for index, name in enumerate(names) if not name.startswith("_dlt")]
    return sorted(({names[index]: row[index] for index in kept} for row in rows), key=repr)


@dlt.resource(columns={"body": {"data_type": "json"}})
def visits(count, cursor=dlt.sources.incremental("id")):  # noqa: B008
    yield [{"id": n, "body": {"n": [n]}} for n in range(count)]


def resume():
    """Without its directory, the pipeline reads its state and schema from the destination."""
    global pipeline
    shutil.rmtree(pipeline.working_dir)
    pipeline = runpy.run_path("snippet")["pipeline"]
    return load(visits(4), "visits")


merge = {"primary_key": "id", "write_disposition": "merge"}
wider = {"joined": datetime(2026, 1, 5, 6, 30, tzinfo=UTC), "born": date(1990, 2, 3), "credit": Decimal("1.25"), "score": 0.1}
wider |= {"active": True, "photo": b"\x00\xff", "address": {"city": "St. John's\\\n"}, "tags": ["a", "b"]}

step("first load", read, "customers")
step("new columns", load, [{"id": 1, "name": "Ada L."} | wider, {"id": 2, "name": "Zoë"}], "customers", **merge)
step("nested table", read, "customers__tags")
step("merge", load, [{"id": 1, "name": "Ada", "tags": ["c"]}, {"id": 3, "name": None}], "customers", **merge)
step("merged nested table", read, "customers__tags")
for number in 1, 2:
    step(f"append {number}", load, [{"n": number, f"new_{number}": "x"}], "appended")
    step(f"replace {number}", load, [{"n": number}], "replaced", write_disposition="replace")
    step(f"CSV {number}", load, [wider | {"n": number, "photo": None}], "copied", loader_file_format="csv")
os.environ["DESTINATION__REPLACE_STRATEGY"] = "insert-from-staging"
step("replace from staging", load, [{"n": 3}], "replaced", write_disposition="replace")
step("incremental", load, visits(2), "visits")
step("restored state", resume)
