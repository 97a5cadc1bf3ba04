import Engine
import FluentSyntax
import Testing

@testable import EventualCore

/// Replication scenarios on simulated nodes, one per test.
@Suite struct ReplicationTests {
    private let map = EventualCollection(.map, "map")
    private let single = EventualCollection(.map, "single", replication: 1)
    private let key: [UInt8] = [1]

    private func put(_ byte: UInt8, ttl: Int64? = nil) -> EventualChange { .put([byte], milliseconds: ttl) }

    private func keys(_ count: Int) -> [[UInt8]] { (0..<count).map { Array("key \($0)".utf8) } }

    /// The owner of ``key`` in ``single``, and another node.
    private func roles(in cluster: SimulatedCluster) -> (owner: UInt32, other: UInt32) {
        let owner = cluster[1].replica.placement.owners(of: HashedKey(self.key).bucket, replication: 1).first ?? 0
        return (owner, owner == 1 ? 2 : 1)
    }

    /// Runs `body` while a node is cut off, and one second more after the network has healed.
    private func partition(
        _ cluster: inout SimulatedCluster,
        _ node: UInt32,
        _ body: (inout SimulatedCluster) throws -> Void
    ) rethrows {
        cluster.run(milliseconds: 400)
        cluster.isolate(node)
        try body(&cluster)
        cluster.run(milliseconds: 2_400)
        cluster.cuts = []
        cluster.run(milliseconds: 1_000)
    }

    // MARK: Conflicts

    @Test func `a remove does not erase a put that it has not seen, even one with an older clock`() throws {
        var cluster = SimulatedCluster(nodeCount: 3)
        try cluster.write(self.put(1), self.key, self.map, on: 1)

        try self.partition(&cluster, 3) { cluster in
            try cluster.write(self.put(2), self.key, self.map, on: 3)
            cluster.run(milliseconds: 100)
            try cluster.write(self.put(3), self.key, self.map, on: 1)
            try cluster.write(.remove, self.key, self.map, on: 1)
        }

        #expect(try cluster.readEverywhere(self.key, self.map) == [.bytes([2])])
    }

    @Test func `the later of two concurrent puts is read`() throws {
        var cluster = SimulatedCluster(nodeCount: 3)

        try self.partition(&cluster, 3) { cluster in
            try cluster.write(self.put(1), self.key, self.map, on: 3)
            cluster.run(milliseconds: 100)
            try cluster.write(self.put(2), self.key, self.map, on: 1)
        }

        #expect(try cluster.readEverywhere(self.key, self.map) == [.bytes([2])])
    }

    @Test func `a put overwrites one from a node whose clock is an hour ahead`() throws {
        var cluster = SimulatedCluster(nodeCount: 2)
        cluster[1].wallOffset = 3_600_000
        try cluster.write(self.put(1), self.key, self.map, on: 1)
        cluster.run(milliseconds: 100)

        try cluster.write(self.put(2), self.key, self.map, on: 2)
        cluster.run(milliseconds: 100)

        #expect(try cluster.readEverywhere(self.key, self.map) == [.bytes([2])])
    }

    @Test func `concurrent removes subtract once, and keep the increments that they have not seen`() throws {
        var cluster = SimulatedCluster(nodeCount: 3)
        try cluster.write(.increment(10), self.key, self.map, on: 3)

        try self.partition(&cluster, 3) { cluster in
            try cluster.write(.remove, self.key, self.map, on: 1)
            try cluster.write(.remove, self.key, self.map, on: 2)
            try cluster.write(.increment(-3), self.key, self.map, on: 3)
        }

        #expect(try cluster.readEverywhere(self.key, self.map) == [.count(-3)])
    }

    // MARK: Removal and restarts

    @Test func `a node that was down for a day resurrects no keys, and removed keys use no memory`() throws {
        var cluster = SimulatedCluster(nodeCount: 3)
        for (index, key) in self.keys(40).enumerated() {
            try cluster.write(index < 20 ? self.put(1) : .increment(1), key, self.map, on: 3)
        }
        cluster.run(milliseconds: 400)
        cluster.crash(3)
        for key in self.keys(40) { try cluster.write(.remove, key, self.map, on: 1) }
        cluster.time += 86_400_000
        cluster.run(milliseconds: 400)

        cluster.restart(3)
        cluster.run(milliseconds: 1_000)

        #expect(cluster.numbers.map { cluster[$0].replica.entryCount } == [0, 0, 0])
        #expect(cluster.numbers.map { cluster[$0].replica.byteCount } == [0, 0, 0])
    }

