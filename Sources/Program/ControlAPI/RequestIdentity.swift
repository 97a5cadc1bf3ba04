import ClusterCore
import Credentials
import HTTPTypes
import Hummingbird
import WireFormat

/// The identity of a request with an `Idempotency-Key`, which distinguishes a retry from a different request with the
/// same key.
///
/// See `docs/decisions/0104-an-idempotency-key-has-a-fingerprint.md`.
struct RequestIdentity: Sendable {
    /// A request body, and the way in which it is compared with the body of a retry.
    enum Body {
        case none
        /// The body is compared as a JSON value if it is valid JSON, and otherwise byte by byte.
        case value([UInt8])
        /// Each line of the body is compared as a JSON value.
        case lines([UInt8])

        fileprivate var bytes: [UInt8] {
            switch self {
            case .none: []
            case .value(let bytes), .lines(let bytes): bytes
            }
        }

        fileprivate var canonicalParts: [[UInt8]] {
            switch self {
            case .none: []
            case .value(let bytes): [Self.canonical(bytes)]
            case .lines(let bytes): bytes.split(separator: UInt8(ascii: "\n")).map { Self.canonical(Array($0)) }
            }
        }

        private static func canonical(_ bytes: [UInt8]) -> [UInt8] {
            let encoded = try? ValueDocument.read(bytes, "the body") { value, _ in try ValueDocument.encodedKey(value) }
            return encoded.map { [1] + $0 } ?? [0] + bytes
        }
    }

    /// A digest of the `Idempotency-Key` header, the method and the resource.
    let key: IdempotencyKey

    /// A digest of the body and the options, which must be the same in a retry.
    let fingerprint: Digest

    /// The key under which earlier releases record the request.
    let legacyKey: IdempotencyKey

    /// Computes the identity of a request, or returns nil if it has no `Idempotency-Key`.
    ///
    /// `resource` is the route followed by the decoded path segments, so that differences in percent-encoding do not
    /// matter. `span` is the request's `ttl` or `delay` in milliseconds.
    init?(_ request: Request, resource: [[UInt8]], body: Body, span: Int64? = nil) throws(Problem) {
        guard let header = try Self.header(of: request) else { return nil }
        let method = request.method.rawValue
        self.key = Self.key(Self.digest(of: [Array(header.utf8), Array(method.utf8)] + resource))
        self.fingerprint = Self.digest(of: [span.map { Array("\($0)".utf8) } ?? []] + body.canonicalParts)
        self.legacyKey = Self.legacyKey([header, method, request.uri.path], body: body.bytes)
    }

    /// Returns the idempotency key of a job submission to `path`.
    ///
    /// The job catalog stores the submission's fingerprint separately.
    static func submissionKey(of request: Request, path: String) throws(Problem) -> IdempotencyKey? {
        try self.header(of: request).map { self.legacyKey([$0, request.method.rawValue, path], body: []) }
    }

    private static func header(of request: Request) throws(Problem) -> String? {
        guard let text = request.headers[.idempotencyKey] else { return nil }
        guard (1...IdempotencyKey.bytesLimit).contains(text.utf8.count) else {
            throw Problem(.badRequest, "an Idempotency-Key must be 1 to \(IdempotencyKey.bytesLimit) bytes long")
        }
        return text
    }

    private static func legacyKey(_ texts: [String], body: [UInt8]) -> IdempotencyKey {
        self.key(Digest(of: Array(texts.map { "\($0.utf8.count) \($0)" }.joined().utf8) + body))
    }

    private static func digest(of parts: [[UInt8]]) -> Digest {
        var writer = ByteWriter()
        for part in parts { writer.append(counted: part) }
        return Digest(of: writer.bytes)
    }

    private static func key(_ digest: Digest) -> IdempotencyKey {
        guard let key = IdempotencyKey(bytes: digest.bytes) else { preconditionFailure("a digest fits into a key") }
        return key
    }
}

extension Problem {
    static var reusedIdempotencyKey: Problem {
        Problem(
            .unprocessableContent,
            "this Idempotency-Key was already used for this method and path with a different body, ttl or delay, so nothing "
                + "was changed; use a new key for a new request"
        )
    }
}

extension HTTPField.Name {
    /// The `Idempotency-Key` header.
    ///
    /// Source: draft-ietf-httpapi-idempotency-key-header.
    static let idempotencyKey = HTTPField.Name("Idempotency-Key") ?? .eTag
}
