"""Runs every check that a release requires, on one commit in a clone of its own.

The clone, the logs and the results are in .build/release-check/COMMIT. A second run on the same commit skips the steps
that passed. The exit code is 0 only if every step has passed on that commit.

After a fix, --since continues the check of an earlier commit. It keeps that check's builds and results, and repeats the
steps that have not passed or that --steps names.
"""

import argparse
import ctypes
import fcntl
import hashlib
import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
import time
from collections import Counter
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from xml.etree import ElementTree

ROOT = Path(__file__).resolve().parent.parent
PASSED = "passed"
PR_SET_CHILD_SUBREAPER = 36
#: How long processes may clean up between SIGTERM and SIGKILL.
GRACE_SECONDS = 5
POLL_SECONDS = 0.02

#: Variables that would narrow a step, or point it at another build or repository. make exports its command line.
REMOVED_PREFIXES = ("MARBLE_", "PYTEST_", "MAKE", "DUCKDB")
REMOVED_VARIABLES = {
    *("ARGS", "BOTH", "COUNT", "DURATION", "FILTER", "GROW_TO", "NAME", "NODES", "PATHS", "PATIENCE", "RELEASES", "SEED"),
    *("QUERY_COUNT", "VALUE_COUNT", "GNUMAKEFLAGS", "MFLAGS", "PYTHONPATH", "PYTHONOPTIMIZE"),
    *("GIT_DIR", "GIT_INDEX_FILE", "GIT_WORK_TREE"),
}
KEPT_VARIABLES = {"MARBLE_POSTGRES_BIN"}


@dataclass(frozen=True)
class Step:
    """One run of make in the clone."""

    name: str
    #: The arguments of make.
    arguments: tuple[str, ...]
    #: The step whose files this step uses.
    needs: str | None = None
    #: A pattern for the JUnit files that the step must write, relative to the clone.
    reports: str | None = None
    #: Whether the last line of its output is a measurement for the table.
    measures: bool = False


#: Makes a target test the programs that the step `package` has built. make expands CURDIR to the clone.
RELEASE_BUILD = "MARBLE_BIN=$(CURDIR)/.build/release"


def pytest_step(target: str, uses_release_build: bool = True) -> Step:
    """The step of a target that passes ARGS to pytest."""
    report = f".build/{target}.xml"
    arguments = (target, f"ARGS=--junitxml='$(CURDIR)/{report}'")
    if uses_release_build:
        return Step(target, (*arguments, RELEASE_BUILD), "package", report)
    return Step(target, arguments, reports=report)


STEPS = (
    Step("package", ("build-all", "package-build")),
    Step("test-install", ("test-install",), needs="package"),
    Step("test-wheel", ("test-wheel",), needs="package", measures=True),
    pytest_step("test-package"),
    Step("test-all", ("test-all",), reports=".build/test-results/*.xml"),
    pytest_step("pipelines", uses_release_build=False),
    pytest_step("overload", uses_release_build=False),
    pytest_step("upgrade"),
    pytest_step("test-rdma"),
    # Long enough for every kind of fault.
    Step("chaos", ("chaos", RELEASE_BUILD, "DURATION=300"), needs="package"),
    Step("mutants", ("mutants",)),
    Step("model", ("model",)),
    Step("cost", ("bench", "NAME=cost")),
    Step("soak", ("bench", "NAME=soak")),
)


@dataclass
class Result:
    """A row of the table."""

    status: str
    note: str = ""
    seconds: float | None = None
    #: The numbers of passed, failed and skipped tests, if the step has reports.
    tests: dict[str, int] | None = None
    #: The commit that the step ran on; empty if it has not run.
    commit: str = ""


class CheckError(Exception):
    """The check cannot start or continue."""


