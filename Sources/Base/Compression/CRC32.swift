private import CZlib

/// The CRC-32 checksum, which detects corruption on a disk or a network.
///
/// Source: RFC 1952, section 8; the polynomial is the one that Ethernet uses.
package enum CRC32 {
    /// Returns the checksum of `bytes`, continuing from the checksum of the preceding bytes (0 if there are none).
    package static func checksum(_ bytes: UnsafeRawBufferPointer, after former: UInt32 = 0) -> UInt32 {
        guard let start = bytes.baseAddress else { return former }
        let typed = unsafe start.assumingMemoryBound(to: UInt8.self)
        return UInt32(truncatingIfNeeded: unsafe crc32_z(UInt(former), typed, bytes.count))
    }
}
