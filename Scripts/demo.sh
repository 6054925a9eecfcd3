#!/usr/bin/env bash
# Builds marble and runs `marble demo` with the given arguments.
set -euo pipefail
cd "$(dirname "$0")/.."
. Scripts/compilers/flags.sh

# A complete build is kept complete, because leaving features out would compile it again.
build() {
    if has_security .build; then
        swift build -c release -Xswiftc -enforce-exclusivity=unchecked --product marble
        return
    fi
    if ! has_security .build/quick; then
        [ -e .build/quick/release/marble ] ||
            echo "demo: building MarbleDB without TLS and authentication (make build includes them); on two cores, this can take 20 minutes"
        local -x MARBLE_DEMO_BUILD=1 MARBLE_UNOPTIMIZED="$MARBLE_UNOPTIMIZED $demo_unoptimized"
    fi
    quick_build "$PWD/.build/quick" --product marble && mkdir -p .build/release && ln -f .build/quick/release/marble .build/release
}

Scripts/setup.sh check
Scripts/setup.sh demo &
setup=$!
build || { wait; exit 1; }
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

command -v psql >/dev/null || echo "demo: psql is not installed; on macOS: brew install libpq && brew link --force libpq"
exec .build/release/marble demo "$@"
