"""`make bench NAME=all`: the runs that fill the page and judge the goals, each in its own process, and which are due."""

import shlex
import subprocess
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from . import changes, cost, declared, nodes, page, results, shapes, space_tables, view_tables

RUNNER = Path(__file__).resolve().parent.parent / "run.py"
HOUR_S = 3600
#: The time in which a terminated run must stop its servers.
CLEANUP_S = 120


@dataclass(frozen=True)
class Step:
    """One run of a benchmark. Its report is stored when it ends, so a failure loses only this step."""

    benchmark: str
    parts: tuple[str, ...]
    #: The arguments that select the parts.
    selection: str = ""
    #: The other arguments, as a provenance records them.
    options: str = ""
    rounds: int = page.ROUNDS_MIN
    limit_s: int = HOUR_S

    @property
    def arguments(self) -> list[str]:
        return shlex.split(f"{self.benchmark} {self.selection} {self.options} --rounds {self.rounds}")


def scenario(benchmark: str, name: str, rounds: int = page.ROUNDS_MIN, limit_s: int = HOUR_S) -> Step:
    return Step(benchmark, (name,), f"--scenarios {name}", rounds=rounds, limit_s=limit_s)


def large_changes(gib: float, rows: int, options: str = "") -> Step:
    parts = (*(changes.statement_case("keyed", each, gib) for each in changes.STATEMENTS), changes.unique_case(rows))
    return Step("changes", parts, options=f"--layouts keyed {options}".strip(), limit_s=3 * HOUR_S)


ROUND_LOADS = page.BLOCKS["rounds"].parts
#: A round of these scenarios is a single refresh, whose cost varies widely.
SINGLE_REFRESHES = ("cost", "scaling", "state")
#: The longest steps come last.
STEPS = (
    *(Step(name, (name,)) for name in (*page.UNDIVIDED, "sql", "dialect", "keys", "index", "idle", "dimensions", "retention")),
    Step("cost", tuple(load.name for load in cost.LOADS)),
    Step("reference", page.BLOCKS["reference"].parts),
    Step("rounds", ROUND_LOADS, f"--loads {' '.join(ROUND_LOADS)}"),
    *(Step("shapes", (name,), f"--clusters {size}", rounds=5) for size, name in shapes.CLUSTERS.items()),
    *(Step("space", (name,), f"--parts {name}") for name in space_tables.TABLES),
    *(scenario(benchmark, name) for benchmark in ("sources", "wan") for name in page.BLOCKS[benchmark].parts),
    *(scenario("declared", name) for name in declared.SCENARIOS),
    *(scenario("nodes", name) for name in (*nodes.SCENARIOS, nodes.GROWTH)),
    *(scenario("views", name, rounds=15) for name in SINGLE_REFRESHES),
    *(scenario("views", name, limit_s=4 * HOUR_S) for name in view_tables.TABLES if name not in SINGLE_REFRESHES),
    large_changes(1, 20_000_000, "--gib 1 --rows 20000000"),
    large_changes(5, 100_000_000),
    Step("soak", ("soak",), limit_s=3 * HOUR_S),
)


def is_done(step: Step, folder: Path, build: str) -> bool:
    """Whether the page accepts all its parts, and they come from this build with the step's options."""
    stored = results.read(folder, step.benchmark)
    return all(
        (part := stored.get(name))
        and (part["provenance"].get("build"), part["provenance"]["options"]) == (build, step.options)
        and not any(page.objections(part))
        for name in step.parts
    )


def execute(step: Step) -> str | None:
    """Returns the reason if the run fails."""
    # In its own session, Ctrl-C reaches the run only once: a second signal would interrupt its cleanup.
    process = subprocess.Popen([sys.executable, RUNNER, *step.arguments], start_new_session=True)
    try:
        return f"exit code {process.returncode}" if process.wait(step.limit_s) else None
    except subprocess.TimeoutExpired:
        return f"stopped after {step.limit_s // 60} minutes"
    finally:
        process.terminate()
        try:
            process.wait(CLEANUP_S)
        except subprocess.TimeoutExpired:
            process.kill()


def run(steps: Sequence[Step], folder: Path, build: str) -> list[str]:
    """Runs the steps that are not done, and returns a message for each that has failed."""
    failures = []
    for number, step in enumerate(steps, start=1):
        command = shlex.join(step.arguments)
        title = f"[{number}/{len(steps)}] {command}"
        if is_done(step, folder, build):
            print(f"{title}: skipped, because this build has a report", flush=True)
            continue
        print(title, flush=True)
        began = time.monotonic()
        failure = execute(step)
        if not is_done(step, folder, build):
            failures.append(f"{command}: {failure or 'finished'}; no report that the page accepts")
        elif failure:
            failures.append(f"{command}: {failure}; the report is stored")
        print(f"{title}: {failure or 'finished'}, {time.monotonic() - began:.0f} s\n", flush=True)
    return failures
