import ClusterMessages
import CoreTypes
import Credentials
import GossipCore
import Testing

@testable import ClusterService

/// Tests three nodes of a secured cluster, in which node 2 relays messages between nodes 1 and 3.
@Suite struct SignedGossipTests {
    private static let (one, two, three) = (NodeID(node: 1), NodeID(node: 2), NodeID(node: 3))
    private var authenticators: [NodeID: GossipAuthenticator] = [:]
    private var members: [NodeID: GossipMember] = [:]

    init() throws {
        let time: Int64 = 1_798_761_600_000
        let authority = try Authority.make(at: time)
        var configuration = GossipConfiguration()
        configuration.requiresSignedRelays = true
        for id in [Self.one, Self.two, Self.three] {
            let key = PrivateKey.random()
            let bytes = try authority.certify(key.publicKey, as: id, name: #require(NodeName("node")), at: time).bytes
            let credentials = try NodeCredentials(
                authority: authority.certificate,
                certificate: bytes,
                key: key,
                at: time
            )
            self.authenticators[id] = GossipAuthenticator(credentials)
            self.members[id] = GossipMember(id: id, configuration: configuration, seed: UInt64(id.node) << 32)
            _ = self.members[id]?.step(.join([Self.one, Self.two, Self.three]))
        }
    }

    /// Returns the record as `node` sends it.
    private mutating func signed(_ record: MemberRecord, by node: NodeID) -> MemberRecord {
        var message = GossipMessage(sender: node, receiver: Self.two, body: .ping(sequence: 1), updates: [record])
        self.authenticators[node]?.sign(&message)
        return message.updates[0]
    }

    /// Returns the updates that node 1 accepts when node 2 sends a record, or nil if it rejects the message.
    private mutating func accepted(_ record: MemberRecord, removed: NodeID? = nil) -> [MemberRecord]? {
        let message = GossipMessage(sender: Self.two, receiver: Self.one, body: .ping(sequence: 1), updates: [record])
        return self.authenticators[Self.one]?.verify(message) { $0 == removed }?.message.updates
    }

    @Test mutating func `a relayed record with the signature of its origin is accepted`() {
        let record = self.signed(MemberRecord(id: Self.three, refutation: 4), by: Self.three)

        #expect(self.accepted(record) == [record])
    }

    @Test mutating func `a relayed record that was modified is rejected`() {
        let record = self.signed(MemberRecord(id: Self.two, status: .suspect, accuser: Self.three), by: Self.three)
        var changed = [MemberRecord](repeating: record, count: 4)
        changed[0].status = .unreachable
        changed[1].refutation = 1
        changed[2].id = Self.one
        changed[3].accuser = Self.two

        #expect(self.accepted(record) == [record])
        for other in changed { #expect(self.accepted(other) == nil) }
    }

    @Test mutating func `an unsigned record is accepted only from its origin`() {
        let own = MemberRecord(id: Self.three, status: .suspect, accuser: Self.two)
        let others = [
            MemberRecord(id: Self.three, status: .left), MemberRecord(id: Self.three, refutation: 9),
            MemberRecord(id: Self.three, status: .unreachable),
            MemberRecord(id: Self.three, status: .unreachable, accuser: Self.one),
        ]

        #expect(self.accepted(own) == [own])
        for other in others { #expect(self.accepted(other)?.isEmpty == true) }
    }

    @Test mutating func `a record of a removed node is ignored`() {
        let record = self.signed(MemberRecord(id: Self.two, status: .suspect, accuser: Self.three), by: Self.three)

        #expect(self.accepted(record, removed: Self.three)?.isEmpty == true)
    }

    // MARK: Relayed probes

    private mutating func step(_ node: NodeID, _ input: GossipMember.Input) -> [GossipMessage] {
        var sent: [GossipMessage] = []
        for case .send(var message) in self.members[node]?.step(input) ?? [] {
            self.authenticators[node]?.sign(&message)
            sent.append(message)
        }
        return sent
    }

    /// Runs node 1 for three seconds without a link to node 3, and returns whether it still considers that node alive.
    ///
    /// `relay` may change the acknowledgements that node 2 forwards.
    private mutating func isAliveThroughRelay(_ relay: (inout GossipMessage) -> Void) -> Bool {
        _ = self.step(Self.one, .monitor([Self.three]))
        for now in stride(from: Int64(0), through: 3_000, by: 100) {
            var queue = self.step(Self.one, .tick(now: now))
            while var message = queue.popLast() {
                guard message.sender == Self.two || message.receiver == Self.two else { continue }
                if message.receiver == Self.one, message.relayed != nil { relay(&message) }
                let verdict = self.authenticators[message.receiver]?.verify(message) { _ in false }
                if let verdict { queue += self.step(message.receiver, .received(verdict.message)) }
            }
            if self.members[Self.one]?.members.last?.status == .unreachable { return false }
        }
        return true
    }

    @Test mutating func `a relayed acknowledgement proves that its origin is alive`() {
        let isAlive = self.isAliveThroughRelay { _ in }

        #expect(isAlive)
    }

    @Test mutating func `a relayed acknowledgement without a signature is ignored`() {
        let isAlive = self.isAliveThroughRelay { $0.relayed?.signature = nil }

        #expect(!isAlive)
    }

    @Test mutating func `a replayed acknowledgement is ignored`() {
        var first: RelayedProbe?

        let isAlive = self.isAliveThroughRelay { message in
            first = first ?? message.relayed
            message.relayed = first
        }

        #expect(!isAlive)
    }
}

@Suite struct SecuredGossipTests {
    @Test func `a node that restarts with a clock an hour behind is verified again`() async throws {
        try await TestCluster.run(nodes: 3, isSecured: true) { cluster in
            await cluster.stop(2)
            cluster.clock = ShiftedClock(milliseconds: -3_600_000)
            try await cluster.start(2)
            let (id, refutation) = await (cluster.nodes[2].id, cluster.nodes[2].gossip.refutation)

            try await cluster.wait(for: "the signed record of the new start is accepted", through: 0) {
                let record = await cluster.nodes[0].gossip.members.first { $0.id == id }
                return record?.status == .alive && record?.signature != nil && record?.refutation ?? 0 >= refutation
            }

            let invalidCount = await cluster.nodes[0].authenticator?.invalidCount
            #expect(refutation >= 2 << 20)
            #expect(invalidCount == 0)
        }
    }

    @Test func `a node closes the connection of a member that relays an invalid signature`() async throws {
        try await TestCluster.run(nodes: 3, isSecured: true) { cluster in
            let (receiver, sender, subject) = (NodeID(node: 1), NodeID(node: 2), NodeID(node: 3))
            var record = MemberRecord(id: subject, status: .left)
            record.signature = OriginSignature(certificate: [1], bytes: [2])
            let message = GossipMessage(sender: sender, receiver: receiver, body: .ping(sequence: 1), updates: [record])

            try await cluster.wait(for: "the signature is rejected", through: 0) {
                await cluster.nodes[1].send(.gossip(message.encoded), to: receiver)
                return await cluster.nodes[0].authenticator?.invalidCount ?? 0 > 0
            }

            let (members, closedCount) = await (cluster.nodes[0].gossip.members, cluster.nodes[0].misbehavedCount)
            #expect(!members.contains { $0.status == .left })
            #expect(closedCount > 0)
        }
    }
}
