package import CoreTypes

/// The unique identifier of a cluster: 128 random bits, generated when the cluster is created.
package struct ClusterID: Hashable, Sendable, CustomStringConvertible {
    static let byteCount = 16

    /// The 16 bytes of the identifier.
    package let bytes: [UInt8]

    package static func random() -> ClusterID {
        ClusterID(checked: Secret.random(count: Self.byteCount))
    }

    private init(checked bytes: [UInt8]) {
        self.bytes = bytes
    }

    /// Parses the format of ``description``, or returns nil if the input is anything else.
    package init?(_ text: some StringProtocol) {
        guard text.utf8.count == 2 * Self.byteCount, let bytes = Hexadecimal.bytes(text) else { return nil }
        self.bytes = bytes
    }

    package var description: String { Hexadecimal.text(self.bytes) }
}

/// The human-readable name of a node: 1 to 63 letters, digits, dots, hyphens and underscores.
package struct NodeName: Hashable, Sendable, CustomStringConvertible {
    package static let byteLimit = 63
    package let text: String

    /// Creates a name, or returns nil if it is invalid.
    package init?(_ text: some StringProtocol) {
        let isName = text.utf8.allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "."), UInt8(ascii: "-"), UInt8(ascii: "_"):
                true
            default: false
            }
        }
        guard isName, (1...Self.byteLimit).contains(text.utf8.count) else { return nil }
        self.text = String(text)
    }

    package var description: String { self.text }
}

/// The identity of a node, as stated in its certificate.
package struct NodeIdentity: Hashable, Sendable, CustomStringConvertible {
    package let cluster: ClusterID
    package let id: ReplicaID
    package let name: NodeName

    package init(cluster: ClusterID, id: ReplicaID, name: NodeName) {
        self.cluster = cluster
        self.id = id
        self.name = name
    }

    package var description: String { "node \(self.id) '\(self.name)'" }

    /// The URI that appears in the certificate: `weir://CLUSTER/NODE/INCARNATION/NAME`.
    var uri: String { "\(Self.uri(of: self.cluster))/\(self.id.node)/\(self.id.incarnation)/\(self.name)" }

    /// Returns the URI of a cluster's certificate authority, `weir://CLUSTER`.
    static func uri(of cluster: ClusterID) -> String { "weir://\(cluster)" }

    /// Parses the format of ``uri``.
    ///
    /// Returns nil for any other spelling, so that two different strings never name the same node.
    init?(uri: String) {
        let parts = uri.split(separator: "/", maxSplits: 6, omittingEmptySubsequences: false)
        guard parts.count == 6, let cluster = ClusterID(parts[2]), let node = UInt32(parts[3]),
            let incarnation = UInt32(parts[4]), let name = NodeName(parts[5])
        else { return nil }
        self.init(cluster: cluster, id: ReplicaID(node: node, incarnation: incarnation), name: name)
        guard self.uri == uri else { return nil }
    }
}
