{# The cross-database functions whose defaults aren't valid in DuckDB's dialect, or have another meaning in it. #}

{% macro marbledb__current_timestamp() -%}
  now()
{%- endmacro %}

{% macro marbledb__current_timestamp_in_utc_backcompat() -%}
  (current_timestamp at time zone 'utc')::timestamp
{%- endmacro %}

{% macro marbledb__snapshot_get_time() -%}
  now()::timestamp
{%- endmacro %}

{% macro marbledb__snapshot_string_as_time(timestamp) -%}
  '{{ timestamp }}'::timestamp
{%- endmacro %}

{% macro marbledb__type_float() -%}
  double
{%- endmacro %}

{% macro marbledb__date(year, month, day) -%}
  date '{{ modules.datetime.date(year, month, day).isoformat() }}'
{%- endmacro %}

{# DuckDB doesn't choose among a function's temporal types for a string literal. Other expressions keep their types. #}
{% macro marbledb_temporal(expression) -%}
  {%- set text = expression | string | trim -%}
  {%- if modules.re.fullmatch("(?i)'[^']*'|null", text) -%}
    {{ text }}::{{ 'timestamptz' if modules.re.search(':[0-9.]+ ?[-+A-Za-z]', text) else 'timestamp' }}
  {%- else -%}
    ({{ expression }})
  {%- endif -%}
{%- endmacro %}

{% macro marbledb__date_trunc(datepart, date) -%}
  date_trunc('{{ datepart }}', {{ marbledb_temporal(date) }})
{%- endmacro %}

{# An interval can be multiplied by a double, but not by an integer of more than 32 bits. #}
{% macro marbledb__dateadd(datepart, interval, from_date_or_timestamp) -%}
  ({{ marbledb_temporal(from_date_or_timestamp) }} + ({{ interval }})::double * interval '1 {{ datepart }}')
{%- endmacro %}

{# Counts the boundaries crossed. Weeks begin on Sunday, as with dbt's adapter for PostgreSQL; DuckDB's begin on Monday. #}
{% macro marbledb__datediff(first_date, second_date, datepart) -%}
  date_diff('{{ datepart }}'
  {%- for each in (first_date, second_date) -%}
    {%- if datepart | lower in ('week', 'weeks', 'w') -%}
      , date_trunc('week', {{ marbledb_temporal(each) }}::timestamp + interval '1 day')
    {%- else -%}
      , {{ marbledb_temporal(each) }}::timestamp
    {%- endif -%}
  {%- endfor -%}
  )
{%- endmacro %}

{% macro marbledb__safe_cast(field, type) -%}
  try_cast({{ field }} as {{ type }})
{%- endmacro %}

{% macro marbledb__listagg(measure, delimiter_text, order_by_clause, limit_num) -%}
  {%- set values -%}array_agg({{ measure }} {{ order_by_clause or '' }}){%- endset -%}
  array_to_string({{ '(' ~ values ~ ')[1:' ~ limit_num ~ ']' if limit_num else values }}, {{ delimiter_text }})
{%- endmacro %}
