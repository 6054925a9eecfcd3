"""What goes wrong, and when. Each fault begins, lasts for a while, and is mended."""

import contextlib
import os
import random
import signal
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import pyarrow as pa
from pyarrow import flight
from rig import damage
from rig.client import act, connected
from rig.network import Link
from rig.placement import CALL_ERRORS

from .clients import TABLES, write_batch
from .nodes import IsolatedCluster, IsolatedNode, Replacement
from .repairs import RepairWatch

MIB = 1 << 20
SLOW_LINKS = (Link(80, 100), Link(300, 10), Link(20, 50, loss=0.01))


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
        self.repair: RepairWatch | None = None
        self.damaged_file_counts = dict.fromkeys(damage.FILES, 0)
        #: The kinds of file that are damaged next.
        self._file_kinds: list[str] = []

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

    def break_voter(self, kind: str) -> IsolatedNode:
        """Begins a fault of one voter that is never mended."""
        learners = set(self.cluster.learners)
        self.hit = set(learners)
        text = f"for good: {next(KINDS[kind](self))}"
        self.say(text)
        self.past.append(Past(f"permanent {kind}", time.monotonic(), float("inf"), text))
        self.hit -= learners
        (node,) = self.hit
        return node

    @property
    def damaged(self) -> IsolatedNode | None:
        """The node whose files are not known to be repaired."""
        return self.repair.node if self.repair and not self.repair.is_done else None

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

    def _peer(self, node: IsolatedNode) -> IsolatedNode:
        return self.random.choice([each for each in self.cluster.nodes if each is not node])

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
            # A node that is being drained may still be needed for a shard's quorum.
            if self.replacement and node is self.replacement.gone:
                self.replacement.restart_gone()
            elif node in self.cluster.nodes:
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
        return self._cut(f"cut node {node.number} off from the others", a=node.number)

    def mute(self) -> Iterator[str]:
        node = self._take()
        text = f"lose what node {node.number} sends to others"
        return self._cut(text, a=node.number, one_way=True)

    def deafen(self) -> Iterator[str]:
        node = self._take()
        text = f"lose what others send to node {node.number}"
        return self._cut(text, b=node.number, one_way=True)

    def part(self) -> Iterator[str]:
        one, other = self._take().number, self._take().number
        return self._cut(f"cut nodes {one} and {other} off from each other", a=one, b=other)

    def cut_one_way(self) -> Iterator[str]:
        node = self._take()
        a, b = self.random.sample([node.number, self._peer(node).number], 2)
        return self._cut(f"lose what node {a} sends to node {b}", a=a, b=b, one_way=True)

    def refuse(self) -> Iterator[str]:
        node = self._take()
        peer = self._peer(node)
        with self.cluster.network.broken(node.number, peer.number, one_way=True, refuses=True):
            yield f"prohibit the route from node {node.number} to node {peer.number}"

    def bridge(self) -> Iterator[str]:
        node = self._take()
        peer = self._peer(node)
        others = [each for each in self.cluster.nodes if each not in (node, peer)]
        silences = [self.cluster.network.silence(node.number, each.number) for each in others]
        yield f"cut node {node.number} off from all but node {peer.number}"
        self.cluster.network.heal(*silences)

    def cut_path(self) -> Iterator[str]:
        path = self.random.randrange(self.cluster.network.paths)
        return self._cut(f"cut path {path} between all nodes", path=path)

    def _cut(self, text: str, **links: Any) -> Iterator[str]:
        silence = self.cluster.network.silence(**links)
        yield text
        self.cluster.network.heal(silence)

    def cut_links(self) -> Iterator[str]:
        cutter = _LinkCutter(self.cluster, self.random.getrandbits(32))
        cutter.start()
        yield "cut links one at a time"
        cutter.stopping.set()
        cutter.join()

    def delay(self) -> Iterator[str]:
        node = self._take()
        milliseconds = self.random.choice((20, 100, 500))
        link = Link(round_trip_ms=2 * milliseconds)
        shape = self.cluster.network.shape(link, node.number, one_way=True)
        yield f"delay what node {node.number} sends to others by {milliseconds} ms"
        self.cluster.network.revert(shape)

    def throttle(self) -> Iterator[str]:
        """Slows the links of one node or of all, while large batches are written."""
        node = self._take()
        link = self.random.choice(SLOW_LINKS)
        host = self.random.choice((node.number, None))
        shape = self.cluster.network.shape(link, host)
        filler = _Filler(node)
        filler.start()
        yield (
            f"limit {f'the links of node {host}' if host else 'all links'} to {link.megabits} Mbit/s, "
            f"with {link.round_trip_ms} ms round trips and {link.loss:.0%} loss"
        )
        filler.stopping.set()
        self.cluster.network.revert(shape)

    def fill_disk(self) -> Iterator[str]:
        node = self._take()
        node.fill_disk()
        filler = _Filler(node)
        filler.start()
        yield f"fill the disk of node {node.number}"
        node.free_disk()
        filler.stopping.set()

    def slow_disk(self) -> Iterator[str]:
        node = self._take()
        milliseconds = self.random.choice((50, 400, 2000))
        node.disk.slow(milliseconds)
        yield f"delay the syncs of node {node.number} by {milliseconds} ms"
        node.disk.heal()

    def hang_disk(self) -> Iterator[str]:
        node = self._take()
        operations = self.random.choice((["sync"], ["sync", "write"], ["sync", "write", "read"]))
        node.disk.hang(operations)
        yield f"hang the disk of node {node.number} ({', '.join(operations)})"
        node.disk.heal()

    def make_disk_unwritable(self) -> Iterator[str]:
        """The log stays writable."""
        node = self._take()
        folder = self.random.choice(("tables", "snapshots"))
        node.disk.fail(["write"], folder)
        # The clients write too few rows to fill a table file. Another fault may prevent the compaction.
        with contextlib.suppress(*CALL_ERRORS):
            for table in TABLES:
                act(node, "compact", {"table": table}, timeout=2)
        yield f"fail the writes of node {node.number} to its {folder}"
        node.disk.heal()

    def damage_running(self) -> Iterator[str]:
        return self._damage(is_killed=False)

    def damage_stopped(self) -> Iterator[str]:
        return self._damage(is_killed=True)

    def _damage(self, is_killed: bool) -> Iterator[str]:
        """Only one node at a time loses data: a repair needs a healthy quorum."""
        is_busy = self.leaving or self.damaged
        unfit = [each for each in self.cluster.nodes if is_busy or each in self.hit or not each.node_id]
        if len(unfit) == len(self.cluster.nodes):
            yield "damage no file, as a node is still being repaired or replaced"
            yield ""
            return
        node = self._take(*unfit)
        if len(self._file_kinds) < 3:
            others = [each for each in damage.FILES if each not in self._file_kinds]
            self._file_kinds += self.random.sample(others, len(others))
        # Only a start reads the open segment, so its damage would stay hidden until another node has some.
        kinds = [each for each in self._file_kinds if is_killed or each != "log"][:3]
        self._file_kinds = [each for each in self._file_kinds if each not in kinds]
        if is_killed:
            node.kill()
        done = []
        for kind in kinds:
            how = self.random.choice((damage.flip, damage.truncate, damage.remove))
            count = damage.damage(node, kind, how, self.random)
            self.damaged_file_counts[kind] += count
            done.append(f"{how.__name__} {count} {kind}")
        self.repair = RepairWatch(self.cluster, node, self.say)
        self.repair.start()
        yield f"damage files of node {node.number}, which {'is killed' if is_killed else 'runs'}: {', '.join(done)}"
        if is_killed:
            self._start(node)
        yield ""

    def replace(self) -> Iterator[str]:
        """Goes on in the background until it is done, also while other faults come and go."""
        if self.leaving is not None:
            yield f"replace no node, as node {self.leaving.number} is still being replaced"
            yield ""
            return
        node = self._take(*self.cluster.learners)
        through = self.sponsor(node)
        lost = self.random.random() < 0.5 and self.damaged is None
        if lost:
            node.kill()
        self.replacement = Replacement(self.cluster, node, through, self.say)
        self.replacement.start()
        new = self.replacement.new.number
        yield f"replace node {node.number}, which {'is lost' if lost else 'runs'}, by node {new}"
        yield ""


