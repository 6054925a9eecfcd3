"""`make figures` and the reports that it reads. All measurements here are synthetic."""

import argparse
import json
import sys
from contextlib import nullcontext
from dataclasses import replace

import pytest
from rig.processes import ROOT

sys.path.insert(0, str(ROOT / "Benchmarks"))

import figures  # noqa: E402
import run as runner  # noqa: E402
from bench import changes, nexmark, nodes, page, provenance, results, round_rates, round_streams, views  # noqa: E402
from bench.node_cluster import Usage  # noqa: E402

ORIGIN = {
    "commit": "0123abcd",
    "is_modified": False,
    "version": "marble 9.9.9",
    "is_release_build": True,
    "cpu": "Some CPU",
    "cores": 2,
    "date": "2001-02-03",
    "options": "",
}
OLD_FIGURES = "Earlier figures."


def marked(*names):
    return "".join(f"Prose.\n<!-- figures: {name} -->\n{OLD_FIGURES}\n<!-- end of figures -->\n" for name in names)


@pytest.fixture
def bench(monkeypatch, tmp_path):
    """Runs the runner in `tmp_path`. Keywords replace parts of the provenance."""
    monkeypatch.setattr(runner, "RESULTS", tmp_path)
    for module in ("view_case", "round_goals", "changes"):
        monkeypatch.setattr(f"bench.{module}.RESULTS", tmp_path)
    monkeypatch.setattr("signal.signal", lambda *_: None)

    def run(command, **origin):
        def record(parser, given):
            return ORIGIN | {"options": provenance.changed_options(parser, given)} | origin

        monkeypatch.setattr(provenance, "record", record)
        monkeypatch.setattr(sys, "argv", ["run.py", *command.split()])
        runner.main()

    return run


@pytest.fixture
def cluster_rates(monkeypatch):
    """The rates that `nodes` measures in consecutive rounds, by cluster size."""
    rates, started = {3: [100, 200, 100], 5: [150, 340, 180], 10: [310, 560, 290]}, []

    def cluster(size):
        started.append(size)
        return nullcontext(size)

    def workload(size):
        return nodes.Run(rates[size][(started.count(size) - 1) % 3], 0.1, Usage(1, 0.5, [0.1], [1000]))

    monkeypatch.setattr(nodes, "writable_parent", lambda: None)
    monkeypatch.setattr(nodes.shutil, "which", lambda name: name)
    monkeypatch.setattr(nodes, "limited_cluster", cluster)
    monkeypatch.setattr(nodes, "Workloads", lambda size, *_: size)
    for name, scenario in nodes.SCENARIOS.items():
        monkeypatch.setitem(nodes.SCENARIOS, name, replace(scenario, workload=workload))


def test_the_page_has_every_block_once():
    text = (ROOT / "docs/internals/benchmarks.md").read_text()
    assert sorted(name for _, name, _ in page.MARKED.findall(text)) == sorted(page.BLOCKS)


def test_a_table_has_the_spread_of_the_rounds_and_judges_their_median(bench, cluster_rates, tmp_path, capsys):
    bench("nodes --scenarios batches --seconds 5")
    text = page.renew(marked("nodes batches"), tmp_path).text
    assert "| 5 nodes | 180 (150–340) | 1.70× (1.50–1.80) | ≥ 1.6× |" in text
    missed = "| 10 nodes | 310 (290–560) | 2.90× (2.80–3.10) | ≥ 3×, **missed** |"
    assert missed in text and missed in capsys.readouterr().out
    build = "release build of marble 9.9.9 at commit `0123abcd`; Some CPU, 2 cores; 2001-02-03"
    assert text.endswith(f"\n\n*`nodes --seconds 5`, 3 rounds; {build}.*\n\n<!-- end of figures -->\n")
    assert text.startswith("Prose.\n") and OLD_FIGURES not in text
    assert page.renew(text, tmp_path).text == text


