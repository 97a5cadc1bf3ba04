internal import CSHA256

/// The SHA-256 hash function, which is used to name blobs by their content.
package struct SHA256 {
    private var state: weir_sha256_state = weir_sha256_start()

    package init() {}

    package mutating func update(_ bytes: [UInt8]) {
        unsafe weir_sha256_update(&self.state, bytes, bytes.count)
    }

    /// Returns the hash of all input as hexadecimal digits.
    package consuming func finish() -> String {
        var digest = [UInt8](repeating: 0, count: Int(WEIR_SHA256_BYTES))
        unsafe weir_sha256_finish(self.state, &digest)
        return digest.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }
}
