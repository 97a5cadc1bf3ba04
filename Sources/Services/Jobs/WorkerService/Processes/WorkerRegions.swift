internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import Environment
internal import JobsCore
internal import Locks
internal import Platform

/// The regions (sets of subtasks that start together) that one worker runs, and the progress that it has reported.
///
/// A worker process (``WorkerSession``) and a simulated worker (``SteppedWorker``) both use this class, and differ in
/// their ``RegionHost``.
///
/// Isolation: any thread.
final class WorkerRegions<Links: RegionLinks>: Sendable {
    private struct Region {
        let plan: ExchangePlan
        let attempts: [SubtaskAttempt]
        let worker: Worker
        let links: Links

        /// Whether the region can be discarded once the next region that exchanges records starts.
        var isOver: Bool { self.worker.isOver || (!self.plan.consumers.isEmpty && !self.worker.hasStarted) }
    }

    private struct State {
        var regions: [RegionNumber: Region] = [:]
        var splits: [SplitID: Split] = [:]
        var counters: [SubtaskAttempt: WorkerCounters] = [:]
        var reported: [SubtaskAttempt: WorkMetrics] = [:]

        /// The metrics that have already been reported together with stored outputs, by attempt.
        var stored: [SubtaskAttempt: WorkMetrics] = [:]

        /// The splits that an earlier worker was processing when it crashed.
        var watched: Set<SplitID> = []
    }

    let prepared: PreparedJob
    private let threadCount: Int
    private let manager: any ManagerRoute
    private let state = Mutex(State())

    init(_ prepared: PreparedJob, threadCount: Int, manager: any ManagerRoute) {
        self.prepared = prepared
        self.threadCount = threadCount
        self.manager = manager
    }

    /// Returns this worker's exchange endpoint for a region, or nil if it has none.
    func links(of region: RegionNumber) -> Links? { self.state.withLock { $0.regions[region]?.links } }

    /// The links of all regions, in region order.
    var links: [Links] {
        self.state.withLock { state in state.regions.sorted { $0.key < $1.key }.map(\.value.links) }
    }

    /// Aborts everything that is still running.
    func end() {
        let regions = self.state.withLock { state in
            defer { state.regions = [:] }
            return state.regions.values.map { $0 }
        }
        for region in regions { region.worker.cancelAll() }
        for region in regions { region.worker.join() }
    }

    /// Sends the metrics that have changed since the last report.
    func sendMetrics() {
        self.state.withLock { state in
            var changed: [SubtaskMetrics] = []
            for (attempt, counters) in state.counters {
                let metrics = counters.metrics.since(state.stored[attempt] ?? WorkMetrics())
                guard state.reported.updateValue(metrics, forKey: attempt) != metrics else { continue }
                changed.append(SubtaskMetrics(attempt: attempt, metrics: metrics))
            }
            // Send under the lock, so that older metrics never follow newer ones.
            if !changed.isEmpty { self.manager.send(.metrics(changed)) }
        }
    }
}

// MARK: Messages from the manager

extension WorkerRegions {
    /// Handles a message from the manager of a batch job.
    ///
    /// The job description must already have been received.
    func take<Host: RegionHost>(_ message: ManagerMessage, by host: Host) throws(ExchangeError)
    where Host.Links == Links {
        switch message {
        case .job, .stream: preconditionFailure("the worker's job is already known and is not a stream")
        case .open(let plan, let attempts): try self.open(plan, attempts, by: host)
        case .begin(let number): try self.begin(number, by: host)
        case .assign(let splits, let attempt, let isWatched):
            self.state.withLock { state in
                for split in splits { state.splits[split.id] = split }
                if isWatched { state.watched.formUnion(splits.map(\.id)) }
            }
            self.post(.assign(splits.map(\.id)), to: attempt)
        case .noMoreSplits(let attempt): self.post(.noMoreSplits, to: attempt)
        case .store(let attempt): self.post(.store, to: attempt)
        case .cancel(let attempts): self.cancel(Set(attempts), by: host)
        case .removeOutputs: self.prepared.outputs.removeAll()
        }
    }

    private func post(_ message: SubtaskMessage, to attempt: SubtaskAttempt) {
        let region = self.state.withLock { $0.regions.values.first { $0.attempts.contains(attempt) } }
        region?.worker.post(message, to: attempt.subtask)
    }

