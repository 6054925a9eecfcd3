#!/usr/bin/env bash
# Links the compiled objects of `marble` once more, with Swift's libraries in the program. For Linux.
#
#   Scripts/link-static.sh BUILD PROGRAM [ARGUMENT OF swiftc]…
set -euo pipefail
build=${1:?name the folder of a build} program=${2:?name the program to write}
shift 2

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
# An import, compiled for these libraries, names all that they need themselves.
echo 'import Foundation' >"$scratch/libraries.swift"
swiftc -static-stdlib -parse-as-library "$scratch/libraries.swift" -o "$program" \
    -Xlinker --gc-sections -Xlinker --defsym -Xlinker main=marble_main \
    "@$build/marble.product/Objects.LinkFileList" -lz -llz4 -lzstd "$@"
