#!/usr/bin/env bash
# Runs unit tests under the thread sanitizer and under the address sanitizer, each with a build of its own in
# .build/sanitize-NAME.
#
#   Scripts/sanitize.sh [thread | address]
#
# FILTER=MarbleClusterTests: only tests whose names match.
set -euo pipefail
cd "$(dirname "$0")/.."

export MARBLE_PYTHON=$PWD/.venv/bin/python
export MARBLE_TEST_SLOW=1
# Everything is many times slower, and the timeouts of servers and clients are not.
export SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH=2

thread() {
    local build=$PWD/.build/sanitize-thread
    local lock='$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF'
    local unlock='$s15Synchronization12_MutexHandleV11_unlockSlowyyF'
    # These have one thread, and would take hours.
    local single='^Marble(Arrow|Fuzz|JSON|Query|Raft|Simulator|Store)Tests\.|LogCrashTests|LogDamageTests'
    mkdir -p "$build"
    clang -c -fPIC -DLOCK="\"$lock\"" -DUNLOCK="\"$unlock\"" Scripts/sanitize-mutex.c -o "$build/mutex.o"
    swift test --scratch-path "$build" --sanitize=thread \
        -Xlinker "$build/mutex.o" -Xlinker --wrap="$lock" -Xlinker --wrap="$unlock" \
        -Xlinker -lswiftSynchronization --filter "${FILTER:-.}" --skip "$single"
}

address() {
    # The consensus core has no pointers, and `make fuzz` runs the fuzzers under this sanitizer, optimised.
    local slow='^Marble(Fuzz|Raft|Simulator)Tests\.|LogCrashTests|LogDamageTests'
    # Swift's runtime and SwiftNIO's shared threads keep memory until the process ends.
    ASAN_OPTIONS=detect_leaks=0 swift test --scratch-path .build/sanitize-address --sanitize=address \
        --filter "${FILTER:-.}" --skip "$slow"
}

case ${1:-both} in
thread | address) "$1" ;;
both)
    thread
    address
    ;;
*) echo "there are the sanitizers thread and address, not $1" >&2 && exit 2 ;;
esac
