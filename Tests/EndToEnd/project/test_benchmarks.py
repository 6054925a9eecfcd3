"""The benchmark harness: its counts, thresholds and load generators. Nothing here needs Valgrind or asserts a time."""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
from contextlib import nullcontext
from unittest.mock import MagicMock

import numpy as np
import pyarrow as pa
import pytest
from rig.client import read, read_system
from rig.cluster import Cluster
from rig.processes import ROOT, binary

sys.path.insert(0, str(ROOT / "Benchmarks"))

import run as runner  # noqa: E402
from bench import callgrind, cost, cost_thresholds, dimensions, disk, flink, nexmark, report, rows  # noqa: E402
from bench.lock_step import PutStream, flight_data  # noqa: E402
from bench.view_case import Failure  # noqa: E402
from bench.view_orders import WideOrders  # noqa: E402
from bench.view_sliding import check_refreshes  # noqa: E402

# apply calls itself once, allocates twice through the Swift runtime, and reallocates once.
PROFILE = """\
# callgrind format
version: 1
positions: line
events: Ir sysCount sysTime
summary: 400 12 3

ob=(1) marble
fl=(1) ???
fn=(1) apply
0 100
cfn=(2) apply'2
calls=1 0
0 50
cob=(2) libswiftCore.so
cfn=(3) swift_allocObject
calls=2 0
0 80
cfn=(4) realloc
calls=1 17
0 45
cfn=(5) fdatasync@@GLIBC_2.2.5
calls=3 0
* 15 3 3
cfn=(6) clock_gettime@@GLIBC_2.17
calls=9 0
+1 90 9
cfn=(8) malloc_usable_size
calls=4 0
-1 20

fn=(2)
0 50

fn=(3)
0 20
cfn=(7) malloc
calls=2 3
0 60

fn=(4)
17 15
cfn=(7)
calls=1 3
+2 30

fn=(5)
5 15 3 3

fn=(6)
5 90 9

fn=(7)
3 90

fn=(8)
3 20

totals: 400 12 3
"""


def test_a_profile_counts_each_allocation_once_and_no_clock_reads():
    profile = callgrind.parse(PROFILE.splitlines(keepends=True))
    assert profile.totals() == {"instructions": 400, "allocations": 3, "system_calls": 3}
    assert profile.instructions["apply"] == 150
    assert profile.inclusive_instructions["apply"] == 400
    assert profile.calls["malloc"] == 3
    assert profile.allocation_sites == {"apply": 3}
    assert profile.system_calls == {"fdatasync": 3}


@pytest.mark.parametrize("name", ["mi_malloc", "mi_malloc_aligned", "posix_memalign", "operator new(unsigned long)"])
def test_other_allocators_count_alike(name):
    assert callgrind.parse(PROFILE.replace("(7) malloc", f"(7) {name}").splitlines()).allocations == 3


def test_an_aligned_allocation_counts_once():
    calls = ["fn=(1) apply", "cfn=(2) posix_memalign", "fn=(2)", "cfn=(3) _mid_memalign.constprop.0", "fn=(3)", "cfn=(4) malloc"]
    lines = [line for each in calls for line in ([each, "calls=1 0", "0 0"] if each.startswith("cfn") else [each])]
    assert callgrind.parse(["events: Ir sysCount", *lines, "totals: 0"]).allocations == 1


@pytest.mark.parametrize(
    ("removed", "message"), [("totals: 400 12 3", "incomplete"), ("3 90", "incomplete"), (" sysCount", "required")]
)
def test_an_incomplete_profile_is_rejected(removed, message):
    with pytest.raises(ValueError, match=message):
        callgrind.parse(PROFILE.replace(removed, "").splitlines())


@pytest.mark.parametrize(("count", "fails"), [(100, False), (2199, False), (2201, True)])
def test_a_count_fails_above_110_percent_of_its_threshold(count, fails):
    failures = cost_thresholds.failures(
        {"single": {"leader": {"instructions": count}}}, {"single": {"leader": {"instructions": 2000}}}
    )
    message = "single, leader: 2,201 instructions per entry exceed the threshold of 2,000 by more than 10%"
    assert failures == ([message] if fails else [])


