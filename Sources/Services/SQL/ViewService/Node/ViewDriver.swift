internal import CatalogCore
internal import ClusterService
internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import Environment
internal import JobManagement
internal import JobsCore
internal import Platform
internal import QueryExecution
internal import SimulationSwitch
internal import Storage

/// The shell of ``ViewReconciler``, which gathers its inputs and performs its steps.
///
/// Isolation: one thread, which may block.
final class ViewDriver {
    private let link: JobsLink
    private let store: any CatalogStore
    private let manager: JobManager
    private let connectors: @Sendable ([String: String]) -> any ConnectorResolver
    private let log: @Sendable (String) -> Void
    private let manifests: ViewManifests
    private let clock = SystemMonotonicClock()
    private let releases = BackgroundSteps()
    private let copies = BackgroundSteps()
    private let captures: CaptureWatch

    private var known: (version: UInt64, catalog: CatalogState)?
    private var hasGroup = false

    /// Whether all nodes can run a capture whose tables take their own snapshots.
    private var canSeparateTables = false

    /// The recent scripts of each generation with their secrets, the newest last, which are needed to drop its slots.
    ///
    /// A secret may be dropped together with its view, and a slot stays at the old address of a table.
    private var versions: [String: [(script: String, secrets: [String: String])]] = [:]

    /// The number of those scripts, beyond which the second oldest is forgotten.
    private static let versionLimit = 4

    /// The time since which each delayed step has been due.
    private var dueSince: [ViewReconciler.Step: Duration] = [:]
    private var catchUpCounts: [UInt64: Int] = [:]

    /// For each replacement that is ready, the time and the old job's checkpoint at that time.
    private var handovers: [UInt64: (since: Duration, checkpoint: StreamCheckpoint)] = [:]
    private var sampledAt = Duration.zero
    private var restartCount = 0
    private(set) var samples: [ViewSample] = []

    /// Whether no view waits for a job, so that a change of the jobs can wait for the next regular round.
    private(set) var isSettled = false

    /// The interval between rounds without a change, which grows with their cost.
    private static let idleMilliseconds: (least: Int64, perView: Int64, most: Int64) = (1_000, 40, 3_000)
    private static let retryMilliseconds: Int64 = 100
    private static let sampleInterval = Duration.seconds(5)

    /// The time that a copy waits, because a new checkpoint or a returning node usually makes it unnecessary.
    private static let copyDelay = Duration.seconds(3)
    private static let retryDelay = Duration.milliseconds(RestartBudget.view.firstPause)

    /// The lag at which a replacement is asked to catch up again, which happens at most `catchUpLimit` times.
    private static let backlogMilliseconds: Int64 = 2_000
    private static let catchUpLimit = 3
    private static let handoverDelayLimit = Duration.seconds(1)

    /// The number of attempts to drop a job's replication slots, which span about a day.
    private static let releaseAttemptLimit = 3_000

    init(
        _ link: JobsLink,
        store: any CatalogStore,
        manager: JobManager,
        connectors: @escaping @Sendable ([String: String]) -> any ConnectorResolver,
        log: @escaping @Sendable (String) -> Void
    ) {
        (self.link, self.store, self.manager, self.connectors, self.log) = (link, store, manager, connectors, log)
        (self.manifests, self.captures) = (ViewManifests(link), CaptureWatch(store: store, connectors: connectors))
    }

    /// Performs the steps that are due, and returns the milliseconds until the next round, or nil to wait for a change.
    func round(catalogVersion version: UInt64, members: [ClusterMember]) -> Int64? {
        let ledger = self.manager.ledCatalog
        self.isSettled = false
        guard version != 0 || ledger?.generationJobs.isEmpty == false else { return nil }
        do {
            // A cluster that has never run a job has no leader that could reconcile.
            if !self.hasGroup { try self.link.makeGroup() }
            self.hasGroup = true
            let isChanged = self.known?.version != version
            let catalog = try self.known.flatMap { isChanged ? nil : $0.catalog } ?? self.readCatalog(version)
            guard let ledger else {
                self.samples = []
                return nil
            }
            return try self.reconcile(catalog, ledger, members, isChanged: isChanged)
        } catch {
            // A group has no leader, and the next round finds out which steps have taken effect.
            self.known = nil
            return Self.retryMilliseconds
        }
    }