def test_separate_runs_merge_by_scenario_and_keep_their_provenance(bench, cluster_rates, tmp_path):
    bench("nodes --scenarios routed-lookups lookups entries", commit="aaaa")
    bench("nodes --scenarios lookups", commit="bbbb", is_modified=True)
    text = page.renew(marked("nodes entries", "nodes lookups"), tmp_path).text
    assert page.blocks_by_commit(text) == {"aaaa": ["nodes entries", "nodes lookups"], "bbbb": ["nodes lookups"]}
    assert "*For `lookups`: `nodes`, 3 rounds; release build of marble 9.9.9 at commit `bbbb` with uncommitted" in text


def test_a_table_is_unchanged_until_all_its_scenarios_have_reports(bench, cluster_rates, tmp_path):
    bench("nodes --scenarios lookups")
    text = marked("nodes lookups", "store")
    renewal = page.renew(text, tmp_path)
    assert (renewal.text, renewal.missing) == (text, {"nodes lookups": ["routed-lookups"], "store": ["store"]})


@pytest.mark.parametrize(
    ("options", "origin", "reason"),
    [
        ("", {"is_release_build": False}, "batches was not measured with the release build"),
        ("--rounds 2", {}, "batches has 2 of at least 3 rounds"),
        ("--sizes 3 5", {}, "batches omits 10 nodes"),
    ],
)
def test_an_unfit_report_is_refused(bench, cluster_rates, tmp_path, options, origin, reason):
    bench(f"nodes --scenarios batches {options}", **origin)
    text = marked("nodes batches", "nodes plot")
    renewal = page.renew(text, tmp_path)
    assert (renewal.text, renewal.refused) == (text, {"nodes batches": [reason], "nodes plot": [reason]})


@pytest.mark.parametrize("content", ['{"benchmark": "nodes", "rows": []}', '{"benchm'])
def test_a_damaged_report_or_one_without_provenance_counts_as_missing(bench, cluster_rates, tmp_path, content):
    (tmp_path / "nodes.json").write_text(content)
    assert results.read(tmp_path, "nodes") == {}
    bench("nodes --scenarios entries")
    assert list(results.read(tmp_path, "nodes")) == ["entries"]


def test_the_command_writes_the_acceptable_blocks_and_names_the_others(bench, cluster_rates, tmp_path, capsys):
    bench("nodes --scenarios batches", commit="aaaa")
    bench("nodes --scenarios inserts", commit="bbbb")
    path = tmp_path / "internals/benchmarks.md"
    path.parent.mkdir()
    path.write_text(marked("nodes batches", "nodes inserts", "nodes entries", "store"))
    assert figures.main(tmp_path, tmp_path) == 0
    bench("nodes --scenarios entries --rounds 1")
    capsys.readouterr()
    assert figures.main(tmp_path, tmp_path) == 1
    assert path.read_text().count(OLD_FIGURES) == 2
    out, err = capsys.readouterr()
    assert "Unchanged: store" in out and "different commits:\n  aaaa: nodes batches\n  bbbb: nodes inserts" in out
    assert err == "Refused: nodes entries (entries has 1 of at least 3 rounds)\n"


def measure_commits(monkeypatch, our_errors=0):
    """etcd is ten times slower than MarbleDB with the first load, and completes nothing with the others."""

    def result(p50_us, errors):
        constants = ("payload_bytes", "server_peak_bytes", "server_cpu_seconds", "client_cpu_seconds")
        counts = dict.fromkeys(("completed", "completed_total", "entries_per_s"), 1000 if p50_us else 0)
        latencies = dict.fromkeys(("p50_us", "p99_us", "p999_us"), p50_us)
        return {**dict.fromkeys(constants, 1), **counts, **latencies, "errors": errors}

    def measure(benchmark, rounds):
        peers = [result(20_000, 0), *[result(0, 7)] * (len(benchmark.rows) - 1)]
        pairs = zip(benchmark.rows, peers, strict=True)
        return {row.name: {"ours": [result(2000, our_errors)] * rounds, "peer": [peer] * rounds} for row, peer in pairs}, {}

    monkeypatch.setattr(runner, "measure", measure)


