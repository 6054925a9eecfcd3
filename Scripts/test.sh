#!/usr/bin/env bash
# The whole check: format, build, unit tests, simulator, end-to-end tests. Goes on after a failed
# step where the next can still say something; ends with a summary, and fails if anything did.
set -uo pipefail
cd "$(dirname "$0")/.."

seeds=${MARBLE_SIM_SEEDS:-2000}
results=.build/test-results
mkdir -p "$results"
rm -f "$results"/*

failed_steps=()
step() {
    local name=$1 started=$SECONDS
    shift
    echo "== $name"
    if "$@"; then
        echo "== $name: ok, $((SECONDS - started)) s"
    else
        echo "== $name: FAILED, $((SECONDS - started)) s"
        failed_steps+=("$name")
        return 1
    fi
}

summary() {
    .venv/bin/python Scripts/summary.py "$results" "${failed_steps[@]}"
    exit $?
}

step "setup" Scripts/setup.sh test || exit 1
step "format" Scripts/format.sh lint
# One build serves all tests. It is a release build, as simulator and end-to-end tests need the speed,
# in a directory of its own, as -enable-testing would make `make demo` build everything anew.
# BoringSSL is there twice, and takes twice as long to compile if it is optimised.
tests=(-c release --scratch-path .build/tests -Xswiftc -enable-testing -debug-info-format none
    -Xcc -O0 -Xcxx -O0)
step "build" swift build "${tests[@]}" --build-tests || summary
export MARBLE_BIN=$PWD/.build/tests/release
# What computes and what talks over sockets run one after the other, and of the latter a few at a
# time: the timeouts of servers and clients mustn't run out because the processor has crash tests, or
# the first steps of all tests, to do.
computing='^Marble(Arrow|BackupStore|Fuzz|Environment|JSON|Log|Metrics|Query|Raft|SQL|Simulator|Store)Tests\.'
export MARBLE_PYTHON=$PWD/.venv/bin/python
step "unit tests that compute" \
    swift test "${tests[@]}" --skip-build --filter "$computing" --xunit-output "$results/computing.xml"
step "unit tests that talk" env SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH=6 \
    swift test "${tests[@]}" --skip-build --skip "$computing" --xunit-output "$results/talking.xml"
step "simulator" "$MARBLE_BIN/marble-sim" --seeds "$seeds"
# Much of their time is spent waiting for elections and timeouts, so two files run at once.
step "end-to-end tests" .venv/bin/python -m pytest Tests/EndToEnd --numprocesses 2 --dist loadfile \
    --junitxml "$results/end-to-end.xml"
summary
