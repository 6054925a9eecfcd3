"""The views of the `nodes` benchmark, which refresh in the background while the streams write."""

import contextlib
from collections.abc import Iterator

from rig.client import connected
from rig.sql import sql

from .node_cluster import LimitedCluster, applied_indexes
from .view_case import Case, Failure
from .view_events import COUNTERS, CREATE_EVENTS, Views

TABLE = "events"
INTERVAL = "1 second"
#: The time for one scenario on one cluster.
LIMIT_S = 900


class Pipeline:
    """The table of events and its views on one cluster."""

    def __init__(self, limited: LimitedCluster, case: Case, views: Views) -> None:
        self.limited, self.case, self.views = limited, case, views

    def wait_applied(self) -> None:
        self.limited.wait_applied(max(applied_indexes(self.limited.cluster.nodes)))

    def catch_up(self) -> None:
        """Waits until the views include all acknowledged rows, and every node has applied their commits."""
        self.views.refresh(self.case)
        self.wait_applied()

    def counters(self) -> dict[str, float]:
        return {name: self.case.metric(name) for name in COUNTERS}

    def check(self, row_count: int) -> None:
        (found,) = self.case.execute(f"select count(*) from {TABLE}")[0].to_pylist()
        if found != row_count:
            raise Failure(f"the table has {found} rows, but {row_count} were acknowledged")
        self.views.check(self.case)


@contextlib.contextmanager
def new_pipeline(limited: LimitedCluster, views: Views) -> Iterator[Pipeline]:
    """Leaves the cluster without tables for the next scenario."""
    with connected(limited.cluster.nodes[0]) as client:
        case = Case(limited.cluster, client, LIMIT_S)
        pipeline = Pipeline(limited, case, views)
        case.execute(CREATE_EVENTS)
        views.create(case, INTERVAL)
        # Starts each node's SQL process.
        for node in limited.cluster.nodes:
            sql(node, f"select sum(amount) from {TABLE}")
        yield pipeline
        case.execute(f"drop table {TABLE} cascade")
        pipeline.wait_applied()
