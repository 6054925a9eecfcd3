"""Concurrent random SQL transactions, and a checker of what their clients saw.

Three workloads run side by side:

* Lists. A write appends a unique token to a row's string, so the final rows give the order of all
  writes (as in Elle: Kingsbury and Alvaro, 2020). This detects lost updates, dirty, stale and
  non-repeatable reads, and transactions that are visible in part.
* Tickets. A statement or a SERIALIZABLE transaction inserts a row with the count of the rows in its
  group. A number that occurs twice is a phantom.
* Accounts. Transfers use the statements that skip the SQL process. Every snapshot has the same sum.
"""

import json
import random
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from enum import Enum
from itertools import count
from typing import Any, Protocol

import pyarrow as pa
from pyarrow import flight
from rig.client import OPTIONS

LISTS, GROUPS, ACCOUNTS, BALANCE = 6, 3, 8, 100
#: The ways to append the token $1 to the list $2.
APPENDS = [
    "update {lists} set items = items || $1 where id = $2",
    "insert or replace into {lists} select id, items || $1 from {lists} where id = $2",
    "insert into {lists} values ($2, $1) on conflict do update set items = items || excluded.items",
]
ERRORS = (flight.FlightError, pa.ArrowException)
Rows = list[tuple[Any, ...]]


@dataclass(frozen=True)
class Tables:
    """One set of the workloads' tables."""

    is_partitioned: bool = False

    def named(self, sql: str) -> str:
        """The statement with this set's names in place of `{lists}`, `{tickets}` and `{accounts}`."""
        prefix = "partitioned_" if self.is_partitioned else ""
        return sql.format_map({name: prefix + name for name in ("lists", "tickets", "accounts")})

    def setup(self) -> list[str]:
        """The statements that create and fill the tables."""

        def by(key: str) -> str:
            return f" partitioned by ({key})" if self.is_partitioned else ""

        statements = [
            "create table {lists} (id int primary key, items varchar)" + by("id"),
            f"insert into {{lists}} select range, '' from range({LISTS})",
            "create table {tickets} (token bigint primary key, grp int, number bigint)" + by("token"),
            "create table {accounts} (id int primary key, balance bigint)" + by("id"),
            f"insert into {{accounts}} select range, {BALANCE} from range({ACCOUNTS})",
        ]
        return [self.named(each) for each in statements]


ORDINARY, PARTITIONED = Tables(), Tables(is_partitioned=True)
SETUP = ORDINARY.setup()


class Location(Protocol):
    """A node."""

    @property
    def location(self) -> str: ...


class Outcome(Enum):
    COMMITTED = "committed"
    ABORTED = "aborted"
    UNKNOWN = "unknown"


@dataclass
class Transaction:
    """What one transaction or single statement did. Times are in nanoseconds."""

    start: int
    end: int = 0
    outcome: Outcome = Outcome.ABORTED
    #: The token that it appended to each list.
    appends: dict[int, int] = field(default_factory=dict)
    #: The lists that it read, in order, without its own token.
    reads: list[tuple[int, list[int]]] = field(default_factory=list)
    ticket: int | None = None
    #: The sums of all balances that it read.
    sums: list[int] = field(default_factory=list)


def execute(
    client: flight.FlightClient,
    sql: str,
    parameters: Sequence[Any] = (),
    transaction: str | None = None,
    timeout: float = 60,
) -> Rows:
    ticket: dict[str, Any] = {"sql": sql, "params": list(parameters)}
    if transaction is not None:
        ticket["transaction"] = transaction
    options = flight.FlightCallOptions(timeout=timeout)
    rows = client.do_get(flight.Ticket(json.dumps(ticket).encode()), options).read_all()
    return list(zip(*(column.to_pylist() for column in rows.columns), strict=True))


def tokens(items: str) -> list[int]:
    return [int(each) for each in items.split()]


def is_conflict(error: Exception) -> bool:
    """pyarrow shows no trailers with an error, so this uses the phrase that the manual promises."""
    return "has changed since" in str(error)


