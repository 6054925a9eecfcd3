"""Runs the same statements on a node in the dialect `postgresql` and on a real PostgreSQL, and compares the results."""

import json
import math
import re
from decimal import Decimal

import psycopg
import pytest
from rig.postgres import Postgres
from wire import url

DIALECT = "-cmarble.dialect=postgresql"
JSON_TYPES, FLOAT4, FLOAT8, NUMERIC = (114, 3802), 700, 701, 1700
ITEM_TYPES = {1021: FLOAT4, 1022: FLOAT8, 1231: NUMERIC}
# A node has one type for all strings.
TEXT_TYPES = {19: 25, 1042: 25, 1043: 25, 1015: 1009}


class Result:
    """The columns and the texts of the rows, or an error."""

    def __init__(self, connection, statement):
        result = connection.pgconn.exec_(statement.encode())
        columns = range(result.nfields)
        self.error = result.error_message.decode().strip() or None
        self.columns = [(result.fname(n).decode(), TEXT_TYPES.get(result.ftype(n), result.ftype(n))) for n in columns]
        self.rows = [[result.get_value(row, n) for n in columns] for row in range(result.ntuples)]

    def difference(self, found, compares_columns=True):
        """Describes how a node's result differs from this one, or returns None."""
        if compares_columns and self.columns != found.columns:
            return f"the columns are {found.columns} instead of {self.columns}"
        if len(self.rows) != len(found.rows):
            return f"it has {len(found.rows)} rows instead of {len(self.rows)}"
        for expected, row in zip(self.rows, found.rows, strict=True):
            if not all(map(are_equal, expected, row, (oid for _, oid in self.columns))):
                return f"a row is {row} instead of {expected}"
        return None


def are_equal(expected, found, oid):
    """Floats and numbers without a fixed scale may differ in their last digits, and JSON in its spelling."""
    if expected == found or expected is None or found is None:
        return expected == found
    if oid in JSON_TYPES:
        return parsed(expected) == parsed(found)
    if oid in ITEM_TYPES:
        items = [text.strip(b"{}").split(b",") for text in (expected, found)]
        return len(items[0]) == len(items[1]) and all(
            a == b or b"NULL" not in (a, b) and are_equal(a, b, ITEM_TYPES[oid]) for a, b in zip(*items, strict=True)
        )
    if oid not in (FLOAT4, FLOAT8, NUMERIC):
        return False
    # PostgreSQL keeps fewer decimals of a large result.
    if oid == NUMERIC and abs(float(expected)) > 1e9 and b"." not in expected and b"." in found:
        return abs(Decimal(expected.decode()) - Decimal(found.decode())) <= Decimal("0.5") or math.isclose(float(expected), float(found), rel_tol=1e-14)
    return math.isclose(float(expected), float(found), rel_tol=1e-6 if oid == FLOAT4 else 1e-12, abs_tol=1e-12)


def parsed(text):
    return json.loads(text, parse_float=lambda number: Decimal(f"{float(number):.12g}"))


class Peers:
    def __init__(self, node, reference):
        self.node, self.reference = node, reference

    def run(self, *statements):
        for statement in statements:
            for connection in self.reference, self.node:
                connection.execute(statement.encode())

    def results(self, statement):
        return Result(self.reference, statement), Result(self.node, statement)

    def check(self, *queries):
        for query in queries:
            expected, found = self.results(query)
            assert (expected.error, found.error) == (None, None), query
            assert expected.difference(found) is None, query


@pytest.fixture(scope="module")
def reference(tmp_path_factory):
    """A database that orders strings by their bytes, and knows the case of all letters."""
    with Postgres(tmp_path_factory.mktemp("postgres"), fsync="off") as server:
        server.database.sql("create database marble template template0 lc_collate 'C' lc_ctype 'C.UTF-8'")
        yield f"postgresql://postgres@127.0.0.1:{server.port}/marble"


@pytest.fixture
def peers(cluster, reference, request):
    """Both sessions use a schema of the test's own."""
    schema = re.sub(r"\W", "_", request.node.name).lower()[-60:].lstrip("_0123456789")
    with (
        psycopg.connect(url(cluster.nodes[0]), options=DIALECT, autocommit=True) as node,
        psycopg.connect(reference, autocommit=True) as real,
    ):
        both = Peers(node, real)
        both.run(f"create schema {schema}", f"set search_path = {schema}", "set timezone = 'UTC'")
        yield both
