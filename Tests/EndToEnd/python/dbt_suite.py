"""dbt-tests-adapter, the test suite that dbt publishes for adapters. python_tools.py runs it.

Every class of the suite runs as it stands, unless this file adapts its PostgreSQL expectations or excludes it.
"""

import importlib
import json
import re
from pathlib import Path

import marbledb
import pytest
from dbt.adapters.marbledb.connections import IDEMPOTENT
from dbt.tests import adapter
from dbt.tests.adapter.basic import expected_catalog as catalogs
from dbt.tests.adapter.ephemeral import test_ephemeral
from dbt.tests.adapter.sample_mode.fixtures import input_model_sql
from dbt.tests.adapter.simple_seed import fixtures, seeds
from dbt.tests.adapter.utils import fixture_get_intervals_between as intervals
from dbt.tests.util import get_model_file, run_dbt, set_model_file, write_file
from rig.processes import ROOT

(SUITE,) = map(Path, adapter.__path__)
TARGET = {"type": "marbledb", "nodes": "localhost:5001", "threads": 4}

#: Folders, classes and tests, with the limitation in docs/usage/python-tools.md that excludes them.
EXCLUDED = {
    "functions": "user-defined functions",
    "grants": "`grants`",
    "persist_docs": "`persist_docs`",
    "python_model": "Python models",
    "Microbatch": "`microbatch`",
    "ClonePossible": "zero-copy clones",
    "CloneSameSourceAndTarget": "zero-copy clones",
    "GetCatalogForSingleRelation": "`get_catalog_for_single_relation`",
    "test_seed_empty_creates_table_with_zero_rows": "`--empty` for seeds",
    "test_seed_empty_preserves_column_types": "`--empty` for seeds",
    "test_build_empty_with_seed": "`--empty` for seeds",
    "test_materialized_view_only_updates_after_refresh": "Maintained by the cluster",
    "test_change_is_applied_via_alter": "Replaces the view atomically",
}
MANUAL = " ".join((ROOT / "docs/usage/python-tools.md").read_text().split())
assert not [each for each in EXCLUDED.values() if each not in MANUAL]

#: Incomplete classes, duplicates, and those for which an adapter chooses an alternative.
ABSTRACT = """
    CachingTest ConstraintsColumnsEqual ContractSqlHeader CurrentTimestamp CurrentTimestampNaive EscapeSingleQuotesBackslash
    MaterializedViewChanges MaterializedViewChangesApplyMixin MaterializedViewChangesContinueMixin
    MaterializedViewChangesFailMixin Utils ArrayUtils DataTypeMacro UDAFBase PostgresCloneNotPossible""".split()


@pytest.fixture(scope="class")
def dbt_profile_target():
    return dict(TARGET)


@pytest.fixture(scope="class")
def profile_user():
    """Relations have no owner."""


@pytest.fixture(autouse=True)
def excluded_tests(request):
    if reason := EXCLUDED.get(request.node.name):
        pytest.skip(reason)


def published_classes():
    """The classes that have tests, except for mere aliases of a base class."""
    for path in sorted(SUITE.glob("*/**/*.py")):
        module = importlib.import_module(".".join([adapter.__name__, *path.relative_to(SUITE).with_suffix("").parts]))
        for name, each in vars(module).items():
            if not isinstance(each, type) or each.__module__ != module.__name__:
                continue
            is_alias = name.startswith("Test") and all(key.startswith("__") for key in vars(each))
            if not is_alias and any(key.startswith("test_") and key != "test_config" for key in dir(each)):
                yield name.removeprefix("Base").removeprefix("Test"), each


BASES = {}
for name, base in published_classes():
    folder = base.__module__.split(".")[3]
    key = f"{name}In{folder.title()}" if name in BASES else name
    BASES[key] = base
    if name not in ABSTRACT:
        derived = type(f"Test{key}", (base,), {})
        reason = EXCLUDED.get(folder) or EXCLUDED.get(name)
        globals()[f"Test{key}"] = pytest.mark.skip(reason)(derived) if reason else derived


def adapt(*names):
    """Applies a mixin to several classes of the suite."""

    def apply(mixin):
        for name in names:
            globals()[f"Test{name}"] = type(f"Test{name}", (mixin, BASES[name]), {})
        return mixin

    return apply


def constant(value):
    return pytest.fixture(scope="class")(lambda self: value)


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


CATALOG = {
    "role": None,
    "id_type": "BIGINT",
    "text_type": "VARCHAR",
    "time_type": "TIMESTAMP",
    "view_type": "VIEW",
    "table_type": "BASE TABLE",
    "model_stats": catalogs.no_stats(),
}


class TestDocsGenerate(BASES["DocsGenerate"]):
    @pytest.fixture(scope="class")
    def expected_catalog(self, project):
        return catalogs.base_expected_catalog(project, **CATALOG)


class TestDocsGenReferences(BASES["DocsGenReferences"]):
    @pytest.fixture(scope="class")
    def expected_catalog(self, project):
        return catalogs.expected_references_catalog(project, bigint_type="BIGINT", **CATALOG)


class TestSimpleCopyUppercase(BASES["SimpleCopyUppercase"]):
    dbt_profile_target = constant(dict(TARGET))


