-- Strings, patterns and `bytea`. Letters and their cases are those of Unicode, as in a UTF-8 locale of PostgreSQL.

OPERATOR || (a text, b text) RETURNS text SAME;
OPERATOR || (a text, b printable) RETURNS text SAME;
OPERATOR || (a printable, b text) RETURNS text SAME;
FUNCTION concat (VARIADIC a output) RETURNS text SAME;
FUNCTION concat_ws (separator text, VARIADIC a output) RETURNS text SAME;

FUNCTION length, char_length, character_length (a text) RETURNS int4 AS CAST(length(a) AS INTEGER);
FUNCTION octet_length (a text) RETURNS int4 EVERYWHERE AS CAST(strlen(a) AS INTEGER);
FUNCTION bit_length (a text) RETURNS int4 AS CAST(8 * strlen(a) AS INTEGER);
FUNCTION position, strpos (a text, part text) RETURNS int4 AS CAST(strpos(a, part) AS INTEGER);
OPERATOR ^@, starts_with (a text, prefix text) RETURNS bool SAME;
FUNCTION ascii (a text) RETURNS int4 SAME;
FUNCTION chr (n int4) RETURNS text AS chr(CASE WHEN n = 0 THEN error('null character not permitted') ELSE n END);

FUNCTION lower, md5 (a text) RETURNS text SAME;
-- DuckDB would convert the sharp s to its rare capital.
FUNCTION upper (a text) RETURNS text AS CASE WHEN contains(a, 'ß') THEN marble_pg_upper(a) ELSE upper(a) END;
FUNCTION initcap (a text) RETURNS text EVERYWHERE AS marble_pg_initcap(a);
-- DuckDB would keep a letter together with its combining marks.
FUNCTION reverse (a text) RETURNS text AS CASE WHEN strlen(a) = length(a) THEN reverse(a) ELSE marble_pg_reverse(a) END;
FUNCTION normalize (a text) RETURNS text EVERYWHERE AS nfc_normalize(a);
FUNCTION replace, translate (a text, old text, new text) RETURNS text SAME;
FUNCTION left, right, repeat (a text, n int4) RETURNS text SAME;
FUNCTION btrim (a text, characters text DEFAULT ' ') RETURNS text EVERYWHERE AS trim(a, characters);
FOR T IN (ltrim, rtrim) FUNCTION T (a text, characters text DEFAULT ' ') RETURNS text AS T(a, characters);
FOR T IN (lpad, rpad) FUNCTION T (a text, n int4) RETURNS text EVERYWHERE AS T(a, n, ' ');
FOR T IN (lpad, rpad) FUNCTION T (a text, n int4, fill text) RETURNS text AS
    T(a, CASE WHEN fill = '' AND n > length(a) THEN CAST(length(a) AS INTEGER) ELSE n END, fill);

-- DuckDB counts a negative position from the end.
MACRO at_least(n, low) AS CASE WHEN n < low THEN low ELSE n END;
MACRO substring_end(start, n) AS
    CASE WHEN n < 0 THEN error('negative substring length not allowed') ELSE at_least(CAST(start AS BIGINT) + n - 1, 0) END;
FUNCTION substring, substr (a text, start int4 NATURAL) RETURNS text AS substring(a, start);
FUNCTION substring, substr (a text, start int4) RETURNS text AS substring(a, at_least(start, 1));
FUNCTION substring, substr (a text, start int4 NATURAL, n int4 NATURAL) RETURNS text AS substring(a, start, n);
FUNCTION substring, substr (a text, start int4, n int4) RETURNS text AS substring(left(a, substring_end(start, n)), at_least(start, 1));
MACRO overlaid(a, new, start, n) AS left(a, substring_end(1, start - 1)) || new || substring(a, at_least(start + n, 1));
FUNCTION overlay (a text, new text, start int4) RETURNS text AS overlaid(a, new, start, length(new));
FUNCTION overlay (a text, new text, start int4, n int4) RETURNS text AS overlaid(a, new, start, n);
FUNCTION split_part (a text, separator text, n int4) RETURNS text AS
    CASE WHEN a IS NULL OR separator IS NULL OR n IS NULL THEN NULL WHEN n = 0 THEN error('field position must not be zero')
    WHEN separator <> '' THEN coalesce(list_extract(string_split(a, separator), n), '') WHEN n IN (1, -1) THEN a ELSE '' END;

FUNCTION to_hex (a int4) RETURNS text AS printf('%x', a & 4294967295);
FUNCTION to_hex (a int8) RETURNS text AS lower(hex(a));
FUNCTION quote_ident (a text) RETURNS text AS marble_pg_quote_ident(a);
FUNCTION quote_literal (a printable) RETURNS text AS marble_pg_quote_literal(a);
FUNCTION quote_nullable (a printable) RETURNS text EVERYWHERE AS coalesce(marble_pg_quote_literal(a), 'NULL');
MACRO array_text(items) AS
    CASE WHEN items IS NOT NULL THEN chr(123) || concat_ws(',', list_transform(items, lambda marble_value:
    coalesce(marble_pg_array_item(marble_value), 'NULL'))) || chr(125) END;
