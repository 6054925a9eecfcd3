#!/usr/bin/env bash
# Puts a release build of DuckDB's C library, with the libraries that it needs and their licences, in .build/libduckdb.
#
#   DUCKDB=PATH Scripts/libduckdb.sh    libduckdb.so from DuckDB's release archive, or the folder that has it
#   Scripts/libduckdb.sh                conda-forge's build, installed by micromamba, mamba or conda
#
# Exits with 3 if there is neither a path nor one of these programs.
set -euo pipefail
cd "$(dirname "$0")/.."

fail() { echo "libduckdb: $*" >&2; exit 1; }

target=.build/libduckdb
conda=$PWD/.build/conda
# conda-forge's packages for x86-64: name, version, build, SHA-256.
pinned=(
    "libduckdb 1.5.1 h77cc3ed_0 121666d5aaa2ac7f0605a67e63ba2ff95dbe963b35e743c09b3d4d9658045c13"
    "icu 78.3 py310h44b86e0_2 9f07834f0c546ab14d885ce0366285f61f44e326c0edd1fc63b8294e113ae432"
    "libstdcxx 16.2.0 h934c35e_7 fa7018298629fc429971fffd6ecba3d27a7b02e4e890d6a93ea01ffebe8cb745"
)

from_path() {
    local library=$DUCKDB
    [ ! -d "$library" ] || library=$library/libduckdb.so
    [ -f "$library" ] || fail "$library does not exist; DUCKDB must name libduckdb.so or its folder"
    if readelf --dynamic --dyn-syms --wide "$library" | grep -E ' _?Py[A-Z]|_duckdb\.cpython' >/dev/null; then
        fail "$library belongs to DuckDB's Python package; use libduckdb.so from DuckDB's release archive"
    fi
    cp -L "$library" "$target/libduckdb.so"
    # The release archive has no licence file, and the Python package has the same one.
    cp .venv/lib/python3*/site-packages/duckdb-*.dist-info/licenses/LICENSE "$target/LICENSE.duckdb"
}

from_conda_forge() {
    local installer name version build sha256 specifications=() package
    installer=$(command -v micromamba || command -v mamba || command -v conda) || installer=
    if [ -z "$installer" ] || [ "$(uname -sm)" != "Linux x86_64" ]; then
        echo "libduckdb: download libduckdb from https://duckdb.org/install and set DUCKDB=PATH," \
            "or, on Linux for x86-64, install micromamba" >&2
        exit 3
    fi
    for package in "${pinned[@]}"; do
        read -r name version build sha256 <<<"$package"
        [ -e "$conda/env/conda-meta/$name-$version-$build.json" ] || rm -rf "$conda/env"
        specifications+=("$name=$version=$build")
    done
    if [ ! -d "$conda/env" ]; then
        echo "libduckdb: installing ${specifications[*]} from conda-forge"
        MAMBA_ROOT_PREFIX=$conda CONDA_PKGS_DIRS=$conda/pkgs CONDA_REGISTER_ENVS=false "$installer" create --yes --quiet \
            --prefix "$conda/env" --override-channels --channel conda-forge "${specifications[@]}" >/dev/null
    fi
    # The installer checks each download against the checksum that it records here.
    for package in "${pinned[@]}"; do
        read -r name version build sha256 <<<"$package"
        grep -q "\"sha256\": \"$sha256\"" "$conda/env/conda-meta/$name-$version-$build.json" ||
            fail "$name $version does not have the pinned SHA-256 $sha256"
    done
    # This build requires a later libstdc++ than Debian 12 has.
    cp -L "$conda"/env/lib/{libduckdb.so,libicu{i18n,uc,data}.so.78,libstdc++.so.6} "$target"
    licence() { cp "$(find "$conda/pkgs" -path "*/$1-[0-9]*/licenses/*" -name "$2" -print -quit)" "$target/LICENSE.$3"; }
    licence libduckdb LICENSE duckdb
    licence icu LICENSE icu
    licence libstdcxx RUNTIME.LIBRARY.EXCEPTION libstdc++
}

rm -rf "$target"
mkdir -p "$target"
if [ -n "${DUCKDB:-}" ]; then from_path; else from_conda_forge; fi
nm --dynamic --defined-only "$target/libduckdb.so" | grep ' duckdb_library_version' >/dev/null ||
    fail "the file is not DuckDB's C library"
! ldd "$target/libduckdb.so" 2>&1 | grep 'not found' >&2 || fail "the library requires the files above"
