"""docs/reference/sql describes each kind of statement, and its examples return the rows that they show."""

import contextlib
import itertools
import json
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

import psycopg
import pytest
from page_shell import create_shop
from pyarrow import flight
from rig.client import TIMEOUT, act, connected
from rig.cluster import Cluster, Node
from rig.kafka import Kafka
from rig.processes import ROOT
from rig.sql import REFUSED, sql

FOLDER = ROOT / "docs/reference/sql"
DECLARATIONS = (ROOT / "Sources/SQL/MarbleSQLSyntax/StatementKind.swift").read_text()
ROLES = dict(re.findall(r'\bT\(\s*"([^"]+)",[^;]*?\.(reader|writer|admin),', DECLARATIONS))
INDEX = re.findall(r"^\| \[(.+?)\]\((.+?)\) \| `(\w+)` \| (.*) \|$", (FOLDER / "README.md").read_text(), re.M)
SYNOPSIS = re.compile(r"^\*\*Synopsis\*\*\n\n```text\n(.*?)^```", re.M | re.S)
SQL_BLOCK = re.compile(r"^```sql\n(.*?)^```", re.M | re.S)
#: A statement, the data of a `COPY FROM`, and the comments that show the result.
STEP = re.compile(r"([^;]+);\n(?:((?:[^;\n]*\n)*?)\\\.\n)?((?:-- .*\n)*)")

#: Runs a statement with the data for `COPY FROM`, and returns its rows as the pages print them.
Run = Callable[[str, str], list[str]]


@dataclass
class Section:
    """The text under a heading of the first or second level."""

    link: str
    text: str

    @property
    def example(self) -> str:
        return "".join(SQL_BLOCK.findall(self.text))

    @property
    def needs_postgres(self) -> bool:
        return "**Protocol:** PostgreSQL's only." in self.text


def read_sections() -> Iterator[Section]:
    for page in sorted(FOLDER.glob("*.md")):
        _, *parts = re.split(r"^(##?) (.*)$", page.read_text(), flags=re.M)
        for level, heading, text in zip(parts[::3], parts[1::3], parts[2::3], strict=True):
            anchor = re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")
            yield Section(page.name if level == "#" else f"{page.name}#{anchor}", text)


SECTIONS = {section.link: section for section in read_sections()}
EXAMPLES = [link for link, section in SECTIONS.items() if section.example]
SHOP_NUMBERS = itertools.count(1)


def test_the_index_has_each_kind_of_statement_with_its_role():
    assert len(ROLES) == len(re.findall(r"^\s*case \.\w+:", DECLARATIONS, re.M)) > 50
    assert sorted((name, role) for name, _, role, _ in INDEX) == sorted(ROLES.items())


def test_each_kind_of_statement_has_a_synopsis_a_role_and_an_example():
    for name, link, role, purpose in INDEX:
        section = SECTIONS[link]
        keywords = r"\b[^;]*\b".join(re.findall("[A-Z]+", name))
        statement = re.compile(rf"^(\{{[A-Z |]*)?{keywords}\b", re.M)
        assert statement.search("".join(SYNOPSIS.findall(section.text))), f"{link} has no synopsis of {name}"
        assert f"**Required role:** `{role}`" in section.text, f"{link} doesn't require {role} for {name}"
        assert statement.search(section.example), f"{link} has no example of {name}"
        assert purpose.endswith("†") == section.needs_postgres, f"{link} and the index differ on the protocol of {name}"


def printed(row: tuple[object, ...]) -> str:
    return ", ".join("NULL" if value is None else str(value) for value in row)


@contextlib.contextmanager
def postgres_session(node: Node) -> Iterator[Run]:
    def run(statement: str, data: str) -> list[str]:
        cursor = connection.cursor()
        if not statement.startswith("COPY"):
            cursor.execute(statement)
            return [printed(row) for row in cursor] if cursor.description else []
        with cursor.copy(statement) as copy:
            if not data:
                return b"".join(map(bytes, copy)).decode().splitlines()
            copy.write(data)
        return []

    with psycopg.connect(f"postgresql://{node.endpoint}/marble", autocommit=True, prepare_threshold=None) as connection:
        yield run


@contextlib.contextmanager
def flight_session(node: Node) -> Iterator[Run]:
    keys: dict[str, str] = {}

    def run(statement: str, _: str) -> list[str]:
        result = client.do_get(flight.Ticket(json.dumps({"sql": statement, **keys})), TIMEOUT).read_all()
        rows = [printed(row) for row in zip(*(column.to_pylist() for column in result.columns), strict=True)]
        if statement.startswith(("BEGIN", "START")):
            (keys["transaction"],) = rows
        elif statement in ("COMMIT", "ROLLBACK"):
            keys.clear()
        return rows

    with connected(node) as client:
        yield run


@pytest.fixture(scope="module")
def secrets(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("secrets")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, secrets: Path) -> Iterator[Cluster]:
    flags = ["--connector-hosts", "127.0.0.1", "--secrets-dir", str(secrets)]
    with Cluster(tmp_path_factory.mktemp("cluster"), size=1, flags=flags) as running:
        yield running


@pytest.fixture
def node(cluster: Cluster) -> Iterator[Node]:
    """The shared node, with the empty schema `example`."""
    (shared,) = cluster.nodes
    act(shared, "sql", {"sql": "create schema example"})
    yield shared
    for (name,) in sql(shared, "select schema_name from duckdb_schemas() where not internal and schema_name <> 'main'"):
        act(shared, "sql", {"sql": f"drop schema {name} cascade"})


@pytest.fixture
def example(request: pytest.FixtureRequest, node: Node, link: str, secrets: Path) -> Iterator[str]:
    """A section's example, with the addresses of local servers."""
    text = SECTIONS[link].example
    if "example.com:9092" not in text:
        yield text
        return
    _, url = create_shop(request.getfixturevalue("server"), f"reference{next(SHOP_NUMBERS)}", secrets)
    with Kafka(brokers=None) as kafka:
        kafka.create_topic("clicks")
        yield text.replace("postgresql://marble@db.example.com/shop", url).replace("broker.example.com:9092", kafka.brokers)
        for role, name in sql(node, "select role, name from marble.connectors"):
            act(node, "sql", {"sql": f"drop {role} {name}"})


def run_example(example: str, run: Run) -> None:
    assert STEP.sub("", example) == "", "each statement must end its line with a semicolon"
    run("USE example", "")
    for statement, data, comments in STEP.findall(example):
        rows = run(statement, data)
        expected = [line.removeprefix("-- ").replace("…", "*") for line in comments.splitlines()]
        if expected or statement.startswith("SELECT"):
            assert len(rows) == len(expected) and all(map(fnmatchcase, rows, expected)), (statement, rows, expected)


@pytest.mark.parametrize("link", EXAMPLES)
def test_an_example_runs_with_postgresqls_protocol(node, example):
    with postgres_session(node) as run:
        run_example(example, run)


@pytest.mark.slow
@pytest.mark.parametrize("link", EXAMPLES)
def test_an_example_runs_with_flight_unless_its_page_rules_that_out(node, link, example):
    section = SECTIONS[link]
    refusal = pytest.raises(REFUSED, match="isn't supported|syntax error")
    with flight_session(node) as run, refusal if section.needs_postgres else contextlib.nullcontext():
        run_example(example, run)
