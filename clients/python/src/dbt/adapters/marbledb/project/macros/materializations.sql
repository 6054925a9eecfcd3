{# dbt's own materializations swap relations by renaming them in a transaction. These replace them atomically instead. #}

{% materialization table, adapter='marbledb' %}
  {% set target = this.incorporate(type='table') %}
  {% set existing = marbledb_begin(target) %}
  {% call statement('main') %}{{ get_create_table_as_sql(false, target, sql) }}{% endcall %}
  {% do create_indexes(target) %}
  {{ return(marbledb_finish(target, existing)) }}
{% endmaterialization %}

{% materialization view, adapter='marbledb' %}
  {% set target = this.incorporate(type='view') %}
  {% set existing = marbledb_begin(target) %}
  {% call statement('main') %}{{ get_create_view_as_sql(target, sql) }}{% endcall %}
  {{ return(marbledb_finish(target, existing)) }}
{% endmaterialization %}

{% materialization incremental, adapter='marbledb' %}
  {% set target = this.incorporate(type='table') %}
  {% set strategy = adapter.get_incremental_strategy_macro(context, config.get('incremental_strategy') or 'default') %}
  {% set on_change = incremental_validate_on_schema_change(config.get('on_schema_change'), default='ignore') %}
  {% set existing = marbledb_begin(target) %}
  {% if existing is none or should_full_refresh() %}
    {% call statement('main') %}{{ get_create_table_as_sql(false, target, sql) }}{% endcall %}
    {% do create_indexes(target) %}
  {% else %}
    {% set staging = make_temp_relation(target) %}
    {% do run_query(get_create_table_as_sql(true, staging, sql)) %}
    {% set columns = process_schema_changes(on_change, staging, existing) or adapter.get_columns_in_relation(existing) %}
    {% call statement('main') %}
      {{ strategy({
        'target_relation': target,
        'temp_relation': staging,
        'unique_key': config.get('unique_key'),
        'dest_columns': columns,
        'incremental_predicates': config.get('predicates') or config.get('incremental_predicates'),
      }) }}
    {% endcall %}
    {% do adapter.drop_relation(staging) %}
  {% endif %}
  {{ return(marbledb_finish(target, existing)) }}
{% endmaterialization %}

{# Runs the pre-hooks, and drops a relation of another type. Returns the relation that exists then, or none. #}
{% macro marbledb_begin(target) %}
  {{ run_hooks(pre_hooks, inside_transaction=false) }}
  {{ run_hooks(pre_hooks, inside_transaction=true) }}
  {% set existing = load_cached_relation(target) %}
  {% if existing is not none and existing.type != target.type %}
    {% do adapter.drop_relation(existing) %}
    {{ return(none) }}
  {% endif %}
  {{ return(existing) }}
{% endmacro %}

{% macro marbledb_finish(target, existing) %}
  {% do apply_grants(target, config.get('grants'), should_revoke=should_revoke(existing, should_full_refresh())) %}
  {% do persist_docs(target, model) %}
  {{ run_hooks(post_hooks, inside_transaction=true) }}
  {% do adapter.commit() %}
  {{ run_hooks(post_hooks, inside_transaction=false) }}
  {{ return({'relations': [target]}) }}
{% endmacro %}
