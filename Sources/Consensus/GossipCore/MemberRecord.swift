package import CoreTypes

/// The identity of a gossip member, which consists of a node number and an incarnation.
package typealias NodeID = ReplicaID

/// A signature that proves which member created a record.
///
/// Other members relay it unchanged, and the gossip core treats it as opaque. The I/O layer signs the records that this
/// member creates, and verifies the records that it receives.
package struct OriginSignature: Hashable, Sendable {
    package var certificate: [UInt8]
    package var bytes: [UInt8]

    package init(certificate: [UInt8], bytes: [UInt8]) {
        self.certificate = certificate
        self.bytes = bytes
    }
}

/// A probe that another member relays.
///
/// The requester signs the request, and the target signs the response.
package struct RelayedProbe: Hashable, Sendable {
    package var requester: NodeID
    package var target: NodeID

    /// The sequence number of the probe.
    ///
    /// The requester starts at a random number and never reuses a number.
    package var sequence: UInt64
    package var signature: OriginSignature?

    package init(requester: NodeID, target: NodeID, sequence: UInt64, signature: OriginSignature? = nil) {
        self.requester = requester
        self.target = target
        self.sequence = sequence
        self.signature = signature
    }
}

/// The gossiped state of a member.
package struct MemberRecord: Hashable, Sendable {
    package enum Status: UInt8, Hashable, Sendable {
        case alive
        /// The member failed to respond to a probe, and can still refute the suspicion.
        case suspect
        /// The suspicion was not refuted in time.
        ///
        /// The member is still probed indefinitely, and the voters decide whether to remove it.
        case unreachable
        /// The member announced that it is leaving, and this incarnation will not return.
        case left
    }

    package var id: NodeID
    package var status: Status

    /// A counter that only the member itself increases, to refute accusations (SWIM's incarnation number).
    package var refutation: UInt64

    /// The member that reported this one as unresponsive.
    ///
    /// Reports from several independent members are stronger evidence than repeated reports from one.
    package var accuser: NodeID?

    /// The signature of the record's ``origin``.
    package var signature: OriginSignature?

    var isAccusation: Bool { self.status == .suspect || self.status == .unreachable }

    /// The only member that may create this record: the accuser for an accusation, and otherwise the member itself.
    package var origin: NodeID? { self.isAccusation ? self.accuser : self.id }

    package init(id: NodeID, status: Status = .alive, refutation: UInt64 = 0, accuser: NodeID? = nil) {
        self.id = id
        self.status = status
        self.refutation = refutation
        self.accuser = accuser
    }

    /// Returns whether this record supersedes another record of the same member.
    ///
    /// A higher refutation number wins, and for equal numbers the worse status wins (SWIM §4.2).
    package func overrides(_ other: MemberRecord) -> Bool {
        if self.status == .left || other.status == .left { return self.status == .left && other.status != .left }
        if self.refutation != other.refutation { return self.refutation > other.refutation }
        return self.status.rawValue > other.status.rawValue
    }
}

/// A message between members, which also carries membership updates.
package struct GossipMessage: Hashable, Sendable {
    package enum Body: Hashable, Sendable {
        case ping(sequence: UInt64)
        case acknowledgement(sequence: UInt64)
        /// Asks another member to probe a target.
        case pingRequest(target: NodeID, sequence: UInt64)
        /// The indirect probe also failed.
        ///
        /// Receiving this message confirms that the requester itself is healthy (Lifeguard, LHA-Probe).
        case negativeAcknowledgement(sequence: UInt64)
        /// A full exchange of membership state.
        case sync(isReply: Bool)
    }

    package var sender: NodeID
    package var receiver: NodeID
    package var body: Body
    package var updates: [MemberRecord]

    /// The indirect probe that this ping, ping request or acknowledgement is part of.
    package var relayed: RelayedProbe?

    package init(sender: NodeID, receiver: NodeID, body: Body, updates: [MemberRecord]) {
        self.sender = sender
        self.receiver = receiver
        self.body = body
        self.updates = updates
    }
}
