import CoreTypes
import Engine
import SeedKit
import Testing

@testable import EventualCore

/// Random writes under random faults, compared with a model of observed-remove semantics.
@Suite struct SimulationTests {
    @Test(arguments: Seeds.first(8))
    func `replicas converge to the writes that no other write has observed`(seed: UInt64) throws {
        var run = ModelRun(seed: seed, bug: nil)

        let violation = try run.findViolation()

        #expect(violation == nil)
    }

    @Test(arguments: SimulatedCluster.PlantedBug.allCases)
    func `random seeds find a planted bug`(bug: SimulatedCluster.PlantedBug) throws {
        let seed = (0..<200 as Range<UInt64>).first { seed in
            var run = ModelRun(seed: seed, bug: bug)
            return (try? run.findViolation() == nil) != true
        }

        var intact = ModelRun(seed: try #require(seed), bug: nil)
        #expect(try intact.findViolation() == nil)
    }
}

/// One simulation run.
///
/// Each put and each increment sets one bit, so a value shows which writes it contains.
private struct ModelRun {
    private struct Key {
        let collection: EventualCollection
        let bytes: [UInt8]
        let isCounter: Bool
        var nextBit = 0
        var added: Int128 = 0
        var observed: Int128 = 0
    }

    /// A write that is lost if its node crashes before its next step.
    private struct Write {
        let node: UInt32
        let key: Int
        let added: Int128
        let observed: Int128
    }

    private static let bitsLimit = 120

    private var cluster: SimulatedCluster
    private var random: SplitMix64
    private var keys: [Key] = []
    private var unsynced: [Write] = []
    private var members: EventualMembers
    private var violation: String?

    init(seed: UInt64, bug: SimulatedCluster.PlantedBug?) {
        var random = SplitMix64(seed: seed)
        var cluster = SimulatedCluster(nodeCount: UInt32(random.next(in: 3..<6)), seed: random.next())
        cluster.bug = bug
        cluster.lossPercent = random.next(in: 0..<40)
        cluster.duplicationPercent = random.next(in: 0..<20)
        cluster.delayTicks = random.next(in: 1..<30)
        for number in cluster.numbers { cluster[number].wallOffset = 3_600_000 * Int64(random.next(in: -1..<2)) }
        for replication in [0, random.next(in: 1..<3)] {
            let collection = EventualCollection(.map, "map \(replication)", replication: replication)
            for index in 0..<4 {
                self.keys.append(Key(collection: collection, bytes: [UInt8(index)], isCounter: index < 2))
            }
        }
        (self.cluster, self.random, self.members) = (cluster, random, EventualMembers(replicas: cluster.numbers))
    }

    mutating func findViolation() throws -> String? {
        for _ in 0..<250 {
            for _ in 0..<self.random.next(in: 0..<4) { try self.operate() }
            if self.random.chance(percent: 12) { self.injectFault() }
            self.cluster.tick()
            for write in exchange(&self.unsynced, with: []) {
                self.keys[write.key].added |= write.added
                self.keys[write.key].observed |= write.observed
            }
        }
        self.heal()
        try self.check()
        return self.violation
    }

    private mutating func randomNode() -> UInt32 { UInt32(1 + self.random.next(in: 0..<self.cluster.nodes.count)) }

    private mutating func bits(of key: Key, on node: UInt32) -> Int128 {
        let (index, hashed) = (self.cluster.open(key.collection, on: node), HashedKey(key.bytes))
        let cells = self.cluster[node].replica.collections[index].shard(hashed.bucket).cells(of: hashed)
        if case .count(let count)? = cells.watchedValue { return count }
        return cells.reduce(0) { bits, cell in
            if case .value(let bytes, _, _) = cell.content { bits | 1 << Int128(bytes[0]) } else { bits }
        }
    }

