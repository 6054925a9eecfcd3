"""`marble ingest postgres` holds the watermarks of its targets back, so that no punctual row becomes late."""

import time

import pytest
from postgres_pipeline import isolated_pipeline, shared_pipeline, single_node  # noqa: F401
from source_windows import DELAY, FAR_FUTURE, IDLE, START, WATERMARK, Windows, stamp

slow = pytest.mark.slow
COLUMNS = "id int primary key, taken timestamptz, n int"
TABLE = f"create table t ({COLUMNS})"


def insertion(*times):
    values = ", ".join(f"(timestamptz '{stamp(each)}')" for each in times)
    return f"insert into t select (select count(*) from t) + row_number() over (), taken from (values {values}) v(taken)"


def create_target(pipeline, options=None):
    pipeline.sql(f"create schema {pipeline.schema}")
    definition = f"({COLUMNS}) with ({options})" if options else f"({COLUMNS}, {WATERMARK})"
    pipeline.sql(f"create table {pipeline.schema}.t {definition}")


def follow(pipeline, *statements, options=None, is_added=False):
    """The target gets its watermark before the initial copy, or after it."""
    if not is_added:
        create_target(pipeline, options)
    pipeline.follow(TABLE, *statements)
    if is_added:
        pipeline.sql(f"alter table {pipeline.schema}.t " + (f"set ({options})" if options else f"add {WATERMARK}"))
    return Windows(pipeline.sql, f"{pipeline.schema}.t", size=1 if options else 10)


def check(pipeline, windows, until, **options):
    pipeline.catch_up()
    times = pipeline.upstream("select extract(epoch from taken)::float8 from t where taken is not null")
    windows.check([each for (each,) in times], until, **options)


def history(count):
    """Unsorted rows of the 1,000 seconds up to `START`."""
    time = f"to_timestamp({START} - i::bigint * 7919 % 1000)"
    return f"insert into t select -i, {time} from generate_series(1, {count}) i"


@pytest.mark.parametrize("count", [1000, pytest.param(400_000, marks=slow)])
def test_an_unsorted_initial_copy_makes_no_row_late_for_an_earlier_view(pipeline, count):
    create_target(pipeline)
    windows = Windows(pipeline.sql, f"{pipeline.schema}.t")
    pipeline.follow(TABLE, history(count))
    check(pipeline, windows, until=START - DELAY)


@pytest.mark.parametrize("is_added", [pytest.param(False, marks=slow), True], ids=["created", "added"])
def test_the_backlog_of_an_outage_makes_no_row_late(pipeline, is_added):
    windows = follow(pipeline, history(1000), is_added=is_added)
    check(pipeline, windows, until=START - DELAY)
    pipeline.command.kill()
    pipeline.upstream(*(insertion(START + each, START + each - 3 - DELAY) for each in range(3, 100, 3)))
    pipeline.start()
    check(pipeline, windows, until=START + 99 - DELAY)
    assert (windows.watermark, windows.report("held_by")) == (START + 99 - DELAY, "no later rows")


@slow
def test_a_row_from_the_far_future_closes_no_window(pipeline):
    windows = follow(pipeline, insertion(START, FAR_FUTURE))
    pipeline.upstream(insertion(FAR_FUTURE))
    check(pipeline, windows, until=START - DELAY)
    assert (windows.watermark, windows.report("rows_ahead")) == (START - DELAY, 2)
    assert windows.report("held_by") == "rows too far ahead"
    pipeline.upstream(insertion(START + 1, START + 20))
    check(pipeline, windows, until=START + 20 - DELAY)


@slow
def test_a_recopy_keeps_the_watermark_and_the_final_results(pipeline):
    windows = follow(pipeline, insertion(START, START + 20), is_added=True)
    check(pipeline, windows, until=START + 20 - DELAY)
    pipeline.command.stop()
    pipeline.upstream(insertion(START + 21, START + 50))
    pipeline.start("--recopy")
    # A rebuild reports the windows that it closes.
    check(pipeline, windows, until=START + 50 - DELAY, may_report=True)


def stream_row(pipeline):
    """A row without a time is never late, however long it takes to arrive."""
    pipeline.upstream("insert into t values (0, null)")
    pipeline.catch_up()


def check_outage(pipeline, windows, began):
    """A row is written during the outage, whose window the clock would close."""
    pipeline.upstream(insertion(time.time()))
    windows.outlast_idleness()
    assert windows.watermark < began
    assert windows.report("held_by").startswith(f"position {pipeline.name}.source.watermark")


@slow
@pytest.mark.parametrize("has_streamed", [False, True], ids=["copied", "streamed"])
@pytest.mark.parametrize("is_added", [False, True], ids=["created", "added"])
def test_idleness_closes_no_window_while_the_source_is_down(pipeline, is_added, has_streamed):
    windows = follow(pipeline, insertion(START), options=IDLE, is_added=is_added)
    check(pipeline, windows, until=time.time())
    if has_streamed:
        stream_row(pipeline)
    pipeline.command.kill()
    check_outage(pipeline, windows, began=time.time())
    pipeline.start()
    check(pipeline, windows, until=time.time() + 1)


@slow
def test_idleness_closes_no_window_of_a_stopped_table(pipeline):
    """The source continues with the other tables."""
    windows = follow(pipeline, insertion(START), options=IDLE)
    stream_row(pipeline)
    blocker = f"{pipeline.schema}.blocker"
    pipeline.sql(f"create materialized view {blocker} as select sum(n) as n from {windows.table}")
    pipeline.upstream("alter table t drop n")
    pipeline.problem("blocker")
    pipeline.catch_up()
    written = time.time()
    pipeline.upstream(insertion(written))
    windows.outlast_idleness()
    pipeline.catch_up()
    windows.outlast_idleness()
    assert windows.watermark < written
    pipeline.sql(f"drop materialized view {blocker}")
    pipeline.wait_healthy()
    pipeline.wait_rows()
    # The table resumes with a copy.
    check(pipeline, windows, until=time.time() + 1, may_report=True)


@slow
def test_idleness_waits_for_postgresql_until_the_source_is_removed(isolated):
    windows = follow(isolated, insertion(START), options=IDLE)
    stream_row(isolated)
    # A quiet database has no transaction that could carry the bound.
    windows.check([START], until=time.time() + 2)
    isolated.server.stop()
    stopped = time.time()
    windows.outlast_idleness()
    assert windows.watermark < stopped
    isolated.command.stop()
    isolated.server.start()
    isolated.start("--remove").wait_exit(0)
    windows.check([START], until=time.time())
