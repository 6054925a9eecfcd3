"""`make figures` and the reports that it reads. All measurements here are synthetic."""

import argparse
import itertools
import json
import re
import subprocess
import sys
from contextlib import nullcontext
from dataclasses import replace
from unittest.mock import MagicMock

import pytest
from rig.processes import ROOT

sys.path.insert(0, str(ROOT / "Benchmarks"))

import figures  # noqa: E402
import run as runner  # noqa: E402
from bench import (  # noqa: E402
    cells,
    changes,
    comparisons,
    excerpts,
    nexmark,
    nodes,
    page,
    provenance,
    results,
    round_rates,
    round_streams,
    rows,
    suite,
    views,
    wan,
)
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
PAGE = ROOT / "docs/internals/benchmarks.md"
VARIANTS = " ".join(page.BLOCKS["nodes variants"].parts)


def marked(*names):
    return "".join(f"Prose.\n<!-- figures: {name} -->\n{OLD_FIGURES}\n<!-- end of figures -->\n" for name in names)


def has_goals(text):
    return re.search("goal|missed|[≤≥]", text, re.IGNORECASE)


@pytest.fixture
def bench(monkeypatch, tmp_path):
    """Runs the runner in `tmp_path`. Keywords replace parts of the provenance."""
    monkeypatch.setattr(runner, "RESULTS", tmp_path)
    for module in ("view_case", "round_goals", "changes", "space"):
        monkeypatch.setattr(f"bench.{module}.RESULTS", tmp_path)
    (tmp_path / "bench-results").mkdir()
    for module in ("failover", "files", "index", "keys", "pauses", "shapes", "retention"):
        monkeypatch.setattr(f"bench.{module}.ROOT", tmp_path)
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


def test_the_page_has_every_block_once_and_no_goals():
    text = PAGE.read_text()
    assert sorted(each[2] for each in page.MARKED.finditer(text)) == sorted(page.BLOCKS)
    assert not has_goals(text)


def test_the_readme_quotes_the_page():
    readme = (ROOT / "README.md").read_text()
    assert page.MARKED.search(readme) and page.with_headline(readme, PAGE.read_text()) == readme, "run `make figures`"


def test_an_excerpt_keeps_all_but_the_goals_and_what_it_names():
    header = ["Load", "Ours", "Goal", "Detail", "Ratio"]
    measured = [["A", "2 (1–3)", "≥ 1×, **missed**", "7", "0.5× (0.4–0.6)"], ["B", "2 (1–3)", "", "7", ""], ["C", *"1234"]]
    text = "\n\n".join([cells.markdown(header, measured), cells.markdown(header, measured[2:]), "A note."])
    kept = cells.markdown(["Load", "Ours", "Ratio"], [["A", "2", "0.5× (0.4–0.6)"], ["B", "2 (1–3)", ""]])
    assert excerpts.Excerpt("Load / C", ("Detail",))(text) == f"{kept}\n\nA note."


def test_the_runner_judges_the_median_and_the_page_shows_its_spread(bench, cluster_rates, tmp_path, capsys):
    bench(f"nodes --scenarios batches {VARIANTS} --seconds 5")
    printed = capsys.readouterr().out
    assert "| 5 nodes | 180 (150–340) | 1.70× (1.50–1.80) | ≥ 1.6× |" in printed
    assert "| 10 nodes | 310 (290–560) | 2.90× (2.80–3.10) | ≥ 3×, **missed** |" in printed
    text = page.renew(marked("nodes variants"), tmp_path).text
    assert "| Inserts of 5,000 rows | 100 | 1.70× (1.50–1.80) | 2.90× (2.80–3.10) |\n" in text
    build = "release build of marble 9.9.9 at commit `0123abcd`; Some CPU, 2 cores; 2001-02-03"
    assert text.endswith(f"\n\n*`nodes --seconds 5`, 3 rounds; {build}.*\n\n<!-- end of figures -->\n")
    assert text.startswith("Prose.\n") and OLD_FIGURES not in text
    assert page.renew(text, tmp_path).text == text


@pytest.mark.parametrize(
    ("values", "cell"),
    [([28.1], "28.1"), ([28.06, 28.1, 28.14], "28.1"), ([28.1, 28.1, 28.2], "28.1 (28.1–28.2)"), ([28, 28.1, 28.1], "28.1 (28.0–28.1)")],
)
def test_a_range_is_omitted_if_both_ends_print_as_the_median(values, cell):
    assert cells.spread(values) == cell