class Supervisor:
    """Runs commands, and stops all that they start, including processes that leave their session or lose their parent."""

    def __init__(self) -> None:
        #: The signal that interrupted the check, or 0.
        self.interruption = 0
        # Orphans become children of this process instead of init's, so /proc still shows them as descendants.
        if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) != 0:
            raise CheckError(f"cannot adopt orphaned processes: {os.strerror(ctypes.get_errno())}")
        signal.signal(signal.SIGINT, self._interrupt)
        signal.signal(signal.SIGTERM, self._interrupt)
        if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # nohup
            signal.signal(signal.SIGHUP, self._interrupt)

    def run(self, command: list[str], directory: Path, environment: dict[str, str], log: Path) -> int | None:
        """Returns the exit code, or None after an interruption."""
        with log.open("wb") as output:
            child = subprocess.Popen(
                command, cwd=directory, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )
        try:
            while child.returncode is None and not self.interruption:
                time.sleep(POLL_SECONDS)
                self._reap(child)
        finally:
            self._stop_descendants(child)
        return None if self.interruption else child.returncode

    def _interrupt(self, number: int, _frame: object) -> None:
        self.interruption = number

    @staticmethod
    def _reap(child: subprocess.Popen[bytes]) -> None:
        """Also collects adopted processes, because tests wait for those to disappear."""
        with suppress(ChildProcessError):
            while (ended := os.waitpid(-1, os.WNOHANG))[0]:
                if ended[0] == child.pid and child.returncode is None:
                    child.returncode = os.waitstatus_to_exitcode(ended[1])

    def _stop_descendants(self, child: subprocess.Popen[bytes]) -> None:
        started = time.monotonic()
        send(descendants(), signal.SIGTERM)
        while remaining := descendants():
            waited = time.monotonic() - started
            if waited > 12 * GRACE_SECONDS:
                raise CheckError(f"cannot stop the processes {', '.join(map(str, remaining))}; stop them as root")
            if waited > GRACE_SECONDS:
                send(remaining, signal.SIGKILL)
            time.sleep(POLL_SECONDS)
            self._reap(child)


def descendants() -> list[int]:
    """The IDs of all processes below this one."""
    children: dict[int, list[int]] = {}
    for name in filter(str.isdigit, os.listdir("/proc")):
        with suppress(OSError, IndexError):
            parent = int(Path("/proc", name, "stat").read_bytes().rpartition(b")")[2].split()[1])
            children.setdefault(parent, []).append(int(name))
    found = [os.getpid()]
    for each in found:
        found += children.pop(each, [])
    return found[1:]


def send(processes: list[int], number: signal.Signals) -> None:
    for each in processes:
        with suppress(ProcessLookupError, PermissionError):
            os.kill(each, number)


def clean_environment() -> dict[str, str]:
    return {
        name: value
        for name, value in os.environ.items()
        if name in KEPT_VARIABLES or not (name in REMOVED_VARIABLES or name.startswith(REMOVED_PREFIXES))
    }


def git(directory: Path, *arguments: str | Path) -> str:
    done = subprocess.run(["git", *arguments], cwd=directory, env=clean_environment(), capture_output=True, text=True)
    if done.returncode != 0:
        raise CheckError(f"`git {' '.join(map(str, arguments))}` failed: {done.stderr.strip()}")
    return done.stdout.strip()


def judge_reports(reports: list[Path], log: Path) -> Result:
    """The result according to JUnit files, each of which must have a passed test. Logs why tests were skipped."""
    if not reports:
        return Result("skipped", "it wrote no test report")
    total: Counter[str] = Counter()
    reasons: Counter[str] = Counter()
    without_passes = []
    for report in reports:
        try:
            cases = list(ElementTree.parse(report).iter("testcase"))
        except ElementTree.ParseError:
            return Result("failed", f"{report.name} is incomplete")
        passed_before = total[PASSED]
        for case in cases:
            if case.find("failure") is not None or case.find("error") is not None:
                total["failed"] += 1
            elif (skip := case.find("skipped")) is not None:
                total["skipped"] += 1
                reasons[skip.get("message") or skip.text or "no reason given"] += 1
            else:
                total[PASSED] += 1
        if total[PASSED] == passed_before:
            without_passes.append(report.name)
    with log.open("a") as output:
        output.writelines(f"release-check: {count} skipped: {reason}\n" for reason, count in reasons.most_common())
    tests = {outcome: total[outcome] for outcome in (PASSED, "failed", "skipped")}
    if total["failed"]:
        return Result("failed", "its reports contain failures", tests=tests)
    if without_passes:
        return Result("skipped", f"no test ran in {', '.join(without_passes)}", tests=tests)
    return Result(PASSED, tests=tests)


