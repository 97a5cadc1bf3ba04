import CatalogCore
import ClusterCore
import Columns
import CoreTypes
import JobsCore
import SeedKit
import Testing

/// The two catalogs of a cluster, with the steps that its present and former leaders have sent.
private struct ModelCluster {
    var views = CatalogState()
    var jobs = JobCatalog()
    var sent: [ViewReconciler.Step] = []
    var present = (1...3).map { ReplicaID(node: $0) }
    var now: Int64 = 0
    var slotCount = 1
    var corrected: Set<String> = []
    private var index: UInt64 = 0

    @discardableResult
    mutating func apply(_ command: JobCommand) throws -> JobOutcome? {
        self.index += 1
        return JobOutcome(try self.jobs.apply(command.encoded, at: LogIndex(rawValue: self.index)))
    }

    mutating func create(_ name: String, isStreaming: Bool = true) throws {
        self.index += 1
        var view = StoredObject(.materializedView, name: name, Definition(text: "\(self.index)"))
        view.definition.traits = RowTraits()
        var generation = Generation(id: "g\(self.index)", script: "SELECT 1", definition: view.definition)
        (generation.isStreaming, generation.createdAt) = (isStreaming, self.now)
        generation.options.refreshMilliseconds = isStreaming ? nil : 10_000
        view.pending = generation
        try self.views.deploy(view, plannedIn: self.views)
    }

    mutating func alter(_ name: String) throws {
        self.index += 1
        guard var generation = self.views[.relation(name)]?.current else { return }
        generation.script = "SELECT \(self.index)"
        try self.views.apply(Deployment([.init(.relation(name), .alter(generation))]), plannedIn: self.views)
    }

    func steps(seeing jobs: JobCatalog? = nil) -> [ViewReconciler.Step] {
        var reconciler = ViewReconciler(catalog: self.views, jobs: jobs ?? self.jobs) { _, _ in "" }
        (reconciler.slotCount, reconciler.present, reconciler.corrected) = (
            self.slotCount, self.present, self.corrected
        )
        reconciler.members = (1...5).map { ReplicaID(node: $0) }
        for job in reconciler.jobs where !job.isRetired {
            reconciler.verdicts[job.generation] =
                job.state == .failed ? .failed("failure") : job.checkpoint.map { _ in .ready(ViewInput(entries: [:])) }
        }
        return reconciler.steps(at: self.now)
    }

    mutating func perform(_ step: ViewReconciler.Step) throws {
        self.index += 1
        switch step {
        case .submit(let program, _, _): try self.apply(.submit(program))
        case .change(let key, let change):
            self.views.apply(change, to: key, newID: "g\(self.index)", at: self.now) { _, _ in "" }
        case .retire(let job): try self.apply(.view(job, .retire))
        case .rewrite(let job, let script, let count):
            try self.apply(.view(job, .rewrite(script: Array(script.utf8), parallelism: count)))
        case .retry(let job, _): try self.apply(.view(job, .retry))
        case .release(let job): try self.apply(.view(job, .release))
        case .copy(var checkpoint, let node):
            checkpoint.holders = [node]
            try self.apply(.view(checkpoint.job, .copied(checkpoint)))
        }
    }

    mutating func run(_ job: GenerationJob, fails: Bool) throws {
        guard case .done(let epoch) = try self.apply(.begin(job.id)) else { return }
        if fails { try self.apply(.end(job.id, epoch: epoch, .failed, detail: "{}")) }
        let last = StreamCheckpoint(
            job: job.id,
            stream: "s",
            number: Int64(epoch),
            digest: epoch,
            holders: self.present
        )
        try self.apply(.checkpoint(job.id, epoch: epoch, last))
        if self.generations.contains(where: { $0.id == job.generation && !$0.isStreaming }) {
            try self.apply(.end(job.id, epoch: epoch, .finished, detail: ""))
        }
    }

    var generations: [Generation] {
        self.views.materializedViews.flatMap { [$0.current, $0.pending].compactMap(\.self) }
    }

    mutating func settle() throws {
        for _ in 0..<20 {
            for job in self.jobs.generationJobs where self.jobs[job.id]?.state == .submitted {
                try self.run(job, fails: false)
            }
            for step in self.steps() { try self.perform(step) }
        }
    }

    /// Whether every view that can be read has a checkpoint that the nodes retain.
    var keepsRows: Bool {
        let kept = self.jobs.generationJobs.filter { !$0.isRetired && $0.checkpoint != nil }
        return Set(kept.map(\.id)).isSubset(of: self.jobs.jobsWithState)
            && Set(self.views.materializedViews.compactMap(\.current?.id)).isSubset(of: kept.map(\.generation))
    }
}

struct ViewReconcilerTests {
    @Test(arguments: [false, true])
    func `a rebuild waits for that of its input, and fails with it`(inputFails: Bool) throws {
        var cluster = ModelCluster()
        for name in ["input", "reader"] { try cluster.create(name) }
        try cluster.settle()
        var next = ["new input", "new reader"].map {
            Generation(id: $0.replacing(" ", with: "-"), script: $0, definition: Definition(text: $0))
        }
        next[1].awaited = [next[0].id]
        let steps = zip(["input", "reader"], next).map { Deployment.Step(.relation($0), .rebuild($1)) }
        try cluster.views.apply(Deployment(steps), plannedIn: cluster.views)

        for step in cluster.steps() { try cluster.perform(step) }
        let started = cluster.jobs.generationJobs.filter { $0.generation.hasPrefix("new") }
        try cluster.run(started[0], fails: inputFails)
        try cluster.settle()

        let reader = try #require(cluster.views[.relation("reader")])
        #expect(started.map(\.generation) == ["new-input"] && reader.pending == nil)
        #expect((reader.current?.id == "new-reader") != inputFails && reader.current?.isOutdated == inputFails)
    }