@pytest.mark.parametrize(
    ("latencies", "cell"),
    [([334, 1400, 2466], "0.14× (0.03–0.25)"), ([90, 140, 250], "0.014× (0.009–0.025)"), ([20, 27, 125], "0.0027× (0.0020–0.0125)")],
)
def test_the_median_decides_the_decimal_places_of_a_latency_ratio(latencies, cell):
    def runs(values):
        return [uniform(["p50_us", "p99_us", "completed", "entries_per_s"], each) for each in values]

    p50 = next(comparisons.goal_rows(rows.BENCHMARKS["latency"].rows[0], runs(latencies), runs([10_000] * 3)))
    assert p50[3] == cell


def test_separate_runs_merge_by_scenario_and_keep_their_provenance(bench, cluster_rates, tmp_path):
    bench(f"nodes --scenarios {VARIANTS}", commit="aaaa")
    bench("nodes --scenarios lookups", commit="bbbb", is_modified=True)
    text = page.renew(marked("nodes variants"), tmp_path).text
    assert page.blocks_by_commit(text) == {"aaaa": ["nodes variants"], "bbbb": ["nodes variants"]}
    assert "*For `lookups`: `nodes`, 3 rounds; release build of marble 9.9.9 at commit `bbbb` with uncommitted" in text


def test_a_table_is_unchanged_until_all_its_scenarios_have_reports(bench, cluster_rates, tmp_path):
    bench("nodes --scenarios batches")
    text = marked("nodes", "store")
    renewal = page.renew(text, tmp_path)
    assert (renewal.text, renewal.missing) == (text, {"nodes": ["entries"], "store": ["store"]})


@pytest.mark.parametrize(
    ("options", "origin", "reasons"),
    [
        ("", {"is_release_build": False}, ["batches was not measured with the release build"]),
        ("--rounds 2", {}, ["batches has 2 of at least 3 rounds"]),
        ("--sizes 3 5", {}, ["batches omits 10 nodes", "batches changes --sizes"]),
    ],
)
def test_an_unfit_report_is_refused(bench, cluster_rates, tmp_path, options, origin, reasons):
    bench(f"nodes --scenarios batches {options}", **origin)
    text = marked("nodes")
    renewal = page.renew(text, tmp_path)
    assert (renewal.text, renewal.refused) == (text, {"nodes": reasons})


@pytest.mark.parametrize("content", ['{"benchmark": "nodes", "rows": []}', '{"benchm'])
def test_a_damaged_report_or_one_without_provenance_counts_as_missing(bench, cluster_rates, tmp_path, content):
    (tmp_path / "nodes.json").write_text(content)
    assert results.read(tmp_path, "nodes") == {}
    bench("nodes --scenarios entries")
    assert list(results.read(tmp_path, "nodes")) == ["entries"]


def test_a_partial_run_updates_its_block_and_the_readme_and_names_the_others(bench, cluster_rates, monkeypatch, tmp_path, capsys):
    path, readme = tmp_path / "internals/benchmarks.md", tmp_path / "README.md"
    path.parent.mkdir()
    path.write_text(PAGE.read_text())
    readme.write_text(marked("headline"))
    assert figures.main(tmp_path, tmp_path, readme) == 0
    assert path.read_text() == PAGE.read_text()
    quoted = readme.read_text().split("\n* ")[1:]

    monkeypatch.setattr(views, "ingest", constant({"acknowledged": 1, "current": 987_640_000, "cpu": 1}))
    bench("views --scenarios ingestion", commit="aaaa")
    bench("nodes --scenarios entries --rounds 1")
    capsys.readouterr()
    assert figures.main(tmp_path, tmp_path, readme) == 1
    changed = [each[2] for each in page.MARKED.finditer(path.read_text()) if each[0] not in PAGE.read_text()]
    assert changed == ["views ingestion"]
    machines, ingestion, *others = readme.read_text().split("\n* ")
    assert "Some CPU, 2 cores or " in machines and "987.6 million rows/s" in ingestion and others == quoted[1:]
    out, err = capsys.readouterr()
    assert "Unchanged: store" in out and "different commits:\n  aaaa: views ingestion\n" in out
    assert err == "Refused: nodes (entries has 1 of at least 3 rounds)\n"


