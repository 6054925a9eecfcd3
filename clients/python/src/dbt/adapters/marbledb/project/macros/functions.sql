{# The cross-database functions whose defaults aren't valid in DuckDB's dialect. #}

{% macro marbledb__current_timestamp() -%}
  now()
{%- endmacro %}

{% macro marbledb__snapshot_get_time() -%}
  now()::timestamp
{%- endmacro %}

{% macro marbledb__snapshot_string_as_time(timestamp) -%}
  '{{ timestamp }}'::timestamp
{%- endmacro %}

{% macro marbledb__dateadd(datepart, interval, from_date_or_timestamp) -%}
  (({{ from_date_or_timestamp }}) + ({{ interval }}) * interval '1 {{ datepart }}')
{%- endmacro %}

{% macro marbledb__datediff(first_date, second_date, datepart) -%}
  date_diff('{{ datepart }}', ({{ first_date }})::timestamp, ({{ second_date }})::timestamp)
{%- endmacro %}

{% macro marbledb__safe_cast(field, type) -%}
  try_cast({{ field }} as {{ type }})
{%- endmacro %}

{% macro marbledb__listagg(measure, delimiter_text, order_by_clause, limit_num) -%}
  {%- set values -%}array_agg({{ measure }} {{ order_by_clause or '' }}){%- endset -%}
  array_to_string({{ '(' ~ values ~ ')[1:' ~ limit_num ~ ']' if limit_num else values }}, {{ delimiter_text }})
{%- endmacro %}
