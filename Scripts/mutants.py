"""Mutation testing: prints the check that detects each bug in Tests/Mutants, and fails if one survives.

All patches are applied together to a copy of the sources in .build/mutants. Each bug has a run-time switch, which the
variable MARBLE_MUTANT selects, so the Raft tests and the simulator are built once (mutant schemata).

Usage: mutants.py [NAME…]. The variables DURATION and BOTH are described in docs/internals/simulator.md.
"""

import functools
import os
import re
import signal
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
WORK = ROOT / ".build" / "mutants"
VARIABLE = "MARBLE_MUTANT"
JOBS = os.cpu_count() or 1
# The limits of one process, which only a hang should reach.
TEST_SECONDS = 120
BATCH_SECONDS = 600

# Each mutated module gets its own internal copy. A switch compares strings only at its first use.
SWITCHES = """\
#if canImport(Darwin)
    import Darwin
#else
    import Glibc
#endif

enum Mutant {{
    private static let active: String? = getenv("{variable}").map {{ String(cString: $0) }}

{switches}
}}
"""

# The consensus core and its tests need no other module, and build much sooner than the whole package.
RAFT_MANIFEST = """\
// swift-tools-version: 6.2
import PackageDescription

let settings: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("MemberImportVisibility"),
]

let package = Package(
    name: "mutant", platforms: [.macOS(.v15)],
    targets: [
        .target(name: "MarbleRaft", path: "Sources/Consensus/MarbleRaft", swiftSettings: settings),
        .target(name: "TestTier", path: "Tests/TestTier", swiftSettings: settings),
        .testTarget(
            name: "MarbleRaftTests", dependencies: ["MarbleRaft", "TestTier"], exclude: ["Scenarios"],
            swiftSettings: settings),
    ]
)
"""


class Failure(Exception):
    """Stops the whole run: an invalid patch, a failed build, or a check that fails without a bug."""


class NoVerdict(Exception):
    """A process neither passed nor detected a bug."""


@dataclass(frozen=True)
class Mode:
    """A mode of the simulator, for the mutants whose names have a prefix."""

    prefix: str
    options: str
    seconds: int
    # Seeds run in batches, because the Raft simulation continues after a violation, and --duration also fails if a
    # rare situation never occurred.
    seeds_per_job: int


MODES = (
    Mode("shards-", "--shards --steps 20000", 120, 10),
    Mode("healing-", "--shards --distributed --partial-failures --steps 15000", 120, 5),
    Mode("engine-", "--workload --steps 20000", 1200, 10),
    Mode("", "--steps 3000", 120, 25),
)


@dataclass(frozen=True)
class Edit:
    """Replaces the lines start..<end of an unmodified source file."""

    path: Path
    start: int
    end: int
    lines: tuple[str, ...]


@dataclass(frozen=True)
class Mutant:
    name: str
    edits: tuple[Edit, ...]

    @property
    def switch(self) -> str:
        first, *others = self.name.split("-")
        return first + "".join(word.capitalize() for word in others)

    @property
    def modules(self) -> set[Path]:
        """The folders of the patched modules."""
        return {Path(*edit.path.parts[:3]) for edit in self.edits}

    @property
    def mode(self) -> Mode:
        return next(mode for mode in MODES if self.name.startswith(mode.prefix))


def locate(hunk: str, path: Path, source: list[str]) -> Iterator[Edit]:
    """The edits of a hunk, whose text must occur exactly once in the source. Its line numbers are ignored."""
    lines = [line or " " for line in hunk.splitlines()]
    old = [line[1:] for line in lines if line[0] != "+"]
    starts = [start for start in range(len(source)) if source[start : start + len(old)] == old]
    if len(starts) != 1:
        raise Failure(f"the patch is stale: a hunk matches {len(starts)} places in {path}")
    marks = "".join(line[0] for line in lines)
    for change in re.finditer(r"[-+]+", marks):
        start = starts[0] + change.start() - marks.count("+", 0, change.start())
        added = tuple(line[1:] for line in lines[change.start() : change.end()] if line[0] == "+")
        yield Edit(path, start, start + change[0].count("-"), added)


