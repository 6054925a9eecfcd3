# shellcheck shell=bash
# Sourced: what the tests' build and the demo's do to compile faster. CONTRIBUTING.md has the reasons.

# Modules that are off the path of reads and writes.
export MARBLE_UNOPTIMIZED="ArgumentParser ArgumentParserToolInfo AsyncAlgorithms ComplexModule Configuration CryptoExtras \
InMemoryTracing JWTKit marble MarbleBackup NIOEmbedded NIOHTTP1 NIOHTTP2 OrderedCollections ServiceLifecycle SwiftASN1 SystemPackage X509"

# quick_flags SCRATCH: sets the array `quick` to the flags for a build in that absolute folder, and puts the compilers of
# this folder in SCRATCH/toolchain.
quick_flags() {
    quick=(-c release -debug-info-format none --scratch-path "$1")
    [ "$(uname)" = Linux ] || return 0
    local real
    real=$(swiftc -print-target-info | sed -n 's|.*"runtimeResourcePath": "\(.*\)/lib/swift".*|\1|p')
    [ -x "$real/bin/swift-frontend" ] || return 0
    export MARBLE_SWIFT_FRONTEND=$real/bin/swift-frontend MARBLE_CLANG=${CC:-$real/bin/clang}
    # Swift's driver looks for libraries and macros beside the compiler.
    mkdir -p "$1/toolchain/bin"
    ln -sfn "$real/lib" "$1/toolchain/lib"
    cp Scripts/compilers/swift-frontend "$1/toolchain/bin"
    cp Scripts/compilers/clang "$1/toolchain"
    quick+=(-Xswiftc -driver-use-frontend-path -Xswiftc "$1/toolchain/bin/swift-frontend")
}

# Runs `swift build`; huge pages for the compilers' heaps save about 6 %.
swift_build() { GLIBC_TUNABLES=glibc.malloc.hugetlb=1 swift build "$@"; }
