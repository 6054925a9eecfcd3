"""Runs the records of a file, and compares or rewrites what they expect."""

import difflib
import re
from dataclasses import replace
from pathlib import Path

from .engines import Engine, Refusal
from .records import Failure, Mode, Statement, parse, rewritten
from .results import printed

#: The labels of each configuration, for `skipif` and `onlyif`.
CONFIGURATIONS = {
    "single": {"marbledb", "single"},
    "partitioned": {"marbledb", "partitioned"},
    "distributed": {"marbledb", "partitioned", "distributed"},
    "duckdb": {"duckdb"},
}
PATTERN_PREFIX = "<REGEX>:"
#: Every other statement counts as a write.
READ = re.compile(r"\(*(select|from|values|describe|show|explain|summarize)\b", re.I)
WRITE_WORD = re.compile(r"\b(insert|update|delete|merge)\b", re.I)


class FileFailure(Exception):
    """Names the file, the line and the statement that failed."""


def run_file(path: Path, engine: Engine, configuration: str, rewrites: bool = False) -> int:
    """Returns the number of statements that ran, and raises `FileFailure` for the first that fails."""
    text = path.read_text("utf-8")
    try:
        records = parse(text, CONFIGURATIONS[configuration], set().union(*CONFIGURATIONS.values()))
        outcomes = _run(records, engine, rewrites)
        if changed := _changed(outcomes):
            path.write_text(rewritten(text, changed), "utf-8")
    except Failure as failure:
        raise FileFailure(f"{path}:{failure.line}: {failure}") from None
    return len(outcomes)


def _run(records: list[Statement | Mode], engine: Engine, rewrites: bool) -> list[tuple[Statement, Statement]]:
    """Each statement as the file has it, and with the outcome that it had."""
    outcomes = []
    checks_views = True
    for record in records:
        try:
            if isinstance(record, Mode):
                checks_views = record.checks_views
            else:
                outcome = _outcome(record, engine)
                if outcome != record and not rewrites:
                    raise _failure(record, _difference(record, outcome))
                outcomes.append((record, outcome))
                if READ.match(record.sql) and not WRITE_WORD.search(record.sql):
                    continue
            if checks_views and (differences := engine.view_differences()):
                raise _failure(record, "\n".join(differences))
        except Failure:
            raise
        except Exception as error:
            raise _failure(record, f"the statement or its check failed: {error!r}") from None
    return outcomes


def _outcome(record: Statement, engine: Engine) -> Statement:
    """The record as it would have to be in order to pass. Rewriting never exchanges success and failure."""
    try:
        table = engine.execute(record.sql, record.connection)
    except Refusal as refusal:
        if record.kind != "error":
            raise _failure(record, f"the statement failed: {refusal}") from None
        if not engine.has_own_messages or _matches("\n".join(record.expected), str(refusal)):
            return record
        return replace(record, expected=(str(refusal).split("\n")[0],))
    if record.kind == "error":
        raise _failure(record, "the statement succeeded, but should have failed")
    if record.kind == "ok":
        return record
    result = printed(table)
    lines = (result.names,) * record.has_names + (tuple(sorted(result.rows)) if record.is_sorted else result.rows)
    return replace(record, types=result.types, expected=lines)


def _matches(expected: str, message: str) -> bool:
    """An empty expectation matches nothing, because a typing mistake would otherwise pass as the error."""
    if expected.startswith(PATTERN_PREFIX):
        pattern = re.compile(expected.removeprefix(PATTERN_PREFIX), re.S)
        return not pattern.search("") and pattern.search(message) is not None
    return bool(expected) and expected in message


def _difference(record: Statement, outcome: Statement) -> str:
    if outcome.expected == record.expected:
        return f"the columns have the types {outcome.types}, but the record states {record.types or 'none'}"
    lines = list(difflib.unified_diff(record.expected, outcome.expected, lineterm=""))[2:]
    subject = "error" if record.kind == "error" else "result"
    return "\n".join([f"the {subject} differs (- expected, + found):", *lines])


def _failure(record: Statement | Mode, message: str) -> Failure:
    return Failure(record.line, f"{record.sql}\n{message}" if isinstance(record, Statement) else message)


def _changed(outcomes: list[tuple[Statement, Statement]]) -> list[Statement]:
    """The records to rewrite. A record in a loop has one expectation for all of its iterations."""
    changed = {record.line: outcome for record, outcome in outcomes if outcome != record}
    for record, outcome in outcomes:
        other = changed.get(record.line, outcome)
        if (other.types, other.expected) != (outcome.types, outcome.expected):
            raise _failure(record, "the outcome differs between the iterations of its loop, so it cannot be rewritten")
    return list(changed.values())
