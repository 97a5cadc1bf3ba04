/// A trial that decides from a worker's progress reports whether the streams of a replacement have started.
///
/// The first checkpoint of a replacement makes the handover final. It is therefore held back until every stream that
/// the program has submitted has run for a short time.
package struct ReplacementTrial: Sendable {
    package enum Verdict: Hashable, Sendable {
        case undecided
        case started
        case failed(String)
    }

    /// The required number of consecutive reports in which all streams are running.
    ///
    /// They span about a second, so that a failure on the first records is noticed.
    package static let reportCount = 4

    /// The streams that had started as of the last report.
    ///
    /// `stableCount` is the number of consecutive reports with exactly these streams.
    private var running: Set<String> = []
    private var stableCount = 0
    private var held: [StreamSupervisor.Input] = []

    package init() {}

    /// Evaluates the statuses of one report.
    ///
    /// `expected` lists the streams that must be running. It is nil while the program may still start others.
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

    /// Returns the inputs that may be passed to the supervisor now, including checkpoints that were held back earlier.
    ///
    /// A stream waits for its checkpoint to be acknowledged, so at most one checkpoint is held per stream.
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
