{# The incremental strategies. Each is one statement, and therefore atomic. #}

{% macro marbledb__get_incremental_default_sql(arguments) %}
  {{ return(get_incremental_delete_insert_sql(arguments)) }}
{% endmacro %}

{# Each new row is inserted, because its key columns here are null. Each distinct key deletes the rows that match it. #}
{% macro marbledb__get_delete_insert_merge_sql(target, source, unique_key, dest_columns, incremental_predicates) %}
  {% if not unique_key %}
    {{ return(get_insert_into_sql(target, source, dest_columns)) }}
  {% endif %}
  {% set keys = [unique_key] if unique_key is string else unique_key %}
  merge into {{ target }} as DBT_INTERNAL_DEST
  using (
    select true as dbt_is_new {%- for column in dest_columns %}, {{ column.quoted }} as dbt_value_{{ loop.index }}{% endfor %}
    from {{ source }}
    union all by name
    select distinct false as dbt_is_new {%- for key in keys %}, {{ key }} as dbt_key_{{ loop.index }}{% endfor %}
    from {{ source }}
  ) as DBT_INTERNAL_SOURCE
  on {% for key in keys %}{{ "and " if not loop.first }}({{ key }}) = dbt_key_{{ loop.index }} {% endfor %}
    {% for predicate in incremental_predicates or [] %}and ({{ predicate }}) {% endfor %}
  when matched then delete
  when not matched and dbt_is_new then insert ({{ dest_columns | map(attribute='quoted') | join(', ') }})
    values ({% for column in dest_columns %}dbt_value_{{ loop.index }}{{ ", " if not loop.last }}{% endfor %})
{% endmacro %}