    /// Creates this worker's exchange endpoint for a region without starting the region.
    ///
    /// Other workers may connect from then on.
    private func open<Host: RegionHost>(
        _ plan: ExchangePlan,
        _ attempts: [SubtaskAttempt],
        by host: Host
    ) throws(ExchangeError) where Host.Links == Links {
        let (work, stages) = (self.prepared.work, self.prepared.work.stages)
        let isKnown = attempts.allSatisfy { attempt in
            stages.indices.contains(attempt.subtask.stage.rawValue)
                && attempt.subtask.index < stages[attempt.subtask.stage.rawValue].parallelism
        }
        let consumer = stages.indices.contains(plan.stage) ? stages[plan.stage] : nil
        let isExchangeKnown =
            plan.consumers.keys.allSatisfy { $0 < consumer?.parallelism ?? 0 }
            && plan.outputStages.allSatisfy { consumer?.inputs.contains($0) == true }
        guard isKnown, isExchangeKnown else { throw .unknownRegion(plan.region) }
        if !plan.consumers.isEmpty { self.closeRuns() }
        let stores = stages.count > 1 || work.graph != nil
        var share = WorkerShare(attempts, plan, storing: stores ? self.prepared.outputs : nil)
        (share.batchBytesLimit, share.directive) = (self.prepared.batchBytesLimit, plan.directive)
        let producerCount = share.producerCount(threadCount: self.threadCount)
        let routes = plan.remoteConsumers.map { Links.Route(channel: $0, producerCount: producerCount) }
        share.routes = routes.map { ($0.channel, $0) }
        let worker = Worker(
            work: work,
            share: share,
            threads: SubtaskThreads(count: self.threadCount, name: Worker.threadName, isPinned: false),
            counters: { self.counters(of: $0) },
            report: self
        )
        let links = host.makeLinks(plan, producerCount > 0 ? routes : [], of: worker)
        let region = Region(plan: plan, attempts: attempts, worker: worker, links: links)
        self.state.withLock { $0.regions[plan.region] = region }
        self.manager.send(.opened(plan.region))
    }

    /// Releases the parts of earlier regions that are no longer needed.
    ///
    /// Subtasks that are still running have received all of their input.
    private func closeRuns() {
        let over = self.state.withLock { state in
            for region in state.regions.values { region.worker.stopServing() }
            let over = state.regions.filter(\.value.isOver)
            for (number, region) in over {
                state.regions[number] = nil
                for attempt in region.attempts {
                    (state.counters[attempt], state.reported[attempt], state.stored[attempt]) = (nil, nil, nil)
                }
            }
            return over.values
        }
        for region in over {
            region.worker.join()
            region.links.close()
        }
    }

    private func counters(of attempt: SubtaskAttempt) -> WorkerCounters {
        self.state.withLock { state in
            let counters = state.counters[attempt] ?? WorkerCounters()
            state.counters[attempt] = counters
            return counters
        }
    }

    private func begin<Host: RegionHost>(_ number: RegionNumber, by host: Host) throws(ExchangeError)
    where Host.Links == Links {
        guard let region = self.state.withLock({ $0.regions[number] }) else { throw .unknownRegion(number) }
        // A region that was cancelled earlier has already been started in order to report the cancellation.
        guard !region.worker.hasStarted else { return }
        host.connect(region.links)
        self.start(region, by: host)
    }

    /// Starts the subtasks of a region.
    ///
    /// Subtasks that have already been cancelled only report their cancellation.
    private func start<Host: RegionHost>(_ region: Region, by host: Host) where Host.Links == Links {
        do {
            try host.start(region.worker)
        } catch {
            let failure = JobFailure(.permanent, message: "\(error)")
            for attempt in region.attempts { self.report(.subtaskFailed(attempt, failure)) }
        }
    }

    private func cancel<Host: RegionHost>(_ attempts: Set<SubtaskAttempt>, by host: Host) where Host.Links == Links {
        for (_, region) in self.state.withLock({ $0.regions }).sorted(by: { $0.key < $1.key }) {
            let meant = region.attempts.filter { attempts.contains($0) }
            for attempt in meant { region.worker.cancel(attempt.subtask) }
            // Start a region that has not started yet, so that its subtasks report their cancellation.
            guard !meant.isEmpty, !region.worker.hasStarted else { continue }
            region.worker.stopServing()
            self.start(region, by: host)
        }
    }
}

// MARK: Reports from subtasks

extension WorkerRegions: WorkerReport {
    func report(_ input: BatchCoordinator.Input) {
        // The manager must have a subtask's final metrics before it learns that the subtask has finished.
        if case .subtaskFinished = input { self.sendMetrics() }
        self.manager.send(.report(input))
    }

    func willRead(_ split: SplitID, from offset: Int64, by attempt: SubtaskAttempt) {
        // Wait for guaranteed delivery only for splits that have crashed a worker before.
        guard self.state.withLock({ $0.watched.contains(split) }) else { return }
        self.manager.sendAndWait(.reading(split, from: offset))
    }

    func store(_ output: StoredOutput, of attempt: SubtaskAttempt) {
        self.state.withLock { state in
            state.stored[attempt] = WorkMetrics.sum(of: [state.stored[attempt] ?? WorkMetrics(), output.metrics])
            // Send under the lock, so that no later report repeats metrics that this output already includes.
            state.reported[attempt] = WorkMetrics()
            self.manager.send(.stored(output, by: attempt))
        }
    }

    func lose(_ output: ShuffleOutput.ID, _ failure: JobFailure) { self.manager.send(.lost(output, failure)) }

    func deliver(_ output: SubtaskOutput, of attempt: SubtaskAttempt) {
        self.manager.send(.output(attempt, SubtaskResult(output)))
    }

    func failure(_ error: EngineError) -> JobFailure { self.prepared.failure(error) }

    func split(_ id: SplitID) -> Split {
        guard let split = self.state.withLock({ $0.splits[id] }) else {
            preconditionFailure("splits are known before they are assigned")
        }
        return split
    }
}
