"""Exact arithmetic in DuckDB's dialect, for the libraries that generate SQL."""

PRECISION = 38
#: For a decimal without a scale. The scales of factors add up, so more would leave a product few digits before the point.
SCALE = 9


def floor_division(left: str, right: str, *, has_decimals: bool) -> str:
    """Rounds down, as Python does. DuckDB's / converts to doubles, and its // rounds integers toward zero."""
    left, right = f"({left})", f"({right})"
    if has_decimals:
        # The exact remainder of the estimate supplies the digits that a double lacks.
        estimate = f"CAST({left} / {right} AS DECIMAL({PRECISION}, 0))"
        quotient = f"({estimate} + CAST(({left} - {estimate} * {right}) / {right} AS DECIMAL({PRECISION}, 0)))"
        remainder = f"{left} - {quotient} * {right}"
    else:
        # This also holds if an operand of an unknown type is no integer.
        remainder = f"{left} % {right}"
        quotient = f"round(({left} - {remainder}) // {right})"
    return f"({quotient} - CAST(sign({remainder}) * sign({right}) < 0 AS INTEGER))"
