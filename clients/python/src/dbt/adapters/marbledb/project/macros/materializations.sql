{# dbt's own materializations rely on a transaction around their definitions. These keep the previous relation without one. #}

{% materialization table, adapter='marbledb' %}
  {% set target = this.incorporate(type='table') %}
  {% do marbledb_replace_table(target, marbledb_begin(target)) %}
  {{ return(marbledb_end(target)) }}
{% endmaterialization %}

{% materialization view, adapter='marbledb' %}
  {% set target = this.incorporate(type='view') %}
  {% call(relation) marbledb_replace(target, marbledb_begin(target), is_one_statement=true) %}
    {% call statement('main') %}{{ get_create_view_as_sql(relation, sql) }}{% endcall %}
  {% endcall %}
  {{ return(marbledb_end(target)) }}
{% endmaterialization %}

{% materialization incremental, adapter='marbledb' %}
  {% set target = this.incorporate(type='table') %}
  {% set strategy = adapter.get_incremental_strategy_macro(context, config.get('incremental_strategy') or 'default') %}
  {% set on_change = incremental_validate_on_schema_change(config.get('on_schema_change'), default='ignore') %}
  {# The model was compiled before a backup could be recovered. #}
  {% set selects_all = not is_incremental() %}
  {% set existing = marbledb_begin(target) %}
  {% if existing is none or selects_all %}
    {% do marbledb_replace_table(target, existing) %}
  {% else %}
    {% set staging = make_temp_relation(target) %}
    {% do run_query(get_create_table_as_sql(true, staging, sql)) %}
    {% if on_change == 'sync_all_columns' %}
      {# Columns are dropped last, so that a failure doesn't lose their values. #}
      {% set changes = check_for_schema_changes(staging, existing) %}
      {% set columns, removed = changes['source_columns'], changes['target_not_in_source'] %}
      {% do sync_column_schemas(on_change, existing, dict(changes, target_not_in_source=[])) %}
    {% else %}
      {% set columns = process_schema_changes(on_change, staging, existing) or adapter.get_columns_in_relation(existing) %}
      {% set removed = [] %}
    {% endif %}
    {% call statement('main') %}
      {{ strategy({
        'target_relation': target,
        'temp_relation': staging,
        'unique_key': config.get('unique_key'),
        'dest_columns': columns,
        'incremental_predicates': config.get('predicates') or config.get('incremental_predicates'),
      }) }}
    {% endcall %}
    {% do alter_relation_add_remove_columns(existing, none, removed) %}
    {% do adapter.drop_relation(staging) %}
    {% do marbledb_finish(target, existing) %}
  {% endif %}
  {{ return(marbledb_end(target)) }}
{% endmaterialization %}

{# Runs the pre-hooks. Returns the relation that exists then, or none. #}
{% macro marbledb_begin(target) %}
  {% do adapter.swap(target).recover(is_rebuilt=model.resource_type == 'seed') %}
  {{ run_hooks(pre_hooks, inside_transaction=false) }}
  {{ run_hooks(pre_hooks, inside_transaction=true) }}
  {{ return(load_cached_relation(target)) }}
{% endmacro %}

{% macro marbledb_replace_table(target, existing) %}
  {% call(relation) marbledb_replace(target, existing, is_one_statement=not config.get('contract').enforced) %}
    {% call statement('main') %}{{ get_create_table_as_sql(false, relation, sql) }}{% endcall %}
  {% endcall %}
{% endmacro %}

{# The body of the call creates the relation that it is given. Where one statement can replace the target, it does. #}
{% macro marbledb_replace(target, existing, is_one_statement) %}
  {% set create = caller %}
  {% call adapter.foreign_keys(existing).detached() %}
    {% do marbledb_replace_unreferenced(target, existing, is_one_statement, create) %}
  {% endcall %}
{% endmacro %}

{% macro marbledb_replace_unreferenced(target, existing, is_one_statement, create) %}
  {% set swap = adapter.swap(target) %}
  {% set has_indexes = target.is_table and config.get('indexes') %}
  {% set changes_type = existing is not none and existing.type != target.type %}
  {% set dependents = adapter.dependents(existing) %}
  {% if is_one_statement and not changes_type and not dependents and (existing is none or not has_indexes) %}
    {% do create(target) %}
    {% do create_indexes(target) if has_indexes %}
  {% else %}
    {% set staged = namespace(is_applied=false) %}
    {% call swap.stage() %}
      {% do create(swap.staging) %}
      {% do create_indexes(swap.staging) if has_indexes %}
      {% set staged.is_applied = dependents and dependents.update_in_place(swap.staging) %}
      {% if existing is not none and not staged.is_applied %}
        {# Release 0.4.0 can't rename a materialized view to a backup. #}
        {% do marbledb_drop_dependents(dependents, with_relation=existing.is_materialized_view) %}
      {% endif %}
    {% endcall %}
    {% if staged.is_applied %}
      {% do adapter.drop_relation(swap.staging) %}
      {% do create_indexes(target) if has_indexes %}
    {% elif target.is_view and not changes_type %}
      {% do adapter.drop_relation(swap.staging) %}
      {% do run_query(get_create_view_as_sql(target, sql)) %}
    {% elif is_one_statement and not changes_type %}
      {# The rows are known to satisfy the indexes, and unlike two renames, a copy is atomic. #}
      {% do run_query(adapter.idempotent() ~ ' create or replace table ' ~ target ~ ' as from ' ~ swap.staging) %}
      {% do adapter.drop_relation(swap.staging) %}
      {% do create_indexes(target) %}
    {% else %}
      {% call swap.publish() %}
        {# A view may have been valid only because it reads the table that it replaces. #}
        {% do adapter.get_column_schema_from_query(target.render()) if target.is_view %}
        {% do marbledb_finish(target, none) if changes_type %}
      {% endcall %}
    {% endif %}
  {% endif %}
  {# A previous table is dropped before the hooks run, because it has the names of the indexes that they create. #}
  {% do marbledb_finish(target, existing) if not changes_type %}
{% endmacro %}

{% macro marbledb_finish(target, existing) %}
  {% do adapter.foreign_keys(target).declare(model) if target.is_table and config.get('contract').enforced %}
  {% do apply_grants(target, config.get('grants'), should_revoke=should_revoke(existing, should_full_refresh())) %}
  {% do persist_docs(target, model) %}
  {{ run_hooks(post_hooks, inside_transaction=true) }}
  {% do adapter.commit() %}
{% endmacro %}

{% macro marbledb_end(target) %}
  {{ run_hooks(post_hooks, inside_transaction=false) }}
  {{ return({'relations': [target]}) }}
{% endmacro %}
