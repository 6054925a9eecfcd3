-- Dates, times and intervals.

-- These are the three independent amounts of an interval, and the interval that has such amounts.
MACRO months_of(a) AS 12 * year(a) + month(a);
MACRO micros_of(a) AS 3600000000 * hour(a) + 60000000 * minute(a) + microsecond(a);
MACRO interval_of(m, d, us) AS to_months(CAST(m AS INTEGER)) + to_days(CAST(d AS INTEGER)) + to_microseconds(CAST(us AS BIGINT));
MACRO micros_in(seconds) AS CAST(seconds * 1000000 AS BIGINT);
MACRO in_utc(a) AS timezone('UTC', a);

-- Arithmetic

-- Going back, DuckDB would apply the hours before the days. An interval is still a literal only if it has a single unit.
MACRO days_of(a) AS date_trunc('day', a);
OPERATOR + (a timestamptz, b interval LITERAL) RETURNS timestamptz SAME;
OPERATOR + (a timestamptz, b interval) RETURNS timestamptz AS a + days_of(b) + (b - days_of(b));
OPERATOR + (b interval, a timestamptz) RETURNS timestamptz AS a + days_of(b) + (b - days_of(b));
FOR T IN (timestamp, time, interval) OPERATOR + (a T, b interval) RETURNS T SAME;
FOR T IN (timestamp, time) OPERATOR + (a interval, b T) RETURNS T SAME;
-- DuckDB would count the days on the local calendar.
OPERATOR - (a timestamptz, b timestamptz) RETURNS interval AS in_utc(a) - in_utc(b);
OPERATOR - (a timestamp, b timestamp) RETURNS interval SAME;
OPERATOR - (a time, b time) RETURNS interval EVERYWHERE AS to_microseconds(epoch_us(a) - epoch_us(b));
OPERATOR - (a timestamptz, b interval LITERAL) RETURNS timestamptz SAME;
OPERATOR - (a timestamptz, b interval) RETURNS timestamptz AS a - days_of(b) - (b - days_of(b));
FOR T IN (timestamp, time, interval) OPERATOR - (a T, b interval) RETURNS T SAME;
OPERATOR - (a date, b date) RETURNS int4 AS
    CAST(CASE WHEN isinf(a) OR isinf(b) THEN error('cannot subtract infinite dates') ELSE a - b END AS INTEGER);
OPERATOR +, - (a date, b int4) RETURNS date SAME;
OPERATOR + (a int4, b date) RETURNS date SAME;
OPERATOR +, - (a date, b interval) RETURNS timestamp SAME;
OPERATOR + (a interval, b date) RETURNS timestamp SAME;
OPERATOR + (a date, b time) RETURNS timestamp SAME;
OPERATOR + (a time, b date) RETURNS timestamp SAME;
OPERATOR - (a interval) RETURNS interval SAME;
-- A bigint becomes a float, as in PostgreSQL, because DuckDB would narrow it to an integer.
FOR T IN (int4, float8) OPERATOR * (a interval, b T) RETURNS interval SAME;
FOR T IN (int4, float8) OPERATOR * (a T, b interval) RETURNS interval SAME;
OPERATOR / (a interval, b float8) RETURNS interval AS a / CAST(divisor(a, b) AS DOUBLE);

FUNCTION age (a timestamptz, b timestamptz) RETURNS interval AS age(CAST(a AS TIMESTAMP), CAST(b AS TIMESTAMP));
FUNCTION age (a timestamp, b timestamp) RETURNS interval SAME;
FOR T IN (timestamptz, timestamp) FUNCTION age (a T) RETURNS interval AS age(CAST(current_date AS TIMESTAMP), CAST(a AS TIMESTAMP));

MACRO justified(a, hours, days) AS CAST(marble_pg_justify(months_of(a), day(a), micros_of(a), hours, days) AS INTERVAL);
FUNCTION justify_hours (a interval) RETURNS interval EVERYWHERE AS justified(a, true, false);
FUNCTION justify_days (a interval) RETURNS interval EVERYWHERE AS justified(a, false, true);
FUNCTION justify_interval (a interval) RETURNS interval EVERYWHERE AS justified(a, true, true);

FOR T IN (timestamptz, timestamp, date) FUNCTION isfinite (a T) RETURNS bool SAME;
FUNCTION isfinite (a interval) RETURNS bool EVERYWHERE AS a = a;

