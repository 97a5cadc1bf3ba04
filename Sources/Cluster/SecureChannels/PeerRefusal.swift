package import CoreTypes
package import Credentials

/// The reason why a connection between nodes was refused.
package enum PeerRefusal: Error, Hashable, Sendable, CustomStringConvertible {
    case certificate(CertificateError)
    /// The peer does not belong to the cluster that the join token is for.
    case otherCluster
    /// The peer that connected has no certificate.
    case noCertificate
    /// A different node of the cluster is listening at this address.
    case otherNode(NodeIdentity, expected: ReplicaID)
    /// The peer does not support TLS 1.3.
    case notTLS13
    /// The peer rejected this node's certificate, or its lack of one.
    case refusedByPeer
    /// The handshake timed out.
    case silent
    /// Any other failure, with the TLS library's message.
    case failed(String)

    package var description: String {
        switch self {
        case .certificate(let error): error.description
        case .otherCluster:
            "can't join: whoever answers there belongs to another cluster than the token; check the address, or get a token "
                + "of that cluster with 'weir cluster token'"
        case .noCertificate:
            "can't accept the connection: the peer shows no certificate; let it join first, with a token of 'weir cluster token'"
        case .otherNode(let found, let expected):
            "can't connect to node \(expected): \(found) answers there; check the address that node \(expected) was given"
        case .notTLS13:
            "can't secure the connection: the peer doesn't speak TLS 1.3; check that address and port are those of a Weir node "
                + "that wasn't started with --insecure"
        case .refusedByPeer:
            "can't talk to the peer: it refused this node's certificate; its log says why"
        case .silent:
            "can't secure the connection: the peer said nothing for too long; check that it is a Weir node"
        case .failed(let reason):
            "can't secure the connection: \(reason); check the network and the peer's log"
        }
    }

    init(_ error: TLSError) {
        self =
            switch error.kind {
            case .noCertificate: .noCertificate
            case .certificateRefusedByPeer: .refusedByPeer
            case .unsupportedProtocol: .notTLS13
            case .untrustedCertificate, .truncated, .other: .failed(error.description)
            }
    }
}
