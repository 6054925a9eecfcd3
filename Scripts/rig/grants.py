"""Clusters whose tokens are limited to schemas and tables, and the ways in which a token's holder can call them."""

import base64
import contextlib
import json
import urllib.error
import urllib.request
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import adbc_driver_flightsql.dbapi as adbc
import pyarrow as pa
from pyarrow import flight

from . import placement
from .client import TIMEOUT, Access, connected
from .cluster import Cluster, Node
from .commands import marble

DENIED = flight.FlightUnauthorizedError
JWT_KEY = b"a key that only these tests use.."
ROW = pa.table({"id": [1], "note": ["open"]})


def base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class Caller:
    """A node as one token reaches it; `rig.client` accepts it in place of a node."""

    def __init__(self, node: Node, token: str) -> None:
        self.node, self.location, self.token, self.access = node, node.location, token, Access(token=token)

    def get(self, ticket: object) -> pa.Table:
        data = ticket if isinstance(ticket, bytes) else json.dumps(ticket).encode()
        with connected(self) as client:
            return client.do_get(flight.Ticket(data), TIMEOUT).read_all()

    def sql(self, text: str, **more: object) -> list[tuple[Any, ...]]:
        return [tuple(row.values()) for row in self.get({"sql": text, **more}).to_pylist()]

    def info(self, command: dict[str, Any] | Sequence[str], method: str = "get_flight_info") -> Any:
        if isinstance(command, dict):
            descriptor = flight.FlightDescriptor.for_command(json.dumps(command))
        else:
            descriptor = flight.FlightDescriptor.for_path(*command)
        with connected(self) as client:
            try:
                return getattr(client, method)(descriptor, TIMEOUT)
            except OSError as error:
                # pyarrow's get_schema doesn't raise the Flight classes.
                if "unauthorized error" in str(error):
                    raise DENIED(str(error)) from error
                raise

    def put(self, table: str, *options: object, results: list[Any] | None = None) -> list[Any]:
        """Writes one batch for each of the options, each after the result of the one before it."""
        results = [] if results is None else results
        with connected(self) as client:
            writer, reader = client.do_put(flight.FlightDescriptor.for_path(table), ROW.schema, TIMEOUT)
            with writer:
                for each in options:
                    writer.write_with_metadata(ROW.to_batches()[0], json.dumps(each).encode())
                    if (result := reader.read()) is not None:
                        results.append(json.loads(result.to_pybytes()))
        return results

    def http(self, path: str, body: object = None) -> str:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"http://{self.node.endpoint}{path}", data, {"authorization": f"Bearer {self.token}"})
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60) as response:
                return str(response.read(), "utf-8")
        except urllib.error.HTTPError as error:
            with error:
                if error.code == 403:
                    raise DENIED(error.read().decode()) from error
                raise

    @contextlib.contextmanager
    def cursor(self, autocommit: bool = True) -> Iterator[Any]:
        """A cursor of ADBC, whose refusals are raised like pyarrow's."""
        options = {"adbc.flight.sql.authorization_header": f"Bearer {self.token}"}
        try:
            with adbc.connect(self.location, db_kwargs=options, autocommit=autocommit) as connection, connection.cursor() as cursor:
                yield cursor
        except adbc.Error as error:
            if error.status_code.name == "UNAUTHORIZED":
                raise DENIED(str(error)) from error
            raise


class SharedCluster(Cluster):
    """A cluster with an access list, and tokens by their names."""

    def __init__(self, directory: Path, size: int = 3) -> None:
        super().__init__(directory, size)
        self.directory.mkdir(exist_ok=True)
        self.list = self.directory / "access-list"
        self.tokens: dict[str, str] = {}
        self.access = Access(token=self.token("root", "admin"))  # type: ignore[assignment]
        peer, keys = self.directory / "peer-token", self.directory / "jwks.json"
        peer.write_text(self.token("nodes", "peer"))
        keys.write_text(json.dumps({"keys": [{"kty": "oct", "k": base64url(JWT_KEY)}]}))
        self.flags = [*placement.FLAGS, "--auth-tokens-path", self.list, "--auth-peer-token-path", peer, "--auth-jwt-keys-path", keys]

    def token(self, name: str, role: str, *grants: str) -> str:
        done = marble("token", name, "--role", role, "--file", self.list, *(f"--on={each}" for each in grants))
        self.tokens[name] = done.stdout.strip()
        return self.tokens[name]

    def caller(self, name: str, node: Node | None = None) -> Caller:
        return Caller(node or self.followers()[0], self.tokens.get(name, name))