    private mutating func operate() throws {
        let (node, index) = (self.randomNode(), self.random.next(in: 0..<self.keys.count))
        let key = self.keys[index]
        guard self.cluster[node].isUp, key.nextBit < Self.bitsLimit else { return }
        // A read fills the cache of a node that does not own the key.
        _ = self.cluster.submit(.read(key.bytes), key.collection, on: node)
        let isRemoval = self.random.chance(percent: 20)
        let bit: Int128 = isRemoval ? 0 : 1 << Int128(key.nextBit)
        let observed = key.isCounter && !isRemoval ? 0 : self.bits(of: key, on: node)
        let addition: EventualChange = key.isCounter ? .increment(bit) : .put([UInt8(key.nextBit)], milliseconds: nil)
        let change = isRemoval ? .remove : addition
        let (collection, moment) = (self.cluster.open(key.collection, on: node), self.cluster.moment(of: node))
        if try self.cluster.nodes[node]?.replica.write(change, to: key.bytes, in: collection, at: { moment }) == false {
            try self.cluster.nodes[node]?.replica
                .apply(change, to: HashedKey(key.bytes), in: collection, isChecked: true, at: moment)
        }
        self.keys[index].nextBit += 1
        self.unsynced.append(Write(node: node, key: index, added: bit, observed: observed))
        guard case .put = change else { return }
        let stamp = self.cluster[node].replica.stamp
        if stamp <= self.cluster[node].knownStamp {
            self.violation = "a put on node \(node) sorts before an earlier one"
        }
        self.cluster[node].knownStamp = stamp
    }

    private mutating func injectFault() {
        let node = self.randomNode()
        switch self.random.next(in: 0..<10) {
        case 0: self.cluster.isolate(node)
        case 1: self.cluster.cuts.insert([node, self.randomNode()])
        case 2: self.cluster.cuts = []
        case 3, 4:
            guard self.cluster[node].isUp else { return self.cluster.restart(node) }
            self.cluster.crash(node)
            self.unsynced.removeAll { $0.node == node }
            if self.random.chance(percent: 60) { self.cluster.restart(node) }
        case 5:
            let replicas = self.cluster.numbers.filter { $0 == node || self.random.chance(percent: 70) }
            self.members = EventualMembers(
                replicas: replicas,
                clients: self.cluster.numbers.filter { !replicas.contains($0) }
            )
            fallthrough
        case 6:
            for number in self.cluster.numbers where self.random.chance(percent: 60) {
                self.cluster[number].inputs.append(.members(self.members))
            }
        case 7: self.cluster.time += 86_400_000
        case 8: self.cluster[node].wallOffset = 3_600_000 * Int64(self.random.next(in: -1..<2))
        default: if self.cluster[node].isUp { self.cluster.compact(node) }
        }
    }

    private mutating func heal() {
        (self.cluster.cuts, self.cluster.lossPercent, self.cluster.delayTicks) = ([], 0, 1)
        for number in self.cluster.numbers {
            if !self.cluster[number].isUp { self.cluster.restart(number) }
            self.cluster[number].inputs.append(.members(self.members))
        }
        self.cluster.run(milliseconds: 2_500)
    }

    private mutating func state(of key: Key) -> String {
        let hashed = HashedKey(key.bytes)
        let lines = self.cluster.numbers.map { node in
            let index = self.cluster.open(key.collection, on: node)
            let replica = self.cluster[node].replica
            let (shard, isOwner) = (
                replica.collections[index].shard(hashed.bucket), replica.isOwner(node, of: hashed.bucket, in: index)
            )
            return
                "\nnode \(node), owner \(isOwner), handoff \(shard.handoff): \(shard.cells(of: hashed)) \(shard.context)"
        }
        return lines.joined()
    }

    private mutating func check() throws {
        for key in self.keys {
            var values: Set<EventualValue?> = []
            for node in self.cluster.numbers {
                // A node that does not own the key has its current cells only directly after a read.
                values.insert(try self.cluster.read(key.bytes, key.collection, on: node))
                let difference = self.bits(of: key, on: node) ^ (key.added & ~key.observed)
                guard difference != 0 else { continue }
                self.violation = "node \(node) differs in the writes \(difference) of \(key): \(self.state(of: key))"
            }
            if values.count != 1 { self.violation = self.violation ?? "nodes read different values of \(key)" }
        }
        // A read can make its node delete a count that has been reset, which starts another handoff.
        self.cluster.run(milliseconds: 600)
        if self.cluster.nodes.values.contains(where: { $0.replica.handoffCount > 0 }) {
            self.violation = "a handoff has not ended"
        }
        self.violation = self.violation ?? self.cluster.warnings.first
    }
}
