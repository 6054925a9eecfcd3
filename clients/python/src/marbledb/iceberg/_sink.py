"""Keeps a sink running through failures of nodes and of the target."""

import time
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial

from pyiceberg.catalog import Catalog, load_catalog

from .._cluster import Cluster
from .._reading import encode
from ..errors import Error, ProgrammingError
from ._checkpoint import Checkpoint
from ._delivery import Delivery
from ._failures import describe, is_transient
from ._hold import Hold, Holds
from ._progress import Progress, log
from ._request import REMEDY, Outdated, Request, SinkError, Superseded
from ._target import Target

_PAUSE_SECONDS_MIN, _PAUSE_SECONDS_MAX = 0.1, 5.0
_CATALOG_TIMEOUT_SECONDS = 120


class Sink:
    def __init__(self, request: Request, cluster: Cluster, progress: Progress) -> None:
        #: Its `recopies` is cleared once the new snapshot has committed.
        self._request = request
        self._attempted: Checkpoint | None = None
        self._cluster = cluster
        self._progress = progress
        self._holds = Holds(cluster, request.name)
        self._hold_id: str | None = None
        self._supplied_properties: dict[str, object] = {}

    def run(self) -> None:
        """Returns only if the request doesn't follow. Raises only `SinkError`."""
        pause, logged = _PAUSE_SECONDS_MIN, None
        while True:
            started = time.monotonic()
            try:
                return self._attempt()
            except BaseException as error:  # A panic in pyiceberg-core is no Exception.
                if isinstance(error, Superseded) and self._request.follows and not self._request.recopies:
                    log(f"{error}; waiting to take over")
                    with suppress(Error):
                        self._progress.stand_by()
                    continue
                message = self._progress.error = describe(error, self._supplied_properties)
                if not is_transient(error):
                    self._discard_unused_hold()
                    raise SinkError(message) from None
                if not isinstance(error, Outdated):
                    self._progress.state = "retrying"
                if self._hold_id is None:
                    self._progress.take_over_if_ended()
            if time.monotonic() - started > _PAUSE_SECONDS_MAX:
                pause = _PAUSE_SECONDS_MIN
            if logged != message:
                log(f"retrying: {message}")
                logged = message
            time.sleep(pause)
            pause = min(2 * pause, _PAUSE_SECONDS_MAX)

    def _attempt(self) -> None:
        with self._connect() as catalog:
            # Another copy can advance both sides, so the hold's lower bound is read before the checkpoint.
            hold = self._holds.advance(self._hold_id) if self._hold_id else self._acquire(catalog)
            self._hold_id, self._progress.is_active = hold.id, True
            with closing(Target(catalog, self._request)) as target:
                if target.checkpoint and target.checkpoint == self._attempted:
                    self._request = replace(self._request, recopies=False)
                try:
                    resumes = not self._request.recopies and self._resumes(hold, target)
                    Delivery(self._request, self._cluster, self._holds, hold, target, self._progress).run(resumes)
                except Error as error:
                    if not is_transient(error):
                        self._check_current(hold, target)
                    raise
                except Superseded as error:
                    if self._request.recopies and not target.has_committed and not self._attempted:
                        raise SinkError(f"{error}; stop it first") from None
                    raise
                finally:
                    self._attempted = target.attempted or self._attempted
                    if target.has_committed:
                        self._request = replace(self._request, recopies=False)
                    self._supplied_properties["storage"] = target.storage_properties

    def _connect(self) -> Catalog:
        catalog = load_catalog(self._request.catalog)
        self._supplied_properties["catalog"] = catalog.properties
        # The REST catalog has no setting for this, and would wait forever for a host that has failed.
        if (session := getattr(catalog, "_session", None)) is not None:
            session.request = partial(session.request, timeout=_CATALOG_TIMEOUT_SECONDS)
        return catalog

    def _acquire(self, catalog: Catalog) -> Hold:
        table = self._request.table
        if self._request.recopies and (hold := self._holds.current()):
            # A mistyped table must not cost the existing hold.
            self._cluster.retrying(lambda node: node.schema(encode({"table": table})))
            with closing(Target(catalog, self._request)) as target:
                self._remove_if_unusable(hold, target.checkpoint)
        return self._holds.acquire(table)

    def _remove_if_unusable(self, hold: Hold, stored: Checkpoint | None) -> None:
        """A usable hold remains, so that the sink can resume if the new copy is refused or interrupted."""
        if stored and stored.id == hold.id:
            # After a restore of MarbleDB, the stored index belongs to another history, and must never become valid.
            if stored.index > hold.offered:
                return self._holds.remove()
        elif hold.table != self._request.table:
            raise SinkError(
                f'sink "{self._request.name}" delivers another table, "{hold.table}", to another destination; '
                "choose another --name, or remove that sink with --remove"
            )
        try:
            self._holds.acquire(self._request.table)
        except ProgrammingError as error:
            if error.reason != "failed_precondition":
                raise
            self._holds.remove()

    def _resumes(self, hold: Hold, target: Target) -> bool:
        """Compares both sides' records, and raises if continuing could skip or repeat a change."""
        stored, mode = target.checkpoint, self._request.mode
        if stored is None:
            if hold.delivered:
                raise SinkError(
                    f"the target has no record of this sink, which has delivered up to index {hold.delivered}, so it "
                    f"was restored or is another table; {REMEDY}"
                )
            if mode == "upsert" and target.has_rows():
                raise SinkError("the target already has rows; use --recopy to replace them")
            if mode != "upsert" and not self._request.appends_to_existing and target.has_rows():
                merge = "--recopy to add only the rows that it lacks, " if mode == "append" else ""
                raise SinkError(
                    "the target already has rows, and a new sink would repeat any that an earlier one has delivered; "
                    f"use another --target, {merge}or --append-to-existing to add all rows anyway"
                )
            return False
        if target.is_rolled_back or stored.id == hold.id and stored.index < hold.delivered:
            raise SinkError(f"the target was rolled back or restored, and lacks delivered changes; {REMEDY}")
        self._holds.advance(stored.id, stored.index, stored.index)
        if stored.mode != mode:
            raise SinkError(f"the target was written with --mode {stored.mode}; specify that mode, or {REMEDY}")
        self._progress.index = stored.index
        return True

    def _check_current(self, hold: Hold, target: Target) -> None:
        """A stream also fails if its table is renamed, or another copy of the command has released its changes."""
        current = self._holds.advance(hold.id)
        if current.table != hold.table:
            raise Outdated(f'the table was renamed to "{current.table}"')
        if current.delivered > max(hold.delivered, target.checkpoint.index if target.checkpoint else 0):
            raise Superseded

    def _discard_unused_hold(self) -> None:
        """A sink that fails before its first commit leaves nothing to retain changes."""
        with suppress(Error):
            try:
                if self._hold_id and not self._holds.advance(self._hold_id).offered:
                    self._holds.remove()
                    self._progress.remove()
            except ProgrammingError:
                # A report would bring back the status of a removed sink.
                self._progress.is_active = False
