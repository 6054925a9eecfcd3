"""What is particular to the Iceberg sink. The guarantee of all sinks is in test_sink_guarantee.py."""

import datetime
from contextlib import closing, nullcontext

import marbledb
import pyarrow as pa
import pytest
from lakes import SECRET, Lake, SeaweedLake
from marbledb.iceberg._checkpoint import Checkpoint
from marbledb.iceberg._failures import describe
from marbledb.iceberg._files import DataFiles
from marbledb.iceberg._hold import Holds
from marbledb.iceberg._progress import Progress
from marbledb.iceberg._request import Outdated, Request, SinkError
from marbledb.iceberg._sink import Sink
from marbledb.iceberg._target import Target
from pyiceberg.table.update import RemoveSnapshotRefUpdate
from pyiceberg.transforms import BucketTransform, DayTransform
from rewrites import CASES, REFRESH, RELOADS, view
from rig.processes import free_ports, wait_until
from rig.security import SecureCluster

pytestmark = pytest.mark.cluster(size=1)


@pytest.fixture(scope="module", params=["files", pytest.param("rest", marks=pytest.mark.slow)])
def lake(request, tmp_path_factory):
    if request.param == "files":
        yield Lake(tmp_path_factory.mktemp("lake"))
    else:
        with SeaweedLake(tmp_path_factory.mktemp("lake")) as running:
            yield running


@pytest.fixture
def db(cluster):
    with marbledb.connect(cluster.endpoints) as connection:
        yield connection


@pytest.fixture
def deliver(db, lake, table, monkeypatch):
    """Runs statements on the table `$t`, and then the sink in this process, which saves importing pyiceberg."""
    monkeypatch.setattr("marbledb.iceberg._sink.load_catalog", lambda _: lake.catalog())

    def run(*statements, name=table, **options):
        for statement in statements:
            db.sql(statement.replace("$t", table))
        request = Request(name, table, None, f"iot.{table}", follows=False, commit_seconds=3600, **options)
        Sink(request, db._cluster, Progress(db._cluster, name)).run()

    return run


def values(lake, table, *names):
    return sorted((tuple(row[name] for name in names or row) for row in lake.rows(table)), key=repr)


def create(lake, table, **columns):
    lake.catalog().create_namespace_if_not_exists("iot")
    return lake.catalog().create_table(f"iot.{table}", pa.schema(columns))


@pytest.mark.quick_cases("*update*", "*delete*")
@pytest.mark.parametrize("change", ["update $t set n = 5", "delete from $t", "truncate $t"])
def test_appends_stop_just_before_a_change_that_they_cannot_express(deliver, lake, table, change):
    deliver("create table $t (id int primary key, n int)", "insert into $t values (1, 1)")
    for statements in ["insert into $t values (2, 2)", change, "insert into $t values (3, 3)"], []:
        with pytest.raises(SinkError, match="--mode changes"):
            deliver(*statements)
        assert values(lake, table) == [(1, 1), (2, 2)]


def test_an_archive_of_a_view_can_ignore_expiry_but_not_updates(deliver, db, lake, table, capsys):
    refresh = "refresh materialized view $t"
    deliver(
        "create table $t_in (id int primary key, day date, n int)",
        "insert into $t_in values (1, '2001-01-01', 0)",
        "create materialized view $t as from $t_in",
    )
    assert "copied 1 rows" in (said := capsys.readouterr().err) and "warning" not in said
    db.sql(f"alter table {table}_in set (retention = '1 day', retention_column = 'day')")
    wait_until(lambda: len(db.read(table)) == 0, 60, "the row expires")
    with pytest.raises(SinkError, match=r"expire.*--ignore-deletes"):
        deliver("insert into $t_in values (2, null, 0)", refresh)
    assert "deletes rows as they expire" in capsys.readouterr().err
    deliver(ignores_deletes=True)
    assert "warning" not in capsys.readouterr().err
    with pytest.raises(SinkError, match="updates rows"):
        deliver("update $t_in set n = 1", refresh, ignores_deletes=True)
    assert values(lake, table, "id", "n") == [(1, 0), (2, 0)]