class TransactionClient(threading.Thread):
    """Runs one random transaction after the other on random nodes, until `stopping` is set."""

    def __init__(
        self,
        number: int,
        nodes: Callable[[], Sequence[Location]],
        seed: int,
        timeout: float = 60,
        tables: Tables = ORDINARY,
    ) -> None:
        super().__init__(daemon=True)
        self.number = number
        self.tables = tables
        self.history: list[Transaction] = []
        #: Errors other than the conflict of a transaction. Without faults there are none.
        self.errors: list[str] = []
        self.stopping = threading.Event()
        self.has_finished = False
        self._nodes = nodes
        self._timeout = timeout
        self._random = random.Random(f"{seed}/transactions/{number}")
        self._tokens = count(100 + number, 100)
        self._clients: dict[str, flight.FlightClient] = {}
        self._location = ""
        self._transaction: str | None = None

    def run(self) -> None:
        kinds = [self._append, self._use_lists, self._take_ticket, self._transfer, self._audit]
        try:
            while not self.stopping.is_set():
                self._attempt(self._random.choice(kinds))
            self.has_finished = True
        finally:
            for client in self._clients.values():
                client.close()

    def _attempt(self, body: Callable[[Transaction], None]) -> None:
        self._location = self._random.choice(self._nodes()).location
        self._transaction = None
        record = Transaction(start=time.monotonic_ns())
        try:
            body(record)
        except ERRORS as error:
            if is_conflict(error):
                record.outcome = Outcome.ABORTED
            if not is_conflict(error) or self._transaction is None:
                self.errors.append(str(error).partition(". Detail:")[0])
                self.stopping.wait(0.1)
            self._abandon()
        record.end = time.monotonic_ns()
        self.history.append(record)

    def _abandon(self) -> None:
        try:
            if self._transaction is not None:
                self._sql("rollback")
        except ERRORS:
            self._clients.pop(self._location).close()

    def _sql(self, sql: str, *parameters: Any) -> Rows:
        if self._location not in self._clients:
            client = flight.FlightClient(self._location, generic_options=OPTIONS)
            self._clients[self._location] = client
        client = self._clients[self._location]
        return execute(client, self.tables.named(sql), parameters, self._transaction, self._timeout)

    def _begin(self, options: str = "") -> None:
        self._transaction = self._sql(f"begin {options}")[0][0]

    def _commit(self, record: Transaction, sql: str = "commit", *parameters: Any) -> None:
        record.outcome = Outcome.UNKNOWN
        self._sql(sql, *parameters)
        record.outcome = Outcome.COMMITTED

    def _append(self, record: Transaction) -> None:
        key, token = self._random.randrange(LISTS), next(self._tokens)
        record.appends[key] = token
        self._commit(record, self._random.choice(APPENDS), f" {token}", key)

    def _read_lists(self, record: Transaction, key: int | None) -> None:
        if key is None:
            rows = self._sql("select id, items from {lists}")
        else:
            rows = self._sql("select id, items from {lists} where id = ?", key)
        for id_, items in rows:
            seen = tokens(items)
            own = record.appends.get(id_)
            if own is not None and (not seen or seen.pop() != own):
                raise AssertionError(f"a transaction doesn't see its own write {own}: {items}")
            record.reads.append((id_, seen))

    def _use_lists(self, record: Transaction) -> None:
        self._begin()
        for _ in range(self._random.randint(2, 5)):
            key = self._random.randrange(LISTS)
            if key in record.appends or self._random.random() < 0.6:
                self._read_lists(record, self._random.choice([key, None]))
            else:
                record.appends[key] = next(self._tokens)
                self._sql(self._random.choice(APPENDS), f" {record.appends[key]}", key)
        if self._random.random() < 0.15:
            self._sql("rollback")
        else:
            self._commit(record)

    def _take_ticket(self, record: Transaction) -> None:
        group, record.ticket = self._random.randrange(GROUPS), next(self._tokens)
        if self._random.random() < 0.6:
            sql = "insert into {tickets} select $1, $2, count(*) from {tickets} where grp = $2"
            self._commit(record, sql, record.ticket, group)
            return
        self._begin("isolation level serializable")
        [(number,)] = self._sql("select count(*) from {tickets} where grp = ?", group)
        self._sql("insert into {tickets} values (?, ?, ?)", record.ticket, group, number)
        self._commit(record)

    def _transfer(self, record: Transaction) -> None:
        source, target = self._random.sample(range(ACCOUNTS), 2)
        amount = self._random.randint(1, 20)
        self._begin()
        self._sql("update {accounts} set balance = balance - ? where id = ?", amount, source)
        self._sql("update {accounts} set balance = balance + ? where id = ?", amount, target)
        self._commit(record)

    def _audit(self, record: Transaction) -> None:
        record.sums.append(sum(balance for (balance,) in self._sql("select balance from {accounts}")))
        self._read_lists(record, None)
        record.outcome = Outcome.COMMITTED


