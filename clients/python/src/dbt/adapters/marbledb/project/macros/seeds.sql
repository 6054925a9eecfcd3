{# A seed that is loaded again replaces its rows in a transaction, which the materialization commits. #}

{% macro marbledb__reset_csv_table(model, full_refresh, old_relation, agate_table) %}
  {% if not full_refresh %}
    {% call statement('begin') %}begin{% endcall %}
  {% endif %}
  {{ return(default__reset_csv_table(model, full_refresh, old_relation, agate_table)) }}
{% endmacro %}

{% macro marbledb__load_csv_rows(model, agate_table) %}
  {% set sql %}
    insert into {{ this.render() }} ({{ get_seed_column_quoted_csv(model, agate_table.column_names) }})
    values ({{ (['?'] * agate_table.column_names | length) | join(', ') }})
  {% endset %}
  {% do adapter.insert_rows(sql, agate_table) %}
  {{ return(sql) }}
{% endmacro %}

{% macro marbledb__get_binding_char() %}
  {{ return('?') }}
{% endmacro %}
