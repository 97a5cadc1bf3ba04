import CoreTypes
import Testing

@testable import GossipCore

/// Tests of individual protocol rules, based on the messages that a single member sends.
@Suite struct GossipRuleTests {
    private static let own = NodeID(node: 0)

    private static func node(_ number: UInt32) -> NodeID { NodeID(node: number) }

    private static func message(
        _ body: GossipMessage.Body,
        from sender: UInt32,
        _ updates: [MemberRecord] = []
    ) -> GossipMessage {
        GossipMessage(sender: Self.node(sender), receiver: Self.own, body: body, updates: updates)
    }

    /// Returns a member that knows `count` other members at time 0.
    private static func member(knowing count: UInt32) -> GossipMember {
        var member = GossipMember(id: Self.own, seed: 5)
        let others = (1..<(count + 1)).map { MemberRecord(id: Self.node($0)) }
        _ = member.step(.received(Self.message(.sync(isReply: true), from: 1, others)))
        return member
    }

    private static func sent(_ effects: [GossipMember.Effect]) -> [GossipMessage] {
        effects.compactMap { if case .send(let message) = $0 { message } else { nil } }
    }

    /// Ticks the member through `times` and returns the messages that it sent.
    private static func tick(_ member: inout GossipMember, _ times: Range<Int64>) -> [GossipMessage] {
        var messages: [GossipMessage] = []
        for now in stride(from: times.lowerBound, to: times.upperBound, by: 50) {
            messages += Self.sent(member.step(.tick(now: now)))
        }
        return messages
    }

    @Test func `a join contacts each new member once, and exchanges the full state only at the start`() {
        var member = GossipMember(id: Self.own, seed: 5)

        let first = Self.sent(member.step(.join((1...50).map(Self.node))))
        let second = Self.sent(member.step(.join((1...51).map(Self.node))))

        #expect(first.map(\.receiver) == (1...50).map(Self.node))
        #expect(first.count { $0.body == .sync(isReply: false) } == 3)
        #expect(second.map(\.receiver) == [Self.node(51)])
        #expect((first.dropFirst(3) + second).allSatisfy { $0.updates == [member.ownRecord] })
    }

    /// SWIM §4.3.
    @Test func `every member is probed once before any is probed again`() {
        var member = Self.member(knowing: 7)
        var targets: [NodeID] = []
        for round in 0..<Int64(14) {
            let messages = Self.sent(member.step(.tick(now: round * 1_000)))
            for message in messages {
                guard case .ping(let sequence) = message.body else { continue }
                targets.append(message.receiver)
                let reply = Self.message(.acknowledgement(sequence: sequence), from: message.receiver.node)
                _ = member.step(.received(reply))
            }
        }

        #expect(targets.count == 14)
        #expect(Set(targets.prefix(7)).count == 7)
        #expect(Set(targets.suffix(7)).count == 7)
    }

    /// SWIM §3.1.
    @Test func `if no acknowledgement arrives in time, three other members are asked to probe`() throws {
        var member = Self.member(knowing: 7)

        let messages = Self.tick(&member, 0..<700)

        let ping = try #require(messages.first { if case .ping = $0.body { true } else { false } })
        let requests = messages.filter { if case .pingRequest = $0.body { true } else { false } }
        #expect(requests.count == 3)
        #expect(Set(requests.map(\.receiver)).count == 3)
        for request in requests {
            guard case .pingRequest(let target, _) = request.body else { continue }
            #expect(target == ping.receiver && request.receiver != ping.receiver)
        }
    }

    @Test func `an acknowledgement relayed by another member is accepted`() throws {
        var member = Self.member(knowing: 3)
        let ping = try #require(Self.tick(&member, 0..<700).first { if case .ping = $0.body { true } else { false } })
        guard case .ping(let sequence) = ping.body else { return }
        let helper = (1..<UInt32(4)).first { $0 != ping.receiver.node } ?? 0

        _ = member.step(.received(Self.message(.acknowledgement(sequence: sequence), from: helper)))
        _ = Self.tick(&member, 700..<1_100)

        #expect(member.members.allSatisfy { $0.status == .alive })
    }

