import CoreTypes
import SeedKit
import Testing

@testable import ActorsCore

/// Tests two nodes that send each other numbers over a seeded, unreliable network.
@Suite struct ActorLinksTests {
    private struct World {
        var random: SplitMix64
        var ends: [ActorLinks] = []
        var frames: [(to: Int, frame: ActorFrame)] = []
        var sentCounts = [0, 0]
        var received: [[Int]] = [[], []]

        /// The incarnation of the sender in which each batch was sent.
        var incarnations: [[Int]] = [[], []]
        var incarnationCount = [0, 0]
        var lostCounts = [0, 0]

        init(seed: UInt64) {
            self.random = SplitMix64(seed: seed)
            self.ends = [ActorLinks(seed: 0), ActorLinks(seed: 0)]
            for end in 0..<2 { self.restart(end) }
        }

        mutating func restart(_ end: Int) {
            self.incarnationCount[end] += 1
            self.ends[end] = ActorLinks(seed: self.random.next())
            self.step(end, .peers([UInt32(1 - end)]))
        }

        /// Makes one node briefly consider the other node down.
        mutating func forgetPeer(of end: Int) {
            for peers in [[], [UInt32(1 - end)]] { self.step(end, .peers(peers)) }
        }

        mutating func step(_ end: Int, _ input: ActorLinks.Input) {
            for effect in self.ends[end].step(input) {
                switch effect {
                case .transmit(let frame, let node): self.frames.append((Int(node), frame))
                case .deliver(let batch): self.received[end].append(Int(batch[0]) << 8 | Int(batch[1]))
                case .lost: self.lostCounts[end] += 1
                }
            }
        }

        mutating func send(from end: Int, byteCount: Int = 2) {
            let number = self.sentCounts[end]
            self.sentCounts[end] += 1
            self.incarnations[end].append(self.incarnationCount[end])
            let batch = [UInt8(number >> 8), UInt8(number & 255)] + Array(repeating: 0, count: byteCount - 2)
            self.step(end, .send(batch, to: UInt32(1 - end)))
        }

        mutating func carry(_ place: Int, hasCapacity: Bool = true) {
            let (end, frame) = self.frames.remove(at: place)
            self.step(end, .received(frame, from: UInt32(1 - end), hasCapacity: hasCapacity))
        }

        /// Takes a random step, which may drop or reorder a frame, or deliver it to a full receiver.
        mutating func disturb() {
            let end = self.random.next(in: 0..<2)
            switch self.random.next(in: 0..<10) {
            case 0..<2: self.send(from: end)
            case 2..<4: self.step(end, .tick)
            case _ where self.frames.isEmpty: break
            case 4: self.frames.remove(at: self.random.next(in: 0..<self.frames.count))
            case 5:
                self.carry(self.random.next(in: 0..<self.frames.count), hasCapacity: self.random.chance(percent: 50))
            default: self.carry(0)
            }
        }

        mutating func calm() {
            for _ in 0..<30 {
                while !self.frames.isEmpty { self.carry(0) }
                for end in 0..<2 { self.step(end, .tick) }
            }
        }
    }

    @Test func `every batch is delivered once and in order despite lost and reordered frames`() {
        for seed in UInt64(0)..<200 {
            var world = World(seed: seed)

            for _ in 0..<500 { world.disturb() }
            world.calm()

            #expect(world.received == [Array(0..<world.sentCounts[1]), Array(0..<world.sentCounts[0])], "seed \(seed)")
            #expect(world.lostCounts == [0, 0] && world.ends.allSatisfy { $0.waitingBytes == 0 }, "seed \(seed)")
        }
    }

    @Test func `no batch is duplicated or reordered across restarts, and later batches are delivered`() {
        for seed in Seeds.first(700) {
            var world = World(seed: seed)

            for _ in 0..<500 {
                if world.random.chance(percent: 2) { world.restart(world.random.next(in: 0..<2)) }
                if world.random.chance(percent: 2) { world.forgetPeer(of: world.random.next(in: 0..<2)) }
                world.disturb()
            }
            world.calm()
            for end in 0..<2 { world.send(from: end) }
            world.calm()

            for end in 0..<2 {
                let numbers = world.received[end]
                let byIncarnation = Dictionary(grouping: numbers) { world.incarnations[1 - end][$0] }.values
                #expect(byIncarnation.allSatisfy { zip($0, $0.dropFirst()).allSatisfy { $0 < $1 } }, "seed \(seed)")
                #expect(numbers.last == world.sentCounts[1 - end] - 1, "seed \(seed)")
            }
        }
    }

    @Test func `an idle node detects that its peer has restarted`() {
        var world = World(seed: 1)
        world.calm()

        world.restart(1)
        world.calm()

        #expect(world.lostCounts == [1, 0])
    }

    @Test func `at most one window of data is in flight`() {
        var world = World(seed: 1)
        world.calm()

        for _ in 0..<100 { world.send(from: 0, byteCount: 256 << 10) }

        #expect(world.frames.count { !$0.frame.batch.isEmpty } == 8)
        world.calm()
        #expect(world.received[1] == Array(0..<100))
    }
}
