"""`marble doctor` reports the checks that it could not make."""

import pytest
from pyarrow import flight
from rig.client import TIMEOUT
from rig.commands import at, try_marble

pytestmark = pytest.mark.cluster(size=1)


class NodeWithoutListing(flight.FlightServerBase):
    """Presents itself as a node, and passes all actions except `tables` on to that node."""

    def __init__(self, node):
        super().__init__("grpc://127.0.0.1:0")
        self.node = node
        self.endpoint = f"127.0.0.1:{self.port}"

    def do_action(self, context, action):
        if action.type == "tables":
            raise flight.FlightTimedOutError("the node is busy")
        with flight.connect(self.node.location) as client:
            bodies = [each.body.to_pybytes() for each in client.do_action(action, TIMEOUT)]
        return [each.replace(self.node.endpoint.encode(), self.endpoint.encode()) for each in bodies]


def test_tables_that_cannot_be_listed_are_reported(cluster):
    (node,) = cluster.nodes
    with NodeWithoutListing(node) as proxy:
        for each in node, proxy:
            report = " ".join(try_marble("doctor", *at(each)).stdout.split())
            assert ("the tables can't be listed" in report) == (each is proxy), report