@pytest.mark.parametrize(("columns", "warning"), [("n, count(*) c", "can update its rows"), ("count(*) c", "has no key")])
def test_an_archive_warns_of_updates_at_its_start(deliver, capsys, columns, warning):
    view = f"create materialized view $t as select {columns} from $t_in group by n"
    deliver("create table $t_in (n int)", view, ignores_deletes=True)
    assert warning in capsys.readouterr().err


def test_an_archive_keeps_expired_rows_and_a_new_copy_repeats_none(deliver, db, lake, table):
    deliver("create table $t (id int, day date)", "insert into $t values (1, '2001-01-01'), (2, 'infinity')")
    db.sql(f"alter table {table} set (retention = '1 day', retention_column = 'day')")
    wait_until(lambda: len(db.read(table)) == 1, 60, "a row expires")
    deliver("insert into $t values (3, null)")
    deliver("insert into $t values (3, null), (4, null)", recopies=True)
    assert sorted(lake.load(table).scan().to_arrow()["id"].to_pylist()) == [1, 2, 3, 3, 4]


@pytest.mark.quick_cases("files-primary key")
@pytest.mark.parametrize("key", ["primary key", ""])
def test_an_archive_continues_after_a_column_is_added_with_a_default(deliver, lake, table, key):
    deliver(f"create table $t (id int {key})", "insert into $t values (1)")
    deliver("insert into $t values (2)", "alter table $t add unit text default 'C'", "insert into $t (id) values (3)")
    assert values(lake, table) == [(1, None), (2, None), (3, "C")]
    deliver(recopies=True)
    with pytest.raises(SinkError, match="cannot express"):
        deliver("create or replace table $t as select id + 1 as id, unit, 1 as more from $t")
    assert values(lake, table) == [(1, None), (2, None), (3, "C")]


def test_an_archive_follows_wider_types_and_renames(deliver, lake, table):
    deliver("create table $t (n int)", "insert into $t values (1)")
    deliver("alter table $t alter n type bigint", "insert into $t values (5000000000)")
    with pytest.raises(SinkError, match="rename them in the target"):
        deliver("alter table $t rename n to m")
    lake.load(table).update_schema().rename_column("n", "m").commit()
    deliver("alter table $t rename to $t_new", "insert into $t_new values (6)")
    assert values(lake, table, "m") == [(1,), (5000000000,), (6,)]


def test_upserts_follow_dropped_and_converted_columns(deliver, lake, table):
    deliver("create table $t (id int primary key, a int, b int)", "insert into $t values (1, 2, 3)", mode="upsert")
    deliver("alter table $t drop a", "alter table $t alter b type text", mode="upsert")
    assert lake.rows(table) == [{"id": 1, "b": "3"}]
    deliver("delete from $t", mode="upsert")
    assert lake.rows(table) == []
    with pytest.raises(SinkError, match="written with --mode upsert"):
        deliver()


def compact(lake, table):
    target = lake.load(table)
    target.overwrite(target.scan().to_arrow())


def expire(lake, table):
    lake.load(table).maintenance.expire_snapshots().older_than(datetime.datetime(2200, 1, 1)).commit()
    assert len(lake.load(table).snapshots()) == 1


def delete_earlier_metadata(lake, table):
    target = lake.load(table)
    for entry in target.metadata.metadata_log:
        target.io.delete(entry.metadata_file)


def test_the_index_survives_compaction_and_snapshot_expiry(deliver, lake, table):
    deliver("create table $t as select 1 as id")
    compact(lake, table)
    expire(lake, table)
    deliver("insert into $t values (2)")
    assert values(lake, table) == [(1,), (2,)]


