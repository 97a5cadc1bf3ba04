// swift-tools-version: 6.2
import PackageDescription

/// The compiler settings of all targets.
///
/// Change them here, never for a single target.
let strict: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .enableUpcomingFeature("NonisolatedNonsendingByDefault"),
    .treatAllWarnings(as: .error),
    .strictMemorySafety(),
    // Tests are built in the release configuration and need access to internal declarations.
    .unsafeFlags(["-enable-testing"], .when(configuration: .release)),
]

/// Compiles a target without optimisation, which takes a third of the time.
let unoptimised = SwiftSetting.unsafeFlags(["-Onone"], .when(configuration: .release))

/// Starts each function on a cache line, so that its speed does not depend on the size of unrelated code.
let aligned = SwiftSetting.unsafeFlags(["-Xllvm", "-align-all-functions=6"], .when(configuration: .release))

/// Returns a target in a folder below `Sources/`, named after that folder.
///
/// A cold target runs no code per record, message, checkpoint, key-value request or simulated step, so it is not
/// optimised (`docs/decisions/0031-ci-tests-a-partly-optimised-build.md`).
func target(
    _ folder: String,
    _ dependencies: [Target.Dependency] = [],
    isCold: Bool = false,
    isAligned: Bool = false,
    exclude: [String] = []
) -> Target {
    .target(
        name: String(folder.split(separator: "/").last ?? ""),
        dependencies: dependencies,
        path: "Sources/\(folder)",
        exclude: exclude,
        swiftSettings: strict + (isCold ? [unoptimised] : []) + (isAligned ? [aligned] : [])
    )
}

/// Returns a C target that links the given system libraries, and whose functions are ``aligned``.
func cTarget(_ name: String, links libraries: String...) -> Target {
    .target(
        name: name,
        path: "Sources/Base/C/\(name)",
        cSettings: [.unsafeFlags(["-falign-functions=64"])],
        linkerSettings: libraries.map { .linkedLibrary($0) }
    )
}

func systemLibrary(_ name: String, pkgConfig: String?, debian: String) -> Target {
    .systemLibrary(name: name, path: "Sources/Base/C/\(name)", pkgConfig: pkgConfig, providers: [.apt([debian])])
}

/// Returns the target of a connector, which is contained in one folder of `connectors/`.
func connector(
    _ folder: String,
    _ name: String,
    _ dependencies: [Target.Dependency] = [],
    testKit: [Target.Dependency] = []
) -> [Target] {
    [
        .target(
            name: name,
            dependencies: ["ConnectorKit", "CoreTypes"] + dependencies,
            path: "connectors/\(folder)/Sources",
            swiftSettings: strict
        ),
        .testTarget(
            name: "\(name)Tests",
            dependencies: [.target(name: name), "ConnectorKit", "CoreTypes"] + dependencies + testKit,
            path: "connectors/\(folder)/Tests",
            swiftSettings: strict + [unoptimised]
        ),
    ]
}

/// Returns a test target in `Tests/`.
func tests(_ name: String, _ dependencies: [Target.Dependency], resources: [String] = []) -> Target {
    .testTarget(
        name: name,
        dependencies: dependencies,
        exclude: resources,
        swiftSettings: strict + [unoptimised],
        // Unoptimised code calls libm for rounding, and tests of pure targets import nothing else that links it.
        linkerSettings: [.linkedLibrary("m")]
    )
}

/// Returns a library in `Tests/` that several test targets share.
func testKit(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
    .target(name: name, dependencies: dependencies, path: "Tests/\(name)", swiftSettings: strict)
}

/// Returns an executable in `Tests/` that tests and scripts run.
///
/// Its name is the folder name in lower case.
func testTool(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
    .executableTarget(name: name.lowercased(), dependencies: dependencies, path: "Tests/\(name)", swiftSettings: strict)
}

/// The linker flags that link the Swift runtime libraries statically.
///
/// `--static-swift-stdlib` would also apply to the tests, whose libraries have no static versions.
let withSwiftInside =
    ["-static-stdlib", "-Xlinker", "--start-group"]
    + [
        "CoreFoundation", "_FoundationICU", "_FoundationCollections", "_FoundationCShims", "BlocksRuntime",
        "swiftSynchronization",
    ].map { "-l" + $0 } + ["-Xlinker", "--end-group"]
    // Exporting all symbols slows down every start, and `BuildCommit` looks up only this one.
    + ["-Xlinker", "--no-export-dynamic", "-Xlinker", "--export-dynamic-symbol=weir_commit"]

let yaml = Target.Dependency.product(name: "Yams", package: "Yams")
let arguments = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")

let nioCore = Target.Dependency.product(name: "NIOCore", package: "swift-nio")
let nio: [Target.Dependency] = [nioCore, .product(name: "NIOPosix", package: "swift-nio")]
let nioEmbedded = Target.Dependency.product(name: "NIOEmbedded", package: "swift-nio")
let http1 = Target.Dependency.product(name: "NIOHTTP1", package: "swift-nio")
let httpTypes = Target.Dependency.product(name: "HTTPTypes", package: "swift-http-types")
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let tracing = Target.Dependency.product(name: "Tracing", package: "swift-distributed-tracing")
let heap = Target.Dependency.product(name: "HeapModule", package: "swift-collections")
let deque = Target.Dependency.product(name: "DequeModule", package: "swift-collections")
let hummingbird = Target.Dependency.product(name: "Hummingbird", package: "hummingbird")
let hummingbirdCore = Target.Dependency.product(name: "HummingbirdCore", package: "hummingbird")

// The layers of `Sources/`. A layer may use those above it in this file, and `scripts/check-layers` enforces that.

/// The commit that `make` passes in.
///
/// A plain `swift build` has none, because SwiftPM caches evaluated manifests.
let commit = Context.environment["WEIR_COMMIT"].flatMap { $0.isEmpty ? nil : $0 }