-- A period with one null end begins at the other, and has an unknown end.
MACRO end_of(a, b) AS CASE WHEN a > b THEN a WHEN a <= b THEN b END;
MACRO overlapping(a, b, c, d) AS
    CASE WHEN least(a, b) > least(c, d) THEN CASE WHEN least(a, b) < end_of(c, d) THEN true WHEN a = b OR a <> b THEN least(a, b) < end_of(c, d) END
    WHEN least(a, b) < least(c, d) THEN CASE WHEN least(c, d) < end_of(a, b) THEN true WHEN c = d OR c <> d THEN least(c, d) < end_of(a, b) END
    WHEN end_of(a, b) IS NOT NULL AND end_of(c, d) IS NOT NULL THEN true END;
FOR T IN (timestamptz, timestamp, time) FUNCTION overlaps (a T, b T, c T, d T) RETURNS bool EVERYWHERE AS overlapping(a, b, c, d);
FOR T IN (timestamptz, timestamp, time) FUNCTION overlaps (a T, b interval, c T, d interval) RETURNS bool EVERYWHERE AS
    overlapping(a, a + b, c, c + d);
FOR T IN (timestamptz, timestamp, time) FUNCTION overlaps (a T, b T, c T, d interval) RETURNS bool EVERYWHERE AS overlapping(a, b, c, c + d);
FOR T IN (timestamptz, timestamp, time) FUNCTION overlaps (a T, b interval, c T, d T) RETURNS bool EVERYWHERE AS overlapping(a, a + b, c, d);

-- The clock. Only a new UUID reveals the current time to DuckDB, in milliseconds.

FUNCTION now, transaction_timestamp () RETURNS timestamptz SAME;
FUNCTION statement_timestamp () RETURNS timestamptz EVERYWHERE AS now();
FUNCTION clock_timestamp () RETURNS timestamptz VOLATILE EVERYWHERE AS greatest(now(), uuid_extract_timestamp(uuidv7()));
FUNCTION timeofday () REFUSED 'use clock_timestamp';

-- Fields. DuckDB has a year 0, and returns null for the fields of infinity.

MACRO finite(a, field) AS coalesce(field, CASE WHEN a IS NOT NULL THEN error('cannot extract this field from an infinite time') END);
MACRO without_zero(n) AS n - CAST(n <= 0 AS INTEGER);
MACRO year_field(field, a) AS
    CASE WHEN a BETWEEN '0002-01-01' AND '9999-01-01' THEN date_part(field, a)
    ELSE finite(a, without_zero(date_part(field, CAST(a AS TIMESTAMP)))) END;
MACRO era_field(field, a) AS
    CASE WHEN a < '0001-01-01' THEN error('cannot extract this field from a time before the year 1') ELSE finite(a, date_part(field, a)) END;
MACRO interval_epoch(a) AS 31557600000000 * CAST(year(a) AS HUGEINT) + 86400000000 * CAST(30 * month(a) + day(a) AS HUGEINT) + micros_of(a);
MACRO millionths(n) AS CAST(n AS DECIMAL(22, 0)) * 0.000001;
-- This is for a field that is not a literal, or has a rare spelling.
MACRO any_field(field, a) AS
    CASE WHEN lower(field) IN ('month', 'day', 'hour', 'minute', 'quarter', 'week', 'dow', 'isodow', 'doy') THEN date_part(field, a)
    WHEN lower(field) = 'year' THEN year_field('year', a) WHEN lower(field) = 'isoyear' THEN year_field('isoyear', a)
    WHEN lower(field) = 'second' THEN microsecond(a) / 1e6 WHEN lower(field) = 'epoch' THEN finite(a, epoch(a))
    WHEN field IS NOT NULL THEN error('the field "' || field || '" is not supported here') END;

FUNCTION extract (field text IN ('hour', 'minute', 'second', 'milliseconds', 'microseconds'), a date) REFUSED 'a date has no time of day';
FUNCTION extract (field text IN ('epoch'), a date) RETURNS numeric(0) AS CAST(finite(a, epoch(a)) AS DECIMAL(19, 0));
FUNCTION extract (field text IN ('julian'), a date) RETURNS numeric(0) AS CAST(finite(a, julian(a)) AS DECIMAL(19, 0));
FUNCTION extract (field text IN ('epoch'), a interval) RETURNS numeric(6) AS millionths(interval_epoch(a));
FUNCTION date_part (field text IN ('epoch'), a interval) RETURNS float8 AS CAST(interval_epoch(a) AS DOUBLE) / 1e6;
FUNCTION extract (field text IN ('year', 'years', 'decade', 'century', 'millennium'), a interval) RETURNS numeric(0) AS
    CAST(date_part(field, a) AS DECIMAL(18, 0));
FUNCTION date_part (field text IN ('year', 'years', 'decade', 'century', 'millennium'), a interval) RETURNS float8 AS
    CAST(date_part(field, a) AS DOUBLE);
