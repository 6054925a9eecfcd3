"""Decides which levels of a pandas index are data, so that none of those is lost silently."""

import itertools
import warnings
from collections.abc import Callable, Collection, Iterable
from typing import Any, TypeAlias

import pyarrow as pa

from . import errors
from ._values import column_of

#: Returns the column names of the table that is written; None if the write creates it.
TableColumns: TypeAlias = Callable[[], Collection[str] | None]


def with_index_columns(frame: Any, table_columns: TableColumns) -> Any:
    """The frame with its index as leading columns. A level without a name of its own is named as by `reset_index`."""
    index = frame.index
    names: dict[int, Any] = {}
    for number, name in enumerate(index.names):
        if name is not None and name not in frame.columns and name not in names.values():
            names[number] = name
            continue
        level = index.get_level_values(number)
        if number == index.nlevels - 1 and _numbers_rows(level):
            # `groupby` leaves row numbers in this place, but a product of keys looks the same.
            if number:
                _warn("the last level of the index has no name", "name it with rename_axis(), or use droplevel(-1)")
            continue
        if name in frame.columns and _is_among(level, [frame[name]]):
            continue
        name = _generated_name(number, index, {*frame.columns, *index.names, *names.values()})
        existing = table_columns()
        if name not in (existing or ()) and _is_among(level, (each for _, each in frame.items())):
            continue
        if existing is None or name in existing:
            names[number] = name
        else:
            _warn(
                f"the index has no name of its own, and the destination has no column {name!r}",
                "name its column with rename_axis(), or discard it with reset_index(drop=True)",
            )
    if not names:
        return frame
    frame = frame.rename_axis(index=[names.get(each) for each in range(index.nlevels)]).reset_index(list(names.values()))
    for number, name in names.items():
        if name != index.names[number] and _has_mixed_types(frame[name]):
            message = f"a pandas index has values of several types, which are written to column {name!r} as strings"
            warnings.warn(message, errors.Warning, stacklevel=2)
            frame[name] = frame[name].map(str, na_action="ignore")
    return frame


def check_series(series: Iterable[Any], columns: Collection[Any]) -> None:
    """Warns if series that are written as columns have data in their index that no column repeats."""
    checked = None
    for each in series:
        if checked is not None and each.index.is_(checked):
            continue
        checked = each.index
        levels = map(checked.get_level_values, range(checked.nlevels))
        if not _numbers_rows(checked) and not all(_is_among(level, columns) for level in levels):
            _warn("a series has data in its index", "write a data frame instead, or use reset_index(drop=True)")
            return


def _numbers_rows(level: Any) -> bool:
    """Filtering, sorting and concatenating leave integers in any order."""
    return level.name is None and level.inferred_type in ("integer", "empty")


def _has_mixed_types(labels: Any) -> bool:
    if labels.dtype != object:
        return False
    try:
        column_of(labels.dropna().tolist())
    except (pa.ArrowException, OverflowError, TypeError, ValueError):
        return True
    return False


def _is_among(level: Any, columns: Iterable[Any]) -> bool:
    import pandas

    return any(level.equals(pandas.Index(each)) for each in columns if _can_be_index(each))


def _can_be_index(column: Any) -> bool:
    return getattr(column, "ndim", 1) == 1 and str(getattr(column, "dtype", "")) != "float16"


def _generated_name(number: int, index: Any, taken: Collection[Any]) -> str:
    names = itertools.chain(["index"] if index.nlevels == 1 else [], map("level_{}".format, itertools.count(number)))
    folded = {str(each).lower() for each in taken}
    return next(each for each in names if each not in folded)


def _warn(cause: str, remedy: str) -> None:
    warnings.warn(f"the values of a pandas index aren't written, because {cause}; {remedy}", errors.Warning, stacklevel=2)