let cLibraries: [Target] = [
    // This target changes with every commit, so no target that is slow to compile may depend on it.
    .target(
        name: "CCommit",
        path: "Sources/Base/C/CCommit",
        cSettings: commit.map { [.define("WEIR_COMMIT", to: "\"\($0)\"")] }
    ),
    cTarget("CKernels", links: "m"),
    .target(name: "CPlatform", path: "Sources/Base/C/CPlatform"),
    .target(name: "CRocksdb", path: "Sources/Base/C/CRocksdb"),
    .target(name: "CPostgres", path: "Sources/Base/C/CPostgres"),
    cTarget("CLLVM"),
    .target(name: "CKafkaTimers", path: "Sources/Base/C/CKafkaTimers"),
    cTarget("CColumnKernels", links: "m"),
    cTarget("CPageKernels"),
    .target(name: "CLineEditor", path: "Sources/Base/C/CLineEditor"),
    cTarget("CCrypto", links: "crypto"),
    cTarget("CDigests", links: "crypto"),
    cTarget("CSHA256", links: "crypto"),
    cTarget("CTLS", links: "ssl", "crypto"),
    systemLibrary("CZstd", pkgConfig: "libzstd", debian: "libzstd-dev"),
    systemLibrary("CZlib", pkgConfig: "zlib", debian: "zlib1g-dev"),
    systemLibrary("CLzma", pkgConfig: "liblzma", debian: "liblzma-dev"),
    systemLibrary("CBzip2", pkgConfig: nil, debian: "libbz2-dev"),
    systemLibrary("CLz4", pkgConfig: "liblz4", debian: "liblz4-dev"),
    systemLibrary("CSnappy", pkgConfig: nil, debian: "libsnappy-dev"),
    systemLibrary("CBrotli", pkgConfig: "libbrotlidec", debian: "libbrotli-dev"),
    systemLibrary("CRdkafka", pkgConfig: "rdkafka", debian: "librdkafka-dev"),
    systemLibrary("CPcre2", pkgConfig: "libpcre2-8", debian: "libpcre2-dev"),
]

let base: [Target] = [
    target("Base/Calendars"),
    target("Base/Counters"),
    target("Base/Units"),
    target("Base/Encodings", ["CDigests"]),
    target("Base/CoreTypes", ["Calendars"]),
    target("Base/WireFormat", ["CoreTypes"]),
    target("Base/RegularExpressions", ["CPcre2"]),
    target("Base/Compression", ["CZstd", "CZlib", "CLzma", "CBzip2", "CLz4", "CBrotli", "CSnappy"]),
    target("Base/Environment", ["CoreTypes"]),
    target("Base/SimulationSwitch"),
    target("Base/Locks", ["SimulationSwitch"]),
    target("Base/PathCalls", ["SimulationSwitch"]),
    target("Base/Pieces"),
    target("Base/MemoryShare", ["SimulationSwitch"]),
    target("Base/RowState", ["CKernels", "MemoryShare", "Pieces", "Locks"]),
    target("Base/Platform", ["CoreTypes", "Environment", "Locks", "PathCalls", "CPlatform", "SimulationSwitch"]),
    target("Base/EventLoops", ["Platform"] + nio),
    target("Base/Telemetry", ["CoreTypes", "WireFormat", "Environment", "Locks", tracing, "SimulationSwitch"]),
]

let language: [Target] = [
    target("Language/FluentSyntax", ["CoreTypes", "Units"]),
    target("Language/JobPlan", ["CoreTypes", "WireFormat", "FluentSyntax"]),
]

let io: [Target] = [
    target("IO/ConnectorKit", ["CoreTypes", "Units"]),
    target("IO/ObjectStorage", ["ConnectorKit", "Environment", "PathCalls", "Platform", "Locks"]),
]

let engine: [Target] = [
    target(
        "Engine",
        [
            "CoreTypes", "WireFormat", "FluentSyntax", "JobPlan", "ConnectorKit", "RegularExpressions", "CKernels",
            "Calendars", "Counters", "Encodings", "MemoryShare", "Pieces", "SimulationSwitch",
        ],
        isAligned: true
    )
]

let query: [Target] = [
    target("Query/Columns", ["CKernels", "Calendars"]),
    target(
        "Query/Expressions",
        ["CColumnKernels", "Calendars", "Columns", "CoreTypes", "Encodings", "RegularExpressions", "SimulationSwitch"]
    ),
    target("Query/SQLSyntax", ["Columns", "CoreTypes"]),
    target("Query/QueryPlan", ["Columns", "Expressions"]),
    target("Query/StreamQuery", ["Columns", "Expressions", "QueryPlan"]),
    target("Query/SQLBinder", ["Columns", "Expressions", "QueryPlan", "SQLSyntax", "StreamQuery"]),
    target("Query/StreamPlanning", ["Columns", "Expressions", "QueryPlan", "StreamQuery"], isCold: true),
    target("Query/QueryEngine", ["CKernels", "Columns", "Expressions", "MemoryShare", "QueryPlan"]),
    target("Query/ViewSnapshots", ["Columns", "Expressions", "MemoryShare", "Pieces", "QueryEngine", "QueryPlan"]),
    target(
        "Query/StreamOperators",
        [
            "Columns", "Expressions", "QueryEngine", "QueryPlan", "RowState", "StreamQuery", "Counters", "Pieces",
            "MemoryShare",
        ]
    ),
]

let formats: [Target] = [
    target("Formats/TableKit", ["Columns", "ConnectorKit", "CoreTypes", "Units"]),
    target(
        "Formats/StreamFormats",
        [
            "Calendars", "Columns", "ConnectorKit", "CoreTypes", "Engine", "SQLBinder", "StreamQuery", "TableFormats",
            "TableKit", "Environment", "Expressions", "Platform", "Locks",
        ]
    ),
    target(
        "Formats/RecordCodecs",
        ["CKernels", "Calendars", "Columns", "Compression", "Expressions", "PathCalls", "WireFormat"]
    ),
    target("Formats/PythonProtocol", ["Columns", "RecordCodecs", "WireFormat"]),
    target(
        "Formats/PythonProcess",
        [
            "Columns", "ConnectorKit", "Encodings", "Environment", "FluentSyntax", "Locks", "PathCalls", "Platform",
            "PythonProtocol", "SimulationSwitch", "Units", "WireFormat",
        ],
        isCold: true
    ),
    target("Formats/Parquet", ["CPageKernels", "Columns", "Compression", "ConnectorKit", "CoreTypes", "TableKit"]),
    target(
        "Formats/TableFormats",
        [
            "CKernels", "Columns", "Compression", "ConnectorKit", "CoreTypes", "Engine", "Environment", "Expressions",
            "JobPlan", "Parquet", "RecordCodecs", "Platform", "QueryEngine", "SQLBinder", "TableKit", "WireFormat",
            "ObjectStorage", "Locks",
        ]
    ),
]

