import ClusterMessages
import GossipCore

/// The wire encoding of gossip messages.
extension GossipMessage {
    var encoded: Weir_Cluster_GossipUpdate {
        var message = Weir_Cluster_GossipUpdate()
        message.receiver = Weir_Cluster_NodeID(self.receiver)
        message.body =
            switch self.body {
            case .ping(let sequence): .ping(sequence)
            case .acknowledgement(let sequence): .acknowledgement(sequence)
            case .pingRequest(let target, let sequence):
                .pingRequest(
                    .with {
                        $0.target = Weir_Cluster_NodeID(target)
                        $0.sequence = sequence
                    }
                )
            case .negativeAcknowledgement(let sequence): .negativeAcknowledgement(sequence)
            case .sync(let isReply): .sync(isReply)
            }
        message.updates = self.updates.map { Weir_Cluster_MemberRecord($0) }
        if let probe = self.relayed {
            message.relayed.requester = Weir_Cluster_NodeID(probe.requester)
            message.relayed.target = Weir_Cluster_NodeID(probe.target)
            message.relayed.sequence = probe.sequence
            if let signature = probe.signature { message.relayed.origin = signature.encoded }
        }
        return message
    }

    /// Decodes a message, or returns nil if the body is missing or a status is unknown.
    init?(_ message: Weir_Cluster_GossipUpdate, from sender: NodeID) {
        let body: Body
        switch message.body {
        case .ping(let sequence): body = .ping(sequence: sequence)
        case .acknowledgement(let sequence): body = .acknowledgement(sequence: sequence)
        case .pingRequest(let request):
            body = .pingRequest(target: NodeID(request.target), sequence: request.sequence)
        case .negativeAcknowledgement(let sequence): body = .negativeAcknowledgement(sequence: sequence)
        case .sync(let isReply): body = .sync(isReply: isReply)
        case nil: return nil
        }
        let updates = message.updates.compactMap { MemberRecord($0) }
        guard updates.count == message.updates.count else { return nil }
        self.init(sender: sender, receiver: NodeID(message.receiver), body: body, updates: updates)
        guard message.hasRelayed else { return }
        let probe = message.relayed
        self.relayed = RelayedProbe(
            requester: NodeID(probe.requester),
            target: NodeID(probe.target),
            sequence: probe.sequence,
            signature: probe.hasOrigin ? OriginSignature(probe.origin) : nil
        )
    }
}

extension OriginSignature {
    fileprivate var encoded: Weir_Cluster_OriginSignature {
        .with { ($0.certificate, $0.signature) = (self.certificate, self.bytes) }
    }

    fileprivate init(_ message: Weir_Cluster_OriginSignature) {
        self.init(certificate: message.certificate, bytes: message.signature)
    }
}

extension Weir_Cluster_MemberRecord {
    init(_ record: MemberRecord) {
        self.init()
        self.id = Weir_Cluster_NodeID(record.id)
        self.status =
            switch record.status {
            case .alive: .alive
            case .suspect: .suspect
            case .unreachable: .unreachable
            case .left: .left
            }
        self.refutation = record.refutation
        if let accuser = record.accuser { self.accuser = Weir_Cluster_NodeID(accuser) }
        if let signature = record.signature { self.origin = signature.encoded }
    }
}

extension MemberRecord {
    init?(_ record: Weir_Cluster_MemberRecord) {
        let status: Status
        switch record.status {
        case .alive: status = .alive
        case .suspect: status = .suspect
        case .unreachable: status = .unreachable
        case .left: status = .left
        default: return nil
        }
        self.init(
            id: NodeID(record.id),
            status: status,
            refutation: record.refutation,
            accuser: record.hasAccuser ? NodeID(record.accuser) : nil
        )
        if record.hasOrigin { self.signature = OriginSignature(record.origin) }
    }
}
