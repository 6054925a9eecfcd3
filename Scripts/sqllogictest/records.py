"""The records of a test file. The parser rejects whatever it doesn't understand."""

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Literal

SEPARATOR = "----"
MODES = ("checked_views", "unchecked_views")
CONNECTION = re.compile(r"con\w+")
#: An expected line that looks like this would hide the next record, and rewriting would delete it.
HEADER = re.compile(r"(statement (ok|error)|query( [IRT]+)?)( rowsort| colnames| con\w+)*|(skipif|onlyif|mode) \w+|halt|endloop")

Lines = list[tuple[int, str]]


class Failure(Exception):
    """A file is invalid, or a statement did not behave as its record states."""

    def __init__(self, line: int, message: str) -> None:
        super().__init__(message)
        self.line = line


@dataclass(frozen=True)
class Statement:
    """A statement and its expected outcome."""

    line: int
    #: The number of the record's last line.
    last_line: int
    kind: Literal["ok", "error", "query"]
    sql: str
    #: The lines of the result, or of the error's message.
    expected: tuple[str, ...]
    #: One letter for each column of the result.
    types: str = ""
    is_sorted: bool = False
    has_names: bool = False
    connection: str = ""


@dataclass(frozen=True)
class Mode:
    """Turns the comparison of materialized views with their queries on or off."""

    line: int
    checks_views: bool


def parse(text: str, labels: Collection[str], known_labels: Collection[str]) -> list[Statement | Mode]:
    """The records that apply to a configuration with these labels, with all loops unrolled."""
    lines = list(enumerate(text.split("\n"), start=1))
    records: list[Statement | Mode] = []
    for block in _blocks(_unrolled(lines, {})):
        applies = True
        while block and (words := block[0][1].split())[0] in ("skipif", "onlyif"):
            number = block.pop(0)[0]
            if len(words) != 2 or words[1] not in known_labels:
                raise Failure(number, f"{words[0]} requires one of: {', '.join(sorted(known_labels))}")
            applies &= (words[1] in labels) == (words[0] == "onlyif")
        if not block:
            raise Failure(number, "a record must follow the condition, without an empty line")
        if [line for _, line in block] == ["halt"]:
            if applies:
                break
            continue
        record = _record(block)
        if applies:
            records.append(record)
    return records


def _unrolled(lines: Lines, variables: Mapping[str, str]) -> Iterator[tuple[int, str]]:
    """Repeats the bodies of loops, and replaces their variables. Loop lines are recognized only between records."""
    remaining, is_between = iter(lines), True
    for number, line in remaining:
        for name, value in variables.items():
            line = line.replace(f"${{{name}}}", value)
        if is_between and line.startswith("#"):
            continue
        if is_between and line.startswith(("loop ", "foreach ")):
            name, values = _loop_values(number, line)
            body = _loop_body(number, remaining)
            for value in values:
                yield from _unrolled([*body, (number, "")], {**variables, name: value})
            continue
        is_between = not line
        yield number, line


def _loop_values(number: int, line: str) -> tuple[str, list[str]]:
    if found := re.fullmatch(r"loop (\w+) (-?\d+) (-?\d+)", line):
        values = [str(each) for each in range(int(found[2]), int(found[3]))]
    else:
        found = re.fullmatch(r"foreach (\w+) (.+)", line)
        values = found[2].split() if found else []
    if not found or not values:
        raise Failure(number, "expected `loop NAME FIRST END` or `foreach NAME VALUE…`, with at least one value")
    return found[1], values


def _loop_body(start: int, remaining: Iterator[tuple[int, str]]) -> Lines:
    body: Lines = []
    depth = 1
    for number, line in remaining:
        depth += line.startswith(("loop ", "foreach ")) - (line == "endloop")
        if depth == 0:
            return body
        body.append((number, line))
    raise Failure(start, "the loop has no `endloop`")


def _blocks(lines: Iterator[tuple[int, str]]) -> Iterator[Lines]:
    block: Lines = []
    for number, line in lines:
        if block and not line:
            yield block
            block = []
        elif not block and line.isspace():
            raise Failure(number, "the line contains only white space")
        elif line:
            block.append((number, line))
    if block:
        yield block


def _record(block: Lines) -> Statement | Mode:
    number, header = block[0]
    body = [line for _, line in block[1:]]
    split = body.index(SEPARATOR) if SEPARATOR in body else len(body)
    record = Statement(number, block[-1][0], "query", "\n".join(body[:split]), tuple(body[split + 1 :]))
    match header.split():
        case ["mode", mode] if mode in MODES and not body:
            return Mode(number, checks_views=mode == MODES[0])
        case ["statement", "ok", *options]:
            if split < len(body):
                raise Failure(number, "`statement ok` has no result; use `query`")
            record = replace(record, kind="ok")
        case ["statement", "error", *options]:
            record = replace(record, kind="error")
        case ["query", *options]:
            if options and re.fullmatch("[IRT]+", options[0]):
                record = replace(record, types=options.pop(0))
        case _:
            raise Failure(number, f"unknown record `{header}`")
    if not record.sql:
        raise Failure(number, "the record has no statement")
    if any(HEADER.fullmatch(line) for line in body):
        raise Failure(number, "an empty line must separate the record from the next")
    for option in options:
        if option == "rowsort" and record.kind == "query":
            record = replace(record, is_sorted=True)
        elif option == "colnames" and record.kind == "query":
            record = replace(record, has_names=True)
        elif CONNECTION.fullmatch(option) and not record.connection:
            record = replace(record, connection=option)
        else:
            raise Failure(number, f"unknown option `{option}`")
    return record


def rewritten(text: str, records: Collection[Statement]) -> str:
    """The file with the types and expected lines of these records. Everything else remains as it is."""
    lines = text.split("\n")
    for record in sorted(records, key=lambda each: each.line, reverse=True):
        header, *body = lines[record.line - 1 : record.last_line]
        if any(line.startswith("# ") and line not in record.expected for line in body):
            raise Failure(record.line, "an empty line must separate the record from the comment, which would be lost")
        if record.kind == "query":
            header = re.sub(r"^query( +[IRT]+\b)?", f"query {record.types}", header)
        sql = body[: body.index(SEPARATOR)] if SEPARATOR in body else body
        lines[record.line - 1 : record.last_line] = [header, *sql, SEPARATOR, *record.expected]
    return "\n".join(lines)
