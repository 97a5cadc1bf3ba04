package import ClusterCore
internal import WireFormat

/// An HTTP request's idempotency key and a digest of its content.
///
/// A retried request must have the same digest as the original.
package struct RequestFingerprint: Hashable, Sendable {
    let key: IdempotencyKey
    let digest: [UInt8]

    private static let digestBytesLimit = 64

    package init(key: IdempotencyKey, digest: [UInt8]) {
        precondition(digest.count <= Self.digestBytesLimit, "the digest is too long to be decoded")
        self.key = key
        self.digest = digest
    }

    init?(_ reader: inout ByteReader) {
        guard let key = IdempotencyKey(&reader), let digest = reader.readCounted(limit: Self.digestBytesLimit) else {
            return nil
        }
        self.init(key: key, digest: Array(digest))
    }

    func append(to writer: inout ByteWriter) {
        self.key.append(to: &writer)
        writer.append(counted: self.digest)
    }
}