def headline_after(folder):
    """The README's figures on one line, after the folder's reports have updated the page."""
    return " ".join(page.with_headline(marked("headline"), page.renew(PAGE.read_text(), folder).text).split())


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


def test_a_goal_is_missed_if_the_compared_system_has_no_result(bench, monkeypatch, tmp_path, capsys):
    measure_commits(monkeypatch)
    bench("latency --rounds 3")
    text = capsys.readouterr().out
    assert "p50, ms | 2.00 | 20.0 | 0.10× | ≤ 1× |" in text
    assert "p50, ms | 2.00 | No result | No result | ≤ 1×, **missed** |" in text
    text = page.renew(marked("latency"), tmp_path).text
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


def test_only_a_latency_on_disk_reaches_its_goal_by_being_near_the_floor(bench, monkeypatch, tmp_path, capsys):
    measure_rates(monkeypatch)
    bench("rounds")
    text = capsys.readouterr().out
    measured = "p50 ms | 12.0 | 10.0 | 1.20×"
    assert f"10,000/s on disk: {measured} | ≤ 1 or ≤ 1.5× |" in text
    assert f"10,000/s in memory: {measured} | ≤ 1, **missed** |" in text
    assert f"on disk: {measured} |\n" in page.renew(marked("rounds"), tmp_path).text


def test_only_the_mesh_reaches_its_latency_goal_by_being_near_the_bare_processes(bench, monkeypatch, tmp_path, capsys):
    def measure(load, pattern, side, seconds):
        is_bare = side == runner.reference.BARE
        return {"messages_per_s": 30_000, "p50_ms": 2 if is_bare else 3, "p99_ms": 4, "cpu_us": 2 * load.nodes if is_bare else 11}

    monkeypatch.setattr(runner.reference, "measure", measure)
    bench("reference")
    ring, mesh = capsys.readouterr().out.split("| Mesh |")
    assert "| 30,000/s; < 1 / 5 ms, **missed**; ≤ 10 µs, **missed** |" in ring
    assert "| 50,000/s, **missed**; < 1 / 5 ms or ≤ 1.5× |" in mesh
    assert "30,000 pipelined 1 KiB messages/s, with p99 4.00 ms" in headline_after(tmp_path)


def test_a_failed_scenario_is_refused_and_the_others_are_shown(bench, monkeypatch, tmp_path, capsys):
    def fail(*_):
        raise views.Failure("wrong rows")

    p50 = iter([90, 130, 110])
    monkeypatch.setattr(views, "BASELINE", tmp_path / "missing")
    monkeypatch.setattr(views, "ingest", fail)
    monkeypatch.setattr(
        views, "latency_round", lambda *_: {"rate": 100_000, "p50_ms": next(p50), "p99_ms": 200, "longest_ms": 300}
    )
    with pytest.raises(SystemExit, match="failed: ingestion"):
        bench("views --scenarios ingestion latency")
    renewal = page.renew(marked("views ingestion", "views latency"), tmp_path)
    assert renewal.refused == {"views ingestion": ["ingestion has failures: wrong rows"]}
    assert "p50 110 ms and p99 200 ms, at 100,000 rows/s" in headline_after(tmp_path)
    printed = capsys.readouterr().out
    assert "| p50, ms | 110 (90–130) | ≤ 100, **missed** |\n| p99, ms | 200 | ≤ 500 |" in printed
    assert "| p50, relative to release 0.4.0 | No result | ≤ 0.5×, **missed** |" in printed


def test_the_latency_of_views_is_compared_with_the_baseline_without_its_path(bench, monkeypatch, tmp_path, capsys):
    def measure(_, program):
        return dict.fromkeys(("rate", "p50_ms", "p99_ms", "longest_ms"), 60 if program else 24)

    monkeypatch.setattr(views, "latency_round", measure)
    monkeypatch.setattr(views, "check_baseline", lambda _: None)
    bench("views --scenarios latency --baseline /private/marble")
    text = page.renew(marked("views latency"), tmp_path).text
    assert "| p50, relative to release 0.4.0 | 0.40× | ≤ 0.5× |" in capsys.readouterr().out
    assert "| p50, ms | 24.0 |" in text and "private" not in text


