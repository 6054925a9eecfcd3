"""The patches in Tests/Mutants apply, and `make mutants` counts only real detections. Nothing is built."""

import signal
import subprocess
from pathlib import Path

import mutants
import pytest
from mutants import Failure, NoVerdict, Outcome
from rig.processes import ROOT

SOURCE = Path("Sources/Folder/Core/Core.swift")


def plant(root, hunks):
    mutants.write(root / SOURCE, b"begin\nfirst\nsecond\nend\nend\n")
    for name, hunk in hunks.items():
        patch = f"A bug.\n\n--- a/{SOURCE}\n+++ b/{SOURCE}\n@@ -7,3 +7,3 @@\n{hunk}"
        mutants.write(root / f"Tests/Mutants/{name}.patch", patch.encode())
    return mutants.load(root)


def test_the_patches_apply_together_and_alone():
    planted = mutants.load(ROOT)
    assert planted
    for mutant in planted:
        subprocess.run(["git", "apply", "--check", f"Tests/Mutants/{mutant.name}.patch"], cwd=ROOT, check=True)


def test_patches_may_change_each_others_context(tmp_path):
    hunks = {
        "bug-a": " begin\n-first\n+Mutant.bugA\n+more\n second\n",
        "bug-b": " first\n-second\n+Mutant.bugB\n end\n",
        "bug-c": " first\n+Mutant.bugC\n second\n",
    }
    files = mutants.schemata(tmp_path, plant(tmp_path, hunks))
    assert files[SOURCE] == b"begin\nMutant.bugA\nmore\nMutant.bugC\nMutant.bugB\nend\nend\n"
    assert b'static let bugB: Bool = active == "bug-b"' in files[SOURCE.with_name("Mutant.swift")]


@pytest.mark.parametrize(
    ("hunk", "problem"),
    [
        ("-third\n+Mutant.bugB\n", "matches 0 places"),
        ("-end\n+Mutant.bugB\n", "matches 2 places"),
        ("-second\n+other // Mutant.bugB\n", "must use the switch Mutant.bugB"),
        ("-second\n+Mutant.bugB || Mutant.bugA\n", "must use the switch Mutant.bugB"),
        ("-first\n+Mutant.bugB\n", "the same lines as bug-a"),
    ],
)
def test_an_invalid_patch_is_reported_by_name(tmp_path, hunk, problem):
    with pytest.raises(Failure, match=f"^bug-b: .*{problem}"):
        plant(tmp_path, {"bug-a": "-first\n+Mutant.bugA\n", "bug-b": hunk})


def test_an_unknown_name_is_refused():
    with pytest.raises(Failure, match="no mutant named no-such-bug"):
        mutants.main(["no-such-bug"])


def test_violations_and_traps_are_detections():
    assert mutants.violation(Outcome(1, "event\n\nseed 7, step 12: log matching: x\n")) == ("log matching: x", [7])
    trapped = Outcome(-signal.SIGILL, "A.swift:1: Fatal error: x\nrun these seeds one by one: --seed 3 --seed 4\n")
    assert mutants.violation(trapped) == ("trap: x", [3, 4])
    assert mutants.failed_tests(trapped) == "trap: x"


@pytest.mark.parametrize("status", [1, 64, 127, -signal.SIGKILL, -signal.SIGSEGV, None])
@pytest.mark.parametrize("judge", [mutants.violation, mutants.failed_tests])
def test_other_failures_are_not_detections(judge, status):
    with pytest.raises(NoVerdict):
        judge(Outcome(status, "error while loading shared libraries\n"))


@pytest.mark.parametrize("is_product_bug", [False, True])
def test_seeds_continue_until_a_violation_that_the_product_does_not_have(monkeypatch, is_product_bug):
    def simulate(_mode, name, first, count):
        return ("broken", [500]) if first <= 500 < first + count and (name or is_product_bug) else None

    monkeypatch.setattr(mutants, "simulate", simulate)
    monkeypatch.delenv("DURATION", raising=False)
    mutants.require_pass.cache_clear()
    mutant = mutants.Mutant("engine-bug", ())
    if is_product_bug:
        with pytest.raises(Failure, match="--workload .* --seed 500 .* fails without a bug"):
            mutants.run_simulator(mutant)
    else:
        assert mutants.run_simulator(mutant) == "simulator, seed 500: broken"
