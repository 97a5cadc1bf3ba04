import CoreTypes
import Testing

@testable import Credentials

@Suite struct JoinTokenTests {
    private let token = JoinToken.random(for: Digest(of: [1]))

    @Test func `a token round-trips as a single alphanumeric word`() throws {
        let text = self.token.text

        #expect(text.utf8.count == 89)
        #expect(text.utf8.allSatisfy { (97...122).contains($0) || (48...57).contains($0) })
        #expect(try JoinToken(text) == self.token)
    }

    @Test func `a truncated or mistyped token is detected when it is parsed`() {
        let text = Array(self.token.text.utf8)

        #expect(throws: JoinTokenError.notAToken) { try JoinToken("") }
        #expect(throws: JoinTokenError.notAToken) { try JoinToken("WEIR1") }
        #expect(throws: JoinTokenError.wrongLength(83, expected: 84)) {
            try JoinToken(String(decoding: text.dropLast(), as: UTF8.self))
        }
        for index in 5..<text.count {
            var changed = text
            changed[index] = changed[index] == UInt8(ascii: "a") ? UInt8(ascii: "b") : UInt8(ascii: "a")
            #expect(throws: JoinTokenError.mistyped) { try JoinToken(String(decoding: changed, as: UTF8.self)) }
        }
    }

    @Test func `neither messages nor dumps show the secret`() {
        var dumped = ""
        dump(self.token, to: &dumped)
        let secret = Hexadecimal.text(self.token.secret)

        #expect(!"\(self.token)".contains(secret) && !"\(self.token)".contains(self.token.text))
        #expect(!dumped.contains("secret") && !dumped.contains(secret))
    }

    @Test(arguments: 0..<UInt64(10))
    func `base 32 round-trips any bytes and has a single canonical form`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let bytes = (0..<Int.random(in: 0..<60, using: &random)).map { _ in UInt8.random(in: 0...255, using: &random) }

        let text = Base32.text(bytes)

        #expect(Base32.bytes(text.utf8) == bytes)
        #expect(Base32.bytes((text + "a").utf8) != bytes)
        #expect(Base32.bytes(text.uppercased().utf8) == (text.contains { $0.isLetter } ? nil : bytes))
    }

    // MARK: Redeeming

    private let key = PrivateKey.random().publicKey
    private let id = ReplicaID(node: 2)

    @Test func `a token admits one machine, which may retry`() throws {
        var tokens = JoinTokens()
        try tokens.add(self.token.digest, expiresAt: 100, at: 0)

        let first = try tokens.redeem(self.token.digest, for: self.key, as: self.id, at: 50)
        let again = try tokens.redeem(self.token.digest, for: self.key, as: ReplicaID(node: 3), at: 60)

        #expect(first == self.id && again == self.id)
        #expect(throws: JoinRefusal.alreadyRedeemed) {
            try tokens.redeem(self.token.digest, for: PrivateKey.random().publicKey, as: self.id, at: 60)
        }
    }

    @Test func `an expired or unknown token is refused`() throws {
        var tokens = JoinTokens()
        try tokens.add(self.token.digest, expiresAt: 100, at: 0)
        let before = tokens

        #expect(throws: JoinRefusal.expired) {
            try tokens.redeem(self.token.digest, for: self.key, as: self.id, at: 100)
        }
        #expect(throws: JoinRefusal.unknownToken) {
            try tokens.redeem(Digest(of: []), for: self.key, as: self.id, at: 0)
        }
        #expect(tokens == before)
    }

    @Test func `the number of unexpired tokens is limited`() throws {
        var tokens = JoinTokens()
        for number in 0..<JoinTokens.countLimit {
            try tokens.add(Digest(of: [UInt8(number & 255), UInt8(number >> 8)]), expiresAt: 100, at: 0)
        }

        #expect(throws: JoinRefusal.tooManyTokens) { try tokens.add(self.token.digest, expiresAt: 200, at: 99) }
        try tokens.add(self.token.digest, expiresAt: 200, at: 100)
        #expect(tokens.count == 1)
    }

    @Test func `the token list round-trips, and malformed text is refused`() throws {
        var tokens = JoinTokens()
        #expect(JoinTokens(text: tokens.text) == tokens)
        try tokens.add(self.token.digest, expiresAt: 100, at: 0)
        try tokens.add(Digest(of: [2]), expiresAt: 100, at: 0)
        _ = try tokens.redeem(self.token.digest, for: self.key, as: self.id, at: 50)

        #expect(JoinTokens(text: tokens.text) == tokens)
        #expect(!tokens.text.contains(Hexadecimal.text(self.token.secret)))
        for text in [
            "", "weir join tokens 2\n", String(tokens.text.dropLast()), tokens.text + "\n", tokens.text + "x 1\n",
        ] {
            #expect(JoinTokens(text: text) == nil)
        }
    }
}
