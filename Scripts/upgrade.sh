#!/usr/bin/env bash
# Builds the releases that a cluster may be upgraded from, and tests each beside this version. Arguments go to pytest.
#
# The programs are kept as COMMIT/marble in .build/earlier, or in the absolute folder that MARBLE_EARLIER_BUILDS names.
set -euo pipefail
cd "$(dirname "$0")/.."

# The releases, and two builds that were never released: 90a4a4a, the first with tables in files, and 77b5527, the first
# with partitioned tables. Oldest first.
releases=${RELEASES:-dd6f2b5 90a4a4a 4c91bd0 77b5527 0177f23 9d654d8 1befa78}

builds=${MARBLE_EARLIER_BUILDS:-$PWD/.build/earlier}
mkdir -p "$builds"
# A concurrent run would replace the program in the shared build folder before it is copied.
exec 9>"$builds/lock"
! command -v flock >/dev/null || flock 9

earlier=()
for release in $releases; do
    folder=$builds/$release
    # A program no longer starts if the toolchain with its Swift libraries was removed.
    if ! "$folder/marble" --help >/dev/null 2>&1; then
        mkdir -p "$folder/source"
        git archive "$release" | tar -x -C "$folder/source"
        # The releases share the build of their dependencies. Optimization changes neither formats nor protocols, and
        # would take most of the time.
        swift build -c release --package-path "$folder/source" --scratch-path "$builds/build" \
            -debug-info-format none -Xswiftc -Onone -Xcc -O0 -Xcxx -O0 --product marble 9>&-
        # An interrupted copy must not pass for a finished build.
        cp "$builds/build/release/marble" "$folder/marble.partial"
        mv "$folder/marble.partial" "$folder/marble"
        rm -r "$folder/source"
    fi
    earlier+=("$folder/marble")
done
exec 9>&-
# pytest would skip every test, and exit with 0.
[ ${#earlier[@]} -gt 0 ] || { echo "upgrade: RELEASES names no commit" >&2; exit 1; }
MARBLE_EARLIER=$(IFS=:; echo "${earlier[*]}") \
    .venv/bin/python -m pytest Tests/EndToEnd/test_mixed_versions.py \
    Tests/EndToEnd/sources/test_ingest_upgrade.py Tests/EndToEnd/sinks/test_sink_upgrade.py \
    Tests/EndToEnd/shards/test_large_catalog.py::test_a_cut_spans_two_releases \
    Tests/EndToEnd/network/test_multipath.py::test_a_peer_restarts_without_addresses_and_then_with_them \
    Tests/EndToEnd/transactions/test_sql_isolation.py::test_writes_are_atomic_while_the_leader_runs_the_release_before "$@"
