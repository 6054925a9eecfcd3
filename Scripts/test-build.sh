# shellcheck shell=bash
# Sourced by test.sh: the build that all tests share. It is a release build, as the simulator and end-to-end tests need
# the speed. .build/tests leads to it.
#
# SwiftPM's results depend on the sources' paths and times, so a new clone would compile everything again. The build
# therefore uses a copy of the sources in the temporary folder, in which only files with new content are touched.
# MARBLE_BUILD_CACHE names another folder for that; with `off`, or while another run uses the folder, it builds in place.
# It also does so if `make demo` has built there and the cache is empty, and then compiles only what the demo lacks.

. Scripts/compilers/flags.sh

# Whether this run gets the cache, which must be this user's alone. It holds it until it exits.
lock_cache() {
    [ "$1" != off ] && command -v flock >/dev/null && command -v rsync >/dev/null || return 1
    # shellcheck disable=SC2174
    mkdir -p -m 700 "$1" && [ -O "$1" ] && [ ! -L "$1" ] || return 1
    exec 9>"$1/lock"
    flock --nonblock 9
}

# Sets `sources` and `scratch`, and exports MARBLE_BIN.
choose_build() {
    local cache=${MARBLE_BUILD_CACHE:-${TMPDIR:-/tmp}/marble-build-$(id -u)} link=$PWD/.build/tests
    [ ! -e .build/quick/release ] || [ -e "$cache/marbledb/.build/quick/release" ] || cache=off
    if lock_cache "$cache"; then
        cache=$(cd "$cache" && pwd -P)
        sources=$cache/marbledb scratch=$cache/marbledb/.build/quick
        # Another checkout must not take this one's programs for its own.
        local other
        other=$(readlink "$cache/user") && [ "$(readlink "$other")" = "$scratch" ] && rm "$other"
        ln -sfn "$link" "$cache/user"
    else
        sources=$PWD scratch=$PWD/.build/quick
    fi
    mkdir -p "$scratch" .build
    rm -rf "$link"
    ln -s "$scratch" "$link"
    export MARBLE_BIN=$link/release
}

# build_for_tests [ARGUMENT OF swift build]…
build_for_tests() {
    if [ "$sources" != "$PWD" ]; then
        rsync --recursive --links --perms --checksum --delete --exclude=__pycache__ --exclude=.pytest_cache \
            Package.swift Sources Tests Fuzz Examples Protos "$sources" || return
    fi
    (
        set -o pipefail
        # Diagnostics name this checkout's files.
        quick_build "$scratch" --package-path "$sources" "$@" 2>&1 9>&- | sed -u "s|$sources/||g"
    )
}
