"""Random combinations of features behave like the model in `workload`, on five nodes.

MARBLE_WORKLOAD_SEED repeats one seed. MARBLE_WORKLOAD_SEEDS sets the number of seeds, starting from that seed or 0.
"""

import collections
import os

import pytest
from workload import plans

DEFAULT_COUNT = 30
FIRST = int(os.environ.get("MARBLE_WORKLOAD_SEED", 0))
COUNT = int(os.environ.get("MARBLE_WORKLOAD_SEEDS", 1 if "MARBLE_WORKLOAD_SEED" in os.environ else DEFAULT_COUNT))
IS_SELECTED = "MARBLE_WORKLOAD_SEED" in os.environ or "MARBLE_WORKLOAD_SEEDS" in os.environ
#: The first seeds each begin with another kind of open client.
COUNTS = [COUNT] if IS_SELECTED else [len(plans.CLIENTS), pytest.param(COUNT, marks=pytest.mark.slow)]


@pytest.mark.parametrize("seed_count", COUNTS)
def test_every_kind_of_operation_agrees_with_the_model(distributed_cluster, seed_count):
    counts = collections.Counter()
    for plan in map(plans.Plan, range(FIRST, FIRST + seed_count)):
        run = plans.execute(distributed_cluster.nodes, plan, plan.steps)
        if run.failure:
            pytest.fail(plans.report(plans.reduced(run, seconds=60)), pytrace=False)
        counts += run.counts
    if FIRST == 0 and seed_count >= DEFAULT_COUNT:
        assert not plans.KINDS - counts.keys(), "these kinds of operations were never generated"