let consensus: [Target] = [
    target("Consensus/RaftCore", ["CoreTypes"]),
    target("Consensus/GossipCore", ["CoreTypes"]),
    target("Consensus/Linearizability", ["CoreTypes"]),
    target("Consensus/RaftStorage", ["CoreTypes", "WireFormat", "RaftCore", "Environment", "Compression"]),
]

let cluster: [Target] = [
    target("Cluster/ClusterCore", ["CoreTypes", "WireFormat"]),
    target("Cluster/ClusterMessages", exclude: ["cluster.proto"]),
    target("Cluster/Credentials", ["CoreTypes", "Environment", "Platform", "CCrypto"], isCold: true),
    target(
        "Cluster/SecureChannels",
        ["CoreTypes", "Environment", "Platform", "Credentials", "CTLS", nioCore, "Locks"]
    ),
    target(
        "Cluster/ClusterService",
        [
            "CoreTypes", "WireFormat", "RaftCore", "GossipCore", "ClusterCore", "Environment", "Platform",
            "RaftStorage", "ClusterMessages", "Credentials", "SecureChannels", "Compression", "EventLoops", "Locks",
        ] + nio
    ),
]

let services: [Target] = [
    target("Services/Outbound/HTTPCore", ["Calendars", "Encodings"]),
    target(
        "Services/Outbound/HTTPCalls",
        ["FluentSyntax", "Engine", "SecureChannels", "HTTPCore", http1, "Locks"] + nio,
        isCold: true
    ),
    target(
        "Services/Outbound/SchemaRegistry",
        [
            "Columns", "ConnectorKit", "HTTPCalls", "HTTPCore", "Platform", "RecordCodecs", "TableKit", "WireFormat",
            "Locks",
        ]
    ),
    target(
        "Services/Outbound/RemoteStorage",
        [
            "CDigests", "CSHA256", "Calendars", "ConnectorKit", "CoreTypes", "Environment", "HTTPCalls", "HTTPCore",
            "ObjectStorage", "PathCalls", "Platform", "RecordCodecs", "Units", "WireFormat", "Locks", "Encodings",
        ]
    ),
    target("Services/RaftKV", ["CoreTypes", "WireFormat", "ClusterCore"]),
    target("Services/Data/DataCore", ["CoreTypes", "WireFormat", "ClusterCore", heap, deque]),
    target(
        "Services/Data/DataService",
        [
            "CoreTypes", "WireFormat", "FluentSyntax", "ClusterCore", "ClusterService", "DataCore", "Environment",
            "Platform", "Locks",
        ]
    ),
    target("Services/NativeCode", ["CLLVM", "Engine", "Locks", "Platform"], isCold: true),
    target("Services/Eventual/EventualCore", ["CoreTypes", "FluentSyntax", "Engine"]),
    target(
        "Services/Eventual/EventualService",
        [
            "CoreTypes", "FluentSyntax", "Engine", "ClusterCore", "ClusterService", "Compression", "Environment",
            "Platform", "EventualCore", "Locks",
        ]
    ),
    target(
        "Services/Actors/ActorsCore",
        ["CoreTypes", "WireFormat", "FluentSyntax", "Engine", "DataCore", deque, heap],
        isAligned: true
    ),
    target(
        "Services/Actors/ActorSimulation",
        ["CoreTypes", "Linearizability", "FluentSyntax", "Engine", "DataCore", "ActorsCore"]
    ),
    target(
        "Services/Actors/ActorService",
        [
            "CoreTypes", "FluentSyntax", "Engine", "ClusterService", "DataCore", "DataService", "ActorsCore",
            "Environment", "Platform", "Telemetry", "WireFormat", "JobPlan", "ClusterCore", "Locks",
        ],
        isAligned: true
    ),
    target("Services/Serving/ServingCore", ["CoreTypes", "Encodings", "WireFormat", "FluentSyntax", "Engine"]),
    target(
        "Services/Serving/ServingService",
        [
            "CoreTypes", "WireFormat", "FluentSyntax", "Engine", "ClusterCore", "ClusterService", "SecureChannels",
            "DataCore", "DataService", "ActorsCore", "ActorService", "ServingCore", "Environment", "Platform",
            "PathCalls", "Telemetry", http1, deque, "Locks",
        ] + nio
    ),
    target(
        "Services/Jobs/JobsCore",
        [
            "CoreTypes", "WireFormat", "FluentSyntax", "JobPlan", "ClusterCore", "Counters", "Encodings",
            "Pieces", "SimulationSwitch",
        ]
    ),
    target(
        "Services/Jobs/Storage",
        [
            "CoreTypes", "WireFormat", "JobsCore", "Environment", "Compression", "ConnectorKit", "Engine", "CRocksdb",
            "CSHA256", "RowState", "Pieces", "Locks",
        ]
    ),
    target("Services/Backups/BackupCore", ["FluentSyntax"], isCold: true),
    target(
        "Services/Backups/BackupStorage",
        ["BackupCore", "Compression", "ConnectorKit", "Environment", "ObjectStorage", "Platform", "Storage", "Locks"],
        isCold: true
    ),
    target(
        "Services/Jobs/WorkerService",
        [
            "CoreTypes", "WireFormat", "JobPlan", "JobsCore", "Compression", "FluentSyntax", "Engine", "ConnectorKit",
            "Environment", "Platform", "Storage", "SecureChannels", "Telemetry", "Counters", "ObjectStorage",
            "TableKit", "MemoryShare", "EventLoops", "Locks", "Pieces", "SimulationSwitch",
        ] + nio
    ),
    target(
        "Services/Jobs/JobExecution",
        [
            "BackupStorage",
            "CoreTypes", "FluentSyntax", "JobPlan", "JobsCore", "ConnectorKit", "Engine", "Environment", "Platform",
            "Storage", "SecureChannels", "TableKit", "Telemetry", "WorkerService", "Counters",
            "ObjectStorage", "WireFormat", "Locks", "PathCalls", "Pieces", "SimulationSwitch",
        ]
    ),
    target(
        "Services/SQL/CatalogCore",
        ["Columns", "CoreTypes", "JobsCore", "RecordCodecs", "TableFormats", "WireFormat", "Locks"],
        isCold: true
    ),
    target(
        "Services/SQL/QueryExecution",
        [
            "CatalogCore", "ViewSnapshots",
            "CoreTypes", "JobsCore", "ConnectorKit", "Engine", "WorkerService", "Columns", "Environment", "Expressions",
            "FluentSyntax", "JobExecution", "PathCalls", "Platform", "QueryEngine", "QueryPlan", "SQLBinder",
            "SQLSyntax", "Storage", "TableFormats", "Telemetry", "WireFormat", "JobPlan", "StreamFormats",
            "StreamQuery", "TableKit", "Units", "PythonProcess", "PythonProtocol",
            "ObjectStorage", "Locks", "Pieces", "SimulationSwitch",
        ]
    ),
    target(
        "Services/SQL/StreamingSQL",
        [
            "Columns", "ConnectorKit", "Engine", "Environment", "Expressions", "FluentSyntax", "JobPlan", "Platform",
            "QueryEngine", "QueryExecution", "QueryPlan", "RowState", "StreamFormats", "StreamOperators",
            "StreamPlanning", "StreamQuery", "WorkerService",
            "CoreTypes", "ObjectStorage", "SQLBinder", "Storage", "TableFormats", "TableKit", "ViewSnapshots",
            "CatalogCore", "WireFormat", "Locks", "Pieces", "JobExecution",
        ],
        isCold: true
    ),
    target(
        "Services/SQL/PostgresProtocol",
        ["Calendars", "Columns", "Encodings", "Expressions", "SQLBinder", "SQLSyntax"]
    ),
    target(
        "Services/SQL/SQLServer",
        [
            "Columns", "Credentials", "Environment", "Expressions", "JobExecution", "JobsCore", "Platform",
            "PostgresProtocol", "QueryExecution", "SQLBinder", "SecureChannels", "Locks",
        ]
    ),
    target(
        "Services/SQL/ViewService",
        [
            "CatalogCore", "ClusterService", "Columns", "ConnectorKit", "CoreTypes", "DataCore", "DataService",
            "Environment", "JobManagement", "JobsCore", "Platform", "QueryExecution", "QueryPlan", "Storage",
            "StreamQuery", "ViewSnapshots", "WireFormat", "Locks", "SimulationSwitch",
        ]
    ),
    target(
        "Services/Jobs/JobManagement",
        [
            "BackupStorage",
            "CoreTypes", "WireFormat", "FluentSyntax", "JobPlan", "JobsCore", "ConnectorKit", "Engine", "Environment",
            "ClusterCore", "ClusterService", "ClusterMessages", "Credentials", "Platform", "Storage", "SecureChannels",
            "WorkerService", "JobExecution", "Telemetry", "PathCalls", "Counters", "MemoryShare", "Locks",
            "SimulationSwitch",
        ]
    ),
]

