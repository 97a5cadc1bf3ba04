/// A check that uses a worker's progress reports to decide whether a replacement job's streams have started
/// successfully.
///
/// The replacement's first checkpoint makes the handover final. That checkpoint is therefore deferred until every
/// stream that the program has submitted has run for a short time.
package struct ReplacementTrial: Sendable {
    package enum Verdict: Hashable, Sendable {
        case undecided
        case started
        case failed(String)
    }

    /// The required number of consecutive reports in which all streams are running.
    ///
    /// The reports span about a second, so that a failure on the first records is detected.
    package static let reportCount = 4

    /// The number of reports for which the verdict waits for the reason of a failure, which may follow the failure.
    static let unexplainedLimit = 40
    private var unexplainedCount = 0

    /// The streams that had started as of the last report.
    ///
    /// `stableCount` is the number of consecutive reports with exactly these streams.
    private var running: Set<String> = []
    private var stableCount = 0
    private var held: [StreamSupervisor.Input] = []

    package init() {}

    /// Evaluates the stream statuses in one progress report.
    ///
    /// `expected` lists the streams that must be running. It is nil while the program may still start others.
    package mutating func observe(_ statuses: [StreamStatus], expected: Set<String>?) -> Verdict {
        let running = Set(statuses.filter { Self.startedStates.contains($0.state) }.map(\.job))
        if exchange(&self.running, with: running) != running { self.stableCount = 0 }
        self.stableCount = statuses.allSatisfy { running.contains($0.job) } ? self.stableCount + 1 : 0
        // Check for "failing" too, because a failing stream cannot end while it is waiting for a deferred checkpoint.
        let failed = statuses.filter { ["failing", "failed"].contains($0.state) }
        if let reason = failed.compactMap(\.warning).first { return .failed(reason) }
        if let name = failed.first?.job {
            self.unexplainedCount += 1
            return self.unexplainedCount < Self.unexplainedLimit ? .undecided : .failed("\(name) failed")
        }
        return !self.holdsCheckpoints && expected?.isSubset(of: running) == true ? .started : .undecided
    }

    private var holdsCheckpoints: Bool { self.stableCount < Self.reportCount }

    private static let startedStates = ["running", "stopping", "finishing", "finished", "cancelled"]

    /// Returns the inputs that may be passed to the supervisor now, including checkpoints that were deferred earlier.
    ///
    /// A stream waits for its checkpoint to be acknowledged, so at most one checkpoint is deferred per stream.
    package mutating func admit(_ inputs: [StreamSupervisor.Input]) -> [StreamSupervisor.Input] {
        let all = exchange(&self.held, with: []) + inputs
        guard self.holdsCheckpoints else { return all }
        let isCheckpoint = { (input: StreamSupervisor.Input) in if case .published = input { true } else { false } }
        self.held = all.filter(isCheckpoint)
        return all.filter { !isCheckpoint($0) }
    }

    /// The checkpoints that are still deferred when the trial ends.
    package var remainder: [StreamSupervisor.Input] { self.held }
}
