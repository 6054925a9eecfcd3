"""Runs the statements of OpenIVM's SQL tests on one node, and compares each materialized view with its query.

Their expected results aren't used, because they assume that a view stays stale until it is refreshed. It fails if a view
is wrong, or if fewer than 80 % are incremental. Usage: openivm.py OPENIVM_CHECKOUT/test/sql
"""

import json
import re
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pyarrow as pa
from pyarrow import flight
from rig.client import TIMEOUT, connected
from rig.cluster import Cluster

INCREMENTAL_SHARE_MIN = 0.8

LOOP = re.compile(r"(?ms)^(?:concurrent)?loop (\w+) (\d+) (\d+)\n((?:(?!^(?:concurrent)?loop ).)*?)^endloop")
CREATE = re.compile(r"(?is)(create\s+(?:or replace )?materialized view\s+(\S+))\s+(?:refresh every '.*?'\s+)?as\b(.*)")
REFRESH = re.compile(r"(?i)pragma refresh(?:_options)?\(.*'(\w+)'\)")
DROP = re.compile(r"(?i)drop (?:view|table) (?:if exists )?(\w+)")
IGNORED = re.compile(r"(?i)^(set|pragma|select|alter materialized)\b|\bopenivm_")
FOREIGN_KEY = re.compile(r"(?i) references \w+\(\w+\)")
REFUSAL = re.compile(r"(?s)a materialized view with (.*?) can't be maintained incrementally")


@dataclass
class View:
    """The outcome of one CREATE MATERIALIZED VIEW."""

    query: str
    outcome: str = "incremental"


def statements(text: str) -> Iterator[str]:
    """The statements that a test expects to succeed. Concurrent loops run sequentially."""

    def unrolled(loop: re.Match[str]) -> str:
        name, start, end, body = loop.groups()
        passes = []
        for number in range(int(start), int(end)):
            met = "|".join([f"={number}", *(f">={each}" for each in range(number + 1))])
            own = re.sub(rf"(?m)^onlyif {name}({met})\n", "", body)
            passes.append(re.sub(rf"\$?\{{{name}\}}", str(number), own))
        return "\n".join(passes)

    while LOOP.search(text):
        text = LOOP.sub(unrolled, text)
    for record in re.split(r"\n\s*\n", re.sub(r"(?m)^#.*\n", "", text)):
        header, _, body = record.strip().partition("\n")
        if header == "statement ok":
            yield from filter(None, map(str.strip, re.split(r"(?m);\s*$", body)))


def rounded(value: object) -> object:
    """A floating-point aggregate may differ in its last digits."""
    if isinstance(value, list | tuple):
        return [rounded(each) for each in value]
    return f"{value + 0.0:.11g}" if isinstance(value, float) else value


class Run:
    """Runs each test in a schema of its own."""

    def __init__(self, client: flight.FlightClient) -> None:
        self.client = client
        self.views: list[View] = []
        self.counts: Counter[str] = Counter()
        self._named: dict[str, View] = {}

    def test(self, path: Path) -> None:
        """Prints each statement that fails."""
        print(path.name, flush=True)
        self._named.clear()
        self._rows("create schema tested")
        self._rows("use tested")
        for statement in statements(path.read_text()):
            try:
                self._execute(statement)
            except pa.ArrowException as error:
                self.counts["failed statements"] += 1
                print(f"  failed: {' '.join(statement.split())[:100]}: {str(error)[:200]!r}")
        for name in self._named:
            self._compare(name)
        self._rows("use main")
        self._rows("drop schema tested cascade")

    def _rows(self, statement: str) -> Counter[str]:
        table = self.client.do_get(flight.Ticket(json.dumps({"sql": statement})), TIMEOUT).read_all()
        return Counter(repr(rounded(row)) for row in zip(*(each.to_pylist() for each in table.columns), strict=True))

    def _execute(self, statement: str) -> None:
        if match := CREATE.match(statement):
            self._create(match[1], match[2].lower(), View(match[3]))
        elif (match := REFRESH.match(statement)) and match[1].lower() in self._named:
            self._compare(match[1].lower())
        elif (match := DROP.match(statement)) and self._named.pop(match[1].lower(), None):
            self._rows(f"drop materialized view {match[1]}")
        elif not IGNORED.search(statement):
            self._rows(FOREIGN_KEY.sub("", statement))
            if (match := DROP.match(statement)) and statement.lower().endswith("cascade"):
                source = re.compile(rf"(?i)\b{match[1]}\b")
                self._named = {name: view for name, view in self._named.items() if not source.search(view.query)}

    def _create(self, head: str, name: str, view: View) -> None:
        self.views.append(view)
        try:
            self._rows(f"{head} as {view.query}")
        except pa.ArrowException as error:
            refusal = REFUSAL.search(str(error))
            view.outcome = f"refused: {refusal[1]}" if refusal else "not creatable"
            if not refusal:
                raise
            print(f"  {name} {view.outcome}")
            # Later views may read it.
            self._rows(f"{head} with (refresh = 'full') as {view.query}")
        self._named[name] = view
        self._compare(name)

    def _compare(self, name: str) -> None:
        view = self._named[name]
        try:
            self._rows(f"refresh materialized view {name}")
            # A refused query may have no determinate result.
            if view.outcome != "incremental":
                return
            self.counts["comparisons"] += 1
            found, expected = self._rows(f"from {name}"), self._rows(view.query)
            if found == expected:
                return
            problem = f"has {list(found - expected)[:3]}, lacks {list(expected - found)[:3]}"
        except pa.ArrowException as error:
            problem = str(error)
        view.outcome = "wrong"
        print(f"  {name} is wrong: {problem}")


def main(folder: Path) -> int:
    """The exit code."""
    paths = [each for each in sorted(folder.glob("*.test")) if not each.name.startswith("ducklake_")]
    if not paths:
        sys.exit(f"{folder} has no .test files; specify the folder test/sql of OpenIVM")
    with (
        tempfile.TemporaryDirectory() as directory,
        Cluster(directory, size=1) as cluster,
        connected(cluster.nodes[0]) as client,
    ):
        run = Run(client)
        for path in paths:
            run.test(path)
    outcomes = Counter(each.outcome for each in run.views)
    for label, count in [*run.counts.items(), *sorted(outcomes.items())]:
        print(f"{count:6} {label}")
    share = outcomes["incremental"] / max(len(run.views), 1)
    print(f"{len(run.views)} views, {share:.1%} incremental, {outcomes['wrong']} wrong")
    return 0 if share >= INCREMENTAL_SHARE_MIN and not outcomes["wrong"] else 1


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])) if sys.argv[1:] else __doc__)
