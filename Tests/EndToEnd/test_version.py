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
    archives = (ROOT / "Tests/EndToEnd/released").glob("*.tar.xz")
    assert {each.name.split(".")[0] for each in archives} == set(RELEASES)
    assert f"RELEASES:-{' '.join(RELEASES)}}}" in (ROOT / "Scripts/upgrade.sh").read_text()


def test_a_version_tag_names_the_commit_of_its_release():
    listed = subprocess.check_output(["git", "tag", "--merged", "HEAD", "--list", "[0-9]*.*.*"], cwd=ROOT, text=True).split()
    if not listed:
        pytest.skip("this clone has no version tags")
    head = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=ROOT, text=True)
    for tag in listed:
        commit = subprocess.check_output(["git", "rev-list", "-1", tag], cwd=ROOT, text=True)
        assert tag == (CURRENT if commit == head else RELEASES.get(commit[:7]))
