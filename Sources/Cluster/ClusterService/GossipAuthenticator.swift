import CoreTypes
import Credentials
import GossipCore

/// An authenticator that signs the gossip that originates on this node and removes unauthenticated records from
/// received gossip.
///
/// A record is authentic if its origin signed it, or if its origin is the sender, which TLS has authenticated. The
/// second rule lets older nodes take part without the need to accept unsigned relayed records.
struct GossipAuthenticator {
    /// The result of verification, which is the received message with its unauthenticated parts removed.
    struct Verdict {
        var message: GossipMessage

        /// Relayed records that had no signature.
        var unsigned: [MemberRecord] = []
    }

    private let id: NodeID
    private let signer: MessageSigner
    private var verifier: MessageVerifier

    /// A cache of the most recently signed or verified record for each member.
    ///
    /// It avoids repeated work, because the same record is gossiped many times.
    private var known: [NodeID: MemberRecord] = [:]

    /// The maximum number of records in the cache, and the maximum number read from one message.
    private static let recordLimit = GossipConfiguration().membersLimit

    private(set) var validCount = 0
    private(set) var missingCount = 0
    private(set) var invalidCount = 0

    init(_ credentials: NodeCredentials) {
        self.id = credentials.identity.id
        self.signer = MessageSigner(credentials)
        self.verifier = MessageVerifier(authority: credentials.authority)
    }

    // MARK: Sending

    mutating func sign(_ message: inout GossipMessage) {
        for index in message.updates.indices { self.sign(&message.updates[index]) }
        guard let content = message.relayedContent, content.origin == self.id else { return }
        // A forwarded probe already has a signature, which this node must not replace with its own.
        if message.relayed?.signature == nil { message.relayed?.signature = self.signature(of: content) }
    }

    private mutating func sign(_ record: inout MemberRecord) {
        guard record.signature == nil, let content = record.content, content.origin == self.id else { return }
        let known = self.known[record.id]
        record.signature = known?.content == content ? known?.signature : self.signature(of: content)
        self.remember(record)
    }

    private func signature(of content: SignedContent) -> OriginSignature {
        OriginSignature(certificate: self.signer.certificate, bytes: self.signer.sign(content))
    }

    private mutating func remember(_ record: MemberRecord) {
        if self.known.count >= Self.recordLimit { self.known = [:] }
        self.known[record.id] = record
    }

    // MARK: Receiving

    /// Verifies a received message.
    ///
    /// Returns nil if a signature is invalid, because no correct node relays such a record.
    ///
    /// `isRemoved` returns whether a node has left the cluster, after which its key is no longer trusted.
    mutating func verify(_ message: GossipMessage, isRemoved: (NodeID) -> Bool) -> Verdict? {
        var verdict = Verdict(message: message)
        verdict.message.updates = []
        verdict.message.relayed = nil
        for record in message.updates.prefix(Self.recordLimit) where record.origin.map(isRemoved) != true {
            if record.signature != nil {
                guard self.known[record.id] == record || self.verifies(record.signature, of: record.content) else {
                    return nil
                }
                self.remember(record)
                verdict.message.updates.append(record)
            } else if record.origin == message.sender {
                verdict.message.updates.append(record)
            } else if record != MemberRecord(id: record.id) {
                // A default record is not counted: it is only a placeholder for a member unknown to the sender.
                self.missingCount += 1
                verdict.unsigned.append(record)
            }
        }
        if let signature = message.relayed?.signature {
            guard self.verifies(signature, of: message.relayedContent) else { return nil }
            verdict.message.relayed = message.relayed
        }
        return verdict
    }

    private mutating func verifies(_ signature: OriginSignature?, of content: SignedContent?) -> Bool {
        guard let signature, let content,
            self.verifier.verifies(signature.bytes, of: content, certificate: signature.certificate)
        else {
            self.invalidCount += 1
            return false
        }
        self.validCount += 1
        return true
    }
}

extension MemberRecord {
    /// The content to sign, or nil if the record suspects a node but does not name the accuser.
    fileprivate var content: SignedContent? {
        let values = [UInt64(self.status.rawValue), self.refutation]
        return self.origin.map { SignedContent(.memberRecord, origin: $0, subject: self.id, values: values) }
    }
}

extension GossipMessage {
    fileprivate var relayedContent: SignedContent? {
        guard let probe = self.relayed else { return nil }
        return switch self.body {
        case .ping, .pingRequest:
            SignedContent(.probeRequest, origin: probe.requester, subject: probe.target, values: [probe.sequence])
        case .acknowledgement:
            SignedContent(.probeResponse, origin: probe.target, subject: probe.requester, values: [probe.sequence])
        case .negativeAcknowledgement, .sync: nil
        }
    }
}
