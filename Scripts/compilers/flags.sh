# shellcheck shell=bash
# Sourced: what the tests' build and the demo's do to compile faster. CONTRIBUTING.md has the reasons.

# Modules that are off the path of reads and writes.
export MARBLE_UNOPTIMIZED="ArgumentParser ArgumentParserToolInfo AsyncAlgorithms ComplexModule Configuration CryptoExtras \
InMemoryTracing JWTKit marble NIOEmbedded NIOHTTP1 NIOHTTP2 OrderedCollections ServiceLifecycle SwiftASN1 SystemPackage X509"

# quick_flags FOLDER: sets the array `quick` to flags for `swift build`, with the compilers in FOLDER.
quick_flags() {
    quick=(-c release -debug-info-format none)
    [ "$(uname)" = Linux ] || return 0
    local toolchain
    toolchain=$(swiftc -print-target-info | sed -n 's|.*"runtimeResourcePath": "\(.*\)/lib/swift".*|\1/bin|p')
    [ -x "$toolchain/swift-frontend" ] || return 0
    export MARBLE_SWIFT_FRONTEND=$toolchain/swift-frontend MARBLE_CLANG=${CC:-$toolchain/clang}
    quick+=(-Xswiftc -driver-use-frontend-path -Xswiftc "$1/swift-frontend")
}

# Runs `swift build`; huge pages for the compilers' heaps save about 6 %.
swift_build() { GLIBC_TUNABLES=glibc.malloc.hugetlb=1 swift build "$@"; }