def test_a_goal_is_missed_if_the_compared_system_has_no_result(bench, monkeypatch, tmp_path):
    measure_commits(monkeypatch)
    bench("latency --rounds 3")
    text = page.renew(marked("latency"), tmp_path).text
    assert "p50, ms | 2.00 (2.00–2.00) | 20.0 (20.0–20.0) | 0.10× (0.10–0.10) | ≤ 1× |" in text
    assert "p50, ms | 2.00 (2.00–2.00) | No result | No result | ≤ 1×, **missed** |" in text
    assert "etcd returned 21 errors in total, and completed no operation in 3 of 3 rounds" in text


def test_a_comparison_with_errors_of_marbledb_is_refused(bench, monkeypatch, tmp_path):
    measure_commits(monkeypatch, our_errors=1)
    bench("latency --rounds 3")
    assert "has failures: 1 KiB at 10,000/s: 3 errors" in page.renew(marked("latency"), tmp_path).refused["latency"][0]


def measure_rates(monkeypatch):
    latencies = {"MarbleDB": 12, "floor, inline sync": 20, "floor, sync thread": 10}
    metrics = dict.fromkeys(("cpu_us", "entries_per_s", "calls"), 1)
    monkeypatch.setattr(round_streams, "measure", lambda *_: metrics)
    monkeypatch.setattr(
        round_rates, "measure", lambda _, side, *__: dict.fromkeys(("p50_ms", "p99_ms", "cores"), latencies[side])
    )


def test_only_a_latency_on_disk_reaches_its_goal_by_being_near_the_floor(bench, monkeypatch, tmp_path):
    measure_rates(monkeypatch)
    bench("rounds")
    text = page.renew(marked("rounds"), tmp_path).text
    cells = "p50 ms | 12.0 (12.0–12.0) | 10.0 (10.0–10.0) | 1.20× (1.20–1.20)"
    assert f"10,000/s on disk: {cells} | ≤ 1 or ≤ 1.5× |" in text
    assert f"10,000/s in memory: {cells} | ≤ 0.7, **missed** |" in text


def test_a_failed_scenario_is_refused_and_the_others_are_shown(bench, monkeypatch, tmp_path):
    def fail(options):
        raise views.Failure("wrong rows")

    p50 = iter([90, 130, 110])
    monkeypatch.setattr(views, "idle_round", fail)
    monkeypatch.setattr(
        views, "latency_round", lambda _: {"rate": 100_000, "p50_ms": next(p50), "p99_ms": 200, "longest_ms": 300}
    )
    with pytest.raises(SystemExit, match="failed: idle"):
        bench("views --scenarios idle latency")
    renewal = page.renew(marked("views idle", "views latency"), tmp_path)
    assert renewal.refused == {"views idle": ["idle has failures: wrong rows"]}
    assert "| p50, ms | 110 (90–130) | ≤ 100, **missed** |\n| p99, ms | 200 (200–200) | ≤ 500 |" in renewal.text


@pytest.mark.parametrize("side", nexmark.SIDES)
def test_nexmark_names_a_failure_of_flink_and_refuses_one_of_marbledb(bench, monkeypatch, tmp_path, side):
    def queries(ratio):
        compared = {"marble": {"rate": ratio}, "flink": {"rate": 1}, "ratio": ratio, "ratio_limit": 9}
        failed = {"marble": {"rate": 1}, "flink": {"rate": 1}, side: {"failure": "it has exited"}}
        return {str(number): failed if (number, ratio) == (23, 2) else compared for number in nexmark.QUERIES}

    rounds = map(queries, (1, 2, 4))
    monkeypatch.setattr(nexmark, "measure_queries", lambda _: next(rounds))
    with pytest.raises(SystemExit) if side == "marble" else nullcontext():
        bench("views --scenarios nexmark")
    renewal = page.renew(marked("views nexmark"), tmp_path)
    if side == "marble":
        assert renewal.refused == {"views nexmark": ["nexmark has failures: q23: it has exited"]}
    else:
        assert "| Geometric mean of 23 queries | 2.00× (1.00–4.00) | ≥ 3×, **missed** |" in renewal.text
        assert "q23 is not compared, because Flink failed in 1 of 3 rounds" in renewal.text


