import ClusterCore
import CoreTypes
import Testing

@testable import DataCore

/// A model of voters with their own wall clocks, and of the true time, which no voter knows.
private struct ClockedCluster {
    var store = DataStore()
    var errors: [Int64]
    var down: Set<Int> = []
    var voters: [UInt32]?
    var usesClocks = true

    /// Whether the clocks are read only when the leader polls them, instead of at every step.
    var waitsForPolls = false
    private(set) var now: Int64 = 0
    private(set) var leader = 0
    private var time = TickPolicy()
    private var index: UInt64 = 0

    static let hour: Int64 = 3_600_000

    init(errors: [Int64]) { self.errors = errors }

    private func clock(of node: Int) -> Int64 { 1_800_000_000_000 + self.now + self.errors[node] }
    private var own: ClockReading { ClockReading(node: UInt32(self.leader), clock: self.clock(of: self.leader)) }

    var isCurrent: Bool { self.time.isCurrent(at: self.now) }

    private mutating func apply(_ command: [UInt8]) throws -> [UInt8] {
        self.index += 1
        return try self.store.apply(command, at: LogIndex(rawValue: self.index))
    }

    mutating func put(_ key: DataKey, milliseconds: Int64) throws {
        var batch = DataBatch()
        batch.clock = self.usesClocks ? self.own : nil
        _ = batch.add(DataCommand.transact(DataTransaction(operations: [.put(key, "1", milliseconds)])).encoded)
        _ = try self.apply(batch.encoded)
    }

    /// Runs the leader for `steps` steps of 100 ms.
    mutating func run(steps: Int) throws {
        for _ in 0..<steps {
            self.now += 100
            let isPolled = !self.waitsForPolls || self.time.beginPoll(at: self.now)
            for node in self.errors.indices where isPolled && !self.down.contains(node) {
                self.time.record(
                    clock: self.clock(of: node),
                    of: UInt32(node),
                    askedAt: self.now,
                    respondedAt: self.now
                )
            }
            let voters = TickPolicy.Voters(
                self.voters ?? self.errors.indices.map { UInt32($0) },
                own: self.own,
                usesClocks: self.usesClocks
            )
            guard let tick = self.time.inspect(at: self.store, isLeader: true, now: self.now, among: voters) else {
                continue
            }
            let outcome = DataOutcome(try self.apply(tick.encoded))
            self.time.ended(outcome)
        }
    }

    mutating func suspend(for milliseconds: Int64) { self.now += milliseconds }

    /// Makes `node` the leader after `milliseconds` without a leader.
    mutating func elect(_ node: Int, after milliseconds: Int64) {
        self.now += milliseconds
        (self.leader, self.time) = (node, TickPolicy())
    }

    mutating func restoreFromSnapshot() {
        var restored = DataStore()
        let buckets = self.store.buckets.indices.filter { !self.store.buckets[$0].shards.isEmpty }
        for number in [0] + buckets.map({ $0 + 1 }) {
            let isRestored = restored.restore((self.store.part(number) ?? [])[...])
            #expect(isRestored)
        }
        self.store = restored
    }
}

@Suite struct ClockTests {
    private static let hour = ClockedCluster.hour

    private static func started(errors: [Int64]) throws -> ClockedCluster {
        var cluster = ClockedCluster(errors: errors)
        try cluster.run(steps: 3)
        return cluster
    }

    @Test func `downtime counts towards a deadline, even if the node fails before starting it`() throws {
        var cluster = try Self.started(errors: [0])
        try cluster.put("a/short", milliseconds: 5_000)
        try cluster.put("a/long", milliseconds: 15_000)

        cluster.restoreFromSnapshot()
        cluster.elect(0, after: 10_000)
        try cluster.run(steps: 1)

        #expect(cluster.store["a/short"] == nil)
        #expect(cluster.store["a/long"] != nil)
    }

    @Test func `the drift of a former voter does not count when it returns`() throws {
        var cluster = try Self.started(errors: [0, 0])
        cluster.voters = [0]
        try cluster.put("a/x", milliseconds: 5_000)
        try cluster.run(steps: 3)

        (cluster.errors, cluster.voters) = ([0, 10_000], [1])
        cluster.elect(1, after: 0)
        try cluster.run(steps: 3)

        #expect(cluster.store["a/x"] != nil)
    }

    @Test func `a deadline passes while the leader is suspended before its next tick`() throws {
        var cluster = try Self.started(errors: [0])
        try cluster.put("a/x", milliseconds: 2_000)

        cluster.suspend(for: 2_500)
        try cluster.run(steps: 1)

        #expect(cluster.store["a/x"] == nil)
    }

