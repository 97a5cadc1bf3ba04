internal import CoreTypes
internal import Environment
internal import FluentSyntax
internal import JobExecution
internal import JobPlan
internal import JobsCore
internal import Locks
internal import Platform

/// A job or a stream that runs in this process.
protocol JobDriver: Sendable {
    var id: JobID { get }

    /// Runs the job and blocks until it has ended.
    func run() -> JobSummary
    func snapshot() -> JobSnapshot

    /// Requests that the job stop.
    func cancel()
}

extension LocalJob: JobDriver {}
extension DistributedJob: JobDriver {}
extension StreamJob: JobDriver {}
extension RestartingStream: JobDriver {}

/// A job that has ended in this run, or that an earlier run has finished.
struct EndedJob: JobDriver {
    let summary: JobSummary
    var lastSnapshot: JobSnapshot?

    var id: JobID { self.summary.id }
    func run() -> JobSummary { self.summary }
    func snapshot() -> JobSnapshot {
        self.lastSnapshot ?? JobSnapshot(id: self.id, name: self.summary.name, state: .finished, elapsed: .zero)
    }
    func cancel() {}
}

/// The driver of a job, which is replaced when a batch job ends, so that a loop over jobs does not keep their buffers.
private final class DriverSlot: Sendable {
    let driver: Mutex<any JobDriver>

    init(_ driver: any JobDriver) { self.driver = Mutex(driver) }
}

/// A job that a program has submitted, running on its own thread.
final class RunningJob: Sendable {
    let name: String

    let definition: ProgramDefinition

    /// The canonical path of the directory that `job:get-results` reads.
    let resultDirectory: String?
    private let slot: DriverSlot
    private var job: any JobDriver { self.slot.driver.withLock { $0 } }
    private let observer: any RunObserver
    private let held = Mutex<PinnedThreads?>(nil)
    private let result = Mutex<JobSummary?>(nil)

    /// Starts the job.
    init(_ definition: ProgramDefinition, job: any JobDriver, observer: any RunObserver) throws(EnvironmentError) {
        self.name = definition.name
        self.definition = definition
        self.resultDirectory = definition.directories.first
        let slot = DriverSlot(job)
        self.slot = slot
        self.observer = observer
        observer.jobStarted(definition.name) { slot.driver.withLock { $0 }.snapshot() }
        try self.held.withLock { held throws(EnvironmentError) in
            held = try PinnedThreads(count: 1, name: "weir-job", isPinned: false) { _ in self.runToEnd() }
        }
    }

    private func runToEnd() {
        let summary = self.job.run()
        if self.isBatch {
            let ended = EndedJob(summary: summary, lastSnapshot: self.job.snapshot())
            // The driver is released outside the lock.
            _ = self.slot.driver.withLock { exchange(&$0, with: ended) }
        }
        self.result.withLock { $0 = summary }
        self.observer.jobEnded(summary)
    }

    var isBatch: Bool { if case .stream = self.definition { false } else { true } }

    var id: String { self.job.id.rawValue }

    var state: JobState { self.job.snapshot().state }

    var hasEnded: Bool { self.result.withLock { $0 != nil } }

    func cancel() { self.job.cancel() }

    /// Waits for the job to end.
    func wait() -> JobSummary {
        // The lock is held while waiting, so a second thread waits for the first.
        self.held.withLock { $0.take()?.join() }
        guard let summary = self.result.withLock({ $0 }) else {
            preconditionFailure("a job that has ended must have a summary")
        }
        return summary
    }

    /// Waits for the job to end, and throws unless it finished successfully.
    func succeed(at range: SourceRange) throws(EvaluationError) {
        let summary = self.wait()
        guard summary.state != .finished else { return }
        let reason = summary.failure.isEmpty ? summary.state.rawValue : summary.failure
        throw EvaluationError(.host(message: "job \(summary.name) \(summary.state.rawValue): \(reason)"), at: range)
    }
}