@pytest.mark.parametrize(("is_rolled_back", "is_traceable"), [(True, True), (False, True), (True, False)])
def test_expired_snapshots_hide_no_rollback(deliver, lake, table, capsys, is_rolled_back, is_traceable):
    deliver("create table $t as select 1 as id")
    first = lake.load(table).current_snapshot().snapshot_id
    deliver("insert into $t values (2)")
    if is_rolled_back:
        lake.load(table).manage_snapshots().rollback_to_snapshot(first).commit()
    for _ in range(2):
        compact(lake, table)
        expire(lake, table)
    if not is_traceable:
        delete_earlier_metadata(lake, table)
    with pytest.raises(SinkError, match="rolled back") if is_rolled_back and is_traceable else nullcontext():
        deliver()
    assert ("can't verify" in capsys.readouterr().err) != is_traceable
    deliver(recopies=True)
    assert values(lake, table) == [(1,), (2,)]


def test_a_running_sink_needs_no_history_that_it_has_checked(deliver, lake, table, capsys):
    deliver("create table $t as select 1 as id")
    compact(lake, table)
    with closing(Target(lake.catalog(), Request(table, table, None, f"iot.{table}"))) as target:
        expire(lake, table)
        compact(lake, table)
        delete_earlier_metadata(lake, table)
        target.refresh()
    assert "can't verify" not in capsys.readouterr().err


def test_a_rollback_is_noticed_under_a_later_commit(deliver, lake, table):
    deliver("create table $t as select 1 as id")
    first = lake.load(table).current_snapshot().snapshot_id
    deliver("insert into $t values (2)")
    lake.load(table).manage_snapshots().rollback_to_snapshot(first).commit()
    compact(lake, table)
    with pytest.raises(SinkError, match="rolled back.*--recopy"):
        deliver()
    deliver(recopies=True)
    assert values(lake, table) == [(1,), (2,)]


@pytest.mark.parametrize("rival", ["same", "other"])
def test_a_commit_that_loses_a_race_is_repeated_unless_it_lost_to_the_same_sink(lake, table, rival):
    def commit(catalog, name):
        rows = pa.record_batch({"name": [name]})
        with closing(Target(catalog, Request(name, table, None, f"iot.{table}"))) as target:
            target.prepare(rows.schema)
            target.write(rows)
            target.commit(Checkpoint("id", 7, "append", ["name"], []), replaces=False)

    def overtaken(*arguments):
        del catalog.commit_table
        commit(lake.catalog(), rival)
        return catalog.commit_table(*arguments)

    catalog = lake.catalog()
    catalog.commit_table = overtaken
    if rival == "same":
        with pytest.raises(Outdated):
            commit(catalog, "same")
    else:
        commit(catalog, "same")
    assert values(lake, table) == sorted({("same",), (rival,)})


@pytest.mark.parametrize("recopies", [False, True])
def test_a_commit_whose_response_is_lost_is_not_repeated(deliver, lake, table, monkeypatch, recopies):
    deliver("create table $t (id int)", mode="changes")
    kind = type(lake.catalog())
    commit = kind.commit_table

    def interrupted(*arguments):
        monkeypatch.setattr(kind, "commit_table", commit)
        commit(*arguments)
        raise ConnectionResetError

    monkeypatch.setattr(kind, "commit_table", interrupted)
    deliver("insert into $t values (2)", mode="changes", recopies=recopies)
    assert values(lake, table, "id") == [(2,)]


def test_a_new_copy_replaces_only_an_unusable_hold(deliver, lake, table):
    deliver("create table $t as select 1 as id")
    with pytest.raises(SinkError, match="typo"):
        deliver("insert into $t values (2)", recopies=True, key=["typo"])
    deliver()
    deliver("drop table $t", "create table $t as select 3 as id", recopies=True)
    assert values(lake, table) == [(1,), (2,), (3,)]


@pytest.mark.quick_cases("files-append")
@pytest.mark.parametrize("mode", ["append", "upsert"])
def test_an_existing_target_keeps_its_partitioning_and_columns(deliver, lake, table, mode):
    with create(lake, table, note=pa.string(), taken=pa.timestamp("us"), id=pa.int64()).update_spec() as update:
        update.add_field("taken", DayTransform(), "day").add_field("id", BucketTransform(4), "bucket")
    deliver("create table $t (id int, taken timestamp)", "insert into $t values (1, '2020-01-01'), (2, null)", mode=mode)
    deliver("insert into $t values (3, '2020-01-02')", mode=mode)
    assert values(lake, table, "id", "note") == [(1, None), (2, None), (3, None)]
    assert len({each.file.partition for each in lake.load(table).scan().plan_files()}) == 3


