-- Aggregates and window functions.

FUNCTION count () RETURNS int8 SAME;
FUNCTION count (a any) RETURNS int8 SAME;
FUNCTION min, max (a jsonb) REFUSED 'extract a string or number first';
FUNCTION min, max (a element) RETURNS element SAME;
FUNCTION array_agg (a element) RETURNS element[] SAME;
FUNCTION string_agg (a text, separator text) RETURNS text SAME;
FUNCTION bool_and, bool_or (a bool) RETURNS bool SAME;
FUNCTION every (a bool) RETURNS bool EVERYWHERE AS AGGREGATE bool_and(a);
FOR T IN (int4, int8, int2) FUNCTION bit_and, bit_or, bit_xor (a T) RETURNS T SAME;
FUNCTION grouping (VARIADIC a any) RETURNS int4 AS CAST(grouping(a) AS INTEGER);

-- The operator accepts only integers, so a view fails instead of rounding if its column becomes a decimal.
FOR T IN (int4, int2) FUNCTION sum (a T) RETURNS int8 AS CAST(AGGREGATE sum(a) | 0 AS BIGINT);
FUNCTION sum (a int8) RETURNS numeric(0) AS CAST(AGGREGATE sum(a) | 0 AS DECIMAL(38, 0));
FUNCTION sum (a numeric) RETURNS numeric(a) SAME;
FUNCTION sum (a float8) RETURNS float8 SAME;
FUNCTION sum (a float4) RETURNS float4 AS CAST(AGGREGATE sum(a) AS REAL);

-- Views maintain the sum and the count of an average.
FOR T IN (int4, int8, int2) FUNCTION avg (a T) RETURNS numeric AS
    decimal_division(CAST(AGGREGATE sum(a) | 0 AS DECIMAL(22, 0)), CAST(AGGREGATE count(a) AS DECIMAL(19, 0)), 16);
FUNCTION avg (a numeric SCALE <= 16) RETURNS numeric AS
    decimal_division(CAST(AGGREGATE sum(a) AS DECIMAL(SCALE(22 + a), SCALE(a))), CAST(AGGREGATE count(a) AS DECIMAL(19, 0)), 16);
FUNCTION avg (a numeric) RETURNS numeric AS quotient(AGGREGATE sum(a), AGGREGATE count(a));
FOR T IN (float8, float4) FUNCTION avg (a T) RETURNS float8 SAME;

FUNCTION stddev, stddev_samp, stddev_pop, variance, var_samp, var_pop (a float8) RETURNS float8 SAME;
FOR T IN (int4, int8, int2, numeric) FUNCTION stddev, stddev_samp (a T) RETURNS numeric AS significant(AGGREGATE stddev_samp(a));
FOR T IN (int4, int8, int2, numeric) FUNCTION stddev_pop (a T) RETURNS numeric AS significant(AGGREGATE stddev_pop(a));
FOR T IN (int4, int8, int2, numeric) FUNCTION variance, var_samp (a T) RETURNS numeric AS significant(AGGREGATE var_samp(a));
FOR T IN (int4, int8, int2, numeric) FUNCTION var_pop (a T) RETURNS numeric AS significant(AGGREGATE var_pop(a));

FUNCTION covar_pop, covar_samp, regr_avgx, regr_avgy, regr_sxx, regr_sxy, regr_syy (y float8, x float8) RETURNS float8 SAME;
FUNCTION regr_count (y float8, x float8) RETURNS int8 AS CAST(AGGREGATE regr_count(y, x) AS BIGINT);
-- Without any variance, DuckDB returns NaN where PostgreSQL returns null.
FOR T IN (corr, regr_slope, regr_intercept, regr_r2) FUNCTION T (y float8, x float8) RETURNS float8 AS
    nullif(AGGREGATE T(y, x), CAST('NaN' AS DOUBLE));

-- The last argument is that of WITHIN GROUP.
FUNCTION percentile_cont (fraction float8, a float8) RETURNS float8 SAME;
FUNCTION percentile_cont (fractions float8[], a float8) RETURNS float8[] SAME;
FUNCTION percentile_disc (fraction float8, a element) RETURNS element SAME;
FUNCTION percentile_disc (fractions float8[], a element) RETURNS element[] SAME;
FUNCTION mode (a element) RETURNS element SAME;

FUNCTION row_number, rank, dense_rank () RETURNS int8 SAME;
FUNCTION percent_rank, cume_dist () RETURNS float8 SAME;
FUNCTION ntile (n int4) RETURNS int4 AS CAST(AGGREGATE ntile(n) AS INTEGER);
FUNCTION first_value, last_value, lag, lead (a element) RETURNS element SAME;
FUNCTION nth_value, lag, lead (a element, n int4) RETURNS element SAME;
FUNCTION lag, lead (a element, n int4, fallback element) RETURNS element SAME;
