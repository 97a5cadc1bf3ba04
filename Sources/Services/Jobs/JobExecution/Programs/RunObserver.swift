package import FluentSyntax
package import JobsCore

/// An observer of a program run.
///
/// It is called from the program's and the jobs' threads.
package protocol RunObserver: AnyObject, Sendable {
    /// Reports that a job was submitted.
    ///
    /// `snapshot` may be called at any time until ``jobEnded(_:)``.
    func jobStarted(_ name: String, snapshot: @escaping @Sendable () -> JobSnapshot)
    func jobEnded(_ summary: JobSummary)

    /// Reports the actor types that the cluster's nodes are running for the program.
    ///
    /// An empty list means that the actors have stopped.
    func actorsRun(_ types: [String])

    /// Reports that all top-level forms have been evaluated.
    ///
    /// Actors, services and jobs may still be running.
    func topLevelEvaluated()

    /// Reports that a top-level form has failed.
    ///
    /// Jobs that were submitted before it may still be running.
    func topLevelFailed(_ reason: String)

    /// Reports that a job could not be planned, because an external system is unavailable.
    func foundOutage(_ cause: String)

    /// Reports that the program fails outside its jobs, because it has lost a child process.
    func lostChild()

    /// Receives a line from `println`.
    ///
    /// The line has no terminator and may not be valid UTF-8.
    func printLine(_ line: [UInt8])

    /// Receives a message from `log-info`, a related function, or the engine.
    func log(_ level: LogLevel, _ message: String)

    /// Receives a warning that must be shown even if other warnings are suppressed.
    func warnOfWrongResults(_ message: String)
}

extension RunObserver {
    package func warnOfWrongResults(_ message: String) { self.log(.warning, message) }
    package func actorsRun(_ types: [String]) {}
    package func topLevelEvaluated() {}
    package func foundOutage(_ cause: String) {}
    package func lostChild() {}
    package func topLevelFailed(_ reason: String) {}
}

package enum LogLevel: String, Sendable {
    case info
    case warning
    case error
}

/// The outcome of a program run.
package enum RunOutcome: Sendable {
    case finished
    /// A job or a top-level form failed, with a message that includes source positions.
    case failed(String)
    /// The program failed its checks or did not compile, or a job's options are invalid.
    case refused([Diagnostic])
    case cancelled
}

extension RunOutcome {
    /// Returns the program's final state and, if it failed, the reason.
    package func ending(of source: SourceFile) -> (JobState, failure: String?) {
        switch self {
        case .finished: (.finished, nil)
        case .cancelled: (.cancelled, nil)
        case .failed(let text): (.failed, text)
        case .refused(let diagnostics):
            (.failed, diagnostics.map { DiagnosticRenderer(source: source).text($0) }.joined(separator: "\n"))
        }
    }
}

/// A program that is ready to be evaluated.
package protocol RunnableProgram: Sendable {
    /// Blocks until the program has ended.
    func run() -> RunOutcome

    /// Asks ``run()`` to return as soon as possible.
    ///
    /// Any thread may call this method.
    func cancel()
}
