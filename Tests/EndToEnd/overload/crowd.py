"""Runs the clients of a crowd, and collects their outcomes."""

import collections
import contextlib
import threading

from .client import Client, Outcome
from .greedy import KINDS


class CrowdRun:
    def __init__(self, crowd, cluster, ledger):
        self.crowd, self.node, self.ledger = crowd, cluster.nodes[crowd.node], ledger
        #: By outcome, the message of each client that had it.
        self.outcomes = collections.defaultdict(list)
        self.unstarted = iter(range(crowd.count))
        self.idle = []
        self.is_released = False
        self.lock = threading.Lock()
        self.threads = []
        for _ in range(min(crowd.width, crowd.count)):
            self.spawn(self.start_clients)

    def __str__(self):
        counts = (
            f"{len(each)} {outcome.value} {''.join(each[:1]):.200}" for outcome, each in list(self.outcomes.items())
        )
        return f"{self.crowd}: " + "; ".join(map(str.strip, counts))

    @property
    def is_active(self):
        return any(thread.is_alive() for thread in self.threads)

    @property
    def finished_count(self):
        return sum(map(len, list(self.outcomes.values())))

    def stop_growing(self):
        self.unstarted = iter(())

    def release(self):
        """Lets all clients finish at once, because one may wait for what another holds."""
        self.stop_growing()
        with self.lock:
            self.is_released = True
        while self.idle:
            self.spawn(self.advance, *self.idle.pop())

    def spawn(self, work, *arguments):
        self.threads.append(threading.Thread(target=work, args=arguments, daemon=True))
        self.threads[-1].start()

    def start_clients(self):
        while next(self.unstarted, None) is not None:
            client = Client(self.node, self.crowd.user)
            self.advance(client, KINDS[self.crowd.kind].run(client, self.ledger, self.crowd.kib))

    def advance(self, client, steps):
        """Runs a client until it is idle or has finished."""
        try:
            for _ in steps:
                with self.lock:
                    if not self.is_released:
                        self.idle.append((client, steps))
                        return
            client.close()
            self.outcomes[Outcome.DONE].append("")
        except Exception as error:
            self.outcomes[client.outcome_of(error)].append(f"{client.code_of(error)}: {error!r:.500}")
            with contextlib.suppress(Exception):
                client.close()
