import CoreTypes
import CredentialsTestKit
import Testing

@testable import Credentials

@Suite struct MessageSignerTests {
    private let authority: Authority
    private let signer: MessageSigner
    private let content = Self.content()

    init() throws {
        self.authority = try .make()
        self.signer = MessageSigner(try self.authority.credentials(node: 1))
    }

    private static func content(
        _ purpose: MessagePurpose = .memberRecord,
        origin: UInt32 = 1,
        subject: ReplicaID = ReplicaID(node: 2),
        values: [UInt64] = [3, 4]
    ) -> SignedContent {
        SignedContent(purpose, origin: ReplicaID(node: origin), subject: subject, values: values)
    }

    private func verifies(_ signature: [UInt8], of content: SignedContent, by signer: MessageSigner) -> Bool {
        var verifier = MessageVerifier(authority: self.authority.certificate)
        return verifier.verifies(signature, of: content, certificate: signer.certificate)
    }

    @Test func `a signature is valid only for the content that was signed`() {
        let signature = self.signer.sign(self.content)
        let others = [
            Self.content(.probeRequest), Self.content(origin: 2), Self.content(values: [3, 5]),
            Self.content(values: [3]), Self.content(subject: ReplicaID(node: 2, incarnation: 1)),
        ]

        #expect(self.verifies(signature, of: self.content, by: self.signer))
        for other in others { #expect(!self.verifies(signature, of: other, by: self.signer)) }
        #expect(!self.verifies([], of: self.content, by: self.signer))
    }

    @Test func `a node cannot sign for another node`() throws {
        let other = MessageSigner(try self.authority.credentials(node: 2))

        #expect(!self.verifies(other.sign(self.content), of: self.content, by: other))
    }

    @Test func `a node of another cluster cannot sign for the node with its number`() throws {
        let stranger = MessageSigner(try Authority.make().credentials(node: 1))

        #expect(!self.verifies(stranger.sign(self.content), of: self.content, by: stranger))
    }

    /// Uses fields whose bytes are the same in total but are split at different positions.
    @Test func `moving bytes between fields invalidates the signature`() throws {
        let key = PrivateKey.random()
        func fields(_ parts: [[UInt8]]) -> SignedFields {
            var fields = SignedFields(purpose: "test")
            for part in parts { fields.append(part) }
            return fields
        }
        let signature = key.sign(fields([[1, 2], [3]]))

        #expect(key.publicKey.verifies(signature, of: fields([[1, 2], [3]])))
        for other: [[UInt8]] in [
            [[1], [2, 3]], [[1, 2, 3]], [[1, 2], [3], []], [[], [1, 2], [3]], [[3], [1, 2]],
        ] {
            #expect(!key.publicKey.verifies(signature, of: fields(other)))
        }
    }
}
