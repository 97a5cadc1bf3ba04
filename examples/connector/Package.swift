// swift-tools-version: 6.2
import PackageDescription

// A package outside this repository uses Weir's git URL instead of the path.
let package = Package(
    name: "connector",
    dependencies: [.package(name: "weir", path: "../..")],
    targets: [
        .executableTarget(
            name: "weir-with-directories",
            dependencies: [
                .product(name: "WeirTool", package: "weir"), .product(name: "ConnectorKit", package: "weir"),
            ],
            path: "Sources"
        )
    ]
)
