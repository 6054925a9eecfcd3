"""`make release-check` in a small git repository whose make targets only record their calls, and the steps' scripts."""

import os
import re
import shutil
import signal
import subprocess
import sys
import tarfile
from contextlib import suppress
from pathlib import Path

import pytest
import release_check
from rig.processes import ROOT, wait_until

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the release check requires Linux")

NAMES = [step.name for step in release_check.STEPS]
TARGETS = [each for step in release_check.STEPS for each in step.arguments if "=" not in each]
TESTS_OF_THE_BUILD = ["test-package", "upgrade", "test-rdma", "chaos"]
MAKEFILE = (ROOT / "Makefile").read_text()

# Tests change a target's behavior without a commit, through the script $CONTROL/TARGET.
TARGET_SCRIPT = """
echo "$1" >>"$CONTROL/calls"
echo "output of $1 at $(cat version)"
report=${2#--junitxml=}
[ "$1" != test-all ] || report=.build/test-results/unit.xml
cases='<testcase/><testcase/>'
mkdir -p .build/test-results
[ ! -e "$CONTROL/$1" ] || . "$CONTROL/$1"
[ -z "$report" ] || echo "<testsuite>$cases</testsuite>" >"$report"
"""
SKIPPED = '<testcase><skipped message="needs curl"/></testcase>'

# Background jobs ignore SIGINT. The second also leaves its session and its parent, and the third its process group.
STRAYS = """
sleep 600 & echo $! >>"$CONTROL/strays"
(setsid sleep 600 & echo $! >>"$CONTROL/strays")
timeout 600 sleep 600 & echo $! >>"$CONTROL/strays"
"""


class Repository:
    """A repository with the real script and the real recipe of `release-check`."""

    def __init__(self, directory, original=None):
        """It is a copy of `original`, with its results, if that is given."""
        self.root, self.control = directory / "the repository", directory / "control"
        self.control.mkdir()
        self.environment = {**release_check.clean_environment(), "CONTROL": str(self.control), "PYTHON": sys.executable}
        for name in "COMMIT", "SINCE", "STEPS":
            self.environment.pop(name, None)
        if original:
            shutil.copytree(original.root, self.root)
            return
        (self.root / "Scripts").mkdir(parents=True)
        shutil.copy(release_check.__file__, self.root / "Scripts")
        recipe = re.search(r"^release-check:.*\n(\t.*\n)+", MAKEFILE, re.MULTILINE)[0]
        (self.root / "Makefile").write_text(f"{recipe}{' '.join(sorted(set(TARGETS)))}:\n\t@sh target.sh $@ $(ARGS)\n")
        (self.root / "target.sh").write_text(TARGET_SCRIPT)
        (self.root / ".gitignore").write_text(".build/\n")
        self.git("init")
        self.commit("1")

    def git(self, *arguments):
        settings = ["user.name=Test", "user.email=test@example.com", "commit.gpgsign=false"]
        release_check.git(self.root, *(word for each in settings for word in ("-c", each)), *arguments)

    def commit(self, version):
        (self.root / "version").write_text(version)
        self.git("add", ".")
        self.git("commit", "--message", version)

    def script(self, target, text):
        (self.control / target).write_text(text)

    def start(self, *variables):
        (self.control / "calls").write_text("")
        return subprocess.Popen(
            ["make", "release-check", *variables],
            cwd=self.root, env=self.environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            start_new_session=True, preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
        )  # fmt: skip

    def finish(self, process):
        """Returns whether the check passed, and sets `output`, `rows` and `calls`."""
        self.output = process.communicate(timeout=120)[0]
        rows = [re.split(r" {2,}", line) for line in self.output.splitlines()]
        self.rows = {row[0]: row[1:] for row in rows if row[0] in NAMES}
        self.calls = (self.control / "calls").read_text().split()
        return process.returncode == 0

    def check(self, *variables):
        return self.finish(self.start(*variables))

    def not_passed(self):
        assert list(self.rows) == NAMES, self.output
        return {name: row[0].removeprefix("NOT PASSED: ") for name, row in self.rows.items() if row[0] != "passed"}

    def find(self, pattern):
        (path,) = self.root.glob(f".build/release-check/*/{pattern}")
        return path

    def strays(self):
        path = self.control / "strays"
        return path.read_text().split() if path.exists() else []


