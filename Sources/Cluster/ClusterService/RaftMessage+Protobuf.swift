import ClusterMessages
import CoreTypes
import FoundationEssentials
import RaftCore

/// The wire encoding of Raft messages.
extension RaftMessage {
    func encoded(group: String) -> Weir_Cluster_RaftMessage {
        var message = Weir_Cluster_RaftMessage()
        message.group = group
        message.sender = Weir_Cluster_NodeID(self.sender)
        message.receiver = Weir_Cluster_NodeID(self.receiver)
        message.term = self.term.rawValue
        message.body = Self.encoded(self.body)
        return message
    }

    private static func encoded(_ body: Body) -> Weir_Cluster_RaftMessage.OneOf_Body {
        switch body {
        case .requestPreVote(let lastEntry): .requestPreVote(Weir_Cluster_LogPosition(lastEntry))
        case .preVote(let isGranted): .preVote(isGranted)
        case .requestVote(let lastEntry, let isTransfer):
            .requestVote(
                .with {
                    $0.lastEntry = Weir_Cluster_LogPosition(lastEntry)
                    $0.isTransfer = isTransfer
                }
            )
        case .vote(let isGranted): .vote(isGranted)
        case .append(let request): .append(Self.encoded(request))
        case .appendAccepted(let session, let through):
            .appendAccepted(
                .with {
                    $0.session = session.rawValue
                    $0.through = through.rawValue
                }
            )
        case .appendRejected(let session, let previous, let hint, let hasLostEntries):
            .appendRejected(
                .with {
                    $0.session = session.rawValue
                    $0.previous = previous.rawValue
                    $0.hint = Weir_Cluster_LogPosition(hint)
                    $0.hasLostEntries = hasLostEntries
                }
            )
        case .heartbeat(let session, let commitIndex, let round):
            .heartbeat(
                .with {
                    $0.session = session.rawValue
                    $0.commitIndex = commitIndex.rawValue
                    $0.round = round
                }
            )
        case .heartbeatReply(let session, let round):
            .heartbeatReply(
                .with {
                    $0.session = session.rawValue
                    $0.round = round
                }
            )
        case .snapshotChunk(let chunk): .snapshotChunk(Self.encoded(chunk))
        case .snapshotProgress(let session, let position, let receivedBytes):
            .snapshotProgress(
                .with {
                    $0.session = session.rawValue
                    $0.position = Weir_Cluster_LogPosition(position)
                    $0.receivedBytes = UInt64(receivedBytes)
                }
            )
        case .newerTerm: .newerTerm(true)
        case .timeoutNow: .timeoutNow(true)
        }
    }

    private static func encoded(_ request: AppendRequest) -> Weir_Cluster_RaftMessage.Append {
        .with {
            $0.session = request.session.rawValue
            $0.previous = Weir_Cluster_LogPosition(request.previous)
            $0.entries = request.entries.map { Weir_Cluster_LogEntry($0) }
            $0.commitIndex = request.commitIndex.rawValue
        }
    }

    private static func encoded(_ chunk: SnapshotChunk) -> Weir_Cluster_RaftMessage.SnapshotChunk {
        .with {
            $0.session = chunk.session.rawValue
            $0.position = Weir_Cluster_LogPosition(chunk.snapshot.position)
            $0.membership = Weir_Cluster_Membership(chunk.snapshot.membership)
            $0.byteCount = UInt64(chunk.snapshot.byteCount)
            $0.offset = UInt64(chunk.offset)
            $0.bytes = .init(chunk.bytes)
        }
    }

    // MARK: Decoding

    /// The highest Raft term that is accepted in a message.
    ///
    /// No real cluster reaches it, and a term near the maximum integer would prevent further elections.
    private static let termLimit: UInt64 = 1 << 60

    /// Decodes a message, or returns nil if a number is out of range or the body is missing.
    init?(_ message: Weir_Cluster_RaftMessage) {
        guard message.term <= Self.termLimit else { return nil }
        guard let body = message.body.flatMap({ Self.decoded($0) }) else { return nil }
        self.init(
            sender: ReplicaID(message.sender),
            receiver: ReplicaID(message.receiver),
            term: Term(rawValue: message.term),
            body: body
        )
    }

