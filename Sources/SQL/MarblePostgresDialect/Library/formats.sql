-- Conversions between texts and other values by a format.

-- An empty format gives null for a time.
FUNCTION to_char (a timestamptz, format text) RETURNS text EVERYWHERE AS marble_pg_format_timestamptz(
    epoch_us(CAST(a AS TIMESTAMP)), epoch_us(a), strftime(make_timestamptz(0), '%Z') IN ('UTC', 'Etc/UTC'), nullif(format, ''));
FUNCTION to_char (a timestamp, format text) RETURNS text EVERYWHERE AS marble_pg_format_timestamp(epoch_us(a), nullif(format, ''));
FUNCTION to_char (a interval, format text) RETURNS text EVERYWHERE AS
    marble_pg_format_interval(months_of(a), day(a), micros_of(a), nullif(format, ''));
FOR T IN (int4, int8, numeric) FUNCTION to_char (a T, format text) RETURNS text EVERYWHERE AS marble_pg_format_decimal(CAST(a AS VARCHAR), format);
FUNCTION to_char (a float8, format text) RETURNS text EVERYWHERE AS marble_pg_format_float(a, false, format);
FUNCTION to_char (a float4, format text) RETURNS text EVERYWHERE AS marble_pg_format_float(a, true, format);

FUNCTION to_date (a text, format text) RETURNS date EVERYWHERE AS CAST(marble_pg_scan_date(a, format) AS DATE);
FUNCTION to_timestamp (a text, format text) RETURNS timestamptz EVERYWHERE AS CAST(marble_pg_scan_timestamptz(a, format) AS TIMESTAMPTZ);
FUNCTION to_number (a text, format text) RETURNS numeric EVERYWHERE AS CAST(marble_pg_scan_number(a, nullif(format, '')) AS DECIMAL(38, 16));
