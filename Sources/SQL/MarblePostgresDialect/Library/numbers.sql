-- Arithmetic. A `numeric` without a fixed scale has 16 decimals.

MACRO divisor(a, b) AS CASE WHEN b = 0 AND a IS NOT NULL THEN error('division by zero') ELSE b END;
MACRO positive(a) AS CASE WHEN a <= 0 THEN error('cannot take logarithm of zero or of a negative number') ELSE CAST(a AS DOUBLE) END;
MACRO quotient(a, b) AS CAST(marble_pg_divide(CAST(a AS VARCHAR), CAST(b AS VARCHAR)) AS DECIMAL(38, 16));

-- Integers and floats

FOR T IN (int4, int8, int2, float8, float4) OPERATOR +, -, * (a T, b T) RETURNS T SAME;
FOR T IN (int4, int8, int2, float8, float4) OPERATOR +, - (a T) RETURNS T SAME;
FOR T IN (int4, int8, int2) OPERATOR / (a T, b T NONZERO) RETURNS T AS a // b;
FOR T IN (int4, int8, int2) OPERATOR / (a T, b T) RETURNS T AS a // divisor(a, b);
FOR T IN (int4, int8, int2) OPERATOR %, mod (a T, b T NONZERO) RETURNS T SAME;
FOR T IN (int4, int8, int2) OPERATOR %, mod (a T, b T) RETURNS T AS a % divisor(a, b);
FOR T IN (float8, float4) OPERATOR / (a T, b T NONZERO) RETURNS T SAME;
FOR T IN (float8, float4) OPERATOR / (a T, b T) RETURNS T AS a / divisor(a, b);
-- With any other number, a `real` is computed in double precision.
OPERATOR +, -, * (a float4, b float8) RETURNS float8 SAME;
OPERATOR +, -, * (a float8, b float4) RETURNS float8 SAME;
OPERATOR / (a float4, b float8) RETURNS float8 AS a / divisor(a, b);
OPERATOR / (a float8, b float4) RETURNS float8 AS a / divisor(a, b);

FOR T IN (int4, int8, int2) OPERATOR & (a T, b T) RETURNS T AS a & b;
FOR T IN (int4, int8, int2) OPERATOR | (a T, b T) RETURNS T AS a | b;
FOR T IN (int4, int8, int2) OPERATOR # (a T, b T) RETURNS T EVERYWHERE AS xor(a, b);
FOR T IN (int4, int8, int2) OPERATOR ~ (a T) RETURNS T AS xor(a, CAST(-1 AS T));
-- PostgreSQL uses only the low bits of the distance. DuckDB refuses a shift that overflows.
FOR T IN (int4, int2) OPERATOR << (a T, b int4) RETURNS T AS CAST(a << (b & 31) AS T);
FOR T IN (int4, int2) OPERATOR >> (a T, b int4) RETURNS T AS CAST(CAST(a AS INTEGER) >> (b & 31) AS T);
OPERATOR << (a int8, b int4) RETURNS int8 AS a << (b & 63);
OPERATOR >> (a int8, b int4) RETURNS int8 AS a >> (b & 63);

FOR T IN (float8, int4, int8, int2, float4) OPERATOR @, abs (a T) RETURNS T AS abs(a);
FOR T IN (int4, int8) FUNCTION gcd (a T, b T) RETURNS T AS CAST(gcd(a, b) AS T);
FOR T IN (int4, int8) FUNCTION lcm (a T, b T) RETURNS T AS CAST(lcm(a, b) AS T);
FUNCTION factorial (a int8) RETURNS numeric(0) AS
    CAST(factorial(CASE WHEN a < 0 THEN error('factorial of a negative number is undefined') ELSE CAST(a AS INTEGER) END) AS DECIMAL(38, 0));

FUNCTION ceil, ceiling, floor, trunc, exp, cbrt, degrees, radians, sin, cos, tan, cot, asin, acos, atan, sinh, cosh, tanh, asinh, acosh, atanh
    (a float8) RETURNS float8 SAME;
