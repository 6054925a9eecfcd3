{# A seed that is loaded again replaces its rows in a transaction. A full refresh loads a new table before it drops the old. #}

{% materialization seed, adapter='marbledb' %}
  {% set target = this.incorporate(type='table') %}
  {% set rows = load_agate_table() %}
  {% do store_result('agate_table', response='OK', agate_table=rows) %}
  {% set existing = marbledb_begin(target) %}
  {% if existing is not none and existing.is_view %}
    {% do exceptions.raise_compiler_error("Cannot seed to '" ~ existing ~ "', it is a view") %}
  {% endif %}
  {% set declared = config.get('column_types') or {} %}
  {% if existing is none or should_full_refresh() %}
    {% call(relation) marbledb_replace(target, existing, is_one_statement=false) %}
      {% set columns = [] %}
      {% for name, type in adapter.seed_types(rows, declared).items() %}
        {% do columns.append(adapter.quote_seed_column(name, config.get('quote_columns')) ~ ' ' ~ type) %}
      {% endfor %}
      {% do run_query(adapter.idempotent() ~ ' create or replace table ' ~ relation ~ ' (' ~ columns | join(', ') ~ ')') %}
      {% do adapter.insert_rows(marbledb_seed_insert(relation, model, rows), rows) %}
    {% endcall %}
  {% else %}
    {% do adapter.check_seed(existing, rows, declared) %}
    {% do reset_csv_table(model, false, existing, rows) %}
    {% do load_csv_rows(model, rows) %}
    {% do marbledb_finish(target, existing) %}
  {% endif %}
  {% set code = 'CREATE' if should_full_refresh() else 'INSERT' %}
  {% call noop_statement('main', code ~ ' ' ~ rows.rows | length, code, rows.rows | length) %}
    {{ marbledb_seed_insert(target, model, rows) }}
  {% endcall %}
  {{ return(marbledb_end(target)) }}
{% endmaterialization %}

{% macro marbledb__reset_csv_table(model, full_refresh, old_relation, agate_table) %}
  {% if not full_refresh %}
    {% call statement('begin') %}begin{% endcall %}
  {% endif %}
  {{ return(default__reset_csv_table(model, full_refresh, old_relation, agate_table)) }}
{% endmacro %}

{% macro marbledb__load_csv_rows(model, agate_table) %}
  {% set sql = marbledb_seed_insert(this, model, agate_table) %}
  {% do adapter.insert_rows(sql, agate_table) %}
  {{ return(sql) }}
{% endmacro %}

{% macro marbledb_seed_insert(relation, model, agate_table) %}
  insert into {{ relation.render() }} ({{ get_seed_column_quoted_csv(model, agate_table.column_names) }})
  values ({{ (['?'] * agate_table.column_names | length) | join(', ') }})
{% endmacro %}

{% macro marbledb__get_binding_char() %}
  {{ return('?') }}
{% endmacro %}
