"""Issues the server's notices as Python warnings."""

import json
import warnings
from collections.abc import Iterable

import pyarrow as pa

from . import errors


def warn(notices: Iterable[str]) -> None:
    for notice in notices:
        warnings.warn(notice, errors.Warning, stacklevel=1)


def warn_of_result(schema: pa.Schema) -> None:
    warn(json.loads((schema.metadata or {}).get(b"marble.notices", b"[]")))
