# shellcheck shell=bash
# Sourced: the quick build, which the demo and the tests share. CONTRIBUTING.md has the reasons.

# Modules that have no loops over rows or bytes on the path of reads and writes.
export MARBLE_UNOPTIMIZED="ArgumentParser ArgumentParserToolInfo AsyncAlgorithms ComplexModule Configuration CryptoExtras \
InMemoryTracing JWTKit marble MarbleBackup NIOEmbedded NIOHTTP1 NIOHTTP2 OrderedCollections ServiceLifecycle SwiftASN1 SystemPackage X509 \
MarbleServer MarbleSQLService MarbleViews marble_bench marble_sim counter notes flight_echo serve_table write_table"

# quick_build SCRATCH [ARGUMENT OF swift build]…: builds in that absolute folder, with the compilers of this folder.
quick_build() (
    scratch=$1
    shift
    flags=(-c release -debug-info-format none --scratch-path "$scratch" -Xswiftc -enable-testing)
    real=$(swiftc -print-target-info | sed -n 's|.*"runtimeResourcePath": "\(.*\)/lib/swift".*|\1|p')
    if [ "$(uname)" = Linux ] && [ -x "$real/bin/swift-frontend" ]; then
        export MARBLE_SWIFT_FRONTEND=$real/bin/swift-frontend MARBLE_CLANG=${CC:-$real/bin/clang}
        export CC=$scratch/toolchain/clang
        # Swift's driver looks for libraries and macros beside the compiler.
        mkdir -p "$scratch/toolchain/bin"
        ln -sfn "$real/lib" "$scratch/toolchain/lib"
        cp Scripts/compilers/swift-frontend "$scratch/toolchain/bin"
        cp Scripts/compilers/clang "$CC"
        flags+=(-Xswiftc -driver-use-frontend-path -Xswiftc "$scratch/toolchain/bin/swift-frontend")
        # clang refuses a precompiled header once the system's headers have changed.
        rm -f "$scratch"/release/*.build/precompiled.h.pch
    fi
    # Huge pages for the compilers' heaps save about 6 %.
    GLIBC_TUNABLES=glibc.malloc.hugetlb=1 swift build "${flags[@]}" "$@"
)

# has_security SCRATCH: whether that folder has a build with TLS and authentication.
has_security() { [ -e "$1/release/NIOSSL.build/NIOSSLHandler.swift.o" ]; }
