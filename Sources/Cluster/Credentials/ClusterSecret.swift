internal import CoreTypes
internal import Environment
internal import Platform

/// A secret from which nodes derive the key of their cluster's certificate authority.
///
/// The key also depends on the random ID of the cluster, so certificates are never valid in a later cluster.
///
/// Source: docs/decisions/0021-a-cluster-has-one-certificate-authority-and-uses-ed25519-keys.md
package struct ClusterSecret: Sendable, CustomStringConvertible, CustomReflectable {
    /// An error that never quotes the secret.
    package struct Problem: Error, CustomStringConvertible {
        package let description: String
    }

    /// A short secret could be found by testing guesses against the authority's public certificate.
    private static let minimumBytes = 32
    private static let fileBytesLimit = 4_096

    private let digest: Digest

    /// Creates a secret, or returns nil if it is too short.
    ///
    /// Whitespace is ignored, because tools differ in whether they add a final newline.
    package init?(bytes: [UInt8]) {
        let content = bytes.filter { !" \t\r\n".utf8.contains($0) }
        guard content.count >= Self.minimumBytes else { return nil }
        self.digest = Digest(of: content)
    }

    package static func read(_ path: String) throws(Problem) -> ClusterSecret {
        let bytes: [UInt8]?
        do {
            bytes = try WholeFile.read(path, byteLimit: Self.fileBytesLimit)
        } catch {
            throw Problem(description: "cannot use --cluster-secret: \(error)")
        }
        if let bytes, let secret = ClusterSecret(bytes: bytes) { return secret }
        let reason = bytes == nil ? "there is no such file" : "it is shorter than \(Self.minimumBytes) bytes"
        throw Problem(
            description: "cannot use --cluster-secret '\(path)': \(reason); create it with 'openssl rand -hex 32'"
        )
    }

    private func key(of cluster: ClusterID) -> PrivateKey {
        let input: [UInt8] = Array("weir cluster authority 1".utf8) + cluster.bytes + self.digest.bytes
        guard let key = PrivateKey(bytes: Digest(of: input).bytes) else {
            preconditionFailure("any 32 bytes are a private key")
        }
        return key
    }

    /// Returns the authority with the given certificate, or nil if it was not derived from this secret.
    package func authority(of certificate: AuthorityCertificate) -> Authority? {
        Authority(certificate: certificate, key: self.key(of: certificate.cluster))
    }

    /// Returns the credentials of the first node of a new cluster.
    package func makeCredentials(name: NodeName, at time: Int64) throws(CertificateError) -> NodeCredentials {
        let (cluster, key) = (ClusterID.random(), PrivateKey.random())
        let authority = try Authority.make(cluster, key: self.key(of: cluster), at: time)
        let certificate = try authority.certify(key.publicKey, as: ReplicaID(node: 1), name: name, at: time)
        return try NodeCredentials(authority: authority.certificate, certificate: certificate.bytes, key: key, at: time)
    }

    package var description: String { "cluster secret" }
    package var customMirror: Mirror { Mirror(self, children: [:]) }
}
