"""`marble sink kafka` under failures.

The mock neither fences nor hides aborted messages, and can't administer topics. It can inject the errors of a broker that does.
The other tests run only with MARBLE_KAFKA_BROKERS.
"""

import contextlib
import ctypes
import json
import os
import random
import signal
import threading

import pytest
from confluent_kafka.cimpl import NewPartitions
from kafka_outlet import new_outlet, single_node  # noqa: F401
from rig.client import act
from rig.kafka import REAL_BROKERS, Kafka

MOCK = pytest.mark.skipif(bool(REAL_BROKERS), reason="injects errors into the mock")
BROKER = pytest.mark.skipif(not REAL_BROKERS, reason="requires MARBLE_KAFKA_BROKERS")
KEYED = "create table $t (id int primary key, n int)", "insert into $t select range, 0 from range(30)"
PRODUCE, INIT_PRODUCER, ADD_PARTITIONS = 0, 22, 24


def inject(out, request, error):
    mock = out.kafka.mock
    mock.library.rd_kafka_mock_push_request_errors_array(mock.handle, request, ctypes.c_size_t(1), (ctypes.c_int * 1)(error))


def delivering(out, *options):
    out.sql(*KEYED)
    sink = out.start(*options)
    sink.wait_state("following")
    return sink


def has_messages(out):
    with contextlib.closing(out.kafka.consume(out.topic, "read_uncommitted")) as messages:
        return next(messages, None) is not None


@MOCK
@pytest.mark.parametrize(("call", "error", "remedy"), [(INIT_PRODUCER, 50, "transaction.max.timeout.ms"), (PRODUCE, 29, "user needs")])
def test_a_refusal_names_the_remedy(out, call, error, remedy):
    out.sql(*KEYED)
    inject(out, call, error)
    assert remedy in out.once(code=1)


@MOCK
def test_a_fenced_sink_stands_by(out):
    sink = delivering(out)
    inject(out, ADD_PARTITIONS, 47)
    out.sql("update $t set n = 1")
    sink.wait_until(lambda: "waiting to take over" in sink.output(), "it stands by")
    # Without a real rival, it would take over while the topic is read.
    sink.kill()
    assert len(out.values()) == 30


@MOCK
def test_the_sink_outlasts_its_broker(out):
    sink = delivering(out)
    out.kafka.mock.call("broker_set_down", 1)
    out.sql("update $t set n = 1")
    out.kafka.mock.call("broker_set_up", 1)
    sink.wait_until(out.is_equal, "the update")
    assert len(out.values()) == 60


@MOCK
def test_a_topic_without_the_delivered_messages_is_noticed(out):
    out.sql(*KEYED)
    out.once()
    progress = [(each.key(), each.value()) for each in out.kafka.consume(out.progress_topic)]
    with Kafka() as out.kafka:
        out.kafka.create_topic(out.topic, 3)
        assert "no record of this sink" in out.once(code=1)
        out.kafka.produce(out.progress_topic, progress + [(b"probe", None)] * 200, partition=0)
        assert "recreated" in out.once(code=1)
        out.kafka.produce(out.topic, [(b"%d" % key, b"{}") for key in range(200)])
        assert "recreated" in out.once(code=1)


@pytest.mark.quick_cases("append")
@pytest.mark.parametrize("envelope", ["append", "upsert"])
def test_the_advice_after_a_lost_history_names_the_topic_that_a_copy_needs(out, envelope):
    out.sql(*KEYED)
    out.once("--envelope", envelope)
    act(out.cluster.nodes[0], "hold_changes", {"name": out.name, "remove": True})
    output = out.once("--envelope", envelope, code=1)
    assert "another history" in output and ("a new or empty --topic" in output) == (envelope == "append")


def test_a_large_row_needs_a_higher_limit(out):
    out.sql("create table $t as select repeat('x', 1010000) s")
    assert "raise message.max.bytes" in out.once(code=1)
    out.once(*out.properties("message.max.bytes=2000000"))
    assert out.is_equal()


