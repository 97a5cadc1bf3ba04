private import CCrypto

/// The SCRAM-SHA-256 verifiers (RFC 5802) of the tokens that can log in to the SQL server.
///
/// The user is the token's name. Tokens without a name, with `program=`, with the role `metrics` or with non-ASCII
/// characters are left out.
package struct LoginList: Sendable {
    /// A token with its permissions.
    package struct Login: Hashable, Sendable {
        package let grant: TokenGrant
        fileprivate let token: Digest
    }

    private struct Verifier {
        let storedKey: Digest
        let serverKey: Digest
    }

    package static let iterations = 4_096

    /// The key from which salts are derived, so that unknown users also have a constant salt.
    private static let saltKey = Digest(of: Secret.random(count: Digest.byteCount))

    private var verifiers: [String: [Login: Verifier]] = [:]

    /// Derives the verifiers of a token file, except for those that `previous` already has.
    package init(_ bytes: [UInt8], reusing previous: LoginList? = nil) {
        var named: [([UInt8], TokenGrant)] = []
        let list = TokenList(bytes) { named.append(($0, $1)) }
        for (token, grant) in named where grant.program == nil && token.allSatisfy({ $0 < 0x80 }) {
            guard grant.role.includes(.read), list[String(decoding: token, as: UTF8.self)] != nil else { continue }
            let login = Login(grant: grant, token: Digest(of: token))
            self.verifiers[grant.name, default: [:]][login] =
                previous?.verifiers[grant.name]?[login] ?? Self.derive(token, salt: Self.salt(of: grant.name))
        }
    }

    package var isEmpty: Bool { self.verifiers.isEmpty }

    /// Returns whether the token of an earlier login still exists with the same name and role.
    package func contains(_ login: Login) -> Bool { self.verifiers[login.grant.name]?[login] != nil }

    /// Returns the salt that all tokens with this name share.
    package static func salt(of user: String) -> [UInt8] {
        Array(self.authenticate(Array(user.utf8), key: self.saltKey).bytes.prefix(16))
    }

    package static func makeNonce() -> String { Hexadecimal.text(Secret.random(count: 18)) }

    /// Checks a client's proof of the exchanged messages, and returns the server's signature if it is valid.
    package func verify(user: String, proof: [UInt8], of messages: [UInt8]) -> (login: Login, signature: [UInt8])? {
        func matches(_ storedKey: Digest) -> Bool {
            let signature = Self.authenticate(messages, key: storedKey)
            let candidate = Digest(of: zip(proof, signature.bytes).map { $0 ^ $1 })
            return zip(candidate.bytes, storedKey.bytes).map { $0 ^ $1 }.reduce(0, |) == 0
        }
        guard proof.count == Digest.byteCount, let verifiers = self.verifiers[user] else {
            // An unknown user takes as long as a wrong password.
            _ = matches(Self.saltKey)
            return nil
        }
        guard let found = verifiers.first(where: { matches($0.value.storedKey) }) else { return nil }
        return (found.key, Self.authenticate(messages, key: found.value.serverKey).bytes)
    }

    private static func derive(_ token: [UInt8], salt: [UInt8]) -> Verifier {
        let key = self.compute {
            unsafe weir_derive_key(token, Int32(token.count), salt, Int32(salt.count), Int32(self.iterations), &$0)
        }
        return Verifier(
            storedKey: Digest(of: self.authenticate(Array("Client Key".utf8), key: key).bytes),
            serverKey: self.authenticate(Array("Server Key".utf8), key: key)
        )
    }

    private static func authenticate(_ message: [UInt8], key: Digest) -> Digest {
        self.compute { unsafe weir_authenticate(key.bytes, message, message.count, &$0) }
    }

    private static func compute(_ body: (inout [UInt8]) -> Int32) -> Digest {
        var bytes = [UInt8](repeating: 0, count: Digest.byteCount)
        guard body(&bytes) == 1, let digest = Digest(bytes: bytes) else {
            preconditionFailure("libcrypto failed to compute an HMAC")
        }
        return digest
    }
}
