import CoreTypes
import CredentialsTestKit
import Foundation
import Testing

@testable import Credentials

@Suite struct CredentialsStoreTests {
    private let folder: TemporaryFolder
    private let store: CredentialsStore
    private let now = FixedClock.now
    private let day = FixedClock.day

    init() throws {
        self.folder = try TemporaryFolder()
        self.store = CredentialsStore(dataDirectory: self.folder.path)
    }

    @Test func `the credentials of the first node and the authority can be loaded again`() throws {
        let made = try self.store.createCluster(name: .make(), at: self.now)

        let loaded = try #require(try self.store.load(at: self.now))
        let authority = try #require(try self.store.loadAuthority())

        #expect(made.identity.id == ReplicaID(node: 1))
        #expect(loaded.certificate == made.certificate)
        #expect(loaded.key.publicKey == made.key.publicKey)
        #expect(authority.certificate == made.authority)
    }

    @Test func `credential files are readable only by their owner`() throws {
        _ = try self.store.createCluster(name: .make(), at: self.now)
        _ = try self.store.beginIncarnation()
        try self.store.changeTokens { _ in }

        let names = try FileManager.default.contentsOfDirectory(atPath: self.store.directory).sorted()
        #expect(
            names == [
                "authority-key.der", "authority.der", "incarnation", "join-tokens", "lock", "node-key.der", "node.der",
            ]
        )
        for name in names where name != "lock" {
            let attributes = try FileManager.default.attributesOfItem(atPath: "\(self.store.directory)/\(name)")
            #expect(attributes[.posixPermissions] as? Int == 0o600, "\(name)")
        }
    }

    @Test func `a member cannot create or join another cluster`() throws {
        let made = try self.store.createCluster(name: .make(), at: self.now)
        let refusal = CredentialsError.alreadyMember(directory: self.store.directory)

        #expect(throws: refusal) { try self.store.createCluster(name: .make(), at: self.now) }
        #expect(throws: refusal) { try self.store.joiningKey(at: self.now) }
        #expect(try self.store.load(at: self.now)?.certificate == made.certificate)
    }

    /// Simulates a crash before the last file is written.
    @Test func `a partially created cluster can be created again`() throws {
        _ = try self.store.createCluster(name: .make(), at: self.now)
        try FileManager.default.removeItem(atPath: "\(self.store.directory)/node.der")

        #expect(try self.store.load(at: self.now) == nil)
        let made = try self.store.createCluster(name: .make("beta"), at: self.now)

        #expect(try self.store.load(at: self.now)?.certificate == made.certificate)
    }

    @Test func `a machine joins with a token`() throws {
        let first = try self.store.createCluster(name: .make(), at: self.now)
        let token = JoinToken.random(for: first.authority.fingerprint)
        try self.store.changeTokens { tokens throws(JoinRefusal) in
            try tokens.add(token.digest, expiresAt: self.now + self.day, at: self.now)
        }
        let newcomer = CredentialsStore(dataDirectory: self.folder.path + "/newcomer")

        let key = try newcomer.joiningKey(at: self.now)
        let request = CertificateRequest(name: .make("beta"), key: key, authority: token.authority)
        let id = try self.store.changeTokens { tokens throws(JoinRefusal) in
            try tokens.redeem(
                JoinToken.digest(of: token.secret),
                for: request.key,
                as: ReplicaID(node: 2),
                at: self.now
            )
        }
        let authority = try #require(try self.store.loadAuthority())
        let certificate = try authority.certify(request, as: id, at: self.now)
        let joined = try newcomer.join(
            token,
            authority: authority.certificate.bytes,
            certificate: certificate.bytes,
            at: self.now
        )

        #expect(joined.identity.id == ReplicaID(node: 2))
        #expect(try newcomer.load(at: self.now)?.certificate == certificate)
        #expect(try newcomer.loadAuthority() == nil)
    }

    @Test func `a joining node reuses its key after a crash`() throws {
        let key = try self.store.joiningKey(at: self.now)

        #expect(try self.store.joiningKey(at: self.now).publicKey == key.publicKey)
        #expect(try self.store.load(at: self.now) == nil)
    }

    @Test func `a response from a cluster other than the token's is refused`() throws {
        let other = try Authority.make()
        let key = try self.store.joiningKey(at: self.now)
        let certificate = try other.certify(key.publicKey, as: ReplicaID(node: 2), name: .make(), at: self.now)

        #expect(throws: CredentialsError.certificate(.otherAuthority)) {
            try self.store.join(
                .random(for: Digest(of: [])),
                authority: other.certificate.bytes,
                certificate: certificate.bytes,
                at: self.now
            )
        }
        #expect(try self.store.load(at: self.now) == nil)
    }

    @Test func `the holder of the authority's key renews its own certificate even after it expires`() throws {
        let made = try self.store.createCluster(name: .make(), at: self.now)

        let later = try #require(try self.store.load(at: self.now + 1_000 * self.day))

        #expect(later.identity == made.identity && later.certificate != made.certificate)
        #expect(try self.store.load(at: self.now + 1_001 * self.day)?.certificate == later.certificate)
    }

    @Test func `a node whose certificate has expired reports it and can join again`() throws {
        let made = try self.store.createCluster(name: .make(), at: self.now)
        try FileManager.default.removeItem(atPath: "\(self.store.directory)/authority-key.der")
        let late = self.now + 366 * self.day

        #expect(throws: CredentialsError.certificate(.expired(made.identity, sinceSeconds: 86_400))) {
            try self.store.load(at: late)
        }
        #expect(try self.store.joiningKey(at: late).publicKey == made.key.publicKey)
    }

    @Test func `the incarnation number increases with each start`() throws {
        let numbers = try (0..<3).map { _ in try self.store.beginIncarnation() }

        #expect(numbers == [1, 2, 3])
    }

    @Test func `a corrupt or missing file is reported with its path`() throws {
        _ = try self.store.createCluster(name: .make(), at: self.now)
        let path = "\(self.store.directory)/node-key.der"

        try Data([1, 2, 3]).write(to: URL(filePath: path))
        #expect(throws: CredentialsError.damaged(path)) { try self.store.load(at: self.now) }

        try FileManager.default.removeItem(atPath: path)
        #expect(throws: CredentialsError.incomplete(directory: self.store.directory)) {
            try self.store.load(at: self.now)
        }
    }

    @Test func `a failed change leaves the tokens unchanged`() throws {
        let digest = Digest(of: [1])
        try self.store.changeTokens { tokens throws(JoinRefusal) in try tokens.add(digest, expiresAt: 2, at: 1) }

        #expect(throws: CredentialsError.token(.tooManyTokens)) {
            try self.store.changeTokens { tokens throws(JoinRefusal) in
                tokens = JoinTokens()
                throw JoinRefusal.tooManyTokens
            }
        }
        #expect(try self.store.changeTokens { $0.count } == 1)
    }
}
