package import FluentSyntax
package import JobsCore

/// Watches a program run.
///
/// Called from the program's and the jobs' threads.
package protocol RunObserver: AnyObject, Sendable {
    /// A job was submitted; `snapshot` may be asked for at any time until ``jobEnded(_:)``.
    func jobStarted(_ name: String, snapshot: @escaping @Sendable () -> JobSnapshot)
    func jobEnded(_ summary: JobSummary)

    /// The nodes of a cluster run these types of actors for the program; none: not any more.
    func actorsRun(_ types: [String])

    /// All top-level forms have been evaluated; actors, services and jobs may still run.
    func topLevelEvaluated()

    /// A top-level form has failed; jobs that were submitted before it may still run.
    func topLevelFailed(_ reason: String)

    /// What `println` prints: a line without its end, not always UTF-8.
    func printLine(_ line: [UInt8])

    /// `log-info` and its relatives, and notes of the engine.
    func log(_ level: LogLevel, _ message: String)
}

extension RunObserver {
    package func actorsRun(_ types: [String]) {}
    package func topLevelEvaluated() {}
    package func topLevelFailed(_ reason: String) {}
}

package enum LogLevel: String, Sendable {
    case info
    case warning
    case error
}

/// How a program ended.
package enum RunOutcome: Sendable {
    case finished
    /// A job or a top-level form failed, with a message that includes source positions.
    case failed(String)
    /// The program doesn't check or compile, or a job's options are wrong.
    case refused([Diagnostic])
    case cancelled
}

extension RunOutcome {
    /// How a program ended, and why it failed.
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

    /// Makes ``run()`` return soon. Any thread may call it.
    func cancel()
}
