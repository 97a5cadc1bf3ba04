import ClusterMessages
import CoreTypes
import GossipCore
import NIOCore
import NIOEmbedded
import RaftCore
import Testing

@testable import ClusterService

@Suite struct MessageCodingTests {
    @Test(arguments: RaftMessage.examples)
    func `a Raft message round-trips through a frame`(message: RaftMessage) throws {
        let channel = EmbeddedChannel(handler: ByteToMessageHandler(FrameDecoder()))
        let envelope = Weir_Cluster_ClusterMessage.with { $0.raft = message.encoded(group: "g") }

        try channel.writeInbound(Frame.encode(envelope, channel.allocator))

        let received = try #require(try channel.readInbound(as: Weir_Cluster_ClusterMessage.self))
        #expect(received.raft.group == "g")
        #expect(RaftMessage(received.raft) == message)
    }

    @Test(arguments: [
        GossipMessage.Body.ping(sequence: 1), .acknowledgement(sequence: 2),
        .pingRequest(target: NodeID(node: 3), sequence: 4), .negativeAcknowledgement(sequence: 5),
        .sync(isReply: true),
    ])
    func `a gossip message round-trips`(body: GossipMessage.Body) {
        var record = MemberRecord(id: NodeID(node: 1), status: .suspect, refutation: 3, accuser: NodeID(node: 2))
        record.signature = OriginSignature(certificate: [1], bytes: [2])
        var message = GossipMessage(sender: NodeID(node: 1), receiver: NodeID(node: 2), body: body, updates: [record])
        message.relayed = RelayedProbe(requester: record.id, target: NodeID(node: 3), sequence: 4)
        message.relayed?.signature = OriginSignature(certificate: [5], bytes: [6])

        #expect(GossipMessage(message.encoded, from: message.sender) == message)
    }

    @Test func `a frame that arrives in fragments decodes to one message`() throws {
        let channel = EmbeddedChannel(handler: ByteToMessageHandler(FrameDecoder()))
        let envelope = Weir_Cluster_ClusterMessage.with { $0.raft = RaftMessage.examples[4].encoded(group: "g") }
        let frame = try Frame.encode(envelope, channel.allocator)

        for byte in frame.readableBytesView { try channel.writeInbound(ByteBuffer(bytes: [byte])) }

        #expect(try channel.readInbound(as: Weir_Cluster_ClusterMessage.self) == envelope)
        #expect(try channel.readInbound(as: Weir_Cluster_ClusterMessage.self) == nil)
    }

    @Test func `an oversized frame is refused before its body arrives`() throws {
        let channel = EmbeddedChannel(handler: ByteToMessageHandler(FrameDecoder()))
        var buffer = ByteBuffer()
        buffer.writeInteger(UInt32(Frame.bytesLimit + 1), endianness: .little)

        #expect(throws: TransportError.frameTooLong(bytes: Frame.bytesLimit + 1)) { try channel.writeInbound(buffer) }
    }

    @Test func `a frame is refused if any of its bytes is corrupted in transit`() throws {
        let envelope = Weir_Cluster_ClusterMessage.with { $0.raft = RaftMessage.examples[4].encoded(group: "g") }
        let frame = Array(try Frame.encode(envelope, ByteBufferAllocator()).readableBytesView)

        for position in 4..<frame.count {
            var damaged = frame
            damaged[position] ^= 0x10
            let channel = EmbeddedChannel(handler: ByteToMessageHandler(FrameDecoder()))

            #expect(throws: TransportError.damaged, "byte \(position)") {
                try channel.writeInbound(ByteBuffer(bytes: damaged))
            }
        }
    }

    @Test func `a message with an impossibly high term is rejected`() {
        var message = RaftMessage.examples[4].encoded(group: "g")
        message.term = .max

        #expect(RaftMessage(message) == nil)
    }

    @Test(arguments: 0..<500 as Range<UInt64>)
    func `corrupt bytes decode to a message or an error`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let message = RaftMessage.examples[random.next(in: 0..<RaftMessage.examples.count)]
        var bytes: [UInt8] = Weir_Cluster_ClusterMessage.with { $0.raft = message.encoded(group: "g") }
            .serializedBytes()
        for _ in 0..<3 { bytes[random.next(in: 0..<bytes.count)] = UInt8(truncatingIfNeeded: random.next()) }

        guard let envelope = try? Weir_Cluster_ClusterMessage(serializedBytes: bytes)
        else { return }
        if let read = RaftMessage(envelope.raft) { #expect(RaftMessage(read.encoded(group: "g")) == read) }
    }

    @Test func `an append request with non-consecutive entries is rejected`() {
        var message = RaftMessage.examples[4].encoded(group: "g")
        message.append.entries[0].position.index += 1

        #expect(RaftMessage(message) == nil)
    }

    @Test(arguments: [
        ("127.0.0.1:80", "127.0.0.1:80"), (":80", "127.0.0.1:80"), ("[::1]:80", "[::1]:80"), ("host:0", "host:0"),
    ])
    func `an address is parsed in its usual notations`(text: String, expected: String) {
        #expect(NodeAddress(text)?.description == expected)
    }

    @Test(arguments: ["", "host", "host:", "host:x", "host:65536", "::1:80", "host:-1"])
    func `an invalid address is rejected`(text: String) {
        #expect(NodeAddress(text) == nil)
    }
}

extension RaftMessage {
    /// One message for each kind of body, with entries for each kind of payload.
    static let examples: [RaftMessage] = {
        let position = LogPosition(term: Term(rawValue: 3), index: LogIndex(rawValue: 9))
        let session = ReplicationSession(rawValue: 5)
        let membership = Membership(
            voters: [ReplicaID(node: 1), ReplicaID(node: 2)],
            outgoingVoters: [ReplicaID(node: 1, incarnation: 2)],
            learners: [ReplicaID(node: 7)]
        )
        let payloads: [LogEntry.Payload] = [.empty, .command([1, 2]), .command([]), .membership(membership)]
        let entries = payloads.enumerated().map { offset, payload in
            LogEntry(index: position.index.advanced(by: 1 + offset), term: position.term, payload: payload)
        }
        let snapshot = SnapshotMetadata(position: position, membership: membership, byteCount: 10)
        let bodies: [Body] = [
            .requestPreVote(lastEntry: position), .preVote(isGranted: false), .vote(isGranted: true),
            .requestVote(lastEntry: position, isTransfer: true),
            .append(AppendRequest(session: session, previous: position, entries: entries, commitIndex: position.index)),
            .appendAccepted(session: session, through: position.index),
            .appendRejected(session: session, previous: position.index, hint: position, hasLostEntries: true),
            .heartbeat(session: session, commitIndex: position.index, round: 4),
            .heartbeatReply(session: session, round: 4),
            .snapshotChunk(SnapshotChunk(session: session, snapshot: snapshot, offset: 4, bytes: [1, 2, 3])),
            .snapshotProgress(session: session, position: position, receivedBytes: 7), .newerTerm, .timeoutNow,
        ]
        return bodies.map {
            RaftMessage(sender: ReplicaID(node: 1), receiver: ReplicaID(node: 2), term: position.term, body: $0)
        }
    }()
}
