#!/usr/bin/env bash
# Brings what the make targets need, installs only what is missing, and says what it does.
#
#   Scripts/setup.sh build    a C and C++ development environment for the Swift linker
#   Scripts/setup.sh python   the virtual environment .venv with Scripts/requirements-*.txt
#   Scripts/setup.sh check    the build tools, rsync, psql, and a check of Python's version; downloads no Python package
#   Scripts/setup.sh demo     the build tools, the Python packages of the manual's examples, and DuckDB's library
#   Scripts/setup.sh test     all that, and the tools that tests call: curl, nghttp2, Prometheus, Chromium, PostgreSQL, PgBouncer
#   Scripts/setup.sh postgresql-18 [DIR]   PostgreSQL 18 from conda-forge, by default in .build/postgresql-18; requires micromamba
#   Scripts/setup.sh seaweedfs   SeaweedFS from conda-forge, for the slow tests of the Iceberg sink; requires micromamba
#   Scripts/setup.sh drivers  PostgreSQL's clients for the slow tests: pgjdbc, node-postgres, pgx, ODBC, psql 18,
#                             ActiveRecord, Django, dlt and Superset
#   Scripts/setup.sh engines  python, and what the Python client's slow tests run: Dask, Ray, Spark, Java, dbt, dlt, Ibis, Superset;
#                             also matplotlib, for the test of the plots
#   Scripts/setup.sh eslint   ESLint
#   Scripts/setup.sh model    Spin, and gcc, which it runs as its preprocessor
#   Scripts/setup.sh package  as for the demo, and what makes and checks Debian packages and wheels
#   Scripts/setup.sh chaos    build and python, and what makes networks and cuts them: iproute2
#   Scripts/setup.sh rdma     qemu, rdma-core, and Debian's kernel and busybox unpacked in .build/rdma
#   Scripts/setup.sh bench    build and python, and the peers: etcd-server, Go with etcd's client, PostgreSQL, g++, Valgrind
#   Scripts/setup.sh figures  python, and matplotlib
set -euo pipefail
cd "$(dirname "$0")/.."

say() { echo "setup: $*"; }
fail() { echo "setup: $*" >&2; exit 1; }

missing=()
# need PACKAGE COMMAND…: the package is missing when the command fails.
need() {
    local package=$1
    shift
    "$@" >/dev/null 2>&1 || missing+=("$package")
}

header() { compgen -G "$1" >/dev/null; }

