#!/usr/bin/env bash
# Builds marble and runs `marble demo` with the given arguments.
set -euo pipefail
cd "$(dirname "$0")/.."

Scripts/setup.sh check
Scripts/setup.sh demo &
setup=$!
if [ -e .build/release/NIOSSL.build/NIOSSLHandler.swift.o ]; then
    # `make build` has been here: keep its binary complete.
    build=(swift build -c release -Xswiftc -enforce-exclusivity=unchecked --product marble)
else
    [ -e .build/release/marble ] ||
        echo "demo: building MarbleDB without TLS and authentication (make build includes them); this takes several minutes"
    . Scripts/compilers/flags.sh
    quick_flags "$PWD/.build"
    build=(swift_build "${quick[@]}" --product marble --traits Plaintext)
fi
"${build[@]}" || { wait; exit 1; }
wait "$setup"

# Without a path, marble looks beside itself, then where the system keeps libraries.
if [ -z "${MARBLE_SQL_LIBRARY_PATH:-}" ]; then
    for library in .build/duckdb/libduckdb.so {/opt/homebrew,/usr/local}/lib/libduckdb.dylib; do
        [ -e "$library" ] || continue
        export MARBLE_SQL_LIBRARY_PATH=$library
        break
    done
    [ -n "${MARBLE_SQL_LIBRARY_PATH:-}" ] || echo "demo: SQL requires DuckDB's library; on macOS: brew install duckdb"
fi
exec .build/release/marble demo "$@"