class Check:
    """The clone, the logs and the recorded results of a check that began at the commit `since`."""

    def __init__(self, folder: Path, since: str, commit: str, duckdb: Path | None) -> None:
        self.since: str = since
        self.commit = commit
        self.environment = clean_environment()
        # The shared build cache belongs to the developer's checkouts.
        self.environment["MARBLE_BUILD_CACHE"] = "off"
        # The earlier releases never change, so all checks and the developer's `make upgrade` share their programs.
        self.environment["MARBLE_EARLIER_BUILDS"] = str(ROOT / ".build" / "earlier")
        name = since[:12]
        if duckdb is not None:
            self.environment["DUCKDB"] = str(duckdb)
            # A result is valid only for the library that it was obtained with.
            name += f"-{hashlib.sha256(duckdb.read_bytes()).hexdigest()[:8]}"
        self.folder = folder / name
        self.clone = self.folder / "clone"
        self.logs = self.folder / "logs"
        self.record = self.folder / "results.json"
        self.results: dict[str, Result] = {}

    def open(self, repository: Path) -> None:
        """Loads the results of earlier runs, or creates the clone."""
        if git(repository, "rev-list", "-1", f"{self.commit}..{self.since}"):
            raise CheckError(f"{self.since[:12]} is not an ancestor of {self.commit[:12]}")
        if self.since != self.commit and not self.clone.exists():
            raise CheckError(f"no check began at {self.since[:12]} with this DuckDB; omit SINCE to start one")
        self.logs.mkdir(parents=True, exist_ok=True)
        if not self.clone.exists():
            # The packages that earlier results refer to were in the clone.
            self.save()
            partial = self.folder / "clone.partial"
            shutil.rmtree(partial, ignore_errors=True)
            git(self.folder, "clone", "--quiet", "--no-checkout", repository, partial)
            partial.rename(self.clone)
        try:
            self.results = {name: Result(**fields) for name, fields in json.loads(self.record.read_text()).items()}
        except (OSError, ValueError, TypeError, AttributeError) as error:
            raise CheckError(f"cannot read {self.record}: {error}. Delete {self.folder} to start again.") from error
        git(self.clone, "fetch", "--quiet", repository, self.commit)
        # The result of a later commit or of another branch proves nothing about this commit.
        history = {self.since, *git(repository, "rev-list", f"{self.since}..{self.commit}").split()}
        self.results = {name: each for name, each in self.results.items() if each.commit in history}

    def save(self) -> None:
        partial = self.record.with_suffix(".partial")
        partial.write_text(json.dumps({name: asdict(each) for name, each in self.results.items()}, indent=1) + "\n")
        partial.replace(self.record)

    def has_passed(self, name: str) -> bool:
        return name in self.results and self.results[name].status == PASSED

    def is_current(self, name: str) -> bool:
        """Whether a step has passed on this commit, and not only on an earlier one."""
        return self.has_passed(name) and self.results[name].commit == self.commit

    def run(self, step: Step, supervisor: Supervisor) -> None:
        """Runs a step and records its result."""
        for each in STEPS:
            if each == step or each.needs == step.name and self.is_current(each.name):
                self.results.pop(each.name, None)
        self.save()
        # Discards what an earlier step or a developer has changed. Builds are ignored files, and remain.
        git(self.clone, "checkout", "--quiet", "--force", "--detach", self.commit)
        git(self.clone, "clean", "--quiet", "--force", "-d")
        for report in self._reports(step):
            report.unlink()

        log = self.logs / f"{step.name}.log"
        print(f"{time.strftime('%H:%M:%S')} {step.name}: running; log: {log}", flush=True)
        started = time.monotonic()
        code = supervisor.run(["make", *step.arguments], self.clone, self.environment, log)
        result = self._judge(step, code, log)
        result.seconds, result.commit = time.monotonic() - started, self.commit
        self.results[step.name] = result
        self.save()
        print(f"{time.strftime('%H:%M:%S')} {step.name}: {result.status}", flush=True)

    def _reports(self, step: Step) -> list[Path]:
        return sorted(self.clone.glob(step.reports)) if step.reports else []

    def _judge(self, step: Step, code: int | None, log: Path) -> Result:
        if code is None:
            return Result("interrupted")
        lines = [each.strip() for each in log.read_text(errors="replace").splitlines()]
        result = judge_reports(self._reports(step), log) if step.reports else Result(PASSED)
        last = next((each for each in reversed(lines) if each and not each.startswith("make: ***")), "")
        if code != 0:
            return Result("failed", last[:100] or f"make exited with code {code}", tests=result.tests)
        if changed := git(self.clone, "diff", "--name-only", self.commit, "--").splitlines():
            return Result("failed", f"it modified {changed[0]}", tests=result.tests)
        return replace(result, note=last) if step.measures else result