@pytest.mark.parametrize(
    ("metric", "count", "fails"),
    [("system_calls", 0.17, False), ("system_calls", 0.19, True), ("allocations", 0.17, True)],
)
def test_only_system_calls_have_an_allowance_for_timers(metric, count, fails):
    measured, thresholds = ({"pipelined": {"follower": {metric: each}}} for each in (count, 0.13))
    assert len(cost_thresholds.failures(measured, thresholds)) == fails


def test_the_committed_thresholds_cover_all_checked_counts():
    thresholds = cost_thresholds.read(cost_thresholds.PATH)
    assert {load: {role: tuple(counts) for role, counts in roles.items()} for load, roles in thresholds.items()} == {
        load.name: {"leader": load.checked_metrics, "follower": load.checked_metrics} for load in cost.LOADS
    }


def test_the_benchmark_fails_after_a_regression_until_the_thresholds_are_updated(monkeypatch, tmp_path):
    thresholds = tmp_path / "thresholds.json"
    thresholds.write_text('{"large": {"leader": {"instructions": 7}}}')
    leader, follower = (callgrind.parse(PROFILE.splitlines()) for _ in range(2))
    monkeypatch.setattr(cost_thresholds, "PATH", thresholds)
    monkeypatch.setattr(runner, "RESULTS", tmp_path)
    monkeypatch.setattr(runner.provenance, "PROGRAMS", ())  # Each run would read and hash them.
    monkeypatch.setattr(cost, "_counted_cluster", lambda loads: nullcontext())
    monkeypatch.setattr(cost, "_measure", lambda *_: [[leader, follower, follower]])

    def bench(*options):
        monkeypatch.setattr(sys, "argv", ["run.py", "cost", "--loads", "single", *options])
        runner.main()

    with pytest.raises(SystemExit, match="single, leader: 8.0 instructions per entry have no threshold"):
        bench()
    bench("--update-thresholds")
    bench()
    follower.allocations += 1
    with pytest.raises(SystemExit, match="^single, follower: 0.08 allocations per entry exceed the threshold of 0.06"):
        bench()
    bench("--update-thresholds")
    stored = json.loads(thresholds.read_text())
    assert stored["single"]["follower"] == {"instructions": 8, "allocations": 0.08, "system_calls": 0.06}
    assert stored["large"] == {"leader": {"instructions": 7}}


def swift_constant(file, pattern):
    (path,) = (ROOT / "Sources").rglob(file)
    (value,) = re.findall(pattern, path.read_text())
    return int(value)


def test_the_cost_gate_has_the_constants_of_the_nodes():
    assert swift_constant("RaftPeerLink.swift", r"let distantRoundTripMin\b.*\.milliseconds\((\d+)\)") == cost.DISTANT_MS
    assert swift_constant("RaftPeers.swift", r"let upkeepInterval\b.*\.seconds\((\d+)\)") == cost.UPKEEP_S


def test_the_warm_up_of_single_entries_outlasts_the_start_of_thrifty_rounds():
    streak = swift_constant("RaftThrift.swift", r"var streakMin\b.* = (\d+)")
    assert min(load.warm_up_rounds for load in cost.LOADS if load.name.endswith("single")) > streak


def test_system_calls_are_counted_before_the_log_needs_more_zeros():
    ahead = swift_constant("SegmentFiller.swift", r"var aheadByteCount\b.* = (\d+) << 20") << 20
    # An entry also stores Arrow's metadata and a header, which take about 240 bytes.
    written, record_overhead = 0, 256
    for load in cost.LOADS:
        rounds = load.warm_up_rounds + cost.INTERVALS * load.rounds_per_interval
        written += rounds * load.entries_per_round * (load.value_bytes + record_overhead)
        assert written < ahead // 2 or "system_calls" not in load.checked_metrics, load.name


def test_the_clocks_are_slowed_only_after_every_node_has_measured_short_round_trips(monkeypatch, tmp_path):
    def status(*peers):
        return {"network": {"peers": peers}}

    near, distant = {"round_trip_ms": 0.3}, {"round_trip_ms": cost.DISTANT_MS}
    pending = [None, status(near, {}), status(near, distant), status(near, near)]
    cluster, valgrind, last = MagicMock(), MagicMock(), MagicMock()
    cluster.nodes = [cluster.leader(), MagicMock(), last]
    cluster.followers.return_value = cluster.nodes[1:]
    pending_when_slowed = []
    valgrind.slow_clocks = lambda _: pending_when_slowed.append(len(pending))
    monkeypatch.setattr(cost, "DATA", tmp_path / "data")
    monkeypatch.setattr(cost, "UPKEEP_S", 0)
    monkeypatch.setattr(cost, "Cluster", lambda *_, **__: cluster)
    monkeypatch.setattr(cost, "callgrind", valgrind)
    monkeypatch.setattr(cost, "status_of", lambda node, _: pending.pop(0) if node is last else status(near, near))
    with cost._counted_cluster([]):
        assert pending_when_slowed == [0]