    @Test func `restarts lose no count and add no state`() throws {
        var cluster = SimulatedCluster(nodeCount: 2)
        var sizes: Set<Int> = []

        for _ in 0..<20 {
            for node in cluster.numbers { try cluster.write(.increment(1), self.key, self.map, on: node) }
            cluster.run(milliseconds: 500)
            sizes.insert(cluster[1].replica.byteCount)
            for node in cluster.numbers { cluster.crash(node) }
            for node in cluster.numbers { cluster.restart(node) }
        }

        #expect(try cluster.readEverywhere(self.key, self.map) == [.count(40)])
        #expect(sizes.count == 1)
    }

    @Test(arguments: [true, false])
    func `a node whose disk was emptied or restored from an older copy loses no count`(isEmptied: Bool) throws {
        var cluster = SimulatedCluster(nodeCount: 2)
        try cluster.write(.increment(1), self.key, self.map, on: 1)
        cluster.run(milliseconds: 100)
        let copy = cluster[1].disk
        try cluster.write(.increment(10), self.key, self.map, on: 1)
        cluster.run(milliseconds: 100)

        cluster[1].disk = isEmptied ? [] : copy
        cluster.restart(1)
        cluster[1].inputs.append(.members(EventualMembers(replicas: [1, 2])))
        cluster.run(milliseconds: 600)
        try cluster.write(.increment(100), self.key, self.map, on: 1)
        cluster.run(milliseconds: 100)

        #expect(try cluster.readEverywhere(self.key, self.map) == [.count(111)])
        #expect(cluster.warnings.count == (isEmptied ? 0 : 1))
    }

    @Test func `the count of a node that has left remains`() throws {
        var cluster = SimulatedCluster(nodeCount: 3)
        try cluster.write(.increment(5), self.key, self.map, on: 3)
        cluster.run(milliseconds: 100)

        cluster.crash(3)
        for node in cluster.numbers { cluster[node].inputs.append(.members(EventualMembers(replicas: [1, 2]))) }
        cluster.time += 86_400_000
        cluster.run(milliseconds: 400)

        #expect(try cluster.read(self.key, self.map, on: 1) == .count(5))
    }

    @Test(arguments: [-3_600_000, 3_600_000] as [Int64])
    func `an entry expires on time although its writer's clock is an hour off`(offset: Int64) throws {
        var cluster = SimulatedCluster(nodeCount: 2)
        (cluster[1].wallOffset, cluster[1].clockOffset) = (offset, 3_600_000 + offset)
        try cluster.write(self.put(1, ttl: 1_000), self.key, self.map, on: 1)

        cluster.run(milliseconds: 900)
        let before = try cluster.readEverywhere(self.key, self.map)
        cluster.run(milliseconds: 500)

        #expect(before == [.bytes([1])])
        #expect(cluster.numbers.map { cluster[$0].replica.entryCount } == [0, 0])
    }

    // MARK: Placement

    @Test func `each key is stored on as many nodes as the replication factor specifies`() throws {
        var cluster = SimulatedCluster(nodeCount: 5)
        let double = EventualCollection(.map, "double", replication: 2)
        for key in self.keys(200) { _ = cluster.submit(.write(key, self.put(1), isChecked: false), double, on: 1) }
        cluster.run(milliseconds: 1_500)

        cluster.time += 3_600_000
        cluster.run(milliseconds: 400)

        let counts = cluster.numbers.map { cluster[$0].replica.entryCount }
        #expect(counts.reduce(0, +) == 400)
        #expect(counts.allSatisfy { (50...110).contains($0) })
        #expect(try cluster.request(.scan(prefix: []), double, on: 2).count == 200)
    }

    @Test func `a node that reaches no replica accepts a write, refuses a read, and hands the write over later`() throws
    {
        var cluster = SimulatedCluster(nodeCount: 3)
        let (owner, other) = self.roles(in: cluster)
        var failure: EvaluationError.Code?

        try self.partition(&cluster, other) { cluster in
            try cluster.write(self.put(1), self.key, self.single, on: other)
            do { _ = try cluster.read(self.key, self.single, on: other) } catch {
                failure = error as? EvaluationError.Code
            }
            cluster.crash(other)
            cluster.restart(other)
        }

        #expect(failure?.name == "unavailable")
        #expect(try cluster.read(self.key, self.single, on: owner) == .bytes([1]))
    }

