#!/usr/bin/env bash
# Makes packages in .build/packages: an archive and Python wheels for every Linux, and on Debian a package for that.
#
# They have the program that `make build` has compiled (or the build in MARBLE_BIN), linked once more with
# Swift's libraries in it, and the DuckDB library that duckdb.sh has prepared.
set -euo pipefail
cd "$(dirname "$0")/.."

say() { echo "package: $*"; }

[ "$(uname)" = Linux ] || { say "packages are for Linux: run this there" >&2; exit 1; }
packages=.build/packages
rm -rf "$packages"
mkdir -p "$packages"

say "linking marble with Swift's libraries"
Scripts/link-static.sh "${MARBLE_BIN:-.build/release}" "$packages/marble"
version=$("$packages/marble" --version | cut -d ' ' -f 2)

# What belongs below /usr or /usr/local.
name=marble-$version-linux-$(uname -m)
files=$packages/$name
program=$files/lib/marble
share=$files/share
mkdir -p "$program" "$files"/{bin,lib/systemd/system,lib/sysusers.d}
strip -o "$program/marble" "$packages/marble"
ln -s ../lib/marble/marble "$files/bin/marble"
install -m 644 --strip -t "$program" .build/duckdb/*.so
install -m 644 -t "$files/lib/systemd/system" deploy/marble.service deploy/marble-ingest@.service deploy/marble-sink@.service
install -m 644 deploy/marble.sysusers "$files/lib/sysusers.d/marble.conf"
install -D -m 644 -t "$share/marble" deploy/prometheus/marble.rules.yml deploy/grafana/marble.json

completion() {
    mkdir -p "$(dirname "$share/$2")"
    "$packages/marble" --generate-completion-script "$1" | sed '1{/^#!/d}' >"$share/$2"
}
completion bash bash-completion/completions/marble
completion zsh zsh/site-functions/_marble
completion fish fish/vendor_completions.d/marble.fish
.venv/bin/python Scripts/manual.py "$packages/marble" "$share/man/man1"

mkdir -p "$share/doc/marble"
install -m 644 LICENSE deploy/node.json .build/duckdb/LICENSE.duckdb "$share/doc/marble"

if command -v dh >/dev/null; then
    say "making the Debian package"
    source=$packages/source
    mkdir "$source"
    cp -a deploy/debian "$source/debian"
    cp -a "$files" "$source/usr"
    # Debian has other places for these; debhelper knows that of services.
    mv "$source"/usr/share/zsh/{site-functions,vendor-completions}
    mv "$source/usr/lib/systemd/system/marble.service" "$source/debian"
    rm "$source/usr/share/doc/marble"/*
    install -D -m 644 deploy/node.json "$source/etc/marble/node.json"
    sed "s/^/ /; s/^ \$/ ./" "$share/doc/marble/LICENSE.duckdb" >>"$source/debian/copyright"
    person="${DEBFULLNAME:-$(id -un)} <${DEBEMAIL:-$(id -un)@$(hostname -f 2>/dev/null || uname -n)}>"
    sed -i "s/^Maintainer:.*/Maintainer: $person/" "$source/debian/control"
    # Between two releases the commit's time tells apt which package is newer.
    cat >"$source/debian/changelog" <<END
marble ($version+$(git log -1 --date=format:%Y%m%d%H%M --format=%cd)) unstable; urgency=medium

  * Commit $(git log -1 --format=%h).

 -- $person  $(git log -1 --format=%cD)
END
    # Nothing is compiled here, so build-essential is not required.
    (cd "$source" && dpkg-buildpackage --build=binary --no-sign --ignore-builtin-builddeps) >"$packages/debian.log" 2>&1 || {
        tail -n 30 "$packages/debian.log" >&2
        exit 1
    }
    rm -r "$source" "$packages"/*.{buildinfo,changes,log}
fi

say "making the wheels"
Scripts/wheels.sh "$program/marble" "$packages"

say "making the archive"
sed -i 's|/usr/bin/|/usr/local/bin/|' "$files"/lib/systemd/system/*.service
# Without folders: those that are there stay as they are.
(cd "$packages" && find "$name" ! -type d -print0 | sort -z |
    tar --create --gzip --file "$name.tar.gz" --owner=0 --group=0 --null --files-from=-)
rm -r "$files"
# For debuggers: the packages' program has no symbols.
mv "$packages/marble" "$packages/marble.debug"
ls -sh "$packages"