@pytest.mark.parametrize("side", nexmark.SIDES)
def test_nexmark_names_a_failure_of_flink_and_refuses_one_of_marbledb(bench, monkeypatch, tmp_path, side, capsys):
    def queries(ratio):
        compared = {"marble": {"rate": ratio}, "flink": {"rate": 1}, "ratio": ratio, "ratio_limit": 9}
        compared["rocksdb_ratio"] = ratio / 2
        failed = {"marble": {"rate": 1}, "flink": {"rate": 1}, side: {"failure": "it has exited"}}
        return {str(number): failed if (number, ratio) == (23, 2) else compared for number in nexmark.QUERIES}

    monkeypatch.setattr(nexmark.flink, "install", lambda: None)
    monkeypatch.setattr(nexmark, "measure_rounds", lambda _: [queries(ratio) for ratio in (1, 2, 4)])
    with pytest.raises(SystemExit) if side == "marble" else nullcontext():
        bench("views --scenarios nexmark")
    renewal = page.renew(marked("views nexmark"), tmp_path)
    if side == "marble":
        assert renewal.refused == {"views nexmark": ["nexmark has failures: q23: it has exited"]}
    else:
        printed, quoted = capsys.readouterr().out, headline_after(tmp_path)
        assert "1.00× Flink with RocksDB" in quoted and "2.00× Flink with heap" in quoted and "3 rounds" in quoted
        assert "| Heap: geometric mean of 23 queries | 2.00× (1.00–4.00) | ≥ 0.6× |" in printed
        assert "stateful queries | 1.00× (0.50–2.00) | ≥ 2×, **missed** |" in printed
        backend = " with RocksDB" if side == "rocksdb" else ""
        assert f"q23 is not compared{backend}, because Flink failed in 1 of 3 rounds" in renewal.text


def test_large_changes_miss_their_goals_if_any_round_is_disturbed(bench, monkeypatch, tmp_path, capsys):
    load, change = (changes.Sample(seconds, 0.5, 0, 0, [1 << 20], 1 << 30) for seconds in (10, 31))
    disturbed = changes.Sample(50, 2, 4, 1, [1 << 20], 1 << 30)
    statements = iter([disturbed, *[change] * 5])
    monkeypatch.setattr(changes, "new_case", lambda _: nullcontext())
    monkeypatch.setattr(changes, "measure_statement", lambda *_: [("load", load), ("change", next(statements))])
    monkeypatch.setattr(changes, "measure_unique", lambda *_: [("change", change)])
    bench("changes --layouts keyed --gib 1 --rows 20000000")
    assert set(results.read(tmp_path, "changes")) == set(suite.large_changes(1, 20_000_000).parts)
    merge = "| 31.0 (31.0–50.0) | 3.10× (3.10–5.00), **missed** | 0.50 (0.50–2.00), **missed** | 1, **missed** | 4 | 1 | 1.0 |"
    assert f"| Merge, keyed, 1 GiB {merge}" in capsys.readouterr().out


def test_transactions_have_goals_for_commits_and_aborts(tmp_path):
    ours, peer = ([{"commits_per_s": rate, "abort_share": 0.03}] * 3 for rate in (100, 200))
    loads = [{"name": "1 client", "MarbleDB": ours, "PostgreSQL": peer}]
    results.write(tmp_path, {"benchmark": "transactions", "rounds": 3, "rows": loads}, ORIGIN)
    text = page.TABLES["transactions"](results.read(tmp_path, "transactions"))
    assert "| 0.50× | ≥ 0.5× |" in text and "| 3.0% | ≤ 2%, **missed** |" in text


def uniform(keys, value=2.0):
    return dict.fromkeys(keys, value)


def constant(value):
    return lambda *_, **__: value