let runtime: [Target] = [
    target(
        "Runtime/ProgramRuntime",
        [
            "NativeCode",
            "BackupStorage", "ObjectStorage",
            "CoreTypes", "WireFormat", "FluentSyntax", "JobPlan", "JobsCore", "ConnectorKit", "Engine", "Environment",
            "ClusterCore", "ClusterService", "Credentials", "RaftKV", "Platform", "Storage", "SecureChannels",
            "WorkerService", "JobExecution", "Telemetry", "PathCalls", "ActorsCore", "ActorService", "ActorSimulation",
            "DataCore", "DataService", "ServingCore", "ServingService", "HTTPCore", "HTTPCalls", "EventualService",
            "QueryExecution", "StreamingSQL", "Calendars", "TableKit", "CatalogCore", "Columns",
            "JobManagement", "ViewService", "MemoryShare", "Locks", "SimulationSwitch",
        ]
    ),
    target(
        "Runtime/SQLProcess",
        [
            "CatalogCore", "ClusterCore", "ClusterService", "Columns", "CoreTypes", "Credentials", "DataService",
            "Environment", "JobExecution", "JobManagement", "Platform", "ProgramRuntime", "QueryExecution", "SQLBinder",
            "SQLServer", "SecureChannels", "StreamingSQL", "ViewService", "WireFormat", "Locks",
        ],
        isCold: true
    ),
    target(
        "Runtime/NodeRuntime",
        [
            "SQLProcess", "ViewService",
            "CoreTypes", "FluentSyntax", "JobPlan", "JobsCore", "ConnectorKit", "Engine", "Environment", "ClusterCore",
            "ClusterService", "Credentials", "RaftKV", "Platform", "JobExecution", "JobManagement", "ProgramRuntime",
            "Telemetry", "ActorService", "DataCore", "DataService", "ServingService", "EventualService",
            "QueryExecution", "StreamingSQL", "Locks", "SimulationSwitch", "WorkerService",
            "Pieces",
        ],
        isCold: true
    ),
]

