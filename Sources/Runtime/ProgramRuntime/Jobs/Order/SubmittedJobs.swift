internal import JobsCore
internal import Locks

/// The jobs that a program has submitted, and the dependencies between them.
///
/// Isolation: the program's thread adds jobs; any thread may read.
final class SubmittedJobs: Sendable {
    private struct State {
        var jobs: [RunningJob] = []
        var order = JobOrder()

        /// A cache of ``JobOrder/upstream(of:)`` results, which streams query on every tick.
        ///
        /// It is cleared whenever the job order changes.
        var upstream: [Int: [Int]] = [:]
    }

    private let state = Mutex(State())

    /// The jobs in the order of their submission; the index of a job is its number.
    var all: [RunningJob] { self.state.withLock { $0.jobs } }

    func decide(_ footprint: JobFootprint) -> JobOrder.Decision { self.state.withLock { $0.order.decide(footprint) } }

    func add(_ job: RunningJob, _ footprint: JobFootprint) {
        self.state.withLock { state in
            state.order.add(footprint, as: state.jobs.count)
            state.jobs.append(job)
            state.upstream = [:]
        }
    }

    func noteAwaited(_ job: RunningJob) {
        self.state.withLock { state in
            if let number = state.jobs.lastIndex(where: { $0 === job }) { state.order.noteAwaited(number) }
            state.upstream = [:]
        }
    }

    /// Returns whether any job that produces input for the given stream is still running.
    func hasUpstream(_ number: Int) -> Bool {
        self.state.withLock { state in
            let upstream = state.upstream[number] ?? state.order.upstream(of: number)
            state.upstream[number] = upstream
            return upstream.contains { !state.jobs[$0].hasEnded }
        }
    }
}
