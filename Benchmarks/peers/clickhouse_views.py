"""Inserts one Arrow batch repeatedly into ClickHouse (chdb), with or without a rollup, and prints the CPU seconds.

    clickhouse_views.py FOLDER COUNT MICROSECONDS rollup|no_view

The batch is FOLDER/batch.arrow. Each insert advances its times by MICROSECONDS.
"""

import sys
import time

from chdb import session

ROLLUP = """select toStartOfMinute(taken) as minute, sensor, count() as n, max(degrees) as highest
    from readings group by minute, sensor"""
TARGET = """create table per_minute (minute DateTime('UTC'), sensor Int64, n SimpleAggregateFunction(sum, UInt64),
    highest SimpleAggregateFunction(max, Float64)) engine = AggregatingMergeTree order by (minute, sensor)"""
SOURCE = """create table readings (taken DateTime64(6, 'UTC'), sensor Int64, degrees Float64)
    engine = MergeTree order by tuple()"""
DURABLE = "settings fsync_after_insert = 1"


def measure(folder: str, count: int, microseconds: int, has_view: bool) -> float:
    with session.Session(f"{folder}/data") as database:

        def query(text: str) -> str:
            return str(database.query(text, "CSV")).strip()

        # The measure is CPU time, to which more threads only add.
        for text in ("create database bench", "use bench", "set max_threads = 1", f"{SOURCE} {DURABLE}"):
            query(text)
        query("create table batch as readings engine = Memory")
        query(f"insert into batch select * from file('{folder}/batch.arrow', Arrow)")
        if has_view:
            query(f"{TARGET} {DURABLE}")
            query(f"create materialized view maintenance to per_minute as {ROLLUP}")
        began = time.process_time()
        for number in range(count):
            query(f"insert into readings select addMicroseconds(taken, {number * microseconds}), sensor, degrees from batch")
        while query("select count() from system.merges") != "0":
            time.sleep(0.1)
        used = time.process_time() - began
        if int(query("select count() from readings")) != count * int(query("select count() from batch")):
            sys.exit("the table lacks rows")
        if has_view and query("select * from per_minute final order by 1, 2") != query(f"{ROLLUP} order by 1, 2"):
            sys.exit("the view differs from its query")
        return used


if __name__ == "__main__":
    print(measure(sys.argv[1], int(sys.argv[2]), int(sys.argv[3]), sys.argv[4] == "rollup"))
