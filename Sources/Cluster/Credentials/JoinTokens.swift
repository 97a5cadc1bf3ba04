package import CoreTypes

/// A cluster's redeemable join tokens, each stored only as the digest of its secret.
///
/// This type never reads a clock, so it can be stored in a file or in a replicated log.
package struct JoinTokens: Hashable, Sendable {
    /// The maximum number of unexpired tokens.
    package static let countLimit = 1_000

    /// The public key of the machine that redeemed a token, and the identity assigned to that machine.
    private struct Redemption: Hashable, Sendable {
        let key: PublicKey
        let id: ReplicaID
    }

    private struct Token: Hashable, Sendable {
        let digest: Digest
        /// The expiry time in milliseconds since 1970.
        let expiresAt: Int64
        var redemption: Redemption?
    }

    /// The tokens, oldest first.
    private var tokens: [Token] = []

    package init() {}

    /// The number of tokens, including redeemed tokens that have not expired yet.
    package var count: Int { self.tokens.count }

    /// Adds a token and drops the expired ones.
    ///
    /// Times are in milliseconds since 1970.
    package mutating func add(_ digest: Digest, expiresAt: Int64, at time: Int64) throws(JoinRefusal) {
        let valid = self.tokens.filter { $0.expiresAt > time }
        guard valid.count < Self.countLimit else { throw .tooManyTokens }
        self.tokens = valid + [Token(digest: digest, expiresAt: expiresAt)]
    }

    /// Redeems a token for the holder of `key`, and returns the identity assigned to that node.
    ///
    /// `digest` is the digest of the received secret, and `id` is the identity to assign if the token is unused. A
    /// repeated call with the same key returns the same identity, so a joining node that lost the reply can retry.
    package mutating func redeem(
        _ digest: Digest,
        for key: PublicKey,
        as id: ReplicaID,
        at time: Int64
    ) throws(JoinRefusal) -> ReplicaID {
        guard let index = self.tokens.firstIndex(where: { $0.digest == digest }) else { throw .unknownToken }
        guard self.tokens[index].expiresAt > time else { throw .expired }
        if let redemption = self.tokens[index].redemption {
            guard redemption.key == key else { throw .alreadyRedeemed }
            return redemption.id
        }
        self.tokens[index].redemption = Redemption(key: key, id: id)
        return id
    }
}

/// An error in creating or redeeming a join token.
package enum JoinRefusal: Error, Hashable, Sendable, CustomStringConvertible {
    case unknownToken
    case expired
    case alreadyRedeemed
    case tooManyTokens

    package var description: String {
        let advice = "create a new token with 'weir cluster token' on a node of the cluster"
        return switch self {
        case .unknownToken:
            "cannot join with this token: the cluster does not recognise it, or it expired long ago; "
                + "\(advice)"
        case .expired: "cannot join with this token: it has expired; \(advice)"
        case .alreadyRedeemed:
            "cannot join with this token: another machine has already used it, and a token can be used only once; "
                + "\(advice)"
        case .tooManyTokens:
            "cannot create a join token: there are already \(JoinTokens.countLimit) unexpired tokens; use one of them, "
                + "or wait until some expire"
        }
    }
}

// MARK: - Text

extension JoinTokens {
    /// An upper bound on the size of ``text``, in bytes.
    static let byteLimit = 256 * Self.countLimit

    private static let title = "weir join tokens 1"

    /// The tokens as text, one per line, with the digest, the expiry time and, if redeemed, the key, node and
    /// incarnation.
    package var text: String {
        let lines = self.tokens.map { token in
            let redemption = token.redemption.map { " \($0.key) \($0.id.node) \($0.id.incarnation)" } ?? ""
            return "\(token.digest) \(token.expiresAt)\(redemption)"
        }
        return ([Self.title] + lines).joined(separator: "\n") + "\n"
    }

    /// Parses the format of ``text``, or returns nil if the input is invalid.
    package init?(text: String) {
        var lines = text.split(separator: "\n", omittingEmptySubsequences: false)
        guard text.utf8.count <= Self.byteLimit, lines.first == Self.title[...], lines.last == "",
            lines.count <= Self.countLimit + 2
        else { return nil }
        lines = lines[1..<(lines.count - 1)].map { $0 }
        for line in lines {
            guard let token = Self.token(line) else { return nil }
            self.tokens.append(token)
        }
    }

    private static func token(_ line: Substring) -> Token? {
        let fields = line.split(separator: " ", omittingEmptySubsequences: false)
        guard fields.count == 2 || fields.count == 5,
            let digest = Hexadecimal.bytes(fields[0]).flatMap({ Digest(bytes: $0) }), let expiresAt = Int64(fields[1])
        else { return nil }
        guard fields.count == 5 else { return Token(digest: digest, expiresAt: expiresAt) }
        guard let key = Hexadecimal.bytes(fields[2]).flatMap({ PublicKey(bytes: $0) }), let node = UInt32(fields[3]),
            let incarnation = UInt32(fields[4])
        else { return nil }
        let redemption = Redemption(key: key, id: ReplicaID(node: node, incarnation: incarnation))
        return Token(digest: digest, expiresAt: expiresAt, redemption: redemption)
    }
}
