"""The database engine spec of Apache Superset, which finds it by its entry point."""

import datetime
import re
from typing import Any

from sqlalchemy import types
from superset.constants import TimeGrain
from superset.db_engine_specs.base import BaseEngineSpec
from superset.sql.parse import SQLGLOT_DIALECTS
from superset.utils.core import GenericDataType

# Superset parses each statement, and limits its rows.
SQLGLOT_DIALECTS.setdefault("marbledb", SQLGLOT_DIALECTS["duckdb"])

_UNITS = "second minute hour day week month quarter year".split()
_INTERVALS = {
    TimeGrain.FIVE_SECONDS: "5 seconds",
    TimeGrain.THIRTY_SECONDS: "30 seconds",
    TimeGrain.FIVE_MINUTES: "5 minutes",
    TimeGrain.TEN_MINUTES: "10 minutes",
    TimeGrain.FIFTEEN_MINUTES: "15 minutes",
    TimeGrain.THIRTY_MINUTES: "30 minutes",
    TimeGrain.SIX_HOURS: "6 hours",
}


class MarbleEngineSpec(BaseEngineSpec):
    """Time grains, time literals and column types."""

    engine = "marbledb"
    engine_name = "MarbleDB"
    default_driver = "flight"
    sqlalchemy_uri_placeholder = "marbledb://host:5001?nodes=host2:5001,host3:5001"
    # Names in the schema `main` can contain a dot.
    try_remove_schema_from_table_name = False

    _time_grain_expressions = {
        None: "{col}",
        **{TimeGrain[each.upper()]: f"date_trunc('{each}', {{col}})" for each in _UNITS},
        **{grain: f"time_bucket(interval '{length}', {{col}})" for grain, length in _INTERVALS.items()},
    }

    column_type_mappings = ((re.compile(r"(UUID|ENUM|JSON)\b"), types.String(), GenericDataType.STRING),)

    @classmethod
    def epoch_to_dttm(cls) -> str:
        return "make_timestamp(({col} * 1000000::bigint)::bigint)"

    @classmethod
    def convert_dttm(cls, target_type: str, dttm: datetime.datetime, db_extra: Any = None) -> str | None:
        column = cls.get_sqla_column_type(target_type)
        if isinstance(column, types.Date):
            return f"DATE '{dttm.date().isoformat()}'"
        return f"'{dttm.isoformat(sep=' ')}'" if isinstance(column, types.DateTime) else None

    @classmethod
    def fetch_data(cls, cursor: Any, limit: int | None = None) -> Any:
        return [] if cursor.description is None else super().fetch_data(cursor, limit)