FUNCTION extract, date_part (field text IN ('epoch'), a timetz) REFUSED 'cast the value to time';

-- DuckDB groups 18 digits faster, but also limits their sums and products to 18. Only the small fields therefore have that type.
FUNCTION extract (field text IN ('month', 'months', 'mon', 'day', 'days', 'hour', 'hours', 'minute', 'minutes', 'min', 'quarter', 'week',
    'weeks', 'dow', 'isodow', 'doy'), a any) RETURNS numeric(0) AS CAST(date_part(field, a) AS DECIMAL(18, 0));
FUNCTION extract (field text IN ('microsecond', 'microseconds'), a any) RETURNS numeric(0) AS CAST(microsecond(a) AS DECIMAL(19, 0));
FUNCTION date_part (field text IN ('month', 'months', 'mon', 'day', 'days', 'hour', 'hours', 'minute', 'minutes', 'min', 'quarter', 'week',
    'weeks', 'dow', 'isodow', 'doy', 'microsecond', 'microseconds'), a any) RETURNS float8 AS CAST(date_part(field, a) AS DOUBLE);
FUNCTION extract (field text IN ('year', 'years', 'isoyear'), a any) RETURNS numeric(0) AS CAST(year_field(field, a) AS DECIMAL(18, 0));
FUNCTION date_part (field text IN ('year', 'years', 'isoyear'), a any) RETURNS float8 AS CAST(year_field(field, a) AS DOUBLE);
FUNCTION extract (field text IN ('decade', 'century', 'millennium'), a any) RETURNS numeric(0) AS CAST(era_field(field, a) AS DECIMAL(18, 0));
FUNCTION date_part (field text IN ('decade', 'century', 'millennium'), a any) RETURNS float8 AS CAST(era_field(field, a) AS DOUBLE);
FUNCTION extract (field text IN ('second', 'seconds', 'sec'), a any) RETURNS numeric(6) AS millionths(microsecond(a));
FUNCTION date_part (field text IN ('second', 'seconds', 'sec'), a any) RETURNS float8 AS microsecond(a) / 1e6;
FUNCTION extract (field text IN ('millisecond', 'milliseconds'), a any) RETURNS numeric(3) AS CAST(microsecond(a) AS DECIMAL(19, 0)) * 0.001;
FUNCTION date_part (field text IN ('millisecond', 'milliseconds'), a any) RETURNS float8 AS microsecond(a) / 1e3;
FUNCTION extract (field text IN ('epoch'), a any) RETURNS numeric(6) AS millionths(finite(a, epoch_us(a)));
FUNCTION date_part (field text IN ('epoch'), a any) RETURNS float8 AS finite(a, epoch_us(a)) / 1e6;
FUNCTION extract (field text IN ('timezone', 'timezone_hour', 'timezone_minute'), a timestamptz) RETURNS numeric(0) AS
    CAST(date_part(field, a) AS DECIMAL(18, 0));
FUNCTION date_part (field text IN ('timezone', 'timezone_hour', 'timezone_minute'), a timestamptz) RETURNS float8 AS
    CAST(date_part(field, a) AS DOUBLE);
FUNCTION date_part (field text, a any) RETURNS float8 AS CAST(any_field(field, a) AS DOUBLE);
FUNCTION extract (field text, a any) REFUSED 'this field is not supported';

-- Time zones

MACRO to_local(zone, a) AS timezone(marble_pg_zone_region(zone), a) + to_seconds(marble_pg_zone_offset(zone));
MACRO from_local(zone, a) AS timezone(marble_pg_zone_region(zone), a - to_seconds(marble_pg_zone_offset(zone)));
MACRO fixed(width) AS
    CASE WHEN months_of(width) <> 0 THEN error('the interval must not contain months or years') ELSE to_microseconds(epoch_us(width)) END;
FUNCTION timezone (zone text IN ('utc'), a timestamptz) RETURNS timestamp AS in_utc(a);
FUNCTION timezone (zone text IN ('utc'), a timestamp) RETURNS timestamptz AS in_utc(a);
FUNCTION timezone (zone text, a timestamptz) RETURNS timestamp AS to_local(zone, a);
FUNCTION timezone (zone text, a timestamp) RETURNS timestamptz AS from_local(zone, a);
FUNCTION timezone (zone interval, a timestamptz) RETURNS timestamp EVERYWHERE AS in_utc(a) + fixed(date_trunc('second', zone));
FUNCTION timezone (zone interval, a timestamp) RETURNS timestamptz EVERYWHERE AS in_utc(a - fixed(date_trunc('second', zone)));