    /// The other voters' clocks run 40 % faster than the leader's, and every step starts a deadline.
    @Test(arguments: [false, true])
    func `a tick adds no time that passed before the previous tick`(changesLeader: Bool) throws {
        var cluster = try Self.started(errors: [0, 0, 0])
        cluster.waitsForPolls = true
        try cluster.put("a/x", milliseconds: 50)
        try cluster.run(steps: 1)
        var last = (time: cluster.store.time, at: cluster.now)
        var excess = Int64.min

        for step in 1...40 {
            try cluster.put("a/x", milliseconds: 50)
            if changesLeader, step == 20 { cluster.elect(1, after: 0) }
            cluster.errors = [0, 40 * Int64(step), 40 * Int64(step)]
            try cluster.run(steps: 1)
            guard cluster.store.time > last.time else { continue }
            excess = max(excess, cluster.store.time - last.time - (cluster.now - last.at) * 14 / 10)
            last = (cluster.store.time, cluster.now)
        }

        #expect(excess <= 0)
        #expect(cluster.store.time >= 4_000)
    }

    @Test func `a pause of the leader is measured with new readings of the other clocks`() throws {
        var cluster = try Self.started(errors: [0, 0, 0])
        cluster.waitsForPolls = true
        try cluster.put("a/x", milliseconds: 4_000)
        try cluster.run(steps: 1)

        cluster.suspend(for: 4_000)
        cluster.down = [1, 2]
        try cluster.run(steps: 1)
        cluster.down = []
        try cluster.run(steps: 1)

        #expect(cluster.store["a/x"] == nil)
    }

    @Test func `a new leader is current only after its first tick`() throws {
        var cluster = try Self.started(errors: [0, 0, 0])
        cluster.elect(1, after: 10_000)

        try cluster.run(steps: 1)
        let before = cluster.isCurrent
        try cluster.run(steps: 2)

        #expect(!before)
        #expect(cluster.isCurrent)
    }

    @Test func `a new leader becomes current although deadlines keep passing`() throws {
        var cluster = try Self.started(errors: [0])
        for step in 1...100 { try cluster.put(DataKey(stringLiteral: "a/\(step)"), milliseconds: Int64(50 * step)) }
        cluster.elect(0, after: 1_000)

        try cluster.run(steps: 2)

        #expect(cluster.isCurrent)
    }

    @Test func `no entry expires early if a clock is set back and then corrected`() throws {
        var cluster = try Self.started(errors: [0])
        try cluster.put("a/x", milliseconds: 60_000)
        try cluster.run(steps: 1)

        cluster.errors[0] = -400_000 * Self.hour
        cluster.elect(0, after: 20_000)
        try cluster.run(steps: 10)
        cluster.errors[0] = 0
        try cluster.run(steps: 380)
        let before = cluster.store["a/x"]
        try cluster.run(steps: 12)

        #expect(before != nil)
        #expect(cluster.store["a/x"] == nil)
    }

    @Test func `a deadline keeps its remaining time across an upgrade`() throws {
        var cluster = ClockedCluster(errors: [0, 0, 0])
        cluster.usesClocks = false
        try cluster.put("a/x", milliseconds: 15_000)
        try cluster.run(steps: 103)
        let form = cluster.store.part(0)?.first

        cluster.usesClocks = true
        cluster.elect(1, after: Self.hour)
        try cluster.run(steps: 48)
        let before = cluster.store["a/x"]
        try cluster.run(steps: 5)

        #expect(form == 1)
        #expect(before != nil)
        #expect(cluster.store["a/x"] == nil)
    }

    @Test func `a restored directory does not repeat the versions of its original`() throws {
        var original = try Self.started(errors: [0])
        var restored = original
        for _ in 0..<1_000 { try original.put("a/x", milliseconds: Self.hour) }

        restored.elect(0, after: 1_000)
        try restored.run(steps: 1)

        #expect(restored.store.changes.newest > original.store.changes.newest)
    }

    /// All clocks have constant errors, and in half of the histories one of them also jumps.
    @Test(arguments: 0..<40 as Range<UInt64>)
    func `no entry expires early, and none late unless a clock jumps`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var cluster = try Self.started(errors: (0..<3).map { _ in Int64(random.next(in: 0..<48) - 24) * Self.hour })
        var ends: [DataKey: Int64] = [:]
        let jumps = seed.isMultiple(of: 2)

        for round in 0..<30 {
            let (key, span) = (DataKey(stringLiteral: "a/\(round)"), Int64(random.next(in: 1..<40_000)))
            try cluster.put(key, milliseconds: span)
            ends[key] = cluster.now + span
            try cluster.run(steps: random.next(in: 0..<20))
            if jumps, random.chance(percent: 30) { cluster.errors[0] += Int64(random.next(in: 0..<5) - 2) * Self.hour }
            if random.chance(percent: 20) { cluster.restoreFromSnapshot() }
            if random.chance(percent: 60) {
                let leader = random.next(in: 0..<3)
                cluster.down = random.chance(percent: 50) ? [(leader + 1) % 3] : []
                cluster.elect(leader, after: Int64(random.next(in: 0..<10_000)))
            }
            try cluster.run(steps: 3)

            let early = ends.filter { $0.value > cluster.now && cluster.store[$0.key] == nil }
            let late = ends.filter { $0.value + 500 < cluster.now && cluster.store[$0.key] != nil }
            #expect(early.isEmpty, "seed \(seed), round \(round)")
            #expect(jumps || late.isEmpty, "seed \(seed), round \(round)")
        }
    }
}
