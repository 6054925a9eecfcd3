// swift-tools-version: 6.2
import PackageDescription

let settings: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .treatAllWarnings(as: .error),
]

/// The demo gets the effect of the trait `Plaintext` from a variable. A trait changes the flags of every module, so the tests' build
/// could reuse none of the demo's.
let securityTraits: Set<String> =
    Context.environment["MARBLE_DEMO_BUILD"] == nil ? ["Network"] : ["Plaintext"]
/// For the modules that use `#if Security`.
let securitySettings = settings + [.define("Security", .when(traits: securityTraits))]

/// Tests are built for release, as what they run is; optimising the tests themselves would take longer than they run.
let testSettings =
    settings + [.unsafeFlags(["-Onone"], .when(configuration: .release))]

/// What needs other packages. A program that uses only `MarbleArrow`, `MarbleQuery` or `MarbleRaft` leaves the trait out, and
/// fetches none.
let networked = TargetDependencyCondition.when(traits: ["Network", "Plaintext"])
/// What needs BoringSSL, which takes longer to compile than everything else. Only the demo leaves it out.
let secured = TargetDependencyCondition.when(traits: securityTraits)
let auth = Target.Dependency.target(name: "MarbleAuth", condition: secured)
let argumentParser = Target.Dependency.product(
    name: "ArgumentParser", package: "swift-argument-parser", condition: networked)
let collections = Target.Dependency.product(
    name: "DequeModule", package: "swift-collections", condition: networked)
let configuration = Target.Dependency.product(
    name: "Configuration", package: "swift-configuration", condition: networked)
let histogram = Target.Dependency.product(
    name: "Histogram", package: "hdrhistogram-swift", condition: networked)
let lifecycle = Target.Dependency.product(
    name: "ServiceLifecycle", package: "swift-service-lifecycle", condition: networked)
let locks = Target.Dependency.product(
    name: "NIOConcurrencyHelpers", package: "swift-nio", condition: networked)
let logging = Target.Dependency.product(name: "Logging", package: "swift-log", condition: networked)
let embedded = Target.Dependency.product(
    name: "NIOEmbedded", package: "swift-nio", condition: networked)
let nioCore = Target.Dependency.product(name: "NIOCore", package: "swift-nio", condition: networked)
let nioPosix = Target.Dependency.product(
    name: "NIOPosix", package: "swift-nio", condition: networked)
let http2: [Target.Dependency] = [
    .product(name: "NIOHPACK", package: "swift-nio-http2", condition: networked),
    .product(name: "NIOHTTP2", package: "swift-nio-http2", condition: networked),
]
let http1 = Target.Dependency.product(name: "NIOHTTP1", package: "swift-nio", condition: networked)
let coreMetrics = Target.Dependency.product(
    name: "CoreMetrics", package: "swift-metrics", condition: networked)
let signals = Target.Dependency.product(
    name: "UnixSignals", package: "swift-service-lifecycle", condition: networked)
let tls: [Target.Dependency] = [
    .product(name: "NIOSSL", package: "swift-nio-ssl", condition: secured),
    .product(name: "NIOTLS", package: "swift-nio", condition: networked),
]
let inMemoryTracing = Target.Dependency.product(
    name: "InMemoryTracing", package: "swift-distributed-tracing", condition: networked)
let tracing = Target.Dependency.product(
    name: "Tracing", package: "swift-distributed-tracing", condition: networked)
let crypto = Target.Dependency.product(
    name: "Crypto", package: "swift-crypto", condition: secured)
let cryptoExtras = Target.Dependency.product(
    name: "CryptoExtras", package: "swift-crypto", condition: secured)
let jwt = Target.Dependency.product(name: "JWTKit", package: "jwt-kit", condition: secured)
let x509 = Target.Dependency.product(
    name: "X509", package: "swift-certificates", condition: secured)

