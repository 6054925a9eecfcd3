{# A comment in the view's query holds a fingerprint of its model, by which the next run detects a change. #}

{% materialization materialized_view, adapter='marbledb' %}
  {% set target = this.incorporate(type='materialized_view') %}
  {% set existing = marbledb_begin(target) %}
  {% do run_query(marbledb_header()) if config.get('sql_header') %}
  {% do get_assert_columns_equivalent(sql) if config.get('contract').enforced %}
  {% set dependents = adapter.dependents(existing) %}
  {% set fingerprint = adapter.fingerprint(sql, [marbledb_view_options(), config.get('indexes') or [], config.get('sql_header')]) %}
  {% set create = get_create_materialized_view_as_sql(target, fingerprint ~ '\n' ~ sql) %}
  {% set exists = existing is not none and existing.is_materialized_view %}
  {% set is_changed = not exists or not adapter.has_fingerprint(existing, fingerprint) %}
  {% set on_change = config.get('on_configuration_change') if exists and not should_full_refresh() else 'apply' %}
  {% set is_skipped = is_changed and on_change == 'continue' %}
  {# The messages are those of dbt's own materialization. #}
  {% set notice = "Configuration changes were identified and `on_configuration_change` was set to `%s` for `%s`" % (on_change, target) %}

  {% if is_changed and on_change == 'fail' %}
    {% do exceptions.raise_fail_fast_error(notice) %}
  {% elif is_skipped %}
    {% do exceptions.warn(notice) %}
  {% endif %}
  {# Rebuilding an unchanged view gives the same rows, which isn't worth rebuilding its dependents. #}
  {% if (is_changed and not is_skipped) or (should_full_refresh() and not dependents) %}
    {% do log('Applying ' ~ ('CREATE' if existing is none else 'REPLACE') ~ ' to: ' ~ target) %}
    {% if dependents and exists %}
      {% call dependents.try_following() %}
        {% call statement('main') %}{{ create }}{% endcall %}
      {% endcall %}
    {% endif %}
    {% if dependents and not dependents.has_followed %}
      {# A query that can't be maintained fails before anything is dropped. #}
      {% do run_query('explain ' ~ create) %}
      {% do marbledb_drop_dependents(dependents) %}
    {% endif %}
    {% if existing is none or exists %}
      {% if not dependents.has_followed %}
        {% call statement('main') %}{{ create }}{% endcall %}
      {% endif %}
      {# A replacement inherits the indexes, but the model and its hooks add their own. #}
      {% do dependents.drop_indexes() if exists %}
    {% else %}
      {# Release 0.4.0 can't rename a materialized view, so it isn't staged. #}
      {% call adapter.foreign_keys(existing).detached() %}
        {% call adapter.swap(target).rebuild() %}
          {% call statement('main') %}{{ create }}{% endcall %}
        {% endcall %}
      {% endcall %}
    {% endif %}
  {% else %}
    {% call statement('main') %}{{ refresh_materialized_view(target) }}{% endcall %}
  {% endif %}
  {% do create_indexes(target) if not is_skipped %}
  {% do marbledb_finish(target, existing) %}
  {{ return(marbledb_end(target)) }}
{% endmaterialization %}

{% macro marbledb_view_options() %}
  {% set options = [] %}
  {% for name in ['refresh', 'refresh_interval', 'freeze_after', 'retention', 'retention_column',
                  'keep_changes', 'keep_changes_bytes', 'compression', 'partition_by'] %}
    {% do options.append(name ~ ' = ' ~ adapter.quote_text(config.get(name) | string)) if config.get(name) is not none %}
  {% endfor %}
  {{ return('with (' ~ options | join(', ') ~ ')' if options else '') }}
{% endmacro %}

{% macro marbledb_drop_dependents(dependents, with_relation=false) %}
  {% do dependents.drop(model.unique_id, graph.nodes, selected_resources, with_relation) if dependents or with_relation %}
{% endmacro %}

{% macro marbledb__get_create_materialized_view_as_sql(relation, sql) %}
  {{ adapter.idempotent() }}
  create or replace materialized view {{ relation }} {{ marbledb_view_options() }} as (
    {{ sql }}
  )
{% endmacro %}

{% macro marbledb__refresh_materialized_view(relation) %}
  refresh materialized view {{ relation }}
{% endmacro %}

{# Without dbt's CASCADE, which could drop frozen buckets. #}
{% macro marbledb__drop_materialized_view(relation) %}
  {{ adapter.idempotent() }} drop materialized view if exists {{ relation.render() }}
{% endmacro %}
