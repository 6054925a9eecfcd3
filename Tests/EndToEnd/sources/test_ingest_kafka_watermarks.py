"""`marble ingest kafka` holds its table's watermark back, so that no punctual message becomes late."""

import re
import time
from random import Random

import pytest
from kafka_pipeline import Pipeline, single_node  # noqa: F401
from kafka_scripted import ScriptedKafka
from rig.kafka import Kafka
from source_windows import DELAY, FAR_FUTURE, IDLE, START, WATERMARK, Windows, stamp

slow = pytest.mark.slow
COLUMNS = "id int, taken timestamptz, note text"


class Stream(Pipeline):
    """A topic with three partitions, of which the last stays empty."""

    def __init__(self, cluster, kafka):
        super().__init__(cluster, kafka, partitions=3)
        self.times = []

    def create(self, definition=f"({COLUMNS}, {WATERMARK})", size=10):
        self.sql(f"create table $t {definition}")
        return Windows(self.sql, self.name, size)

    def emit(self, partition, *times, note=""):
        rows = [{"id": number, "taken": stamp(each), "note": note} for number, each in enumerate(times, len(self.times))]
        self.send(*rows, partition=partition)
        self.times += times

    def emit_uneven(self, start, *others):
        """Both partitions cover 400 seconds, with disorder. One has a few bytes, and the other more than a commit can hold."""
        random = Random(start)
        self.emit(0, *range(start, start + 401, 20))
        self.emit(1, *others, *(start + each // 10 - random.randint(0, DELAY) for each in range(4000)), note="x" * 1000)

    def stop_with_backlog(self):
        """The source exits in the middle of partition 1. Another client then writes a later row."""
        self.emit(0, START)
        self.emit(1, START + 20)
        self.start("--stop-on-rejections")
        self.load()
        self.command.stop()
        self.emit(1, START + 30)
        self.send(*[b"junk"] * 100, partition=1)
        self.emit(1, START + 40)
        self.start("--stop-on-rejections").wait_exit(1)
        self.sql(f"insert into $t (id, taken) values (-1, '{stamp(START + 100)}')")
        self.times.append(START + 100)


@pytest.fixture
def stream(single):
    with Kafka() as kafka, Stream(single, kafka) as own:
        yield own


@pytest.mark.quick_cases("plain")
@pytest.mark.parametrize(
    "definition",
    [f"({COLUMNS}, {WATERMARK})", f"({COLUMNS}, primary key (id), {WATERMARK}) partitioned by (id)"],
    ids=["plain", "partitioned"],
)
def test_a_replay_of_uneven_partitions_makes_no_row_late(stream, definition):
    windows = stream.create(definition)
    stream.emit_uneven(START)
    stream.start()
    stream.load()
    windows.check(stream.times, until=START + 400 - DELAY)
    assert (windows.watermark, windows.report("held_by")) == (START + 400 - DELAY, "no later rows")


@pytest.mark.parametrize("commits", [True, False], ids=["commit", "abort"])
def test_an_open_transaction_holds_the_watermark_and_its_marker_does_not(single, commits):
    with ScriptedKafka() as kafka, Stream(single, kafka) as stream:
        windows = stream.create()
        stream.emit(0, START)
        with kafka.transaction(commits):
            stream.emit(0, START + 1)
            stream.emit(1, START + 100)
            command = stream.start()
            command.wait_until(lambda: stream.offsets() == [1, 1, 0], "the committed messages are read")
            windows.wait_watermark(START - DELAY)
            # The source has acted on the first answer before it sends the second request.
            later = kafka.lookup_count + 2
            command.wait_until(lambda: kafka.lookup_count >= later, "the source has queried the ends of the partitions")
            assert windows.watermark == START - DELAY
            assert windows.report("held_by") == f"position {stream.name}.source.watermark: partition 0"
        windows.check([START, START + 1] if commits else [START], until=START + 100 - DELAY)
        assert windows.report("held_by") == "no later rows"


class SlowUncommittedEnds(ScriptedKafka):
    """Answers the query for the ends that include open transactions later than the other."""

    uncommitted_count = 0

    def list_offsets(self, request):
        if not request.getvalue()[request.tell() + 4]:
            self.lock.release()
            time.sleep(0.7)
            self.lock.acquire()
            self.uncommitted_count += 1
        return super().list_offsets(request)


@slow
def test_a_transaction_that_opens_between_two_looks_makes_no_row_late(single):
    with SlowUncommittedEnds() as kafka, Stream(single, kafka) as stream:

        def wait_for_looks(count):
            later = kafka.uncommitted_count + count
            command.wait_until(lambda: kafka.uncommitted_count >= later, "the source has queried the ends")
            # The broker holds its lock until it has the answer.
            with kafka.lock:
                pass

        windows = stream.create()
        stream.emit(0, START)
        command = stream.start()
        windows.wait_watermark(START - DELAY)
        wait_for_looks(1)
        with kafka.transaction(True):
            stream.emit(0, START + 1)
            stream.emit(1, START + 100)
            wait_for_looks(2)
        windows.check([START, START + 1], until=START + 100 - DELAY)


@slow
@pytest.mark.parametrize("is_running", [True, False], ids=["running", "stopped"])
def test_a_target_that_gains_a_watermark_survives_an_outage(stream, is_running):
    stream.emit(0, START - 60, START - 20)
    stream.start()
    stream.load()
    if not is_running:
        stream.command.stop()
    stream.sql(f"alter table $t add {WATERMARK}")
    windows = Windows(stream.sql, stream.name)
    if not is_running:
        assert "yet to report" in windows.report("held_by")
    else:
        windows.check(stream.times, until=START - 20 - DELAY)
        stream.emit(1, START - 10)
        stream.load()
        windows.check(stream.times, until=START - 10 - DELAY)
        stream.command.kill()
    stream.emit_uneven(START)
    stream.start()
    stream.load()
    windows.check(stream.times, until=START + 400 - DELAY)


@slow
def test_the_bound_passes_the_clock_only_for_rows_that_were_read_under_the_watermark(stream):
    now = int(time.time())
    stream.emit(0, now + 3600)
    stream.start()
    stream.load()
    stream.sql("alter table $t set (watermark_column = 'taken', watermark_delay = '5 seconds', watermark_max_ahead = '1 day')")
    windows = Windows(stream.sql, stream.name)
    windows.wait_watermark(now - DELAY)
    assert windows.watermark <= time.time() - DELAY
    stream.emit(1, now + 3700)
    windows.check(stream.times, until=now + 3700 - DELAY)


@slow
def test_a_source_that_is_killed_during_a_replay_makes_no_row_late(stream):
    windows = stream.create()
    stream.emit_uneven(START)
    for committed in (0, 2000):
        stream.start().wait_until(lambda least=committed: sum(stream.offsets()) > least, "messages are committed")
        stream.command.kill()
    stream.start()
    stream.load()
    windows.check(stream.times, until=START + 400 - DELAY)


@slow
def test_a_row_from_the_far_future_does_not_hide_the_backlog_of_its_partition(stream):
    windows = stream.create()
    stream.emit_uneven(START, FAR_FUTURE)
    stream.start()
    stream.load()
    windows.check(stream.times, until=START + 400 - DELAY)
    stream.emit(0, FAR_FUTURE)
    stream.load()
    assert (windows.watermark, windows.report("rows_ahead")) == (START + 400 - DELAY, 2)
    assert windows.report("held_by") == "rows too far ahead"
    stream.emit(0, START + 397, START + 420)
    stream.load()
    windows.check(stream.times, until=START + 420 - DELAY)


@slow
@pytest.mark.parametrize("remedy", ["restart", "remove"])
def test_a_stopped_source_holds_the_watermark_and_is_named(stream, remedy):
    windows = stream.create()
    stream.stop_with_backlog()
    assert windows.watermark <= START + 30 - DELAY
    assert re.fullmatch(rf"position {stream.name}\.source\.watermark: partition \d", windows.report("held_by"))
    if remedy == "remove":
        stream.start("--remove").wait_exit(0)
        assert windows.watermark == START + 100 - DELAY
        stream.times = [each for (each,) in stream.rows("epoch(taken)")]
    else:
        stream.start()
        stream.load()
    windows.check(stream.times, until=START + 100 - DELAY)
    assert windows.report("held_by") == "no later rows"


@slow
@pytest.mark.parametrize("is_added", [False, True], ids=["created", "added"])
def test_idleness_closes_no_window_while_the_source_is_down(stream, is_added):
    """An added watermark has seen no write of the source before the outage."""
    stream.sql(f"create table $t ({COLUMNS})" + f" with ({IDLE})" * (not is_added))
    stream.emit(0, START)
    stream.start()
    stream.load()
    if is_added:
        stream.sql(f"alter table $t set ({IDLE})")
    windows = Windows(stream.sql, stream.name, size=1)
    windows.check(stream.times, until=time.time())
    stream.command.kill()
    killed = time.time()
    for partition in (0, 1):
        stream.emit(partition, time.time())
    windows.outlast_idleness()
    assert windows.watermark < killed
    assert windows.report("held_by").startswith(f"position {stream.name}.source.watermark")
    stream.start()
    stream.load()
    windows.check(stream.times, until=time.time() + 1)


@slow
def test_idleness_waits_for_the_broker_until_the_source_is_removed(stream):
    if not stream.kafka.mock:
        pytest.skip("only the mock broker can be stopped")
    windows = stream.create(f"({COLUMNS}) with ({IDLE})", size=1)
    stream.emit(0, START)
    stream.start()
    windows.check(stream.times, until=time.time())
    stream.kafka.mock.call("broker_set_down", 1)
    stream.command.wait_state("retrying")
    failed = time.time()
    windows.outlast_idleness()
    assert windows.watermark < failed
    stream.command.stop()
    stream.start("--remove").wait_exit(0)
    windows.check(stream.times, until=time.time())
