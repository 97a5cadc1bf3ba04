/// An error in verifying a certificate or a certificate request.
package enum CertificateError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The bytes are not a certificate in the form that Weir issues.
    case unreadable
    case notAnAuthority
    /// The certificate was not signed by the cluster's authority.
    case otherAuthority
    /// The certificate was signed by the cluster's authority but does not name a node.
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
            "can't read the certificate: it isn't one that Weir made; check that the address is that of a Weir node"
        case .notAnAuthority:
            "can't trust the authority's certificate: it is no authority's; copy 'authority.der' from another node of the cluster"
        case .otherAuthority:
            "can't trust the certificate: another cluster's authority issued it; check the address, or let the node join this "
                + "cluster with a token of 'weir cluster token'"
        case .notANode:
            "can't trust the certificate: it names no node of this cluster; let the node join with a token of 'weir cluster token'"
        case .notYetValid(let identity, let seconds):
            "can't trust the certificate of \(identity): it is valid only in \(Self.text(seconds)); set the clocks of both "
                + "machines right"
        case .expired(let identity, let seconds):
            "can't trust the certificate of \(identity): it expired \(Self.text(seconds)) ago; check the clocks of both machines, "
                + "or let the node join again with a token of 'weir cluster token'"
        case .requestNotSigned:
            "can't issue the certificate: the request isn't signed by its key for this cluster; let the node join again"
        case .otherKey:
            "can't use the certificate: it belongs to another key than the node's; let the node join with a token of "
                + "'weir cluster token'"
        }
    }

    /// Formats a duration in days, hours or seconds, depending on its length.
    private static func text(_ seconds: Int64) -> String {
        if seconds >= 2 * 86_400 { return "\(seconds / 86_400) days" }
        return seconds >= 2 * 3_600 ? "\(seconds / 3_600) hours" : "\(seconds) seconds"
    }
}
