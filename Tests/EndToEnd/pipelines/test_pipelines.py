"""Pinned seeds, and the fresh seeds of `make pipelines`."""

import os

import pytest

from .run import run_seed

#: By seed and number of nodes, the situations for which the seed was chosen.
PINNED = {
    (1, 5): {"sql", "http", "killed node", "killed sink", "failed view", "blocked migration", "keyed Kafka sink"},
    (2, 1): {"postgres", "kafka", "swap in one step", "sink to the upstream database", "repair by update"},
    (4, 1): {"do_put", "clock change in a rollup", "rollup that fails for hours", "late rows", "transaction during expiry"},
    (10, 1): {
        *("rows are due before a delivered view has them", "recopy after expiry", "repair by replacement"),
        "final results of expired rows",
    },
    (20, 1): {"restore", "killed source", "replaced view", "appending Kafka sink", "keyed subscriber", "paused view"},
    (5027, 1): {"idle table with open windows"},
}
#: The same by seed for three nodes, which run the sources and sinks themselves.
DECLARED = {
    20: {"restore", "rolling restart", "killed source", "appending Kafka sink"},
    2: {"postgres", "kafka", "PostgreSQL sink", "killed node", "rolling restart", "recopy after expiry"},
}


@pytest.mark.quick_cases("1-5", "2-1")
@pytest.mark.parametrize(("seed", "size"), PINNED)
def test_a_pinned_seed_passes_and_reaches_its_situations(seed, size, tmp_path, server):
    assert PINNED[seed, size] - run_seed(seed, size, tmp_path, server, until=PINNED[seed, size]) == set()


@pytest.mark.slow
@pytest.mark.skipif("SEED" in os.environ, reason="other seeds were requested")
@pytest.mark.parametrize("seed", DECLARED)
def test_a_seed_with_declared_connectors_passes_and_reaches_its_situations(seed, tmp_path, server):
    assert DECLARED[seed] - run_seed(seed, 3, tmp_path, server) == set()


def further_seeds():
    first = int(os.environ.get("SEED", "5"))
    sizes = os.environ.get("NODES", "1,3,5").split(",")
    seeds = [(seed, int(size)) for size in sizes for seed in range(first, first + int(os.environ.get("COUNT", "4")))]
    # The quick tier omits the last rounds of some pinned seeds.
    return seeds if "SEED" in os.environ else sorted({*seeds, *PINNED})


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "size"), further_seeds())
def test_every_output_is_right_or_reported(seed, size, tmp_path, server):
    run_seed(seed, size, tmp_path, server)