    private func readCatalog(_ version: UInt64) throws -> CatalogState {
        let catalog = try self.store.latest()
        if catalog.version != self.known?.catalog.version {
            // Any node may have become the leader by the time that a generation is retired.
            if self.versions.count > 2 * JobCatalog.jobsLimit { self.versions = [:] }
            for generation in catalog.materializedViews.flatMap(\.liveGenerations) where generation.isStreaming {
                // A capture outlives the statement that drops its secret.
                var versions = self.versions[generation.id] ?? []
                if RestoredFault.slotOutlivesSecret.isActive { versions.removeAll() }
                let secrets = (versions.last?.secrets ?? [:]).merging(
                    catalog.secretParameters(for: Array(generation.script.utf8))
                ) { $1 }
                if versions.last?.script == generation.script { versions.removeLast() }
                if versions.count == Self.versionLimit { versions.remove(at: 1) }
                assert(versions.count < Self.versionLimit, "a generation keeps a bounded number of scripts")
                self.versions[generation.id] = versions + [(generation.script, secrets)]
            }
        }
        self.known = (version, catalog)
        return catalog
    }

    private func reconcile(
        _ catalog: CatalogState,
        _ ledger: JobCatalog,
        _ members: [ClusterMember],
        isChanged: Bool
    ) throws -> Int64? {
        var reconciler = ViewReconciler(catalog: catalog, jobs: ledger) { $0.script(freshness: $1) }
        let views = catalog.materializedViews
        reconciler.slotCount = self.manager.slotsForViews
        (reconciler.present, reconciler.members) = (members.workers.map(\.id), members.map(\.id))
        let jobs = Dictionary(reconciler.jobs.filter { !$0.isRetired }.map { ($0.generation, $0) }) { $1 }
        for view in views {
            guard let pending = view.pending, let job = jobs[pending.id].flatMap({ ledger[$0.id] }) else { continue }
            let old = view.current.flatMap { $0.isStreaming && pending.isStreaming ? jobs[$0.id] : nil }
            reconciler.verdicts[pending.id] = self.verdict(on: job, pending.options, replacing: old, reconciler.present)
        }
        try self.examineCaptures(for: &reconciler, jobs, ledger)
        let doubted = Set(self.samples.filter { $0.doubt != nil }.compactMap(\.job))
        reconciler.corrected = Set(
            jobs.filter { doubted.contains($1.id) || ledger[$1.id]?.programFailure?.fault == .needsSnapshot }.keys
        )
        let now = SystemWallClock().millisecondsSince1970
        var steps = reconciler.steps(at: now)
        if !steps.isEmpty, !isChanged {
            reconciler.catalog = try self.readCatalog(self.known?.version ?? 0)
            steps = reconciler.steps(at: now)
        }
        let due = Set(steps)
        self.dueSince = self.dueSince.filter { due.contains($0.key) }
        for step in steps { try self.perform(step, reconciler.catalog, ledger) }
        let restartCount = jobs.values.reduce(0) { $0 + Int(ledger[$1.id]?.restarts.count ?? 0) }
        if exchange(&self.restartCount, with: restartCount) != restartCount || isChanged
            || self.clock.now - self.sampledAt >= Self.sampleInterval
        {
            self.sampledAt = self.clock.now
            self.samples = self.sample(views, jobs, ledger, reconciler.present)
            self.manifests.keepOnly(jobs.values)
            self.handovers = self.handovers.filter { ledger[$0.key] != nil }
            self.catchUpCounts = self.catchUpCounts.filter { ledger[$0.key] != nil }
        }
        guard !views.isEmpty || !reconciler.jobs.isEmpty else { return nil }
        guard reconciler.slotCount != nil else { return Self.retryMilliseconds }
        self.isSettled = steps.isEmpty && views.allSatisfy { $0.pending == nil }
        let waits = views.compactMap { $0.current?.refreshDueAt }.map { $0 - now }.filter { $0 > 0 }
        let (least, perView, most) = Self.idleMilliseconds
        return (waits + [self.isSettled ? min(max(Int64(views.count) * perView, least), most) : least]).min()
    }

