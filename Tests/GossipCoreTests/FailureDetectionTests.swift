import CoreTypes
import Testing

@testable import GossipCore

/// Seeded simulations of three voters that monitor each other, and two members that are only probed.
@Suite struct FailureDetectionTests {
    private static let voters = (0..<UInt32(3)).map { NodeID(node: $0) }
    private static let seeds = 0..<UInt64(5)

    /// The longest time from a failure to its detection by every voter, if heartbeats were regular.
    private static let detectionLimit: Int64 = 1_700

    private static func world(seed: UInt64) -> GossipWorld {
        var world = GossipWorld(count: 5, seed: seed)
        world.run(until: 5_000)
        for index in 0..<3 { world.step(index, .monitor(Self.voters)) }
        world.run(until: 10_000 + Int64(seed) * 25)
        return world
    }

    /// The voters that consider a member unreachable.
    private static func accusers(of node: UInt32, in world: GossipWorld) -> [Int] {
        (0..<3).filter { index in
            world.members[index].members.contains { $0.id.node == node && $0.status == .unreachable }
        }
    }

    private static func cutOff(_ node: UInt32, in world: inout GossipWorld) {
        world.hears = { $0.node != node && $1.node != node }
    }

    @Test(arguments: Self.seeds)
    func `an isolated voter detects its isolation before the others declare it unreachable`(seed: UInt64) {
        var world = Self.world(seed: seed)
        let end = world.now + Self.detectionLimit

        Self.cutOff(2, in: &world)
        while !world.members[2].isInMinority, world.now < end { world.run(until: world.now + 1) }
        let early = Self.accusers(of: 2, in: world)
        world.run(until: end)

        #expect(early.isEmpty, "seed \(seed)")
        #expect(Self.accusers(of: 2, in: world) == [0, 1], "seed \(seed)")
        #expect(!world.members[0].isInMinority, "seed \(seed)")
    }

    @Test(arguments: 0..<UInt64(2))
    func `random pauses of up to a second cause no suspicion among voters in ten minutes`(seed: UInt64) {
        var world = Self.world(seed: seed)
        var random = SplitMix64(seed: seed)

        while world.now < 610_000 {
            world.pause(random.next(in: 0..<3), for: Int64(random.next(in: 0..<1_000)))
            world.run(until: world.now + 1_000 + Int64(random.next(in: 0..<10_000)))
        }

        let suspicions = world.changes.filter { $0.by.node < 3 && $0.record.id.node < 3 && $0.record.isAccusation }
        #expect(suspicions.isEmpty, "seed \(seed)")
    }

    @Test(arguments: Self.seeds)
    func `a voter that continues after a long pause accuses no other voter`(seed: UInt64) {
        var world = Self.world(seed: seed)

        world.pause(2, for: 20_000)
        world.run(until: world.now + 21_000)

        #expect(!world.changes.contains { $0.by.node == 2 && $0.record.id.node < 2 && $0.record.isAccusation })
        #expect(Self.accusers(of: 2, in: world).isEmpty, "seed \(seed)")
    }

    @Test(arguments: Self.seeds)
    func `one broken link makes no voter unreachable`(seed: UInt64) {
        var world = Self.world(seed: seed)

        world.hears = { Set([$0.node, $1.node]) != [0, 2] }
        world.run(until: world.now + 30_000)

        #expect(!world.changes.contains { $0.record.isAccusation }, "seed \(seed)")
    }

    @Test(arguments: Self.seeds)
    func `after an outage the accusations of the returning voter are not believed`(seed: UInt64) {
        var world = Self.world(seed: seed)
        Self.cutOff(2, in: &world)
        world.run(until: world.now + 5_000)

        world.hears = { _, _ in true }
        world.run(until: world.now + 1_000)

        #expect(!world.changes.contains { $0.by.node < 2 && $0.record.id.node < 2 && $0.record.isAccusation })
        for node in Self.voters { #expect(Self.accusers(of: node.node, in: world).isEmpty, "seed \(seed)") }
    }

    @Test(arguments: Self.seeds)
    func `earlier outages do not delay the detection of the next one`(seed: UInt64) {
        var world = Self.world(seed: seed)

        for _ in 0..<4 {
            Self.cutOff(2, in: &world)
            world.run(until: world.now + Self.detectionLimit)
            #expect(Self.accusers(of: 2, in: world) == [0, 1], "seed \(seed)")
            world.run(until: world.now + 10_000)
            world.hears = { _, _ in true }
            world.run(until: world.now + 2_000)
        }
    }

    @Test func `a relayed acknowledgement that arrives after an outage does not enter the statistics`() {
        var member = GossipMember(id: Self.voters[0], seed: 1)
        let (relay, target) = (Self.voters[1], Self.voters[2])
        func receive(_ sequence: UInt64, from sender: NodeID) {
            let body = GossipMessage.Body.acknowledgement(sequence: sequence)
            _ = member.step(.received(GossipMessage(sender: sender, receiver: member.id, body: body, updates: [])))
        }
        _ = member.step(.join(Self.voters))
        _ = member.step(.monitor([target]))
        receive(GossipMember.heartbeatSequence, from: target)
        var requested: [UInt64] = []
        for now in stride(from: Int64(0), to: 3_000, by: 50) {
            for case .send(let message) in member.step(.tick(now: now)) {
                if case .pingRequest(target, let sequence) = message.body { requested.append(sequence) }
            }
        }

        for sequence in requested { receive(sequence, from: relay) }
        let phiAfterAcknowledgement = member.heartbeats.phi(of: target)
        for now in stride(from: Int64(3_000), to: 4_600, by: 50) { _ = member.step(.tick(now: now)) }

        #expect(phiAfterAcknowledgement < 1)
        #expect(member.heartbeats.phi(of: target) > 8)
    }

    @Test func `longer timeouts delay the detection of a failure by their factor`() {
        var configuration = GossipConfiguration()
        configuration.lengthenTimeouts(by: 4)
        var world = GossipWorld(count: 3, seed: 1, configuration: configuration)
        world.run(until: 20_000)
        for index in 0..<3 { world.step(index, .monitor(Self.voters)) }
        world.run(until: 30_000)

        world.crash(2)
        world.run(until: 35_000)
        let early = Self.accusers(of: 2, in: world)
        world.run(until: 30_000 + 4 * Self.detectionLimit)

        #expect(early.isEmpty)
        #expect(Self.accusers(of: 2, in: world) == [0, 1])
    }

    @Test func `irregular heartbeats make the detector wait longer`() {
        var world = Self.world(seed: 1)
        for _ in 0..<30 {
            world.pause(2, for: 1_100)
            world.run(until: world.now + 1_500)
        }

        world.crash(2)
        world.run(until: world.now + Self.detectionLimit)
        let early = Self.accusers(of: 2, in: world)
        world.run(until: world.now + 3_000)

        #expect(early.isEmpty)
        #expect(Self.accusers(of: 2, in: world) == [0, 1])
    }

    @Test func `other traffic delays the verdict, but a voter that never acknowledges becomes unreachable`() {
        var world = Self.world(seed: 2)
        world.hears = { $1.node != 2 }
        var verdicts: [[Int]] = []

        for duration in [4_000, 1_200] {
            for _ in 0..<(duration / 100) {
                for index in 0..<2 { world.step(index, .traffic(from: NodeID(node: 2))) }
                world.run(until: world.now + 100)
            }
            verdicts.append(Self.accusers(of: 2, in: world))
        }

        #expect(verdicts.first?.isEmpty == true)
        #expect(verdicts.last == [0, 1])
    }
}