    /// Lifeguard, LHA-Probe.
    @Test func `a member that is asked to probe relays the acknowledgement or sends a negative one`() {
        var member = Self.member(knowing: 3)
        let asked = Self.sent(
            member.step(.received(Self.message(.pingRequest(target: Self.node(2), sequence: 9), from: 1)))
        )
        guard case .ping(let sequence)? = asked.first?.body else { return #expect(Bool(false), "\(asked)") }

        let passed = Self.sent(
            member.step(.received(Self.message(.acknowledgement(sequence: sequence), from: 2)))
        )
        _ = member.step(.received(Self.message(.pingRequest(target: Self.node(2), sequence: 10), from: 1)))
        let late = Self.tick(&member, 0..<1_000).filter { $0.receiver == Self.node(1) }

        #expect(asked.first?.receiver == Self.node(2))
        #expect(passed.map(\.body) == [.acknowledgement(sequence: 9)])
        #expect(late.contains { $0.body == .negativeAcknowledgement(sequence: 10) })
    }

    /// Lifeguard, LHA-Probe: a failed probe and silent helpers suggest that this member itself is unhealthy.
    @Test func `silent helpers raise the awareness score, and acknowledgements lower it`() {
        var member = Self.member(knowing: 5)
        _ = Self.tick(&member, 0..<1_100)
        let doubtful = member.awareness

        for now in stride(from: Int64(1_100), to: 60_000, by: 50) {
            for message in Self.sent(member.step(.tick(now: now))) {
                guard case .ping(let sequence) = message.body else { continue }
                let reply = Self.message(.acknowledgement(sequence: sequence), from: message.receiver.node)
                _ = member.step(.received(reply))
            }
        }

        #expect(doubtful == 3)
        #expect(member.awareness == 0)
    }

    /// SWIM §4.2.
    @Test func `a suspected member refutes with a higher number, even if the suspicion is stale`() {
        var member = Self.member(knowing: 3)
        let suspicion = MemberRecord(id: Self.own, status: .suspect, refutation: 4, accuser: Self.node(2))

        let first = Self.sent(member.step(.received(Self.message(.ping(sequence: 1), from: 1, [suspicion]))))
        let again = Self.sent(member.step(.received(Self.message(.ping(sequence: 2), from: 3, [suspicion]))))

        #expect(member.refutation == 5)
        for reply in [first, again] {
            #expect(reply.first?.updates.contains(MemberRecord(id: Self.own, refutation: 5)) == true)
        }
    }

    @Test func `an accusation with the largest number neither exhausts the numbers nor is final`() {
        var member = Self.member(knowing: 2)
        let accusations = [Self.own, Self.node(2)].map {
            MemberRecord(id: $0, status: .unreachable, refutation: .max, accuser: Self.node(1))
        }

        _ = member.step(.received(Self.message(.ping(sequence: 1), from: 1, accusations)))

        #expect(member.refutation == GossipMember.refutationStepLimit + 1)
        #expect(member.members.allSatisfy { $0.status == .alive })
    }

    @Test func `an accusation of a later incarnation does not evict a member`() {
        var member = Self.member(knowing: 2)
        let accusation = MemberRecord(id: NodeID(node: 2, incarnation: 9), status: .suspect, accuser: Self.node(1))

        _ = member.step(.received(Self.message(.ping(sequence: 1), from: 1, [accusation])))

        #expect(member.members.map(\.id) == [Self.node(1), Self.node(2)])
    }

    @Test func `an accusation from before a restart has no effect when it is replayed`() {
        var member = Self.member(knowing: 2)
        let earlier = GossipMember(id: Self.node(2), seed: 1, startCount: 1).refutation + 1_000
        let accusation = MemberRecord(id: Self.node(2), status: .unreachable, refutation: earlier, accuser: Self.own)
        let restarted = GossipMember(id: Self.node(2), seed: 1, startCount: 2)
        _ = member.step(.received(Self.message(.sync(isReply: true), from: 2, [restarted.ownRecord])))

        _ = member.step(.received(Self.message(.ping(sequence: 1), from: 1, [accusation])))

        #expect(member.members.allSatisfy { $0.status == .alive })
    }

    @Test func `a member whose start counter was restored from a backup still refutes`() {
        var member = GossipMember(id: Self.own, seed: 1, startCount: 2)
        let later = GossipMember(id: Self.own, seed: 1, startCount: 50).refutation
        let accusation = MemberRecord(id: Self.own, status: .unreachable, refutation: later, accuser: Self.node(1))

        _ = member.step(.received(Self.message(.ping(sequence: 1), from: 1, [accusation])))

        #expect(member.ownRecord.overrides(accusation))
    }

    @Test func `an unverified refutation changes nothing, and its member is asked directly`() {
        var member = Self.member(knowing: 2)
        _ = member.step(.refused(Self.node(2)))

        let sent = Self.sent(member.step(.unverified(MemberRecord(id: Self.node(2), refutation: 1))))

        #expect(member.members.last?.status == .unreachable)
        #expect(sent.map(\.receiver) == [Self.node(2)])
        #expect(sent.first?.updates.first?.status == .unreachable)
    }

    @Test(arguments: [true, false])
    func `a report that a member is unreachable is believed only if the member does not refute it`(refutes: Bool) {
        var member = Self.member(knowing: 2)
        let report = MemberRecord(id: Self.node(2), status: .unreachable, accuser: Self.node(1))
        let reply = Self.message(.acknowledgement(sequence: 0), from: 2, [MemberRecord(id: report.id, refutation: 1)])

        let effects = member.step(.received(Self.message(.sync(isReply: true), from: 1, [report])))
        if refutes { _ = member.step(.received(reply)) }
        _ = member.step(.tick(now: 800))

        #expect(effects.count == 1 && Self.sent(effects).first?.updates == [report])
        #expect(member.members.last?.status == (refutes ? .alive : .unreachable))
    }

    /// Lifeguard, the buddy system.
    @Test func `a suspected member learns of the suspicion from the next message sent to it`() {
        var member = Self.member(knowing: 2)
        let suspicion = MemberRecord(id: Self.node(2), status: .suspect, accuser: Self.node(1))
        _ = member.step(.received(Self.message(.ping(sequence: 1), from: 1, [suspicion])))
        // After these pings, all pending updates have been sent to other members.
        for sequence in 2..<UInt64(12) { _ = member.step(.received(Self.message(.ping(sequence: sequence), from: 1))) }

        let reply = Self.sent(member.step(.received(Self.message(.ping(sequence: 99), from: 2))))

        #expect(reply.first?.updates.contains { $0.id == Self.node(2) && $0.status == .suspect } == true)
    }

    /// SWIM §4.1.
    @Test func `an update is retransmitted a limited number of times`() {
        var member = Self.member(knowing: 8)
        for sequence in 0..<UInt64(50) { _ = member.step(.received(Self.message(.ping(sequence: sequence), from: 1))) }
        _ = member.step(.received(Self.message(.ping(sequence: 60), from: 1, [MemberRecord(id: Self.node(9))])))

        var count = 1
        for sequence in 100..<UInt64(150) {
            let reply = Self.sent(member.step(.received(Self.message(.ping(sequence: sequence), from: 1))))
            if reply.first?.updates.contains(where: { $0.id == Self.node(9) }) == true { count += 1 }
        }

        // 4 · log10(11), rounded up.
        #expect(count == 5)
    }

    @Test(arguments: [
        (MemberRecord.Status.alive, UInt64(1), MemberRecord.Status.suspect, UInt64(0), true),
        (.suspect, 0, .alive, 0, true), (.alive, 0, .suspect, 0, false), (.unreachable, 0, .suspect, 0, true),
        (.alive, 1, .unreachable, 0, true), (.suspect, 1, .left, 0, false), (.left, 0, .alive, 9, true),
        (.alive, 0, .alive, 0, false),
    ])
    func `a later refutation overrides, and for equal refutations the worse status wins`(
        status: MemberRecord.Status,
        refutation: UInt64,
        other: MemberRecord.Status,
        otherRefutation: UInt64,
        isOverriding: Bool
    ) {
        let record = MemberRecord(id: Self.node(1), status: status, refutation: refutation)

        let overrides = record.overrides(MemberRecord(id: Self.node(1), status: other, refutation: otherRefutation))

        #expect(overrides == isOverriding)
    }
}
