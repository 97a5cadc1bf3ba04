import Foundation

/// The seeds of randomised tests.
package enum Seeds {
    /// The factor by which `WEIR_TEST_DEPTH` multiplies the number of seeds.
    private static let depth = ProcessInfo.processInfo.environment["WEIR_TEST_DEPTH"].flatMap { UInt64($0) } ?? 1

    /// Returns the first `count` seeds, or more if `WEIR_TEST_DEPTH` is set.
    package static func first(_ count: UInt64) -> Range<UInt64> { 0..<count * max(1, min(self.depth, 10_000)) }
}
