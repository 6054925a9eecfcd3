"""A short, fixed plan, and the seeds of `make overload`."""

import os
import sys
from contextlib import nullcontext
from unittest.mock import MagicMock

import pytest

from .client import Outcome
from .crowd import CrowdRun
from .greedy import KINDS
from .plan import Crowd, Plan, draw
from .run import Run, run_plan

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


@pytest.mark.parametrize(("finished_per_poll", "hangs"), [([1, 1, 1], False), ([1, 0, 2], True)])
def test_a_wave_fails_only_if_no_client_finishes_in_time(monkeypatch, finished_per_poll, hangs):
    monkeypatch.setattr("overload.run.PATIENCE", -1)
    watch, counts = MagicMock(), iter(finished_per_poll)
    crowd = CrowdRun(Crowd("postgres_long_query", 0), watch.cluster, ledger=None)
    done = crowd.outcomes[Outcome.DONE]
    crowd.threads = [MagicMock(is_alive=lambda: len(done) < 3)]
    watch.check = lambda: done.extend([""] * next(counts))
    with pytest.raises(TimeoutError) if hangs else nullcontext():
        Run(draw(0), watch, pool=None).finish([crowd])
    assert crowd.is_active == hangs


FIRST_SEED = int(os.environ.get("SEED", "0"))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(FIRST_SEED, FIRST_SEED + int(os.environ.get("COUNT", "4"))))
def test_no_mix_of_clients_stops_a_node_or_its_view(seed, tmp_path):
    print(f"Repeat this with `make overload SEED={seed} COUNT=1`. The logs are in {tmp_path}.")
    run_plan(draw(seed), tmp_path)
