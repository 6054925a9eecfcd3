#!/usr/bin/env bash
# Compiles Native/duckdb-scans for the libduckdb.so in a folder, unless that is up to date. Scripts/duckdb.sh calls it.
#
#   Scripts/duckdb-scans.sh FOLDER VERSION
set -euo pipefail
cd "$(dirname "$0")/.."

target=$1 version=$2
library=$target/libmarble-duckdb-scans.so
inputs=$(cat Native/duckdb-scans/* Sources/SQL/CMarbleDuckDB/include/marble_scan_hooks.h "$0" "$target/origin" | sha256sum)
[ ! -e "$library" ] || [ "$(cat "$target/scans-inputs" 2>/dev/null)" != "$inputs" ] || exit 0

# Only DuckDB's source package has the C++ headers.
headers=.build/duckdb-headers-$version
[ -d "$headers" ] || .venv/bin/python Scripts/duckdb_headers.py "$version" "$headers"

echo "duckdb: compiling the scan hooks for DuckDB $version"
new=$(mktemp "$library.XXXXXX")
trap 'rm -f "$new"' EXIT
# shellcheck disable=SC2016 # The loader expands $ORIGIN.
"$(command -v clang++ || command -v c++)" -std=c++17 -O2 -DNDEBUG -Wall -Werror -shared -fPIC -fvisibility-inlines-hidden -s \
    -DMARBLE_DUCKDB_VERSION="\"v$version\"" -isystem "$headers" -I Sources/SQL/CMarbleDuckDB/include \
    Native/duckdb-scans/hooks.cpp -o "$new" -Wl,--no-as-needed -L"$target" -lduckdb '-Wl,-rpath,$ORIGIN'
if ldd -r "$new" 2>&1 | grep -E 'not found|undefined symbol' | sed -n 1,5p >&2; then
    echo "duckdb: warning: $target/libduckdb.so lacks functions of DuckDB's C++ API, so it gets no scan hooks;" \
        "omit DUCKDB to use the library of the Python wheel" >&2
    rm -f "$library"
    exit
fi
chmod 755 "$new"
mv "$new" "$library"
echo "$inputs" >"$target/scans-inputs"