def test_a_full_queue_keeps_the_order(out):
    out.sql("create table $t (n int primary key)", "insert into $t from range(2000)")
    out.topic = out.kafka.create_topic()
    out.once(*out.properties("queue.buffering.max.messages=70"))
    assert [each["n"] for each in out.values()] == list(range(2000))


def test_secrets_are_not_printed(out):
    out.sql(*KEYED)
    out.use("avro")
    out.registry.status = 401
    for line in "basic.auth.user.info=u:hunter2", "hunter2", "transactional.id=hunter2", "security.protocol=ssl\nssl.key.pem=hunter2":
        output = out.once(*out.properties(line), code=1)
        assert "properties" in output and "hunter2" not in output


@MOCK
@pytest.mark.slow
def test_a_slow_broker_limits_memory(out):
    out.sql("create table $t as select repeat(md5(range::varchar), 32) s from range(400000)")
    out.use("avro")
    out.kafka.mock.call("broker_set_rtt", 1, 50)
    sink = out.start()
    sink.wait_state("following", 300)
    assert sink.process.peak_resident_bytes() < 256 << 20


@BROKER
def test_a_killed_snapshot_is_invisible(out):
    out.sql("create table $t (n int primary key)", "insert into $t from range(20000)")
    sink = out.start(*out.properties("queue.buffering.max.messages=1"))
    sink.wait_until(lambda: has_messages(out), "the snapshot begins")
    sink.kill()
    assert out.values() == []
    out.once()
    assert sorted(each["n"] for each in out.values()) == list(range(20000))


@BROKER
def test_a_snapshot_must_fit_the_timeout(out):
    out.sql("create table $t as from range(20000)")
    assert "raise transaction.timeout.ms" in out.once(*out.properties("queue.buffering.max.messages=1\ntransaction.timeout.ms=2000"), code=1)
    out.once()
    assert len(out.values()) == 20000


@BROKER
def test_kills_and_second_copies_repeat_nothing(out):
    out.sql("create table $t (n int)")
    done, choices = threading.Event(), random.Random(1)

    def write():
        for start in range(0, 10**9, 20):
            out.sql(f"insert into $t from range({start}, {start + 20})")
            if done.wait(0.005):
                return

    (writer := threading.Thread(target=write)).start()
    try:
        sink = out.start()
        sink.wait_state("following")
        for number in range(24):
            done.wait(choices.random() / 4)
            old = sink
            os.kill(old.process.pid, [signal.SIGKILL, signal.SIGSTOP, signal.SIGCONT][number % 3])
            sink = out.start()
            sink.wait_state("following")
            if number % 3:
                os.kill(old.process.pid, signal.SIGCONT)
                old.wait_until(lambda pair=(old, sink): any("to take over" in each.output() for each in pair), "one stands by")
                if "to take over" in sink.output():
                    old, sink = sink, old
            if number < 23:
                old.kill()
        sink.kill()
    finally:
        done.set()
        writer.join()
    out.sql("insert into $t values (-1)")
    old.wait_until(lambda: {"n": -1} in out.values(), "the standby takes over")
    old.stop()
    assert sorted(((json.loads(each.value())["n"],) for each in out.kafka.consume(out.topic)), key=repr) == out.sql("from $t")


@BROKER
def test_a_running_sink_notices_a_changed_topic(out):
    sink = delivering(out)
    out.kafka.administer("delete_topics", [out.topic])
    out.kafka.create_topic(out.topic, 3)
    out.sql("update $t set n = 1")
    assert "recreated" in sink.wait_exit(1, 120)
    assert out.values() == []
    out.kafka.administer("delete_topics", [out.topic])
    assert "cleanup.policy" not in out.once("--recopy")
    assert out.is_equal()
    out.kafka.administer("create_partitions", [NewPartitions(out.topic, 50)])
    assert "to 50 partitions" in out.once(code=1)
    assert "another partitioning" in out.once("--recopy", code=1)


@BROKER
def test_progress_that_could_expire_is_refused(out):
    out.sql(*KEYED)
    out.kafka.create_topic(out.progress_topic)
    assert "could expire" in out.once(code=1)