    private func examineCaptures(
        for reconciler: inout ViewReconciler,
        _ jobs: [String: GenerationJob],
        _ ledger: JobCatalog
    ) throws {
        let catalog: CatalogState = reconciler.catalog
        if !self.canSeparateTables, !catalog.captureNames.isEmpty {
            self.canSeparateTables = try self.link.supportsNamedLookups()
        }
        if self.canSeparateTables { reconciler.tables = [:] }
        for capture in catalog.materializedViews where capture.isCapture {
            guard let current = capture.current, let job = jobs[current.id], let entry = ledger[job.id] else {
                continue
            }
            let (name, last) = (
                capture.key.name, job.checkpoint.flatMap { try? self.manifests.read($0, reconciler.present) }
            )
            reconciler.troubles[name] = self.captures.examine(capture, entry, doubt: last?.doubt, in: catalog)
            reconciler.tables?[name] = CaptureWatch.report(on: current, last)
        }
    }

    private func sample(
        _ views: [StoredObject],
        _ jobs: [String: GenerationJob],
        _ ledger: JobCatalog,
        _ present: [ReplicaID]
    ) -> [ViewSample] {
        let managers = Set(
            jobs.values.compactMap { ledger[$0.id] }.filter { $0.state == .running }.compactMap(\.manager)
        )
        let reports = Dictionary(managers.intersection(present).map { ($0, self.link.health(ofJobsOn: $0)) }) { $1 }
        let now = SystemWallClock().millisecondsSince1970
        let samples = views.map { view in
            var sample = self.manifests.sample(of: view, in: self.known?.catalog, jobs, present)
            let health = sample.job.flatMap { ledger[$0] }.map { job in
                job.health(reported: job.manager.flatMap { reports[$0]?[job.id] }, now: now)
            }
            sample.add(health ?? .unreported, freshness: view.freshness, now: now)
            return sample
        }
        return zip(views, samples).filter { !$0.0.isCapture }.map { view, sample in
            var sample = sample
            for capture in samples where capture.name == view.current?.capture?.name { sample.follow(capture: capture) }
            return sample
        }
    }

    private func verdict(
        on job: JobCatalog.Job,
        _ options: ViewOptions,
        replacing old: GenerationJob?,
        _ present: [ReplicaID]
    ) -> ViewReconciler.Verdict? {
        if let failure = job.failure { return .failed(failure) }
        guard let checkpoint = job.checkpoints.first, let new = try? self.manifests.read(checkpoint, present),
            new.isReady
        else {
            return RestartBudget.view.repeatedFailure(in: job.restarts).map { .failed($0.reason) }
        }
        if let error = new.rowError { return .failed(error) }
        let ready = ViewReconciler.Verdict.ready(new.manifest.viewInput)
        guard let last = old?.checkpoint else { return ready }
        if !options.allowsPartial {
            guard let before = try? self.manifests.read(last, present) else { return nil }
            if let loss = new.lostInput(since: before) {
                return .failed(
                    "the new rows would be incomplete, because \(loss); to accept that, set allow_partial = true"
                )
            }
        }
        guard new.token >= job.program.refreshToken else { return nil }
        // The old job keeps the view fresh while the new one reads the input that has arrived during a long build.
        guard new.manifest.createdAt - (new.coveredAt ?? 0) > Self.backlogMilliseconds else {
            return self.mayHandOver(from: last, to: job.id) ? ready : nil
        }
        guard self.catchUpCounts[job.id, default: 0] < Self.catchUpLimit else { return ready }
        self.catchUpCounts[job.id, default: 0] += 1
        _ = try? self.link.perform(.view(job.id, .refresh))
        return nil
    }

