"""dbt's materialized views, and the models that they read. python_tools.py runs these scenarios."""

import itertools
import json
import shlex
import shutil
from pathlib import Path

import recipes
from dbt.cli.main import dbtRunner

VIEW = "materialized_view"
TOTAL = "select sum(n)::int as n from {{ ref('base') }}"


class Project:
    """The manual's project, without its models, on an empty schema."""

    def __init__(self, db):
        self.db = db
        self.marks = itertools.count(1)
        db.sql("drop schema if exists analytics cascade")
        for folder in "models", "seeds":
            shutil.rmtree(folder, ignore_errors=True)
            Path(folder).mkdir()
        for block in recipes.blocks("dbt", "yaml")[:2]:
            Path(block.split()[1]).write_text(block)

    def model(self, name, kind, query, **options):
        Path(f"models/{name}.sql").write_text(f"{{{{ config({ {'materialized': kind, **options} }) }}}} {query}")

    def run(self, command="build", error=None):
        result = dbtRunner().invoke([*shlex.split(command), "--no-version-check"])
        assert result.success == (error is None), result.exception or command
        if error:
            assert any(error in (each.message or "") for each in result.result), error
        assert not [each for each in self.kinds() if "__dbt" in each]

    def kinds(self):
        query = "select table_name, table_type from information_schema.tables where table_schema = 'analytics'"
        return dict(each.values() for each in self.db.sql(query).to_pylist())

    def rows(self, name, columns="*"):
        return [tuple(x.values()) for x in self.db.sql(f"select {columns} from analytics.{name} order by all").to_pylist()]

    def identity(self, name):
        """Marks a materialized view with a unique option value, which a replacement loses, and returns that value."""
        if (mark := self.options(name).get("keep_changes")) is None:
            self.db.sql(f"alter table analytics.{name} set (keep_changes = '{next(self.marks)} hours')")
        return mark or self.options(name)["keep_changes"]

    def options(self, name):
        return next(each.get("options", {}) for each in self.db.tables() if each["name"] == f"analytics.{name}")

    def indexes(self, name):
        query = "select index_name from duckdb_indexes() where table_name = ? and index_name not like 'marble%'"
        return self.db.sql(query, [name])[0].to_pylist()


def the_recipe_runs(project):
    exec(recipes.blocks("Python tools", "python")[0], {})
    for block in recipes.blocks("dbt", "(?:yaml|sql)") + recipes.blocks("Materialized views", "sql"):
        Path(block.split()[1]).write_text(block)
    for command in "build", "build --full-refresh", "docs generate":
        project.run(command)
    assert project.rows("price_bands") == [(7, 1), (9, 1)]
    nodes = json.loads(Path("target/catalog.json").read_text())["nodes"]
    assert nodes["model.shop.price_bands"]["metadata"]["type"] == "MATERIALIZED VIEW"


def only_a_changed_model_is_replaced(project):
    project.db.sql("create table numbers as select 1 as n")
    options = {"refresh_interval": "1 day", "indexes": [{"columns": ["n"]}]}
    project.model("copy", VIEW, "select * from numbers", **options)
    project.run()
    first = project.identity("copy")
    project.db.sql("insert into numbers values (2)")
    project.model("copy", VIEW, "select *\n  from numbers -- all of them", **options)
    project.run()
    assert project.identity("copy") == first and project.rows("copy") == [(1,), (2,)]

    for choice, error in ("continue", None), ("fail", "was set to `fail`"):
        project.model("copy", VIEW, "select -n as n from numbers", on_configuration_change=choice)
        project.run(error=error)
    project.model("copy", VIEW, "select random() as n from numbers")
    project.run(error="refresh = 'full'")
    assert project.identity("copy") == first

    project.model("copy", VIEW, "select * from numbers", **options)
    project.run("run --full-refresh")
    assert project.identity("copy") != first
    project.db.sql("alter table numbers add column m int")
    project.run()
    assert project.rows("copy") == [(1, None), (2, None)] and len(project.indexes("copy")) == 1
    project.model("copy", VIEW, "select * from numbers", refresh="full", partition_by="*", keep_changes="1 hour")
    project.run()
    assert [(x["refresh"], x["refresh_interval_seconds"]) for x in project.db.materialized_views()] == [("full", 1)]
    (table,) = (each for each in project.db.tables() if each["name"] == "analytics.copy")
    assert table["partition_by"] is not None and "keep_changes" in table["options"] and not project.indexes("copy")


def a_model_changes_its_kind_and_survives_a_failure(project):
    project.model("base", "table", "select 1 as n")
    project.model("top", VIEW, "from {{ ref('middle') }}")
    types = {"view": "VIEW", VIEW: "MATERIALIZED VIEW"}
    for step, kind in enumerate(["table", VIEW, VIEW, "view", VIEW, "incremental"]):
        if step:
            project.model("middle", kind, "select missing from {{ ref('base') }}")
            project.run(error="missing")
            assert project.rows("middle") == project.rows("top") == [(step,)]
        project.model("middle", kind, f"select n + {step} as n from {{{{ ref('base') }}}}")
        project.run()
        assert project.kinds()["middle"] == types.get(kind, "BASE TABLE") and project.rows("top") == [(step + 1,)]
    project.model("middle", VIEW, "select ('x' || n)::int as n from {{ ref('base') }}")
    project.run(error="x1")
    assert project.kinds()["middle"] == "BASE TABLE" and project.rows("middle") == [(6,)]


