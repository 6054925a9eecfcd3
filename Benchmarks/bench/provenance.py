"""What produced a report: the commit, the build, the machine and the options."""

import argparse
import datetime
import hashlib
import mmap
import os
import platform
import re
import shlex
import subprocess
from contextlib import suppress
from pathlib import Path
from typing import Any

from rig.processes import ROOT, binary

#: These options select what runs, or how often, and do not change what is measured.
SELECTORS = {"names", "rounds", "scenarios", "loads", "parts", "clusters", "patterns", "baseline"}
PROGRAMS = ("marble", "marble-bench")
#: Nodes load it from the folder of DuckDB's library.
SCAN_LIBRARY = "libmarble-duckdb-scans.so"
#: What the programs and the scan library are built from.
SOURCES = ("Package.swift", "Sources", "Native/duckdb-scans", "Scripts/duckdb-scans.sh", ":!*.md")


def is_release_build(program: Path) -> bool:
    """Only the shipped build omits the exclusivity checks, which call this function of Swift's runtime."""
    with program.open("rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
        return content.find(b"swift_beginAccess") < 0


def build_id() -> str:
    """A hash of the programs and the scan library. Unlike the commit, it survives changes to the manual or the harness."""
    digest = hashlib.sha256()
    for name in PROGRAMS:
        digest.update(Path(binary(name)).read_bytes())
    # Nodes also run without the scan library.
    with suppress(FileNotFoundError):
        digest.update((Path(os.environ["MARBLE_SQL_LIBRARY_PATH"]).parent / SCAN_LIBRARY).read_bytes())
    return digest.hexdigest()[:16]


def changed_options(parser: argparse.ArgumentParser, given: argparse.Namespace) -> str:
    """The options that differ from their defaults, as they are typed."""

    def words(value: object) -> list[str]:
        values = value if isinstance(value, list | tuple) else [value]
        return [str(each).removesuffix(".0") if isinstance(each, float) else str(each) for each in values]

    changed = []
    for name, value in vars(given).items():
        if name not in SELECTORS and words(value) != words(parser.get_default(name)):
            changed += [f"--{name.replace('_', '-')}", *([] if value is True else words(value))]
    return shlex.join(changed)


def git(*arguments: str) -> str:
    """Empty outside a repository."""
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True, check=False).stdout.strip()


def cpu_model() -> str:
    with suppress(FileNotFoundError):
        if found := re.search(r"^model name\s*: (.+)", Path("/proc/cpuinfo").read_text(), re.MULTILINE):
            return " ".join(re.sub(r"\((R|TM)\)", "", found[1]).split())
    return platform.machine()


def record(parser: argparse.ArgumentParser, given: argparse.Namespace) -> dict[str, Any]:
    """The commit is the working tree's last one that changed `SOURCES`, so that a resumed run names the same one."""
    return {
        "commit": git("log", "-1", "--format=%h", "--abbrev=8", "--", *SOURCES) or "unknown",
        "is_modified": bool(git("status", "--porcelain", "--untracked-files=no", "--", ":!docs", ":!*.md")),
        "version": subprocess.check_output([binary("marble"), "--version"], text=True).strip(),
        "is_release_build": all(is_release_build(Path(binary(name))) for name in PROGRAMS),
        "build": build_id(),
        "cpu": cpu_model(),
        "cores": os.cpu_count(),
        "date": datetime.date.today().isoformat(),
        "requested_rounds": given.rounds,
        "options": changed_options(parser, given),
    }