def test_a_large_commit_has_several_files_with_bounds_in_one_snapshot(deliver, lake, table, monkeypatch):
    monkeypatch.setattr("marbledb.iceberg._target._BUFFER_BYTES", 1)
    with create(lake, table, id=pa.int64()).transaction() as transaction:
        transaction.set_properties({"write.target-file-size-bytes": "100000"})
    deliver("create table $t (id bigint primary key)")
    deliver("insert into $t from range(200000)")
    target = lake.load(table)
    assert sorted(target.scan().to_arrow()["id"].to_pylist()) == list(range(200000))
    assert len(target.scan("id = 0").plan_files()) < len(target.scan().plan_files())
    assert len(target.snapshots()) == 2


@pytest.mark.parametrize("is_partitioned", [False, True])
@pytest.mark.parametrize("last", [["z" * 5000], ["b", "z" * 5000]])
def test_a_filter_finds_values_that_are_too_long_for_statistics(lake, table, is_partitioned, last):
    target = create(lake, table, part=pa.int64(), note=pa.string())
    target.transaction().set_properties({"write.parquet.row-group-limit": "2"}).commit_transaction()
    if is_partitioned:
        target.update_spec().add_identity("part").commit()
    files = DataFiles(target.metadata, target.io)
    for notes in [["a", "a", *last]] if is_partitioned else [["a", "a"], last]:
        files.write(pa.table({"part": [1] * len(notes), "note": notes}))
    with target.transaction() as transaction, transaction.update_snapshot().fast_append() as snapshot:
        snapshot.append_data_file(*files.finish())
    assert len(target.scan("note > 'y'").to_arrow()) == 1


def test_a_replaced_target_that_keeps_its_properties_is_noticed(deliver, lake, table):
    deliver("create table $t as select 1 as id")
    lake.catalog().commit_table(lake.load(table), (), (RemoveSnapshotRefUpdate(ref_name="main"),))
    lake.load(table).append(pa.table({"id": pa.array([9], pa.int32())}))
    with pytest.raises(SinkError, match="rolled back.*--recopy"):
        deliver()


def test_a_new_copy_repeats_no_row_after_either_side_has_lost_a_column(deliver, lake, table):
    deliver("create table $t as select 1 as id, 2 as a, 3 as b")
    lake.load(table).update_schema().delete_column("a").commit()
    deliver("insert into $t values (2, 2, 3)")
    deliver("alter table $t drop b", "insert into $t values (3, 2)", "alter table $t add b int")
    deliver(recopies=True)
    assert values(lake, table, "id") == [(1,), (2,), (3,)]


@pytest.mark.quick_cases("*-append")
@pytest.mark.parametrize("mode", ["append", "changes", "upsert"])
def test_nested_types_widen(deliver, lake, table, mode):
    deliver("create table $t as select {l: [1], m: map {'k': 1}} as s", mode=mode)
    deliver(
        "alter table $t alter s type struct(l bigint[], m map(text, bigint), n int)",
        "insert into $t values ({l: [5000000000], m: null, n: 2})",
        mode=mode,
    )
    assert values(lake, table, "s") == [({"l": [1], "m": [("k", 1)], "n": None},), ({"l": [5000000000], "m": None, "n": 2},)]


def test_a_column_of_nulls_arrives_once_it_has_a_type(deliver, db, lake, table):
    deliver("create table $t (id bigint) with (add_columns = true)")
    for number, note in enumerate([None, "a"]):
        db.write(table, pa.table({"id": [number], "note": [note]}))
        deliver()
    assert values(lake, table) == [(0, None), (1, "a")]


def test_upserts_keep_a_dropped_column_that_a_partitioning_needs(deliver, lake, table):
    deliver("create table $t (id int, part int)", mode="upsert")
    lake.load(table).update_spec().add_identity("part").commit()
    deliver("insert into $t values (1, 2)", mode="upsert")
    lake.load(table).update_spec().remove_field("part").commit()
    deliver("alter table $t drop part", mode="upsert")
    assert values(lake, table) == [(1, None)]


