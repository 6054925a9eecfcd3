-- JSON. A stored value has its written text, so a `jsonb` is normalized when a part of it is extracted or printed.

MACRO as_document(x) AS CAST(x AS JSON);
MACRO as_normalized(x) AS CAST(marble_pg_jsonb(x) AS JSON);
-- Native functions receive a path or a set of keys as a JSON array, and return a list as a string with chr(1) before each item.
MACRO json_steps(x) AS CAST(to_json(x) AS VARCHAR);
MACRO json_parts(x) AS list_slice(string_split(x, chr(1)), 2, -1);

FUNCTION _jsonb_key (a jsonb) RETURNS text AS marble_pg_jsonb_key(a);
FUNCTION _jsonb_normalized (a jsonb) RETURNS jsonb AS as_normalized(a);

-- Casts.
CAST (a jsonb) RETURNS text AS marble_pg_jsonb(a);
CAST (a jsonb) RETURNS json AS as_normalized(a);
FOR T IN (text, json) CAST (a T) RETURNS jsonb AS as_normalized(a);
CAST (a text) RETURNS json AS as_document(marble_pg_json(a));
CAST (a jsonb) RETURNS bool AS marble_pg_jsonb_boolean(a);
FOR T IN (int2, int4, int8, float4, float8) CAST (a jsonb) RETURNS T AS CAST(marble_pg_jsonb_number(a) AS T);
CAST (a jsonb) RETURNS numeric AS CAST(marble_pg_jsonb_number(a) AS DECIMAL(38, 16));

-- Extraction. DuckDB's arrows would read some keys as paths, round numbers, and return the first of duplicate keys.
OPERATOR -> (a jsonb, k text) RETURNS jsonb AS as_document(marble_pg_jsonb_member(a, k));
OPERATOR -> (a json, k text) RETURNS json AS as_document(marble_pg_json_member(a, k));
OPERATOR -> (a jsonb, i int4) RETURNS jsonb AS as_document(marble_pg_jsonb_item(a, i));
OPERATOR -> (a json, i int4) RETURNS json AS as_document(marble_pg_json_item(a, i));
OPERATOR ->> (a jsonb, k text) RETURNS text AS marble_pg_jsonb_member_text(a, k);
OPERATOR ->> (a json, k text) RETURNS text AS marble_pg_json_member_text(a, k);
OPERATOR ->> (a jsonb, i int4) RETURNS text AS marble_pg_jsonb_item_text(a, i);
OPERATOR ->> (a json, i int4) RETURNS text AS marble_pg_json_item_text(a, i);
OPERATOR #> (a jsonb, path text[]) RETURNS jsonb EVERYWHERE AS as_document(marble_pg_jsonb_path(a, json_steps(path)));
OPERATOR #> (a json, path text[]) RETURNS json EVERYWHERE AS as_document(marble_pg_json_path(a, json_steps(path)));
OPERATOR #>> (a jsonb, path text[]) RETURNS text EVERYWHERE AS marble_pg_jsonb_path_text(a, json_steps(path));
OPERATOR #>> (a json, path text[]) RETURNS text EVERYWHERE AS marble_pg_json_path_text(a, json_steps(path));
FOR T IN (text, int4) FUNCTION _subscript (a jsonb, k T) RETURNS jsonb AS
    as_document(marble_pg_jsonb_path(a, json_steps([CAST(k AS VARCHAR)])));

FUNCTION jsonb_extract_path (a jsonb, VARIADIC path text) RETURNS jsonb EVERYWHERE AS
    as_document(marble_pg_jsonb_path(a, json_steps([path])));
FUNCTION jsonb_extract_path_text (a jsonb, VARIADIC path text) RETURNS text EVERYWHERE AS marble_pg_jsonb_path_text(a, json_steps([path]));
-- DuckDB has these two functions with one key.
FUNCTION json_extract_path (a json, k text) RETURNS json AS as_document(marble_pg_json_path(a, json_steps([k])));
FUNCTION json_extract_path_text (a json, k text) RETURNS text AS marble_pg_json_path_text(a, json_steps([k]));
FUNCTION json_extract_path (a json, k text, VARIADIC path text) RETURNS json EVERYWHERE AS
    as_document(marble_pg_json_path(a, json_steps([k, path])));