def parse(patch: Path, root: Path) -> Mutant:
    if not re.fullmatch(r"[a-z][a-z0-9]*(-[a-z0-9]+)+", patch.stem):
        raise Failure("the name must consist of lowercase words and hyphens")
    edits: list[Edit] = []
    files = re.findall(r"^\+\+\+ b/(Sources/\S+)\n((?:(?!--- a/|diff ).*\n)*)", patch.read_text("utf-8"), re.M)
    for name, hunks in files:
        if not (root / name).is_file():
            raise Failure(f"the patch is stale: {name} does not exist")
        source = (root / name).read_text("utf-8").split("\n")
        for hunk in re.split(r"^@@.*\n", hunks, flags=re.M)[1:]:
            edits += locate(hunk, Path(name), source)
    mutant = Mutant(patch.stem, tuple(edits))
    code = "\n".join(line.partition("//")[0] for edit in edits for line in edit.lines)
    if set(re.findall(r"\bMutant\.(\w+)", code)) != {mutant.switch}:
        raise Failure(f"the patch must use the switch Mutant.{mutant.switch}, and no other")
    return mutant


def load(root: Path) -> list[Mutant]:
    """All mutants. Fails with the name of each patch that is invalid, stale, or in conflict with another."""
    mutants: list[Mutant] = []
    problems: list[str] = []
    for patch in sorted((root / "Tests/Mutants").glob("*.patch")):
        try:
            mutant = parse(patch, root)
        except Failure as failure:
            problems.append(f"{patch.stem}: {failure}")
            continue
        problems += [
            f"{mutant.name}: the patch changes the same lines as {other.name}"
            for other in mutants
            if any(a.path == b.path and a.start < b.end and b.start < a.end for a in mutant.edits for b in other.edits)
        ]
        mutants.append(mutant)
    if problems:
        raise Failure("\n".join(problems))
    return mutants


def schemata(root: Path, mutants: Sequence[Mutant]) -> dict[Path, bytes]:
    """The files that differ from the product's: the patched sources, and the switches of each patched module."""
    files: dict[Path, list[str]] = {}
    edits = [edit for mutant in mutants for edit in mutant.edits]
    for edit in sorted(edits, key=lambda edit: (edit.start, edit.end), reverse=True):
        if edit.path not in files:
            files[edit.path] = (root / edit.path).read_text("utf-8").split("\n")
        files[edit.path][edit.start : edit.end] = edit.lines
    switches: dict[Path, list[str]] = defaultdict(list)
    for mutant in mutants:
        for module in mutant.modules:
            switches[module].append(f'    static let {mutant.switch}: Bool = active == "{mutant.name}"')
    for module, lines in switches.items():
        files[module / "Mutant.swift"] = [SWITCHES.format(variable=VARIABLE, switches="\n".join(lines))]
    return {path: "\n".join(lines).encode() for path, lines in files.items()}


def write(path: Path, content: bytes) -> None:
    """Leaves an unchanged file alone, so that it is not compiled again."""
    if not path.exists() or path.read_bytes() != content:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)


def copy(root: Path, tree: Path, changed: Mapping[Path, bytes]) -> None:
    """Makes `tree` a copy of the package with the changed files."""
    patterns = ("Package.*", "Sources/**/*", "Tests/**/*", "Examples/**/*", "Fuzz/**/*")
    paths = {path.relative_to(root) for pattern in patterns for path in root.glob(pattern) if path.is_file()}
    paths |= changed.keys()
    for path in paths:
        write(tree / path, changed[path] if path in changed else (root / path).read_bytes())
    for path in list(tree.rglob("*")):
        if path.is_file() and path.relative_to(tree) not in paths:
            path.unlink()


