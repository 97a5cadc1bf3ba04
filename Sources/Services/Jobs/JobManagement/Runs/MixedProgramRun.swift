internal import ClusterService
internal import CoreTypes
internal import Environment
internal import JobExecution
internal import JobsCore
internal import Locks
internal import Platform

/// One run of a program that has streams and also uses actors, data or other services of the nodes.
///
/// This node evaluates the top-level code, and a worker process runs the streams that this code submits. Both parts
/// share one epoch, and the job ends when both have ended. See
/// `docs/decisions/0178-workers-write-their-own-state-and-output.md`.
final class MixedProgramRun: ManagedRun {
    private struct State {
        var epoch: UInt64?
        var isCancelled = false
        var isAbandoned = false
        var hasTopLevelEnded = false
        var streamEnding: RunEnding?
    }

    private let job: JobCatalog.Job
    private let workers: ClusterWorkers
    private let catalog: CatalogClient
    private let delegated = DelegatedStreams()
    private let topLevel: ProgramRun
    private let streams: StreamProgramRun
    private let state = Mutex(State())

    init(_ job: JobCatalog.Job, runner: any ProgramRunner, workers: ClusterWorkers) {
        self.job = job
        self.workers = workers
        self.catalog = CatalogClient(node: workers.node, job: job.id)
        self.topLevel = ProgramRun(job, runner: runner, workers: workers, self.delegated)
        self.streams = StreamProgramRun(job, runner: runner, workers: workers, self.delegated)
    }

    var epoch: UInt64? { self.state.withLock { $0.epoch } }

    var workerCount: Int? { self.streams.workerCount }

    var samples: SampleRelay? { self.streams.samples }

    var doubtedAddresses: [String]? { self.streams.doubtedAddresses ?? self.topLevel.doubtedAddresses }

    var progress: JobProgressReport? {
        guard let streams = self.streams.progress else { return nil }
        let parts = [streams.situation] + self.topLevel.activities
        return JobProgressReport(
            situation: parts.joined(separator: "; "),
            streams: streams.streams,
            batches: self.topLevel.progress?.batches ?? [],
            startup: self.topLevel.startup ?? streams.startup
        )
    }

    func cancel() {
        self.state.withLock { $0.isCancelled = true }
        self.streams.cancel()
        self.topLevel.cancel()
    }

    func abandon() {
        self.state.withLock { $0.isAbandoned = true }
        self.topLevel.abandon()
        self.streams.abandon()
    }

    func run() {
        let thread: WorkThread
        do { thread = try WorkThread(name: "weir-stream") } catch {
            return self.catalog.node.note("cannot start \(JobName.text(of: self.job.id)): \(error)")
        }
        defer { thread.close() }
        let isWanted = { self.state.withLock { !$0.isAbandoned } }
        guard let epoch = self.catalog.begin(self.job, by: self.workers, whileWanted: isWanted) else { return }
        self.state.withLock { $0.epoch = epoch }
        thread.post { self.runStreams(epoch) }
        self.topLevel.run(epoch: epoch) { state, report, failure in
            self.state.withLock { $0.hasTopLevelEnded = true }
            // Avoid a final checkpoint, because it would confirm the handover to a program that has failed.
            if state == .failed, self.streams.isOnTrial { self.streams.abandon() } else { self.streams.cancel() }
            thread.drain()
            return self.ending(state, report, failure)
        }
        self.streams.abandon()
        thread.drain()
    }

    private func runStreams(_ epoch: UInt64) {
        self.streams.run(epoch: epoch) { ending in self.state.withLock { $0.streamEnding = ending } }
        let (ending, hasTopLevelEnded) = self.state.withLock { ($0.streamEnding, $0.hasTopLevelEnded) }
        if ending != nil { self.topLevel.cancel() } else if !hasTopLevelEnded { self.topLevel.abandon() }
        self.delegated.endAll(with: ending.flatMap { ProgramResult(json: $0.detail) })
    }

    /// Combines the outcome of the program's top-level code with the outcome of its streams.
    private func ending(_ state: JobCatalog.Job.State, _ report: ProgramReport, _ failure: String?) -> RunEnding {
        let (streams, isCancelled) = self.state.withLock { ($0.streamEnding, $0.isCancelled) }
        let result = streams.flatMap { ProgramResult(json: $0.detail) }
        for line in result?.lines ?? [] { report.printLine(Array(line.utf8)) }
        if streams?.state == .failed { return RunEnding(.failed, report, failure: result?.failure) }
        guard isCancelled else { return RunEnding(state, report, failure: failure) }
        // A missing result tells the catalog that the worker may still have its sinks open.
        return result == nil ? RunEnding(state: .cancelled, detail: "") : RunEnding(.cancelled, report, failure: nil)
    }
}