def test_large_changes_need_no_rounds_and_each_size_has_its_own_table(bench, monkeypatch, tmp_path):
    load, change = (changes.Sample(seconds, 0.5, 0, 0, [1 << 20], 0) for seconds in (10, 31))
    monkeypatch.setattr(changes, "new_case", lambda _: nullcontext())
    monkeypatch.setattr(changes, "measure_statement", lambda *_: [("load", load), ("change", change)])
    monkeypatch.setattr(changes, "measure_unique", lambda *_: [("change", change)])
    bench("changes --layouts keyed --gib 1 --rows 20000000")
    renewal = page.renew(marked("changes 1 GiB", "changes 5 GiB"), tmp_path)
    assert (renewal.generated, list(renewal.missing)) == (["changes 1 GiB"], ["changes 5 GiB"])
    assert "| Merge, keyed, 1 GiB | 31.0 | 3.10×, **missed** | 0.50 | 0 |" in renewal.text
    assert "*`changes --layouts keyed --gib 1 --rows 20000000`, one run;" in renewal.text


def test_transactions_have_goals_for_commits_and_aborts(tmp_path):
    ours, peer = ([{"commits_per_s": rate, "abort_share": 0.03}] * 3 for rate in (100, 200))
    rows = [{"name": "1 client", "MarbleDB": ours, "PostgreSQL": peer}]
    results.write(tmp_path, {"benchmark": "transactions", "rounds": 3, "rows": rows}, ORIGIN)
    text = page.renew(marked("transactions"), tmp_path).text
    assert "| 0.50× (0.50–0.50) | ≥ 0.5× |" in text and "| 3.0% (3.0–3.0) | ≤ 2%, **missed** |" in text


def test_the_plots_are_small_and_reproducible(bench, cluster_rates, monkeypatch, tmp_path):
    pytest.importorskip("matplotlib", reason="`make figures` installs matplotlib")
    measure_commits(monkeypatch)
    measure_rates(monkeypatch)
    for command in ("nodes --scenarios batches entries", "rounds", "latency --rounds 3"):
        bench(command)
    first, second = (page.renew(marked("nodes plot", "rounds plot", "latency plot"), tmp_path) for _ in range(2))
    assert first == second and len(first.images) == 3
    for name, image in first.images.items():
        assert f"](../images/{name})" in first.text and len(image) < 50_000


@pytest.mark.parametrize(("symbol", "is_release"), [(b"swift_retain", True), (b"swift_beginAccess", False)])
def test_a_program_with_exclusivity_checks_is_not_the_release_build(tmp_path, symbol, is_release):
    (tmp_path / "marble").write_bytes(b"\0" + symbol + b"\0")
    assert provenance.is_release_build(tmp_path / "marble") == is_release


def test_the_provenance_has_all_that_the_page_shows():
    parser = argparse.ArgumentParser()
    parser.add_argument("--rounds", type=int)
    changes.add_options(parser)
    given = parser.parse_args("--rounds 4 --gib 5 --layouts keyed unkeyed --nodes 5 --partitioned".split())
    origin = json.loads(json.dumps(provenance.record(parser, given)))
    assert origin.keys() >= ORIGIN.keys() and origin["version"].startswith("marble ")
    assert (origin["options"], origin["requested_rounds"]) == ("--nodes 5 --partitioned", 4)