@dataclass(frozen=True)
class Outcome:
    """The result of a process. The status is None after a timeout."""

    status: int | None
    output: str

    @property
    def trap(self) -> str | None:
        if self.status not in (-signal.SIGILL, -signal.SIGTRAP):
            return None
        # Optimized code traps without a message on an overflow or a failed precondition.
        message = re.search(r"(?:Fatal error|Precondition failed|Assertion failed): (.*)", self.output)
        return f"trap: {message[1]}" if message else "trap"

    def no_verdict(self) -> NoVerdict:
        reason = "timeout" if self.status is None else f"exit status {self.status}"
        return NoVerdict(": ".join([reason, *self.output.strip().splitlines()[-1:]]))


def execute(command: Sequence[str | Path], name: str, seconds: float) -> Outcome:
    """Runs a program with the named bug, or without a bug if the name is empty."""
    log = WORK / "logs" / f"{name or 'none'}.txt"
    log.parent.mkdir(parents=True, exist_ok=True)
    environment = {**os.environ, VARIABLE: name, "SWIFT_BACKTRACE": "enable=no"}
    status: int | None
    with log.open("wb") as file:
        try:
            status = subprocess.call(command, stdout=file, stderr=file, env=environment, timeout=seconds)
        except subprocess.TimeoutExpired:
            status = None
    return Outcome(status, log.read_text("utf-8", errors="replace"))


def build(what: str, command: Sequence[str | Path]) -> None:
    print(f"building {what}", flush=True)
    log = WORK / "build.txt"
    with log.open("wb") as file:
        if subprocess.call(command, stdout=file, stderr=file, cwd=ROOT) != 0:
            lines = log.read_text("utf-8", errors="replace").splitlines()
            errors = [line for line in lines if "error:" in line][:10] or lines[-10:]
            raise Failure("\n".join([*errors, f"the build of {what} failed; see {log}"]))


def failed_tests(outcome: Outcome) -> str | None:
    """The tests that detected a bug, or None if all passed."""
    if outcome.status == 0 and re.search(r"Test run with [1-9].* passed", outcome.output):
        return None
    scenarios = re.findall(r"recorded an issue.* at ([a-z0-9-]+)\.txt:", outcome.output)
    tests = re.findall(r'^\S* *Test ("[^"]*"|\S*\)) (?:with .*)?failed after ', outcome.output, re.M)
    found = [each for each in dict.fromkeys([*scenarios, *tests, outcome.trap]) if each and each != '"Scenario"']
    if not found:
        raise outcome.no_verdict()
    return ", ".join(found[:3]) + (f" and {len(found) - 3} more" if len(found) > 3 else "")


def run_tests(program: Path, name: str) -> str | None:
    # Not through `swift test`, whose test process would outlive a timeout. The simulator covers random schedules.
    options = ["--testing-library", "swift-testing", "--skip", "RandomScheduleTests"]
    return failed_tests(execute([program, *options], name, TEST_SECONDS))


@functools.cache
def raft_tests() -> Path:
    """Builds the tests of the consensus core, and checks that they pass without a bug."""
    package = WORK / "raft"
    write(package / "Package.swift", RAFT_MANIFEST.encode())
    for folder in ("Sources", "Tests"):
        if not (package / folder).is_symlink():
            (package / folder).symlink_to(f"../tree/{folder}")
    build("the Raft tests", ["swift", "build", "--package-path", package, "-j", "2", "--build-tests"])
    program = package / ".build/debug/mutantPackageTests.xctest"
    try:
        failed = run_tests(program, "")
    except NoVerdict as error:
        failed = str(error)
    if failed:
        raise Failure(f"the Raft tests fail without a bug: {failed}")
    return program


@functools.cache
def simulator() -> Path:
    """Builds only the modules that the simulator imports, with the compilers of the quick build."""
    scratch = WORK / "quick"
    # The simulation runs for much longer than the compiler, so only its command line is left unoptimized.
    script = '. Scripts/compilers/flags.sh && MARBLE_UNOPTIMIZED="ArgumentParser marble_sim" quick_build "$@"'
    shell = ["bash", "-c", script, "bash"]
    options = ["-j", "2", "-Xswiftc", "-enforce-exclusivity=unchecked", "--product", "marble-sim"]
    build("the simulator", [*shell, scratch, "--package-path", WORK / "tree", *options])
    return scratch / "release/marble-sim"


