"""What a sink is asked to do, and its refusals."""

from dataclasses import dataclass
from typing import Literal

REMEDY = "run the command once with --recopy to continue from a new snapshot"


@dataclass(frozen=True)
class Request:
    name: str
    table: str
    catalog: str | None
    target: str
    mode: Literal["append", "changes", "upsert"] = "append"
    #: None for the table's own key.
    key: list[str] | None = None
    commit_seconds: float = 60
    recopies: bool = False
    #: Whether the sink continues after the changes committed so far.
    follows: bool = True
    #: Whether a new sink may append its snapshot to a target that has rows.
    appends_to_existing: bool = False
    #: Whether appends pass over deletes, as they do over expiry.
    ignores_deletes: bool = False
    #: Whether appends accept the rows that a migration, copy or rebuild has changed as new ones.
    appends_rewrites: bool = False
    #: The age at which the target's snapshots expire; None to follow its properties.
    snapshot_seconds: float | None = None


class SinkError(Exception):
    """A failure that needs the operator."""


class Outdated(Exception):
    """Another process has intervened, so the sink must read its checkpoint again."""


class Superseded(Outdated):
    """Another copy of the command has written to the target."""

    def __init__(self) -> None:
        super().__init__("another command delivers this sink")
