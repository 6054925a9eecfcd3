"""The SQLAlchemy dialect for URLs such as `marbledb://host:5001?nodes=host2:5001,host3:5001`.

The URL's user and password, and its other query parameters, are arguments of `marbledb.connect`.
"""

import warnings
from typing import Any

from sqlalchemy import exc, schema
from sqlalchemy.engine import default, reflection

import marbledb

from ._settings import parse_options
from ._sqlalchemy_compiler import Preparer, StatementCompiler, TypeCompiler
from ._sqlalchemy_types import COLUMN_SPECIFICATIONS, type_of

_SCHEMA = "main"
_DEFAULT_PORT = 5001
_ISOLATION = {"REPEATABLE READ": "snapshot", "SERIALIZABLE": "serializable"}


class MarbleDialect(default.DefaultDialect):
    """MarbleDB has no sequences, so every insert must specify its primary key."""

    name = "marbledb"
    driver = "flight"
    # DuckDB recognizes that an expression in GROUP BY repeats a selected one only if their parameters are numbered.
    default_paramstyle = "numeric_dollar"
    statement_compiler = StatementCompiler
    type_compiler_cls = TypeCompiler
    preparer = Preparer
    colspecs = COLUMN_SPECIFICATIONS
    max_identifier_length = 255

    supports_statement_cache = True
    supports_native_boolean = True
    supports_native_decimal = True
    supports_native_uuid = True
    supports_multivalues_insert = True
    supports_default_values = True
    supports_empty_insert = False
    supports_views = False
    returns_native_bytes = True
    div_is_floordiv = False
    tuple_in_values = True
    postfetch_lastrowid = False
    insert_returning = True
    update_returning = True
    delete_returning = True
    use_insertmanyvalues = True
    # PostgreSQL's compiler reads this.
    _backslash_escapes = False

    def __init__(self, json_serializer: Any = None, json_deserializer: Any = None, **kw: Any) -> None:
        kw["paramstyle"] = kw.get("paramstyle") or self.default_paramstyle
        super().__init__(**kw)
        self._json_serializer = json_serializer
        self._json_deserializer = json_deserializer

    @classmethod
    def import_dbapi(cls) -> Any:
        return marbledb

    def create_connect_args(self, url: Any) -> Any:
        if url.database not in (None, "", _SCHEMA):
            raise exc.ArgumentError(f"MarbleDB has no databases; remove /{url.database} from the URL")
        options = {name: ",".join(values) for name, values in url.normalized_query.items()}
        host = url.host or "localhost"
        nodes = [f"{f'[{host}]' if ':' in host else host}:{url.port or _DEFAULT_PORT}"]
        if "nodes" in options:
            nodes += options.pop("nodes").split(",")
        options |= {name: value for name, value in (("user", url.username), ("password", url.password)) if value}
        try:
            return [nodes], parse_options(options)
        except marbledb.InterfaceError as error:
            raise exc.ArgumentError(str(error)) from None

    def do_ping(self, dbapi_connection: Any) -> bool:
        dbapi_connection.sql("select 1")
        return True

    def is_disconnect(self, e: Any, connection: Any, cursor: Any) -> bool:
        # An open connection reconnects by itself.
        return connection is not None and bool(connection.closed)

    def do_execute(self, cursor: Any, statement: str, parameters: Any, context: Any = None) -> None:
        try:
            cursor.execute(statement, parameters)
        except marbledb.NotSupportedError:
            # An index that isn't unique changes no result, and pandas creates one by default.
            construct = getattr(getattr(context, "compiled", None), "statement", None)
            if not isinstance(construct, schema.CreateIndex | schema.DropIndex) or construct.element.unique:
                raise
            message = f"MarbleDB has no secondary indexes; skipped the index {construct.element.name}"
            warnings.warn(message, marbledb.Warning, stacklevel=2)

    def get_isolation_level_values(self, dbapi_conn: Any) -> Any:
        return [*_ISOLATION, "AUTOCOMMIT"]

    def get_isolation_level(self, dbapi_connection: Any) -> Any:
        return next(level for level, name in _ISOLATION.items() if name == dbapi_connection.isolation)

    def set_isolation_level(self, dbapi_connection: Any, level: Any) -> None:
        dbapi_connection.autocommit = level == "AUTOCOMMIT"
        if level != "AUTOCOMMIT":
            dbapi_connection.isolation = _ISOLATION[level]

    def detect_autocommit_setting(self, dbapi_conn: Any) -> bool:
        return bool(dbapi_conn.autocommit)

    def _get_default_schema_name(self, connection: Any) -> str:
        return _SCHEMA

    def get_schema_names(self, connection: Any, **kw: Any) -> list[str]:
        return [_SCHEMA]

    @reflection.cache
    def _tables(self, connection: Any, schema: str | None, **kw: Any) -> dict[str, Any]:
        tables = connection.connection.tables() if schema in (None, _SCHEMA) else []
        return {each["name"]: each for each in tables}

    def _table(self, connection: Any, name: str, schema: str | None, kw: dict[str, Any]) -> Any:
        """Like SQL, ignores the case of the name unless a table has exactly this one."""
        tables = self._tables(connection, schema, info_cache=kw.get("info_cache"))
        matches = [name] if name in tables else [each for each in tables if each.lower() == name.lower()]
        if len(matches) != 1:
            raise exc.NoSuchTableError(f"{schema}.{name}" if schema else name)
        return tables[matches[0]]

    def get_table_names(self, connection: Any, schema: str | None = None, **kw: Any) -> list[str]:
        return sorted(self._tables(connection, schema, info_cache=kw.get("info_cache")))

    def get_view_names(self, connection: Any, schema: str | None = None, **kw: Any) -> list[str]:
        return []

    def has_table(self, connection: Any, table_name: str, schema: str | None = None, **kw: Any) -> bool:
        self._ensure_has_table_connection(connection)
        try:
            self._table(connection, table_name, schema, kw)
        except exc.NoSuchTableError:
            return False
        return True

    @reflection.cache
    def get_columns(self, connection: Any, table_name: str, schema: str | None = None, **kw: Any) -> list[Any]:
        table = self._table(connection, table_name, schema, kw)
        return [
            {
                "name": field.name,
                "type": type_of(field.type),
                "nullable": field.nullable and field.name not in table["primary_key"],
                "default": (field.metadata or {}).get(b"marble.default", b"").decode() or None,
            }
            for field in connection.connection.schema(table["name"])
        ]

    def get_pk_constraint(self, connection: Any, table_name: str, schema: str | None = None, **kw: Any) -> Any:
        return {"name": None, "constrained_columns": self._table(connection, table_name, schema, kw)["primary_key"]}

    def _get_none(self, connection: Any, table_name: str, schema: str | None = None, **kw: Any) -> list[Any]:
        self._table(connection, table_name, schema, kw)
        return []

    get_foreign_keys = get_indexes = get_unique_constraints = get_check_constraints = _get_none