class _LinkCutter(threading.Thread):
    """Silences one path of one node, heals it, and continues with another."""

    def __init__(self, cluster: IsolatedCluster, seed: int) -> None:
        super().__init__(daemon=True)
        self.cluster = cluster
        self.random = random.Random(seed)
        self.stopping = threading.Event()

    def run(self) -> None:
        network = self.cluster.network
        while not self.stopping.is_set():
            host = self.random.choice(list(self.cluster.nodes)).number
            path = self.random.randrange(network.paths)
            silence = network.silence(host, path=path, one_way=self.random.random() < 0.3)
            self.stopping.wait(self.random.uniform(0.05, 1.5))
            network.heal(silence)


class _Filler(threading.Thread):
    """Writes large batches: as much as a log has reserved in advance, so that it needs the disk."""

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
    "oneway": Faults.cut_one_way,
    "refuse": Faults.refuse,
    "bridge": Faults.bridge,
    "path": Faults.cut_path,
    "links": Faults.cut_links,
    "delay": Faults.delay,
    "throttle": Faults.throttle,
    "fill": Faults.fill_disk,
    "slow": Faults.slow_disk,
    "hang": Faults.hang_disk,
    "unwritable": Faults.make_disk_unwritable,
    "decay": Faults.damage_running,
    "damage": Faults.damage_stopped,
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