def stubs_by_benchmark():
    """For each benchmark, replacements for the functions that need servers, and a part of the resulting table."""
    write = uniform(["rows_per_s", "longest_pause_ms", "longest_wait_ms"])
    reads = runner.tables.READS
    kinds = ["begin", "idle_connections", "slow_readers_first", "slow_readers_last"]
    counts = {role: uniform(runner.cost.METRICS, 1e9) for role in ("leader", "follower")}
    singles = ["an empty action", "select … where id = ?, as a ticket", "the same, prepared, with ADBC"]
    singles += [f"{each} of one row, 64 clients, rows a second" for each in ("do_put", "insert")]
    link = uniform([key for each in page.wan_tables.ROWS.values() for _, key, _ in each]) | {"elections": 1}
    sample = uniform(["wall_ms", "traffic_bytes", "duckdb_wall_ms", "duckdb_cpu_ms"]) | {"cpu_ms": 6}
    statements = [{"name": "one order", "runs": [sample] * 3}]
    times = uniform(["lineitem", "flights", "Q1", "Q6", "Q1 CPU", "Q6 CPU", "do_get", "bulk load", "key lookup", "upsert"])
    followers = ["marble ingest", "PostgreSQL subscriber", "COPY", "do_put", "bare reader", "marble import"]
    followed = {"count": 8, "runs": [uniform(followers, uniform(["seconds", "rate", "p50_ms", "p99_ms"]))] * 3}
    return {
        "memory": ({"memory.measure": constant(uniform([f"{each}_bytes" for each in kinds], 2**20))}, "MiB | 1.00 |"),
        "cost": (
            {
                "cost._counted_cluster": constant(nullcontext()),
                "cost._measure": constant(range(5)),
                "cost._per_entry": constant(counts),
            },
            "| `large`, follower | 1,000,000,000 |",
        ),
        "failover": (
            {"failover.marble": constant([2] * 5), "failover.etcd": constant([1] * 5)},
            "| 2.00× | ≤ 1×, **missed** |",
        ),
        "pauses": (
            {
                "pauses.WanCluster": MagicMock(),
                "pauses.Scene": MagicMock(),
                "pauses.network.unavailable_reason": constant(None),
                "pauses.measure": constant({"ordinary": 1, "partitioned": None}),
            },
            "| Leader killed | 1.0 | Not resumed in 3 of 3 rounds | ≤ 5, **missed** |",
        ),
        "idle": (
            {"idle.measure": lambda count: {"idle_cores": 1, "repair_seconds": count}},
            "| 100.00× | ≤ 3×, **missed** |",
        ),
        "tables": (
            {
                "tables.measure": constant(
                    uniform(["paced", "written", "overwritten"], write)
                    | uniform(["peer_seconds", "rest_seconds", "rest_after_seconds", "restart_seconds"])
                    | {"read": uniform(reads, 1), "read_after": uniform(reads, 2)}
                )
            },
            "| All rows, by key | 2,000 | 1,000 | 2.00× | ≤ 1.5×, **missed** |",
        ),
        "partitions": (
            {
                "partitions.measure": constant(
                    uniform(["ordinary", "partitioned"], uniform([*runner.partitions.MEASURES, "idle_cpu_percent"]))
                )
            },
            "| < 2, **missed** |",
        ),
        "sql": (
            {
                "sql.catalog": constant(uniform(runner.sql.CATALOG_QUERIES, 201)),
                "sql.measure": constant(
                    {"analytics": uniform(runner.sql.QUERIES, {"ours": 2, "peer": 1}), "single": uniform(singles)}
                    | uniform(["put_bytes_per_s", "ingest_bytes_per_s"])
                ),
            },
            "| `show tables` | 201 | ≤ 200, **missed** |",
        ),
        "import": (
            {"files.generate": lambda path: path.touch(), "files.read_once": constant(1), "files.import_once": constant((2, 9))},
            "| Table with a key | 2.00 | 2.00× | ≤ 1.5×, **missed** | 9.00",
        ),
        "keys": (
            {
                "keys.ROW_COUNT": 1,
                "keys.Cluster": MagicMock(),
                "keys.placement": MagicMock(),
                "keys.measure": lambda *given: 1 if given[-1] else 2,
            },
            "| 0.50× | ≥ 0.9×, **missed** |",
        ),
        "python": (
            {"python_client.run": constant([{"name": "read", "marbledb_seconds": [2] * 3, "pyarrow_seconds": [1] * 3}])},
            "| 0.50× | ≥ 0.9×, **missed** |",
        ),
        "scale": (
            {"scale.measure": constant(uniform(runner.scale.TITLES)), "scale.compare": constant({"DuckDB": 5})},
            "| DuckDB | 5.00 |",
        ),
        "index": (
            {
                **{f"index.{each}": MagicMock() for each in ("Cluster", "flight", "load", "tables", "sql", "fetch")},
                "index.metric": constant(0),
                "index.lookup_ms": lambda client, way, column, keys: 6 if column == "code" else 1,
            },
            "| 6.00× | ≤ 5×, **missed** |",
        ),
        "retention": (
            {
                "retention.Cluster": MagicMock(),
                "retention.stream": constant([uniform(runner.retention.MEASURES, number) for number in range(1, 11)]),
            },
            "| Files | 9.00 | 1.50× | ≤ 1.2×, **missed** |",
        ),
        "dimensions": (
            {"dimensions.measure": lambda load, size: {"linear": size, "square": size**2, "cube": size**3}},
            "| 100.00× | ≤ 15×, **missed** |",
        ),
        "wan": (
            {
                "wan.unavailable_reason": constant(None),
                "wan.SCENARIOS": uniform(wan.SCENARIOS, constant({"MarbleDB": link, "etcd": link})),
            },
            "| Elections in all scenarios and rounds | 21 | 21 | 0, **missed** |",
        ),
        "shapes": (
            {"shapes.measure": lambda _, size, __: {"rounds": 3, "nodes": size, "statements": statements, "failures": []}},
            "| 3.00× | ≤ 2×, **missed** |",
        ),
        "space": (
            {
                "space.run_tpch": constant(
                    {
                        "sizes": {"lineitem": {"duckdb": 1, "clickhouse": 4}},
                        "queries": ["Q1", "Q6"],
                        "runs": uniform(["auto", "none", "peer"], [times] * 3),
                    }
                ),
                **{f"space.{each}": MagicMock() for each in ("flight_peer", "put")},
                "space.node_at_rest": constant(nullcontext((None, None))),
                "space.cpu_clock": constant(itertools.count().__next__),
                "space.STORED_ROWS": 100_000,
                "sql.ROWS": 10,
                "sql.timed": constant(1),
            },
            "| 2.00× | ≤ 1×, **missed** |",
        ),
        "sources": (
            {"sources.SCENARIOS": uniform(runner.sources.SCENARIOS, ("Title", constant(followed)))},
            "| 1.00× | ≥ 2×, **missed** |",
        ),
    }


