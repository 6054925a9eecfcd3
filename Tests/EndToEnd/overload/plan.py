"""What a seed draws."""

import random
from dataclasses import dataclass

from .greedy import KINDS

GREEDY_USERS = ["ann", "bob"]
#: The ends of the definition of the table `uploads`.
LAYOUTS = [")", ", primary key (batch, n))", ", primary key (batch, n)) partitioned by (batch, n)"]


@dataclass(frozen=True)
class Crowd:
    """Equal clients of one user on one node."""

    kind: str
    count: int
    kib: int = 0
    #: How many of the clients are active at once.
    width: int = 4
    node: int = 0
    user: str = GREEDY_USERS[0]


@dataclass(frozen=True)
class Plan:
    #: Lists of crowds that run together.
    waves: list
    node_count: int = 1
    limit_gib: int = 1
    has_users: bool = False
    layout: str = LAYOUTS[0]
    #: After this time, a wave starts no further clients.
    wave_seconds: int = 20


def draw(seed):
    """Four consecutive seeds have all combinations of nodes and limits. Seeds 4n to 4n + 3 have every kind of client."""
    draws = random.Random(seed)
    node_count, limit_gib = [(1, 1), (3, 1), (1, 4), (3, 4)][seed % 4]
    kinds = random.Random(seed // 4).sample(sorted(KINDS), len(KINDS))[seed % 4 :: 4]

    def crowd(kind):
        count, kib = draws.choice(KINDS[kind].shapes)
        return Crowd(
            kind, count, kib, draws.choice([8, 40, 100]), draws.randrange(node_count), draws.choice(GREEDY_USERS)
        )

    waves = [list(map(crowd, kinds[first::3])) for first in range(3)]
    return Plan(waves, node_count, limit_gib, has_users=draws.random() < 0.5, layout=draws.choice(LAYOUTS))
