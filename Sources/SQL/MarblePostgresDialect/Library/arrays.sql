-- Arrays of one dimension, whose first subscript is 1. Some macros are in text.sql.

FUNCTION _subscript (a element[], i int4 NATURAL) RETURNS element AS list_extract(a, i);
FUNCTION _subscript (a element[], i int4) RETURNS element AS list_extract(a, at_least(i, 0));
FUNCTION _subscript (a element[], i int8) RETURNS element AS list_extract(a, at_least(CAST(i AS INTEGER), 0));
FOR T IN (int4, int8) FUNCTION _slice (a element[], low T, high T) RETURNS element[] AS list_slice(a, at_least(low, 1), at_least(high, 0));
FUNCTION _array_text (a output[]) RETURNS text AS array_text(a);
MACRO array_items(a) AS text_list(marble_pg_array_items(a));
CAST (a text) RETURNS text[] AS array_items(a);
FOR T IN (int2, int4, int8, float4, float8, bool, uuid, date) CAST (a text) RETURNS T[] AS CAST(array_items(a) AS T[]);

-- An empty array has no dimensions.
MACRO dimension_length(a, dimension) AS CASE WHEN dimension = 1 THEN CAST(nullif(len(a), 0) AS INTEGER) END;
FUNCTION cardinality (a element[]) RETURNS int4 AS CAST(len(a) AS INTEGER);
FUNCTION array_length, array_upper (a element[], dimension int4) RETURNS int4 AS dimension_length(a, dimension);
FUNCTION array_lower (a element[], dimension int4) RETURNS int4 AS CASE WHEN dimension = 1 AND len(a) > 0 THEN 1 END;
FUNCTION array_ndims (a element[]) RETURNS int4 EVERYWHERE AS CASE WHEN len(a) > 0 THEN 1 END;
FUNCTION array_dims (a element[]) RETURNS text EVERYWHERE AS '[1:' || nullif(len(a), 0) || ']';

OPERATOR ||, array_cat (a element[], b element[]) RETURNS element[] AS CASE WHEN a IS NOT NULL OR b IS NOT NULL THEN list_concat(a, b) END;
OPERATOR ||, array_append (a element[], item element) RETURNS element[] AS list_concat(a, [item]);
OPERATOR ||, array_prepend (item element, a element[]) RETURNS element[] AS list_concat([item], a);

-- DuckDB would compare the texts of JSON.
OPERATOR @>, <@, && (a jsonb[], b jsonb[]) REFUSED 'convert the arrays with to_jsonb';
FUNCTION array_position, array_positions, array_remove, array_replace (a jsonb[], VARIADIC b any) REFUSED 'compare the rows of unnest';
-- No array contains a null.
MACRO has_all(a, b) AS CASE WHEN list_count(b) = len(b) THEN list_has_all(a, b) WHEN a IS NOT NULL AND b IS NOT NULL THEN false END;
OPERATOR @> (a element[], b element[]) RETURNS bool AS has_all(a, b);
OPERATOR <@ (a element[], b element[]) RETURNS bool AS has_all(b, a);
OPERATOR && (a element[], b element[]) RETURNS bool AS list_has_any(a, b);

FUNCTION array_position (a element[], item element) RETURNS int4 AS list_position(a, item);
FUNCTION array_position (a element[], item element, start int4) RETURNS int4 AS
    CASE WHEN start IS NULL AND len(a) > 0 THEN error('initial position must not be null')
    ELSE list_position(list_slice(a, at_least(start, 1), -1), item) + (at_least(start, 1) - 1) END;
FUNCTION array_positions (a element[], item element) RETURNS int4[] EVERYWHERE AS
    list_filter(list_transform(a, lambda marble_e, marble_i: CASE WHEN marble_e IS NOT DISTINCT FROM item THEN CAST(marble_i AS INTEGER) END),
    lambda marble_i: marble_i IS NOT NULL);
FUNCTION array_remove (a element[], item element) RETURNS element[] AS list_filter(a, lambda marble_e: marble_e IS DISTINCT FROM item);
FUNCTION array_replace (a element[], old element, new element) RETURNS element[] EVERYWHERE AS
    list_transform(a, lambda marble_e: CASE WHEN marble_e IS NOT DISTINCT FROM old THEN new ELSE marble_e END);
FUNCTION trim_array (a element[], n int4) RETURNS element[] EVERYWHERE AS
    list_slice(a, 1, CASE WHEN n < 0 AND a IS NOT NULL OR n > len(a) THEN error('number of elements to trim must be between 0 and ' || len(a))
    ELSE len(a) - n END);
FUNCTION array_fill (item element, lengths int4[]) RETURNS element[] EVERYWHERE AS
    repeat([item], CASE WHEN len(lengths) = 1 AND list_extract(lengths, 1) >= 0 THEN list_extract(lengths, 1)
    ELSE error('array_fill requires one length that is not negative') END);

FUNCTION array_to_string (a output[], separator text) RETURNS text AS CASE WHEN a IS NOT NULL THEN concat_ws(separator, a) END;
FUNCTION array_to_string (a output[], separator text, null_text text) RETURNS text EVERYWHERE AS
    CASE WHEN a IS NOT NULL THEN concat_ws(separator, list_transform(a, lambda marble_e: coalesce(marble_e, null_text))) END;
-- A null separator splits the string into characters, which an empty one does in DuckDB.
MACRO fields(a, separator) AS
    CASE WHEN a = '' THEN CAST([] AS VARCHAR[]) WHEN separator = '' AND a IS NOT NULL THEN [a] ELSE string_split(a, coalesce(separator, '')) END;
MACRO nullable_fields(a, separator, null_text) AS list_transform(fields(a, separator), lambda marble_e: nullif(marble_e, null_text));
FUNCTION string_to_array (a text, separator text) RETURNS text[] AS fields(a, separator);
FUNCTION string_to_array (a text, separator text, null_text text) RETURNS text[] EVERYWHERE AS nullable_fields(a, separator, null_text);
FUNCTION string_to_table (a text, separator text) RETURNS SETOF text EVERYWHERE AS fields(a, separator);
FUNCTION string_to_table (a text, separator text, null_text text) RETURNS SETOF text EVERYWHERE AS nullable_fields(a, separator, null_text);

FUNCTION unnest (a element[]) RETURNS SETOF element AS a;
MACRO subscripts(a, dimension) AS CAST(range(1, dimension_length(a, dimension) + 1) AS INTEGER[]);
FUNCTION generate_subscripts (a element[], dimension int4) RETURNS SETOF int4 AS subscripts(a, dimension);
FUNCTION generate_subscripts (a element[], dimension int4, backward bool) RETURNS SETOF int4 EVERYWHERE AS
    CASE backward WHEN true THEN list_reverse(subscripts(a, dimension)) WHEN false THEN subscripts(a, dimension) END;

-- The array has the lower bounds of the buckets. DuckDB would compare the texts of JSON.
FUNCTION width_bucket (a jsonb, bounds jsonb[]) REFUSED 'extract a number first';
FUNCTION width_bucket (a element, bounds element[]) RETURNS int4 AS
    CASE WHEN a IS NULL THEN NULL
    WHEN list_count(bounds) < len(bounds) OR bounds <> list_sort(bounds) THEN error('the bounds must be ascending, and must not be null')
    ELSE CAST(len(list_filter(bounds, lambda marble_e: marble_e <= a)) AS INTEGER) END;