FUNCTION json_extract_path_text (a json, k text, VARIADIC path text) RETURNS text EVERYWHERE AS
    marble_pg_json_path_text(a, json_steps([k, path]));

-- Tests.
OPERATOR @>, jsonb_contains (a jsonb, b jsonb) RETURNS bool EVERYWHERE AS marble_pg_jsonb_contains(a, marble_pg_jsonb(b));
OPERATOR <@, jsonb_contained (a jsonb, b jsonb) RETURNS bool EVERYWHERE AS marble_pg_jsonb_contains(b, marble_pg_jsonb(a));
OPERATOR ?, jsonb_exists (a jsonb, k text) RETURNS bool EVERYWHERE AS marble_pg_jsonb_has(a, k);
OPERATOR ?|, jsonb_exists_any (a jsonb, k text[]) RETURNS bool EVERYWHERE AS marble_pg_jsonb_has_keys(a, json_steps(k), false);
OPERATOR ?&, jsonb_exists_all (a jsonb, k text[]) RETURNS bool EVERYWHERE AS marble_pg_jsonb_has_keys(a, json_steps(k), true);
FUNCTION json_typeof, jsonb_typeof (a jsonb) RETURNS text EVERYWHERE AS marble_pg_json_typeof(a);
FUNCTION jsonb_array_length (a jsonb) RETURNS int4 EVERYWHERE AS CAST(marble_pg_json_length(a) AS INTEGER);
FUNCTION json_array_length (a json) RETURNS int4 AS CAST(marble_pg_json_length(a) AS INTEGER);

-- Changes.
OPERATOR || (a jsonb, b jsonb) RETURNS jsonb AS as_document(marble_pg_jsonb_concat(a, b));
OPERATOR - (a jsonb, k text) RETURNS jsonb EVERYWHERE AS as_document(marble_pg_jsonb_delete_keys(a, marble_pg_json_string(k)));
OPERATOR - (a jsonb, k text[]) RETURNS jsonb EVERYWHERE AS as_document(marble_pg_jsonb_delete_keys(a, json_steps(k)));
OPERATOR - (a jsonb, i int4) RETURNS jsonb EVERYWHERE AS as_document(marble_pg_jsonb_delete_item(a, i));
OPERATOR #- (a jsonb, path text[]) RETURNS jsonb EVERYWHERE AS as_document(marble_pg_jsonb_delete_path(a, json_steps(path)));
FUNCTION jsonb_set (jsonb_in jsonb, path text[], replacement jsonb, create_if_missing bool DEFAULT true) RETURNS jsonb EVERYWHERE AS
    as_document(marble_pg_jsonb_set(jsonb_in, json_steps(path), replacement, create_if_missing));
FUNCTION jsonb_insert (jsonb_in jsonb, path text[], replacement jsonb, insert_after bool DEFAULT false) RETURNS jsonb EVERYWHERE AS
    as_document(marble_pg_jsonb_insert(jsonb_in, json_steps(path), replacement, insert_after));
FUNCTION jsonb_strip_nulls (a jsonb) RETURNS jsonb EVERYWHERE AS as_document(marble_pg_jsonb_strip_nulls(a));
FUNCTION json_strip_nulls (a json) RETURNS json AS as_document(marble_pg_json_strip_nulls(a));
FUNCTION jsonb_pretty (a jsonb) RETURNS text EVERYWHERE AS marble_pg_jsonb_pretty(a);

