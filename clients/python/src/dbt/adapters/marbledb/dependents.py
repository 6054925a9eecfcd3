"""Rebuilds a relation that materialized views read. They would follow its rename, and prevent its removal."""

from collections.abc import Callable, Collection, Mapping
from typing import Any

from dbt.adapters.events.logging import AdapterLogger
from dbt_common.exceptions import DbtRuntimeError

import marbledb
from marbledb._sql_text import VIEW_INDEX_PREFIXES, quoted_name, tokens

_LOGGER = AdapterLogger("MarbleDB")


def stored_name(schema: str, identifier: str) -> str:
    """In lower case, because SQL ignores the case of names."""
    return f"{schema}.{identifier}".lower().removeprefix("main.")


class Dependents:
    """The materialized views that read an existing relation, directly or indirectly. False if there are none."""

    def __init__(self, adapter: Any, relation: Any) -> None:
        self._adapter = adapter
        self._relation = relation
        self._connection: marbledb.Connection = adapter.connections.get_thread_connection().handle
        #: Each view comes before the views that it reads.
        self._names: list[str] = []
        self._frozen: set[str] = set()
        self.has_followed = False
        if relation is not None:
            views = self._list_views()
            self._frozen = {each["view"].lower() for each in views if each["freezes"]}
            self._add_readers(stored_name(relation.schema, relation.identifier), views)

    def __bool__(self) -> bool:
        return bool(self._names)

    def _list_views(self) -> list[Any]:
        with self._adapter.connections.exception_handler("materialized_views"):
            try:
                return list(self._connection._cluster.action("materialized_views", {})["views"])
            except marbledb.NotSupportedError:
                return []  # The node predates materialized views.

    def _add_readers(self, source: str, views: list[Any]) -> None:
        for view in views:
            name = view["view"].lower()
            if name not in self._names and source in map(str.lower, view["sources"] + view["inlined_views"]):
                self._add_readers(name, [each for each in views if each["view"] != view["view"]])
                self._names.append(name)

    def update_in_place(self, staging: Any) -> bool:
        """Makes the relation equal to a staged one, apart from indexes. Returns False if that needs a replacement."""
        if staging.type != self._relation.type:
            return False
        if staging.is_view:
            return self._query(staging) == self._query(self._relation)
        old, new = self._columns(self._relation), self._columns(staging)
        added = new[len(old) :]
        if new[: len(old)] != old or self._constraints(staging) != self._constraints(self._relation):
            return False
        if any(each["column_default"] is not None or not each["is_nullable"] for each in added):
            return False
        for column in added:
            definition = f"{quoted_name(column['column_name'])} {column['data_type']}"
            self._adapter.execute(f"alter table {self._relation} add column {definition}")
        self.prepare_reload()
        self._adapter.execute(f"begin; truncate {self._relation}; insert into {self._relation} from {staging}; commit")
        return True

    def prepare_reload(self) -> None:
        """Drops the table's indexes and foreign keys as a replacement would, because the model and its hooks add them."""
        self._adapter.foreign_keys(self._relation).drop_own()
        self.drop_indexes()
        for name in sorted(self._frozen.intersection(self._names)):
            _LOGGER.info(f"The frozen buckets of {name} don't follow the new rows of {self._relation}")

    def drop_indexes(self) -> None:
        """Drops the relation's indexes, except for those that the server has added."""
        for index in self._catalog("index_name", "duckdb_indexes()", self._relation):
            if not index["index_name"].startswith(VIEW_INDEX_PREFIXES):
                name = f"{quoted_name(self._relation.schema)}.{quoted_name(index['index_name'])}"
                self._adapter.execute(f"{self._adapter.idempotent()} drop index if exists {name}")

    def try_following(self, caller: Callable[[], str]) -> str:
        """Runs the body of a Jinja call, which replaces the relation. Sets `has_followed` unless a view prevents that."""
        try:
            caller()
            self.has_followed = True
        except DbtRuntimeError as error:
            if getattr(error.__cause__, "reason", None) != "object_in_use":
                raise
        return ""

    def _catalog(self, columns: str, source: str, relation: Any, name: str = "table_name") -> list[dict[str, Any]]:
        query = f"""select {columns} from {source}
            where database_name = 'memory' and lower(schema_name) = lower($1) and lower({name}) = lower($2)
            order by all"""
        with self._adapter.connections.exception_handler(query):
            return self._connection._catalog(query, relation.schema, relation.identifier)

    def _columns(self, table: Any) -> list[dict[str, Any]]:
        columns = "column_index, column_name, data_type, is_nullable, column_default"
        return self._catalog(columns, "duckdb_columns()", table)

    def _constraints(self, table: Any) -> list[dict[str, Any]]:
        found = self._catalog("constraint_type, constraint_text", "duckdb_constraints()", table)
        return [each for each in found if each["constraint_type"] != "FOREIGN KEY"]

    def _query(self, view: Any) -> list[str]:
        (row,) = self._catalog("sql", "duckdb_views()", view, "view_name")
        words = [each[0] for each in tokens(row["sql"])]
        return words[words.index("AS") :]

    def drop(self, model: str, nodes: Mapping[str, Any], selected: Collection[str], with_relation: bool) -> None:
        """Drops the views, or none of them if any has frozen buckets or isn't created again after `model`.

        `with_relation` also drops the relation itself, which is a materialized view then.
        """
        own = [stored_name(self._relation.schema, self._relation.identifier)] if with_relation else []
        if frozen := sorted(self._frozen.intersection(self._names + own)):
            raise DbtRuntimeError(
                f"Replacing {self._relation} would discard the frozen buckets of {', '.join(frozen)}, which can't be"
                " recomputed. Revert the change, or copy the rows that you need and run DROP MATERIALIZED VIEW"
            )
        later = {
            stored_name(nodes[each]["schema"], nodes[each]["alias"]): nodes[each]
            for each in _descendants(model, nodes).intersection(selected)
            if nodes[each]["resource_type"] == "model"
        }
        if missing := [name for name in self._names if name not in later]:
            raise DbtRuntimeError(
                f"Replacing {self._relation} requires dropping materialized views that this run wouldn't create again:"
                f" {', '.join(missing)}. Include their models with dbt build --select {nodes[model]['name']}+, or drop"
                " them with DROP MATERIALIZED VIEW"
            )
        for name in self._names:
            _LOGGER.info(f"Dropping materialized view {name} until its model runs, to replace {self._relation}")
            path = {"schema": later[name]["schema"], "identifier": later[name]["alias"]}
            self._adapter.drop_relation(self._relation.incorporate(path=path, type="materialized_view"))
        if with_relation:
            self._adapter.drop_relation(self._relation)


def _descendants(root: str, nodes: Mapping[str, Any]) -> set[str]:
    found: set[str] = set()
    level = {root}
    while level:
        level = {key for key, node in nodes.items() if level.intersection(node["depends_on"].get("nodes", ()))} - found
        found |= level
    return found
