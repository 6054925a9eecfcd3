#!/usr/bin/env bash
# Runs the unit tests that have several threads under the thread sanitizer, with a build of its own in
# .build/sanitize-thread. FILTER=MarbleClusterTests: only tests whose names match.
set -euo pipefail
cd "$(dirname "$0")/.."

export MARBLE_PYTHON=$PWD/.venv/bin/python
# Everything is many times slower, and the timeouts of servers and clients are not.
export SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH=2

build=$PWD/.build/sanitize-thread
lock='$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF'
unlock='$s15Synchronization12_MutexHandleV11_unlockSlowyyF'
mkdir -p "$build"
clang -c -fPIC -DLOCK="\"$lock\"" -DUNLOCK="\"$unlock\"" Scripts/sanitize-mutex.c -o "$build/mutex.o"
# These have one thread, and would take hours.
single='^Marble(Arrow|Fuzz|JSON|Query|Raft|Simulator|Store)Tests\.|LogCrashTests|LogDamageTests'
swift test --scratch-path "$build" --sanitize=thread \
    -Xlinker "$build/mutex.o" -Xlinker --wrap="$lock" -Xlinker --wrap="$unlock" \
    -Xlinker -lswiftSynchronization --filter "${FILTER:-.}" --skip "$single"
