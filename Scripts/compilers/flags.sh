# shellcheck shell=bash
# Sourced: the quick build, which the demo and the tests share. docs/internals/building.md has the reasons.

# Modules in which the demo and the tests spend little time. Most work per request or batch, and leave rows to other modules.
export MARBLE_UNOPTIMIZED="ArgumentParser ArgumentParserToolInfo AsyncAlgorithms ComplexModule Configuration Crypto \
CryptoBoringWrapper CryptoExtras Histogram InMemoryTracing JWTKit NIOEmbedded NIOHTTP1 NIOHTTP2 NIOSSL NIOTLS OrderedCollections \
ServiceLifecycle SwiftASN1 SystemPackage X509 \
MarbleAuth MarbleBackup MarbleClient MarbleEmbedded MarbleEngine MarbleConnector MarbleKafka MarbleNetwork MarblePostgres MarbleSink \
MarbleFlightSQL MarblePostgresDialect MarblePostgresFunctions MarblePostgresWire MarbleServer MarbleSQLService \
marble marble_bench marble_sim counter notes flight_echo serve_table write_table TestCertificates TestLog TestPorts TestTier"
# The demo also spends little time in these, but the tests' many requests and simulations would cost more than optimizing does.
# shellcheck disable=SC2034
demo_unoptimized="MarbleCluster MarbleDB MarblePostgresValues MarbleSQLProcess MarbleSQLSyntax MarbleViews"

toolchain_folder() { swiftc -print-target-info | sed -n 's|.*"runtimeResourcePath": "\(.*\)/lib/swift".*|\1|p'; }

# linker_flag: prints the flag for lld if the toolchain has it, because it links in a third of gold's time.
linker_flag() { [ ! -x "$(toolchain_folder)/bin/ld.lld" ] || echo -use-ld=lld; }

# quick_build SCRATCH [ARGUMENT OF swift build]…: builds in that absolute folder, with the compilers of this folder.
quick_build() (
    scratch=$1
    shift
    flags=(-c release -debug-info-format none --scratch-path "$scratch" -Xswiftc -enable-testing)
    # Otherwise each test module is parsed twice, and the system's modules are indexed for the discovery of tests.
    flags+=(-Xswiftc -no-emit-module-separately-wmo -Xswiftc -index-ignore-system-modules)
    real=$(toolchain_folder)
    if [ "$(uname)" = Linux ] && [ -x "$real/bin/swift-frontend" ]; then
        export MARBLE_SWIFT_FRONTEND=$real/bin/swift-frontend MARBLE_CLANG=${CC:-$real/bin/clang}
        export CC=$scratch/toolchain/clang
        # Swift's driver looks for libraries and macros beside the compiler.
        mkdir -p "$scratch/toolchain/bin"
        ln -sfn "$real/lib" "$scratch/toolchain/lib"
        cp Scripts/compilers/swift-frontend "$scratch/toolchain/bin"
        cp Scripts/compilers/clang "$CC"
        flags+=(-Xswiftc -driver-use-frontend-path -Xswiftc "$scratch/toolchain/bin/swift-frontend")
        for flag in $(linker_flag); do flags+=(-Xswiftc "$flag"); done
        forget_changed_modules "$scratch"
        # clang refuses a precompiled header once the system's headers have changed.
        rm -f "$scratch"/release/*.build/precompiled.h.pch
    fi
    # Huge pages for the compilers' heaps save about 6 %.
    GLIBC_TUNABLES=glibc.malloc.hugetlb=1 swift build "${flags[@]}" "$@"
)

# forget_changed_modules SCRATCH: SwiftPM doesn't know the list, so this deletes the objects of modules that entered or left it.
forget_changed_modules() {
    local record=$1/unoptimized module
    touch "$record"
    # shellcheck disable=SC2046,SC2086
    for module in $(printf '%s\n' $(cat "$record") $MARBLE_UNOPTIMIZED | sort | uniq -u); do
        rm -f "$1/release/$module.build"/*.o
    done
    echo "$MARBLE_UNOPTIMIZED" >"$record"
}

# has_security SCRATCH: whether that folder has a build with TLS and authentication.
has_security() { [ -e "$1/release/NIOSSL.build/NIOSSLHandler.swift.o" ]; }
