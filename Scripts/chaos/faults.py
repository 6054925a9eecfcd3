"""What goes wrong, and when. Each fault begins, lasts for a while, and is mended."""

import os
import random
import signal
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass

import pyarrow as pa
from pyarrow import flight
from rig.client import connected

from .clients import write_batch
from .network import Link
from .nodes import IsolatedCluster, IsolatedNode, Replacement

MIB = 1 << 20


@dataclass(frozen=True)
class Planned:
    """One fault of the schedule."""

    name: str
    start: float
    end: float
    #: Decides which nodes it hits, and how.
    seed: int


@dataclass(frozen=True)
class Past:
    """One fault that is mended, with the clock's times."""

    name: str
    began: float
    ended: float
    text: str


class Faults:
    """Each fault is a generator: it begins, says what it did, and mends that when it goes on.

    One that says something again has nothing to mend.
    """

    def __init__(self, cluster: IsolatedCluster, say: Callable[[str], None]) -> None:
        self.cluster = cluster
        self.say = say
        self.random = random.Random()
        #: Nodes that a fault has now, and that the next one leaves alone.
        self.hit: set[IsolatedNode] = set()
        self.replacement: Replacement | None = None
        self.past: list[Past] = []

    def begin(self, planned: Planned) -> Callable[[], None]:
        """Returns what mends it."""
        self.random.seed(planned.seed)
        began = time.monotonic()
        before = set(self.hit)
        fault = KINDS[planned.name](self)
        text = next(fault)
        self.say(text)
        hit = self.hit - before

        def mend() -> None:
            if next(fault, None) is None:
                self.say(f"mended: {text}")
            self.hit -= hit
            self.past.append(Past(planned.name, began, time.monotonic(), text))

        return mend

    @property
    def leaving(self) -> IsolatedNode | None:
        """The node that is being replaced."""
        running = self.replacement is not None and self.replacement.is_alive()
        return self.replacement.gone if self.replacement and running else None

    def sponsor(self, *excluded: IsolatedNode) -> IsolatedNode:
        """A voter through which a new node can join."""
        unfit = {self.leaving, *self.cluster.learners, *excluded}
        return self.random.choice([each for each in self.cluster.nodes if each not in unfit and each.node_id])

    def _take(self, *excluded: IsolatedNode) -> IsolatedNode:
        """A node that no other fault has: in half of all cases the leader, if it can be had."""
        taken = {*self.hit, self.leaving, *excluded}
        free = [each for each in self.cluster.nodes if each not in taken]
        leader = self.cluster.present_leader() if self.random.random() < 0.5 else None
        node = leader if leader in free else self.random.choice(free)
        self.hit.add(node)
        return node

    # The faults

    def kill(self) -> Iterator[str]:
        node = self._take()
        node.kill()
        yield f"kill node {node.number}"
        self._start(node)

    def kill_all(self) -> Iterator[str]:
        nodes = [each for each in self.cluster.nodes if each.running]
        for node in nodes:
            node.process.signal(signal.SIGKILL)
        for node in nodes:
            node.kill()
        yield "kill all nodes"
        for node in nodes:
            if node in self.cluster.nodes and node is not self.leaving:
                self._start(node)

    def _start(self, node: IsolatedNode) -> None:
        if not node.running:
            node.start(wait=False)

    def freeze(self) -> Iterator[str]:
        node = self._take()
        node.pause()
        yield f"freeze node {node.number}"
        node.resume()

    def isolate(self) -> Iterator[str]:
        node = self._take()
        links = [*self._links_from(node), *self._links_to(node)]
        return self._cut(f"cut node {node.number} off from the others", links)

    def mute(self) -> Iterator[str]:
        node = self._take()
        return self._cut(f"lose what node {node.number} sends to others", self._links_from(node))

    def deafen(self) -> Iterator[str]:
        node = self._take()
        return self._cut(f"lose what others send to node {node.number}", self._links_to(node))

    def part(self) -> Iterator[str]:
        one, other = self._take(), self._take()
        links = [(one.address, other.address), (other.address, one.address)]
        return self._cut(f"cut nodes {one.number} and {other.number} off from each other", links)

    def _cut(self, text: str, links: list[Link]) -> Iterator[str]:
        self.cluster.network.cut(links)
        yield text
        self.cluster.network.mend(links)

    def _links_from(self, node: IsolatedNode) -> list[Link]:
        return [(node.address, each.address) for each in self.cluster.nodes if each is not node]

    def _links_to(self, node: IsolatedNode) -> list[Link]:
        return [(receiver, sender) for sender, receiver in self._links_from(node)]

    def delay(self) -> Iterator[str]:
        node = self._take()
        seconds = self.random.choice((0.02, 0.1, 0.5))
        self.cluster.network.slow(node.number, seconds)
        yield f"delay what node {node.number} sends to others by {seconds * 1000:.0f} ms"
        self.cluster.network.unslow(node.number)

    def fill_disk(self) -> Iterator[str]:
        node = self._take()
        node.fill_disk()
        filler = _Filler(node)
        filler.start()
        yield f"fill the disk of node {node.number}"
        node.free_disk()
        filler.stopping.set()

    def replace(self) -> Iterator[str]:
        """Goes on in the background until it is done, also while other faults come and go."""
        if self.leaving is not None:
            yield f"replace no node, as node {self.leaving.number} is still being replaced"
            yield ""
            return
        node = self._take(*self.cluster.learners)
        through = self.sponsor(node)
        lost = self.random.random() < 0.5
        if lost:
            node.kill()
        self.replacement = Replacement(self.cluster, node, through, self.say)
        self.replacement.start()
        new = self.replacement.new.number
        yield f"replace node {node.number}, which {'is lost' if lost else 'runs'}, by node {new}"
        yield ""


