/// The permissions that an HTTP access token grants.
package struct TokenGrant: Hashable, Sendable {
    /// An access level.
    ///
    /// Each role includes those before it.
    package enum Role: String, CaseIterable, Sendable {
        case metrics, read, write, admin

        package func includes(_ other: Role) -> Bool {
            self == other || self == .admin || other == .metrics || self == .write && other == .read
        }
    }

    /// The name that identifies the token in logs.
    package let name: String
    package let role: Role

    /// The only program that the token can access, or nil if it can access all programs.
    package let program: String?
}

/// The contents of a file of HTTP tokens.
///
/// A line is `TOKEN [role=ROLE] [program=NAME] [# NAME]`. Empty lines and lines that start with `#` are ignored. Error
/// messages never quote the file, because any word of a malformed line may be a secret.
package struct TokenList: Sendable {
    private struct LineError: Error { let reason: String }

    /// The permissions of each token, keyed by the token's digest.
    ///
    /// Comparing digests prevents timing attacks on the lookup.
    private var grants: [Digest: TokenGrant] = [:]

    /// The errors for invalid lines, whose tokens are not accepted.
    package private(set) var errors: [String] = []

    package static let fileBytesLimit = 1 << 20
    private static let tokenBytesMinimum = 16

    /// The maximum number of errors to record.
    private static let messagesLimit = 10
    private static let blanks = Array(" \t\r".utf8)
    private static let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]
    private static let attributes = ["role=", "program="]

    package var count: Int { self.grants.count }

    package init(_ bytes: [UInt8]) { self.init(bytes) { _, _ in } }

    /// Reads a file, and passes each token that has a name to `named`, because the list keeps only digests.
    init(_ bytes: [UInt8], named: (_ token: [UInt8], TokenGrant) -> Void) {
        var conflicting: Set<Digest> = []
        let text = bytes.dropFirst(bytes.starts(with: Self.byteOrderMark) ? Self.byteOrderMark.count : 0)
        let lines = text.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        for (number, line) in zip(1..., lines.map(Self.trimmed)) where !line.isEmpty && line.first != UInt8(ascii: "#")
        {
            do throws(LineError) {
                let (token, grant) = try self.read(line, number: number, named: named)
                if let other = self.grants.updateValue(grant, forKey: token),
                    other.role != grant.role || other.program != grant.program
                {
                    conflicting.insert(token)
                    throw LineError(reason: "an earlier line has the same token with different permissions")
                }
            } catch {
                if self.errors.count < Self.messagesLimit { self.errors.append("line \(number): \(error.reason)") }
            }
        }
        self.grants = self.grants.filter { !conflicting.contains($0.key) }
    }

    package subscript(token: String) -> TokenGrant? { self.grants[Digest(of: Array(token.utf8))] }

    private func read(
        _ line: ArraySlice<UInt8>,
        number: Int,
        named: ([UInt8], TokenGrant) -> Void
    ) throws(LineError) -> (Digest, TokenGrant) {
        let end = line.indices.dropFirst().first { line[$0] == UInt8(ascii: "#") && Self.blanks.contains(line[$0 - 1]) }
        let comment = Self.trimmed(line[(end ?? line.endIndex)...].dropFirst())
        let content = line[..<(end ?? line.endIndex)]
        let options = Self.words(content).drop { !Self.isAttribute($0) }
        let token = Self.trimmed(content[..<(options.first?.startIndex ?? content.endIndex)])
        guard token.count >= Self.tokenBytesMinimum else {
            throw LineError(
                reason: "the token has \(token.count) bytes, but needs at least \(Self.tokenBytesMinimum); generate "
                    + "one with 'openssl rand -hex 16'"
            )
        }
        let name = comment.isEmpty ? "line \(number)" : String(decoding: comment, as: UTF8.self)
        let grant = try Self.grant(name, options.map { String(decoding: $0, as: UTF8.self) })
        // Either mistake would turn a line that was meant to restrict a token into an administrator's.
        guard Self.words(token).count == 1 else {
            throw LineError(reason: "the token contains whitespace; the only options are role= and program=")
        }
        guard !Self.words(comment).contains(where: Self.isAttribute) else {
            throw LineError(reason: "role= or program= is inside the comment; move it before the '#'")
        }
        if !comment.isEmpty { named(Array(token), grant) }
        return (Digest(of: Array(token)), grant)
    }

    private static func grant(_ name: String, _ options: [String]) throws(LineError) -> TokenGrant {
        var role: TokenGrant.Role?
        var program: String?
        for option in options {
            let value = String(option.drop { $0 != "=" }.dropFirst())
            if option.hasPrefix("role="), role == nil {
                role = TokenGrant.Role(rawValue: value)
                guard role != nil else { throw LineError(reason: "the role must be metrics, read, write or admin") }
            } else if option.hasPrefix("program="), program == nil {
                guard !value.isEmpty, !value.contains("/") else {
                    throw LineError(reason: "the program must be a file name without a directory, such as shop.fl")
                }
                program = value
            } else {
                throw LineError(reason: "a token can be followed by one role=ROLE, one program=NAME and '# NAME'")
            }
        }
        return TokenGrant(name: name, role: role ?? .admin, program: program)
    }

    private static func isAttribute(_ word: ArraySlice<UInt8>) -> Bool {
        self.attributes.contains { word.starts(with: $0.utf8) }
    }

    private static func words(_ bytes: ArraySlice<UInt8>) -> [ArraySlice<UInt8>] {
        bytes.split { self.blanks.contains($0) }
    }

    private static func trimmed(_ bytes: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        var bytes = bytes.drop { self.blanks.contains($0) }
        while let last = bytes.last, self.blanks.contains(last) { bytes.removeLast() }
        return bytes
    }
}
