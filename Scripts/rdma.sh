#!/usr/bin/env bash
# Tests the RDMA back end: compares the shim's declarations with rdma-core's headers, and runs Tests/RDMA, in which three
# emulated machines are connected by Soft-RoCE. Arguments go to pytest. Requires no RDMA device and no KVM.
#
# MARBLE_BIN names a folder with the `marble` to test; without it, the program is built as for `make test`.
set -euo pipefail
cd "$(dirname "$0")/.."

Scripts/setup.sh check
Scripts/setup.sh rdma
[ -n "${MARBLE_PYTHON:-}" ] || Scripts/setup.sh python

echo "== the shim's declarations"
clang -fsyntax-only -Wall -Werror Tests/RDMA/abi_check.c

echo "== the shim on simulated libraries"
shim_check=$(mktemp)
clang -Wall -Werror -pthread -I Sources/Transport/CMarbleRDMA/include Tests/RDMA/shim_check.c -o "$shim_check"
"$shim_check"
rm "$shim_check"

if [ -z "${MARBLE_BIN:-}" ]; then
    echo "== build"
    # The subshell releases the shared build folder when the build is done.
    (
        set +eu
        . Scripts/test-build.sh
        choose_build
        build_for_tests --product marble
    )
    MARBLE_BIN=.build/tests/release
fi
MARBLE_BIN=$(cd "$MARBLE_BIN" && pwd)
export MARBLE_BIN

echo "== three nodes over Soft-RoCE (logs: .build/rdma/run)"
exec "${MARBLE_PYTHON:-.venv/bin/python}" -m pytest Tests/RDMA --basetemp .build/rdma/run "$@"
