internal import CoreTypes
internal import JobsCore
internal import Locks
internal import Platform

/// The warnings that one run of a stream logs and keeps for its status.
///
/// Isolation: any thread.
final class StreamWarnings: Sendable {
    private struct State {
        var kept: [(warning: HealthWarning, time: Int64)] = []
        var restored: Set<HealthWarning> = []
        var missedChange: String?
        var changeCount: Int64 = 0
    }

    /// The number of warnings of one kind, beyond which the oldest is dropped.
    private static let kindLimit = 4

    /// The function that only logs, for warnings that the status derives from the metrics.
    let log: @Sendable (String) -> Void
    private let logWrongResults: @Sendable (String) -> Void
    private let state = Mutex(State())

    init(_ options: StreamOptions) {
        (self.log, self.logWrongResults) = (options.warn, options.warnOfWrongResults ?? options.warn)
    }

    /// Keeps the warnings of an earlier run without logging them again.
    func restore(_ warnings: [HealthWarning]) {
        self.state.withLock { state in
            state.kept += warnings.map { ($0, 0) }
            state.restored.formUnion(warnings)
        }
    }

    func report(_ warning: HealthWarning) {
        let now = SystemWallClock().millisecondsSince1970
        let isLogged = self.state.withLock { state in
            let isKnown = state.kept.contains { $0.warning == warning }
            state.kept.removeAll { $0.warning == warning }
            let similar = state.kept.indices.filter { state.kept[$0].warning.kind == warning.kind }
            if similar.count >= Self.kindLimit { state.kept.remove(at: similar[0]) }
            state.kept.append((warning, now))
            if !isKnown, warning.isPermanent { state.changeCount += 1 }
            // Each process that reads a source may notice the same change, and a sink notices its loss at each commit.
            return !isKnown || ![.input, .lostOutput].contains(warning.kind) || state.restored.remove(warning) != nil
        }
        if isLogged {
            ([.missedChange, .lostOutput].contains(warning.kind) ? self.logWrongResults : self.log)(warning.text)
        }
    }

    /// Reports a change to the input that the stream could not follow.
    func report(missedChange change: String) {
        self.state.withLock { $0.missedChange = change }
        self.report(HealthWarning(missedChange: change))
    }

    var missedChange: String? { self.state.withLock { $0.missedChange } }

    /// The number of new warnings that a checkpoint must store.
    var changeCount: Int64 { self.state.withLock { $0.changeCount } }

    /// The warnings, of which the notes have their time, because they may no longer apply.
    var all: [HealthWarning] {
        self.state.withLock { $0.kept }.map { warning, time in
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
    init(missedChange change: String) { self.init(.missedChange, .problem, "the results may be wrong: " + change) }
}
