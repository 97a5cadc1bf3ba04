/// The binary encoding of a message's headers, in order.
///
/// A name may occur several times.
///
/// | bytes | field of a header                                  |
/// | ----: | -------------------------------------------------- |
/// |     4 | length of the name, LE                             |
/// |     4 | length of the value, LE; all ones for a null value |
/// |     – | the name, then the value                           |
package enum MessageHeaders {
    private static let prefixBytes = 8

    package static func append(name: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer?, to bytes: inout [UInt8]) {
        let counts = unsafe UInt64(name.count) | UInt64(value.map { UInt32($0.count) } ?? .max) << 32
        unsafe withUnsafeBytes(of: counts.littleEndian) { unsafe bytes.append(contentsOf: $0) }
        unsafe bytes.append(contentsOf: name)
        if let value = unsafe value { unsafe bytes.append(contentsOf: value) }
    }

    /// Calls `body` with each header.
    ///
    /// - Returns: False if the bytes end inside a header.
    @discardableResult package static func forEach(
        in bytes: UnsafeRawBufferPointer,
        _ body: (_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer?) -> Void
    ) -> Bool {
        var offset = 0
        while bytes.count - offset >= self.prefixBytes {
            let counts = unsafe UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
            let isNull = counts >> 32 == UInt64(UInt32.max)
            let start = offset + self.prefixBytes
            let middle = start + Int(UInt32(truncatingIfNeeded: counts))
            offset = middle + (isNull ? 0 : Int(counts >> 32))
            guard offset <= bytes.count else { return false }
            unsafe body(
                UnsafeRawBufferPointer(rebasing: bytes[start..<middle]),
                isNull ? nil : UnsafeRawBufferPointer(rebasing: bytes[middle..<offset])
            )
        }
        return offset == bytes.count
    }
}

/// A reader that can list all headers of a message.
package protocol HeaderListingReader: StreamReader {
    /// Appends the headers of a message from the last poll, encoded as ``MessageHeaders``.
    func appendHeaders(of message: StreamMessage, to bytes: inout [UInt8])
}
