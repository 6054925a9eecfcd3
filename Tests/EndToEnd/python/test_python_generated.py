"""Writes that omit identity and generated columns."""

from concurrent.futures import ThreadPoolExecutor

import marbledb
import numpy as np
import pandas as pd
import pytest
from marbledb import _parallel_write
from marbledb._settings import Settings

pytestmark = pytest.mark.cluster(size=1)
COLUMNS = "id bigint generated always as identity, tenant int, n int, note varchar, twice int generated always as (2 * n)"
ROWS = pd.DataFrame({"tenant": 1, "n": range(1000), "note": np.nan})


@pytest.fixture
def db(cluster):
    with marbledb.connect(cluster.endpoints) as connection:
        yield connection


def check(db, table, copies):
    rows = db.read(table).to_pandas()
    assert len(rows) == rows["id"].nunique() == copies * len(ROWS)
    assert (rows["twice"] == 2 * rows["n"]).all() and set(rows["n"].value_counts()) == {copies}


def test_the_server_fills_the_omitted_columns(db, table):
    db.sql(f"create table {table} ({COLUMNS}, primary key (id))")
    for _ in range(2):
        db.write(table, ROWS, session=table, batch_bytes=8192)
    db.write(table, [ROWS[:500], ROWS[500:]], operation="insert")
    db.write_tables({table: ROWS})
    db.write_tables({table: ROWS}, batch_bytes=8192)
    check(db, table, 4)


@pytest.mark.parametrize("key", ["id", "tenant, id"])
def test_repeated_tasks_write_each_row_once_in_bounded_batches(cluster, db, table, monkeypatch, key):
    monkeypatch.setattr(_parallel_write, "_BATCH_BYTES", 8192)
    db.sql(f"create table {table} ({COLUMNS}, primary key ({key}))")
    job = _parallel_write.ParallelWrite(Settings.of(cluster.endpoints), table)
    with ThreadPoolExecutor(3) as pool:
        for rows in ROWS, ROWS[::-1]:
            list(pool.map(job.write, range(3), [rows] * 3))
    check(db, table, 3)
    assert db._cluster.action("session", {"session": f"python-{job._job}-0"})["last_sequence"] >= 2