@pytest.fixture(scope="module")
def passed(tmp_path_factory):
    """A repository with an uncommitted change, after a run of all steps. Tests don't change it."""
    made = Repository(tmp_path_factory.mktemp("passed"))
    (made.root / "version").write_text("uncommitted")
    for target in TESTS_OF_THE_BUILD:
        made.script(target, 'echo "$MARBLE_BIN"; echo "$MARBLE_EARLIER_BUILDS"')
    assert made.check(), made.output
    return made


@pytest.fixture
def complete(tmp_path, passed):
    """A repository in which all steps have passed."""
    yield from without_strays(Repository(tmp_path, passed))


@pytest.fixture
def repository(tmp_path):
    yield from without_strays(Repository(tmp_path))


def without_strays(made):
    yield made
    # The processes that a failed test has left inherit this variable.
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if f"CONTROL={made.control}".encode() in (process / "environ").read_bytes().split(b"\0"):
                os.kill(int(process.name), signal.SIGKILL)


def test_every_step_is_a_target_of_the_real_makefile():
    assert set(TARGETS) <= set(re.findall(r"^([a-z0-9-]+):", MAKEFILE, re.MULTILINE))


def test_all_steps_run_on_the_commit_with_the_release_build_of_the_clone(passed):
    assert passed.calls == TARGETS
    assert passed.not_passed() == {}
    assert passed.find("logs/model.log").read_text() == "output of model at 1\n"
    assert passed.rows["test-wheel"][-1] == "output of test-wheel at 1"
    assert "uncommitted changes are not checked" in passed.output
    expected = [str(passed.find("clone") / ".build/release"), str(passed.root / ".build/earlier")]
    for target in TESTS_OF_THE_BUILD:
        assert passed.find(f"logs/{target}.log").read_text().splitlines()[1:] == expected


def test_results_are_valid_only_for_their_commit(complete):
    complete.commit("2")
    assert not complete.check("STEPS=model")
    assert complete.calls == ["model"]
    assert complete.not_passed() == {name: "not selected" for name in NAMES if name != "model"}
    assert complete.check("COMMIT=HEAD~")
    assert complete.calls == []


def test_a_check_continues_after_a_fix_and_names_the_commit_of_each_step(complete):
    complete.commit("2")
    fix, first = (each[:8] for each in release_check.git(complete.root, "rev-list", "HEAD").split())
    assert complete.check("SINCE=HEAD~", "STEPS=chaos"), complete.output
    assert complete.calls == ["build-all", "package-build", "chaos"]
    assert complete.find("logs/chaos.log").read_text() == "output of chaos at 2\n"
    assert {name: row[5] for name, row in complete.rows.items()} == dict.fromkeys(NAMES, first) | {"package": fix, "chaos": fix}
    assert f"and {len(NAMES) - 2} on earlier commits" in complete.output

    assert not complete.check("COMMIT=HEAD~", "STEPS=model")
    assert complete.not_passed() == {"package": "not selected", "chaos": "not selected"}
    assert not complete.check("COMMIT=HEAD~", "SINCE=HEAD") and "not an ancestor" in complete.output
    complete.commit("3")
    assert not complete.check("SINCE=HEAD~") and "no check began" in complete.output


def test_results_are_valid_only_for_their_duckdb(complete):
    (complete.control / "libduckdb.so").write_text("library")
    complete.script("model", 'grep library "$DUCKDB" || exit 1')
    assert not complete.check("DUCKDB=../control", "STEPS=model")
    assert complete.calls == ["model"]
    assert complete.not_passed() == {name: "not selected" for name in NAMES if name != "model"}


def test_a_failed_package_blocks_its_tests_and_discards_their_results(complete):
    complete.script("package-build", "exit 1")
    assert not complete.check("STEPS=package", "ARGS=--again")
    assert not complete.check()
    assert complete.not_passed() == {"package": "failed"} | dict.fromkeys(["test-install", "test-wheel", *TESTS_OF_THE_BUILD], "blocked")
    assert complete.calls == ["build-all", "package-build"]


def test_a_second_run_repeats_only_what_has_not_passed(complete):
    complete.script("chaos", "echo requires root; exit 1")
    assert not complete.check("STEPS=chaos mutants", "ARGS=--again")
    assert complete.calls == ["chaos", "mutants"]
    assert complete.not_passed() == {"chaos": "failed"}
    assert complete.rows["chaos"][-1] == "requires root"
    complete.script("chaos", "")
    assert complete.check()
    assert complete.calls == ["chaos"]