def test_a_restarted_sink_reports_an_unreachable_catalog(deliver, cluster, db, table, tmp_path):
    deliver("create table $t (id int)")
    earlier = Progress(db._cluster, table)
    earlier.is_active = True
    earlier.report("stopped")
    with Lake(tmp_path, {"uri": f"http://127.0.0.1:{free_ports(1)[0]}"}).sink(cluster, table) as sink:
        sink.wait_state("retrying")
        assert "ConnectionError" in sink.status()["error"]


def test_an_interrupted_single_run_fails(deliver, cluster, table, tmp_path):
    deliver("create table $t (id int)")
    with Lake(tmp_path, {"uri": f"http://127.0.0.1:{free_ports(1)[0]}"}).sink(cluster, table, "--once") as sink:
        sink.wait_until(lambda: "ConnectionError" in sink.output(), "the first attempt has failed")
        sink.process.terminate()
        assert "interrupted" in sink.wait_exit(1)


def test_an_unsuitable_target_is_refused(deliver, lake, table):
    create(lake, table, id=pa.string()).append(pa.table({"id": ["theirs"]}))
    with pytest.raises(SinkError, match='column "id" is string'):
        deliver("create table $t as select 1 as id", appends_to_existing=True)
    with pytest.raises(SinkError, match="already has rows"):
        deliver(mode="upsert")


@pytest.mark.quick_cases("files-append")
@pytest.mark.parametrize("mode", ["append", "changes"])
def test_a_new_sink_repeats_a_removed_sinks_rows_only_on_request(deliver, db, lake, table, mode):
    deliver("create table $t as select 1 as id", mode=mode)
    Holds(db._cluster, table).remove()
    for name, remedy in (table, "--recopy"), (f"{table}_new", "--append-to-existing"):
        with pytest.raises(SinkError, match=remedy):
            deliver(name=name, mode=mode)
    assert values(lake, table, "id") == [(1,)]
    deliver(name=f"{table}_new", mode=mode, appends_to_existing=True)
    assert values(lake, table, "id") == [(1,), (1,)]


def test_values_arrive_exactly(deliver, db, lake, table):
    expressions = [
        *("true", "(-128)::tinyint", "65535::usmallint", "4294967295::uinteger", "18446744073709551615::ubigint"),
        *(f"{'9' * 38}::hugeint", "1.25::decimal(4, 2)", "0.1::float", "'-inf'::double", "'é'", r"'\xFF'::blob"),
        *("uuid()", "'[1]'::json", "'a'::enum('a')", "date '0001-01-01'", "time '23:59:59.999999'", "now()"),
        *("'2020-01-01'::timestamp_s", "[1, null]::utinyint[]", "[1, 2]::int[2]", "{'a b': [[1]]}", "map {'k': 1}"),
    ]
    columns = ", ".join(f'{each} as "c. {number}"' for number, each in enumerate(expressions))
    deliver(f"create table $t as select {columns}")
    deliver("insert into $t default values")
    deliver(recopies=True)
    assert sorted(lake.rows(table), key=lambda row: not row["c. 0"]) == db.read(table).to_pylist()


def test_other_types_and_values_are_refused_by_name(deliver, db, lake, table):
    with pytest.raises(SinkError, match='"a".*interval.*"b".*ns.*"c".*BIT.*"d".*structs'):
        deliver("create table $t (a interval, b timestamp_ns, c bit, d struct(x int)[])")
    assert not lake.catalog().table_exists(f"iot.{table}")
    with pytest.raises(SinkError, match='column "big" has a value'):
        deliver(f"create or replace table $t as select {2**127 - 1}::hugeint as big")
    assert table not in str(db.sql("from marble.sinks").to_pylist())