needs_gcc = pytest.mark.skipif(sys.platform != "linux" or not shutil.which("gcc"), reason="requires Linux and gcc")


@needs_gcc
def test_the_copy_for_valgrind_has_symbols_but_no_debug_information(tmp_path):
    program, source = tmp_path / "program", "int counted_function(void) { return 0; } int main(void) { return 0; }"
    subprocess.run(["gcc", "-g", "-x", "c", "-", "-o", program], input=source, text=True, check=True)
    (tmp_path / "data").mkdir()
    copy = callgrind.readable_copy(str(program), tmp_path / "data").read_bytes()
    assert b"counted_function" in copy and b".debug_info" not in copy
    assert b".debug_info" in program.read_bytes()


COUNT_SLEEPS = """
import ctypes, time
count, end = 0, time.monotonic_ns() + 1_000_000
while (remaining := end - time.monotonic_ns()) > 0:
    ctypes.CDLL(None).nanosleep((ctypes.c_long * 2)(0, remaining), None)
    count += 1
print(count)
"""


@needs_gcc
def test_one_sleep_reaches_its_end_on_the_slow_clock(monkeypatch, tmp_path):
    monkeypatch.setattr(shutil, "which", lambda name: name)
    launcher = callgrind.launcher(tmp_path)
    callgrind.slow_clocks(tmp_path)
    without_valgrind = launcher[: launcher.index("valgrind")]
    assert int(subprocess.check_output([*without_valgrind, sys.executable, "-c", COUNT_SLEEPS], timeout=60)) <= 1


# A JVM that ends closes its output before its exit status is available.
JAVA = """#!/usr/bin/env bash
echo started >&2
while read -r request; do
    case $request in
    *exit*) exec >&-; read -r ;;
    *hang*) read -r -t 20; echo '{}' ;;
    *error*) echo '{"error": "invalid query"}' ;;
    *) echo '{}' ;;
    esac
done
"""


@pytest.mark.parametrize(("fault", "start_count"), [("exit", 2), ("hang", 2), ("error", 1)])
def test_flink_is_restarted_only_after_a_query_that_ends_its_jvm(monkeypatch, tmp_path, fault, start_count):
    (tmp_path / "java").write_text(JAVA)
    (tmp_path / "java").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setattr(flink, "install", lambda: None)
    monkeypatch.setattr(flink, "LOG", tmp_path / "flink.log")
    monkeypatch.setattr(nexmark, "RESULTS", tmp_path)
    monkeypatch.setattr(nexmark, "events_of", lambda _: {})
    requests = iter(["succeed", fault, "succeed", "succeed"])

    def measure(peer, *_):
        request = next(requests)
        peer.limit_seconds = 0 if request == "hang" else 60
        return peer.call({"query": request})

    monkeypatch.setattr(flink.Flink, "measure", measure)
    parser = argparse.ArgumentParser()
    parser.set_defaults(limit_seconds=60, rounds=1)
    nexmark.add_options(parser)
    [measured] = nexmark.measure_rounds(parser.parse_args("--sides flink --queries 0 1 2 3".split()))
    assert [number for number, row in measured.items() if "failure" in row["flink"]] == ["1"]
    assert flink.LOG.read_text().split() == ["started"] * start_count


@pytest.mark.parametrize(("batched_seconds", "repeated"), [(70, [500]), (90, [0, 500]), (120, [0, 500]), (130, [0])])
def test_later_rounds_of_flink_omit_only_a_clearly_slower_job(tmp_path, batched_seconds, repeated):
    peer, jobs = flink.Flink(MagicMock(), {}, tmp_path, {}, 60), []

    def run(query, sink, mini_batch_rows):
        jobs.append((query.title, sink["connector"], mini_batch_rows))
        seconds = batched_seconds if mini_batch_rows else 100
        return {"rows": len(query.title), "hash": -1, "seconds": 60, "cpu_seconds": seconds, "mini_batch_rows": mini_batch_rows}

    peer.run = run
    one, other = (nexmark.Query(title, "") for title in ("one", "other"))
    rounds = [peer.measure(query, 500) for query in (one, one, one, other)]
    first_round, later_round = [("peer", 500), ("blackhole", 0), ("blackhole", 500)], [("blackhole", n) for n in repeated]
    assert jobs == [("one", *job) for job in first_round + 2 * later_round] + [("other", *job) for job in first_round]
    assert [each["cpu_seconds"] for each in rounds] == 4 * [min(100, batched_seconds)]
    assert [each["digest"] for each in rounds] == [(count, 2**64 - 1) for count in (3, 3, 3, 5)]


