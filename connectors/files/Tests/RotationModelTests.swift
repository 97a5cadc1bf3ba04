import Foundation
import Testing

/// Tests with random histories of rotations, stops and kills.
///
/// `WEIR_ROTATION_SEEDS=0-10000` selects other seeds.
@Suite struct RotationModelTests {
    private static var seeds: Range<UInt64> {
        let text = ProcessInfo.processInfo.environment["WEIR_ROTATION_SEEDS"] ?? ""
        let bounds = text.split(separator: "-").compactMap { UInt64($0) }
        return bounds.count == 2 ? bounds[0]..<bounds[1] : 0..<100
    }

    @Test(arguments: [nil, true, false] as [Bool?])
    func `every line is delivered once, or a warning reports the loss`(rotates: Bool?) throws {
        for seed in Self.seeds {
            let history = RotationHistory(seed: seed, rotates: rotates)

            try history.play(steps: 30)

            guard let violation = Self.violation(in: history) else { continue }
            let warnings = history.environment.warnings
            Issue.record("seed \(seed): \(violation); warnings: \(warnings); \(history.trace.joined(separator: ", "))")
        }
    }

    private static func violation(in history: RotationHistory) -> String? {
        let warnings = history.environment.warnings
        let lines = history.committed.filter { $0 != RotationHistory.banner }
        let counts = Dictionary(lines.map { ($0, 1) }, uniquingKeysWith: +)
        if let line = lines.first(where: { history.written[$0] == nil }) {
            return "\(line.prefix(30).debugDescription) was never written"
        }
        let isAmbiguous = history.hasRacedCopy && warnings.contains { $0.contains("may be repeated") }
        if !isAmbiguous, let line = lines.first(where: { counts[$0] != 1 }) {
            return "\(line.prefix(10)) is repeated"
        }
        let missing = history.written.filter { counts[$0.key] == nil }
        if let line = missing.filter({ !history.destroyed.contains($0.value) }).keys.min() {
            return "\(line.prefix(10)) is missing although a file has it"
        }
        let losses = warnings.count { $0.contains(" lost") && $0.contains(".log") }
        if losses < Set(missing.values).count { return "\(missing.count) lines are lost silently" }
        if history.destroyed.isEmpty, !isAmbiguous, !warnings.isEmpty { return "an ordinary rotation has a warning" }
        let report = history.environment.replacements.first
        guard let rotates = history.environment.rotates else {
            return history.destroyed.isEmpty && !isAmbiguous ? report : nil
        }
        if rotates || history.generation == 0 { return report }
        // A wider pattern may first see a generation under its rotated name, which is a path of its own.
        let isMixed = history.pattern.hasSuffix(".log") && Set(lines.map { history.written[$0] }).count > 1
        return isMixed && report == nil ? "several versions of the log are read without a report" : nil
    }
}
