internal import CoreTypes
package import Credentials
internal import Environment

/// A wall clock that does not advance.
package struct FixedClock: WallClock {
    /// The first day of 2027, in milliseconds since 1970.
    package static let now: Int64 = 1_798_761_600_000
    package static let day: Int64 = 86_400_000

    package let millisecondsSince1970: Int64

    /// Creates a clock that is `days` ahead of ``now``.
    package init(days: Int64 = 0) {
        self.millisecondsSince1970 = Self.now + days * Self.day
    }
}

extension NodeName {
    /// Returns a node name from a string that is known to be valid.
    package static func make(_ text: String = "alpha") -> NodeName {
        guard let name = NodeName(text) else { preconditionFailure("'\(text)' is not a valid node name") }
        return name
    }
}

extension Authority {
    /// Creates the certificate authority of a new cluster.
    package static func make() throws(CertificateError) -> Authority { try .make(at: FixedClock.now) }

    /// Returns the credentials of a node certified by this authority.
    package func credentials(node: UInt32 = 1, name: String = "alpha") throws(CertificateError) -> NodeCredentials {
        let key = PrivateKey.random()
        let id = ReplicaID(node: node)
        let certificate = try self.certify(key.publicKey, as: id, name: .make(name), at: FixedClock.now)
        return try NodeCredentials(
            authority: self.certificate,
            certificate: certificate.bytes,
            key: key,
            at: FixedClock.now
        )
    }
}
