package import CatalogCore
package import ClusterService
package import ConnectorKit
package import DataCore
package import DataService
internal import Environment
package import JobManagement
package import JobsCore
internal import Locks
internal import Platform

/// A node's part in materialized views: it notifies its readers of changes, and reconciles while it leads the jobs.
///
/// Isolation: any thread.
package final class ViewNodeService: NodeService, DataFollower {
    /// The requests of readers, in addition to those of `JobsLink`.
    enum Request: UInt8 {
        /// Waits until the number of changes differs from the given one, and returns it.
        case watch
        /// Reports the values of ``readerMetrics``.
        case report
        /// Waits until one of the given jobs has a newer checkpoint; the value differs from the requests of the store.
        case watchJobs = 0xA0
    }

    private struct State {
        var changeCount: UInt64 = 1
        var watcher: (@Sendable ([UInt8]) -> Void)?
        var jobWatchers = JobWatchers()
        var catalogVersion: UInt64 = 0
        var members: [ClusterMember] = []
        var samples: [ViewSample] = []
        var readerValues: [Int64] = []
        var isSettled = false
        var isStopped = false
    }

    private static let readerMetrics: [(name: String, help: String, kind: NodeMetrics.Kind)] = [
        ("view_snapshot_bytes", "The memory of the snapshots of views on this node.", .gauge),
        ("view_subscriptions", "The open subscriptions on this node.", .gauge),
        ("view_evictions_total", "The snapshots that this node has dropped to make room.", .counter),
    ]

    private static let headKey = DataKey(CatalogRows.space, CatalogRows.headKey.utf8)

    /// The minimum time between two rounds, which grows with the number of views to bound their cost.
    private static let spacingMilliseconds: Int64 = 10

    private let node: ClusterNode
    private let data: any DataLog
    private let jobs: JobManager
    private let catalog: any CatalogStore
    private let manifests = Mutex<ViewManifests?>(nil)
    private let state = Mutex(State())
    private let wakeup = Wakeup()
    private let thread = Mutex<PinnedThreads?>(nil)

    package init(
        node: ClusterNode,
        data: any DataLog,
        catalog: any CatalogStore,
        jobs: JobManager,
        connectors: @escaping @Sendable (_ parameters: [String: String]) -> any ConnectorResolver
    ) throws {
        (self.node, self.data, self.catalog, self.jobs) = (node, data, catalog, jobs)
        let link = JobsLink(node) { [weak self] in self?.state.withLock { !$0.isStopped } ?? false }
        self.manifests.withLock { $0 = ViewManifests(link) }
        try self.thread.withLock { thread in
            thread = try PinnedThreads(count: 1, name: "weir-views", isPinned: false) { _ in
                self.run(ViewDriver(link, store: catalog, manager: jobs, connectors: connectors, log: node.note))
            }
        }
        jobs.observe { [weak self] in self?.noteChange(isOfJobs: true) }
        data.add(self)
        node.post { $0.attach(self, observing: nil, receiving: nil) }
    }

    private func run(_ driver: ViewDriver) {
        let spacing = Wakeup()
        while let (version, members) = self.state.withLock({ $0.isStopped ? nil : ($0.catalogVersion, $0.members) }) {
            self.state.withLock { $0.isSettled = false }
            let pause = driver.round(catalogVersion: version, members: members)
            let (samples, isSettled) = (driver.samples, driver.isSettled)
            self.state.withLock { ($0.samples, $0.isSettled) = (samples, isSettled) }
            spacing.wait(milliseconds: Self.spacingMilliseconds + Int64(samples.count) / 2)
            if let pause { self.wakeup.wait(milliseconds: pause) } else { self.wakeup.wait() }
        }
    }

    package func stop() {
        self.state.withLock { ($0.isStopped, $0.watcher) = (true, nil) }
        self.data.remove(self)
        self.wakeup.signal()
        self.thread.withLock { $0 = nil }
    }

    /// Returns the warnings about views that belong to the health of their jobs, and may block on other nodes.
    package func warnings(of jobs: [JobCatalog.Job]) -> [UInt64: [HealthWarning]] {
        guard let catalog = try? self.catalog.cached(), let manifests = self.manifests.withLock({ $0 }) else {
            return [:]
        }
        let generations = Dictionary(jobs.compactMap(GenerationJob.init).map { ($0.generation, $0) }) { $1 }
        let present = self.state.withLock { $0.members }.workers.map(\.id)
        var found: [UInt64: [HealthWarning]] = [:]
        for view in catalog.materializedViews {
            guard let generation = view.current ?? view.pending, let job = generations[generation.id] else { continue }
            let checkpoint = generation.isStreaming ? job.checkpoint.flatMap { try? manifests.read($0, present) } : nil
            found[job.id] = view.warnings(in: catalog, checkpoint, now: SystemWallClock().millisecondsSince1970)
        }
        manifests.keepOnly(generations.values)
        return found
    }

    // MARK: Changes

    private func noteChange(isOfJobs: Bool = false) {
        let (watcher, count, isSettled) = self.state.withLock { state in
            state.changeCount += 1
            return (state.watcher.take(), state.changeCount, state.isSettled)
        }
        watcher?(Array("\(count)".utf8))
        self.answerJobWatchers()
        if !isOfJobs || !isSettled { self.wakeup.signal() }
    }

    private func answerJobWatchers() {
        guard self.state.withLock({ !$0.jobWatchers.isEmpty }) else { return }
        let (catalog, now) = (self.jobs.replicatedCatalog, SystemMonotonicClock().now)
        for respond in self.state.withLock({ $0.jobWatchers.takeDue(in: catalog, at: now) }) { respond([]) }
    }

    /// Serves a worker's request to wait for a checkpoint without blocking, or returns false for any other request.
    package func serveWorker(_ request: [UInt8], respond: @escaping @Sendable ([UInt8]) -> Void) -> Bool {
        guard request.first == Request.watchJobs.rawValue else { return false }
        self.state.withLock {
            $0.jobWatchers.add(request.dropFirst(), at: SystemMonotonicClock().now, respond: respond)
        }
        self.answerJobWatchers()
        return true
    }

    package func changed(_ store: DataStore, _ places: DataPlaces) {
        let version = Self.headKey.flatMap { store[$0] }?.version ?? 0
        if self.state.withLock({ exchange(&$0.catalogVersion, with: version) }) != version { self.noteChange() }
    }

    package func changed(_ members: [ClusterMember]) {
        self.state.withLock { $0.members = members }
        self.noteChange()
    }

    // MARK: Readers

    /// Serves a request of this node's ``ViewReaders`` without blocking.
    package func serve(_ request: [UInt8], respond: @escaping @Sendable ([UInt8]) -> Void) {
        guard let kind = request.first.flatMap(Request.init) else {
            return JobsLink.serve(request, on: self.node, respond: respond)
        }
        let text = String(decoding: request.dropFirst(), as: UTF8.self)
        let count = self.state.withLock { state -> UInt64? in
            if kind == .report { state.readerValues = text.split(separator: " ").compactMap { Int64($0) } }
            guard kind == .watch, UInt64(text) == state.changeCount else { return state.changeCount }
            // An earlier watcher belongs to a process that has ended.
            state.watcher = respond
            return nil
        }
        if let count { respond(Array("\(count)".utf8)) }
    }

    package func count(into metrics: inout NodeMetrics) {
        let (samples, values) = self.state.withLock { ($0.samples, $0.readerValues) }
        for (metric, value) in zip(Self.readerMetrics, values) {
            metrics.add(metric.name, metric.help, metric.kind, [("", value)])
        }
        func series(_ value: (ViewSample) -> Int64?) -> [(labels: String, value: Int64)] {
            samples.compactMap { sample in value(sample).map { (NodeMetrics.labels([("view", sample.name)]), $0) } }
        }
        let states = samples.map { sample in
            let job = sample.job.map { JobName.text(of: $0) } ?? ""
            return (NodeMetrics.labels([("view", sample.name), ("state", sample.state.rawValue), ("id", job)]), 1)
        }
        metrics.add("view_state", "The state and the job of each materialized view.", .gauge, states)
        let health = samples.flatMap { sample in
            JobHealth.Status.allCases.map { status -> (String, Int) in
                (
                    NodeMetrics.labels([("view", sample.name), ("status", status.rawValue)]),
                    status == sample.health.status ? 1 : 0
                )
            }
        }
        metrics.add("view_health", "1 for the current health status of a view, and 0 for the others.", .gauge, health)
        let now = SystemWallClock().millisecondsSince1970
        let ages = series { $0.checkpointAt.map { max(0, now - $0) / 1_000 } }
        metrics.add("view_checkpoint_age_seconds", "The time since a view was last known to be current.", .gauge, ages)
        metrics.add("view_rows", "The number of rows in a materialized view.", .gauge, series(\.rowCount))
        metrics.add(
            "view_bytes",
            "The size of a materialized view, which max_size limits.",
            .gauge,
            series(\.byteCount)
        )
    }
}
