/// A detector of zlib streams (RFC 1950), whose two-byte header can also occur at the start of plain text.
package enum ZlibProbe {
    /// The size of the buffer into which the first bytes of a file are inflated.
    ///
    /// Deflate compresses by a factor of at most 1,032.
    private static let outputBytes = 1 << 20

    /// Returns whether `head` appears to be zlib data.
    ///
    /// It must be either a complete zlib stream, or a valid prefix that contains bytes not found in text.
    package static func matches(_ head: [UInt8]) -> Bool {
        guard head.count > 2, head[0] & 0x8F == 8, (Int(head[0]) << 8 | Int(head[1])) % 31 == 0,
            let inflater = try? GzipDecompressor()
        else { return false }
        let output = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.outputBytes, alignment: 16)
        defer { unsafe output.deallocate() }
        let step = unsafe head.withUnsafeBytes {
            try? unsafe inflater.step($0, into: output, isAtBoundary: true, offset: 0)
        }
        guard let step else { return false }
        return step.isAtBoundary || head.contains { $0 > 0 && $0 < 9 }
    }
}
