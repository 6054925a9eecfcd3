"""`marble ingest kafka` loses and repeats nothing, or stops."""

import random
import ssl
import subprocess

import pytest
from kafka_pipeline import Pipeline, new_pipeline, single_node  # noqa: F401
from kafka_scripted import Log, ScriptedKafka
from rig.ingest import Ingest
from rig.kafka import Kafka


@pytest.fixture
def scripted(single):
    with ScriptedKafka() as kafka, Pipeline(single, kafka) as pipeline:
        yield pipeline


def test_only_committed_messages_are_read(scripted):
    kafka, command = scripted.kafka, scripted.start()
    scripted.load({"n": 0})
    for n, commits in enumerate([False, True, False], 1):
        with kafka.transaction(commits):
            scripted.send({"n": n})
            later = kafka.fetch_count + 3
            command.wait_until(lambda later=later: kafka.fetch_count > later, "the open transaction is fetched")
            assert (n,) not in scripted.rows()
        scripted.count += 1
        scripted.load()
    command.stop()
    command.start()
    scripted.load({"n": 4})
    assert scripted.rows() == [(0,), (2,), (4,)]


@pytest.mark.parametrize(("start", "first"), [("latest", 4), ("1970-01-01T01:00:02+01:00", 2), ("2020-01-01", 4)])
def test_the_start_applies_only_to_a_new_source(scripted, start, first):
    for n in range(1, 4):
        scripted.send({"n": n}, timestamp=1000 * n)
    command = scripted.start("--start", start)
    scripted.load()
    command.kill()
    scripted.send({"n": 4})
    command.start()
    scripted.load()
    assert scripted.rows() == [(n,) for n in range(first, 5)]


def test_a_new_partition_is_read_from_its_beginning(scripted):
    scripted.start("--start", "latest", "--metadata", "partition")
    scripted.load()
    scripted.kafka.logs.append(Log())
    scripted.load({"n": 5}, partition=1)
    assert scripted.rows() == [(5, 1)]


def test_an_expired_offset_stops_the_source(scripted):
    scripted.start()
    scripted.load({"n": 0})
    with scripted.kafka.lock:
        scripted.kafka.logs[0].append(b"{}")
        scripted.kafka.logs[0].start = scripted.count = 2
    assert "offsets 1 to 1 of partition 0" in scripted.command.wait_exit(1)
    assert scripted.command.status()["state"] == "failed"
    scripted.start("--skip-expired")
    scripted.load({"n": 2})
    assert scripted.rows() == [(0,), (2,)]


def test_another_topic_stops_the_source(scripted):
    scripted.start()
    scripted.load({"n": 0})
    scripted.kafka.create_topic(1)
    assert "before the stored offset" in scripted.command.wait_exit(1)
    scripted.send({"n": 1}, {"n": 2})
    assert "another message at offset 0" in scripted.start().wait_exit(1)
    scripted.kafka.cluster_id = "second"
    assert "second instead of first" in scripted.start().wait_exit(1)
    assert "another --name" in scripted.start("--topic", "other").wait_exit(1)
    assert scripted.rows() == [(0,)]


@pytest.mark.parametrize(("expired", "compacted", "warns"), [([0], [], False), ([0, 1], [], True), ([0], [1], True)])
def test_a_topic_without_any_of_the_last_messages_is_reported(scripted, expired, compacted, warns):
    scripted.kafka.create_topic(2)
    scripted.start()
    for partition in 0, 1:
        scripted.load({"n": 0}, partition=partition)
    scripted.command.stop()
    assert "can't verify" not in scripted.command.output()
    for partition in 0, 1:
        scripted.send({"n": 1}, partition=partition)
    for partition in expired:
        scripted.kafka.logs[partition].start = 1
    for partition in compacted:
        scripted.kafka.logs[partition].batches[0] = b""
    scripted.start()
    scripted.load()
    assert ("can't verify" in scripted.command.output()) == warns
    assert scripted.rows() == [(0,), (0,), (1,), (1,)]


def test_a_future_start_and_a_missing_topic_are_refused(scripted):
    assert "future" in scripted.start("--start", "2200-01-01").wait_exit(1)
    scripted.kafka.logs = []
    assert "doesn't exist" in scripted.start().wait_exit(1)


def test_a_corrupt_batch_is_not_skipped(scripted):
    scripted.send({"n": 1}, {"n": 2}, {"n": 3})
    batches = scripted.kafka.logs[0].batches
    intact, batches[1] = batches[1], batches[1].replace(b"2}", b"7}")
    scripted.start().process.wait_for_line("CRC")
    batches[1] = intact
    scripted.load()
    assert scripted.rows() == [(1,), (2,), (3,)]


def test_removing_a_source_stops_its_command(pipe):
    pipe.start()
    pipe.load({"n": 1})
    Ingest(pipe.cluster, pipe.name, "kafka", "--remove").wait_exit(0)
    pipe.send({"n": 2})
    assert "was removed" in pipe.command.wait_exit(1)
    assert (pipe.rows(), pipe.offsets(), pipe.command.status()) == ([(1,)], [], {})


@pytest.mark.parametrize("end", ["stop", pytest.param("kill", marks=pytest.mark.slow)])
def test_a_second_copy_stands_by_and_takes_over(pipe, end):
    for _ in range(2):
        pipe.start().process.wait_for_line("following")
    pipe.load({"n": 1})
    pipe.command.wait_until(lambda: any("standing by" in each.output() for each in pipe.commands), "a copy stands by")
    pipe.commands.sort(key=lambda each: "standing by" in each.output())
    getattr(pipe.commands[0], end)()
    pipe.load({"n": 2})
    assert pipe.rows() == [(1,), (2,)]