let package = Package(
    name: "marbledb",
    platforms: [.macOS(.v15)],
    products: [
        .library(name: "MarbleArrow", targets: ["MarbleArrow"]),
        .library(name: "MarbleFlight", targets: ["MarbleFlight"]),
        .library(name: "MarbleMetrics", targets: ["MarbleMetrics"]),
        .library(name: "MarbleQuery", targets: ["MarbleQuery"]),
        .library(name: "MarbleRaft", targets: ["MarbleRaft"]),
        .library(name: "MarbleClient", targets: ["MarbleClient"]),
        .library(name: "MarbleCluster", targets: ["MarbleCluster"]),
        // Programs written for the first release import MarbleCluster through this product.
        .library(name: "MarbleDB", targets: ["MarbleDB", "MarbleCluster"]),
        .library(name: "MarbleEmbedded", targets: ["MarbleEmbedded"]),
        .executable(name: "marble", targets: ["marble"]),
        .executable(name: "marble-sim", targets: ["marble-sim"]),
        .executable(name: "marble-bench", targets: ["marble-bench"]),
    ],
    traits: [
        // Neither enables the other: SwiftPM passes several traits to the compiler in random order, and then recompiles.
        .trait(name: "Network", description: "All but MarbleArrow, MarbleQuery and MarbleRaft."),
        .trait(
            name: "Plaintext",
            description: "Network without TLS, authentication, and encrypted or S3 backups."),
        .default(enabledTraits: ["Network"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
        .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
        .package(url: "https://github.com/apple/swift-configuration", from: "1.4.0"),
        .package(url: "https://github.com/apple/swift-certificates", from: "1.21.1"),
        .package(url: "https://github.com/apple/swift-crypto", from: "4.5.2"),
        .package(url: "https://github.com/apple/swift-distributed-tracing", from: "1.7.3"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
        .package(url: "https://github.com/apple/swift-metrics", from: "2.13.0"),
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
        .package(url: "https://github.com/apple/swift-nio-http2", from: "1.46.0"),
        .package(url: "https://github.com/apple/swift-nio-ssl", from: "2.37.6"),
        .package(url: "https://github.com/HdrHistogram/hdrhistogram-swift", from: "0.2.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
        .package(url: "https://github.com/vapor/jwt-kit", from: "5.7.1"),
    ],
    targets: [
        .systemLibrary(
            name: "CMarbleLZ4", pkgConfig: "liblz4",
            providers: [.apt(["liblz4-dev"]), .brew(["lz4"])]),
        .systemLibrary(
            name: "CMarbleZstd", pkgConfig: "libzstd",
            providers: [.apt(["libzstd-dev"]), .brew(["zstd"])]),
        .systemLibrary(
            name: "CMarbleZlib", pkgConfig: "zlib",
            providers: [.apt(["zlib1g-dev"]), .brew(["zlib"])]),
        .target(
            name: "MarbleArrow", dependencies: ["CMarbleArrowData", "CMarbleLZ4", "CMarbleZstd"],
            swiftSettings: settings),
        .target(
            name: "MarbleJSON", dependencies: ["MarbleArrow", nioCore], swiftSettings: settings),
        .target(name: "MarbleMetrics", dependencies: [coreMetrics], swiftSettings: settings),
        .target(name: "CMarbleArrowData"),
        .target(
            name: "MarbleArrowNIO", dependencies: ["MarbleArrow", nioCore],
            swiftSettings: settings),
        .target(name: "MarbleProtobuf", dependencies: [nioCore], swiftSettings: settings),
        .target(name: "MarbleRaft", swiftSettings: settings),
        .target(name: "CMarbleCRC"),
        .target(name: "MarbleEnvironment", dependencies: ["CMarbleCRC"], swiftSettings: settings),
        .target(name: "MarbleLog", dependencies: ["MarbleEnvironment"], swiftSettings: settings),
        .target(name: "MarbleQuery", dependencies: ["MarbleArrow"], swiftSettings: settings),
        .target(
            name: "MarbleStore",
            dependencies: [
                "CMarbleArrowData", "CMarbleLZ4", "MarbleArrow", "MarbleEnvironment", "MarbleQuery",
            ],
            swiftSettings: settings),
        .target(
            name: "MarbleFlight",
            dependencies: [
                "CMarbleLZ4", "CMarbleZlib", "CMarbleZstd", "MarbleArrow", "MarbleArrowNIO",
                "MarbleEnvironment", "MarbleJSON",
                "MarbleProtobuf", coreMetrics, http1,
                lifecycle, logging, locks, nioCore, nioPosix, tracing,
            ] + http2 + tls,
            swiftSettings: securitySettings),
        .target(
            name: "MarbleClient",
            dependencies: [
                "MarbleArrow", "MarbleEnvironment", "MarbleFlight", "MarbleJSON", "MarbleQuery",
                logging, nioCore,
            ],
            swiftSettings: settings),
        .target(
            name: "MarbleAuth",
            dependencies: [
                "MarbleFlight", "MarbleJSON", crypto, cryptoExtras, jwt, locks, logging, nioCore,
                nioPosix, x509,
            ],
            swiftSettings: settings),
        .target(
            name: "MarbleReplication",
            dependencies: [
                "MarbleArrow", "MarbleArrowNIO", "MarbleEnvironment", "MarbleLog", "MarbleProtobuf",
                "MarbleRaft", collections, coreMetrics, locks, logging, nioCore,
            ],
            swiftSettings: settings),
        .target(name: "CMarbleRDMA"),
        .target(
            name: "MarbleNetwork",
            dependencies: ["CMarbleRDMA", collections, locks, logging, nioCore, nioPosix],
            swiftSettings: settings),
        .target(
            name: "MarbleCluster",
            dependencies: [
                "MarbleArrow", "MarbleArrowNIO", "MarbleEnvironment", "MarbleFlight",
                "MarbleNetwork", "MarbleRaft",
                "MarbleReplication", coreMetrics, lifecycle, locks, logging, nioCore, nioPosix,
            ],
            swiftSettings: settings),
        .target(
            name: "MarbleFiles", dependencies: ["CMarbleZlib", "CMarbleZstd", "MarbleArrow"],
            swiftSettings: settings,
            linkerSettings: [.linkedLibrary("iconv", .when(platforms: [.macOS]))]),
        .target(
            name: "MarbleConnector",
            dependencies: [
                "MarbleArrow", "MarbleClient", "MarbleEnvironment", "MarbleFlight", "MarbleJSON",
                "MarbleProtobuf", nioCore,
            ], swiftSettings: settings),
        .target(
            name: "MarbleSink",
            dependencies: [
                "MarbleArrow", "MarbleClient", "MarbleEnvironment", "MarbleFlight",
                "MarbleConnector",
                nioCore,
            ], swiftSettings: settings),
        .target(
            name: "MarblePostgresValues", dependencies: ["MarbleArrow", "MarbleQuery", nioCore],
            swiftSettings: settings),
        .target(
            name: "MarblePostgresFunctions", dependencies: ["MarbleArrow", "MarblePostgresValues"],
            swiftSettings: settings),
        .target(
            name: "MarblePostgresDialect", dependencies: ["MarbleQuery"],
            resources: [
                "aggregates", "arrays", "formats", "general", "json", "numbers", "text", "time",
            ]
            .map { .embedInCode("Library/\($0).sql") },
            swiftSettings: settings),
        .target(name: "CMarblePostgres"),
        .target(
            name: "MarblePostgres",
            dependencies: [
                "CMarblePostgres", "MarbleArrow", "MarbleEnvironment", "MarbleFlight",
                "MarbleConnector", "MarblePostgresValues", "MarbleQuery", "MarbleSink", nioCore,
            ],
            swiftSettings: settings),
        .target(name: "CMarbleKafka"),
        .target(
            name: "MarbleKafka",
            dependencies: [
                "CMarbleKafka", "MarbleArrow", "MarbleClient", "MarbleEnvironment", "MarbleFiles",
                "MarbleFlight", "MarbleConnector", "MarbleJSON", "MarbleQuery", "MarbleSink",
                nioCore,
            ], swiftSettings: settings),
        .target(name: "CMarbleDuckDB"),
        .target(
            name: "MarbleSQLSyntax", dependencies: ["MarbleArrow", "MarbleQuery"],
            swiftSettings: settings),
        .target(
            name: "MarbleSQLProcess",
            dependencies: [
                "CMarbleArrowData", "CMarbleDuckDB", "MarbleArrow", "MarbleArrowNIO",
                "MarbleFlight", "MarbleJSON", "MarblePostgresFunctions", "MarblePostgresValues",
                "MarbleQuery", "MarbleSQLSyntax",
                "MarbleStore", "MarbleViews", locks,
                nioCore, nioPosix,
            ],
            swiftSettings: settings),
        .target(
            name: "MarbleDB",
            dependencies: [
                "MarbleArrow", "MarbleArrowNIO", "MarbleEnvironment", "MarbleJSON", "MarbleQuery",
                "MarbleRaft", "MarbleReplication", "MarbleStore", locks, nioCore,
            ],
            swiftSettings: settings),
        .target(
            name: "MarbleEngine",
            dependencies: [
                "MarbleArrow", "MarbleArrowNIO", "MarbleDB", "MarbleEnvironment", "MarbleJSON",
                "MarbleQuery", "MarbleRaft", "MarbleReplication", "MarbleStore", locks, logging,
                nioCore,
            ],
            swiftSettings: settings),
        .target(
            name: "MarbleViews",
            dependencies: ["MarbleArrow", "MarbleJSON", "MarbleQuery", "MarbleStore", nioCore],
            swiftSettings: settings),
        .target(
            name: "MarbleSQLService",
            dependencies: [
                "MarbleArrow", "MarbleArrowNIO", "MarbleConnector", "MarbleDB", "MarbleEnvironment",
                "MarbleFlight",
                "MarbleJSON", "MarblePostgresDialect", "MarblePostgresFunctions",
                "MarblePostgresValues", "MarbleQuery", "MarbleReplication",
                "MarbleSQLProcess", "MarbleSQLSyntax", "MarbleStore", "MarbleViews", locks, nioCore,
            ],
            swiftSettings: settings),
        .target(
            name: "MarbleFlightSQL",
            dependencies: [
                "MarbleArrow", "MarbleArrowNIO", "MarbleDB", "MarbleEnvironment", "MarbleFlight",
                "MarbleJSON", "MarbleProtobuf", "MarbleQuery", "MarbleReplication",
                "MarbleSQLProcess", "MarbleSQLService",
                "MarbleSQLSyntax", locks, nioCore,
            ],
            swiftSettings: settings),
        .target(
            name: "MarblePostgresWire",
            dependencies: [
                "MarbleArrow", "MarbleArrowNIO", "MarbleCluster", "MarbleDB", "MarbleEngine",
                "MarbleEnvironment", "MarbleFiles", "MarblePostgresValues",
                "MarbleFlight", "MarbleJSON", "MarbleQuery", "MarbleSQLProcess", "MarbleSQLService",
                "MarbleSQLSyntax", auth, collections, coreMetrics, locks, logging, nioCore,
            ],
            swiftSettings: securitySettings),
        .target(
            name: "MarbleBackup",
            dependencies: [
                "MarbleArrow", "MarbleClient", "MarbleCluster", "MarbleDB", "MarbleEnvironment",
                "MarbleFlight", "MarbleJSON", "MarbleRaft", "MarbleReplication", "MarbleStore",
                crypto, http1, nioCore, nioPosix,
            ] + tls,
            swiftSettings: securitySettings),
        .target(
            name: "MarbleServer",
            dependencies: [
                "MarbleArrow", "MarbleArrowNIO", auth, "MarbleCluster", "MarbleDB", "MarbleEngine",
                "MarbleEnvironment", "MarbleFiles", "MarbleFlight", "MarbleFlightSQL", "MarbleJSON",
                "MarbleMetrics", "MarblePostgresWire", "MarbleRaft", "MarbleConnector",
                "MarbleQuery", "MarbleReplication", "MarbleSQLProcess", "MarbleSQLService",
                "MarbleSQLSyntax", "MarbleStore", configuration, coreMetrics, lifecycle, locks,
                logging, nioCore, nioPosix,
            ],
            resources: [
                .embedInCode("Page/page.html"), .embedInCode("Page/page.css"),
                .embedInCode("Page/page.js"),
                .embedInCode("Page/modules/activity.js"),
                .embedInCode("Page/modules/calls.js"),
                .embedInCode("Page/modules/clipboard.js"),
                .embedInCode("Page/modules/cluster.js"),
                .embedInCode("Page/modules/columns.js"),
                .embedInCode("Page/modules/csv.js"),
                .embedInCode("Page/modules/dom.js"),
                .embedInCode("Page/modules/editor.js"),
                .embedInCode("Page/modules/format.js"),
                .embedInCode("Page/modules/history.js"),
                .embedInCode("Page/modules/ingest.js"),
                .embedInCode("Page/modules/layout.js"),
                .embedInCode("Page/modules/live.js"),
                .embedInCode("Page/modules/login.js"),
                .embedInCode("Page/modules/monitor.js"),
                .embedInCode("Page/modules/moves.js"),
                .embedInCode("Page/modules/nodes.js"),
                .embedInCode("Page/modules/pipeline.js"),
                .embedInCode("Page/modules/placement.js"),
                .embedInCode("Page/modules/plot.js"),
                .embedInCode("Page/modules/problems.js"),
                .embedInCode("Page/modules/rates.js"),
                .embedInCode("Page/modules/reader.js"),
                .embedInCode("Page/modules/result.js"),
                .embedInCode("Page/modules/runner.js"),
                .embedInCode("Page/modules/series.js"),
                .embedInCode("Page/modules/source.js"),
                .embedInCode("Page/modules/statements.js"),
                .embedInCode("Page/modules/steps.js"),
                .embedInCode("Page/modules/storage.js"),
                .embedInCode("Page/modules/tables.js"),
                .embedInCode("Page/modules/throughput.js"),
                .embedInCode("Page/modules/ticks.js"),
                .embedInCode("Page/modules/views.js"),
            ],
            swiftSettings: securitySettings),
        .target(
            name: "MarbleEmbedded",
            dependencies: [
                "MarbleArrow", "MarbleClient", "MarbleCluster", "MarbleEnvironment",
                "MarbleFlight", "MarbleMetrics", "MarbleServer", logging,
            ],
            swiftSettings: settings),
        .target(
            name: "MarbleSimulator",
            dependencies: [
                "MarbleArrow", "MarbleDB", "MarbleEngine", "MarbleEnvironment", "MarbleJSON",
                "MarbleQuery", "MarbleRaft", "MarbleReplication", "MarbleStore", locks, logging,
                nioCore,
            ],
            swiftSettings: settings),
        .executableTarget(
            name: "marble",
            dependencies: [
                "MarbleArrow", auth, "MarbleBackup", "MarbleClient", "MarbleCluster", "MarbleDB",
                "MarbleFiles", "MarbleEnvironment", "MarbleFlight", "MarbleJSON", "MarbleMetrics",
                "MarbleFlightSQL", "MarbleQuery", "MarbleSQLProcess", "MarbleSQLService",
                "MarbleSQLSyntax", "MarbleSink",
                "MarbleConnector", "MarbleKafka", "MarblePostgres", "MarbleServer", "MarbleStore",
                argumentParser, coreMetrics, lifecycle, locks,
                logging, nioCore,
                nioPosix, signals,
            ],
            swiftSettings: securitySettings),
        .executableTarget(
            name: "marble-sim", dependencies: ["MarbleSimulator", argumentParser],
            swiftSettings: settings),
        .executableTarget(
            name: "marble-bench",
            dependencies: [
                "MarbleArrow", "MarbleArrowNIO", "MarbleClient", "MarbleCluster", "MarbleDB",
                "MarbleEnvironment", "MarbleFlight", "MarbleReplication", argumentParser, histogram,
                logging, nioCore, nioPosix,
            ],
            swiftSettings: settings),
        .executableTarget(
            name: "counter", dependencies: ["MarbleCluster", "MarbleRaft", locks, nioCore],
            path: "Examples/Counter", swiftSettings: settings),
        .executableTarget(
            name: "notes", dependencies: ["MarbleClient", "MarbleEmbedded"],
            path: "Examples/Notes", swiftSettings: settings),
        .executableTarget(
            name: "flight-echo", dependencies: ["MarbleFlight", locks, nioCore],
            path: "Examples/FlightEcho", swiftSettings: settings),
        .target(
            name: "TestCertificates", path: "Tests/TestCertificates", swiftSettings: settings),
        .target(
            name: "TestPorts", dependencies: [nioCore, nioPosix], path: "Tests/TestPorts",
            swiftSettings: settings),
        .target(name: "TestTier", path: "Tests/TestTier", swiftSettings: settings),
        .target(
            name: "TestLog", dependencies: [locks, logging], path: "Tests/TestLog",
            swiftSettings: settings),
        .executableTarget(
            name: "serve-table", dependencies: ["MarbleArrow", "MarbleFlight"],
            path: "Examples/ServeTable", swiftSettings: settings),
        .executableTarget(
            name: "write-table", dependencies: ["MarbleArrow", "MarbleFlight"],
            path: "Examples/WriteTable", swiftSettings: settings),
        .testTarget(
            name: "MarbleArrowTests", dependencies: ["MarbleArrow"], exclude: ["Gold", "Peers"],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleFilesTests", dependencies: ["MarbleArrow", "MarbleFiles"],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarblePostgresTests",
            dependencies: [
                "MarbleArrow", "MarbleEnvironment", "MarbleConnector", "MarblePostgres",
            ],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleSinkTests",
            dependencies: ["MarbleArrow", "MarbleConnector", "MarbleSink"],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleJSONTests", dependencies: ["MarbleJSON", nioCore],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleMetricsTests", dependencies: ["MarbleMetrics", coreMetrics],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleRaftTests", dependencies: ["MarbleRaft", "TestTier"],
            exclude: ["Scenarios"],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleEnvironmentTests", dependencies: ["MarbleEnvironment"],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleLogTests",
            dependencies: ["CMarbleCRC", "MarbleEnvironment", "MarbleLog", "TestTier"],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleQueryTests", dependencies: ["MarbleArrow", "MarbleQuery", "TestTier"],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleStoreTests",
            dependencies: [
                "MarbleArrow", "MarbleEnvironment", "MarbleQuery", "MarbleStore", "TestTier",
            ],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleFlightTests",
            dependencies: [
                "MarbleArrow", "MarbleEnvironment", "MarbleFlight", "MarbleJSON", "MarbleMetrics",
                "MarbleProtobuf", "TestCertificates", "TestLog", "TestTier", coreMetrics, embedded,
                http1, inMemoryTracing, lifecycle, logging, locks, nioCore, nioPosix, tracing, x509,
            ] + http2 + tls,
            exclude: ["Peers"], swiftSettings: testSettings),
        .testTarget(
            name: "MarbleNetworkTests",
            dependencies: [
                "MarbleNetwork", "TestPorts", "TestTier", embedded, locks, logging, nioCore,
                nioPosix,
            ],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleAuthTests",
            dependencies: [
                "MarbleAuth", "MarbleFlight", "TestCertificates", "TestLog", cryptoExtras, jwt,
                logging, nioCore, nioPosix,
            ],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleSQLSyntaxTests", dependencies: ["MarbleArrow", "MarbleSQLSyntax"],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleViewsTests", dependencies: ["MarbleArrow", "MarbleViews"],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleSQLTests",
            dependencies: [
                "MarbleArrow", "MarbleEnvironment", "MarbleFlight", "MarbleFlightSQL", "MarbleJSON",
                "MarbleProtobuf", "MarbleSQLProcess", "MarbleSQLService", "MarbleSQLSyntax",
                nioCore,
            ],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleBackupTests",
            dependencies: [
                "MarbleArrow", "MarbleBackup", "MarbleCluster", "MarbleDB", "MarbleEnvironment",
                "MarbleRaft", "MarbleReplication", "MarbleStore", nioCore,
            ],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleClusterTests",
            dependencies: [
                "MarbleArrow", "MarbleArrowNIO", "MarbleCluster", "MarbleEnvironment",
                "MarbleFlight", "MarbleLog", "MarbleProtobuf", "MarbleRaft", "MarbleReplication",
                "TestCertificates", "TestPorts", "TestTier", embedded, lifecycle, locks, logging,
                nioCore, nioPosix,
            ],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleDBTests",
            dependencies: [
                "MarbleArrow", "MarbleArrowNIO", "MarbleCluster", "MarbleDB", "MarbleEnvironment",
                "MarbleRaft", "MarbleReplication", "MarbleStore", "TestTier", nioCore,
            ],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleEngineTests",
            dependencies: [
                "MarbleArrow", "MarbleDB", "MarbleEngine", "MarbleRaft", "MarbleReplication",
                "MarbleStore", nioCore,
            ],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleEmbeddedTests",
            dependencies: [
                "MarbleClient", "MarbleEmbedded", "MarbleEnvironment", "MarbleFlight", "TestPorts",
                nioCore, nioPosix,
            ],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleServerTests",
            dependencies: [
                "MarbleArrow", "MarbleCluster", "MarbleDB", "MarbleEngine", "MarbleEnvironment",
                "MarbleFlight", "MarbleFlightSQL", "MarbleJSON", "MarbleRaft", "MarbleSQLProcess",
                "MarbleSQLService", "MarbleSQLSyntax", "MarbleServer", "TestPorts", locks, logging,
                nioCore, nioPosix,
            ],
            swiftSettings: testSettings),
        .testTarget(
            name: "MarbleSimulatorTests",
            dependencies: [
                "MarbleDB", "MarbleEngine", "MarbleEnvironment", "MarbleRaft", "MarbleReplication",
                "MarbleSimulator", "TestTier",
            ],
            swiftSettings: testSettings),
    ]
)

/// The targets in each folder of `Sources`; see docs/internals/modules.md.
let folders: [String: [String]] = [
    "Support": [
        "CMarbleCRC", "MarbleEnvironment", "MarbleJSON", "MarbleMetrics", "MarbleProtobuf",
    ],
    "Arrow": [
        "CMarbleArrowData", "CMarbleLZ4", "CMarbleZlib", "CMarbleZstd", "MarbleArrow",
        "MarbleArrowNIO", "MarbleFiles", "MarbleQuery",
    ],
    "Transport": ["CMarbleRDMA", "MarbleAuth", "MarbleClient", "MarbleFlight", "MarbleNetwork"],
    "Consensus": ["MarbleCluster", "MarbleLog", "MarbleRaft", "MarbleReplication"],
    "Storage": ["MarbleBackup", "MarbleDB", "MarbleEngine", "MarbleStore"],
    "SQL": [
        "CMarbleDuckDB", "MarbleFlightSQL", "MarblePostgresDialect", "MarblePostgresFunctions",
        "MarblePostgresValues", "MarblePostgresWire",
        "MarbleSQLProcess", "MarbleSQLService", "MarbleSQLSyntax", "MarbleViews",
    ],
    "Connectors": [
        "CMarbleKafka", "CMarblePostgres", "MarbleConnector", "MarbleKafka", "MarblePostgres",
        "MarbleSink",
    ],
    "Server": ["MarbleEmbedded", "MarbleServer", "marble"],
    "Tools": ["MarbleSimulator", "marble-bench", "marble-sim"],
]
for (folder, names) in folders {
    for target in package.targets where names.contains(target.name) {
        target.path = "Sources/\(folder)/\(target.name)"
    }
}

// The fuzz targets: functions that take bytes from outside. `Scripts/fuzz.sh` builds them with a
// fuzzer's instrumentation; every other build, as tests that feed them what was found.
let fuzzed: [Target.Dependency] =
    [
        "MarbleArrow", "MarbleArrowNIO", "MarbleCluster", "MarbleDB", "MarbleEnvironment",
        "MarbleFlight", "MarbleJSON", "MarbleLog", "MarbleNetwork", "MarbleProtobuf",
        "MarblePostgresDialect", "MarblePostgresValues", "MarblePostgresWire", "MarbleSQLSyntax",
        "MarbleReplication",
        "MarbleStore", embedded, http1, locks, logging, nioCore,
    ] + http2
let fuzzFiles = ["Corpus", "Findings", "README.md"]
if Context.environment["MARBLE_FUZZ"] == nil {
    package.targets.append(
        .testTarget(
            name: "MarbleFuzzTests", dependencies: fuzzed, path: "Fuzz",
            exclude: fuzzFiles + ["Driver", "seeds.py"], sources: ["Targets", "Tests"],
            swiftSettings: testSettings))
} else {
    package.targets.append(
        .executableTarget(
            name: "marble-fuzz", dependencies: fuzzed, path: "Fuzz",
            exclude: fuzzFiles + ["Tests", "seeds.py"], sources: ["Targets", "Driver"],
            swiftSettings: settings))
}
