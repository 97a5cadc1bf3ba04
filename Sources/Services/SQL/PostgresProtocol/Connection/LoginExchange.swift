internal import Encodings
package import Columns

/// The state of a connection from its first byte until its user is authenticated.
package struct LoginExchange {
    /// What the caller must do after it has sent the output.
    package enum Effect: Hashable {
        case read
        case startTLS
        case cancel(processID: Int32, secret: Int32)
        case accept
    }

    /// The cryptography of SCRAM-SHA-256 (RFC 5802).
    package struct Passwords {
        let nonce: String
        let iterations: Int
        let salt: (_ user: String) -> [UInt8]
        let verify: (_ user: String, _ proof: [UInt8], _ messages: [UInt8]) -> [UInt8]?

        /// Creates the parameters of one login; `verify` returns the server's signature if the proof is valid.
        package init(
            nonce: String,
            iterations: Int,
            salt: @escaping (_ user: String) -> [UInt8],
            verify: @escaping (_ user: String, _ proof: [UInt8], _ messages: [UInt8]) -> [UInt8]?
        ) {
            (self.nonce, self.iterations, self.salt, self.verify) = (nonce, iterations, salt, verify)
        }
    }

    private enum Phase {
        case startup
        case mechanism(Passwords)
        /// The client's last message must start with `prefix`, and its proof also covers `messages`.
        case proof(Passwords, prefix: String, messages: String)
    }

    package private(set) var user = ""

    /// The other startup parameters, with `options` expanded, in the order in which they apply.
    package private(set) var parameters: [(name: String, value: String)] = []

    private let passwords: Passwords?
    private let requiresTLS: Bool
    private let channelBinding: [UInt8]?
    private var phase = Phase.startup
    private var answeredRequests: [UInt32] = []
    private var remainingBytes = ProtocolLimits.loginBytes

    private static let version: UInt32 = 3 << 16
    private static let cancelRequest: UInt32 = 80_877_102
    private static let tlsRequest: UInt32 = 80_877_103
    private static let gssRequest: UInt32 = 80_877_104
    private static let mechanism = "SCRAM-SHA-256"

    /// Creates an exchange, which accepts every user if `passwords` is nil.
    package init(passwords: Passwords?, requiresTLS: Bool, channelBinding: [UInt8]?) {
        (self.passwords, self.requiresTLS, self.channelBinding) = (passwords, requiresTLS, channelBinding)
    }

    /// Answers the complete messages in the input; any error ends the connection.
    package mutating func step(_ input: inout MessageFramer, _ output: inout TextWriter) throws(QueryError) -> Effect {
        while var message = try input.next(hasKind: !self.user.isEmpty, byteLimit: self.remainingBytes) {
            self.remainingBytes -= message.body.remaining + 4
            guard self.user.isEmpty || message.kind == "p" else { throw .malformed("a SCRAM response was expected") }
            switch self.phase {
            case .startup:
                let effect = try self.start(&message.body, isLast: input.isEmpty, &output)
                guard effect == .read else { return effect }
            case .mechanism(let passwords): try self.challenge(&message.body, passwords, &output)
            case .proof(let passwords, let prefix, let messages):
                let parts = try message.body.rest().validated().split(separator: ",", omittingEmptySubsequences: false)
                guard parts.prefix(2).joined(separator: ",") == prefix, let last = parts.last, last.hasPrefix("p="),
                    let proof = Self.decode(base64: last.dropFirst(2))
                else { throw .malformed("the SCRAM response has a wrong nonce or channel binding, or no proof") }
                let signed = messages + "," + parts.dropLast().joined(separator: ",")
                guard let signature = passwords.verify(self.user, proof, Array(signed.utf8)) else {
                    let help = "the user is the name of a token, and the password is the token"
                    throw .fatal(
                        .invalidPassword,
                        "password authentication failed for user \"\(self.user)\"",
                        help: help
                    )
                }
                output.authentication(12, "v=" + Base64.text(of: signature))
                return .accept
            }
        }
        return .read
    }

    private mutating func start(
        _ body: inout FieldReader,
        isLast: Bool,
        _ output: inout TextWriter
    ) throws(QueryError) -> Effect {
        let code = try body.integer(UInt32.self)
        if code == Self.cancelRequest {
            return .cancel(processID: try body.integer(Int32.self), secret: try body.integer(Int32.self))
        }
        if code == Self.tlsRequest || code == Self.gssRequest {
            try body.finish()
            // Bytes that arrived before the handshake must not be mistaken for encrypted ones.
            guard isLast else { throw .malformed("unencrypted data follows the request for encryption") }
            guard !self.answeredRequests.contains(code) else { throw .malformed("encryption was requested twice") }
            self.answeredRequests.append(code)
            let isAccepted = code == Self.tlsRequest && self.requiresTLS
            output.append(isAccepted ? "S" : "N")
            return isAccepted ? .startTLS : .read
        }
        guard code >> 16 == Self.version >> 16 else {
            throw .fatal(.unsupported, "protocol \(code >> 16).\(code & 0xFFFF) is not supported", help: "use 3.0")
        }
        guard !self.requiresTLS || self.answeredRequests.contains(Self.tlsRequest) else {
            throw .fatal(.invalidAuthorisation, "this server requires TLS", help: "connect with sslmode=verify-full")
        }
        let extensions = try self.readParameters(&body)
        if code != Self.version || !extensions.isEmpty {
            output.message("v") { body in
                body.append(bigEndian: Self.version)
                body.append(bigEndian: Int32(extensions.count))
                for name in extensions { body.append(field: name) }
            }
        }
        guard let passwords = self.passwords else { return .accept }
        output.authentication(
            10,
            (self.channelBinding == nil ? "" : "\(Self.mechanism)-PLUS\0") + "\(Self.mechanism)\0\0"
        )
        self.phase = .mechanism(passwords)
        return .read
    }

    /// Reads the startup parameters, and returns the names of the requested protocol extensions.
    private mutating func readParameters(_ body: inout FieldReader) throws(QueryError) -> [String] {
        var extensions: [String] = []
        while case let name = try body.string(), !name.isEmpty {
            let value = try body.string()
            switch name {
            case "user": self.user = value
            case "options": self.parameters = try Self.settings(inOptions: value) + self.parameters
            case "replication":
                if SettingDefinition.flag(value) == false { continue }
                throw .fatal(.unsupported, "replication is not supported", help: "use COPY (SUBSCRIBE view) TO STDOUT")
            case _ where name.hasPrefix("_pq_."): extensions.append(name)
            default: self.parameters.append((name, value))
            }
        }
        try body.finish()
        guard !self.user.isEmpty else { throw .fatal(.invalidAuthorisation, "the startup message names no user") }
        return extensions
    }

    /// Parses words such as `-c name=value` and `--name=value`, in which a backslash escapes a space.
    private static func settings(inOptions text: String) throws(QueryError) -> [(name: String, value: String)] {
        var (words, rest) = ([""], text[...])
        while let character = rest.popFirst() {
            if !character.isWhitespace {
                words[words.count - 1].append(character == "\\" ? rest.popFirst() ?? character : character)
            } else if words.last != "-c" {
                words.append("")
            }
        }
        return try words.filter { !$0.isEmpty }.map { word throws(QueryError) in
            let parts = word.dropFirst(2).split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard word.hasPrefix("-c") || word.hasPrefix("--"), parts.count == 2 else {
                throw .fatal(.syntax, "the startup option '\(word)' is invalid", help: "write -c name=value")
            }
            return (String(parts[0].map { $0 == "-" ? "_" : $0 }), String(parts[1]))
        }
    }

    private mutating func challenge(
        _ body: inout FieldReader,
        _ passwords: Passwords,
        _ output: inout TextWriter
    ) throws(QueryError) {
        let mechanism = try body.string()
        let parts = (try body.value()?.validated() ?? "").split(separator: ",", omittingEmptySubsequences: false)
        try body.finish()
        let binding = mechanism == "\(Self.mechanism)-PLUS" ? self.channelBinding : nil
        // With "y", the client reports that it was offered no binding, which reveals a downgrade if it was.
        let flags = binding != nil ? ["p=tls-server-end-point"] : self.channelBinding == nil ? ["n", "y"] : ["n"]
        guard binding != nil || mechanism == Self.mechanism, parts.count >= 4, flags.contains(String(parts[0])),
            parts[1].isEmpty, parts[2].hasPrefix("n="), parts[3].hasPrefix("r=")
        else { throw .malformed("it does not start an offered SCRAM mechanism") }
        let nonce = parts[3] + passwords.nonce
        let challenge = "\(nonce),s=\(Base64.text(of: passwords.salt(self.user))),i=\(passwords.iterations)"
        let header = Base64.text(of: Array("\(parts[0]),,".utf8) + (binding ?? []))
        let messages = parts[2...].joined(separator: ",") + "," + challenge
        self.phase = .proof(passwords, prefix: "c=\(header),\(nonce)", messages: messages)
        output.authentication(11, challenge)
    }

    private static func decode(base64 text: Substring) -> [UInt8]? {
        var bytes: [UInt8] = []
        return Base64.decode(text.utf8) { bytes.append($0) } == nil && Base64.text(of: bytes) == text ? bytes : nil
    }
}

extension TextWriter {
    mutating func authentication(_ code: Int32, _ data: String = "") {
        self.message("R") { body in
            body.append(bigEndian: code)
            body.append(string: data)
        }
    }
}
