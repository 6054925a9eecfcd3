"""What dbt's own test suite doesn't cover, with its fixtures. python_tools.py runs these tests."""

import datetime
import json
from decimal import Decimal
from pathlib import Path

import marbledb
import pytest
from dbt.tests.util import run_dbt, run_dbt_and_capture, write_file


@pytest.fixture(scope="class")
def dbt_profile_target():
    return {"type": "marbledb", "nodes": "localhost:5001", "threads": 4}


def rows(project, query):
    return project.run_sql(query, fetch="all")


class TestDates:
    def test_weeks_begin_on_sunday_and_literals_keep_their_offsets(self, project):
        model = """
            with days as (select date '1969-12-24' + range::int as d from range(16))
            select a.d as a, b.d as b, {{ datediff('a.d', 'b.d', 'week') }} as weeks,
              {{ dateadd('millisecond', 1790000000001, "'1970-01-01'") }} as added,
              {{ last_day("'2024-02-03'", 'quarter') }} as last,
              {{ datediff("'2026-01-01 00:00:00+02:00'", "'2026-01-01 00:00:00Z'", 'hour') }} as hours
            from days a, days b"""
        write_file(model, "models", "dates.sql")
        run_dbt(["run"])
        found = rows(project, "from {schema}.dates")
        added = datetime.datetime(1970, 1, 1) + datetime.timedelta(milliseconds=1790000000001)
        assert {each[3:] for each in found} == {(added, datetime.date(2024, 3, 31), 2)}
        assert [each[2] for each in found] == [b.toordinal() // 7 - a.toordinal() // 7 for a, b, *_ in found]


class TestSeedValues:
    @pytest.fixture(scope="class")
    def project_config_update(self):
        return {"seeds": {"+column_types": {"rate": "numeric", "ratio": "float"}}}

    def test_no_number_is_rounded(self, project):
        values = 1, 2**70 + 1, Decimal("1234567890123456.789"), 1e-300, Decimal("0.000123"), 0.1 + 0.2
        text = f"n,id,amount,tiny,rate,ratio\n{','.join(map(str, values))}\n"
        write_file(text, "seeds", "numbers.csv")
        run_dbt(["seed"])
        write_file(text.replace("\n1,", "\n1.5,"), "seeds", "numbers.csv")
        assert "--full-refresh" in run_dbt(["seed"], expect_pass=False)[0].message
        assert rows(project, "from {schema}.numbers") == [values]
        run_dbt(["seed", "--full-refresh"])
        assert rows(project, "from {schema}.numbers") == [(1.5, *values[1:])]


UNIQUE = "indexes=[{'columns': ['id'], 'unique': true}]"


def model(kind, query, options=""):
    return f"{{{{ config(materialized='{kind}', {options}) }}}} {query}"


class TestFailedRuns:
    #: The first word of a name is the type of the previous relation.
    FILES = {
        **{
            f"models/{old}_to_{new}.sql": model(new, "select misspelled")
            for old in ("table", "view")
            for new in ("table", "view", "incremental")
        },
        "models/table_cycle.sql": model("view", "from {{ this }}"),
        "models/table_hook.sql": model("view", "select 2 as id", "post_hook='select misspelled'"),
        "models/view_hook.sql": model("table", "select 2 as id", "post_hook='select misspelled'"),
        "models/table_index.sql": model("table", "select 2 as id from range(2)", UNIQUE),
        "models/view_index.sql": model("table", "select 2 as id from range(2)", UNIQUE),
        "models/table_killed.sql": model("incremental", "select misspelled"),
        "seeds/table_seed.csv": "id\nnone\n",
        "seeds/view_seed.csv": "id\n2\n",
        **{
            f"snapshots/{old}_snapshot.sql": f"{{% snapshot {old}_snapshot %}}"
            + model("snapshot", "select misspelled {% endsnapshot %}", "unique_key='id', strategy='check', check_cols='all'")
            for old in ("table", "view")
        },
    }

    @pytest.fixture(scope="class")
    def project_config_update(self):
        return {"seeds": {"+column_types": {"id": "int"}}}

    def test_the_previous_relation_remains(self, project):
        kinds = {Path(each).stem: Path(each).stem.partition("_")[0] for each in self.FILES}
        for path, text in self.FILES.items():
            write_file(text, path)
        for name, kind in kinds.items():
            project.run_sql(f"create {kind} {{schema}}.{name} as select 1 as id")
        project.run_sql("alter table {schema}.table_killed rename to table_killed__dbt_backup")
        for options in [], ["--full-refresh"]:
            results = run_dbt(["build", *options], expect_pass=False)
            assert {each.node.name: each.status for each in results} == dict.fromkeys(kinds, "error")
            assert project.get_tables_in_schema() == kinds
            for name in kinds:
                assert rows(project, f"from {{schema}}.{name}") == [(1,)], name


class TestKilledRuns:
    @pytest.fixture(scope="class")
    def project_config_update(self):
        return {"seeds": {"+column_types": {"id": "int"}}}

    def test_the_backup_replaces_an_unvalidated_view_or_an_unloaded_seed(self, project):
        write_file(model("view", "from {{ this }}"), "models", "cyclic.sql")
        write_file("id\nnone\n", "seeds", "seeded.csv")
        project.run_sql("""
            create table {schema}.cyclic as select 1 as id;
            create view {schema}.cyclic__dbt_new as from {schema}.cyclic;
            alter table {schema}.cyclic rename to cyclic__dbt_backup;
            alter view {schema}.cyclic__dbt_new rename to cyclic;
            create table {schema}.seeded__dbt_backup as select 1 as id;
            create table {schema}.seeded (id int)""")
        run_dbt(["build", "--full-refresh"], expect_pass=False)
        assert project.get_tables_in_schema() == {"cyclic": "table", "seeded": "table"}
        assert rows(project, "from {schema}.cyclic, {schema}.seeded") == [(1, 1)]


class TestOverriddenSeedMacros:
    def test_they_create_and_load_the_table(self, project):
        macros = """
            {% macro create_csv_table(model, rows) %}
              {% call statement('_') %}create table {{ this }} (id int, added int default 7){% endcall %}
            {% endmacro %}
            {% macro marbledb__load_csv_rows(model, rows) %}
              {% do run_query('insert into ' ~ this ~ ' (id) values (' ~ 2 * rows[0][0] ~ ')') %}
            {% endmacro %}"""
        write_file(macros, "macros", "seeds.sql")
        write_file("id\n1\n", "seeds", "seeded.csv")
        for options in [], ["--full-refresh"]:
            run_dbt(["seed", *options])
            assert rows(project, "from {schema}.seeded") == [(2, 7)]


class TestFailedSchemaChange:
    def test_a_removed_column_keeps_its_values(self, project):
        project.run_sql("create table {schema}.synced as select 'a' as id, 5 as removed")
        write_file(model("incremental", "select 2 as id", "on_schema_change='sync_all_columns'"), "models", "synced.sql")
        run_dbt(["run"], expect_pass=False)
        assert rows(project, "from {schema}.synced") == [("a", 5)]


class TestReplacedIndexes:
    @pytest.fixture(scope="class")
    def project_config_update(self):
        return {"seeds": {"+indexes": [{"columns": ["id"], "unique": True}]}}

    def test_the_new_table_has_its_index(self, project):
        write_file("id\n1\n", "seeds", "seeded.csv")
        write_file(model("table", "select 1 as id", UNIQUE), "models", "built.sql")
        for _ in range(2):
            run_dbt(["build", "--full-refresh"])
        assert project.get_tables_in_schema() == {"seeded": "table", "built": "table"}
        for name in "seeded", "built":
            with pytest.raises(marbledb.IntegrityError):
                project.run_sql(f"insert into {{schema}}.{name} values (1)")


class TestDispatch:
    @pytest.fixture(scope="class")
    def packages(self):
        return {"packages": [{"local": "library"}]}

    def test_a_duckdb_macro_ranks_between_ours_and_the_default(self, project):
        Path("library/macros").mkdir(parents=True)
        write_file("name: library", "library", "dbt_project.yml")
        names = "marbledb__a duckdb__a default__a duckdb__b default__b postgres__c default__c".split()
        write_file("".join(f"{{% macro {x}() %}}'{x}'{{% endmacro %}}" for x in names), "library", "macros", "all.sql")
        calls = ", ".join(f"{{{{ adapter.dispatch('{each}', 'library')() }}}} as {each}" for each in "abc")
        write_file(f"select {calls}", "models", "chosen.sql")
        run_dbt(["deps"])
        run_dbt(["run"])
        assert rows(project, "from {schema}.chosen") == [("marbledb__a", "duckdb__b", "default__c")]


def contract(name, kind, *rules, query="select 1::bigint as id", constraints=()):
    """Writes a model whose only column has these constraints."""
    columns = [{"name": "id", "data_type": "bigint", "constraints": rules}]
    write_file(json.dumps({"models": [{"name": name, "columns": columns, "constraints": constraints}]}), f"models/{name}.yml")
    write_file(model(kind, query, "contract={'enforced': true}, on_schema_change='fail'"), f"models/{name}.sql")


def reference(parent, **options):
    return {"type": "foreign_key", "to": f"ref('{parent}')", "to_columns": ["id"], **options}


def foreign_keys(project, columns="table_name, referenced_table"):
    assert not [each for each in project.get_tables_in_schema() if "__dbt" in each]
    return rows(project, f"select {columns} from marble_foreign_keys() where schema_name = '{{schema}}' order by all")


KEY = {"type": "primary_key"}


class TestForeignKeys:
    def test_they_survive_the_replacement_of_either_table(self, project):
        own = {"type": "foreign_key", "expression": f"{project.test_schema}.parent (id) not enforced"}
        contract("parent", "table", KEY, own)
        contract("child", "table", reference("parent"), query="select 7::bigint as id")
        contract("facts", "incremental", constraints=[reference("parent", name="Named", columns=["id"])])
        expected = [("child", "parent"), ("facts", "parent"), ("parent", "parent")]
        for options in [], [], ["--select", "parent"], ["--full-refresh"]:
            assert "Skipped" not in run_dbt_and_capture(["run", *options])[1]
            assert foreign_keys(project) == expected
        assert ("Named",) in foreign_keys(project, "constraint_name") and rows(project, "from {schema}.child") == [(7,)]

        contract("parent", "table", KEY, own, query="select 1::bigint as id from range(2)")
        run_dbt(["run"], expect_pass=False)
        assert foreign_keys(project) == expected

        contract("parent", "view")
        assert "Skipped foreign key" in run_dbt_and_capture(["run", "--select", "parent"])[1]
        assert foreign_keys(project) == []


class TestForeignKeysToOtherRelations:
    @pytest.fixture(scope="class")
    def project_config_update(self):
        hook = "{% if flags.FULL_REFRESH %} alter table {{ this }} add primary key (id) {% endif %}"
        return {"seeds": {"+post-hook": hook}}

    def test_a_parent_can_get_its_key_from_a_hook(self, project):
        write_file("id\n1\n", "seeds", "seeded.csv")
        hook = "post_hook='alter table {{ this }} add primary key (id)'"
        write_file(model("table", "select 1::bigint as id", hook), "models", "hooked.sql")
        contract("child", "incremental", reference("seeded"), reference("hooked"))
        for options in ["--full-refresh"], ["--full-refresh", "--exclude", "child"], []:
            run_dbt(["build", *options])
            assert foreign_keys(project) == [("child", "hooked"), ("child", "seeded")]
        contract("child", "incremental", reference("seeded"))
        run_dbt(["run"])
        assert foreign_keys(project) == [("child", "seeded")]


class TestConcurrentForeignKeys:
    def test_a_child_adds_and_removes_a_key_while_its_parent_is_replaced(self, project):
        names = "parent", "parent__dbt_new", "child"
        for name in names:
            project.run_sql(f"create table {{schema}}.{name} (id int primary key)")
        adapter = project.adapter
        parent, _, child = (adapter.Relation.create("memory", project.test_schema, each, "table") for each in names)

        def declare(*keys):
            adapter.foreign_keys(child).declare({"columns": {}, "constraints": keys})

        def build():
            declare({"type": "foreign_key", "columns": ["id"], "expression": str(parent)})
            adapter.swap(parent).publish(str)

        for step, expected in (build, [("child", "parent")]), (declare, []):
            with adapter.connection_named("test"):
                adapter.foreign_keys(parent).detached(step)
            assert foreign_keys(project) == expected


class TestRefusedForeignKeys:
    def test_the_model_is_built_with_a_warning(self, project):
        kinds = "table", "view", "materialized_view"
        for kind in kinds:
            write_file(model(kind, "select 1::bigint as id"), "models", f"plain_{kind}.sql")
        contract("child", "table", *(reference(f"plain_{each}", warn_unenforced=False) for each in kinds))
        contract("quiet", "table", reference("plain_view", warn_unenforced=False, warn_unsupported=False))
        assert run_dbt_and_capture(["run"])[1].count("Skipped foreign key") == 3
        results = run_dbt(["run", "--warn-error"], expect_pass=False)
        assert [each.node.name for each in results if each.status != "success"] == ["child"]


class TestForeignKeysUnderMaterializedViews:
    def test_the_tables_are_reloaded_in_place(self, project):
        contract("parent", "table", KEY)
        contract("child", "table", reference("parent", name="first_name"))
        query = "select id from {{ ref('parent') }} join {{ ref('child') }} using (id)"
        write_file(model("materialized_view", query), "models", "joined.sql")
        run_dbt(["run"])
        contract("child", "table", reference("parent", name="second_name"))
        run_dbt(["run", "--exclude", "joined"])
        assert foreign_keys(project, "constraint_name") == [("second_name",)]
