-- Functions of any type, and the macros that the other files share. docs/internals/postgresql-dialect.md describes the syntax.

-- This keeps the 15 digits of a float that PostgreSQL considers significant.
MACRO significant(x) AS CAST(printf('%.15g', x) AS DECIMAL(38, 16));

FUNCTION _boolean_output (a bool) RETURNS text AS CASE a WHEN true THEN 't' WHEN false THEN 'f' END;
CAST (a int4) RETURNS bool AS a <> 0;
CAST (a text) RETURNS bool AS CAST(CASE lower(trim(a)) WHEN 'on' THEN 'true' WHEN 'off' THEN 'false' ELSE trim(a) END AS BOOLEAN);

-- These are ANY and ALL with an array.
FUNCTION _equals_any (a any, items any) RETURNS bool AS
    CASE WHEN len(items) = 0 THEN false WHEN list_contains(items, a) THEN true
    WHEN a IS NOT NULL AND list_count(items) = len(items) THEN false END;
FUNCTION _any (results bool[]) RETURNS bool AS
    CASE WHEN list_contains(results, true) THEN true WHEN list_count(results) = len(results) THEN false END;
FUNCTION _all (results bool[]) RETURNS bool AS
    CASE WHEN list_contains(results, false) THEN false WHEN list_count(results) = len(results) THEN true END;

FUNCTION num_nulls (VARIADIC a is_null) RETURNS int4 EVERYWHERE AS CAST(len(list_filter([a], lambda marble_n: marble_n)) AS INTEGER);
FUNCTION num_nonnulls (VARIADIC a is_null) RETURNS int4 EVERYWHERE AS
    CAST(len(list_filter([a], lambda marble_n: NOT marble_n)) AS INTEGER);

FUNCTION gen_random_uuid () RETURNS uuid VOLATILE SAME;
FUNCTION random () RETURNS float8 VOLATILE SAME;
FUNCTION nextval (name any) RETURNS int8 VOLATILE SAME;
FUNCTION currval (name any) RETURNS int8 VOLATILE SAME;
FUNCTION version, current_database, current_schema () RETURNS text SAME;
FUNCTION current_setting (name any) RETURNS text SAME;
FUNCTION current_setting (name any, missing_ok any) RETURNS text SAME;
FUNCTION pg_backend_pid () RETURNS int4 SAME;
FUNCTION pg_cancel_backend, pg_terminate_backend (pid any) RETURNS bool SAME;
FUNCTION setval (VARIADIC a any) RETURNS int8 VOLATILE SAME;
FUNCTION enum_first, enum_last (a any) RETURNS text SAME;
FUNCTION enum_range (a any) RETURNS text[] SAME;
-- These are null, as for a connection through a Unix socket.
FUNCTION inet_client_addr, inet_server_addr () RETURNS other SAME;
FUNCTION inet_client_port, inet_server_port () RETURNS int4 SAME;
FUNCTION current_query, txid_current () REFUSED 'query marble.activity instead';
FUNCTION setseed (seed float8) REFUSED 'derive repeatable values with md5 instead';

-- DuckDB's own `greatest` and `least` compare the months of intervals before their days. Of equal intervals, the first one counts.
FUNCTION _greatest (VARIADIC a interval) RETURNS interval AS
    list_reduce([a], lambda marble_a, marble_b: CASE WHEN marble_a IS NULL OR marble_b > marble_a THEN marble_b ELSE marble_a END);
FUNCTION _least (VARIADIC a interval) RETURNS interval AS
    list_reduce([a], lambda marble_a, marble_b: CASE WHEN marble_a IS NULL OR marble_b < marble_a THEN marble_b ELSE marble_a END);

-- Without these rules, an operator on the result would advise a cast.
FUNCTION int4range, int8range, numrange, daterange, tsrange, tstzrange (VARIADIC a any) REFUSED 'compare the bounds, or use OVERLAPS';
FUNCTION to_tsvector, to_tsquery, plainto_tsquery, phraseto_tsquery, websearch_to_tsquery (VARIADIC a any) REFUSED
    'use ILIKE or a regular expression';
FUNCTION hashtext (a text) REFUSED 'use md5';