@adapt("TableConstraintsColumnsEqual", "ViewConstraintsColumnsEqual", "IncrementalConstraintsColumnsEqual")
class TypeNames:
    string_type = constant("VARCHAR")
    data_types = constant(
        [
            ["1", "int", "INTEGER"],
            ["'a'", "text", "VARCHAR"],
            ["false", "bool", "BOOLEAN"],
            ["now()", "timestamptz", "TIMESTAMP WITH TIME ZONE"],
            ["[1]", "int[]", "INTEGER[]"],
            ["1.5", "numeric(2, 1)", "DECIMAL(2,1)"],
            ["'[]'::json", "json", "JSON"],
        ]
    )


@adapt("ConstraintsRollback", "IncrementalConstraintsRollback")
class NullMessage:
    expected_error_messages = constant(['"id"', "null"])


@adapt(
    "ConstraintsRuntimeDdlEnforcement",
    "IncrementalConstraintsRuntimeDdlEnforcement",
    "ModelConstraintsRuntimeEnforcement",
    "ConstraintQuotedColumn",
)
class Definition:
    @pytest.fixture(scope="class")
    def expected_sql(self):
        """Foreign keys are added by later statements, which dbt_cases.py tests."""
        sql = super().expected_sql.__wrapped__(self)
        sql = re.sub(r"(,\s+foreign key \(id\))? references \S+ \(id\)", "", sql)
        sql = re.sub(r"\(\s+(select.*model_subq)\s+\);", r"\1;", sql, flags=re.DOTALL)
        return sql.replace("create table", f"{IDEMPOTENT} create or replace table")


@adapt(*(name for name, each in BASES.items() if hasattr(each, "check_hooks")))
class Hooks:
    test_data_dir = constant(SUITE / "hooks/data")

    def get_ctx_vars(self, *arguments, **options):
        """The suite compares what the hooks record with its own profile."""
        found = super().get_ctx_vars(*arguments, **options)
        for each in found if isinstance(found, list) else [found]:
            assert each["target_type"] == "marbledb"
            each.update(target_type="postgres", target_dbname="dbt", target_host=None, target_user="root")
        return found


@adapt("PrePostModelHooks", "PrePostModelHooksUnderscores", "PrePostModelHooksInConfigWithCount")
class WithoutVacuum(Hooks):
    @pytest.fixture(scope="class")
    def project_config_update(self):
        return json.loads(json.dumps(super().project_config_update.__wrapped__(self)).replace("vacuum ", "from "))


@adapt("NullQueryComments", "EmptyQueryComments")
class OwnComment:
    def run_get_json(self):
        return super().run_get_json().replace(IDEMPOTENT, "")


@adapt("EphemeralMulti", "EphemeralNested")
class ViewText:
    @pytest.fixture(autouse=True)
    def names_of_postgres(self, monkeypatch):
        """The suite compares the whole statement, including the names of its own database and staged view."""

        def run(arguments):
            results = run_dbt(arguments)
            for path in Path("target/run/test/models").glob("*.sql"):
                text = path.read_text().replace(IDEMPOTENT, "").replace('"memory"', '"dbt"')
                text = re.sub(r'or replace (view \S+)"', r'\1__dbt_tmp"', text)
                path.write_text(text.replace("dbt_suite", "test_ephemeral") + ";")
            return results

        monkeypatch.setattr(test_ephemeral, "run_dbt", run)


class TestSampleModeTest(BASES["SampleModeTest"]):
    """DuckDB requires two digits in an offset."""

    input_model_sql = constant(input_model_sql.replace("-0'", "-00'"))


class Views:
    @staticmethod
    def query_relation_type(project, relation):
        with project.adapter.connection_named("test"):
            found = project.adapter.list_relations_without_caching(relation)
        return next(each.type for each in found if each.identifier == relation.identifier)


class TestMaterializedViewBasic(Views, BASES["MaterializedViewBasic"]):
    pass


class ViewChanges(Views, BASES["MaterializedViewChanges"]):
    def configure(self, project, view, option):
        set_model_file(project, view, get_model_file(project, view).replace("config(", f"config({option},"))

    def state(self, view):
        with marbledb.connect(TARGET["nodes"]) as db:
            return next(each for each in db.materialized_views() if each["view"] == f"{view.schema}.{view.identifier}")

    def check_start_state(self, project, view):
        assert (self.state(view)["refresh"], self.state(view)["refresh_interval_seconds"]) == ("incremental", 1)

    def change_config_via_alter(self, project, view):
        self.configure(project, view, "refresh_interval='5 seconds'")

    def check_state_alter_change_is_applied(self, project, view):
        assert self.state(view)["refresh_interval_seconds"] == 5

    def change_config_via_replace(self, project, view):
        self.configure(project, view, "refresh='full'")

    def check_state_replace_change_is_applied(self, project, view):
        assert self.state(view)["refresh"] == "full"


class TestMaterializedViewChangesApply(ViewChanges, BASES["MaterializedViewChangesApplyMixin"]):
    pass


class TestMaterializedViewChangesContinue(ViewChanges, BASES["MaterializedViewChangesContinueMixin"]):
    pass


class TestMaterializedViewChangesFail(ViewChanges, BASES["MaterializedViewChangesFailMixin"]):
    pass