@pytest.mark.parametrize("target", ["test-package", "upgrade", "chaos"])
def test_a_target_of_the_real_makefile_builds_unless_it_is_given_programs(target):
    def commands(*variables):
        command = ["make", "--dry-run", target, *variables]
        return subprocess.check_output(command, cwd=ROOT, env=release_check.clean_environment(), text=True)

    assert "swift build" in commands()
    assert "swift build" not in commands("MARBLE_BIN=programs")


def test_results_do_not_outlive_their_clone(complete):
    shutil.rmtree(complete.find("clone"))
    complete.check("STEPS=package")
    assert complete.calls == ["build-all", "package-build"]


def test_skipped_tests_are_counted_and_their_reasons_are_logged(complete):
    complete.script("upgrade", f"cases='<testcase/>{SKIPPED * 3}'")
    complete.check("STEPS=upgrade", "ARGS=--again")
    assert complete.rows["upgrade"][:4] == ["passed", "1", "0", "3"]
    assert "3 skipped: needs curl" in complete.find("logs/upgrade.log").read_text()


@pytest.mark.parametrize(
    ("script", "status"),
    [
        pytest.param(f"cases='{SKIPPED}'", "skipped", id="all skipped"),
        pytest.param(f"echo '<a>{SKIPPED}</a>' >.build/test-results/demo.xml", "skipped", id="one report skipped"),
        pytest.param("cases=", "skipped", id="no tests"),
        pytest.param("exit 0", "skipped", id="no new report"),
        pytest.param("cases='<testcase/><testcase><error/></testcase>'", "failed", id="failure"),
        pytest.param("cases='<testcase>'", "failed", id="truncated report"),
        pytest.param("echo 2 >version", "failed", id="modified source"),
    ],
)
def test_exit_code_0_is_not_enough_to_pass(complete, script, status):
    complete.script("test-all", script)
    complete.check("STEPS=test-all", "ARGS=--again")
    assert complete.not_passed() == {"test-all": status}


def test_a_step_is_isolated_from_earlier_changes_its_caller_and_other_runs_and_leaves_no_process(complete):
    complete.find("clone/version").write_text("edited")
    (complete.find("clone") / "added").touch()
    complete.environment |= {"MARBLE_BIN": "/elsewhere", "PYTEST_ADDOPTS": "-k one"}
    script = [
        '[ "$(cat version)" = 1 ] && [ ! -e added ] || exit 1',
        'echo "[$NAME$MARBLE_BIN$PYTEST_ADDOPTS]"',
        'make -C "$CONTROL/../the repository" release-check STEPS=chaos',
        STRAYS,
    ]
    complete.script("model", "\n".join(script))
    assert complete.check("STEPS=model", "ARGS=--again", "NAME=staging"), complete.output
    log = complete.find("logs/model.log").read_text()
    assert "[]" in log and "another run is using" in log
    assert [Path("/proc", each).exists() for each in complete.strays()] == [False] * 3


@pytest.mark.parametrize(
    ("variable", "message"),
    [("STEPS=modle", "invalid choice"), ("COMMIT=nowhere", "nowhere"), ("DUCKDB=nowhere", "does not exist")],
)
def test_a_wrong_argument_runs_nothing(repository, variable, message):
    assert not repository.check(variable)
    assert message in repository.output and "Traceback" not in repository.output
    assert repository.calls == []


def test_ctrl_c_leaves_no_process_and_the_next_run_resumes(repository):
    # The step ignores SIGTERM, so its grace period would only be waited out.
    script = repository.root / "Scripts/release_check.py"
    script.write_text(script.read_text().replace("GRACE_SECONDS = 5", "GRACE_SECONDS = 1"))
    repository.script("mutants", f"trap '' TERM\n{STRAYS}wait")
    process = repository.start()
    try:
        wait_until(lambda: len(repository.strays()) == 3, 60, "the step's processes")
    finally:
        os.killpg(process.pid, signal.SIGINT)
    assert not repository.finish(process)
    assert [Path("/proc", each).exists() for each in repository.strays()] == [False] * 3
    assert repository.not_passed() == {"mutants": "interrupted"} | dict.fromkeys(("model", "cost", "soak"), "not started")
    repository.script("mutants", "")
    assert repository.check()
    assert repository.calls == ["mutants", "model", "bench", "bench"]