    @Test func `a remove on a node that does not store the key erases what the replica has`() throws {
        var cluster = SimulatedCluster(nodeCount: 3)
        let (owner, other) = self.roles(in: cluster)
        try cluster.write(self.put(1), self.key, self.single, on: owner)

        try cluster.write(.remove, self.key, self.single, on: other)
        let own = try cluster.read(self.key, self.single, on: other)
        cluster.run(milliseconds: 100)

        #expect(own == nil)
        #expect(try cluster.readEverywhere(self.key, self.single) == [nil])
    }

    @Test func `a node that is cut off removes its own earlier put of a key that it does not store`() throws {
        var cluster = SimulatedCluster(nodeCount: 3)
        let other = self.roles(in: cluster).other
        try cluster.write(self.put(1), self.key, self.single, on: other)

        try self.partition(&cluster, other) { try $0.write(.remove, self.key, self.single, on: other) }

        #expect(try cluster.readEverywhere(self.key, self.single) == [nil])
    }

    @Test func `committed writes to a key of another node keep their order although replies are reordered`() throws {
        var cluster = SimulatedCluster(nodeCount: 3)
        let other = self.roles(in: cluster).other
        (cluster.delayTicks, cluster.lossPercent) = (10, 30)

        for byte in 1...20 as ClosedRange<UInt8> {
            _ = cluster.submit(.write(self.key, self.put(byte), isChecked: false), self.single, on: other)
            cluster.tick()
        }
        cluster.lossPercent = 0
        cluster.run(milliseconds: 3_000)

        #expect(try cluster.readEverywhere(self.key, self.single) == [.bytes([20])])
    }

    @Test func `a watcher is notified about keys that its node does not store`() throws {
        var cluster = SimulatedCluster(nodeCount: 3)
        let (owner, other) = self.roles(in: cluster)
        let index = cluster.open(self.single, on: other)
        let start = cluster[other].replica.changes(of: index, after: nil, now: 0).position

        for change in [self.put(1), .remove] {
            try cluster.write(change, self.key, self.single, on: owner)
            cluster.run(milliseconds: 600)
        }

        let rows = cluster[other].replica.changes(of: index, after: start, now: cluster.time).rows
        #expect(rows?.map(\.value) == [.bytes([1]), nil])
    }

    // MARK: Traffic

    private func traffic(entryCount: Int) throws -> (idle: Int, repair: Int) {
        var cluster = SimulatedCluster(nodeCount: 2)
        let value = EventualChange.put(Array(repeating: 7, count: 100), milliseconds: nil)
        for key in self.keys(entryCount) { try cluster.write(value, key, self.map, on: 1) }
        cluster.run(milliseconds: 600)
        let start = cluster.sentBytes
        cluster.run(milliseconds: 1_000)
        let idle = cluster.sentBytes - start
        try self.partition(&cluster, 1) { cluster in
            for key in self.keys(10) { try cluster.write(self.put(2), key, self.map, on: 1) }
        }
        #expect(try cluster.readEverywhere(self.keys(1)[0], self.map) == [.bytes([2])])
        return (idle, cluster.sentBytes - start - idle)
    }

    @Test func `traffic grows with the amount of change and not with the amount of data`() throws {
        let (small, medium, large) = (
            try self.traffic(entryCount: 10), try self.traffic(entryCount: 3_000), try self.traffic(entryCount: 12_000)
        )

        #expect(large.idle < 2 * small.idle)
        #expect(large.repair < 2 * medium.repair)
    }

    @Test func `a bucket that exceeds a page is repaired in several pages`() throws {
        var cluster = SimulatedCluster(nodeCount: 2)
        let keys = self.keys(8_000).filter { HashedKey($0).bucket == 0 }.prefix(4)
        let value = EventualChange.put(Array(repeating: 7, count: 700_000), milliseconds: nil)

        try self.partition(&cluster, 1) { cluster in
            for key in keys { try cluster.write(value, key, self.map, on: 1) }
        }

        #expect(cluster[2].replica.entryCount == 4)
    }
}
