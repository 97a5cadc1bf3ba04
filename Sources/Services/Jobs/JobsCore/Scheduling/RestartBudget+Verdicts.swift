package import CoreTypes

/// What the restarts of a job mean for its health and its end; ``JobRestarts`` only records them.
extension RestartBudget {
    /// Describes the last failure, for as long as it is recent or the job has made no progress since.
    package static func warning(after history: JobRestarts, hasProgressed: Bool, now: Int64) -> HealthWarning? {
        var failures = history.trouble(at: now)
        if failures.isEmpty, !hasProgressed { failures = history.reasons.suffix(1).filter { $0.cause == .failure } }
        guard let last = failures.last else { return nil }
        let count = failures.reduce(0) { $0 + Int($1.count) }
        let text = "the job has recently failed and restarted \(count == 1 ? "once" : "\(count) times"): "
        return HealthWarning(
            hasProgressed ? .restarted : .restarting,
            .problem,
            text + last.reason.prefix { !$0.isNewline }
        )
    }

    /// Returns the last failure of the program that has recurred more often than this budget allows.
    package func repeatedFailure(in history: JobRestarts) -> JobRestart? {
        history.reasons.last { $0.fault != .interrupted && !self.allows(failures: Int($0.count)) }
    }

    /// Explains why a cluster's job is not started again.
    func exhaustion(after reason: String) -> String {
        let cause =
            self.failureCount == 1
            ? "--restarts 0 allows no restart"
            : "it was started \(self.failureCount) times without completing a new checkpoint"
        return "\(cause); the last attempt ended because \(reason)"
    }
}