    /// Waits briefly for the old job's next checkpoint, which readers serve until the new job has overtaken it.
    private func mayHandOver(from last: StreamCheckpoint, to job: UInt64) -> Bool {
        let start = self.handovers[job] ?? (since: self.clock.now, checkpoint: last)
        self.handovers[job] = start
        return last.number != start.checkpoint.number || self.clock.now - start.since >= Self.handoverDelayLimit
    }

    private func perform(_ step: ViewReconciler.Step, _ catalog: CatalogState, _ ledger: JobCatalog) throws {
        let now = SystemWallClock().millisecondsSince1970
        switch step {
        case .submit(var program, let key, let generation):
            // A restore can bring views into a cluster that still has older nodes.
            let hasRules = ViewJob(script: program.source)?.rules.isEmpty == false
            guard try hasRules ? self.link.supportsLayers() : self.link.supportsViews() else { return }
            program.submittedAt = now
            let hasCapacity = ledger.jobs.count { !$0.state.isTerminal || $0.program.holdsView } < JobCatalog.jobsLimit
            if program.isAcceptable, hasCapacity {
                try self.link.perform(.submit(program))
                return
            }
            let message =
                hasCapacity
                ? "its definition and those that it uses exceed \(JobSubmission.sourceBytesLimit >> 20) MiB"
                : "the cluster has reached its limit of \(JobCatalog.jobsLimit) views and unfinished jobs"
            try self.perform(.change(key, .fail(generation, code: "limit-exceeded", message: message)), catalog, ledger)
        case .change(let key, let change):
            let id = Generation.randomID()
            try self.store.update { $0.apply(change, to: key, newID: id, at: now) { $0.script(freshness: $1) } }
        case .retire(let job): try self.link.perform(.view(job, .retire))
        case .rewrite(let job, let script, let parallelism):
            try self.link.perform(.view(job, .rewrite(script: Array(script.utf8), parallelism: parallelism)))
        case .retry(let job, _):
            guard ledger[job]?.state == .failed, self.hasWaited(step, Self.retryDelay) else { return }
            try self.link.perform(.view(job, .retry))
        case .release(let id):
            guard let job = ledger.generationJobs.first(where: { $0.id == id }), let program = ledger[id]?.program
            else { return }
            self.release(job, program, catalog)
        case .copy(let checkpoint, let node):
            guard self.hasWaited(step, Self.copyDelay) else { return }
            self.copies.start(checkpoint.job) { [link] _ in try link.copy(checkpoint, to: node) }
        }
    }

    private func hasWaited(_ step: ViewReconciler.Step, _ delay: Duration) -> Bool {
        let since = self.dueSince[step] ?? self.clock.now
        self.dueSince[step] = since
        return self.clock.now - since >= delay
    }

    private func release(_ job: GenerationJob, _ program: JobSubmission, _ catalog: CatalogState) {
        let versions = self.versions[job.generation] ?? []
        let parameters = (versions.last?.secrets ?? [:]).merging(catalog.secretParameters(for: program.source)) { $1 }
        let earlier = versions.filter { $0.secrets != parameters || !$0.script.utf8.elementsEqual(program.source) }
        self.releases.start(job.id) { [link, log, connectors] attempt in
            func release(_ script: [UInt8], _ secrets: [String: String]) throws {
                try QuerySession.releaseSources(
                    of: script,
                    owner: job.generation,
                    parameters: secrets,
                    connectors: connectors(secrets)
                )
            }
            do {
                // Only a batch job finishes, and it reserves nothing.
                if job.state != .finished { try release(program.source, parameters) }
            } catch {
                // The first attempts may find that the worker has not exited yet.
                if attempt % 100 == 5 || attempt == Self.releaseAttemptLimit {
                    log("warning: cannot clean up after \(program.name): \(error); see weir postgres slots")
                }
                if attempt < Self.releaseAttemptLimit { throw error }
            }
            // An earlier address is often gone for good, so it is tried only once.
            for (script, secrets) in earlier {
                do {
                    try release(Array(script.utf8), secrets)
                } catch {
                    log(
                        "warning: a slot of \(program.name) may remain at an earlier address: \(error); see weir postgres slots"
                    )
                }
            }
            try link.perform(.view(job.id, .release))
        }
    }
}