def table(results: dict[str, Result]) -> str:
    rows = [("Step", "Result", "Passed", "Failed", "Skipped", "Time", "Commit", "Note")]
    for name, result in results.items():
        passed, failed, skipped = (
            str(result.tests[outcome]) if result.tests else "-" for outcome in (PASSED, "failed", "skipped")
        )
        duration = "-" if result.seconds is None else "{}:{:02}".format(*divmod(round(result.seconds), 60))
        status = PASSED if result.status == PASSED else f"NOT PASSED: {result.status}"
        rows.append((name, status, passed, failed, skipped, duration, result.commit[:8] or "-", result.note))
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return "\n".join("  ".join(map(str.ljust, row, widths)).rstrip() for row in rows)


def due_steps(check: Check, named: list[str] | None, again: bool) -> set[str]:
    """The steps to run. A named step must pass on this commit, whereas an earlier commit suffices for the others."""
    is_done = check.is_current if named else check.has_passed
    due = {name for name in named or [step.name for step in STEPS] if again or not is_done(name)}
    # The packages of an earlier commit are rebuilt before a step tests them.
    needed = {step.needs for step in STEPS if step.name in due and step.needs}
    return due | {name for name in needed if check.has_passed(name) and not check.is_current(name)}


def run_steps(check: Check, due: set[str], supervisor: Supervisor) -> dict[str, Result]:
    """Runs the steps that are due, and returns a result for every step."""
    rows = {}
    for step in STEPS:
        if step.name not in due:
            rows[step.name] = check.results.get(step.name, Result("not selected"))
        elif supervisor.interruption:
            rows[step.name] = Result("not started")
        elif step.needs and not check.is_current(step.needs):
            rows[step.name] = Result("blocked", f"{step.needs} has not passed")
        else:
            check.run(step, supervisor)
            rows[step.name] = check.results[step.name]
    return rows


def duckdb_library(text: str) -> Path:
    path = Path(text).resolve()
    library = path / "libduckdb.so" if path.is_dir() else path
    if not library.is_file():
        raise argparse.ArgumentTypeError(f"{library} does not exist; name libduckdb.so or its folder")
    return library


def parse_arguments() -> argparse.Namespace:
    names = [step.name for step in STEPS]
    parser = argparse.ArgumentParser(
        description=__doc__,
        epilog="\n".join(["steps:", *(f"  {step.name:<14}make {shlex.join(step.arguments)}" for step in STEPS)]),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--commit", default="HEAD", help="the commit to check (default: HEAD)")
    parser.add_argument("--since", metavar="COMMIT", help="continue the check that began at this earlier commit")
    parser.add_argument("--steps", nargs="+", choices=names, metavar="STEP", help="run only these")
    parser.add_argument("--again", action="store_true", help="run the selected steps even if they have passed")
    parser.add_argument(
        "--duckdb", type=duckdb_library, metavar="PATH", help="DuckDB's release library (default: the Python wheel's)"
    )
    return parser.parse_args()


def main() -> int:
    """The exit code: 0 if every step has passed, 128 plus the signal after an interruption, otherwise 1."""
    options = parse_arguments()
    if sys.platform != "linux":
        raise CheckError("the packages and most steps require Linux")
    commit, since = (
        git(ROOT, "rev-parse", "--verify", "--end-of-options", f"{each}^{{commit}}")
        for each in (options.commit, options.since or options.commit)
    )
    if options.commit == "HEAD" and git(ROOT, "status", "--porcelain", "--untracked-files=no"):
        print(f"release-check: warning: uncommitted changes are not checked, only {commit[:12]}", file=sys.stderr)
    folder = ROOT / ".build" / "release-check"
    folder.mkdir(parents=True, exist_ok=True)
    # One lock for all commits, because concurrent runs would compete for ports and CPU time.
    with (folder / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise CheckError(f"another run is using {folder}; wait for it to finish") from None
        supervisor = Supervisor()
        check = Check(folder, since, commit, options.duckdb)
        check.open(ROOT)
        rows = run_steps(check, due_steps(check, options.steps, options.again), supervisor)
    passed = sum(each.status == PASSED for each in rows.values())
    print(f"\n{table(rows)}\n\nLogs: {check.logs}")
    earlier = sum(each.status == PASSED and each.commit != commit for each in rows.values())
    print(
        f"{passed - earlier} of {len(rows)} steps have passed on {commit}"
        + (f", and {earlier} on earlier commits" if earlier else "")
        + f", with DuckDB from {options.duckdb or 'the Python wheel'}."
    )
    if supervisor.interruption:
        return 128 + supervisor.interruption
    return 0 if passed == len(rows) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except CheckError as failure:
        print(f"release-check: {failure}", file=sys.stderr)
        sys.exit(2)