let programs: [Target] = [
    target(
        "Program/SQLShell",
        [
            "CoreTypes", "Environment", "PathCalls", "Platform", "FluentSyntax", "ConnectorKit", "JobsCore",
            "JobExecution", "Columns", "SQLSyntax", "QueryExecution", "CLineEditor",
            "APIClient", "ClusterService", "WireFormat", "Locks",
        ],
        isCold: true
    ),
    target(
        "Program/TestFiles",
        ["Calendars", "FluentSyntax", "RecordCodecs", "Units", "WireFormat"],
        isCold: true
    ),
    target(
        "Program/JobTesting",
        [
            "Columns", "ConnectorCatalog", "ConnectorKit", "CoreTypes", "Environment", "FluentSyntax", "HTTPCalls",
            "JobExecution", "JobPlan", "JobsCore", "Locks", "Platform", "ProgramRuntime", "QueryExecution",
            "RecordCodecs", "SimulationSwitch", "SQLBinder", "SQLSyntax", "StreamFormats", "StreamingSQL", "TableKit",
            "TableFormats", "TestFiles", "WireFormat", "WorkerService",
        ],
        isCold: true
    ),
    target(
        "Program/LanguageTools",
        ["Columns", "Encodings", "FluentSyntax", "RecordCodecs", "SQLSyntax", "WireFormat"],
        isCold: true
    ),
    target("Program/WeirTool", ["ConnectorKit", "CommandLineTool"]),
    // The example package compiles these sources itself. They are also a target here so that every build checks them.
    .target(
        name: "ConnectorExample",
        dependencies: ["WeirTool", "ConnectorKit", "CoreTypes"],
        path: "examples/connector/Sources",
        swiftSettings: [.swiftLanguageMode(.v6)]
    ),
    .target(name: "WebAssets", path: "Sources/Program/WebAssets", exclude: ["Dashboard", "openapi.json"]),
    target(
        "Program/APIClient",
        [
            "BackupCore",
            "CoreTypes", "ClusterCore", "ClusterService", "JobsCore", "JobExecution", "JobManagement", "RaftKV",
            "DataCore", "DataService", "ProgramRuntime", "SecureChannels", "Environment", "Platform", "Telemetry",
            "Engine", "EventualService", http1, "EventLoops", "Locks",
        ] + nio,
        isCold: true
    ),
    target(
        "Program/ControlAPI",
        [
            "BackupCore", "BackupStorage", "ObjectStorage",
            "CoreTypes", "ClusterCore", "JobsCore", "RaftKV", "ClusterService", "Environment", "Platform",
            "ProgramRuntime", "NodeRuntime", "JobExecution", "JobManagement", "Credentials", "SecureChannels",
            "Telemetry", "WireFormat", "Engine", "FluentSyntax", "ActorsCore", "ActorService", "DataCore",
            "DataService", "ServingCore", "ServingService", "EventualService", "APIClient", "WebAssets", hummingbird,
            hummingbirdCore, "SQLProcess",
            httpTypes, logging, http1, "CatalogCore", "QueryExecution", "EventLoops", "Locks", "SimulationSwitch",
        ] + nio
    ),
    target(
        "Program/ConnectorCatalog",
        [
            "SchemaRegistry", "ObjectStorage", "RemoteStorage",
            "ConnectorKit", "FilesConnector", "StdoutConnector", "GeneratorConnector", "KafkaConnector",
            "PostgresConnector", "IcebergConnector", "PythonConnector",
            "HTTPConnector", "HTTPCalls", "HTTPCore", "Platform", "StreamFormats", "TableFormats", "TableKit", "Locks",
        ],
        isCold: true
    ),
    target(
        "Program/CommandLineTool",
        [
            "BackupCore", "BackupStorage", "CatalogCore", "ObjectStorage",
            "PostgresConnector", "CoreTypes", "FluentSyntax", "JobPlan", "JobsCore", "ClusterCore", "RaftKV", "Engine",
            "ConnectorKit", "NativeCode", "LanguageTools", "PythonProcess", "PythonProtocol",
            "ConnectorCatalog", "Credentials", "Environment", "Linearizability", "PathCalls", "Platform",
            "SecureChannels", "Storage", "WorkerService", "JobExecution", "ProgramRuntime", "JobManagement",
            "ClusterService", "ControlAPI", "Telemetry", "ActorsCore", "ActorSimulation", "DataCore", "WireFormat",
            "NodeRuntime", "APIClient", "ServingCore", "HTTPCore", "HTTPCalls", "QueryExecution", "SQLShell",
            "StreamingSQL", "Columns", "Counters", "SQLProcess", arguments,
            yaml, "Locks", "SQLSyntax", "JobTesting", "TestFiles",
        ],
        isCold: true
    ),
    .executableTarget(
        name: "weir",
        dependencies: ["CommandLineTool", "CCommit"],
        path: "Sources/Program/weir",
        swiftSettings: strict,
        linkerSettings: [.unsafeFlags(withSwiftInside, .when(configuration: .release))]
    ),
]

/// The deterministic simulation in which users and tests run the pure cores.
///
/// A seed determines each run.
let simulation: [Target] = [
    target("Simulation", ["CoreTypes", "RaftCore", "Linearizability", "Environment", "RaftStorage"])
]

let connectors: [Target] =
    connector(
        "files",
        "FilesConnector",
        ["Compression", "ObjectStorage", "PathCalls", "CPlatform", "Environment", "Platform", "WireFormat"],
        testKit: ["SeedKit"]
    )
    + connector("stdout", "StdoutConnector")
    + connector(
        "postgres",
        "PostgresConnector",
        ["CPostgres", "Columns", "Environment", "PathCalls", "Platform", "TableKit", "WireFormat"],
        testKit: ["SeedKit"]
    )
    + connector(
        "iceberg",
        "IcebergConnector",
        [
            "Calendars", "Columns", "Compression", "ObjectStorage", "Parquet", "PathCalls", "Platform", "QueryEngine",
            "RecordCodecs", "TableFormats", "TableKit", "WireFormat",
        ],
        testKit: ["SeedKit"]
    )
    + connector(
        "python",
        "PythonConnector",
        [
            "Columns", "Locks", "ObjectStorage", "Platform", "PythonProcess", "PythonProtocol", "RecordCodecs",
            "StreamFormats", "TableFormats", "TableKit", "WireFormat",
        ]
    )
    + connector("generator", "GeneratorConnector")
    + connector("http", "HTTPConnector", ["FluentSyntax", "HTTPCore", "HTTPCalls"], testKit: ["HTTPTestKit"])
    + connector(
        "kafka",
        "KafkaConnector",
        ["CKafkaTimers", "Columns", "CRdkafka", "PathCalls", "Platform", "RegularExpressions", "TableKit"],
        testKit: ["KafkaTestKit", "SeedKit"]
    )