-- Buckets. Rollups and scans recognize only a direct call of `date_trunc` or `time_bucket`.

-- DuckDB's `date_trunc` would merge the two hours that have the same local time in autumn. Hours are counted from a local
-- midnight instead, which is wrong where the clocks change by half an hour.
MACRO hour_start(a) AS time_bucket(INTERVAL '1 hour', a, CAST(
    CASE WHEN timezone_minute(TIMESTAMPTZ '2024-01-01') = timezone_minute(TIMESTAMPTZ '2024-07-01') THEN '2024-01-01'
    ELSE error('in this time zone, pass the zone to date_trunc as a third argument') END AS TIMESTAMPTZ));
-- A century and a millennium begin with a year that ends in 1.
MACRO truncated(unit, a) AS
    CASE WHEN left(lower(unit), 5) IN ('decad', 'centu', 'mille') AND a < '0001-01-01'
    THEN error('cannot truncate a time before the year 1 to this unit')
    WHEN lower(unit) IN ('century', 'centuries', 'millennium', 'millennia') THEN date_trunc(unit, a - INTERVAL '1 year') + INTERVAL '1 year'
    ELSE date_trunc(unit, a) END;
FUNCTION date_trunc (unit text IN ('hour', 'day', 'week', 'month', 'quarter', 'year'), a date) RETURNS timestamptz AS
    CAST(date_trunc(unit, a) AS TIMESTAMPTZ);
FUNCTION date_trunc (unit text IN ('hour', 'hours'), a timestamptz) RETURNS timestamptz AS hour_start(a);
FOR T IN (timestamptz, timestamp) FUNCTION date_trunc (unit text IN ('microsecond', 'microseconds', 'millisecond', 'milliseconds', 'second',
    'seconds', 'minute', 'minutes', 'hour', 'hours', 'day', 'days', 'week', 'weeks', 'month', 'months', 'quarter', 'year', 'years'), a T)
    RETURNS T SAME;
FUNCTION date_trunc (unit text, a timestamptz) RETURNS timestamptz AS
    CASE WHEN lower(unit) IN ('h', 'hr', 'hrs', 'hour', 'hours') THEN hour_start(a) ELSE truncated(unit, a) END;
FUNCTION date_trunc (unit text, a timestamp) RETURNS timestamp AS truncated(unit, a);
FUNCTION date_trunc (unit text, a interval) RETURNS interval SAME;
-- A unit below a day keeps the offset of its argument.
FUNCTION date_trunc (unit text, a timestamptz, zone text) RETURNS timestamptz EVERYWHERE AS
    CASE WHEN date_trunc(unit, TIMESTAMP '2000-01-01 01:00:00') > TIMESTAMP '2000-01-01' AND isfinite(a)
    THEN a - (to_local(zone, a) - date_trunc(unit, to_local(zone, a))) ELSE from_local(zone, truncated(unit, to_local(zone, a))) END;
FOR T IN (timestamptz, timestamp) FUNCTION date_bin (width interval, a T, origin T) RETURNS T AS time_bucket(fixed(width), a, origin);

-- Construction. There is no year 0.

MACRO date_from(y, m, d) AS make_date(CASE WHEN y = 0 THEN error('date field value out of range') WHEN y < 0 THEN y + 1 ELSE y END, m, d);
MACRO timestamp_from(y, m, d, h, mi, s) AS date_from(y, m, d) + make_time(h, mi, s);
FUNCTION make_date (year int4, month int4, day int4) RETURNS date AS date_from(year, month, day);
FUNCTION make_time (hour int4, min int4, sec float8) RETURNS time AS make_time(hour, min, sec);
FUNCTION make_timestamp (year int4, month int4, mday int4, hour int4, min int4, sec float8) RETURNS timestamp AS
    timestamp_from(year, month, mday, hour, min, sec);
FUNCTION make_timestamptz (year int4, month int4, mday int4, hour int4, min int4, sec float8) RETURNS timestamptz AS
    CAST(timestamp_from(year, month, mday, hour, min, sec) AS TIMESTAMPTZ);
-- Here, an offset without a name has ISO 8601's sign.
FUNCTION make_timestamptz (year int4, month int4, mday int4, hour int4, min int4, sec float8, timezone text) RETURNS timestamptz AS
    CAST(marble_pg_timestamptz_input(CAST(timestamp_from(year, month, mday, hour, min, sec) AS VARCHAR) || ' ' || timezone) AS TIMESTAMPTZ);
