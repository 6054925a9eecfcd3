"""The program's version, and the releases that docs/internals/releasing.md lists."""

import re
import subprocess

import pytest
from rig.processes import ROOT, binary

ROW = re.compile(r"^\| (\d+\.\d+\.\d+)[^|]*\| `(\w+)` \|", re.MULTILINE)
RELEASES = {commit: version for version, commit in ROW.findall((ROOT / "docs/internals/releasing.md").read_text())}
CURRENT = RELEASES.pop("main")


def numbers(version):
    return tuple(int(each) for each in version.split("."))


def test_the_version_is_newer_than_every_release():
    said = subprocess.run(
        [binary("marble"), "--version"], check=True, capture_output=True, text=True
    )
    assert said.stdout.split()[1] == CURRENT
    assert numbers(CURRENT) > max(map(numbers, RELEASES.values())), "raise MarbleVersion.current: it is released"


def test_every_release_has_stored_data_and_an_upgrade_test():
    unreleased = {"90a4a4a", "77b5527"}
    archives = (ROOT / "Tests/EndToEnd/released").glob("*.tar.xz")
    assert {each.name.split(".")[0] for each in archives} == set(RELEASES) | unreleased
    upgraded = re.search(r"RELEASES:-([^}]*)}", (ROOT / "Scripts/upgrade.sh").read_text())[1].split()
    assert [each for each in upgraded if each not in unreleased] == list(RELEASES)
    assert unreleased <= set(upgraded)


def git(*arguments):
    return subprocess.check_output(["git", *arguments], cwd=ROOT, text=True).strip()


@pytest.mark.parametrize(("commit", "version"), RELEASES.items())
def test_a_release_is_an_earlier_commit_with_its_version(commit, version):
    if not (ROOT / ".git").exists() or git("rev-parse", "--is-shallow-repository") == "true":
        pytest.skip("needs a clone with the whole history")
    assert git("merge-base", commit, "HEAD") == git("rev-parse", commit)
    (path,) = [each for each in git("ls-tree", "-r", "--name-only", commit, "Sources").split() if each.endswith("/MarbleVersion.swift")]
    source = git("show", f"{commit}:{path}")
    assert re.findall(r'let current\b.* = "(.+)"', source) == [version]
