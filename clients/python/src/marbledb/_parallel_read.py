"""Divides a read of one snapshot among the tasks of a distributed engine."""

import json
import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

import pyarrow as pa

from ._cluster import Cluster
from ._reading import Pin, Scan, encode, ticket_of
from ._settings import Settings

SNAPSHOT_SECONDS = 1800
_TASK_BYTES = 64 << 20
_TASK_ROWS = 1_000_000
_TASK_COUNTS = (8, 256)
# Half of the server's limit. The engine evaluates all pushed filters again, so any of them can be left out.
_CONDITION_BYTES = 32 << 10


@dataclass(frozen=True)
class Split:
    """The rows of one endpoint. Every attempt to read them returns the same rows."""

    settings: Settings
    ticket: dict[str, Any]
    pin: Pin | None
    schema: pa.Schema

    def select(self, columns: Sequence[str]) -> "Split":
        schema = pa.schema([self.schema.field(each) for each in columns])
        # The rows of a read without columns still have to be counted.
        return replace(self, schema=schema, ticket=self.ticket | {"columns": schema.names or self.schema.names[:1]})

    def batches(self) -> Iterator[pa.RecordBatch]:
        for batch in Scan(Cluster(self.settings), self.ticket, self.pin):
            yield batch.select(self.schema.names).replace_schema_metadata()

    def read(self) -> pa.Table:
        return pa.Table.from_batches(self.batches(), self.schema)


class ParallelRead:
    """A table at one snapshot. Can be pickled.

    Engines are lazy and run tasks again, so the pin isn't released; it expires unless tasks keep renewing it.
    """

    def __init__(
        self,
        settings: Settings,
        table: str,
        *,
        columns: Sequence[str] | None = None,
        where: str | None = None,
        params: Sequence[Any] = (),
        as_of: int | None = None,
        partitions: int | None = None,
        snapshot_seconds: int = SNAPSHOT_SECONDS,
    ) -> None:
        self._settings = settings
        self._ticket = ticket_of("table", table, columns, where, params, {})
        cluster = Cluster(settings)
        cluster.connect()
        self._pin = Pin.create(cluster, snapshot_seconds) if as_of is None else None
        self._ticket["as_of"] = as_of if self._pin is None else self._pin.index
        try:
            schema = cluster.retrying(lambda node: node.schema(encode(self._ticket)))
            sizes: Any = next((each for each in cluster.action("tables", {})["tables"] if each["name"] == table), {})
        except BaseException:
            if self._pin is not None:
                self._pin.release(cluster)
            raise
        # The table's metadata, such as its key, doesn't apply to what is computed from the rows.
        self.schema: pa.Schema = schema.remove_metadata()
        #: The size of the whole table, as an estimate.
        self.byte_count: int = sizes.get("bytes") or 0
        needed = math.ceil(max(self.byte_count / _TASK_BYTES, (sizes.get("rows") or 0) / _TASK_ROWS))
        self._endpoint_count = min(max(needed, _TASK_COUNTS[0]), _TASK_COUNTS[1]) if partitions is None else partitions

    def splits(self, conditions: Sequence[str] = ()) -> list[Split]:
        """One split per endpoint. `conditions` only reduce the rows sent, and the caller must still filter."""
        parts = [self._ticket["where"]] if "where" in self._ticket else []
        for condition in conditions:
            if sum(len(each.encode()) + 7 for each in [*parts, condition]) <= _CONDITION_BYTES:
                parts.append(condition)
        command = self._ticket | {"endpoints": self._endpoint_count}
        if parts:
            command["where"] = " and ".join(f"({each})" for each in parts)
        info = Cluster(self._settings).retrying(lambda node: node.info(encode(command)))
        return [
            Split(self._located_at(each.locations), json.loads(each.ticket.ticket), self._pin, self.schema)
            for each in info.endpoints
        ]

    def _located_at(self, locations: Sequence[Any]) -> Settings:
        """The endpoint's nodes come first, unless the client has reached the cluster by addresses of its own."""
        given = self._settings.addresses
        advertised = [each.uri.decode().partition("://")[2] for each in locations]
        # "?" is the location that means "reuse the connection".
        addresses = (
            [*given, *(each for each in advertised if each != "?")] if "?" in advertised else [*advertised, *given]
        )
        return replace(self._settings, addresses=tuple(dict.fromkeys(addresses)))
