"""Compiles SQLAlchemy's constructs to DuckDB's dialect, which is close to PostgreSQL's."""

from typing import Any

from sqlalchemy import types
from sqlalchemy.dialects.postgresql.base import RESERVED_WORDS, PGCompiler
from sqlalchemy.sql import compiler

from ._sql_text import quoted_text

_DUCKDB_WORDS = """
    anti asof at by collation columns concurrently describe generated glob lambda lateral map pivot pivot_longer
    pivot_wider positional qualify semi show struct summarize tablesample try_cast tuple unpack unpivot
    bigint bit boolean char character coalesce dec decimal exists extract float grouping grouping_id inout int integer
    interval national nchar none nullif numeric out overlay position precision real row setof smallint substring time
    timestamp treat trim values varchar
"""


class Preparer(compiler.IdentifierPreparer):
    reserved_words = RESERVED_WORDS | set(_DUCKDB_WORDS.split())


class StatementCompiler(PGCompiler):
    def visit_regexp_match_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        # DuckDB's operator ~ matches the whole string.
        arguments = [self.process(binary.left, **kw), self.process(binary.right, **kw)]
        if flags := binary.modifiers["flags"]:
            arguments.append(self.render_literal_value(flags, types.String()))
        return f"regexp_matches({', '.join(arguments)})"

    def visit_not_regexp_match_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        return f"NOT {self.visit_regexp_match_op_binary(binary, operator, **kw)}"

    def visit_bitwise_xor_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        return f"xor({self.process(binary.left, **kw)}, {self.process(binary.right, **kw)})"

    def visit_json_getitem_op_binary(self, binary: Any, operator: Any, _cast_applied: bool = False, **kw: Any) -> str:
        arguments = f"{self.process(binary.left, **kw)}, {self.process(binary.right, **kw)}"
        if isinstance(binary.type, types.JSON):
            return f"json_extract({arguments})"
        return f"CAST(json_extract_string({arguments}) AS {self.dialect.type_compiler_instance.process(binary.type)})"

    visit_json_path_getitem_op_binary = visit_json_getitem_op_binary


class TypeCompiler(compiler.GenericTypeCompiler):
    def visit_FLOAT(self, type_: Any, **kw: Any) -> str:
        # DuckDB's FLOAT has single precision, but Python's has double.
        return "FLOAT" if type_.precision is not None and type_.precision <= 24 else "DOUBLE"

    def visit_TIMESTAMP(self, type_: Any, **kw: Any) -> str:
        return "TIMESTAMP WITH TIME ZONE" if type_.timezone else "TIMESTAMP"

    visit_DATETIME = visit_TIMESTAMP

    def visit_TEXT(self, type_: Any, **kw: Any) -> str:
        return str(self.visit_VARCHAR(type_, **kw))

    visit_CLOB = visit_NCLOB = visit_TEXT

    def visit_BLOB(self, type_: Any, **kw: Any) -> str:
        return "BLOB"

    visit_BINARY = visit_VARBINARY = visit_BLOB

    def visit_JSON(self, type_: Any, **kw: Any) -> str:
        return "JSON"

    def visit_enum(self, type_: Any, **kw: Any) -> str:
        if not type_.native_enum:
            return str(super().visit_enum(type_, **kw))
        return f"ENUM({', '.join(map(quoted_text, type_.enums))})"

    def visit_UUID(self, type_: Any, **kw: Any) -> str:
        return "UUID"

    def visit_INTERVAL(self, type_: Any, **kw: Any) -> str:
        return "INTERVAL"

    def visit_ARRAY(self, type_: Any, **kw: Any) -> str:
        return f"{self.process(type_.item_type, **kw)}{'[]' * (type_.dimensions or 1)}"
