internal import CDigests

/// A cryptographic hash function of libcrypto.
package enum Digest: String, CaseIterable, Sendable {
    case md5
    case sha1
    case sha256

    package static var bytesLimit: Int { Int(WEIR_DIGEST_BYTES_LIMIT) }

    /// Writes the digest to `output`, which must have space for ``bytesLimit`` bytes, and returns its length.
    package func write(of bytes: UnsafeRawPointer, count: Int, to output: UnsafeMutableRawPointer) -> Int {
        switch self {
        case .md5: unsafe weir_md5(bytes, count, output)
        case .sha1: unsafe weir_sha1(bytes, count, output)
        case .sha256: unsafe weir_sha256(bytes, count, output)
        }
    }
}
