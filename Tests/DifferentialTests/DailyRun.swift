import Foundation
import SeedKit

/// The amount of generated input for a normal test run.
///
/// `make oracle` uses more.
enum DailyRun {
    /// The number of programs: `WEIR_DIFFERENTIAL_PROGRAMS`, or a small default.
    static var programCount: UInt64 { Self.number("PROGRAMS") ?? Seeds.first(400).upperBound }

    /// The number of jobs: `WEIR_DIFFERENTIAL_MAPS`, or a small default.
    static var mapCount: UInt64 { Self.number("MAPS") ?? Seeds.first(125).upperBound }

    /// The first seed: `WEIR_DIFFERENTIAL_SEED`, otherwise 0.
    static var firstSeed: UInt64 { Self.number("SEED") ?? 0 }

    private static func number(_ name: String) -> UInt64? {
        ProcessInfo.processInfo.environment["WEIR_DIFFERENTIAL_\(name)"].flatMap { UInt64($0) }
    }
}