def test_the_command_removes_a_sink_and_keeps_its_rows(deliver, cluster, db, lake, table):
    deliver("create table $t as select 1 as id")
    listed = f"from marble.sinks where sink = '{table}'"
    assert len(db.sql(listed)) == 1
    with lake.sink(cluster, table, "--remove") as removal:
        removal.wait_exit(0)
    assert (len(db.sql(listed)), lake.rows(table)) == (0, [{"id": 1}])


def test_commits_wait_for_the_interval(deliver, cluster, db, lake, table):
    deliver("create table $t (id int)")
    with lake.sink(cluster, table, "--commit-interval", 3600) as sink:
        for number in range(3):
            db.sql(f"insert into {table} values ({number})")
        sink.wait_until(lambda: sink.status().get("rows") == 3, "the sink has read the rows")
        sink.stop()
        assert (sink.status()["kind"], sink.status()["state"], lake.rows(table)) == ("iceberg", "stopped", [])
    deliver()
    assert (len(lake.rows(table)), len(lake.load(table).snapshots())) == (3, 2)


@pytest.mark.parametrize("exit_codes", [{"writer": 0}, pytest.param({"reader": 1, "writer": 0}, marks=pytest.mark.slow)])
def test_the_command_connects_with_tls_and_a_token(tmp_path, exit_codes):
    lake = Lake(tmp_path / "lake")
    with SecureCluster(tmp_path / "cluster", size=1) as secure:
        root, token = secure.authority.root, tmp_path / "token"
        with marbledb.connect(secure.endpoints, tls_root_certs=root, token=secure.tokens["admin"]) as db:
            db.sql("create table t as select 1 as id")
        for role, code in exit_codes.items():
            token.write_text(secure.tokens[role] + "\n")
            with lake.sink(secure, "t", "--once", "--tls-root", root, "--token-file", token) as sink:
                assert secure.tokens[role] not in sink.wait_exit(code)
    assert lake.rows("t") == [{"id": 1}]


def test_errors_contain_no_secrets(cluster, tmp_path):
    error = OSError("a1b2c3 at https://me:d4e5@host/path?signature=f6a7 failed")
    assert describe(error, {"credential": "me:a1b2c3"}) == "Iceberg: OSError: *** at https://***@host/path?*** failed"
    lake = Lake(tmp_path, {"uri": f"http://127.0.0.1:{free_ports(1)[0]}/{SECRET}", "token": SECRET})
    with lake.sink(cluster, "t") as sink:
        sink.wait_until(lambda: "retrying" in sink.output(), "the catalog is unreachable")
        sink.stop()
        (tmp_path / ".pyiceberg.yaml").write_text(f"token: {{{SECRET}")
        sink.start()
        sink.wait_exit(1)
        assert SECRET not in sink.log.read_text()


@pytest.mark.slow
def test_memory_does_not_grow_with_the_table(cluster, db, lake, table):
    db.sql(f"create table {table} as select range as id, repeat(md5(range::text), 16) as line from range(1000000)")
    with lake.sink(cluster, table) as sink:
        sink.wait_state("following", 600)
        assert sink.process.peak_resident_bytes() < 256 << 20
    assert lake.load(table).scan().count() == 1_000_000


@pytest.mark.quick_cases("files-incremental view replaced")
@pytest.mark.parametrize("case", CASES)
def test_a_rewrite_appends_rows_again_only_on_request(deliver, lake, table, case):
    definitions, statements, stops = CASES[case]
    deliver(*definitions, ignores_deletes=True)
    for pending in statements, []:
        with pytest.raises(SinkError, match="--append-rewrites") if stops else nullcontext():
            deliver(*pending, ignores_deletes=True)
    assert values(lake, table, "id") == [(1,), (2,)]
    deliver(ignores_deletes=True, appends_rewrites=True)
    assert len(lake.rows(table)) == (4 if stops else 2)


@pytest.mark.slow
def test_a_rebuild_that_only_adds_rows_and_drops_expired_ones_is_no_rewrite(deliver, db, lake, table):
    deliver("create table $t_in as select 1 as id, date '2001-01-01' as day", view(), ignores_deletes=True)
    db.sql(f"alter table {table}_in set (retention = '1 day', retention_column = 'day')")
    wait_until(lambda: len(db.read(f"{table}_in")) == 0, 60, "the row expires")
    deliver("truncate $t_in", "insert into $t_in values (2, '2999-01-01')", REFRESH, ignores_deletes=True)
    assert values(lake, table, "id") == [(1,), (2,)]