@pytest.mark.slow
def test_kills_lose_and_repeat_nothing(make_cluster):
    generator = random.Random(1)
    with Kafka() as kafka, Pipeline(make_cluster(), kafka, partitions=4) as pipe:
        pipe.sql("create table $t (n int check (n >= 0))")
        command = pipe.start()
        for turn in range(12):
            before = sum(pipe.offsets())
            messages = [*({"n": turn * 5000 + n} for n in range(5000)), {"n": -1}, b"?"]
            generator.shuffle(messages)
            pipe.send(*enumerate(messages))
            command.wait_until(lambda before=before: sum(pipe.offsets()) > before, "the source advances")
            victim = pipe.cluster.leader() if turn % 4 == 1 else command
            victim.kill()
            victim.start()
            pipe.cluster.leader()
        pipe.load()
        assert pipe.rows("count(*), count(distinct n)") == [(60_000, 60_000)]
        assert pipe.sql("select count(*) from $t_errors") == [(24,)]


@pytest.mark.slow
def test_the_status_shows_progress_and_an_outage(single):
    with Kafka(brokers=None) as kafka, Pipeline(single, kafka) as pipe:
        command = pipe.start()
        pipe.load({"n": 1}, b"?")
        expected = {
            "state": "following",
            "position": "0:2",
            "rows": 2,
            "rejectedRows": 1,
            "backlog": 0,
            "lagSeconds": 0,
        }
        command.wait_until(lambda: command.status().items() >= expected.items(), "the status is current")
        kafka.mock.call("broker_set_down", 1)
        command.wait_state("retrying")
        kafka.mock.call("broker_set_up", 1)
        pipe.load({"n": 2})
        assert pipe.rows() == [(1,), (2,)]


@pytest.mark.slow
def test_a_password_over_tls_is_never_printed_and_can_be_rotated(scripted, tmp_path):
    creation = "openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out certificate -subj /CN=127.0.0.1"
    subprocess.run([*creation.split(), "-addext", "subjectAltName=IP:127.0.0.1"], cwd=tmp_path, check=True, timeout=60)
    scripted.kafka.tls, scripted.kafka.password = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), "hunter3"
    scripted.kafka.tls.load_cert_chain(tmp_path / "certificate", tmp_path / "key")
    common = (
        f"security.protocol=sasl_ssl\nssl.ca.location={tmp_path}/certificate\nsasl.mechanism=PLAIN\nsasl.username=u"
    )
    for name, password in [("current", "hunter2"), ("next", "hunter3")]:
        (tmp_path / name).write_text(f"{common}\nsasl.password={password}")
    scripted.start("--properties", tmp_path / "current").process.wait_for_line("*** is wrong")
    (tmp_path / "next").replace(tmp_path / "current")
    scripted.load({"n": 1})
    scripted.command.stop()
    assert "hunter" not in scripted.command.output() + scripted.command.status()["error"]


@pytest.mark.slow
def test_a_large_backlog_and_large_messages_need_bounded_memory(single):
    with Kafka(brokers=None) as kafka, Pipeline(single, kafka, partitions=100) as pipe:
        for partition in range(97):
            pipe.send(*[b'{"s": "%s"}' % (b"x" * 300)] * 12_000, partition=partition)
        producer = kafka.producer({"message.max.bytes": 20 << 20})
        for partition, mebibytes in [(97, 7), (98, 7), (99, 9)]:
            producer.produce(pipe.topic, b'{"s": "%s"}' % (b"x" * (mebibytes << 20)), partition=partition)
            pipe.count += 1
        assert producer.flush(60) == 0
        command = pipe.start()
        pipe.load()
        assert pipe.rows("count(*)") == [(pipe.count - 1,)]
        assert pipe.sql("select _partition, octet_length(value) from $t_errors") == [(99, 8 << 20)]
        assert command.process.peak_resident_bytes() < 256 << 20


def test_a_topic_that_is_recreated_and_refilled_under_a_running_source_stops_it(scripted):
    scripted.start()
    scripted.load({"n": 0}, {"n": 1})
    refilled = Log()
    for n in range(10, 15):
        refilled.append(b'{"n": %d}' % n)
    scripted.kafka.logs = [refilled]
    assert "has another message at offset" in scripted.command.wait_exit(1)


def test_an_open_transaction_counts_as_backlog_and_lag(scripted):
    command = scripted.start()
    scripted.load({"n": 0})
    with scripted.kafka.transaction(True):
        scripted.send({"n": 1}, {"n": 2})
        command.wait_until(lambda: (status := command.status()).get("backlog") == 2 and status.get("lagSeconds"), "a backlog")
    command.wait_until(lambda: command.status().get("backlog") == 0, "no backlog")


@pytest.mark.parametrize(("milliseconds", "is_reported"), [(1, True), (86_400_000, False)])
def test_compaction_that_may_have_removed_unread_tombstones_is_reported(scripted, milliseconds, is_reported):
    def problems():
        scripted.command.wait_state("following")
        return [each["kind"] for each in scripted.command.status().get("problems", [])]

    scripted.kafka.settings = {"cleanup.policy": "compact", "delete.retention.ms": str(milliseconds)}
    command = scripted.start("--key", "n")
    scripted.load({"n": 0}, {"n": 1})
    command.stop()
    scripted.send({"n": "a tombstone"}, {"n": 2})
    scripted.kafka.logs[0].batches[2] = b""
    for _ in range(2):
        command.start()
        scripted.load()
        command.wait_until(lambda: problems() == ["missed_deletes"] * is_reported, "the report is current")
        command.stop()
    scripted.start("--key", "n", "--skip-expired")
    scripted.load({"n": 3})
    scripted.command.wait_until(lambda: problems() == [], "the problem is accepted")