def violation(outcome: Outcome) -> tuple[str, list[int]] | None:
    """What the simulator detected and the seeds that may have caused it, or None if all runs passed."""
    if outcome.status == 0:
        return None
    if outcome.status == 1 and (found := re.search(r"^seed (\d+), step \d+: (.*)", outcome.output, re.M)):
        return found[2], [int(found[1])]
    if outcome.trap and (found := re.search(r"run these seeds one by one:((?: --seed \d+)+)", outcome.output)):
        return outcome.trap, [int(seed) for seed in re.findall(r"\d+", found[1])]
    raise outcome.no_verdict()


def simulate(mode: Mode, name: str, first: int, count: int) -> tuple[str, list[int]] | None:
    options = f"{mode.options} --seed {first} --seeds {count} --jobs {JOBS}".split()
    return violation(execute([simulator(), *options], name, BATCH_SECONDS))


@functools.cache
def require_pass(mode: Mode, first: int, count: int) -> None:
    """Checks that the seeds pass without a bug."""
    try:
        found = simulate(mode, "", first, count)
    except NoVerdict as error:
        found = str(error), []
    if found:
        raise Failure(f"marble-sim {mode.options} --seed {first} --seeds {count} fails without a bug: {found[0]}")


def run_simulator(mutant: Mutant) -> str | None:
    """Runs consecutive seeds until one detects the bug or the time is up."""
    mode = mutant.mode
    first, count = 1, mode.seeds_per_job * JOBS
    deadline = time.monotonic() + float(os.environ.get("DURATION") or mode.seconds)
    while not (found := simulate(mode, mutant.name, first, count)):
        if time.monotonic() >= deadline:
            return None
        first += count
    text, seeds = found
    # Otherwise a bug of the product would count as the detection of every mutant.
    for seed in seeds:
        require_pass(mode, seed, 1)
    return f"simulator, seed {' or '.join(map(str, seeds))}: {text}"


def check(mutant: Mutant) -> bool:
    """Prints what detects a bug, and returns whether anything does."""
    tests = raft_tests() if any(module.name == "MarbleRaft" for module in mutant.modules) else None
    found: list[str | None] = []
    errors: list[str] = []
    began = time.monotonic()
    if tests:
        try:
            found.append(run_tests(tests, mutant.name))
        except NoVerdict as error:
            errors.append(f"no verdict from the tests ({error})")
    seconds = time.monotonic() - began
    if not any(found) or os.environ.get("BOTH"):
        require_pass(mutant.mode, 1, mutant.mode.seeds_per_job * JOBS)
        began = time.monotonic()
        try:
            found.append(run_simulator(mutant))
        except NoVerdict as error:
            errors.append(f"no verdict from the simulator ({error})")
        seconds += time.monotonic() - began
    results = [each for each in found if each] or ["NOT CAUGHT"]
    print(f"{mutant.name:<40}{seconds:5.0f} s  {'; '.join(results + errors)}", flush=True)
    return any(found)


def main(names: Sequence[str]) -> int:
    """The exit code: 1 if a mutant survives."""
    mutants = load(ROOT)
    if unknown := sorted(set(names) - {mutant.name for mutant in mutants}):
        raise Failure(f"Tests/Mutants has no mutant named {', '.join(unknown)}")
    # Always with all patches, so that another selection needs no build.
    copy(ROOT, WORK / "tree", schemata(ROOT, mutants))
    selected = [mutant for mutant in mutants if not names or mutant.name in names]
    missed = [mutant.name for mutant in selected if not check(mutant)]
    print(f"{len(selected)} planted, {len(missed)} not caught", *missed, sep="\n  ")
    return 1 if missed else 0


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except Failure as failure:
        sys.exit(str(failure))
