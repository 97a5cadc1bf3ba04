/// The credentials of a node: its certificate, the matching private key and the authority that it trusts.
package struct NodeCredentials: Sendable {
    package let authority: AuthorityCertificate
    package let certificate: NodeCertificate
    package let key: PrivateKey

    package var identity: NodeIdentity { self.certificate.identity }

    /// Creates credentials after checking that the certificate is valid and matches the key.
    ///
    /// `time` is in milliseconds since 1970.
    package init(
        authority: AuthorityCertificate,
        certificate: [UInt8],
        key: PrivateKey,
        at time: Int64
    ) throws(CertificateError) {
        let certificate = try authority.verify(certificate, at: time)
        guard certificate.key == key.publicKey else { throw .otherKey }
        self.authority = authority
        self.certificate = certificate
        self.key = key
    }
}
