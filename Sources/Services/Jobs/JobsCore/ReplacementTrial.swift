/// Decides from a worker's progress reports whether the streams of a replacement have started.
///
/// The first checkpoint of a replacement makes the handover final. It is therefore held back until every stream that the
/// program has submitted has run for a moment.
package struct ReplacementTrial: Sendable {
    package enum Verdict: Hashable, Sendable {
        case undecided
        case started
        case failed(String)
    }

    /// Reports in a row in which all streams run: about a second, so that a failure on the first records is noticed.
    package static let reportCount = 4

    /// The streams of the last report that have started, and the reports in a row that had exactly these streams.
    private var running: Set<String> = []
    private var stableCount = 0
    private var held: [StreamSupervisor.Input] = []

    package init() {}

    /// Takes the statuses of one report.
    ///
    /// `expected` has the streams that must run; it is nil while the program may still start others.
    package mutating func observe(_ statuses: [StreamStatus], expected: Set<String>?) -> Verdict {
        let running = Set(statuses.filter { Self.startedStates.contains($0.state) }.map(\.job))
        if exchange(&self.running, with: running) != running { self.stableCount = 0 }
        self.stableCount = statuses.allSatisfy { running.contains($0.job) } ? self.stableCount + 1 : 0
        // A failing stream waits for its checkpoint, so it cannot end while that is held back.
        if let failed = statuses.first(where: { ["failing", "failed"].contains($0.state) }) {
            return .failed(failed.warning ?? "\(failed.job) failed")
        }
        return !self.holdsCheckpoints && expected?.isSubset(of: running) == true ? .started : .undecided
    }

    private var holdsCheckpoints: Bool { self.stableCount < Self.reportCount }

    private static let startedStates = ["running", "stopping", "finishing", "finished", "cancelled"]

    /// Returns the inputs that the supervisor may have now, including checkpoints that were held back earlier.
    ///
    /// A stream waits for the answer to its checkpoint, so at most one is held for each.
    package mutating func admit(_ inputs: [StreamSupervisor.Input]) -> [StreamSupervisor.Input] {
        let all = exchange(&self.held, with: []) + inputs
        guard self.holdsCheckpoints else { return all }
        let isCheckpoint = { (input: StreamSupervisor.Input) in if case .published = input { true } else { false } }
        self.held = all.filter(isCheckpoint)
        return all.filter { !isCheckpoint($0) }
    }

    /// The checkpoints that are still held back when the trial ends.
    package var remainder: [StreamSupervisor.Input] { self.held }
}
