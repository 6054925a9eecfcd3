"""Declared sources and sinks on three nodes: where they run, and how they continue after the loss of a node.

With `-s`, the tests print how long each takeover took.
"""

import collections
import contextlib
import itertools
import json
import os
import re
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest
from declared import Shop, flags
from rig import placement
from rig.client import act
from rig.commands import marble, try_marble
from rig.process_tree import process_tree
from rig.processes import wait_until
from rig.sql import sql

PATIENCE_SECONDS = 120
COUNT = "select count(*) from $n.orders"


def wait(condition, what):
    return wait_until(condition, PATIENCE_SECONDS, what)


def query(shop, text):
    """No rows if an election interrupts it."""
    try:
        return shop.sql(text)
    except psycopg.OperationalError:
        return []


def owners(shop):
    """By the name of each running connector, the number of its node."""
    return dict(query(shop, "select name, node from marble.connectors where state = 'running' and node is not null"))


def loads(shop):
    return collections.Counter(owners(shop).values())


def arguments_of(pid):
    """Empty once the process has ended."""
    try:
        return Path(f"/proc/{pid}/cmdline").read_text().split("\0")[1:-1]
    except (FileNotFoundError, ProcessLookupError):
        return []


def children(node):
    """By the name of each connector that has a process on the node, the ID of that process."""
    found = {pid: arguments_of(pid) for pid in process_tree(node.process.pid)}
    return {words[-1]: pid for pid, words in found.items() if words[:1] == ["connector"]}