    private static func decoded(_ body: Weir_Cluster_RaftMessage.OneOf_Body) -> Body? {
        switch body {
        case .requestPreVote(let lastEntry): .requestPreVote(lastEntry: LogPosition(lastEntry))
        case .preVote(let isGranted): .preVote(isGranted: isGranted)
        case .requestVote(let request):
            .requestVote(lastEntry: LogPosition(request.lastEntry), isTransfer: request.isTransfer)
        case .vote(let isGranted): .vote(isGranted: isGranted)
        case .append(let request): Self.decoded(request)
        case .appendAccepted(let reply):
            .appendAccepted(
                session: ReplicationSession(rawValue: reply.session),
                through: LogIndex(received: reply.through)
            )
        case .appendRejected(let reply):
            .appendRejected(
                session: ReplicationSession(rawValue: reply.session),
                previous: LogIndex(received: reply.previous),
                hint: LogPosition(reply.hint),
                hasLostEntries: reply.hasLostEntries
            )
        case .heartbeat(let heartbeat):
            .heartbeat(
                session: ReplicationSession(rawValue: heartbeat.session),
                commitIndex: LogIndex(received: heartbeat.commitIndex),
                round: heartbeat.round
            )
        case .heartbeatReply(let reply):
            .heartbeatReply(session: ReplicationSession(rawValue: reply.session), round: reply.round)
        case .snapshotChunk(let chunk): Self.decoded(chunk)
        case .snapshotProgress(let progress):
            Int(exactly: progress.receivedBytes).map {
                .snapshotProgress(
                    session: ReplicationSession(rawValue: progress.session),
                    position: LogPosition(progress.position),
                    receivedBytes: $0
                )
            }
        case .newerTerm: .newerTerm
        case .timeoutNow: .timeoutNow
        }
    }

    /// Decodes an append request, or returns nil unless its entries follow `previous` without gaps, as the Raft core
    /// requires.
    private static func decoded(_ request: Weir_Cluster_RaftMessage.Append) -> Body? {
        let previous = LogPosition(request.previous)
        var entries: [LogEntry] = []
        entries.reserveCapacity(request.entries.count)
        for encoded in request.entries {
            let entry = LogEntry(encoded)
            let before = entries.last?.position ?? previous
            guard entry.index.rawValue == before.index.rawValue &+ 1, entry.term >= before.term else { return nil }
            entries.append(entry)
        }
        return .append(
            AppendRequest(
                session: ReplicationSession(rawValue: request.session),
                previous: previous,
                entries: entries,
                commitIndex: LogIndex(received: request.commitIndex)
            )
        )
    }

    private static func decoded(_ chunk: Weir_Cluster_RaftMessage.SnapshotChunk) -> Body? {
        guard let byteCount = Int(exactly: chunk.byteCount), let offset = Int(exactly: chunk.offset),
            offset <= byteCount, chunk.bytes.count <= byteCount - offset
        else { return nil }
        let metadata = SnapshotMetadata(
            position: LogPosition(chunk.position),
            membership: Membership(chunk.membership),
            byteCount: byteCount
        )
        return .snapshotChunk(
            SnapshotChunk(
                session: ReplicationSession(rawValue: chunk.session),
                snapshot: metadata,
                offset: offset,
                bytes: Array(chunk.bytes)
            )
        )
    }
}

// MARK: Parts of messages

extension LogIndex {
    /// Creates an index from a number received from a peer.
    ///
    /// The number is clamped to a limit that no real log reaches, so that arithmetic cannot overflow.
    init(received rawValue: UInt64) {
        self.init(rawValue: min(rawValue, 1 << 60))
    }
}

extension Weir_Cluster_NodeID {
    init(_ id: ReplicaID) {
        self.init()
        self.node = id.node
        self.incarnation = id.incarnation
    }
}

extension ReplicaID {
    init(_ id: Weir_Cluster_NodeID) {
        self.init(node: id.node, incarnation: id.incarnation)
    }
}

extension Weir_Cluster_LogPosition {
    init(_ position: LogPosition) {
        self.init()
        self.term = position.term.rawValue
        self.index = position.index.rawValue
    }
}

extension LogPosition {
    init(_ position: Weir_Cluster_LogPosition) {
        self.init(term: Term(rawValue: position.term), index: LogIndex(received: position.index))
    }
}

extension Weir_Cluster_Membership {
    init(_ membership: Membership) {
        self.init()
        self.voters = membership.voters.map { Weir_Cluster_NodeID($0) }
        self.outgoingVoters = membership.outgoingVoters.map { Weir_Cluster_NodeID($0) }
        self.learners = membership.learners.map { Weir_Cluster_NodeID($0) }
    }
}

extension Membership {
    init(_ membership: Weir_Cluster_Membership) {
        self.init(
            voters: membership.voters.map { ReplicaID($0) },
            outgoingVoters: membership.outgoingVoters.map { ReplicaID($0) },
            learners: membership.learners.map { ReplicaID($0) }
        )
    }
}

extension Weir_Cluster_LogEntry {
    init(_ entry: LogEntry) {
        self.init()
        self.position = Weir_Cluster_LogPosition(entry.position)
        switch entry.payload {
        case .empty: break
        case .command(let bytes): self.command = .init(bytes)
        case .membership(let membership): self.membership = Weir_Cluster_Membership(membership)
        }
    }
}

extension LogEntry {
    init(_ entry: Weir_Cluster_LogEntry) {
        let position = LogPosition(entry.position)
        let payload: Payload =
            switch entry.payload {
            case nil: .empty
            case .command(let bytes): .command(Array(bytes))
            case .membership(let membership): .membership(Membership(membership))
            }
        self.init(index: position.index, term: position.term, payload: payload)
    }
}
