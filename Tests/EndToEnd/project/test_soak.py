"""The soak's verdict on synthetic samples, and its checks of a real pipeline."""

import sys

import pytest
from rig.processes import ROOT
from rig.sql import sql

sys.path.insert(0, str(ROOT / "Benchmarks"))

from bench import soak, soak_pipeline  # noqa: E402
from bench.soak_trends import MEMORY, failures  # noqa: E402


def two_hours(measure=MEMORY, usage=lambda minute: 100, progress=lambda minute: minute, pid=lambda minute: 1):
    return [
        {"seconds": 60 * at, "usage": {"Node": {measure: usage(at)}}, "progress": {"sink": progress(at)}, "pids": [pid(at)]}
        for at in range(120)
    ]


@pytest.mark.parametrize(
    ("measure", "level", "growing"),
    [(MEMORY, 4, 6), ("threads", 1, 5), ("descriptors", 1, 5), ("files", 2, 10), ("log, MiB", 64, 200), ("other disk, MiB", 16, 40)],
)
def test_only_growth_in_the_second_hour_fails(measure, level, growing):
    def run(hourly):
        return two_hours(measure, lambda minute: minute if minute < 60 else 100 + hourly * (minute - 60) / 60)

    assert failures(run(level)) == failures(run(-growing)) == []
    (failure,) = failures(run(growing))
    assert "Node grew" in failure and measure in failure
    assert "missed" in soak.table({"soak": {"samples": run(growing)}})


def test_flushes_and_snapshots_are_no_trend():
    for phase in range(17):
        assert not failures(two_hours(MEMORY, lambda minute, phase=phase: 85 + 5 * min((minute + phase) % 17, 3)))
        assert not failures(two_hours("log, MiB", lambda minute, phase=phase: 256 + 64 * ((minute + phase) % 17 // 6)))


def test_a_pipeline_that_did_not_keep_running_fails():
    assert failures(two_hours(progress=lambda minute: min(minute, 10))) == ["sink stalled after 600 s"]
    assert failures(two_hours(pid=lambda minute: minute > 8)) == ["a process exited, which can hide its growth"]
    assert failures([]) == ["the run has too few samples"]


@pytest.mark.slow
def test_a_short_soak_is_exact_until_its_rows_are_changed(tmp_path, monkeypatch):
    class Tampered(soak_pipeline.Pipeline):
        def wrong_results(self):
            assert not list(super().wrong_results())
            sql(self.nodes[0], "delete from events where device < 9")
            sql(self.nodes[0], "update accounts set balance = balance + 1")
            sql(self.nodes[0], "refresh materialized view top")
            monkeypatch.setattr(soak_pipeline, "PATIENCE_SECONDS", 1)
            return super().wrong_results()

    monkeypatch.setattr(soak, "Pipeline", Tampered)
    samples, wrong = soak.measure(tmp_path, 1, 3)
    assert {each.split()[0] for each in wrong} >= {"events", "accounts", *soak_pipeline.VIEWS}
    assert all(usage[MEMORY] > 0 for usage in samples[-1]["usage"].values())