# The scripts of the steps


def write_program(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


def run_script(root, name, *arguments, **variables):
    """Runs a copy of a script, which takes `root` for the repository."""
    (root / "Scripts").mkdir(exist_ok=True)
    command = [shutil.copy(ROOT / "Scripts" / name, root / "Scripts"), *arguments]
    return subprocess.run(command, env=release_check.clean_environment() | variables, capture_output=True, text=True)


@pytest.mark.parametrize(("arguments", "code"), [([], 1), (["--if-possible"], 0)])
def test_the_installation_test_fails_without_root_unless_it_is_optional(tmp_path, arguments, code):
    write_program(tmp_path / "tools/id", "echo 1000")
    done = run_script(tmp_path, "package-check.sh", *arguments, PATH=f"{tmp_path}/tools:{os.environ['PATH']}")
    assert done.returncode == code
    assert "requires root" in done.stderr


def test_the_upgrade_test_fails_without_releases(tmp_path):
    write_program(tmp_path / ".venv/bin/python", "")
    assert run_script(tmp_path, "upgrade.sh", RELEASES=" ").returncode == 1


def test_an_earlier_release_is_built_once_for_all_checkouts_and_again_if_it_does_not_start(tmp_path):
    builds, calls = tmp_path / "builds", tmp_path / "calls"
    write_program(tmp_path / "tools/git", "tar -c -T /dev/null")
    write_program(tmp_path / "tools/swift", f"echo build >>'{calls}'")
    write_program(builds / "build/release/marble", "")

    def build_count(checkout):
        write_program(tmp_path / checkout / ".venv/bin/python", 'echo "$MARBLE_EARLIER"')
        variables = {"PATH": f"{tmp_path}/tools:{os.environ['PATH']}", "MARBLE_EARLIER_BUILDS": str(builds)}
        done = run_script(tmp_path / checkout, "upgrade.sh", RELEASES="abc", **variables)
        assert done.stdout == f"{builds}/abc/marble\n", done.stderr
        return len(calls.read_text().split())

    assert [build_count("first"), build_count("second")] == [1, 1]
    write_program(builds / "abc/marble", "exit 127")
    assert build_count("third") == 2


def test_the_upgrade_test_names_every_file_that_uses_the_earlier_releases():
    files = [each for each in (ROOT / "Tests/EndToEnd").rglob("test_*.py") if not each.samefile(__file__)]
    users = {each.name for each in files if re.search(r"\bEARLIER\b", each.read_text())}
    script = (ROOT / "Scripts/upgrade.sh").read_text()
    assert set(re.findall(r"test_\w+\.py", script)) == users
    for path, test in re.findall(r"(\S+)::(\w+)", script):
        assert f"def {test}(" in (ROOT / path).read_text()


def run_package_test(root, libraries):
    files = root / "marble-1"
    for name in "marble", *libraries:
        write_program(files / "lib/marble" / name, f"echo packaged {name}")
    (files / "bin").mkdir()
    (files / "bin/marble").symlink_to("../lib/marble/marble")
    for name in "marble", "marble-sim":
        write_program(root / ".build/release" / name, f"echo built {name}")
    (root / ".build/packages").mkdir()
    with tarfile.open(root / ".build/packages/marble-1.tar.gz", "w:gz") as archive:
        archive.add(files, files.name)
    (root / "Tests/EndToEnd").mkdir(parents=True)
    write_program(root / ".venv/bin/python", '"$MARBLE_BIN/marble"; "$MARBLE_SQL_LIBRARY_PATH"; "$MARBLE_BIN/marble-sim"')
    return run_script(root, "package-test.sh")


def test_the_package_test_uses_the_archive_and_the_other_programs_of_the_release_build(tmp_path):
    done = run_package_test(tmp_path, ["libduckdb.so", "libmarble-duckdb-scans.so"])
    assert done.stdout.splitlines()[1:] == ["packaged marble", "packaged libduckdb.so", "built marble-sim"]


def test_the_package_test_fails_without_the_scan_library(tmp_path):
    done = run_package_test(tmp_path, ["libduckdb.so"])
    assert done.returncode == 1
    assert "lacks lib/marble/libmarble-duckdb-scans.so" in done.stderr