install_missing() {
    [ ${#missing[@]} -gt 0 ] || return 0
    if ! command -v apt-get >/dev/null; then
        fail "missing: ${missing[*]} (Debian's names); install them and run this again"
    fi
    local as_root=()
    if [ "$(id -u)" -ne 0 ]; then
        command -v sudo >/dev/null || fail "missing: ${missing[*]}; install them as root"
        as_root=(sudo)
    fi
    say "installing Debian packages: ${missing[*]}"
    "${as_root[@]}" apt-get update -qq
    "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive \
        apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
    missing=()
}

build_tools() {
    command -v swift >/dev/null || fail \
        "no swift in PATH; install Swift 6.2 or later from https://www.swift.org/install"
    local version
    version=$(swift --version 2>/dev/null | sed -n 's/.*Swift version \([0-9]*\.[0-9]*\).*/\1/p')
    [ "$(printf '%s\n6.2\n' "$version" | sort -V | head -n 1)" = 6.2 ] || fail \
        "Swift $version is too old; install 6.2 or later from https://www.swift.org/install"
    [ "$(uname)" = Linux ] || return 0
    need git command -v git
    need binutils command -v ld.gold
    need libc6-dev test -e /usr/include/stdio.h
    need libstdc++-12-dev header "/usr/include/c++/*/vector"
    need zlib1g-dev test -e /usr/include/zlib.h
    need liblz4-dev test -e /usr/include/lz4frame.h
    need libzstd-dev test -e /usr/include/zstd.h
    install_missing
}

# Tests and benchmarks start their own servers, so Debian must not create and start its default one.
postgresql_programs() (
    header '/usr/lib/postgresql/*/bin/initdb' && return
    missing=(postgresql-common)
    install_missing
    setting=/etc/postgresql-common/createcluster.d/marble-setup.conf
    elevated=()
    [ "$(id -u)" -eq 0 ] || elevated=(sudo)
    trap '"${elevated[@]}" rm -f $setting' EXIT
    "${elevated[@]}" mkdir -p "$(dirname $setting)"
    echo "create_main_cluster = false" | "${elevated[@]}" tee $setting >/dev/null
    missing=(postgresql)
    install_missing
)

# conda_package DIR PACKAGE=VERSION
conda_package() {
    [ ! -e "$1/complete" ] || return 0
    command -v micromamba >/dev/null || fail "$2 comes from conda-forge; install micromamba and run this again"
    say "installing $2 into $1"
    # micromamba writes a list of its environments into the home directory.
    HOME=$PWD/.build/conda micromamba create --quiet --yes --root-prefix "$PWD/.build/conda" --prefix "$1" \
        --override-channels --channel conda-forge "$2"
    touch "$1/complete"
}

postgresql_drivers() {
    need default-jdk-headless command -v javac
    need libpostgresql-jdbc-java test -e /usr/share/java/postgresql.jar
    need golang-go command -v go
    need golang-github-jackc-pgx-v4-dev test -d /usr/share/gocode/src/github.com/jackc/pgx/v4
    need odbc-postgresql header "/usr/lib/*/odbc/psqlodbcw.so"
    need libodbc2 header "/usr/lib/*/libodbc.so.2"
    need nodejs command -v node
    need ruby-activerecord ruby -e 'gem "activerecord", "~> 6.1.0"'
    need ruby-pg ruby -e 'gem "pg"'
    install_missing
    # Installing node-pg would require Debian's own Node.js, so it is only unpacked.
    local folder=.build/node-pg package
    [ ! -e $folder/complete ] || return 0
    say "downloading node-pg into $folder"
    mkdir -p $folder
    (cd $folder && apt-get download -qq node-pg node-split2 node-xtend) || fail "can't download node-pg; run apt-get update"
    for package in "$folder"/*.deb; do dpkg-deb --extract "$package" $folder; done
    touch $folder/complete
}

# Programs that the tests run against the server.
test_peers() {
    [ "$(uname)" = Linux ] || return 0
    postgresql_programs
    need curl command -v curl
    need pgbouncer test -x "$(command -v pgbouncer || echo /usr/sbin/pgbouncer)"
    need nghttp2-client command -v h2load
    need prometheus command -v promtool
    need iproute2 command -v ip
    need libedit2 header "/usr/lib/*/libedit.so.2"
    need librdkafka1 header "/usr/lib/*/librdkafka.so.1"
    need libavro23 header "/usr/lib/*/libavro.so.2*"
    need chromium command -v chromium
    need chromium-driver command -v chromedriver
    install_missing
}

# The pinned packages require this version.
python_min=3.11
python=${PYTHON:-python3}

is_recent() { "$1" -c "import sys; sys.exit(sys.version_info < (${python_min/./, }))" 2>/dev/null; }

python_interpreter() {
    is_recent .venv/bin/python && return
    [ -n "${PYTHON:-}" ] || need python3 command -v python3
    install_missing
    is_recent "$python" || fail "Python $python_min or later is required, but $python is" \
        "$("$python" --version 2>&1 || true). Install a later version, and name it: make PYTHON=python3.12 ..."
    need python3-venv "$python" -c "import ensurepip, venv"
    install_missing
}

# python_environment SET…: $venv, by default .venv, with the packages of Scripts/requirements-SET.txt.
python_environment() {
    local venv=${venv:-.venv} files=() options=() set
    for set; do
        files+=("Scripts/requirements-$set.txt")
        options+=(--requirement "Scripts/requirements-$set.txt")
    done
    python_interpreter
    if ! is_recent "$venv/bin/python"; then
        say "creating $venv"
        is_recent "$python" || python=.venv/bin/python
        "$python" -m venv --clear "$venv"
    fi
    if ! "$venv/bin/python" - "${files[@]}" <<'PYTHON'
import fileinput
import sys
from importlib.metadata import PackageNotFoundError, version
for line in fileinput.input():
    name, _, wanted = line.strip().partition("==")
    try:
        found = version(name.partition("[")[0])
    except PackageNotFoundError:
        sys.exit(1)
    if found != wanted:
        sys.exit(1)
PYTHON
    then
        say "installing ${files[*]} into $venv"
        # Python compiles the few modules that are imported; pip would compile all of them.
        "$venv/bin/python" -m pip install --quiet --disable-pip-version-check --no-compile "${options[@]}"
    fi
}

# Their requirements conflict with those of the other tests.
python_tools() {
    venv=.build/python/tools python_environment tools
    venv=.build/python/superset python_environment superset
}

test_tools() {
    need openssl command -v openssl
    need curl command -v curl
    install_missing
}

peers() {
    [ "$(uname)" = Linux ] || fail "the peers come from Debian's packages: run this on Debian"
    need openssl command -v openssl
    need etcd-server command -v etcd
    postgresql_programs
    need librdkafka1 header "/usr/lib/*/librdkafka.so.1"
    need golang-go command -v go
    need golang-etcd-server-dev test -d /usr/share/gocode/src/go.etcd.io/etcd/clientv3
    need g++ command -v g++
    need valgrind command -v valgrind
    need iproute2 command -v ss
    install_missing
}

package_tools() {
    command -v dpkg >/dev/null || return 0
    need debhelper command -v dh
    need lintian command -v lintian
    need mmdebstrap command -v mmdebstrap
    need procps command -v pgrep
    install_missing
}

chaos_tools() {
    [ "$(uname)" = Linux ] || fail "nodes get networks of their own only on Linux"
    need iproute2 command -v ip
    install_missing
}

rdma_tools() {
    [ "$(dpkg --print-architecture 2>/dev/null)" = amd64 ] || fail \
        "the emulated machines run Debian's x86-64 kernel and this machine's programs: run this on Debian for x86-64"
    need qemu-system-x86 command -v qemu-system-x86_64
    need kmod test -x /sbin/depmod
    need iproute2 command -v rdma
    need openssl command -v openssl
    need libibverbs-dev test -e /usr/include/infiniband/verbs.h
    need librdmacm-dev test -e /usr/include/rdma/rdma_cma.h
    need ibverbs-providers test -e /etc/libibverbs.d/rxe.driver
    install_missing
}

# What the emulated machines run is unpacked, not installed.
rdma_guest() {
    local folder=.build/rdma/guest
    [ ! -e $folder/complete ] || return 0
    rm -rf $folder
    mkdir -p $folder
    if ! download_guest $folder 2>/dev/null; then
        # The package lists are absent, or name a kernel that has been replaced.
        if [ "$(id -u)" -eq 0 ]; then apt-get update -qq; else sudo apt-get update -qq; fi
        download_guest $folder || fail "can't download Debian's busybox-static and the kernel that linux-image-amd64 depends on"
    fi
    local package
    for package in "$folder"/*.deb; do dpkg-deb --extract "$package" $folder; done
    rm $folder/*.deb
    [ -e $folder/lib ] || ln -s usr/lib $folder/lib
    [ -e $folder/bin ] || ln -s usr/bin $folder/bin
    /sbin/depmod --basedir $folder "$(basename $folder/lib/modules/*)"
    touch $folder/complete
}

download_guest() {
    local package
    package=$(LC_ALL=C apt-cache depends linux-image-amd64 | sed -n 's/^ *Depends: \(linux-image-.*\)/\1/p')
    [ -n "$package" ] || return 1
    say "downloading $package and busybox-static"
    (cd "$1" && apt-get download -qq "$package" busybox-static)
}

case "${1:-}" in
build) build_tools ;;
python) python_environment demo test ;;
check)
    [ "$(uname)" != Linux ] || need rsync command -v rsync
    [ "$(uname)" != Linux ] || need procps command -v pgrep
    # The demo also runs without psql, so other systems need not have it.
    ! command -v apt-get >/dev/null || need postgresql-client psql --version
    build_tools
    python_interpreter
    ;;
engines)
    python_environment demo test engines bench
    python_tools
    [ "$(uname)" != Linux ] || need default-jre-headless command -v java
    install_missing
    ;;
postgresql-18) conda_package "${2:-$PWD/.build/postgresql-18}" postgresql=18 ;;
seaweedfs) conda_package "$PWD/.build/seaweedfs" seaweedfs=4.18 ;;
drivers)
    postgresql_drivers
    python_tools
    conda_package "$PWD/.build/postgresql-18" postgresql=18
    ;;
eslint)
    need eslint command -v eslint
    install_missing
    ;;
model)
    need spin command -v spin
    need gcc command -v gcc
    [ "$(uname)" != Linux ] || need libc6-dev test -e /usr/include/stdio.h
    install_missing
    ;;
demo)
    build_tools
    python_environment demo
    Scripts/duckdb.sh
    ;;
test)
    build_tools
    test_tools
    python_environment demo test
    Scripts/duckdb.sh
    test_peers
    ;;
package)
    build_tools
    python_environment demo package
    Scripts/duckdb.sh
    package_tools
    ;;
chaos)
    build_tools
    python_environment demo test
    Scripts/duckdb.sh
    chaos_tools
    ;;
rdma)
    rdma_tools
    rdma_guest
    ;;
bench)
    build_tools
    python_environment demo test bench
    Scripts/duckdb.sh
    peers
    ;;
figures) python_environment demo test bench ;;
*)
    sed -n '2,21s/^# \{0,1\}//p' "$0"
    exit 2
    ;;
esac