FUNCTION atan2 (a float8, b float8) RETURNS float8 SAME;
FUNCTION pi () RETURNS float8 SAME;
-- A tie is rounded to the even number.
FUNCTION round (a float8) RETURNS float8 AS CASE WHEN abs(a - trunc(a)) = 0.5 THEN 2 * round(a / 2) ELSE round(a) END;
FUNCTION sign (a float8) RETURNS float8 AS CAST(sign(a) AS DOUBLE);
MACRO root(a) AS sqrt(CASE WHEN a < 0 THEN error('cannot take square root of a negative number') ELSE CAST(a AS DOUBLE) END);
OPERATOR |/, sqrt (a float8) RETURNS float8 AS root(a);
OPERATOR ||/ (a float8) RETURNS float8 AS cbrt(a);
FUNCTION ln (a float8) RETURNS float8 AS ln(positive(a));
FUNCTION log, log10 (a float8) RETURNS float8 AS log10(positive(a));
MACRO raised(a, b) AS
    CASE WHEN a = 0 AND b < 0 THEN error('zero raised to a negative power is undefined')
    WHEN a < 0 AND b <> floor(b) THEN error('a negative number raised to a non-integer power yields a complex result')
    ELSE pow(CAST(a AS DOUBLE), CAST(b AS DOUBLE)) END;
OPERATOR ^, power, pow (a float8, b float8) RETURNS float8 AS raised(a, b);

-- Decimals

OPERATOR +, - (a numeric, b numeric) RETURNS numeric(a, b) SAME;
OPERATOR +, - (a numeric) RETURNS numeric(a) SAME;
-- Scales add up in a product, which must keep enough integer digits.
OPERATOR * (a numeric SCALE <= 11, b numeric SCALE <= 11) RETURNS numeric(a + b) SAME;
OPERATOR * (a numeric SCALE <= 18, b numeric SCALE <= 4) RETURNS numeric(a + b) SAME;
OPERATOR * (a numeric SCALE <= 4, b numeric SCALE <= 18) RETURNS numeric(a + b) SAME;
OPERATOR * (a numeric, b numeric) RETURNS numeric AS
    CAST(marble_pg_multiply(CAST(a AS VARCHAR), CAST(b AS VARCHAR)) AS DECIMAL(38, 16));
-- These divisors have an exact reciprocal, and a product is much faster.
OPERATOR / (a numeric SCALE <= 10, b numeric IN ('2', '4', '5', '10', '100', '1000', '1000000', '2.0', '10.0', '100.0', '1000.0')) RETURNS numeric AS
    CAST(CAST(a AS DECIMAL(38, SCALE(a))) * decimal_division(1, b, 6) AS DECIMAL(38, 16));
-- DuckDB's exact division is faster, and needs room for the divisor's decimals among the dividend's digits.
OPERATOR / (a numeric SCALE <= 16, b numeric SCALE <= 4) RETURNS numeric AS
    CAST(decimal_division(CAST(a AS DECIMAL(SCALE(22 + a - b), SCALE(a))), CAST(b AS DECIMAL(38, SCALE(b))), 16) AS DECIMAL(38, 16));
OPERATOR / (a numeric, b numeric) RETURNS numeric AS quotient(a, b);
-- DuckDB would compute the remainder of wide decimals as a float.
MACRO remainder(a, b) AS CAST(a AS DECIMAL(38, SCALE(a, b))) % CAST(divisor(a, b) AS DECIMAL(38, SCALE(a, b)));
OPERATOR %, mod (a numeric, b numeric) RETURNS numeric(a, b) AS remainder(a, b);
FUNCTION div (a numeric, b numeric) RETURNS numeric(0) EVERYWHERE AS CAST(quotient(a - a % divisor(a, b), b) AS DECIMAL(38, 0));