let testTargets: [Target] = [
    testKit("SeedKit", []),
    tests("CoreTypesTests", ["CoreTypes"]),
    tests("RaftCoreTests", ["RaftCore", "CoreTypes"], resources: ["Scenarios"]),
    tests("ClusterMessagesTests", ["ClusterMessages", "CoreTypes"]),
    tests("GossipCoreTests", ["GossipCore", "CoreTypes", "SeedKit"]),
    tests("ClusterCoreTests", ["ClusterCore", "CoreTypes", "SeedKit"]),
    tests("DataCoreTests", ["DataCore", "ClusterCore", "CoreTypes", "WireFormat", "SeedKit"]),
    tests(
        "DataServiceTests",
        [
            "DataService", "DataCore", "FluentSyntax", "ClusterService", "ClusterCore", "CoreTypes", "Environment",
            "Platform",
        ]
    ),
    tests("ActorsCoreTests", ["ActorsCore", "DataCore", "Engine", "FluentSyntax", "CoreTypes", "SeedKit"]),
    tests(
        "ActorSimulationTests",
        ["ActorSimulation", "ActorsCore", "DataCore", "Engine", "FluentSyntax", "CoreTypes", "SeedKit"]
    ),
    tests("ServingCoreTests", ["ServingCore", "Engine", "FluentSyntax", "CoreTypes", nioCore, nioEmbedded, http1]),
    tests(
        "EventualTests",
        [
            "EventualCore", "EventualService", "Engine", "FluentSyntax", "CoreTypes", "Environment", "Simulation",
            "SeedKit",
        ]
    ),
    tests("BackupCoreTests", ["BackupCore", "CoreTypes", "SeedKit"]),
    tests("RaftKVTests", ["RaftKV", "ClusterCore", "CoreTypes"]),
    tests(
        "ClusterServiceTests",
        [
            "ClusterService", "ClusterMessages", "RaftCore", "GossipCore", "ClusterCore", "RaftKV", "CoreTypes",
            "Credentials", "Environment", "Platform", nioEmbedded,
        ] + nio
    ),
    tests("LinearizabilityTests", ["Linearizability", "CoreTypes"]),
    tests("RaftStorageTests", ["RaftStorage", "RaftCore", "Simulation", "Environment", "CoreTypes"]),
    tests(
        "SimulationTests",
        ["Simulation", "RaftCore", "Linearizability", "CoreTypes", "ClusterCore", "DataCore"]
    ),
    testTool("Simulate", ["Simulation", "RaftCore", "GossipCore", "Linearizability", "ClusterCore", "DataCore"]),
    testKit(
        "SimulatedKernel",
        ["CoreTypes", "Environment", "EventLoops", "PathCalls", "Platform", "Simulation", heap, nioCore]
    ),
    testKit(
        "ModelConnectors",
        [
            "Columns", "ConnectorKit", "CoreTypes", "Environment", "Locks", "ObjectStorage", "Platform", "QueryPlan",
            "TableKit", "Units",
        ]
    ),
    .executableTarget(
        name: "simulatelife",
        dependencies: ["CommandLineTool", "ModelConnectors", "SimulatedKernel", arguments],
        path: "Tests/SimulateLife",
        swiftSettings: strict,
        linkerSettings: [.unsafeFlags(withSwiftInside, .when(configuration: .release))]
    ),
    testTool("Exchange", ["WorkerService", "SecureChannels", "Platform"]),
    tests("WireFormatTests", ["WireFormat", "CoreTypes"]),
    testKit("ReferenceInterpreter", ["CoreTypes", "Encodings", "FluentSyntax", "RegularExpressions", "Engine"]),
    testKit(
        "EngineTestKit",
        [
            "CoreTypes", "WireFormat", "FluentSyntax", "JobPlan", "ConnectorKit", "Engine", "Environment",
        ]
    ),
    testKit(
        "OracleWorlds",
        [
            "NativeCode",
            "CoreTypes", "FluentSyntax", "JobPlan", "ConnectorKit", "WireFormat", "Engine", "ReferenceInterpreter",
        ]
    ),
    testTool("Oracle", ["OracleWorlds", "ReferenceInterpreter"]),
    tests(
        "DifferentialTests",
        ["CoreTypes", "FluentSyntax", "JobPlan", "Engine", "ReferenceInterpreter", "OracleWorlds", "SeedKit"]
    ),
    tests(
        "LanguageReferenceTests",
        [
            "ConnectorCatalog", "ConnectorKit", "JobsCore", "CoreTypes", "FluentSyntax", "JobPlan", "JobExecution",
            "ProgramRuntime", "ReferenceInterpreter",
        ]
    ),
    tests("RegularExpressionsTests", ["RegularExpressions"]),
    tests("JobPlanTests", ["JobPlan", "FluentSyntax", "CoreTypes", "WireFormat"]),
    tests("JobsCoreTests", ["JobsCore", "JobPlan", "ClusterCore", "CoreTypes", "WireFormat", "SeedKit", "Pieces"]),
    tests("FluentSyntaxTests", ["FluentSyntax", "CoreTypes", "SeedKit"], resources: ["Fixtures"]),
    tests(
        "CommandLineToolTests",
        [
            "CommandLineTool", "ControlAPI", "CoreTypes", "JobsCore", "Credentials", "FluentSyntax", "JobExecution",
            "JobPlan", "Platform", "ProgramRuntime", "JobManagement", "APIClient", "WireFormat", "SeedKit", "Counters",
            "LanguageTools",
        ],
        resources: ["Golden"]
    ),
    tests(
        "EngineTests",
        [
            "Engine", "EngineTestKit", "FluentSyntax", "JobPlan", "CoreTypes", "ConnectorKit", "WireFormat",
            "RegularExpressions", "Environment", "Platform", "Storage", "CKernels", "SeedKit",
        ]
    ),
    tests("ExpressionsTests", ["Columns", "CoreTypes", "Expressions", "SQLSyntax"]),
    tests("SQLBinderTests", ["Columns", "Expressions", "QueryPlan", "SQLBinder", "SQLSyntax"]),
    tests("QueryEngineTests", ["Columns", "CoreTypes", "Expressions", "QueryEngine", "QueryPlan"]),
    tests("ParquetTests", ["Columns", "CoreTypes", "Parquet", "TableKit"], resources: ["Fixtures"]),
    tests(
        "TableFormatsTests",
        [
            "Columns", "ConnectorKit", "CoreTypes", "Engine", "FilesConnector", "GeneratorConnector", "SQLBinder",
            "TableFormats",
        ]
    ),
    tests(
        "QueryExecutionTests",
        [
            "Columns", "ConnectorKit", "CoreTypes", "EngineTestKit", "Environment", "Expressions", "JobExecution",
            "JobsCore", "Platform", "QueryEngine", "QueryExecution", "QueryPlan", "WorkerService",
        ]
    ),
    tests(
        "QueryTests",
        [
            "Columns", "ConnectorKit", "CoreTypes", "Environment", "Expressions", "JobExecution", "JobsCore",
            "Platform", "QueryEngine", "QueryExecution", "QueryPlan", "SQLBinder", "SQLSyntax", "Storage",
            "WorkerService", "SeedKit",
        ],
        resources: ["generated-queries.txt", "known-failures.txt"]
    ),
    tests(
        "QuerySessionTests",
        [
            "Columns", "ConnectorKit", "FluentSyntax", "JobExecution", "JobsCore", "QueryExecution", "QueryPlan",
            "SQLBinder", "SQLSyntax", "TableFormats", "WorkerService", "Platform",
        ]
    ),
    tests(
        "StreamPlanningTests",
        ["Columns", "CoreTypes", "Expressions", "QueryPlan", "SQLBinder", "SQLSyntax", "StreamPlanning", "StreamQuery"]
    ),
    tests(
        "UpdatingOperatorTests",
        ["Columns", "CoreTypes", "Expressions", "QueryEngine", "RowState", "StreamOperators", "StreamQuery", "SeedKit"]
    ),
    tests(
        "TimedOperatorTests",
        [
            "Columns", "CoreTypes", "Expressions", "QueryEngine", "QueryPlan", "RowState", "StreamOperators",
            "StreamQuery", "SeedKit",
        ]
    ),
    tests(
        "SQLServerTests",
        [
            "CatalogCore", "Columns", "CoreTypes", "Expressions", "JobsCore", "PostgresProtocol", "QueryPlan",
            "SeedKit",
            "ViewService", "ViewSnapshots", "WireFormat",
        ]
    ),
    tests("TidyTests", []),
    tests("RowStateTests", ["RowState", "Pieces", "CoreTypes", "SeedKit"]),
    tests("CompressionTests", ["Compression", "CoreTypes"]),
    tests("TelemetryTests", ["Telemetry", "CoreTypes", "Environment", "WireFormat", tracing]),
    tests("PlatformTests", ["CoreTypes", "Environment", "PathCalls", "Platform"]),
    testKit("CredentialsTestKit", ["Credentials", "CoreTypes", "Environment"]),
    tests("CredentialsTests", ["Credentials", "CredentialsTestKit", "CoreTypes"]),
    tests(
        "SecureChannelsTests",
        ["SecureChannels", "Credentials", "CredentialsTestKit", "CoreTypes", "Environment", "Platform", nioEmbedded]
            + nio
    ),
    tests(
        "StorageTests",
        [
            "CoreTypes", "ConnectorKit", "Engine", "EngineTestKit", "Environment", "JobPlan", "Platform", "Storage",
            "WireFormat", "SeedKit", "JobsCore", "Pieces",
        ]
    ),
    tests(
        "WorkerServiceTests",
        [
            "WorkerService", "ConnectorKit", "JobsCore", "CoreTypes", "Credentials", "CredentialsTestKit", "Engine",
            "EngineTestKit", "Environment", "FluentSyntax", "JobPlan", "Platform", "SecureChannels", "WireFormat",
        ] + nio
    ),
    tests(
        "JobExecutionTests",
        [
            "JobExecution", "ConnectorKit", "JobsCore", "CoreTypes", "Engine", "EngineTestKit", "Environment",
            "WireFormat",
            "FluentSyntax", "JobPlan", "Platform", "Storage", "WorkerService",
        ]
    ),
    tests(
        "ProgramRuntimeTests",
        [
            "ProgramRuntime", "ClusterService", "ConnectorCatalog", "ConnectorKit", "JobsCore", "CoreTypes",
            "Credentials", "Environment", "FluentSyntax", "JobPlan", "JobExecution", "Platform", "ClusterCore",
            "RaftKV", "ActorSimulation", "Telemetry", "SeedKit", "Columns", "Engine", "EngineTestKit", "StreamFormats",
            "TableFormats", "TableKit", "WorkerService",
        ]
    ),
    tests(
        "JobManagementTests",
        [
            "JobManagement", "ClusterService", "ConnectorCatalog", "ConnectorKit", "JobsCore", "CoreTypes",
            "Credentials", "Environment", "FluentSyntax", "JobPlan", "JobExecution", "Platform", "ClusterCore",
            "Telemetry",
        ]
    ),
    tests(
        "NodeRuntimeTests",
        [
            "NodeRuntime", "DataService", "JobManagement", "ProgramRuntime", "ClusterService", "ConnectorCatalog",
            "JobsCore", "CoreTypes", "Credentials", "Environment", "Platform", "ClusterCore", "Telemetry",
        ]
    ),
    tests(
        "ControlAPITests",
        [
            "ControlAPI", "ClusterService", "ConnectorCatalog", "CoreTypes", "JobManagement", "Platform",
            "ProgramRuntime", "ClusterCore", "RaftKV", httpTypes, http1, "APIClient", "NodeRuntime", "ServingService",
            nioEmbedded,
        ] + nio
    ),
    .target(
        name: "LogConnector",
        dependencies: ["ConnectorKit", "CoreTypes"],
        path: "Tests/LogConnector",
        packageAccess: false,
        swiftSettings: strict + [unoptimised]
    ),
    testTool(
        "CustomWeir",
        ["Columns", "ConnectorKit", "CoreTypes", "LogConnector", "ModelConnectors", "TableKit", "WeirTool"]
    ),
    tests("ConnectorKitTests", ["ConnectorKit", "CoreTypes"]),
    tests(
        "ConnectorCatalogTests",
        [
            "Columns", "ConnectorCatalog", "ConnectorKit", "CoreTypes", "KafkaConnector", "SQLBinder", "StreamFormats",
            "StreamQuery", "TableFormats", "TableKit",
        ]
    ),
    tests("JobTests", ["ConnectorCatalog", "ConnectorKit", "CoreTypes", "FluentSyntax", "ProgramRuntime"]),
    testKit("KafkaTestKit", ["CRdkafka"]),
    testKit("HTTPTestKit", ["SecureChannels", http1] + nio),
    tests(
        "RemoteStorageTests",
        ["RemoteStorage", "ObjectStorage", "ConnectorKit", "HTTPCore", "HTTPTestKit", "Platform"]
    ),
    tests("HTTPCoreTests", ["HTTPCore", "CoreTypes"]),
    tests("HTTPCallsTests", ["HTTPCalls", "HTTPCore", "HTTPTestKit", "Engine", "FluentSyntax"]),
    tests("IntegrationTests", ["CoreTypes", "CRdkafka", "KafkaTestKit", "HTTPTestKit"]),
]