def upstream_models_are_rebuilt(project):
    options = {"indexes": [{"columns": ["n"], "unique": True}], "post_hook": "create index hooked on {{ this }} (m)"}
    project.model("base", "table", "select 1 as n, 0 as m", **options)
    project.model("middle", "view", TOTAL)
    project.model("top", VIEW, "from {{ ref('middle') }}")
    project.model("summit", VIEW, "from {{ ref('top') }}")
    project.run()
    first = project.identity("top")
    project.model("base", "table", "select 2 as n, 0 as m, 'new' as note", **options)
    project.run()
    assert project.identity("top") == first and project.rows("summit") == [(2,)]
    assert project.rows("base") == [(2, 0, "new")] and len(project.indexes("base")) == 2

    project.model("base", "table", "select 3.0 as n")
    project.run("run --exclude summit", error="--select base+")
    project.db.sql("create materialized view outside as from analytics.top")
    project.run(error="outside")
    assert project.identity("top") == first and project.rows("summit") == [(2,)]
    project.db.sql("drop materialized view outside")
    project.run()
    assert project.rows("summit") == [(3,)]
    project.model("middle", "view", f"{TOTAL} where n > 3")
    project.run()
    assert project.rows("summit") == [(None,)]
    reader = project.identity("summit")
    project.model("top", VIEW, "select coalesce(n, 0) as n from {{ ref('middle') }}")
    project.run("run --select top")
    assert project.identity("summit") == reader and project.rows("summit") == [(0,)]
    project.model("top", VIEW, "select 5 as other from {{ ref('middle') }}")
    project.run()
    assert project.rows("summit", "other") == [(5,)]


def a_table_with_a_contract_is_replaced_if_its_constraints_change(project):
    project.model("top", VIEW, TOTAL)
    identities = []
    for n, limit in (1, 5), (2, 5), (7, 9):
        rules = [{"type": "primary_key"}, {"type": "check", "expression": f"n < {limit}"}]
        columns = [{"name": "n", "data_type": "integer", "constraints": rules}]
        Path("models/base.yml").write_text(json.dumps({"models": [{"name": "base", "columns": columns}]}))
        project.model("base", "table", f"select {n} as n", contract={"enforced": True})
        project.run()
        assert project.rows("top") == [(n,)]
        identities.append(project.identity("top"))
    assert identities[0] == identities[1] != identities[2]


def seeds_are_reloaded(project):
    project.model("top", VIEW, TOTAL)
    for n, command in enumerate(["build", "seed", "seed --full-refresh"], start=2):
        Path("seeds/base.csv").write_text(f"n\n{n}\n")
        project.run(command)
        project.db.refresh("analytics.top")
        assert project.rows("top") == [(n,)]
    Path("seeds/base.csv").write_text("name,n\na,9\n")
    project.run("seed --full-refresh", error="dbt build --select base+")
    project.run("build --full-refresh")
    assert project.rows("top") == [(9,)]


def frozen_buckets_are_never_lost(project):
    daily = "select date_trunc('day', taken) as day, max(n) as n from {{ ref('base') }} group by all"
    project.model("base", "table", "select timestamp '2020-01-01' as taken, 1 as n")
    project.model("daily", VIEW, daily, freeze_after="7 days")
    project.run()
    project.model("base", "table", "select timestamp '2200-01-01' as taken, 2 as n")
    for command in "run", "run --full-refresh":
        project.run(command)
        assert project.rows("daily", "n") == [(1,), (2,)]
    for kind in "table", "view", "incremental", VIEW:
        project.model("daily", kind, daily)
        project.run("run --full-refresh", error="frozen buckets")
    project.model("base", "table", "select timestamp '2200-01-01' as taken, 2.5 as n")
    project.run(error="frozen buckets of analytics.daily")
    assert project.rows("daily", "n") == [(1,), (2,)]


def a_rollup_has_the_retention_of_its_model(project):
    daily = "select taken::date as day, count(*) as n from {{ ref('base') }} group by all"
    project.model("base", "table", "select timestamp '2200-01-01' as taken")
    for period in "30 days", "60 days":
        project.model("daily", VIEW, daily, freeze_after="7 days", retention=period)
        project.run()
        assert project.options("daily")["retention"] == period


def views_read_every_kind_of_model_also_in_an_empty_run(project):
    project.model("base", "incremental", "select 1 as n")
    project.model("middle", "ephemeral", "select b.n from {{ ref('base') }} as b")
    project.model("Top", VIEW, "select sum(n)::int as n from {{ ref('middle') }} -- a comment")
    for command, total in ("build --empty", None), ("build", 2), ("build", 3), ("build --full-refresh", 1):
        project.run(command)
        assert project.rows("top") == [(total,)], command


SCENARIOS = [
    views_read_every_kind_of_model_also_in_an_empty_run,
    the_recipe_runs,
    only_a_changed_model_is_replaced,
    a_model_changes_its_kind_and_survives_a_failure,
    upstream_models_are_rebuilt,
    a_table_with_a_contract_is_replaced_if_its_constraints_change,
    seeds_are_reloaded,
    frozen_buckets_are_never_lost,
    a_rollup_has_the_retention_of_its_model,
]
