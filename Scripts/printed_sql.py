"""Checks that printing a parsed statement preserves its meaning.

Runs each sqllogictest file in two instances of plain DuckDB, one of which receives the printed form of each change of rows.
Their results and their tables must agree. Usage: printed_sql.py FOLDER_WITH_TEST_FILES…
"""

import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path

import duckdb
from rig.commands import marble

SETTINGS: dict[str, str | bool | int | float | list[str]] = {
    "enable_external_access": False,
    "autoinstall_known_extensions": False,
    "threads": 1,
    "memory_limit": "1GB",
    "temp_directory": "",
}
#: A file is compared up to its first statement whose rows are nondeterministic or very many.
UNSUITABLE = re.compile(r"(?i)\b(random|\w*uuid\w*|now)\(|current_|\bsample\b|(range|series|repeat)\([^)]*\d{6}")


def statements(text: str) -> Iterator[str]:
    """The statements that can change something. Loops run once, with the first value of their variable."""
    for name, value in re.findall(r"(?m)^(?:loop|foreach) (\w+) (\S+)", text):
        text = text.replace(f"${{{name}}}", value).replace(f"{{{name}}}", value)
    for statement in re.findall(r"(?m)^(?:statement|query)\b.*\n((?:(?!----).+\n?)+)", text):
        if re.match(r"(?i)\s*(select|from|explain|pragma|set|call)\b", statement):
            continue
        if UNSUITABLE.search(statement):
            return
        yield statement


def result(database: duckdb.DuckDBPyConnection, statement: str) -> list[str] | None:
    """None for an error."""
    try:
        return sorted(map(repr, database.execute(statement).fetchall()))
    except duckdb.Error:
        return None


def tables(database: duckdb.DuckDBPyConnection) -> list[list[str] | None]:
    """A checksum of each table; nothing in a transaction that has failed."""
    try:
        names = database.execute("select schema_name, table_name from duckdb_tables() order by all").fetchall()
    except duckdb.Error:
        return []
    quoted = [".".join('"' + part.replace('"', '""') + '"' for part in name) for name in names]
    return [result(database, f"select sum(hash(whole_row)) from {name} whole_row") for name in quoted]


def compare(path: Path) -> tuple[int, str | None]:
    """How many printed statements have succeeded like their originals, and the first difference."""
    written = list(statements(path.read_text(errors="replace")))
    printed = json.loads(marble("print-sql", input=json.dumps(written)).stdout)
    count = 0
    with duckdb.connect(config=SETTINGS) as left, duckdb.connect(config=SETTINGS) as right:
        for original, copy in zip(written, printed, strict=True):
            expected, found = result(left, original), result(right, copy or original)
            if copy and (expected != found or tables(left) != tables(right)):
                return count, f"{path}: {original!r} differs from {copy!r}"
            count += bool(copy) and found is not None
    return count, None


def main(folders: list[str]) -> int:
    """The exit code."""
    outcomes = [compare(path) for folder in folders for path in sorted(Path(folder).rglob("*.test"))]
    count = sum(count for count, _ in outcomes)
    differences = [difference for _, difference in outcomes if difference]
    print(*differences, f"{len(outcomes)} files: {count} printed statements agree, {len(differences)} differ", sep="\n")
    return 0 if count and not differences else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]) if sys.argv[1:] else __doc__)