    @Test func `a view over corrected input is rebuilt, with a pause after a failure`() throws {
        var cluster = ModelCluster()
        try cluster.create("v")
        try cluster.settle()
        cluster.corrected = Set(cluster.generations.map(\.id))

        for _ in 0..<2 { for step in cluster.steps() { try cluster.perform(step) } }
        try cluster.run(try #require(cluster.jobs.generationJobs.last), fails: true)
        try cluster.settle()
        #expect(Set(cluster.generations.map(\.id)) == cluster.corrected)
        cluster.now += 10_000
        try cluster.settle()

        #expect(cluster.generations.count == 1 && cluster.corrected.isDisjoint(with: cluster.generations.map(\.id)))
    }

    @Test(arguments: Seeds.first(20))
    func `views keep their rows and converge although steps are lost, repeated and delayed`(seed: UInt64) throws {
        var (cluster, random, outdated) = (ModelCluster(), SplitMix64(seed: seed), JobCatalog())

        for step in 0..<400 {
            cluster.now += 300
            let (name, jobs) = ("v\(random.next(in: 0..<3))", cluster.jobs.generationJobs)
            switch random.next(in: 0..<24) {
            case 0, 1: try cluster.create(name, isStreaming: random.chance(percent: 50))
            case 2 where random.chance(percent: 30): try cluster.views.drop([.relation(name)], cascades: true)
            case 3: outdated = cluster.jobs
            case 4: cluster.sent += cluster.steps(seeing: outdated)
            case 5: cluster.present = (1...4).map { ReplicaID(node: $0) }.filter { $0.node != step % 4 + 1 }
            case 6 where !jobs.isEmpty: try cluster.apply(.view(jobs[step % jobs.count].id, .refresh))
            case 7: try cluster.alter(name)
            case 8...11:
                if !jobs.isEmpty { try cluster.run(jobs[step % jobs.count], fails: random.chance(percent: 15)) }
            case 12...16:
                if !cluster.sent.isEmpty { try cluster.perform(cluster.sent[random.next(in: cluster.sent.indices)]) }
            default:
                let steps = cluster.steps()
                cluster.sent += steps
                for step in steps where random.chance(percent: 60) { try cluster.perform(step) }
            }
            try #require(cluster.keepsRows, "seed \(seed), step \(step)")
        }
        try cluster.settle()
        cluster.now += 5_000
        try cluster.settle()

        #expect(cluster.steps().isEmpty && cluster.keepsRows, "seed \(seed)")
        #expect(cluster.views.materializedViews.allSatisfy { $0.pending == nil }, "seed \(seed)")
        for generation in cluster.generations where generation.isStreaming {
            let job = cluster.jobs.generationJobs.first { $0.generation == generation.id }
            #expect(cluster.jobs[job?.id ?? 0]?.program.source == Array(generation.script.utf8), "seed \(seed)")
        }
        #expect(cluster.jobs.generationJobs.map(\.generation).sorted() == cluster.generations.map(\.id).sorted())
        #expect(
            cluster.jobs.generationJobs.allSatisfy { Set(cluster.present).isSubset(of: $0.checkpoint?.holders ?? []) }
        )
    }

    @Test func `a batch view outlasts a thousand later jobs and a snapshot`() throws {
        var cluster = ModelCluster()
        try cluster.create("v", isStreaming: false)
        try cluster.settle()

        for _ in 0...JobCatalog.jobsLimit {
            try cluster.apply(.submit(JobSubmission(name: "other.fl", source: [])))
            try cluster.apply(.cancel(cluster.jobs.jobs.last?.id ?? 0))
        }
        var restored = JobCatalog()
        _ = restored.restore(try #require(cluster.jobs.part(0))[...])

        #expect(cluster.jobs.jobs.count == JobCatalog.jobsLimit && cluster.keepsRows)
        #expect(restored.generationJobs.map(\.state) == [.finished])
        #expect(JobCatalog.generationJobs(from: restored.reply(JobCatalog.generationsQuery)) == restored.generationJobs)
    }

    @Test func `missed refreshes collapse into one and do not fill the history`() throws {
        var cluster = ModelCluster()
        try cluster.create("v", isStreaming: false)
        var counts: [Int] = []

        for _ in 0..<40 {
            try cluster.settle()
            counts.append(cluster.jobs.jobs.count)
            cluster.now += 1_000_000
        }

        #expect(counts == (1...40).map { min($0, 33) })
    }

    @Test func `a full cluster refuses a new view but replaces an existing one`() throws {
        var cluster = ModelCluster()
        for number in 0...SlotQueue.viewsPerSlot { try cluster.create("v\(number)") }
        try cluster.settle()
        let before = cluster.views[.relation("v0")]?.current

        try cluster.create("v0")
        cluster.now += 5_000
        try cluster.settle()

        #expect(cluster.generations.count == SlotQueue.viewsPerSlot)
        #expect(cluster.views[.relation("v0")]?.current != before)
    }

    @Test func `a view whose copies were on removed nodes gets a new job`() throws {
        var cluster = ModelCluster()
        try cluster.create("v", isStreaming: false)
        for step in cluster.steps() { try cluster.perform(step) }
        let (lost, present) = (cluster.jobs.generationJobs[0], exchange(&cluster.present, with: [ReplicaID(node: 9)]))
        try cluster.run(lost, fails: false)

        cluster.present = present
        try cluster.settle()

        #expect(cluster.keepsRows && cluster.jobs.generationJobs.map { $0.id > lost.id } == [true])
    }
}
