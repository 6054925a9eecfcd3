#!/usr/bin/env bash
# Makes DuckDB's library of its Python package, for tests and the demo on Linux: .build/duckdb/libduckdb.so.
# The package's module, which must be beside it, has DuckDB's C functions, but requires Python's symbols to load;
# nothing calls those. Packages ship a real library instead: see libduckdb.sh.
set -euo pipefail
cd "$(dirname "$0")/.."

[ "$(uname)" = Linux ] || exit 0
module=$(compgen -G "$PWD/.venv/lib/python3*/site-packages/_duckdb*.so")
name=$(basename "$module")
library=.build/duckdb/libduckdb.so
[ "$library" -nt "$module" ] && [ -e ".build/duckdb/$name" ] && exit 0
mkdir -p .build/duckdb
ln -sf "$module" ".build/duckdb/$name"
nm --dynamic --undefined-only "$module" | sed -n 's/.* U \(_\{0,1\}Py.*\)/char \1[512];/p' | sort -u \
    >.build/duckdb/python.c
compiler=$(command -v clang || command -v cc || command -v gcc)
# shellcheck disable=SC2016 # The loader knows $ORIGIN.
"$compiler" -shared -fPIC -o "$library" .build/duckdb/python.c \
    -Wl,--no-as-needed -L.build/duckdb "-l:$name" '-Wl,-rpath,$ORIGIN' -Wl,-soname,libduckdb.so
