/// An error in verifying a certificate or a certificate request.
package enum CertificateError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The bytes are not a certificate in the form that Weir issues.
    case unreadable
    case notAnAuthority
    /// The certificate was not signed by the cluster's authority.
    case otherAuthority
    /// The certificate was signed by the cluster's authority but does not identify a node.
    case notANode
    case notYetValid(NodeIdentity, forSeconds: Int64)
    case expired(NodeIdentity, sinceSeconds: Int64)
    /// The requester does not have the private key, or signed the request for another cluster.
    case requestNotSigned
    /// The certificate does not match the node's private key.
    case otherKey

    package var description: String {
        switch self {
        case .unreadable:
            "cannot read the certificate: it was not issued by Weir; check that the address belongs to a Weir node"
        case .notAnAuthority:
            "cannot trust the authority's certificate: it is not a CA certificate; copy 'authority.der' from another "
                + "node of the cluster"
        case .otherAuthority:
            "cannot trust the certificate: another cluster's authority issued it; check the address, or join the node "
                + "to this cluster with a token from 'weir cluster token'"
        case .notANode:
            "cannot trust the certificate: it does not name a node of this cluster; join the node with a token from "
                + "'weir cluster token'"
        case .notYetValid(let identity, let seconds):
            "cannot trust the certificate of \(identity): it will not be valid for another \(Self.text(seconds)); "
                + "check the clocks of both machines"
        case .expired(let identity, let seconds):
            "cannot trust the certificate of \(identity): it expired \(Self.text(seconds)) ago; check the clocks of "
                + "both machines, or rejoin the node with a token from 'weir cluster token'"
        case .requestNotSigned:
            "cannot issue the certificate: the signature of the certificate request is not valid for this cluster; try "
                + "joining the node again"
        case .otherKey:
            "cannot use the certificate: it does not match the node's private key; join the node with a token from "
                + "'weir cluster token'"
        }
    }

    /// Formats a duration in days, hours or seconds, depending on its length.
    private static func text(_ seconds: Int64) -> String {
        if seconds >= 2 * 86_400 { return "\(seconds / 86_400) days" }
        return seconds >= 2 * 3_600 ? "\(seconds / 3_600) hours" : "\(seconds) seconds"
    }
}
