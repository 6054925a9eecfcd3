"""Turns a seed into steps, and reduces the steps of a failure."""

import contextlib
import time
from random import Random

from .calls import Unavailable
from .clients import OPERATIONS
from .draws import STATEMENTS
from .run import BASICS, CHANGES, CLIENTS, STEPS, Run

#: The share of the seeds that enable each feature.
FEATURES = {
    "keyless": 0.3,
    "partitions": 0.5,
    "defaults": 0.4,
    "not_null": 0.5,
    "checks": 0.5,
    "unique": 0.4,
    "indexes": 0.4,
    "retention": 0.2,
    "keep_changes": 0.4,
    "passengers": 0.4,
    "group_commit": 0.5,
}
PREREQUISITES = {"expire": "expiry", "add_key": "keyless", "drop_column": "passengers"}
KINDS = {*STEPS, "commit", *(f"sql_{each}" for each in STATEMENTS), *(f"put_{each}" for each in OPERATIONS)}


class Plan:
    """A seed enables only a few features and kinds of steps (swarm testing), so that they meet often.

    Each step has its own seed and draws its arguments from the model's state, so any subset of the steps is valid.
    """

    def __init__(self, seed):
        random = Random(f"plan {seed}")
        self.seed = seed
        self.features = {name for name, share in FEATURES.items() if random.random() < share}
        self.operations, self.statements = random.choices(OPERATIONS, [3, 1, 3, 2], k=2), random.sample(STATEMENTS, 2)
        # Consecutive seeds cover every pair of a change and a client.
        turn, change = divmod(seed, len(CHANGES))
        changes = [list(CHANGES)[change], random.choice([each for each in CHANGES if each != "expire"])]
        clients = [list(CLIENTS)[(turn + change) % len(CLIENTS)], random.choice(["stream", "transaction"])]
        self.features |= {PREREQUISITES[each] for each in changes if each in PREREQUISITES}
        if {"add_key", "partition", "race"} & set(changes):
            self.features.discard("partitions")
        kinds = random.choices([*clients, *changes, *BASICS], [8, 5, 3, 1, 3, 1, 1], k=20)
        # The first change meets open clients, and a feed has something to deliver by then.
        opening = clients[:1] * 3 + (["statement", "write_tables"] if clients[0] == "feed" else [])
        self.steps = [(kind, random.getrandbits(32)) for kind in opening + changes[:1] + kinds]


def execute(nodes, plan, steps):
    """Runs the steps, and starts again with new tables if an election interferes."""
    for _ in range(5):
        run = Run(nodes, plan)
        with contextlib.suppress(Unavailable):
            run.execute(steps)
            return run
    raise AssertionError(f"seed {plan.seed}: the cluster was unavailable in every attempt; last: {run.history[-1]}")


def reduced(run, seconds):
    """The shortest run found in the given time that fails for the same reason."""
    steps, deadline = run.plan.steps[: run.step_count], time.monotonic() + seconds
    for size in 8, 4, 2, 1:
        for start in reversed(range(0, len(steps), size)):
            if time.monotonic() >= deadline:
                return run
            fewer = steps[:start] + steps[start + size :]
            trial = execute(run.nodes, run.plan, fewer)
            if trial.failure and trial.failure.reason == run.failure.reason:
                run, steps = trial, fewer
    return run


def report(run):
    title = f"MARBLE_WORKLOAD_SEED={run.plan.seed} with {', '.join(sorted(run.plan.features))}"
    return "\n".join([title, *run.history, f"FAILED: {run.failure}"])