@pytest.mark.parametrize("name", stubs_by_benchmark())
def test_a_run_prints_its_goals_and_fills_its_blocks_without_them(bench, monkeypatch, tmp_path, name, capsys):
    stubs, expected = stubs_by_benchmark()[name]
    for target, stub in stubs.items():
        monkeypatch.setattr(f"bench.{target}", stub)
    with pytest.raises(SystemExit, match="exceed the threshold") if name == "cost" else nullcontext():
        bench(f"{name} --rounds 3")
    blocks = [each for each, block in page.BLOCKS.items() if block.benchmark == name]
    renewal = page.renew(marked(*blocks), tmp_path)
    assert renewal.generated == blocks and not has_goals(renewal.text)
    assert expected in capsys.readouterr().out


def test_the_views_of_a_cluster_have_their_own_block(bench, cluster_rates, monkeypatch, tmp_path, capsys):
    plain = nodes.SCENARIOS["rollup"]
    counted = replace(plain, workload=lambda size: replace(plain.workload(size), counters={"view_shard_fallbacks_total": size}))
    monkeypatch.setitem(nodes.SCENARIOS, "rollup", counted)
    bench("nodes --scenarios rollup per-user")
    printed = capsys.readouterr().out
    assert "| `view_shard_fallbacks_total`, all rounds |\n" in printed and "| 0.50 | 30 |\n" in printed
    text = page.renew(marked("nodes views"), tmp_path).text
    assert "| Batches under a rollup | 100 | 1.70× (1.50–1.80) | 2.90× (2.80–3.10) |\n" in text


@pytest.fixture
def pipeline_loads(monkeypatch):
    """On ten nodes, one node does most of the work for `latest`, whose traffic also doubles."""

    def load(name, size):
        is_skewed = (name, size) == ("latest", 10)
        seconds = (3 if name == "none" else 6) / size
        return {
            "rows": 600,
            "cpu_seconds": [3 if is_skewed else seconds, *[seconds] * (size - 1)],
            "sent_bytes": 120_000 if is_skewed else 60_000,
            "positions": 1,
            "view_shard_refreshes_total": 7,
            "view_shard_fallbacks_total": int(is_skewed),
        }

    monkeypatch.setattr(
        views.view_pipelines, "measure_cluster", lambda size, given: {each: load(each, size) for each in given.pipeline_loads}
    )