FUNCTION format (template text) RETURNS text AS marble_pg_format(template, chr(123) || chr(125));
FUNCTION format (template text, VARIADIC a output) RETURNS text AS marble_pg_format(template, array_text([a]));

-- Patterns

-- A later pass makes the backslash the escape character.
OPERATOR ~~, ~~*, !~~, !~~* (a text, pattern text) RETURNS bool SAME;
FUNCTION like_escape (VARIADIC a any) REFUSED 'use LIKE with ESCAPE';

-- DuckDB's RE2 runs a pattern if it gives PostgreSQL's result. For a constant pattern, DuckDB removes the other branch.
MACRO re2(pattern, flags, purpose) AS marble_pg_regex_re2(pattern, flags, purpose);
MACRO has_match(a, pattern, flags) AS
    CASE WHEN re2(pattern, flags, 'test') IS NULL THEN marble_pg_regex_count(pattern, flags, a, 1, 1) > 0
    ELSE regexp_matches(a, re2(pattern, flags, 'test')) END;
OPERATOR ~ (a text, pattern text) RETURNS bool AS has_match(a, pattern, '');
OPERATOR !~ (a text, pattern text) RETURNS bool AS NOT has_match(a, pattern, '');
OPERATOR ~* (a text, pattern text) RETURNS bool AS has_match(a, pattern, 'i');
OPERATOR !~* (a text, pattern text) RETURNS bool AS NOT has_match(a, pattern, 'i');
FUNCTION regexp_like (a text, pattern text, flags text DEFAULT '') RETURNS bool EVERYWHERE AS has_match(a, pattern, flags);
FUNCTION _similar_to (a text, pattern text, mark text DEFAULT '\') RETURNS bool AS
    has_match(a, marble_pg_regex_of_similar(pattern, mark), '');

MACRO replaced(a, pattern, new, start, flags) AS
    marble_pg_regex_replace(pattern, flags, a, start, CASE WHEN contains(flags, 'g') THEN 0 ELSE 1 END, new);
MACRO replaced_by_re2(a, pattern, new, flags, options, re2_options) AS
    CASE WHEN re2(pattern, options, 'replace') IS NULL THEN replaced(a, pattern, new, 1, flags)
    ELSE regexp_replace(a, re2(pattern, options, 'replace'), marble_pg_regex_re2_replacement(pattern, flags, new), re2_options) END;
FUNCTION regexp_replace (a text, pattern text, new text, flags text IN ('', 'i') DEFAULT '') RETURNS text AS
    replaced_by_re2(a, pattern, new, flags, flags, 'c');
FUNCTION regexp_replace (a text, pattern text, new text, flags text IN ('g', 'gi', 'ig')) RETURNS text AS
    replaced_by_re2(a, pattern, new, flags, replace(flags, 'g', ''), 'g');
FUNCTION regexp_replace (a text, pattern text, new text, flags text) RETURNS text AS replaced(a, pattern, new, 1, flags);
FUNCTION regexp_replace (a text, pattern text, new text, start int4) RETURNS text AS replaced(a, pattern, new, start, '');
FUNCTION regexp_replace (a text, pattern text, new text, start int4, n int4, flags text DEFAULT '') RETURNS text AS
    marble_pg_regex_replace(pattern, flags, a, start, n, new);

MACRO extracted(a, pattern, flags) AS nullif(regexp_extract(a, re2(pattern, flags, 'extract'), 1), '');
FUNCTION substring (a text, pattern text) RETURNS text AS
    CASE WHEN re2(pattern, '', 'extract') IS NULL THEN marble_pg_regex_substring(pattern, '', a, 1, 1, 1)
    ELSE extracted(a, pattern, '') END;
FUNCTION substring (a text, pattern text, mark text) REFUSED 'use a regular expression, or cast the positions to integer';
MACRO all_matches(a, pattern, flags) AS CAST(CAST(marble_pg_regex_matches(pattern, flags, a) AS JSON) AS VARCHAR[][]);
FUNCTION regexp_match (a text, pattern text, flags text DEFAULT '') RETURNS text[] EVERYWHERE AS
    CASE WHEN re2(pattern, flags, 'extract') IS NULL THEN list_extract(all_matches(a, pattern, flags), 1)
    WHEN extracted(a, pattern, flags) IS NOT NULL THEN [extracted(a, pattern, flags)] END;
FUNCTION regexp_matches (a text, pattern text, flags text DEFAULT '') RETURNS SETOF text[] AS all_matches(a, pattern, flags);
FUNCTION regexp_matches (a text, pattern text, flags text DEFAULT '') RETURNS TABLE (_ text[]) AS SELECT unnest(all_matches(a, pattern, flags));
FUNCTION regexp_count (a text, pattern text, start int4 DEFAULT 1, flags text DEFAULT '') RETURNS int4 EVERYWHERE AS
    CAST(marble_pg_regex_count(pattern, flags, a, start, 0) AS INTEGER);
FUNCTION regexp_substr (a text, pattern text, start int4 DEFAULT 1, n int4 DEFAULT 1, flags text DEFAULT '', part int4 DEFAULT 0)
    RETURNS text EVERYWHERE AS marble_pg_regex_substring(pattern, flags, a, start, n, part);
FUNCTION regexp_instr
    (a text, pattern text, start int4 DEFAULT 1, n int4 DEFAULT 1, side int4 DEFAULT 0, flags text DEFAULT '', part int4 DEFAULT 0)
    RETURNS int4 EVERYWHERE AS CAST(marble_pg_regex_position(pattern, flags, a, start, n, part, side) AS INTEGER);
MACRO text_list(items) AS CAST(CAST(items AS JSON) AS VARCHAR[]);
MACRO regex_fields(a, pattern, flags) AS
    CASE WHEN re2(pattern, flags, 'split') IS NULL THEN text_list(marble_pg_regex_split(pattern, flags, a))
    ELSE string_split_regex(a, re2(pattern, flags, 'split')) END;
FUNCTION regexp_split_to_array (a text, pattern text, flags text DEFAULT '') RETURNS text[] AS regex_fields(a, pattern, flags);
FUNCTION regexp_split_to_table (a text, pattern text, flags text DEFAULT '') RETURNS SETOF text AS regex_fields(a, pattern, flags);

-- Binary strings

MACRO bytea_text(a) AS '\x' || lower(hex(a));
CAST (a bytea) RETURNS text AS bytea_text(a);
CAST (a text) RETURNS bytea AS unhex(marble_pg_bytea_input(a));
OPERATOR || (a bytea, b bytea) RETURNS bytea SAME;
FUNCTION length, octet_length (a bytea) RETURNS int4 AS CAST(octet_length(a) AS INTEGER);
FUNCTION bit_length (a bytea) RETURNS int4 AS CAST(8 * octet_length(a) AS INTEGER);
FUNCTION substring, substr (a bytea, start int4) RETURNS bytea AS unhex(substring(hex(a), 2 * CAST(at_least(start, 1) AS BIGINT) - 1));
FUNCTION substring, substr (a bytea, start int4, n int4) RETURNS bytea AS
    unhex(substring(left(hex(a), 2 * substring_end(start, n)), 2 * CAST(at_least(start, 1) AS BIGINT) - 1));
FUNCTION get_byte (a bytea, n int4) RETURNS int4 EVERYWHERE AS
    CASE WHEN n < 0 OR n >= octet_length(a) THEN error('index out of valid range')
    ELSE CAST('0x' || substring(hex(a), 2 * n + 1, 2) AS INTEGER) END;
FUNCTION get_bit, set_bit, bit_count (VARIADIC a any) REFUSED 'use get_byte and the operators for integers';
FUNCTION md5 (a bytea) RETURNS text SAME;
FUNCTION sha256 (a bytea) RETURNS bytea AS unhex(sha256(a));

-- A line of Base64 has 76 characters.
FUNCTION encode (a bytea, style text) RETURNS text EVERYWHERE AS
    CASE lower(style) WHEN 'hex' THEN lower(hex(a)) WHEN 'escape' THEN marble_pg_bytea_escaped(bytea_text(a))
    WHEN 'base64' THEN regexp_replace(to_base64(a), '([^=]{76})', '\1' || chr(10), 'g')
    ELSE error('unrecognized encoding: "' || style || '"') END;
FUNCTION decode (a text, style text) RETURNS bytea AS
    CASE lower(style) WHEN 'hex' THEN unhex(marble_pg_bytea_input('\x' || a))
    WHEN 'escape' THEN unhex(marble_pg_bytea_input(CASE WHEN starts_with(a, '\x') THEN error('invalid input syntax for type bytea') ELSE a END))
    WHEN 'base64' THEN from_base64(regexp_replace(a, '[ \t\r\n]', '', 'g'))
    ELSE error('unrecognized encoding: "' || style || '"') END;
FUNCTION convert_to (a text, encoding text IN ('utf8', 'utf-8')) RETURNS bytea EVERYWHERE AS encode(a);
FUNCTION convert_from (a bytea, encoding text IN ('utf8', 'utf-8')) RETURNS text EVERYWHERE AS decode(a);
FUNCTION convert_to, convert_from (a any, encoding any) REFUSED 'specify the encoding ''UTF8''';
