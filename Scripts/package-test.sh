#!/usr/bin/env bash
# Runs the end-to-end tests against the archive in .build/packages: its `marble`, its DuckDB and its scan library.
# The other programs that tests start come from the release build, or from MARBLE_BIN. Arguments go to pytest, which
# runs in Tests/EndToEnd.
set -euo pipefail
cd "$(dirname "$0")/.."

fail() { echo "package-test: $*" >&2; exit 1; }

archives=(.build/packages/marble-*.tar.gz)
[ -f "${archives[0]}" ] || fail ".build/packages has no archive; run \`make package\` first"
build=$(cd "${MARBLE_BIN:-.build/release}" && pwd)
work=$PWD/.build/package-test
packaged=$work/unpacked/lib/marble
rm -rf "$work"
mkdir -p "$work"/{unpacked,programs}
tar --extract --gzip --file "${archives[0]}" --directory "$work/unpacked" --strip-components=1
# Scripts/duckdb-scans.sh only warns if it cannot build the scan library for the given DuckDB.
for file in marble libduckdb.so libmarble-duckdb-scans.so; do
    [ -f "$packaged/$file" ] || fail "${archives[0]} lacks lib/marble/$file"
done

ln -s "$work/unpacked/bin/marble" "$work/programs"
for program in "$build"/*; do
    if [ -f "$program" ] && [ -x "$program" ] && [ "${program##*/}" != marble ]; then
        ln -s "$program" "$work/programs"
    fi
done
export MARBLE_BIN=$work/programs
# Scripts/rig/processes.py would otherwise select .build/duckdb.
export MARBLE_SQL_LIBRARY_PATH=$packaged/libduckdb.so

echo "package-test: testing ${archives[0]}"
python=$PWD/.venv/bin/python
cd Tests/EndToEnd
# The ignored files test the Swift modules and the demo's build, which are not packaged.
exec "$python" -m pytest --ignore test_swift_documentation.py --ignore project/test_demo_build.py \
    --numprocesses 3 --dist loadfile --no-loadscope-reorder "$@"