def test_flink_is_not_measured_before_short_jobs_have_warmed_it_up(tmp_path):
    peer, jobs = flink.Flink(MagicMock(), {}, tmp_path, {}, 60), []

    def run(query, sink, mini_batch_rows):
        is_warm = len(jobs) >= flink.WARM_UP_SECONDS
        jobs.append(mini_batch_rows)
        return {"rows": 1, "hash": 1, "seconds": 1, "cpu_seconds": 1 if is_warm else 4, "mini_batch_rows": mini_batch_rows}

    peer.run = run
    assert [each["cpu_seconds"] for each in peer.measure(nexmark.Query("short", ""), 500)["runs"]] == [1, 1]
    assert len(jobs) == flink.WARM_UP_SECONDS + 2 and set(jobs[1:-2]) == {0, 500}


def test_a_query_that_marbledb_fails_is_not_repeated(monkeypatch):
    outcomes = iter([{}, {"failure": "wrong"}, {}, {}, {}])
    monkeypatch.setattr(nexmark, "events_of", lambda _: {})
    monkeypatch.setattr(nexmark, "compare", lambda *_: {"marble": next(outcomes), "flink": {}, "rocksdb": {}})
    result = nexmark.run(argparse.Namespace(sides=["marble"], queries=[0, 1], rounds=3, events=50, step=50))
    assert result["failures"] == ["q0: wrong"] and next(outcomes, None) is None


@pytest.mark.parametrize(("server_seconds", "verdict"), [(4, "90 µs per entry; goal ≤ 90 µs: reached"), (5, "NOT")])
def test_cpu_time_is_divided_by_all_entries_including_the_warm_up(server_seconds, verdict):
    result = {
        **dict.fromkeys(("entries_per_s", "payload_bytes", "p50_us", "p99_us", "p999_us", "server_peak_bytes"), 1),
        "completed": 40_000,
        "completed_total": 50_000,
        "server_cpu_seconds": server_seconds,
        "client_cpu_seconds": 0.5,
    }
    summary = report.summarise([result])
    lines = report.table(rows.BENCHMARKS["latency"].rows[0], ("ours", "peer"), summary, summary).splitlines()
    assert f"| {20 * server_seconds}.00 + 10.00 |" in lines[4]
    assert verdict in next(line for line in lines if line.startswith("CPU"))


def test_the_disk_probes_sync_all_they_write_and_leave_no_files(monkeypatch, tmp_path):
    calls = []
    write = disk.os.pwrite
    monkeypatch.setattr(disk.os, "pwrite", lambda file, data, at: calls.append(len(data)) or write(file, data, at))
    monkeypatch.setattr(disk.os, "fdatasync", lambda file: calls.append("sync"))
    result = disk.SyncLatency(1024, rate=10_000, seconds=0.01, file_bytes=8192).measure(tmp_path)
    assert (calls[0], sum(calls[1::2]), set(calls[2::2]), result["entries"]) == (8192, 100 * 1024, {"sync"}, 100)
    calls.clear()
    assert disk.SyncedBandwidth(seconds=600, block_bytes=4096, file_bytes_max=8192).measure(tmp_path)["bytes"] == 8192
    assert calls == [4096, "sync", 4096, "sync"]
    assert list(tmp_path.iterdir()) == []


@pytest.fixture(scope="module")
def single(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("benchmarks"), size=1) as cluster:
        yield cluster.nodes[0]


def test_the_lock_step_client_commits_its_rounds(single):
    stream = PutStream(single.endpoint, "rounds", cost.SCHEMA)
    written = []
    for values in [bytes([number]) * 1024 for number in range(64)], [b"x" * (20 << 20)]:
        stream.send([flight_data(pa.record_batch([[value]], cost.SCHEMA)) for value in values])
        stream.wait_for_results()
        written += values
        assert read(single, "rounds")["value"].to_pylist() == written
    stream.finish()