/// Returns a libFuzzer target, which has no `main`.
///
/// Only `scripts/fuzz` sets the variable that makes it a program. Otherwise it is a library that is compiled with the
/// tests, so that a change of a parser's interface cannot break it unnoticed.
func fuzz(_ folder: String, _ dependencies: [Target.Dependency]) -> Target {
    guard Context.environment["WEIR_FUZZ"] != nil else {
        let path = "Fuzz/\(folder)/Sources"
        return .target(
            name: "Fuzz\(folder)",
            dependencies: dependencies,
            path: path,
            swiftSettings: strict + [unoptimised]
        )
    }
    return .executableTarget(
        name: "Fuzz\(folder)",
        dependencies: dependencies,
        path: "Fuzz/\(folder)/Sources",
        swiftSettings: strict + [.unsafeFlags(["-parse-as-library", "-sanitize=fuzzer"])],
        linkerSettings: [.unsafeFlags(["-sanitize=fuzzer"])]
    )
}

let fuzzTargets: [Target] = [
    fuzz("Program", ["FluentSyntax"]),
    fuzz("JSON", ["Columns", "Engine"]),
    fuzz("CSV", ["Engine", "JobPlan"]),
    fuzz("Value", ["Engine"]),
    fuzz("PythonReplies", ["Columns", "PythonProtocol"]),
    fuzz("TimeZone", ["Calendars"]),
    fuzz("Rows", ["Engine", "EngineTestKit", "WireFormat", "ConnectorKit", "Storage"]),
    fuzz("Messages", ["WorkerService", "JobPlan", "FluentSyntax"]),
    fuzz("ClusterMessages", ["ClusterMessages"]),
    fuzz("Credentials", ["Credentials", "CoreTypes"]),
    fuzz("Bookmarks", ["FilesConnector", "ConnectorKit"]),
    fuzz("NodeFiles", ["FilesConnector", "ConnectorKit"]),
    fuzz("BucketRecords", ["FilesConnector"]),
    fuzz("SQL", ["Columns", "QueryPlan", "SQLBinder", "SQLSyntax"]),
    fuzz("ColumnBatch", ["Columns"]),
    fuzz("ViewRuns", ["Columns", "JobsCore", "QueryExecution", "ViewSnapshots"]),
    fuzz("Nested", ["Columns"]),
    fuzz("Avro", ["Columns", "RecordCodecs"]),
    fuzz("Protobuf", ["Columns", "RecordCodecs"]),
    fuzz("Iceberg", ["Columns", "IcebergConnector", "ObjectStorage", "Parquet", "RecordCodecs", "WireFormat"]),
    fuzz("Parquet", ["Columns", "Parquet"]),
    fuzz("TextTables", ["Columns", "ConnectorKit", "CoreTypes", "SQLBinder", "TableFormats"]),
    fuzz(
        "Debezium",
        ["Columns", "ConnectorKit", "CoreTypes", "SQLBinder", "StreamFormats", "StreamQuery", "TableFormats"]
    ),
    fuzz("PostgresChanges", ["Columns", "ConnectorKit", "PostgresConnector", "TableKit"]),
    fuzz("SQLJob", ["QueryExecution"]),
    fuzz("SQLRequest", ["QueryExecution", "SQLProcess"]),
    fuzz("RowState", ["RowState"]),
    fuzz("Catalog", ["CatalogCore"]),
    fuzz("PostgresText", ["Columns", "ConnectorKit", "PostgresConnector"]),
    fuzz("PostgresProtocol", ["Columns", "Expressions", "PostgresProtocol", "SQLBinder"]),
    fuzz("S3", ["HTTPCore", "ObjectStorage", "RemoteStorage"]),
    fuzz("URL", ["HTTPCore"]),
    fuzz("RaftLog", ["RaftStorage", "RaftCore", "Simulation", "CoreTypes"]),
    fuzz("Data", ["DataCore", "ClusterCore", "CoreTypes"]),
    fuzz("Jobs", ["JobsCore", "ClusterCore", "CoreTypes"]),
    fuzz("Eventual", ["EventualCore", "EventualService"]),
    fuzz("ActorMessages", ["ActorsCore", "Engine", "FluentSyntax"]),
    fuzz("Services", ["ServingCore", "Engine", "FluentSyntax"]),
    fuzz("TestFiles", ["TestFiles"]),
    fuzz("LanguageServer", ["FluentSyntax", "LanguageTools"]),
    fuzz("Backups", ["APIClient", "BackupCore"]),
    fuzz("History", ["CommandLineTool", "Engine", "JobPlan", "WireFormat"]),
]

