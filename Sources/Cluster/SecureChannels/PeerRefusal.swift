package import CoreTypes
package import Credentials

/// The reason why a connection between nodes was refused.
package enum PeerRefusal: Error, Hashable, Sendable, CustomStringConvertible {
    case certificate(CertificateError)
    /// The peer does not belong to the cluster that issued the join token.
    case otherCluster
    /// The peer's authority was not derived from this node's cluster secret.
    case otherSecret
    /// The peer that connected has no certificate.
    case noCertificate
    /// A different node of the cluster is listening at this address.
    case otherNode(NodeIdentity, expected: ReplicaID)
    /// The peer does not support TLS 1.3.
    case notTLS13
    /// The peer rejected this node's certificate, or required one that this node did not present.
    case refusedByPeer
    /// The handshake timed out.
    case silent
    /// Any other failure, with the TLS library's message.
    case failed(String)

    package var description: String {
        switch self {
        case .certificate(let error): error.description
        case .otherCluster:
            "cannot join: the node at that address does not belong to the cluster that issued the token; check the "
                + "address, or get a token for that node's cluster with 'weir cluster token'"
        case .otherSecret: "the node has a different cluster secret; give all nodes the same --cluster-secret file"
        case .noCertificate:
            "cannot accept the connection: the peer has no certificate; join it to the cluster first, with a token "
                + "from 'weir cluster token'"
        case .otherNode(let found, let expected):
            "cannot connect to node \(expected): \(found) is listening at its address; check the address configured "
                + "for node \(expected)"
        case .notTLS13:
            "cannot secure the connection: the peer does not support TLS 1.3; check that the address and port belong "
                + "to a Weir node that was not started with --insecure"
        case .refusedByPeer:
            "cannot connect to the peer: it rejected this node's certificate; see the peer's log for the reason"
        case .silent:
            "cannot secure the connection: the TLS handshake timed out; check that the peer is a Weir node"
        case .failed(let reason):
            "cannot secure the connection: \(reason); check the network and the peer's log"
        }
    }

    init(_ error: TLSError) {
        self =
            switch error.kind {
            case .noCertificate: .noCertificate
            case .certificateRefusedByPeer: .refusedByPeer
            case .unsupportedProtocol: .notTLS13
            case .untrustedCertificate, .wrongHost, .truncated, .other: .failed(error.description)
            }
    }
}