def test_a_pipeline_is_judged_by_its_busiest_node_and_its_traffic(bench, pipeline_loads, tmp_path, capsys):
    bench("views --scenarios pipelines")
    printed = capsys.readouterr().out
    assert "| One rollup | 300 | 1,000 | 3.33× | 0.50× | ≥ 0.4× |" in printed
    assert "| Latest event per user | 300 | 200 | 0.67× | 0.10× | ≥ 0.16×, **missed** |" in printed
    assert "| Latest event per user | 100 | 200 | 2.00× | ≤ 1.5×, **missed** |" in printed
    assert "| Latest event per user | 5.00× | ≤ 1.7×, **missed** | 21 | 3 |" in printed
    text = page.renew(marked("views pipelines"), tmp_path).text
    assert "| One rollup | 1.00× | 21 | 0 |" in text and not has_goals(text)


def test_a_run_of_some_pipelines_is_refused(bench, pipeline_loads, tmp_path):
    bench("views --scenarios pipelines --pipeline-loads rollup --pipeline-sizes 3")
    reasons = page.renew(marked("views pipelines"), tmp_path).refused["views pipelines"]
    assert {"pipelines omits 10 nodes", "pipelines omits the load none"} <= set(reasons)


@pytest.mark.parametrize(
    ("name", "row"),
    [
        ("writes", "| Updates of random rows | 9.00 | 4.00 | 2.25× | ≤ 2×, **missed** |"),
        ("state", "| `sums`, 10,000 updates | 2.00 | 3.00 | 2 and 3 | 1.50× | ≤ 2× |"),
        ("queries", "| One key | 3.00 | 1.00 | 3.00× | ≤ 2.5×, **missed** |"),
    ],
)
def test_a_scenario_of_views_prints_its_goal_and_fills_its_block(bench, monkeypatch, tmp_path, name, row, capsys):
    refresh = {"sums": {"small": uniform(["cpu_ms", "rows"], 2), "large": uniform(["cpu_ms", "rows"], 3)}}
    monkeypatch.setattr(views.view_orders, "WideOrders", MagicMock())
    monkeypatch.setattr(views.view_orders, "new_case", MagicMock())
    monkeypatch.setattr(views.view_orders, "create_state", constant(None))
    monkeypatch.setattr(views.view_orders, "state_rounds", lambda *given: [{}, *[refresh] * (given[-1] - 1)])
    monkeypatch.setattr(views.view_orders, "update_cost", lambda has_view, *_: 9 if has_view else 4)
    monkeypatch.setattr(views.view_queries, "measure_round", constant({"One key": {"marble": 3, "duckdb": 1}}))
    bench(f"views --scenarios {name}")
    renewal = page.renew(marked(f"views {name}"), tmp_path)
    assert row in capsys.readouterr().out
    assert renewal.generated == [f"views {name}"] and not has_goals(renewal.text)


def test_the_growth_is_judged_by_its_slowest_window(bench, cluster_rates, monkeypatch, tmp_path, capsys):
    windows = uniform([f"{each}_by_window" for each in ("rows_per_s_before", "rows_per_s", "applied_rows_per_s")], [6, 18])
    state = {"nodes": 10, "seconds": 9, "balanced": True, "failed_writes": 0, "errors": [], "replicas": [3], "leaders": [1]}
    monkeypatch.setattr(nodes, "row_batches", constant([]))
    monkeypatch.setattr(nodes.node_growth, "measure", constant(windows | state | {"rows_per_s_before": 10}))
    bench("nodes --scenarios growth")
    text = page.renew(marked("nodes growth"), tmp_path).text
    assert "| 60.0 | ≥ 70, **missed** |" in capsys.readouterr().out and "| Last 5 s, % | 180 |" in text


def test_a_report_is_stored_although_its_tables_fail(bench, monkeypatch, tmp_path):
    measure_commits(monkeypatch)
    monkeypatch.setattr(runner, "table", lambda *_: 1 / 0)
    with pytest.raises(ZeroDivisionError):
        bench("latency --rounds 3")
    assert list(results.read(tmp_path, "latency")) == ["latency"]