def socket_folders(node):
    """The folders of the sockets on which the node serves its connectors."""
    links = set()
    for descriptor in Path(f"/proc/{node.process.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            links.add(str(descriptor.readlink()))
    listed = re.findall(r" (\d+) (\S+/marble-connector-\w+)/node$", Path("/proc/net/unix").read_text(), re.MULTILINE)
    return {Path(folder) for inode, folder in listed if f"socket:[{inode}]" in links}


def send(pids, number):
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


@contextlib.contextmanager
def frozen(pids):
    send(pids, signal.SIGSTOP)
    try:
        yield
    finally:
        send(pids, signal.SIGCONT)


def start_count(cluster):
    return sum(node.process.output().count("a connector has started") for node in cluster.nodes)


def create_sinks(shop, count):
    shop.sql("create table $n (id int primary key)")
    for number in range(count):
        shop.sql(f"create sink $n_{number} from $n into postgres ($pg, target = 'copy{number}')")


def check_sinks(shop, count):
    shop.sql("insert into $n values (1)")
    for number in range(count):
        shop.wait_upstream(f"select id from copy{number}", [(1,)], PATIENCE_SECONDS)


class Flows:
    """Connectors of all four kinds that carry the numbers from 0. Nothing has a key, so a repeated row remains visible.

    The Kafka sinks have a table of their own, which is idle at an outage, because the mock also returns aborted messages.
    """

    def __init__(self, shop, kafka):
        self.shop, self.kafka = shop, kafka
        #: By the name of each connector, its kind and a function that reads its output.
        self.outputs = {}
        #: By kind, how many numbers were written.
        self.counts = collections.Counter()
        #: The table of the first Kafka source, which the PostgreSQL sinks deliver.
        self.busy_table = None
        self.topic = kafka.create_topic(partitions=2)
        self.producer = kafka.producer({"linger.ms": 0})
        self.producer.list_topics(self.topic, PATIENCE_SECONDS)
        shop.database.sql("create table log (n int)", "alter table log replica identity full", "create publication l for table log")
        shop.sql("create table quiet (n int)")

    def create_on(self, node):
        """Creates connectors of each kind until the node has one."""
        for create in self._postgres_source, self._kafka_source, self._postgres_sink, self._kafka_sink:
            for _ in range(8):
                name = f"{self.shop.name}_{len(self.outputs)}"
                self.outputs[name] = create(name)
                if owners(self.shop).get(name) == node.number:
                    break
            else:
                pytest.fail(f"node {node.number} gets no connector: {owners(self.shop)}")

    def _postgres_source(self, name):
        self.shop.sql(f"create source {name} from postgres ($pg, publication = 'l', schema = '{name}')")
        return "PostgreSQL source", lambda: [n for (n,) in query(self.shop, f"select n from {name}.log")]

    def _kafka_source(self, name):
        options = f"brokers = '{self.kafka.brokers}', topic = '{self.topic}'"
        self.shop.sql(f"create table {name}_log (n int)", f"create source {name} from kafka ({options}) into {name}_log")
        self.busy_table = self.busy_table or f"{name}_log"
        return "Kafka source", lambda: [n for (n,) in query(self.shop, f"select n from {name}_log")]

    def _postgres_sink(self, name):
        def read():
            with contextlib.suppress(psycopg.errors.UndefinedTable):
                return [n for (n,) in self.shop.database.sql(f"select n from {name}")]
            return []

        self.shop.sql(f"create sink {name} from {self.busy_table} into postgres ($pg, target = '{name}')")
        return "PostgreSQL sink", read

    def _kafka_sink(self, name):
        topic = self.kafka.create_topic()
        if self.kafka.mock:
            self.kafka.create_topic(f"marble-sink.{topic}.{name}")
        options = f"brokers = '{self.kafka.brokers}', topic = '{topic}', envelope = 'append'"
        self.shop.sql(f"create sink {name} from quiet into kafka ({options})")
        return "Kafka sink", lambda: [json.loads(each.value())["n"] for each in self.kafka.consume(topic)]

    def count(self, kind):
        return self.counts["quiet" if kind == "Kafka sink" else "busy"]

    def write_quiet(self):
        n = self.counts["quiet"]

        def is_written():
            query(self.shop, f"insert into quiet select {n} where not exists (from quiet where n = {n})")
            return query(self.shop, f"from quiet where n = {n}")

        wait(is_written, "the cluster accepts a write")
        self.counts["quiet"] += 1

    @contextlib.contextmanager
    def writing(self):
        """Writes to PostgreSQL and Kafka during the block."""
        done = threading.Event()

        def write():
            with self.shop.database.connect() as connection:
                for n in itertools.count(self.counts["busy"]):
                    connection.execute(f"insert into log values ({n})")
                    self.producer.produce(self.topic, json.dumps({"n": n}), partition=n % 2)
                    assert self.producer.flush(PATIENCE_SECONDS) == 0
                    self.counts["busy"] += 1
                    if done.wait(0.05):
                        return

        with ThreadPoolExecutor(1) as pool:
            writes = pool.submit(write)
            try:
                yield
            finally:
                done.set()
            writes.result()

    def wait_flowing(self, names):
        """Waits until the connectors have carried a later write. Returns by kind when the last one had it."""
        marks = {name: self.count(self.outputs[name][0]) for name in names}
        self.write_quiet()
        times = {}

        def have_arrived():
            for name, mark in list(marks.items()):
                kind, read = self.outputs[name]
                if mark in read():
                    times[kind] = time.monotonic()
                    del marks[name]
            return not marks

        try:
            wait(have_arrived, "all connectors work")
        except TimeoutError:
            pytest.fail(f"{[(name, self.outputs[name][0]) for name in marks]} are stuck: {self.shop.sql('from marble.connectors')}")
        return times

    def wait_committed(self, ending="Kafka sink"):
        def is_committed():
            sinks = [each for each in act(self.shop.node, "sinks")["sinks"] if self.outputs[each["sink"]][0].endswith(ending)]
            return all(each["position"] and each["retained_bytes"] == 0 for each in sinks)

        wait(is_committed, f"each {ending} is idle")

    def check(self, is_fenced=True):
        """Requires each number once. Without fencing, the former copy of a Kafka sink can repeat messages."""
        for name, (kind, read) in self.outputs.items():
            expected = list(range(self.count(kind)))
            found = wait(lambda read=read, expected=expected: set(rows := read()) >= set(expected) and rows, f"{name} is complete")
            assert sorted(found if is_fenced or kind != "Kafka sink" else set(found)) == expected, f"{name}, a {kind}"


@pytest.fixture
def cluster(make_cluster, secrets):
    return make_cluster(flags=flags(secrets))


@pytest.fixture
def shop(cluster, postgres):
    return Shop(cluster, postgres)


@contextlib.contextmanager
def killed(node):
    node.kill()
    yield
    node.start()


@contextlib.contextmanager
def stopped(node):
    assert node.terminate() == 0
    yield
    node.start()


def frozen_alone(node):
    return frozen([node.process.pid])


def frozen_with_children(node):
    return frozen(list(process_tree(node.process.pid)))


@contextlib.contextmanager
def removed(node):
    """Nobody stops its process."""
    act(next(each for each in node.cluster.nodes if each is not node), "remove_member", {"node_id": node.number})
    yield
    wait(lambda: not node.running or not children(node), "the removed node has stopped its connectors")


@pytest.mark.quick_cases("killed-leader")
@pytest.mark.parametrize("role", ["leader", "follower"])
@pytest.mark.parametrize("outage", [killed, stopped, frozen_alone, frozen_with_children, removed], ids=lambda each: each.__name__)
def test_connectors_continue_elsewhere_exactly_once(cluster, shop, kafka, outage, role):
    victim = cluster.leader() if role == "leader" else cluster.followers()[0]
    shop.node = next(each for each in cluster.nodes if each is not victim)
    flows = Flows(shop, kafka)
    flows.create_on(victim)
    with contextlib.ExitStack() as writes:
        writes.enter_context(flows.writing())
        flows.wait_flowing(flows.outputs)
        flows.wait_committed()
        moving = [name for name, number in owners(shop).items() if number == victim.number]
        pids = children(victim).values()
        began = time.monotonic()
        with outage(victim):
            # Until it is replaced, a connector of a removed node may carry further rows.
            if outage is removed:
                wait(lambda: set(loads(shop)) == {1, 2, 3} - {victim.number}, "the connectors have left the node")
            times = flows.wait_flowing(moving)
            print(f"\n{outage.__name__} {role}:", ", ".join(f"{kind} {times[kind] - began:.1f} s" for kind in sorted(times)))
            assert set(wait(lambda: owners(shop), "the connectors are listed").values()) == {1, 2, 3} - {victim.number}
            flows.wait_committed()
            for kind, read in flows.outputs.values():
                assert kind != "Kafka sink" or read() == [0, 1]
        wait(lambda: not any(map(arguments_of, pids)), "the former processes have ended")
        flows.wait_flowing(flows.outputs)
    flows.check(is_fenced=not kafka.mock)
    assert shop.sql("select name, error from marble.connectors where state = 'failed'") == []
    assert len(shop.slots()) == sum(kind == "PostgreSQL source" for kind, _ in flows.outputs.values())


@pytest.mark.slow
def test_a_frozen_process_is_replaced(cluster, shop, kafka):
    node = cluster.nodes[0]
    flows = Flows(shop, kafka)
    flows.create_on(node)
    with flows.writing():
        flows.wait_flowing(flows.outputs)
        flows.wait_committed()
        before, began = children(node), time.monotonic()
        with frozen(before.values()):
            times = flows.wait_flowing(before)
            print("\nfrozen processes:", ", ".join(f"{kind} {times[kind] - began:.1f} s" for kind in sorted(times)))
            assert not any(map(arguments_of, before.values()))
    flows.check()
    assert "stopped responding" in node.process.output()
    shop.wait("select distinct state, error from marble.connectors", [("running", None)], PATIENCE_SECONDS)


@pytest.mark.slow
def test_connectors_spread_over_the_nodes(cluster, shop):
    create_sinks(shop, 6)
    wait(lambda: loads(shop) == {1: 2, 2: 2, 3: 2}, "each node has two connectors")
    wait(lambda: {name: node.number for node in cluster.nodes for name in children(node)} == owners(shop), "the listing is true")
    check_sinks(shop, 6)


@pytest.mark.slow
def test_a_node_that_joins_gets_its_share(cluster, shop):
    create_sinks(shop, 8)
    wait(lambda: sorted(loads(shop).values()) == [2, 3, 3], "the connectors are spread")
    starts, began = start_count(cluster), time.monotonic()
    placement.join(cluster)
    wait(lambda: loads(shop) == {1: 2, 2: 2, 3: 2, 4: 2}, "each node has two connectors")
    print(f"\nthe new node has its share after {time.monotonic() - began:.1f} s")
    check_sinks(shop, 8)
    assert start_count(cluster) == starts + 2


def test_only_nodes_that_permit_the_host_run_a_connector(make_cluster, secrets, postgres):
    cluster = make_cluster(start=False)
    closed, other_port, permitted = cluster.nodes
    closed.flags = ["--secrets-dir", secrets]
    other_port.flags = flags(secrets, other_port.endpoint)
    permitted.flags = flags(secrets, f"127.0.0.1:{postgres.port}")
    shop = Shop(cluster.start(), postgres)
    create_sinks(shop, 3)
    assert loads(shop) == {permitted.number: 3}
    assert permitted.terminate() == 0
    stranded = "select count(*) from marble.connectors where node is null and error like '%connector_hosts%'"
    wait(lambda: query(shop, stranded) == [(3,)], "the connectors name the obstacle")
    assert shop.sql("select distinct connectors.state, sinks.state from marble.connectors, marble.sinks") == [("starting", "retrying")]
    permitted.start()
    check_sinks(shop, 3)
    shop.wait("select distinct state, node, error from marble.connectors", [("running", permitted.number, None)], PATIENCE_SECONDS)
    assert start_count(cluster) == permitted.process.output().count("a connector has started")


@pytest.mark.slow
def test_a_connector_runs_again_when_its_only_capable_node_thaws(make_cluster, secrets, postgres):
    cluster = make_cluster(start=False)
    *others, capable = cluster.nodes
    for node in others:
        node.flags = ["--secrets-dir", secrets]
    capable.flags = flags(secrets)
    shop = Shop(cluster.start(), postgres)
    create_sinks(shop, 1)
    state = "select state, node from marble.connectors"
    with frozen_alone(capable):
        wait(lambda: query(shop, state) == [("starting", None)], "no node can run the sink")
    wait(lambda: query(shop, state) == [("running", capable.number)], "the sink runs again")
    check_sinks(shop, 1)


def test_a_connector_that_exceeds_its_memory_fails_and_its_node_lives(make_cluster, secrets, postgres):
    cluster = make_cluster(flags=[*flags(secrets), "--connector-memory-bytes", 64 << 20])
    shop = Shop(cluster, postgres)
    shop.create_source()
    create_sinks(shop, 3)
    shop.database.sql("insert into orders values (3, repeat('x', 100000000), 1)")
    failure = "select state, node, error like '%connector_memory_bytes%' from marble.connectors where role = 'source'"
    shop.wait(failure, [("failed", None, True)], PATIENCE_SECONDS)
    assert all(node.running for node in cluster.nodes)
    check_sinks(shop, 3)
    shop.database.sql("update orders set city = 'Bern' where id = 3")
    shop.sql("alter source $n recopy")
    shop.wait("select city from $n.orders where id = 3", [("Bern",)], PATIENCE_SECONDS)


@pytest.mark.slow
def test_a_restore_pauses_the_connectors(cluster, shop, make_cluster, secrets, tmp_path):
    shop.create_source()
    shop.sql("create sink $n from $n.orders into postgres ($pg, target = 'copy')")
    shop.wait_upstream("select count(*) from copy", [(2,)], PATIENCE_SECONDS)
    marble("backup", tmp_path / "backup", "--endpoint", cluster.endpoints)
    restored = make_cluster(start=False, size=1, flags=flags(secrets), cluster_id="restored")
    [node] = restored.nodes
    done = try_marble("restore", tmp_path / "backup", "--data-dir", node.data_directory, "--cluster-id", "restored")
    assert done.returncode == 0 and all(f'{role} "{shop.name}" is paused' in done.stderr for role in ("source", "sink")), done.stderr
    restored.start()
    shop.database.sql("insert into orders values (3, 'Oslo', 1)")
    shop.wait_upstream("select count(*) from copy", [(3,)], PATIENCE_SECONDS)

    cluster.stop()
    shop.cluster, shop.node = restored, node
    assert shop.sql("select state, node from marble.connectors") == [("paused", None)] * 2
    assert (shop.sql(COUNT), start_count(restored)) == ([(2,)], 0)
    # Both have passed the backup in the original cluster.
    shop.refuses("alter sink $n resume", f"ALTER SINK {shop.name} RECOPY")
    shop.sql("alter source $n recopy", "alter source $n resume", "alter sink $n recopy")
    shop.database.sql("insert into orders values (4, 'Oslo', 1)")
    shop.wait_upstream("select id from copy order by 1", [(1,), (2,), (3,), (4,)], PATIENCE_SECONDS)


@pytest.mark.parametrize("ending", ["terminate", "kill"])
def test_no_process_or_socket_outlives_its_node(make_cluster, secrets, postgres, ending):
    shop = Shop(make_cluster(size=1, flags=flags(secrets)), postgres)
    shop.create_source()
    create_sinks(shop, 1)
    pids, folders = children(shop.node).values(), socket_folders(shop.node)
    assert (len(pids), len(folders)) == (2, 2)
    getattr(shop.node, ending)()
    wait(lambda: not any(map(arguments_of, pids)), "the processes have ended")
    assert [each for each in folders if each.exists()] == []


def test_a_sink_is_not_copied_again_after_its_recopy(make_cluster, secrets, postgres):
    shop = Shop(make_cluster(size=1, flags=flags(secrets)), postgres)
    create_sinks(shop, 1)
    shop.sql("alter sink $n_0 recopy")
    wait(lambda: shop.node.process.output().count("message=copied") == 2, "the new copy is complete")
    check_sinks(shop, 1)
    shop.sql("alter sink $n_0 pause", "insert into $n values (2)", "alter sink $n_0 resume")
    shop.wait_upstream("select count(*) from copy0", [(2,)], PATIENCE_SECONDS)
    assert shop.node.process.output().count("message=copying") == 2


@pytest.mark.slow
def test_a_sink_that_freezes_in_a_transaction_is_replaced(cluster, shop):
    create_sinks(shop, 1)
    check_sinks(shop, 1)
    [victim] = [node for node in cluster.nodes if node.number in loads(shop)]
    shop.node = next(each for each in cluster.nodes if each is not victim)
    with shop.database.connect() as holder:
        holder.execute("begin; lock table copy0")
        shop.sql("insert into $n values (2)")
        shop.wait_upstream("select count(*) from pg_locks where not granted", [(1,)], PATIENCE_SECONDS)
        with frozen_with_children(victim):
            holder.execute("rollback")
            shop.wait_upstream("select count(*) from copy0", [(2,)], 60)


@pytest.mark.slow
@pytest.mark.parametrize("role", ["sink", "source"])
def test_a_connector_that_is_created_during_the_drop_of_its_table_fails(cluster, shop, kafka, role):
    """CASCADE drops the views after its check for connectors, so the statement's node runs in short steps until it is there."""
    dropper, shop.node = cluster.followers()[0], cluster.leader()
    topic, view_count = kafka.create_topic(), 30
    kafka.produce(topic, [b'{"id": 1}'])
    other = f"kafka (brokers = '{kafka.brokers}', topic = '{topic}')"
    shop.sql("create schema $n", "create table $n.t (id int primary key)")
    shop.sql(*(f"create materialized view $n_{n} as from $n.t" for n in range(view_count)))

    def creates_in_gap():
        with frozen_alone(dropper):
            [(count,)] = shop.sql("select count(*) from marble.materialized_views")
            if count == view_count:
                return False
            assert count > 1, "the drop has not reached its last step"
            shop.sql("create sink $n from $n.t into postgres ($pg)" if role == "sink" else f"create source $n from {other} into $n.t")
            shop.wait(f"select state from marble.{role}s", [("following",)])
            return True

    with ThreadPoolExecutor() as pool:
        drop = pool.submit(sql, dropper, f"drop schema {shop.name} cascade")
        while not creates_in_gap():
            assert not drop.done(), drop.exception()
            time.sleep(0.005)
        drop.result()
    shop.wait("select state, error like '%dropped%' from marble.connectors", [("failed", True)])
    assert shop.sql(f"select state from marble.{role}s") == [("failed",)]