@pytest.mark.quick_cases("files-new keys-*")
@pytest.mark.parametrize("is_wanted", [False, True])
@pytest.mark.parametrize("case", RELOADS)
def test_rows_that_may_be_repeated_cause_a_warning(deliver, lake, table, capsys, case, is_wanted):
    for statements, warns in zip(RELOADS[case], (False, not is_wanted), strict=True):
        deliver(*statements, ignores_deletes=True, appends_rewrites=is_wanted)
        assert ("inserted again" in capsys.readouterr().err) == warns
    assert len(lake.rows(table)) == 4


def test_only_the_run_that_passes_a_netted_expiry_fails(deliver, db, lake, table):
    source = "create table $t_in (id int, taken timestamptz) with (retention = '1 minute', retention_column = 'taken')"
    deliver(source, "create materialized view $t as select id from $t_in where taken < now()", ignores_deletes=True)
    db.sql(f"insert into {table}_in values (1, '2001-01-01')")
    wait_until(lambda: Holds(db._cluster, table).current().warning, 60, "the expiry is reported")
    with pytest.raises(SinkError, match="may have missed new rows"):
        deliver(ignores_deletes=True)
    assert values(lake, table) == [(1,)]
    deliver(ignores_deletes=True)


def test_a_commit_writes_one_file_for_each_partition(deliver, lake, table, monkeypatch):
    monkeypatch.setattr("marbledb.iceberg._target._BUFFER_BYTES", 1)
    create(lake, table, id=pa.int64(), part=pa.int64()).update_spec().add_identity("part").commit()
    deliver("create table $t (id bigint primary key, part bigint)")
    deliver("insert into $t select range, range % 5 from range(200000)")
    scan = lake.load(table).scan()
    assert (len(scan.plan_files()), sorted(scan.to_arrow()["id"].to_pylist())) == (5, list(range(200000)))


@pytest.mark.parametrize(
    "properties, seconds, count",
    [
        ({}, None, 5),
        ({}, 0, 3),
        ({"history.expire.max-snapshot-age-ms": "0"}, None, 3),
        ({"history.expire.max-snapshot-age-ms": "0", "history.expire.min-snapshots-to-keep": "2"}, None, 4),
        ({"history.expire.max-snapshot-age-ms": "0", "gc.enabled": "false"}, None, 5),
    ],
)
def test_snapshots_expire_only_on_request(deliver, lake, table, properties, seconds, count):
    create(lake, table, id=pa.int64()).transaction().set_properties(properties).commit_transaction()
    deliver("create table $t (id bigint primary key)", "insert into $t values (0)", snapshot_seconds=seconds)
    target = lake.load(table)
    target.manage_snapshots().create_tag(target.current_snapshot().snapshot_id, "first").commit()
    for number in range(1, 5):
        deliver(f"insert into $t values ({number})", snapshot_seconds=seconds)
    target = lake.load(table)
    assert values(lake, table, "id") == [(number,) for number in range(5)]
    assert len(target.snapshots()) == count
    assert all(len(target.scan(snapshot_id=each.snapshot_id).to_arrow()) for each in target.snapshots())


def test_expiry_deletes_the_files_that_no_snapshot_uses(deliver, lake, table):
    deliver("create table $t (id bigint primary key)", mode="upsert")
    for number in range(6):
        deliver(f"insert into $t values ({number})", mode="upsert", snapshot_seconds=0)
    target = lake.load(table)
    used = {task.file.file_path for each in target.snapshots() for task in target.scan(snapshot_id=each.snapshot_id).plan_files()}
    assert all(target.io.new_input(path).exists() for path in used)
    if not isinstance(lake, SeaweedLake):
        assert len(list(lake.directory.glob(f"**/{table}/data/*.parquet"))) <= len(used) + 1
