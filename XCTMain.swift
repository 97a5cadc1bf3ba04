import Testing

// SwiftPM uses this file as the entry point of the tests. Without it, SwiftPM would index every test target to discover
// XCTest cases, of which Weir has none.
await Testing.__swiftPMEntryPoint() as Never