OPERATOR @, abs (a numeric) RETURNS numeric(a) AS abs(a);
FUNCTION sign (a numeric) RETURNS numeric(0) AS CAST(sign(a) AS DECIMAL(1, 0));
FUNCTION ceil, ceiling, floor, round, trunc (a numeric) RETURNS numeric(0) SAME;
FUNCTION round (a numeric, n int4 LITERAL) RETURNS numeric(n) AS CAST(round(a, n) AS DECIMAL(38, SCALE(n)));
FUNCTION trunc (a numeric, n int4 LITERAL) RETURNS numeric(n) AS CAST(trunc(a, n) AS DECIMAL(38, SCALE(n)));
FUNCTION round, trunc (a numeric, n int4) RETURNS numeric(~a) SAME;
FUNCTION sqrt (a numeric) RETURNS numeric AS significant(root(a));
FUNCTION exp (a numeric) RETURNS numeric AS significant(exp(CAST(a AS DOUBLE)));
FUNCTION ln (a numeric) RETURNS numeric AS significant(ln(positive(a)));
FUNCTION log, log10 (a numeric) RETURNS numeric AS significant(log10(positive(a)));
FUNCTION log (base numeric, a numeric) RETURNS numeric AS significant(ln(positive(a)) / divisor(a, ln(positive(base))));
OPERATOR ^, power, pow (a numeric, b numeric) RETURNS numeric AS significant(raised(a, b));

MACRO bucket(a, low, high, n, inner) AS CAST(
    CASE WHEN a IS NULL THEN NULL WHEN n <= 0 THEN error('count must be greater than zero')
    WHEN low = high THEN error('lower bound cannot equal upper bound')
    WHEN low < high AND a < low OR low > high AND a > low THEN n - n
    WHEN low < high AND a >= high OR low > high AND a <= high THEN n + 1 ELSE floor(inner) + 1 END AS INTEGER);
FUNCTION width_bucket (a float8, low float8, high float8, n int4) RETURNS int4 EVERYWHERE AS
    bucket(a, low, high, n, n * (a - low) / (high - low));
FUNCTION width_bucket (a numeric, low numeric, high numeric, n int4) RETURNS int4 EVERYWHERE AS
    bucket(a, low, high, n, quotient((a - low) * CAST(n AS DECIMAL(38, 0)), high - low));

-- Casts

CAST (a float8) RETURNS numeric AS significant(a);
CAST (a float4) RETURNS numeric AS CAST(printf('%.6g', a) AS DECIMAL(38, 16));
CAST (a text) RETURNS numeric AS CAST(a AS DECIMAL(38, 16));
-- DuckDB would round a fraction.
FOR T IN (int2, int4, int8) CAST (a text) RETURNS T AS
    CAST(CASE WHEN regexp_matches(a, '[.eExXbB_]') THEN error('invalid input syntax for an integer: "' || a || '"') ELSE a END AS T);
-- DuckDB omits the zero before the point of a narrow decimal.
CAST (a numeric) RETURNS text AS CAST(CAST(a AS DECIMAL(38, SCALE(a))) AS VARCHAR);
CAST (a float8) RETURNS text AS marble_pg_float8_text(a);
CAST (a float4) RETURNS text AS marble_pg_float4_text(a);

-- Series

FOR T IN (int4, int8) FUNCTION generate_series (a T, b T, step T DEFAULT 1) RETURNS TABLE (_ T) AS
    SELECT CAST(marble_n AS T) FROM generate_series(a, b, step) AS marble_series(marble_n);
FOR T IN (int4, int8) FUNCTION generate_series (a T, b T, step T DEFAULT 1) RETURNS SETOF T AS CAST(generate_series(a, b, step) AS T[]);
FUNCTION generate_series (a numeric, b numeric, step numeric DEFAULT 1) RETURNS SETOF numeric(~a, step) AS
    list_transform(range(CAST(floor(quotient(b - a, step)) AS BIGINT) + 1), lambda marble_n: a + step * CAST(marble_n AS DECIMAL(19, 0)));