let allTargets: [Target] =
    cLibraries + base + language + io + engine + query + formats + consensus + cluster + services + runtime + programs
    + simulation + connectors + testTargets + fuzzTargets

/// Returns the targets that one test target needs.
///
/// SwiftPM otherwise builds every target before it runs any test.
@MainActor func targets(neededBy name: String) -> [Target] {
    var needed: Set<String> = [name]
    var pending = [name]
    while let next = pending.popLast() {
        for dependency in allTargets.first(where: { $0.name == next })?.dependencies ?? [] {
            switch dependency {
            case .byNameItem(let name, _), .targetItem(let name, _):
                if needed.insert(name).inserted { pending.append(name) }
            default: break
            }
        }
    }
    return allTargets.filter { needed.contains($0.name) }
}

/// The targets to build if `make test-target` has set `WEIR_TEST_TARGET`.
let selectedTargets = Context.environment["WEIR_TEST_TARGET"].map { targets(neededBy: $0) }

let package = Package(
    name: "weir",
    products: selectedTargets != nil
        ? []
        : [
            .executable(name: "weir", targets: ["weir"]),
            .library(name: "ConnectorKit", targets: ["ConnectorKit", "CoreTypes"]),
            .library(name: "WeirTool", targets: ["WeirTool"]),
        ],
    // `Package.resolved` is not committed, so each range ends with the minor version that has been tested.
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", .upToNextMinor(from: "1.8.2")),
        .package(url: "https://github.com/apple/swift-nio", .upToNextMinor(from: "2.101.2")),
        .package(url: "https://github.com/apple/swift-collections", .upToNextMinor(from: "1.6.0")),
        .package(url: "https://github.com/apple/swift-http-types", .upToNextMinor(from: "1.8.0"), traits: []),
        .package(url: "https://github.com/apple/swift-log", .upToNextMinor(from: "1.16.2")),
        .package(url: "https://github.com/apple/swift-distributed-tracing", .upToNextMinor(from: "1.7.3")),
        .package(url: "https://github.com/jpsim/Yams", .upToNextMinor(from: "6.2.2")),
        .package(url: "https://github.com/hummingbird-project/hummingbird", .upToNextMinor(from: "2.28.1"), traits: []),
    ],
    targets: selectedTargets ?? allTargets
)
