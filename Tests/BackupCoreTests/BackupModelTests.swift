import BackupCore
import CoreTypes
import SeedKit
import Testing

/// Runs three schedules against a model of the store and the bucket, in which each step is one request.
@Suite struct BackupModelTests {
    @Test func `retention keeps a backup to which a retained one refers`() throws {
        let reference = try #require(BackupSeries.reference(to: "backup-00000001/job-1"))
        let manifests = (1...4).map { "\(BackupSeries.folder(of: $0))/backup.json" }
        let series = BackupSeries(keys: manifests + ["backup-00000003/\(reference)"])

        #expect(series.obsolete(after: 4, keeping: 2).manifests == [manifests[1]])
        #expect(series.obsolete(after: 4, keeping: 1).manifests == manifests.dropLast())
    }

    private enum Request {
        case put(String)
        case list
        case remove(String)
    }

    private struct Node {
        var schedule: BackupSchedule
        var attempt: (status: BackupStatus, requests: [Request], hasFailed: Bool)?
        var frozenUntil: Int64 = 0
    }

    private struct World {
        static let interval: Int64 = 20_000
        static let strangers = ["notes", "backup-1/data", "backup-00000001x/data", "backup-00000001"]

        var random: SplitMix64
        let kept: Int
        var nodes: [Node] = []
        var now: Int64 = 0
        var store: (status: BackupStatus?, version: Int, leaseEnd: Int64) = (nil, 0, 0)
        var writes: [(status: BackupStatus, version: Int, lease: Int64)] = []
        var bucket: [String: Set<String>] = [:]
        var newest: [String: Int] = [:]
        var started: Set<String> = []

        init(seed: UInt64) {
            (self.random, self.kept) = (SplitMix64(seed: seed), 1 + Int(seed % 3))
            self.replaceCluster()
        }

        mutating func newNode() -> Node {
            Node(schedule: BackupSchedule(name: "\(self.random.next())", intervalMilliseconds: Self.interval))
        }

        mutating func replaceCluster() {
            (self.nodes, self.store, self.writes) = ((0..<3).map { _ in self.newNode() }, (nil, 0, 0), [])
        }

        mutating func run(steps: Int, faultPercent: Int) {
            for _ in 0..<steps {
                self.now += 100
                let index = self.random.next(in: 0..<3)
                let isFaulty = self.random.chance(percent: faultPercent)
                guard self.nodes[index].frozenUntil <= self.now else { continue }
                if isFaulty, self.nodes[index].attempt != nil, self.random.chance(percent: 50) {
                    if self.random.chance(percent: 30) { self.nodes[index] = self.newNode() }
                    self.nodes[index].frozenUntil = self.now + Int64(self.random.next(in: 0..<60_000))
                }
                switch self.random.next(in: 0..<3) {
                case 0: self.poll(index)
                case 1: self.work(index, fails: isFaulty)
                default: self.commit(isLost: isFaulty)
                }
            }
        }

        mutating func commit(isLost: Bool) {
            for write in self.writes.shuffled(using: &self.random) where write.version == self.store.version && !isLost
            {
                self.store = (write.status, write.version + 1, self.now + write.lease)
            }
            if !isLost || self.random.chance(percent: 50) { self.writes = [] }
        }

        mutating func poll(_ index: Int) {
            let isLeased = self.now < self.store.leaseEnd
            switch self.nodes[index].schedule.step(.read(self.store.status, isLeased: isLeased, now: self.now)) {
            case .write(let status, let lease): self.writes.append((status, self.store.version, lease))
            case .start(let status):
                let isNew = self.started.insert("\(status.series) \(status.attempt)").inserted
                #expect(isNew && self.nodes[index].attempt == nil)
                let folder = BackupSeries.folder(of: status.attempt)
                let requests: [Request] = [.put("\(folder)/data"), .put("\(folder)/backup.json"), .list]
                self.nodes[index].attempt = (status, requests, false)
            // The guarantees must hold even if an attempt never notices its cancellation.
            case .cancel, nil: break
            }
        }

        mutating func work(_ index: Int, fails: Bool) {
            guard var (status, requests, hasFailed) = self.nodes[index].attempt.take() else { return }
            guard !requests.isEmpty else {
                status.problem = hasFailed ? "refused" : nil
                let outcome = status.problem.map(BackupSchedule.Outcome.failed) ?? .complete(url: "", startedAt: 0)
                _ = self.nodes[index].schedule.step(.ended(outcome))
                return
            }
            var keys = self.bucket[status.series] ?? Set(Self.strangers)
            switch requests.removeFirst() {
            case .put(let key):
                if !fails || self.random.chance(percent: 50) { keys.insert(key) }
                if fails { (requests, hasFailed) = ([.list], true) }
            case _ where fails: (requests, hasFailed) = ([], true)
            case .remove(let key): keys.remove(key)
            case .list:
                let old = BackupSeries(keys: keys.sorted()).obsolete(after: status.attempt, keeping: self.kept)
                requests = (old.manifests + old.others).map(Request.remove)
            }
            (self.bucket[status.series], self.nodes[index].attempt) = (keys, (status, requests, hasFailed))
            let newest = BackupSeries(keys: keys.sorted()).complete.last ?? 0
            #expect(newest >= self.newest[status.series] ?? 0)
            #expect(newest == 0 || keys.contains("\(BackupSeries.folder(of: newest))/data"))
            #expect(keys.isSuperset(of: Self.strangers))
            self.newest[status.series] = newest
        }
    }

    @Test(arguments: Seeds.first(12))
    func `the newest backup stays intact under faults, and the schedule recovers`(seed: UInt64) throws {
        var world = World(seed: seed)
        world.run(steps: 8_000, faultPercent: 8)
        world.run(steps: 1_500, faultPercent: 0)
        let before = world.started.count

        world.run(steps: 2_000, faultPercent: 0)
        while world.store.status?.owner != nil { world.run(steps: 1, faultPercent: 0) }

        let status = try #require(world.store.status)
        #expect(status.failures > 0 && status.problem == nil)
        #expect((8...11).contains(world.started.count - before))
        #expect(world.bucket.values.map(\.count) == [2 * world.kept + World.strangers.count])
    }

    @Test(arguments: Seeds.first(3))
    func `a new cluster leaves the backups of a lost one unchanged`(seed: UInt64) throws {
        var world = World(seed: seed)
        world.run(steps: 2_000, faultPercent: 4)
        let (series, keys) = try #require(world.bucket.first)

        world.replaceCluster()
        world.run(steps: 2_000, faultPercent: 0)

        #expect(world.bucket[series] == keys && world.bucket.count == 2)
    }

    @Test func `a shorter interval takes effect before the longer one has elapsed`() {
        var status = BackupStatus(series: "s")
        status.intervalMilliseconds = 2_000
        var schedules = [1_000, 2_000].map { BackupSchedule(name: "n", intervalMilliseconds: $0) }

        let effects = (0..<2).map { schedules[$0].step(.read(status, isLeased: true, now: 0)) }

        #expect(effects.map { $0 != nil } == [true, false])
    }
}