def test_the_lock_step_client_pauses_within_a_frame(single, monkeypatch):
    stream = PutStream(single.endpoint, "parts", cost.SCHEMA)
    monkeypatch.setattr(stream, "_socket", MagicMock(wraps=stream._socket))
    # The first message exceeds the window that applies until the node's settings arrive.
    values = [b"a" * (128 << 10), b"b" * (256 << 10)]
    for value in values:
        with stream.sending_in_two_parts(flight_data(pa.record_batch([[value]], cost.SCHEMA)), cost.FIRST_PART_BYTES):
            (first,) = stream._socket.sendall.call_args.args
        stream.wait_for_results()
    # After the end of a frame, the node would copy its next read as well.
    assert len(first) == cost.FIRST_PART_BYTES < int.from_bytes(first[:3], "big")
    assert read(single, "parts")["value"].to_pylist() == values
    monkeypatch.undo()
    stream.finish()


def test_the_lock_step_client_reports_a_rejected_stream(single):
    with pytest.raises(ConnectionError, match="do_put failed"):
        PutStream(single.endpoint, "system", cost.SCHEMA).finish()


@pytest.mark.parametrize(
    ("arguments", "partition_by"),
    [
        (["commit", "--clients", "2"], None),
        pytest.param(["commit", "--clients", "2", "--partitioned"], "*", marks=pytest.mark.slow),
        (["latency", "--rate", "200", "--partitioned"], "*"),
    ],
)
def test_marble_bench_commits_seeded_incompressible_values(single, arguments, partition_by):
    def tables():
        return {row["table"]: row["partition_by"] for row in read_system(single, "tables").to_pylist()}

    command = [binary("marble-bench"), *arguments, "--endpoints", single.endpoint, "--warm-up", "0.1", "--json"]
    # A loaded machine may complete nothing in a short run.
    for seconds in "0.3", "10":
        before = tables()
        done = subprocess.run([*command, "--seconds", seconds], capture_output=True, text=True, timeout=120)
        if done.returncode == 0:
            break
    assert done.returncode == 0, done.stderr
    ((table, actual),) = tables().items() - before.items()
    assert actual == partition_by
    values = read(single, table)["value"].to_pylist()
    assert len(values) == json.loads(done.stdout)["completed_total"]
    assert len(set(values)) == min(len(values), 8192)
    # The first output of SplitMix64 with the seed 1.
    assert any(value.startswith((0x910A2DEC89025CC1).to_bytes(8, "little")) for value in values)
    distinct = b"".join(set(values))
    assert len(pa.compress(distinct, "zstd")) >= len(distinct)


@pytest.mark.quick_cases("`send`", "Pipeline*")
@needs_gcc
@pytest.mark.parametrize("side", ["`send`", "Pipeline on the loop, TLS", runner.reference.TASKS, runner.reference.BARE])
def test_the_nodes_of_the_reference_benchmark_exchange_messages(side):
    load = runner.reference.Load(nodes=3, payload_bytes=1024, rate=100, p50_ms=1, p99_ms=5)
    result = runner.reference.measure(load, "mesh", side, seconds=2)
    assert result["cpu_us"] > 0
    if side != runner.reference.TASKS:
        assert result["messages_per_s"] > 0 and 0 < result["p50_ms"] <= result["p99_ms"]


def test_a_dimension_reports_the_cpu_time_of_its_named_steps():
    load, _ = dimensions.DIMENSIONS["parameters"]
    assert list(dimensions.measure(load, 3)) == [step.name for step in load(3) if step.name]


def test_an_update_of_a_wide_order_keeps_its_keys():
    orders = WideOrders()
    first, updates = orders.rows(np.arange(100)), orders.updates(50, 100, version=1)
    before, after = ({(row["id"], row["customer"]) for row in each.to_pylist()} for each in (first, updates))
    assert (first.num_columns, len(before), len(after)) == (15, 100, 50) and after < before
    assert updates["updated"][0].as_py() > first["updated"][0].as_py()


def test_a_stalled_sliding_view_fails():
    for counts in [10, 10], [10, 8], [1, 2]:
        check_refreshes("v", counts)
    for counts in [0, 0], [1, 0], [10, 7], [3, 10]:
        with pytest.raises(Failure, match="stalled"):
            check_refreshes("v", counts)