FUNCTION make_interval (years int4 DEFAULT 0, months int4 DEFAULT 0, weeks int4 DEFAULT 0, days int4 DEFAULT 0, hours int4 DEFAULT 0,
    mins int4 DEFAULT 0, secs float8 DEFAULT 0) RETURNS interval EVERYWHERE AS
    interval_of(12 * years + months, 7 * weeks + days, 3600000000 * hours + 60000000 * CAST(mins AS BIGINT) + micros_in(secs));
FUNCTION to_timestamp (seconds float8) RETURNS timestamptz AS
    make_timestamptz(1000000 * CAST(floor(seconds) AS BIGINT) + micros_in(seconds - floor(seconds)));

-- Series and aggregates

FOR T IN (timestamptz, timestamp) FUNCTION generate_series (a T, b T, step interval) RETURNS TABLE (_ T) AS
    SELECT marble_n FROM generate_series(a, b, step) AS marble_series(marble_n);
FOR T IN (timestamptz, timestamp) FUNCTION generate_series (a T, b T, step interval) RETURNS SETOF T AS generate_series(a, b, step);

-- DuckDB has no sum of intervals. The three amounts are summed as the digits of one integer, so that DISTINCT applies to all of them.
MACRO packed(a) AS (CAST(months_of(a) AS HUGEINT) * 4294967296 + day(a)) * 18446744073709551616 + micros_of(a);
MACRO low_part(n, size) AS ((n + size // 2) & (size - 1)) - size // 2;
MACRO high_part(n, size) AS (n - low_part(n, size)) // size;
MACRO unpacked(n) AS interval_of(high_part(high_part(n, 18446744073709551616), 4294967296),
    low_part(high_part(n, 18446744073709551616), 4294967296), low_part(n, 18446744073709551616));
MACRO interval_sum(a) AS list_extract(list_transform([AGGREGATE sum(packed(a))], lambda marble_sum: unpacked(marble_sum)), 1);
FUNCTION sum (a interval) RETURNS interval EVERYWHERE AS interval_sum(a);
FUNCTION avg (a interval) RETURNS interval AS interval_sum(a) / CAST(AGGREGATE count(packed(a)) AS DOUBLE);
FUNCTION percentile_cont (fraction float8, a interval) REFUSED 'order by extract(epoch FROM x)';

-- Casts

CAST (a text) RETURNS date AS CAST(marble_pg_date_input(a) AS DATE);
CAST (a text) RETURNS time AS CAST(marble_pg_time_input(a) AS TIME);
CAST (a text) RETURNS timestamp AS CAST(marble_pg_timestamp_input(a) AS TIMESTAMP);
CAST (a text) RETURNS timestamptz AS CAST(marble_pg_timestamptz_input(a) AS TIMESTAMPTZ);
CAST (a text) RETURNS interval AS CAST(marble_pg_interval_input(a) AS INTERVAL);
FOR T IN (date, timestamp, timestamptz) CAST (a T) RETURNS text AS
    CASE WHEN a < '0001-01-02' THEN regexp_replace(CAST(a AS VARCHAR), ' \(BC\)(.*)', '\1 BC') ELSE CAST(a AS VARCHAR) END;
CAST (a interval) RETURNS text AS marble_pg_interval_text(months_of(a), day(a), micros_of(a));
CAST (a timestamptz) RETURNS time AS CAST(CAST(a AS TIMESTAMP) AS TIME);
CAST (a time) RETURNS interval AS to_microseconds(epoch_us(a));
CAST (a interval) RETURNS time AS TIME '00:00:00' + a;
FUNCTION date (a text) RETURNS date AS CAST(marble_pg_date_input(a) AS DATE);
FOR T IN (timestamptz, timestamp, date) FUNCTION date (a T) RETURNS date AS CAST(a AS DATE);

-- A tie is rounded away from zero, which for a timestamp is the start of 2000.
MACRO rounding(us, n) AS to_microseconds(CAST(round(CAST(us % 1000000 AS DECIMAL(18, 0)), least(n, 6) - 6) AS BIGINT) - us % 1000000);
FOR T IN (timestamptz, timestamp) FUNCTION _round_seconds (a T, n int4) RETURNS T AS
    a + rounding(coalesce(epoch_us(a), 0) - 946684800000000, n);
FUNCTION _round_seconds (a time, n int4) RETURNS time AS a + rounding(epoch_us(a), n);
FUNCTION _round_seconds (a interval, n int4) RETURNS interval AS a + rounding(microsecond(a), n);
FUNCTION current_timestamp (n int4 LITERAL) RETURNS timestamptz AS now() + rounding(epoch_us(now()), n);
FUNCTION localtimestamp (n int4 LITERAL) RETURNS timestamp AS CAST(now() + rounding(epoch_us(now()), n) AS TIMESTAMP);
