internal import CoreTypes

/// The warnings that one run of a stream keeps for its status, and the choice of those that it logs.
package struct WarningHistory: Sendable {
    /// A subject about which a run warns only once.
    package enum Topic: Sendable { case eventTimes, missingFields, lateRecords, newPartition, unevenFiles }

    /// The number of warnings of one kind, beyond which the oldest is dropped.
    private static let kindLimit = 4

    private var kept: [(warning: HealthWarning, time: Int64)] = []
    private var restored: Set<HealthWarning> = []
    package var reportedTopics: Set<Topic> = []

    /// The last change to the input that the stream could not follow.
    package var missedChange: String?

    /// The number of new warnings that a checkpoint must store.
    package private(set) var changeCount: Int64 = 0

    package init() {}

    /// Keeps the permanent warnings of a checkpoint without logging them again.
    package mutating func restore(_ stored: [HealthWarning], doubt: String?) {
        var warnings = stored.filter(\.isPermanent)
        // A checkpoint of an earlier release has only the doubt of a view.
        if warnings.isEmpty, let doubt { warnings = [HealthWarning(missedChange: doubt)] }
        self.kept += warnings.map { ($0, 0) }
        self.restored.formUnion(warnings)
    }

    /// Keeps a warning, and returns whether it must be logged; `now` is in milliseconds since 1970.
    package mutating func add(_ warning: HealthWarning, now: Int64) -> Bool {
        let isKnown = self.kept.contains { $0.warning == warning }
        self.kept.removeAll { $0.warning == warning }
        let similar = self.kept.indices.filter { self.kept[$0].warning.kind == warning.kind }
        if similar.count >= Self.kindLimit { self.kept.remove(at: similar[0]) }
        self.kept.append((warning, now))
        if !isKnown, warning.isPermanent { self.changeCount += 1 }
        // Each process that reads a source may notice the same change, and a sink notices its loss at each commit.
        return !isKnown || ![.input, .lostOutput].contains(warning.kind) || self.restored.remove(warning) != nil
    }

    /// The warnings, of which the notes have their time, because they may no longer apply.
    package var all: [HealthWarning] {
        self.kept.map { warning, time in
            guard warning.severity == .note else { return warning }
            return HealthWarning(
                warning.kind,
                .note,
                "logged at \(Timestamp.text(time / 1_000 * 1_000)): \(warning.text)"
            )
        }
    }
}

extension HealthWarning {
    package init(missedChange change: String) {
        self.init(.missedChange, .problem, "the results may be wrong: " + change)
    }
}
