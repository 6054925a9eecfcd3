#!/usr/bin/env bash
# Builds and runs tests. The whole check continues after a failed step where the next is still meaningful, ends with a
# summary, and fails if anything did. It prints a step's output only if the step fails; .build/test-results has all of it.
#
#   Scripts/test.sh usual [AREA]     linters, unit tests, simulator, end-to-end tests; or those of an area of Tests/areas.toml
#   Scripts/test.sh all [AREA]       also the slow tests, the trait Plaintext, the oldest supported DuckDB, and PostgreSQL 18
#   Scripts/test.sh unit FILTER      the unit tests whose names match
#   Scripts/test.sh e2e ARGUMENT…    pytest in Tests/EndToEnd
set -uo pipefail
cd "$(dirname "$0")/.."
. Scripts/test-build.sh

results=$PWD/.build/test-results
unit_list=$results/unit-tests.txt
export MARBLE_PYTHON=$PWD/.venv/bin/python
# The set-up leaves it to Python to compile the packages, once.
unset PYTHONDONTWRITEBYTECODE
# NumPy otherwise starts threads that spin in every Python process, although no test multiplies matrices.
export OPENBLAS_NUM_THREADS=1

step() {
    local name=$1 started=$SECONDS log=$results/${1// /-}.log
    shift
    if "$@" >"$log" 2>&1; then
        echo "== $name: ok, $((SECONDS - started)) s"
    else
        # The lines about the build's progress and the unit tests that passed would bury the failure. After a crash, the
        # last lines name the test.
        grep -avE '^\[[0-9]+/[0-9]+\] |^[^ ]+ +(Test|Suite) .* (started|passed after .*)\.$' "$log"
        tail -n 5 "$log" | grep -a ' started\.$'
        echo "== $name: FAILED, $((SECONDS - started)) s; the whole output is in $log"
        echo "$name" >>"$results/failed-steps"
        return 1
    fi
}

# beside FUNCTION runs it in the background; join waits for all of those, and fails if one did.
beside() {
    "$1" 9>&- &
    background+=" $!"
}
join() {
    local job status=0
    for job in $background; do wait "$job" || status=1; done
    background=
    return $status
}
background=
# Background jobs of a script ignore Ctrl-C.
stop() {
    local child
    for child in $(pgrep -P "$1"); do stop "$child"; done
    kill "$1" 2>/dev/null
}
trap 'for job in $background; do stop "$job"; done' EXIT

summary() {
    local failed_steps=() name
    while read -r name; do failed_steps+=("$name"); done <"$results/failed-steps"
    .venv/bin/python Scripts/summary.py "$results" ${failed_steps[@]+"${failed_steps[@]}"}
    exit $?
}

# Several run at once, which `swift test` doesn't allow; on macOS only that can start the tests' bundle.
unit_tests() {
    if [ "$(uname)" = Linux ]; then
        "$MARBLE_BIN/marbledbPackageTests.xctest" --testing-library swift-testing "$@" 9>&-
    else
        swift test -c release --scratch-path "$scratch" --skip-build --disable-xctest --ignore-lock "$@"
    fi
}

end_to_end_tests() { (cd Tests/EndToEnd && "$MARBLE_PYTHON" -m pytest "$@" 9>&-); }

# The end-to-end tests start thousands of processes, each of which would otherwise resolve the symbols of Swift's libraries.
# The packages are linked in the same way.
link_statically() {
    [ "$(uname)" = Linux ] || return 0
    local backtracer
    backtracer=$(toolchain_folder)/libexec/swift/linux/swift-backtrace-static
    [ -x "$backtracer" ] || return 0
    # Swift's runtime then looks for this beside the program, to print the stacks after a crash.
    ln -sf "$backtracer" "$MARBLE_BIN/swift-backtrace"
    # shellcheck disable=SC2046
    Scripts/link-static.sh "$MARBLE_BIN" "$MARBLE_BIN/marble" $(linker_flag) -lswiftSwiftOnoneSupport
}
build_everything() { build_for_tests --build-tests && link_statically; }

# includes AREA…: whether the run includes one of these areas.
includes() { [ -z "$area" ] || [[ " $* " == *" $area "* ]]; }

prepare() {
    step "setup" Scripts/setup.sh test || return
    if [ "$mode" = all ] && includes python project; then
        step "setup of the Python tools" Scripts/setup.sh engines
    fi
    if [ "$mode" = all ] && includes wire; then
        step "setup of PostgreSQL's drivers" Scripts/setup.sh drivers
    fi
    if [ "$mode" = all ] && includes sinks; then
        step "setup of SeaweedFS" Scripts/setup.sh seaweedfs
    fi
    [ -z "$area" ] || return 0
    step "format" Scripts/format.sh lint
    step "lint" .venv/bin/python Scripts/lint.py
    # Each worker would otherwise compile all tests and their imports at the same time. The run itself reports any error.
    end_to_end_tests --collect-only >/dev/null 2>&1
    return 0
}

# unit_step REPORT NAME PATTERN [OPTION]… runs the area's unit tests whose names begin with a match, if it has any.
unit_step() {
    local report=$1 name=$2 filter="^$3$modules"
    shift 3
    [ -z "$area" ] || has_unit_tests "$filter" || return 0
    step "$name" unit_tests --filter "$filter" --xunit-output "$results/$report.xml" "$@"
}

# has_unit_tests PATTERN: whether a name in the list of all unit tests matches.
has_unit_tests() {
    "$MARBLE_PYTHON" -c 'import re, sys; sys.exit(not any(map(re.compile(sys.argv[1]).match, sys.stdin)))' "$1" <"$unit_list"
}
list_unit_tests() { unit_tests --list-tests >"$unit_list" && { [ -z "$module_names" ] || has_unit_tests "$modules"; }; }

# The unit tests that only compute run in parallel.
computing='^Marble(Arrow|Backup|DB|Files|Fuzz|Environment|JSON|Log|Metrics|Postgres|Query|Raft|SQL|SQLSyntax|Simulator|Store|Views)Tests\.'
# Except for suites with a time limit, which would include minutes of waiting for a cooperative thread.
computing+='(?!RemoteRowsTests|MetricsRegistryTests|DatabaseFilesTests)'
compute() {
    unit_step computing "unit tests that compute" "(?=$computing)"
    includes simulator || return 0
    # The simulator takes the processor time that the other tests leave while they wait for elections and timeouts.
    renice -n 10 -p "$(exec sh -c 'echo $PPID')" >/dev/null
    step "simulator" "$MARBLE_BIN/marble-sim" --seeds "$seeds"
    # WorkloadSimulationTests runs the first seeds in both tiers.
    [ "$workload_seeds" -gt 0 ] || return 0
    step "simulated workload" "$MARBLE_BIN/marble-sim" --workload --seeds "$workload_seeds" --steps 20000
}

# One at a time: a test that computes or blocks holds one of Swift's few cooperative threads, and another test's
# heartbeats and timeouts would wait for it.
talk() { unit_step talking "unit tests that talk" "(?!$computing)" --no-parallel; }

with_oldest_duckdb() {
    local version=1.5.1 status=0
    DUCKDB='' DUCKDB_VERSION=$version Scripts/duckdb.sh .build/duckdb-oldest || return
    local -x MARBLE_SQL_LIBRARY_PATH=$PWD/.build/duckdb-oldest/libduckdb.so
    # Values depend on the nodes' DuckDB, so these tests compare with that version in Python. The others compare with the
    # pinned one, because nodes implement MERGE, conflicts and the catalog themselves.
    local values=(sql/test_sql_{differential,parameter_values,prepared,time_zones}.py)
    PYTHONPATH=$PWD/.build/python/duckdb-$version end_to_end_tests "${values[@]}" --numprocesses 3 --dist loadfile \
        --junitxml "$results/oldest-duckdb-values.xml" || status=1
    end_to_end_tests -k 'test_sql or test_import or test_export or (sql_file and single)' "${values[@]/#/--ignore=}" \
        --numprocesses 3 --dist loadfile --junitxml "$results/oldest-duckdb.xml" || status=1
    return $status
}

with_newest_postgresql() (
    prefix=$PWD/.build/postgresql-18
    # Root runs the server as the user postgres, which cannot reach a checkout in a private directory.
    if [ "$(id -u)" -eq 0 ] && ! setpriv --reuid=postgres --regid=postgres --clear-groups test -x "$PWD/.build"; then
        shared=$(mktemp -d) && chmod 755 "$shared" || exit
        trap 'rm -rf "$shared"' EXIT
        prefix=$shared/postgresql-18
    fi
    Scripts/setup.sh postgresql-18 "$prefix" || exit
    MARBLE_POSTGRES_BIN=$prefix/bin end_to_end_tests -m "" sources -k 'postgres or alembic' --numprocesses 3 --dist loadfile \
        --junitxml "$results/newest-postgresql.xml"
)

# The demo compiles the same code, which test_project.py checks.
plaintext_build() {
    quick_build "$PWD/.build/plaintext" --product marble --traits Plaintext || return
    MARBLE_PLAINTEXT=$PWD/.build/plaintext/release/marble \
        end_to_end_tests -m "" project/test_demo_build.py --junitxml "$results/plaintext.xml"
}

mode=${1:-usual}
[ $# -eq 0 ] || shift
mkdir -p "$results"
rm -f "$results"/*
touch "$results/failed-steps"
Scripts/setup.sh check || exit 1
choose_build

case $mode in
unit)
    Scripts/setup.sh test && build_for_tests --build-tests && unit_tests --filter "${1:?name a filter}"
    exit
    ;;
e2e)
    Scripts/setup.sh test && build_for_tests && link_statically && end_to_end_tests "$@"
    exit
    ;;
usual)
    selection=(-m "not slow")
    seeds=${MARBLE_SIM_SEEDS:-100} workload_seeds=${MARBLE_SIM_WORKLOAD_SEEDS:-0}
    ;;
all)
    selection=(-m "")
    seeds=${MARBLE_SIM_SEEDS:-2000} workload_seeds=${MARBLE_SIM_WORKLOAD_SEEDS:-40}
    export MARBLE_TEST_SLOW=1
    ;;
*)
    sed -n '5,8s/^# \{0,1\}//p' "$0"
    exit 2
    ;;
esac

area=${1:-} modules=
if [ -n "$area" ]; then
    python=$MARBLE_PYTHON
    [ -x "$python" ] || python=${PYTHON:-python3}
    paths=$("$python" Scripts/areas.py paths "$area") || exit 2
    # shellcheck disable=SC2206
    selection+=($paths)
    module_names=$("$python" Scripts/areas.py modules "$area")
    modules="(${module_names// /|})\\."
fi

echo "The output of each step goes to ${results#"$PWD"/}. On two cores, the first build can take over half an hour."
beside prepare
step "build" build_everything
built=$?
join || exit 1
[ $built -eq 0 ] || summary

[ -z "$area" ] || step "list of unit tests" list_unit_tests
beside compute
beside talk
step "end-to-end tests" end_to_end_tests "${selection[@]}" --numprocesses 4 --dist loadfile --no-loadscope-reorder \
    --junitxml "$results/end-to-end.xml"
join
if [ "$mode" = all ]; then
    ! includes sql || step "SQL with the oldest DuckDB" with_oldest_duckdb
    ! includes sources || step "sources with PostgreSQL 18" with_newest_postgresql
    ! includes project || step "the trait Plaintext" plaintext_build
fi
summary
