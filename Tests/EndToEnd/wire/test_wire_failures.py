"""Concurrent transfers keep their sum, and each answer is true, while nodes fail and clients cancel or vanish."""

import random
import threading
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
from rig.processes import wait_until
from wire import SYNC, Raw, bind, execute, extended, parse, query

UNKNOWN = ("E 08007", "closed")


class Bank:
    """Each transfer adds its number to a journal."""

    def __init__(self, cluster, transfers_per_step):
        self.cluster, self.stopped, self.outcomes, self.connections = cluster, threading.Event(), defaultdict(set), {}
        self.newest = None
        self.transfers_per_step = transfers_per_step
        self.column("create table accounts (id int primary key, n int); create table journal (id bigint primary key)")
        self.column("insert into accounts select range, 0 from range(20)")

    def column(self, sql):
        with Raw(self.cluster.leader()) as raw:
            return [int(each[2:]) for each in raw.ask(sql) if each[0] == "D"]

    def work(self, seed):
        choices = random.Random(seed)
        while not self.stopped.wait(0.05):
            # A node that is starting sends no key.
            with suppress(OSError, KeyError), Raw(self.cluster.nodes[seed % 3]) as raw:
                self.connections[seed] = raw
                raw.ask(parse("select id from journal where id = $1", "s"), SYNC)
                while not self.stopped.is_set() and self.transfer(raw, choices):
                    self.look_up(raw)

    def transfer(self, raw, choices):
        number = choices.getrandbits(60)
        steps = [f"update accounts set n = n {sign} 1 where id = {choices.randrange(20)}" for sign in "+-"]
        steps.append(f"insert into journal values ({number})")
        self.outcomes["closed"].add(number)
        forms = [query(f"begin; {';'.join(steps)}; commit"), b"".join(map(extended, steps)) + SYNC, query(steps[2])]
        raw.send(choices.choice(forms))
        answers = raw.ask() if choices.random() < 0.95 else []
        outcome = next((each for each in answers if each[0] == "E"), "done" if "Z I" in answers else "closed")
        self.outcomes["closed"].remove(number)
        self.outcomes[outcome].add(number)
        if outcome == "done":
            self.newest = number
        return "Z I" in answers

    def look_up(self, raw):
        for _ in range(3 if self.newest else 0):
            assert "C SELECT 0" not in raw.ask(bind([b"%d" % self.newest], "s"), execute(), SYNC)

    def advance(self, meanwhile=lambda: None):
        goal = len(self.outcomes["done"]) + self.transfers_per_step
        wait_until(lambda: meanwhile() or len(self.outcomes["done"]) >= goal, 90, "transfers succeed")

    def cancel(self):
        for raw in list(self.connections.values()):
            raw.cancel()


@pytest.mark.parametrize(
    ("faults", "transfers_per_step"),
    [(["kill"], 40), pytest.param(["pause", "terminate", "kill"] * 2, 150, marks=pytest.mark.slow)],
    ids=["one", "all"],
)
def test_only_acknowledged_and_unknown_transfers_are_stored(make_cluster, faults, transfers_per_step):
    cluster = make_cluster()
    bank = Bank(cluster, transfers_per_step)
    with ThreadPoolExecutor(9) as pool:
        workers = [pool.submit(bank.work, seed) for seed in range(9)]
        try:
            for fault in faults:
                bank.advance(bank.cancel)
                leader = cluster.leader()
                getattr(leader, fault)()
                bank.advance()
                (leader.resume if fault == "pause" else leader.start)()
            bank.advance()
        finally:
            bank.stopped.set()
    for worker in workers:
        worker.result()
    stored = set(bank.column("from journal"))
    assert stored.difference(*(bank.outcomes[each] for each in UNKNOWN)) == bank.outcomes["done"]
    assert bank.column("select sum(n) from accounts") == [0]
    wait_until(lambda: bank.column("select count(*) from marble.transactions") == [0], 30, "no transaction is left")
