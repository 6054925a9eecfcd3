"""A short, fixed plan, and the seeds of `make overload`."""

import os
import sys

import pytest

from .client import Outcome
from .greedy import KINDS
from .plan import Crowd, Plan, draw
from .run import run_plan

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the memory limit requires Linux")


def test_a_node_keeps_working_beside_greedy_clients_of_every_kind(tmp_path):
    heavy = [
        Crowd("postgres_subscriber", 200),
        Crowd("postgres_long_query", 1, 30 << 10),
        Crowd("flight_upload", 4, 30 << 10),
    ]
    light = [Crowd(kind, 1, 32) for kind in KINDS]
    outcomes = run_plan(Plan([light + heavy], wave_seconds=4), tmp_path)
    assert Outcome.DONE in outcomes and outcomes & {Outcome.BUSY, Outcome.TOO_LARGE}


FIRST_SEED = int(os.environ.get("SEED", "0"))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(FIRST_SEED, FIRST_SEED + int(os.environ.get("COUNT", "4"))))
def test_no_mix_of_clients_stops_a_node_or_its_view(seed, tmp_path):
    print(f"Repeat this with `make overload SEED={seed} COUNT=1`. The logs are in {tmp_path}.")
    run_plan(draw(seed), tmp_path)