@dataclass
class FinalState:
    """The tables after all clients have stopped."""

    lists: dict[int, list[int]]
    #: Token, group and number.
    tickets: Rows
    balance_sum: int

    @staticmethod
    def read(client: flight.FlightClient, tables: Tables = ORDINARY) -> "FinalState":
        name = execute(client, "begin read only")[0][0]
        lists, tickets, balances = (
            execute(client, tables.named(sql), transaction=name)
            for sql in ("from {lists}", "from {tickets}", "from {accounts}")
        )
        execute(client, "rollback", transaction=name)
        return FinalState(
            {id_: tokens(items) for id_, items in lists},
            tickets,
            sum(balance for _, balance in balances),
        )


def anomalies(history: Sequence[Transaction], final: FinalState) -> list[str]:
    """What the history shows that snapshot isolation and serializable statements rule out."""
    found = [*_check_writes(history, final), *_check_tickets(history, final)]
    writers = {token: each for each in history for token in each.appends.values()}
    for each in history:
        found += _check_reads(each, writers, final)
    sums = {final.balance_sum, *(total for each in history for total in each.sums)}
    wrong = sorted(sums - {ACCOUNTS * BALANCE})
    return found + [f"lost update or partial transfer: the balances add up to {n}" for n in wrong]


def _check_writes(history: Sequence[Transaction], final: FinalState) -> Iterator[str]:
    present = Counter((key, token) for key, items in final.lists.items() for token in items)
    for each in history:
        counts = {present[append] for append in each.appends.items()}
        if counts - {0, 1}:
            yield f"duplicate write: {each.appends}"
        elif len(counts) > 1:
            yield f"partial commit: {each.appends}"
        elif each.outcome is Outcome.COMMITTED and counts == {0}:
            yield f"lost update: {each.appends}"
        elif each.outcome is Outcome.ABORTED and counts == {1}:
            yield f"aborted write is present: {each.appends}"


def _check_reads(reader: Transaction, writers: dict[int, Transaction], final: FinalState) -> Iterator[str]:
    snapshot: dict[int, list[int]] = {}
    for key, seen in reader.reads:
        if snapshot.setdefault(key, seen) != seen:
            yield f"non-repeatable read of list {key}: {snapshot[key][-3:]}, then {seen[-3:]}"
    visible = {token for seen in snapshot.values() for token in seen}
    for key, seen in snapshot.items():
        order = final.lists[key]
        if seen != order[: len(seen)]:
            yield f"dirty read of list {key}: {[n for n in seen if n not in order] or seen[-3:]}"
            continue
        for token in order[len(seen) :]:
            writer = writers[token]
            if writer.outcome is Outcome.COMMITTED and writer.end < reader.start:
                yield f"stale read of list {key}: {token} was acknowledged before it"
            if not visible.isdisjoint(writer.appends.values()):
                yield f"fractured read: only a part of {writer.appends}"


def _check_tickets(history: Sequence[Transaction], final: FinalState) -> Iterator[str]:
    for group in range(GROUPS):
        numbers = sorted(number for _, each, number in final.tickets if each == group)
        if numbers != list(range(len(numbers))):
            repeated = [number for number, times in Counter(numbers).items() if times > 1]
            yield f"phantom: group {group} has the numbers {repeated} more than once"
    present = {token for token, _, _ in final.tickets}
    for each in history:
        if each.ticket is None or each.outcome is Outcome.UNKNOWN:
            continue
        if (each.ticket in present) != (each.outcome is Outcome.COMMITTED):
            yield f"ticket {each.ticket} was {each.outcome.value}, but the table says otherwise"
