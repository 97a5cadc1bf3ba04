internal import ClusterService
internal import CoreTypes
internal import Environment
internal import JobExecution
internal import JobsCore
internal import Locks
internal import Platform

/// A job that runs on a cluster on behalf of a program in this process.
final class ClusterJob: JobDriver {
    let id: JobID
    private let name: String
    private let access: any ClusterAccess
    private let started = SystemMonotonicClock().now
    private let state = Mutex(JobState.created)

    private static let pollMilliseconds: Int64 = 250

    /// The number of consecutive failed polls after which the wait is abandoned.
    ///
    /// This corresponds to at least one minute.
    private static let failuresLimit = 240

    /// Submits the job.
    init(
        _ program: JobSubmission,
        name: String,
        isStream: Bool,
        access: any ClusterAccess
    ) throws(ClusterError) {
        self.id = JobID(rawValue: try access.submit(program, isStream: isStream))
        self.name = name
        self.access = access
    }

    func run() -> JobSummary {
        let pause = Wakeup()
        var failureCount = 0
        while true {
            do throws(ClusterError) {
                let status = try self.access.job(self.id.rawValue, waits: true)
                let state = JobState(cluster: status.state)
                self.state.withLock { $0 = state }
                failureCount = 0
                if status.hasEnded { return self.summary(state, status.result, failure: nil) }
            } catch {
                // A failed poll does not stop the job, so keep polling for its result.
                failureCount += 1
                guard failureCount < Self.failuresLimit else {
                    let failure = "cannot get the status of \(self.id.rawValue), which may still be running: \(error)"
                    return self.summary(.failed, nil, failure: failure)
                }
            }
            pause.wait(milliseconds: Self.pollMilliseconds)
        }
    }

    func snapshot() -> JobSnapshot {
        JobSnapshot(id: self.id, name: self.name, state: self.state.withLock { $0 }, elapsed: self.elapsed)
    }

    func cancel() {
        // If no node is reachable, the job keeps running, which the caller can tell from the job's state.
        try? self.access.cancel(self.id.rawValue)
    }

    private var elapsed: Duration { SystemMonotonicClock().now - self.started }

    private func summary(_ state: JobState, _ result: ProgramResult?, failure: String?) -> JobSummary {
        let job = result?.jobs.first { $0.name == self.name }
        return JobSummary(
            id: self.id,
            name: self.name,
            state: state,
            failure: failure ?? job.flatMap { $0.failure.isEmpty ? nil : $0.failure } ?? result?.failure ?? "",
            input: job?.input ?? "",
            output: job?.output ?? "",
            inputBytes: job?.inputBytes ?? 0,
            inputRecords: job?.inputRecords ?? 0,
            outputRecords: job?.outputRecords ?? 0,
            outputBytes: job?.outputBytes ?? 0,
            counters: job?.counters ?? [:],
            elapsed: self.elapsed
        )
    }
}

extension JobState {
    fileprivate init(cluster state: String) {
        self = state == "submitted" ? .created : JobState(rawValue: state) ?? .running
    }
}
