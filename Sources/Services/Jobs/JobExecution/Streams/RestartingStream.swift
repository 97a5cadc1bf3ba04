package import CoreTypes
internal import JobsCore
internal import Locks
internal import Platform

/// A stream that runs in several processes, and restarts from its newest checkpoint if one of them is lost.
///
/// In a cluster, the new workers start only if ``StreamSupervisor`` allows the restart.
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
        var budget = RestartBudget.localStream
        while true {
            let job = self.state.withLock { $0.job }
            let summary = job.run()
            if job.hasProgressed { budget.noteProgress() }
            // Restart even a stream that is being stopped, because it must run to take its final checkpoint.
            guard let loss = job.lossOfWorker, job.canRestart else { return summary }
            guard let pause = job.hasProgressed ? 0 : budget.pause(after: .failure) else {
                self.note(
                    "\(loss); the stream will not be restarted after \(budget.failureCount) consecutive failures "
                        + "without a new checkpoint; find out why the workers exit (for example, insufficient memory), "
                        + "and then continue with --resume"
                )
                return summary
            }
            self.note(
                "\(loss); the stream resumes from its newest "
                    + "checkpoint\(job.hasProgressed ? "" : ", or from the beginning if there is none")"
            )
            if pause > 0 { self.wakeup.wait(milliseconds: pause) }
            incarnation += 1
            do {
                let next = try self.make(incarnation)
                next.state.withLock { $0.restartProblem = budget.problem(after: loss) }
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
