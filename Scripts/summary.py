"""Adds up the JUnit files of a test run: summary.py FOLDER [FAILED STEP]...

Prints each area's counts and time, the five slowest tests, each failed test with its message, one line for each runner, the
steps that failed, and a closing line with all of them. Fails if any test or step did, or if no test ran at all.
"""

import sys
import xml.etree.ElementTree as ElementTree
from pathlib import Path

import areas

MESSAGE_LENGTH = 500
RUNNERS = {
    "computing.xml": "unit tests that compute",
    "talking.xml": "unit tests that talk",
    "end-to-end.xml": "end-to-end tests",
    "oldest-duckdb.xml": "end-to-end tests with the oldest DuckDB",
    "oldest-duckdb-values.xml": "tests of values with the oldest DuckDB",
    "newest-postgresql.xml": "end-to-end tests with PostgreSQL 18",
    "plaintext.xml": "end-to-end tests of the trait Plaintext",
}


def counts(path):
    """(passed, failed, skipped) of the file's test cases."""
    passed = failed = skipped = 0
    for case in ElementTree.parse(path).iter("testcase"):
        children = {child.tag for child in case}
        if children & {"failure", "error"}:
            failed += 1
        elif "skipped" in children:
            skipped += 1
        else:
            passed += 1
    return passed, failed, skipped


def failures(path):
    """A line for each test that failed, with the beginning of its message."""
    for case in ElementTree.parse(path).iter("testcase"):
        for problem in case:
            if problem.tag in {"failure", "error"}:
                message = " ".join((problem.get("message") or problem.text or "").split())
                yield f"{case.get('classname')}: {case.get('name')}: {message[:MESSAGE_LENGTH]}"


def line(passed, failed, skipped):
    return f"{passed} passed, {failed} failed" + (f", {skipped} skipped" if skipped else "")


def main(folder, failed_steps):
    totals = [0, 0, 0]
    print("== summary")
    print(*areas.table([Path(folder) / file for file in RUNNERS]), sep="\n")
    # The unit tests that compute all start at once, so their times consist mostly of waiting for a thread.
    for slow in areas.slowest(Path(folder) / file for file in RUNNERS if file != "computing.xml"):
        print(slow)
    for file, runner in RUNNERS.items():
        path = Path(folder) / file
        if not path.exists():
            continue
        try:
            found, numbers = list(failures(path)), counts(path)
        except ElementTree.ParseError:
            found, numbers = [f"{runner} ended before it wrote its results"], (0, 1, 0)
        for failure in found:
            print(f"failed: {failure}")
        if any(numbers):
            print(f"{runner}: {line(*numbers)}")
        totals = [total + number for total, number in zip(totals, numbers, strict=True)]
    if failed_steps:
        print(f"failed steps: {', '.join(failed_steps)}")
    print(f"total: {line(*totals)}")
    return 1 if failed_steps or totals[1] or not totals[0] else 0


sys.exit(main(sys.argv[1], sys.argv[2:]))
