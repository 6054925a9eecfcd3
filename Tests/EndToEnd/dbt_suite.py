"""dbt's adapter tests for seeds and cross-database macros, and tests of failed runs. python_tools.py runs them."""

import datetime
import importlib
from decimal import Decimal
from pathlib import Path

import marbledb
import pytest
from dbt.tests.adapter import utils
from dbt.tests.adapter.relations.test_changing_relation_type import BaseChangeRelationTypeValidator
from dbt.tests.adapter.simple_seed import fixtures, seeds, test_seed, test_seed_type_override
from dbt.tests.adapter.utils import fixture_get_intervals_between as intervals
from dbt.tests.util import run_dbt, write_file


@pytest.fixture(scope="class")
def dbt_profile_target():
    return {"type": "marbledb", "nodes": "localhost:5001", "threads": 1}


def modules_of(package):
    (folder,) = package.__path__
    for path in sorted(Path(folder).rglob("test_*.py")):
        yield importlib.import_module(".".join([package.__name__, *path.relative_to(folder).with_suffix("").parts]))


BASES = {
    name.removeprefix("Base"): each
    for module in [*modules_of(utils), test_seed, test_seed_type_override]
    for name, each in vars(module).items()
    if name.startswith("Base") and each.__module__ == module.__name__
}
# An adapter chooses between these and their alternatives.
for name in sorted(BASES.keys() - {"CurrentTimestamp", "CurrentTimestampNaive", "EscapeSingleQuotesBackslash"}):
    globals()[f"Test{name}"] = type(f"Test{name}", (BASES[name],), {})


class TestChangeRelationType(BaseChangeRelationTypeValidator):
    pass


class WithoutCascade:
    """Dropping a table never drops a view."""

    def _check_relation_end_state(self, run_result, project, exists):
        super()._check_relation_end_state(run_result, project, exists=True)


class TestBasicSeedTests(WithoutCascade, BASES["BasicSeedTests"]):
    pass


class TestSeedConfigFullRefreshOn(WithoutCascade, BASES["SeedConfigFullRefreshOn"]):
    pass


class TestSimpleSeedColumnOverride(BASES["SimpleSeedColumnOverride"]):
    @pytest.fixture(scope="class")
    def models(self):
        text = fixtures.properties__schema_yml.replace(" without time zone", "")
        for old, new in {"text": "varchar", "integer": "bigint", "date": "", "boolean": "", "timestamp": ""}.items():
            text = text.replace(f"type: {old}", f"type: {(new or old).upper()}")
        return {"schema.yml": text}


class TestSimpleSeedWithBOM(BASES["SimpleSeedWithBOM"]):
    @pytest.fixture(scope="class", autouse=True)
    def setUp(self, project):
        """The original copies a file from the folder of the test."""
        project.run_sql(seeds.seeds__expected_sql)
        write_file("\ufeff" + seeds.seed__actual_csv, "seeds", "seed_bom.csv")


class TestTypeInt(BASES["TypeInt"]):
    """The integers of a seed have 64 bits."""

    @pytest.fixture(scope="class")
    def project_config_update(self):
        return {"seeds": {"+column_types": {"int_col": "integer"}}}


class TestCurrentTimestamps(BASES["CurrentTimestamps"]):
    @pytest.fixture(scope="class")
    def expected_schema(self):
        return {
            "current_timestamp": "TIMESTAMP WITH TIME ZONE",
            "current_timestamp_in_utc_backcompat": "TIMESTAMP",
            "current_timestamp_backcompat": "TIMESTAMP",
        }


class TestGetIntervalsBetween(BASES["GetIntervalsBetween"]):
    """DuckDB doesn't guess the order of day and month."""

    @pytest.fixture(scope="class")
    def models(self):
        sql = intervals.models__test_get_intervals_between_sql
        return {
            "test_get_intervals_between.yml": intervals.models__test_get_intervals_between_yml,
            "test_get_intervals_between.sql": sql.replace("/2023'", "'").replace("'09/", "'2023-09-"),
        }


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
