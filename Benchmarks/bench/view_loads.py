"""The tables, writes and views that several scenarios of the views benchmark share."""

from collections.abc import Iterator

import numpy as np
import pyarrow as pa
from rig.client import act

from .nexmark_events import START_MILLISECONDS, TIME, Integers
from .view_case import ON_REQUEST, Case

INSERTS, UPDATES, DELETES = 400, 400, 200
ORDERS_PER_CUSTOMER = 20
WARM_UPS = 2
ORDER_VIEWS = {
    "sums": "select customer % 100 as segment, count(*) as n, sum(amount)::bigint as total from {} group by all",
    "extremes": "select customer, min(amount) as lowest, max(amount) as highest from {} group by all",
    "joined": "select o.id, amount, region from {} o join customers c on customer = c.id",
    "top_three": "from {} qualify row_number() over (partition by customer order by amount desc, id) <= 3",
}

SENSORS = 100
READING_MICROSECONDS = 10
READINGS = pa.schema([("taken", TIME), ("sensor", pa.int64()), ("degrees", pa.float64())])
CREATE_READINGS = "create table {} (taken timestamp, sensor bigint, degrees double)"
ROLLUP = """select time_bucket(interval 1 minute, taken) as minute, sensor, count(*) as n, max(degrees) as highest
    from {} group by all"""


def readings(row_count: int, batch_rows: int = 65_536) -> Iterator[pa.RecordBatch]:
    """Only the times differ between batches, so the client uses little CPU."""
    random = np.random.default_rng(0)
    times = 1000 * START_MILLISECONDS + READING_MICROSECONDS * np.arange(batch_rows)
    values = [pa.array(random.integers(0, SENSORS, batch_rows)), pa.array(random.normal(20, 5, batch_rows).round(2))]
    for start in range(0, row_count, batch_rows):
        taken = pa.array(times + READING_MICROSECONDS * start).view(TIME)
        yield pa.record_batch([taken, *values], schema=READINGS).slice(0, row_count - start)


class Orders:
    """Each of `ORDER_VIEWS` has its own table of orders, because views of one table share their refreshes."""

    def __init__(self, row_count: int) -> None:
        self.row_count, self.random = row_count, np.random.default_rng(0)
        self.customers = np.arange(row_count // ORDERS_PER_CUSTOMER)

    def rows(self, ids: Integers) -> pa.Table:
        amounts = self.random.integers(0, 10**6, len(ids))
        return pa.table({"id": ids, "customer": self.random.choice(self.customers, len(ids)), "amount": amounts})

    def create(self, case: Case) -> None:
        case.execute("create table customers (id bigint primary key, region bigint)")
        case.load("customers", pa.table({"id": self.customers, "region": self.customers % 50}))
        for view, query in ORDER_VIEWS.items():
            case.execute(f"create table of_{view} (id bigint primary key, customer bigint, amount bigint)")
            case.load(f"of_{view}", self.rows(np.arange(self.row_count)))
            case.create_view(view, query.format(f"of_{view}"), ON_REQUEST)
            # Otherwise smaller tables could be in memory, and only larger ones in files.
            for table in ("customers", f"of_{view}", view):
                act(case.cluster.nodes[0], "compact", {"table": table})

    def change(self, case: Case, rounds: int) -> Iterator[int]:
        """Yields the number of each round after it has changed all tables."""
        for number, ids in enumerate(self.random.choice(self.row_count, (rounds, UPDATES + DELETES), replace=False)):
            added = self.row_count + number * INSERTS + np.arange(INSERTS)
            for view in ORDER_VIEWS:
                case.load(f"of_{view}", self.rows(np.append(ids[:UPDATES], added)))
                case.execute(f"delete from of_{view} where id in ({', '.join(map(str, ids[UPDATES:]))})")
            yield number

    def check(self, case: Case) -> None:
        for view, query in ORDER_VIEWS.items():
            case.check(view, query.format(f"of_{view}"))
