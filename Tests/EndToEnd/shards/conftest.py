"""A distributed cluster in two sizes, and the order of the tests that share a cluster."""

import itertools
from pathlib import Path

import pytest
from rig import placement
from rig.cluster import Cluster

SHARED_CLUSTERS = {"cluster", "distributed_cluster", "spread_cluster", "nodes", "zoned", "distant"}


@pytest.fixture(scope="module", params=["one replica", pytest.param("three replicas", marks=pytest.mark.slow)])
def spread_cluster(request, tmp_path_factory):
    """Each node needs several others for all shards: three nodes with one replica, or the five with three replicas."""
    if request.param == "three replicas":
        yield request.getfixturevalue("distributed_cluster")
        return
    flags = [*placement.FLAGS, "--shard-replicas", "1"]
    with Cluster(tmp_path_factory.mktemp("spread"), size=1, flags=flags) as running:
        placement.distribute(running, 3)
        yield running


def shares_a_cluster(item):
    return item.path.parent == Path(__file__).parent and not SHARED_CLUSTERS.isdisjoint(item.fixturenames)


def pytest_collection_modifyitems(items):
    """An idle cluster with shards still uses CPU time, so the tests that share one run last in their file."""
    files = itertools.groupby(items, lambda item: item.path)
    items[:] = [item for _, tests in files for item in sorted(tests, key=shares_a_cluster)]