def test_the_suite_measures_every_block_with_valid_arguments(bench, monkeypatch, tmp_path):
    for step in suite.STEPS:
        report = {"parts": {name: {"rounds": step.rounds} for name in step.parts}}
        entry = replace(runner.ENTRIES[step.benchmark], run=constant(report), failure=None, details=None)
        monkeypatch.setitem(runner.ENTRIES, step.benchmark, entry)
        monkeypatch.setitem(page.TABLES, step.benchmark, constant(""))
        bench(" ".join(step.arguments), build="new")
    assert {step.benchmark for step in suite.STEPS} == set(runner.ENTRIES)
    assert all(suite.is_done(step, tmp_path, "new") for step in suite.STEPS)
    assert all(results.read(tmp_path, block.benchmark).keys() >= set(block.parts) for block in page.BLOCKS.values())


def test_the_suite_continues_after_a_failure_and_resumes(bench, cluster_rates, monkeypatch, tmp_path):
    steps = [suite.scenario("nodes", name) for name in ("batches", "inserts", "entries", "lookups", "routed-lookups")]
    bench("nodes --scenarios inserts", build="old")
    bench("nodes --scenarios entries --seconds 1", build="new")
    bench("nodes --scenarios lookups --rounds 1", build="new")
    bench("nodes --scenarios routed-lookups", build="new")
    started = []

    def execute(step):
        started.append(step)
        return "exit code 1" if len(started) == 1 else bench(" ".join(step.arguments), build="new")

    monkeypatch.setattr(suite, "execute", execute)
    failure = "nodes --scenarios batches --rounds 3: exit code 1; no report that the page accepts"
    assert suite.run(steps, tmp_path, "new") == [failure]
    assert suite.run(steps, tmp_path, "new") == []
    assert started == [*steps[:4], steps[0]]


@pytest.mark.parametrize(
    ("script", "limit_s", "failure"),
    [("", 60, None), ("exit(3)", 60, "exit code 3"), ("import signal; signal.pause()", 0, "stopped after 0 minutes")],
)
def test_a_step_fails_by_its_exit_code_or_its_time_limit(monkeypatch, tmp_path, script, limit_s, failure):
    monkeypatch.setattr(suite, "RUNNER", tmp_path / "run.py")
    suite.RUNNER.write_text(script)
    assert suite.execute(suite.Step("store", (), limit_s=limit_s)) == failure


def test_the_plot_is_small_and_reproducible(bench, cluster_rates, tmp_path):
    pytest.importorskip("matplotlib", reason="`make figures` installs matplotlib")
    bench("nodes --scenarios batches entries")
    first, second = (page.renew(marked("nodes"), tmp_path) for _ in range(2))
    assert first == second and len(first.images) == 1
    for name, image in first.images.items():
        assert f"](../images/{name})" in first.text and len(image) < 50_000 and not has_goals(image)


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


@pytest.fixture
def empty_programs(monkeypatch, tmp_path):
    for name in provenance.PROGRAMS:
        (tmp_path / name).write_text("#!/bin/sh\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("MARBLE_BIN", str(tmp_path))


def test_the_hash_of_the_build_covers_the_scan_library_that_the_nodes_load(empty_programs, monkeypatch, tmp_path):
    (tmp_path / "duckdb").mkdir()
    monkeypatch.setenv("MARBLE_SQL_LIBRARY_PATH", str(tmp_path / "duckdb/libduckdb.so"))
    hashes = {provenance.build_id()}
    for content in ("old", "new", "old"):
        (tmp_path / "duckdb/libmarble-duckdb-scans.so").write_text(content)
        hashes.add(provenance.build_id())
    assert len(hashes) == 3


def test_a_report_names_the_last_commit_that_changed_the_programs_or_the_scan_library(empty_programs, monkeypatch, tmp_path):
    def commit(name):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
        git = ["git", "-c", "user.name=Test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"]
        for arguments in (["init"], ["add", name], ["commit", "--message", name]):
            subprocess.run([*git, *arguments], cwd=tmp_path, check=True)
        return provenance.git("rev-parse", "--short=8", "HEAD")

    monkeypatch.setattr(provenance, "ROOT", tmp_path)
    for name in ("Sources/main.swift", "Native/duckdb-scans/hooks.cpp", "Scripts/duckdb-scans.sh"):
        expected = commit(name)
        commit(f"{name}.md")
        assert provenance.record(argparse.ArgumentParser(), argparse.Namespace(rounds=3))["commit"] == expected