-- Sets. A member is an array of its key and value.
MACRO json_elements(x) AS CAST(json_parts(marble_pg_json_items(x)) AS JSON[]);
MACRO json_texts(x) AS list_transform(json_parts(marble_pg_json_items(x)), lambda marble_j: marble_pg_json_text(marble_j));
MACRO json_members(x) AS json_parts(marble_pg_json_members(x));
MACRO json_names(x) AS list_transform(json_members(x), lambda marble_j: marble_pg_json_item_text(marble_j, 0));
FUNCTION json_array_elements (a json) RETURNS SETOF json NAMED value EVERYWHERE AS json_elements(a);
FUNCTION jsonb_array_elements (a jsonb) RETURNS SETOF jsonb NAMED value EVERYWHERE AS json_elements(marble_pg_jsonb(a));
FUNCTION json_array_elements_text (a json) RETURNS SETOF text NAMED value EVERYWHERE AS json_texts(a);
FUNCTION jsonb_array_elements_text (a jsonb) RETURNS SETOF text NAMED value EVERYWHERE AS json_texts(marble_pg_jsonb(a));
FUNCTION json_object_keys (a json) RETURNS SETOF text EVERYWHERE AS json_names(a);
FUNCTION jsonb_object_keys (a jsonb) RETURNS SETOF text EVERYWHERE AS json_names(marble_pg_jsonb(a));
FUNCTION json_each (a json) RETURNS TABLE (key text, value json) AS
    SELECT marble_pg_json_item_text(marble_m, 0), as_document(marble_pg_json_item(marble_m, 1)) FROM unnest(json_members(a)) marble_t(marble_m);
FUNCTION jsonb_each (a jsonb) RETURNS TABLE (key text, value jsonb) EVERYWHERE AS
    SELECT marble_pg_json_item_text(marble_m, 0), as_document(marble_pg_json_item(marble_m, 1))
    FROM unnest(json_members(marble_pg_jsonb(a))) marble_t(marble_m);
FUNCTION json_each_text (a json) RETURNS TABLE (key text, value text) EVERYWHERE AS
    SELECT marble_pg_json_item_text(marble_m, 0), marble_pg_json_item_text(marble_m, 1) FROM unnest(json_members(a)) marble_t(marble_m);
FUNCTION jsonb_each_text (a jsonb) RETURNS TABLE (key text, value text) EVERYWHERE AS
    SELECT marble_pg_json_item_text(marble_m, 0), marble_pg_json_item_text(marble_m, 1)
    FROM unnest(json_members(marble_pg_jsonb(a))) marble_t(marble_m);

-- The JSON of other values. The translator handles numeric values, arrays and rows.
MACRO json_float(x, printed) AS CASE WHEN isfinite(x) THEN printed ELSE marble_pg_json_string(printed) END;
FUNCTION _json (a text) RETURNS text AS marble_pg_json_string(a);
FUNCTION _json (a jsonb) RETURNS text AS marble_pg_jsonb(a);
FOR T IN (json, bool, int2, int4, int8) FUNCTION _json (a T) RETURNS text AS CAST(a AS VARCHAR);
FUNCTION _json (a float8) RETURNS text AS json_float(a, marble_pg_float8_text(a));
FUNCTION _json (a float4) RETURNS text AS json_float(a, marble_pg_float4_text(a));
FOR T IN (date, timestamp, timestamptz) FUNCTION _json (a T) RETURNS text AS marble_pg_json_moment(CAST(a AS VARCHAR));
FUNCTION _json (a other) RETURNS text AS CAST(to_json(a) AS VARCHAR);
FUNCTION _json (a printable) RETURNS text AS marble_pg_json_string(a);
FUNCTION _json_array (items text[]) RETURNS text AS
    chr(91) || CASE WHEN len(items) = 0 THEN '' ELSE list_aggregate(items, 'string_agg', ',') END || chr(93);

FUNCTION to_json, row_to_json, array_to_json (a as_json) RETURNS json AS as_document(a);
FUNCTION to_jsonb (a as_json) RETURNS jsonb EVERYWHERE AS as_normalized(a);

