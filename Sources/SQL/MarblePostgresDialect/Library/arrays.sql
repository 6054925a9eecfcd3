-- arrays
FUNCTION unnest (a element[]) RETURNS SETOF element AS a;
