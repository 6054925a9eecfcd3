"""Issues the server's notices as Python warnings."""

import json
import warnings
from collections.abc import Iterable

import pyarrow as pa

from . import errors


def warn(notices: Iterable[str]) -> None:
    for notice in notices:
        # `warnings.warn` shows a text once per process, which would hide a view's second failure.
        warnings.warn_explicit(notice, errors.Warning, "marbledb", 0, module=__name__)


def warn_of_result(schema: pa.Schema) -> None:
    warn(json.loads((schema.metadata or {}).get(b"marble.notices", b"[]")))
