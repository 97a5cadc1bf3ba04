import CoreTypes
import CredentialsTestKit
import Testing

@testable import Credentials

@Suite struct AuthorityTests {
    private let authority: Authority
    private let now = FixedClock.now
    private let day = FixedClock.day

    init() throws {
        self.authority = try .make()
    }

    /// RFC 8032 §7.1, the first test.
    @Test func `keys match the Ed25519 test vector`() throws {
        let secret = "9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60"
        let encoded = try #require(Hexadecimal.bytes("302e020100300506032b657004220420" + secret))

        let key = try #require(PrivateKey(encoded: encoded))

        #expect("\(key.publicKey)" == "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a")
        #expect(key.encoded == encoded)
        #expect(!"\(key)".contains(secret))
        #expect(PrivateKey(encoded: encoded + [0]) == nil)
    }

    @Test func `a certificate contains the node's identity, key and validity period`() throws {
        let key = PrivateKey.random().publicKey
        let id = ReplicaID(node: .max, incarnation: 3)
        let name = NodeName.make(String(repeating: "n", count: 63))

        let made = try self.authority.certify(key, as: id, name: name, at: self.now)
        let read = try self.authority.certificate.verify(made.bytes, at: self.now)

        #expect(read == made)
        #expect(read.identity == NodeIdentity(cluster: self.authority.certificate.cluster, id: id, name: name))
        #expect(read.key == key)
        #expect(read.validity == (self.now - self.day)...(self.now + 365 * self.day))
    }

    @Test func `a certificate is valid from a day before it is issued until a year after`() throws {
        let made = try self.authority.credentials().certificate
        let authority = self.authority.certificate

        #expect(try authority.verify(made.bytes, at: self.now - self.day) == made)
        #expect(try authority.verify(made.bytes, at: self.now + 365 * self.day) == made)
        #expect(throws: CertificateError.notYetValid(made.identity, forSeconds: 3_600)) {
            try authority.verify(made.bytes, at: self.now - self.day - 3_600_000)
        }
        #expect(throws: CertificateError.expired(made.identity, sinceSeconds: 1)) {
            try authority.verify(made.bytes, at: self.now + 365 * self.day + 1_000)
        }
    }

    @Test func `a certificate is renewed in the second half of its validity, with the same node and key`() throws {
        let first = try self.authority.credentials().certificate
        let later = self.now + 183 * self.day

        let second = try self.authority.renew(first, at: later)

        #expect(!first.isRenewalDue(at: self.now + 181 * self.day))
        #expect(first.isRenewalDue(at: later))
        #expect(!second.isRenewalDue(at: later))
        #expect(second.identity == first.identity && second.key == first.key)
    }

    @Test func `a certificate from another authority is refused even if it names this cluster`() throws {
        let other = try Authority.make()
        let name = NodeIdentity.uri(of: self.authority.certificate.cluster)
        let impostor = CertificateContent(
            key: other.key.publicKey,
            name: name,
            validity: self.now...(self.now + self.day),
            isAuthority: true
        )
        let forged = try AuthorityCertificate(bytes: other.key.certify(impostor, issuer: name))
        let node = try #require(Authority(certificate: forged, key: other.key)).credentials().certificate

        #expect(node.identity.cluster == self.authority.certificate.cluster)
        #expect(throws: CertificateError.otherAuthority) {
            try self.authority.certificate.verify(node.bytes, at: self.now)
        }
    }

    @Test func `authority and node certificates are not interchangeable`() throws {
        let node = try self.authority.credentials().certificate

        #expect(throws: CertificateError.notANode) {
            try self.authority.certificate.verify(self.authority.certificate.bytes, at: self.now)
        }
        #expect(throws: CertificateError.notAnAuthority) { try AuthorityCertificate(bytes: node.bytes) }
        #expect(Authority(certificate: self.authority.certificate, key: .random()) == nil)
    }

    @Test func `a certificate with any byte changed is refused`() throws {
        let bytes = try self.authority.credentials().certificate.bytes

        for index in bytes.indices {
            var changed = bytes
            changed[index] ^= 1
            #expect(throws: CertificateError.self) {
                try self.authority.certificate.verify(changed, at: self.now)
            }
        }
        #expect(throws: CertificateError.unreadable) {
            try self.authority.certificate.verify(bytes + [0], at: self.now)
        }
        #expect(throws: CertificateError.unreadable) { try self.authority.certificate.verify([], at: self.now) }
    }

    // MARK: Requests

    @Test func `a joining node gets the certificate that it requests`() throws {
        let key = PrivateKey.random()
        let request = CertificateRequest(
            name: .make("beta"),
            key: key,
            authority: self.authority.certificate.fingerprint
        )
        let received = try #require(CertificateRequest(bytes: request.bytes))

        let certificate = try self.authority.certify(received, as: ReplicaID(node: 2), at: self.now)

        #expect(certificate.key == key.publicKey)
        #expect(certificate.identity.name.text == "beta")
        #expect(certificate.identity.id == ReplicaID(node: 2))
    }

    @Test func `a request that was changed, or is for another cluster, is refused`() throws {
        let fingerprint = self.authority.certificate.fingerprint
        let request = CertificateRequest(name: .make("beta"), key: .random(), authority: fingerprint)
        let elsewhere = CertificateRequest(name: .make("beta"), key: .random(), authority: Digest(of: []))

        for index in request.bytes.indices {
            var bytes = request.bytes
            bytes[index] ^= 1
            guard let changed = CertificateRequest(bytes: bytes) else { continue }
            #expect(!changed.isSigned(for: fingerprint))
        }
        #expect(throws: CertificateError.requestNotSigned) {
            try self.authority.certify(elsewhere, as: ReplicaID(node: 2), at: self.now)
        }
        #expect(CertificateRequest(bytes: Array(request.bytes.prefix(97))) == nil)
        #expect(CertificateRequest(bytes: request.bytes + Array(repeating: 97, count: 60)) == nil)
    }

    @Test(arguments: ["", "a b", "a/b", "ä", "a\n", String(repeating: "a", count: 64)])
    func `a node name that is empty, too long or has invalid characters is refused`(text: String) {
        #expect(NodeName(text) == nil)
    }
}