MACRO json_bracketed(x) AS chr(91) || x || chr(93);
MACRO json_braced(x) AS chr(123) || marble_pg_json_pairs(x) || chr(125);
FUNCTION json_build_array () RETURNS json AS as_document(json_bracketed(''));
FUNCTION jsonb_build_array () RETURNS jsonb EVERYWHERE AS as_document(json_bracketed(''));
FUNCTION json_build_array (VARIADIC a as_json_item) RETURNS json AS as_document(json_bracketed(concat_ws(', ', a)));
FUNCTION jsonb_build_array (VARIADIC a as_json_item) RETURNS jsonb EVERYWHERE AS as_normalized(json_bracketed(concat_ws(',', a)));
FUNCTION _json_build_object (a text) RETURNS json AS as_document(a);
FUNCTION _jsonb_build_object (a text) RETURNS jsonb AS as_normalized(a);
FUNCTION json_build_object () RETURNS json AS as_document(json_braced(''));
FUNCTION jsonb_build_object () RETURNS jsonb EVERYWHERE AS as_document(json_braced(''));
FUNCTION json_build_object (VARIADIC a as_json_item) RETURNS json AS as_document(json_braced(concat_ws(chr(1), a)));
FUNCTION jsonb_build_object (VARIADIC a as_json_item) RETURNS jsonb EVERYWHERE AS as_normalized(json_braced(concat_ws(chr(1), a)));

-- Aggregates. Keys are checked after the aggregation, because DuckDB also evaluates the arguments for rows that FILTER rejects.
FUNCTION json_agg (a as_json_item NESTED) RETURNS json EVERYWHERE AS
    as_document(json_bracketed(AGGREGATE string_agg(a, ', ' || chr(10) || ' ')));
FUNCTION json_agg (a as_json_item) RETURNS json EVERYWHERE AS as_document(json_bracketed(AGGREGATE string_agg(a, ', ')));
FUNCTION jsonb_agg (a as_json_item) RETURNS jsonb EVERYWHERE AS as_normalized(json_bracketed(AGGREGATE string_agg(a, ',')));
FUNCTION _distinct_json_agg (a as_json_item NESTED) RETURNS json EVERYWHERE AS
    as_document(json_bracketed(marble_pg_json_distinct(AGGREGATE string_agg(a, chr(1)), ', ' || chr(10) || ' ')));
FUNCTION _distinct_json_agg (a as_json_item) RETURNS json EVERYWHERE AS
    as_document(json_bracketed(marble_pg_json_distinct(AGGREGATE string_agg(a, chr(1)), ', ')));
FUNCTION _distinct_jsonb_agg (a as_json_item) RETURNS jsonb EVERYWHERE AS
    as_normalized(json_bracketed(marble_pg_json_distinct(AGGREGATE string_agg(a, chr(1)), ',')));
FUNCTION json_object_agg (k as_json_item, v as_json_item) RETURNS json EVERYWHERE AS
    as_document(chr(123) || ' ' || marble_pg_json_pairs(AGGREGATE string_agg(k || chr(1) || v, chr(1))) || ' ' || chr(125));
FUNCTION jsonb_object_agg (k as_json_item, v as_json_item) RETURNS jsonb EVERYWHERE AS
    as_normalized(json_braced(AGGREGATE string_agg(k || chr(1) || v, chr(1))));

FUNCTION json_object, jsonb_object (VARIADIC a any) REFUSED 'use json_build_object or json_object_agg';
FUNCTION jsonb_set_lax (VARIADIC a any) REFUSED 'use jsonb_set with coalesce';
FUNCTION json_to_record, jsonb_to_record, json_populate_record, jsonb_populate_record, json_to_recordset, jsonb_to_recordset,
    json_populate_recordset, jsonb_populate_recordset (VARIADIC a any) REFUSED 'use jsonb_array_elements and ->>';
FUNCTION jsonb_path_exists, jsonb_path_match, jsonb_path_query, jsonb_path_query_array, jsonb_path_query_first (VARIADIC a any)
    REFUSED 'instead of jsonpath, use #>, @> or jsonb_array_elements';
OPERATOR @?, @@ (a jsonb, path any) REFUSED 'instead of jsonpath, use #>, @> or jsonb_array_elements';