class _Filler(threading.Thread):
    """Writes as much as a log has reserved in advance, so that it needs the disk."""

    def __init__(self, node: IsolatedNode) -> None:
        super().__init__(daemon=True)
        self.node = node
        self.stopping = threading.Event()

    def run(self) -> None:
        schema = pa.schema([pa.field("key", pa.int64(), nullable=False), ("bytes", pa.binary())])
        schema = schema.with_metadata({"marble.primary_key": "key"})
        with connected(self.node) as client:
            for number in range(48):
                if self.stopping.is_set():
                    return
                row = {"key": number % 4, "bytes": os.urandom(4 * MIB)}
                batch = pa.RecordBatch.from_pylist([row], schema)
                try:
                    write_batch(client, "filler", batch, {})
                except (flight.FlightError, pa.ArrowException):
                    self.stopping.wait(0.5)


KINDS: dict[str, Callable[[Faults], Iterator[str]]] = {
    "kill": Faults.kill,
    "killall": Faults.kill_all,
    "freeze": Faults.freeze,
    "isolate": Faults.isolate,
    "mute": Faults.mute,
    "deafen": Faults.deafen,
    "part": Faults.part,
    "delay": Faults.delay,
    "fill": Faults.fill_disk,
    "replace": Faults.replace,
}


def schedule(seed: int, seconds: float, at_once: int, kinds: list[str]) -> list[Planned]:
    """The faults of a run: up to `at_once` at a time, never two of a kind."""
    source = random.Random(seed)
    plan: list[Planned] = []
    bag: list[str] = []
    now = source.uniform(2, 4)
    while now < seconds - 2:
        if not bag:
            # Each comes once before one comes again.
            bag = source.sample(kinds, len(kinds))
        active = {each.name for each in plan if each.end > now}
        if len(active) < at_once and bag[-1] not in active:
            length = source.choice((source.uniform(0.2, 3), source.uniform(3, 12)))
            end = min(now + length, seconds)
            plan.append(Planned(bag.pop(), now, end, source.getrandbits(32)))
        now += source.uniform(0.5, 6)
    return plan
