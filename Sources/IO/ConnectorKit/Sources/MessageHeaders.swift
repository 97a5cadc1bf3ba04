/// The binary encoding of a message's headers, in order.
///
/// A name may occur several times.
///
/// | bytes | field of a header                                  |
/// | ----: | -------------------------------------------------- |
/// |     4 | length of the name, LE                             |
/// |     4 | length of the value, LE; all ones for a null value |
/// |     – | the name, then the value                           |
///
/// The partition that a job chooses for a message is stored as its first header, which is not sent. Its name is the
/// bytes `FF 00`, which no other header can have, and its value has 8 bytes, LE.
///
/// Source: docs/decisions/0195-a-chosen-partition-is-stored-as-a-reserved-header.md
package enum MessageHeaders {
    private static let prefixBytes = 8

    /// The lengths and the name of the header that holds a partition.
    private static let partitionStart: [UInt8] = [2, 0, 0, 0, 8, 0, 0, 0, 0xFF, 0]

    /// Replaces the headers with a chosen partition, after which other headers can be appended.
    package static func start(_ bytes: inout [UInt8], partition: Int64) {
        bytes.removeAll(keepingCapacity: true)
        bytes.append(contentsOf: self.partitionStart)
        unsafe withUnsafeBytes(of: partition.littleEndian) { unsafe bytes.append(contentsOf: $0) }
    }

    /// Returns the chosen partition, if any, and the headers that are sent.
    package static func separatingPartition(
        _ bytes: UnsafeRawBufferPointer
    ) -> (partition: Int64?, headers: UnsafeRawBufferPointer) {
        let (start, end) = (self.prefixBytes + 2, self.prefixBytes + 10)
        guard bytes.count >= end, unsafe bytes[self.prefixBytes] == 0xFF, unsafe bytes.starts(with: self.partitionStart)
        else { return unsafe (nil, bytes) }
        let partition = unsafe Int64(littleEndian: bytes.loadUnaligned(fromByteOffset: start, as: Int64.self))
        return unsafe (partition, UnsafeRawBufferPointer(rebasing: bytes[end...]))
    }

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
