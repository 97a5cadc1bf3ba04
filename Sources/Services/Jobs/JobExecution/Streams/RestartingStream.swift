package import CoreTypes
internal import JobsCore
internal import Locks
internal import Platform

/// A stream that runs in several processes, and restarts from its newest checkpoint if one of them is lost.
package final class RestartingStream: Sendable {
    private struct State {
        var job: StreamJob
        var isCancelled = false
    }

    private let make: @Sendable (_ incarnation: Int) throws -> StreamJob
    private let note: @Sendable (String) -> Void
    private let state: Mutex<State>
    private let wakeup = Wakeup()
    package let id: JobID

    /// The maximum number of consecutive runs that may fail without completing a checkpoint.
    ///
    /// After that, the failure is assumed to be permanent.
    private static let failureLimit = 5

    /// The delay before a restart if the previous run made no progress.
    private static let pauseMilliseconds: Int64 = 500

    /// Creates the stream.
    ///
    /// - Parameters:
    ///   - first: The first incarnation.
    ///   - note: A function that receives messages for the user.
    ///   - make: A function that creates a later incarnation, which resumes from the newest checkpoint.
    package init(
        _ first: StreamJob,
        note: @escaping @Sendable (String) -> Void,
        make: @escaping @Sendable (_ incarnation: Int) throws -> StreamJob
    ) {
        self.id = first.id
        self.note = note
        self.make = make
        self.state = Mutex(State(job: first))
    }

    package func run() -> JobSummary {
        var incarnation = 1
        var failureCount = 0
        while true {
            let job = self.state.withLock { $0.job }
            let summary = job.run()
            failureCount = job.hasProgressed ? 0 : failureCount + 1
            // Restart even a stream that is being stopped, because it must run to take its final checkpoint.
            guard let loss = job.lossOfWorker, job.canRestart else { return summary }
            guard failureCount < Self.failureLimit else {
                self.note(
                    "\(loss); the stream will not be restarted after \(failureCount) consecutive failures without a "
                        + "new checkpoint; find out why the workers exit (for example, insufficient memory), and then "
                        + "continue with --resume"
                )
                return summary
            }
            self.note(
                "\(loss); the stream resumes from its newest "
                    + "checkpoint\(job.hasProgressed ? "" : ", or from the beginning if there is none")"
            )
            if failureCount > 0 { self.wakeup.wait(milliseconds: Self.pauseMilliseconds) }
            incarnation += 1
            do {
                let next = try self.make(incarnation)
                if failureCount > 0 {
                    next.state.withLock { $0.restartProblem = "the stream has restarted without progress: \(loss)" }
                }
                let isCancelled = self.state.withLock { state in
                    state.job = next
                    return state.isCancelled
                }
                if isCancelled { next.cancel() }
            } catch {
                self.note("cannot restart the stream: \(error)")
                return summary
            }
        }
    }

    package func snapshot() -> JobSnapshot { self.state.withLock { $0.job }.snapshot() }

    package func cancel() {
        let job = self.state.withLock { state in
            state.isCancelled = true
            return state.job
        }
        job.cancel()
        self.wakeup.signal()
    }
}
