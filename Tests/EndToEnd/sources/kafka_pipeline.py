"""Fixtures for `marble ingest kafka`: a topic, its table, and the commands between them."""

import itertools
import json

import pytest
from rig.client import act
from rig.cluster import Cluster
from rig.ingest import Ingest
from rig.kafka import Kafka
from rig.sql import sql

_numbers = itertools.count(1)


def encoded(item):
    """JSON, unless the item is bytes or None. A tuple is a key and a value."""
    if isinstance(item, tuple):
        return tuple(map(encoded, item))
    return item if item is None or isinstance(item, bytes) else json.dumps(item).encode()


class Pipeline:
    """The source and its table have the same name, for which statements have `$t`."""

    def __init__(self, cluster, kafka, partitions=1):
        self.cluster, self.kafka, self.name = cluster, kafka, f"topic{next(_numbers)}"
        self.topic = kafka.create_topic(partitions=partitions)
        self.commands, self.count = [], 0

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for command in self.commands:
            command.kill()
            print(command.log.read_text(errors="replace"))

    @property
    def node(self):
        return next(each for each in self.cluster.nodes if each.running)

    @property
    def command(self):
        return self.commands[-1]

    def start(self, *options, environment=None):
        arguments = ["kafka", self.kafka.brokers, "--topic", self.topic, "--table", self.name, *options]
        self.commands.append(Ingest(self.cluster, self.name, *arguments, environment=environment))
        return self.command

    def send(self, *messages, **options):
        self.kafka.produce(self.topic, map(encoded, messages), **options)
        self.count += len(messages)

    def load_with_headers(self, key, value, **headers):
        producer = self.kafka.producer()
        producer.list_topics(self.topic, 60)
        producer.produce(self.topic, value, key, headers=headers)
        assert producer.flush(60) == 0
        self.count += 1
        self.load()

    def replay(self, *options):
        """Runs `--replay` beside the current command, and returns its output."""
        output = self.start("--replay", *options).wait_exit(0)
        self.commands.insert(0, self.commands.pop())
        return output

    def types(self):
        return {row[0]: row[1] for row in self.sql("describe $t")}

    def offsets(self):
        found = act(self.node, "positions", {"names": [f"{self.name}.source"]})["positions"]
        return [each["next"] for position in found for each in json.loads(position["value"])["partitions"]]

    def load(self, *messages, **options):
        """Sends messages, and waits until all have been committed."""
        self.send(*messages, **options)
        self.command.wait_until(
            lambda: (found := self.offsets()) and sum(found) == self.count, "all offsets are committed", 120
        )

    def sql(self, statement):
        return sql(self.node, statement.replace("$t", self.name))

    def rows(self, columns="*"):
        return self.sql(f"select {columns} from $t")

    def assert_rejected(self, *expected):
        """The error table has exactly these values, in order, each with a part of its reason."""
        found = sorted(self.sql("select _offset, value, reason from $t_errors"))
        assert [row[1] for row in found] == [encoded(value) for value, _ in expected], found
        for row, (_, reason) in zip(found, expected, strict=True):
            assert reason in row[2]


@pytest.fixture(scope="module", name="single")
def single_node(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("kafka"), size=1) as cluster:
        yield cluster


@pytest.fixture(name="pipe")
def new_pipeline(single):
    with Kafka() as kafka, Pipeline(single, kafka) as pipeline:
        yield pipeline
